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

/** Drops everything: for tests and for the simulator. */
export const silentLogger: Logger = {
  fatal: () => undefined,
  error: () => undefined,
  warn: () => undefined,
  info: () => undefined,
  debug: () => undefined,
  child: () => silentLogger,
};
