import { choice, subject } from './config.js';

/** Logging settings of the broker and the NameServer. */
export const logSettings = subject('Shutdown and logging', {
  logLevel: choice({
    default: 'info',
    of: ['fatal', 'error', 'warn', 'info', 'debug', 'silent'],
    doc: 'Minimum severity of the messages logged to stderr.',
  }),
  logFormat: choice({
    default: 'text',
    of: ['text', 'json'],
    doc: 'Log format: plain text, or one JSON object per line for log collectors.',
  }),
});
