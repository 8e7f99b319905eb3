import {
  createLogger,
  errorText,
  isMqError,
  standardOutput,
  stopSignal,
  logUnknownVariables,
  type LineKind,
} from '@raftmq/base';
import { readCommandLine, type CommandLine } from '@raftmq/base/command-line';
import { Namesrv } from './namesrv.js';
import { namesrvSettings, type NamesrvConfig } from './settings.js';

const EXIT_FAILED = 1;
const EXIT_USAGE = 2;

/**
 * Runs a NameServer in the foreground until SIGTERM, SIGINT or SIGHUP; a later signal ends the process at once. Prints one
 * JSON line on stdout when it serves: `{"ready":true,"port":9876,"metricsPort":5557,"pid":1}`.
 * @param argv the words behind `raftmq namesrv`
 * @returns the exit code: 0 stopped or printed, 1 cannot serve, 2 wrong usage
 */
export async function main(argv: readonly string[]): Promise<number> {
  let command: CommandLine<typeof namesrvSettings>;
  try {
    command = readCommandLine('namesrv', namesrvSettings, argv, process.env);
  } catch (error) {
    if (!isMqError(error)) throw error;
    standardOutput('stderr').write(`raftmq namesrv: ${error.message}\n`, 'essential');
    return EXIT_USAGE;
  }
  if (command.kind === 'print') {
    process.stdout.write(command.text);
    return 0;
  }
  return runNamesrv(command, stopSignal());
}

/**
 * Like {@link main}, with settings that are already loaded.
 * @param signalled resolves with the name of the signal that stops the NameServer
 * @param hooks what `mqnamesrv` adds
 */
export async function runNamesrv(
  { settings, given }: { readonly settings: NamesrvConfig; readonly given: ReadonlySet<string> },
  signalled: Promise<string>,
  hooks: {
    readonly copyLog?: (line: string, kind: LineKind) => void;
    readonly onListening?: (port: number) => void;
  } = {},
): Promise<number> {
  const logger = createLogger({
    level: settings.logLevel,
    format: settings.logFormat,
    fields: { role: 'namesrv' },
    copy: hooks.copyLog,
  });
  logUnknownVariables(process.env, logger);
  let namesrv: Namesrv;
  try {
    namesrv = new Namesrv(settings, logger, !given.has('metricsPort'));
    await namesrv.start();
  } catch (error) {
    standardOutput('stderr').write(`raftmq namesrv: ${errorText(error)}\n`, 'essential');
    hooks.copyLog?.(`${errorText(error)}\n`, 'essential');
    return EXIT_FAILED;
  }
  const { port, metricsPort } = namesrv;
  standardOutput('stdout').write(
    `${JSON.stringify({ ready: true, port, metricsPort, pid: process.pid })}\n`,
    'essential',
  );
  hooks.onListening?.(port);
  const signal = await signalled;
  logger.info({ signal }, 'stopping');
  await namesrv.stop();
  return 0;
}
