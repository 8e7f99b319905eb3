import {
  createLogger,
  errorText,
  isMqError,
  logUnknownVariables,
  standardOutput,
  stopSignal,
  VERSION,
} from '@raftmq/base';
import { readCommandLine, type CommandLine } from '@raftmq/base/command-line';
import { witnessSettings } from './settings.js';
import { checkWitnessSettings, startWitness, type WitnessNode } from './witness-node.js';

const EXIT_FAILED = 1;
const EXIT_USAGE = 2;

/**
 * Runs a witness in the foreground until SIGTERM, SIGINT or SIGHUP. Prints one JSON line on stdout
 * when it listens: `{"ready":true,"raftPort":10922,"metricsPort":5556,"pid":1}`.
 * @param argv the arguments after `raftmq witness`
 * @returns the exit code: 0 after a shutdown, a removal from the group, or help; 1 if the start or
 *   the disk failed; 2 for an invalid setting or key file, which a restart does not correct
 */
export async function main(argv: readonly string[]): Promise<number> {
  let command: CommandLine<typeof witnessSettings>;
  try {
    command = readCommandLine('witness', witnessSettings, argv, process.env);
    if (command.kind !== 'print') checkWitnessSettings(command.settings);
  } catch (error) {
    if (!isMqError(error)) throw error;
    return failed(error, EXIT_USAGE);
  }
  if (command.kind === 'print') {
    process.stdout.write(command.text);
    return 0;
  }
  const { settings, given } = command;
  const { logLevel: level, logFormat: format, brokerGroup: groupId, nodeId } = settings;
  const logger = createLogger({ level, format, fields: { role: 'witness', groupId, nodeId } });
  logUnknownVariables(process.env, logger);
  let onDismissed!: (reason: string) => void;
  const ended = Promise.race([stopSignal(), new Promise<string>((end) => (onDismissed = end))]);
  const onFatal = (error: unknown): void => {
    logger.fatal({ error: errorText(error) }, 'fatal witness error');
    process.exit(EXIT_FAILED);
  };
  let witness: WitnessNode;
  try {
    const anyMetricsPort = !given.has('metricsPort');
    witness = await startWitness({ settings, anyMetricsPort, logger, onFatal, onDismissed });
  } catch (error) {
    return failed(error, EXIT_FAILED);
  }
  const { raftPort, metricsPort } = witness;
  logger.info({ raftPort, metricsPort, version: VERSION }, 'listening');
  const ready = { ready: true, raftPort, metricsPort, pid: process.pid };
  standardOutput('stdout').write(`${JSON.stringify(ready)}\n`, 'essential');
  logger.info({ reason: await ended }, 'stopping');
  await witness.stop();
  return 0;
}

function failed(error: unknown, exitCode: number): number {
  standardOutput('stderr').write(`raftmq witness: ${errorText(error)}\n`, 'essential');
  return exitCode;
}
