import { pino } from 'pino';
import { onLinesDropped, type LineKind } from './line-output.js';
import { logText } from './log-text.js';
import { standardOutput } from './os/outputs.js';
import { RingQueue } from './ring-queue.js';

/** Values that travel with a log line. Never bodies, credentials or keys. */
export type LogFields = Readonly<Record<string, unknown>>;

/**
 * A structured logger: a constant message, with values in fields. Levels: fatal = the process
 * exits, error = an operator must act, warn = degraded but recovering, info = state changes, debug
 * = per request.
 */
export interface Logger {
  fatal(fields: LogFields, message: string): void;
  error(fields: LogFields, message: string): void;
  warn(fields: LogFields, message: string): void;
  info(fields: LogFields, message: string): void;
  debug(fields: LogFields, message: string): void;
  child(fields: LogFields): Logger;
}

export type LogLevel = 'fatal' | 'error' | 'warn' | 'info' | 'debug' | 'silent';

/** The characters of the log that this thread keeps for a debug bundle. */
const RECENT_LENGTH_MAX = 1024 * 1024;

const recent = new RingQueue<string>();
let recentLength = 0;

/** Adds a JSON line to {@link recentLogLines}, and drops the oldest lines beyond the limit. */
export function keepLogLine(json: string): void {
  recent.push(json);
  recentLength += json.length;
  while (recentLength > RECENT_LENGTH_MAX) recentLength -= recent.shift()!.length;
}

/** The last lines of this thread's loggers as JSON, oldest first. */
export function recentLogLines(): readonly string[] {
  return Array.from({ length: recent.size }, (_, i) => recent.at(i)!);
}

/** The latest logger of this thread, at a level that `logLevel` does not change. */
let reporter: Logger | null = null;
let isReporting = false;

onLinesDropped.add((output, { log, audit, essential }) => {
  if (reporter === null) createLogger({ level: 'error', format: 'text' });
  isReporting = true;
  reporter!.error({ output, lines: log + essential, auditEvents: audit }, 'log lines dropped');
  isReporting = false;
});

/**
 * Creates a logger that writes to stderr, leaving stdout for data. It never blocks or throws; see
 * `LineOutput`. Its `level` may be changed at any time. A child with the field `audit: true` writes
 * audit events.
 */
export function createLogger(options: {
  readonly level: LogLevel;
  readonly format: 'text' | 'json';
  readonly fields?: LogFields;
  /** Also receives every line. Must not throw or block. */
  readonly copy?: ((line: string, kind: LineKind) => void) | undefined;
}): Logger & { level: string } {
  const stderr = standardOutput('stderr');
  const write = (json: string): void => {
    const line = options.format === 'json' ? json : logText(json);
    const kind = kindOf(json);
    stderr.write(line, kind);
    keepLogLine(json);
    options.copy?.(line, kind);
  };
  const logger = pino(
    {
      level: options.level,
      base: { ...options.fields },
      timestamp: pino.stdTimeFunctions.isoTime,
      formatters: { level: (level) => ({ level }) },
    },
    { write },
  );
  reporter = logger.child({}, { level: 'error' });
  return logger;
}

/** Quotes in values are escaped, so a value cannot pass for these fields. */
function kindOf(json: string): LineKind {
  if (isReporting || json.startsWith('{"level":"fatal"')) return 'essential';
  return json.includes('"audit":true') ? 'audit' : 'log';
}

/** Drops everything: for tests and for the simulator. */
export const silentLogger: Logger = {
  fatal: () => undefined,
  error: () => undefined,
  warn: () => undefined,
  info: () => undefined,
  debug: () => undefined,
  child: () => silentLogger,
};
