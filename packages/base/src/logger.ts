import { pino } from 'pino';
import { logText } from './log-text.js';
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

/** The most bytes buffered while stderr is not writable. Further lines are dropped. */
const UNWRITTEN_BYTES_MAX = 1024 * 1024;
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

/**
 * Creates a logger that writes to stderr, leaving stdout for data. Write errors (a full disk, a
 * closed terminal) are ignored. Its `level` may be changed at any time.
 */
export function createLogger(options: {
  readonly level: LogLevel;
  readonly format: 'text' | 'json';
  readonly fields?: LogFields;
  /** Also receives every line, as it is written. Must not throw. */
  readonly copy?: ((line: string) => void) | undefined;
}): Logger & { level: string } {
  const stderr = pino.destination({ fd: 2, sync: true, maxLength: UNWRITTEN_BYTES_MAX });
  stderr.on('error', () => undefined);
  const write = (json: string): void => {
    const line = options.format === 'json' ? json : logText(json);
    stderr.write(line);
    keepLogLine(json);
    options.copy?.(line);
  };
  return pino(
    {
      level: options.level,
      base: { ...options.fields },
      timestamp: pino.stdTimeFunctions.isoTime,
      formatters: { level: (level) => ({ level }) },
    },
    { write },
  );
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
