import { pino } from 'pino';
import { onLinesDropped, type LineKind } from '../line-output.js';
import { logText } from '../log-text.js';
import { keepLogLine, type LogFields, type Logger, type LogLevel } from '../logger.js';
import { standardOutput } from '../os/outputs.js';

/** The latest logger of this thread, at a level that `logLevel` does not change. */
let reporter: Logger | null = null;
let isReporting = false;

onLinesDropped.add((output, { log, audit, essential }) => {
  isReporting = true;
  reporter?.error({ output, lines: log + essential, auditEvents: audit }, 'log lines dropped');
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
