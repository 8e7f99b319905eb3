import { choice } from './config.js';

/** What servers are told about their log. */
export const logSettings = {
  logLevel: choice({
    default: 'info',
    of: ['fatal', 'error', 'warn', 'info', 'debug', 'silent'],
    doc: 'Least severity that is logged, on stderr.',
  }),
  logFormat: choice({
    default: 'text',
    of: ['text', 'json'],
    doc: 'Lines of the log: text for people, or one JSON object each for programs that collect them.',
  }),
};
