import { parentPort, workerData } from 'node:worker_threads';
import {
  createLogger,
  errorText,
  flushOutputs,
  GcTuner,
  isMqError,
  logUnknownVariables,
  standardOutput,
  stopSignal,
  VERSION,
  type LineKind,
  type Logger,
} from '@raftmq/base';
import { readCommandLine, type CommandLine } from '@raftmq/base/command-line';
import { ReadFailure } from '@raftmq/broker-store';
import { resolveMembership } from './cluster/replicas/auto-membership.js';
import { Broker } from './node/broker.js';
import { telemetryCommandCodec } from './cluster/clients/telemetry-command.js';
import { nodeIdOf } from './cluster/replicas/first-members.js';
import { runOnThreads, settingsOfGroups, type ReplicaSpec } from './node/group-threads.js';
import { brokerSettings, checkBrokerSettings, type BrokerSettings } from './config/settings.js';

const EXIT_FAILED = 1;
const EXIT_USAGE = 2;
const EXIT_ASSERTION = 70;
/**
 * fdatasync and RocksDB share the libuv pool. With the default 4 threads, a slow checkpoint would
 * stall the log.
 */
const THREADS_PER_GROUP = 8;
const READY_POLL_MS = 20;

/**
 * Runs a replica in the foreground until SIGTERM, SIGINT or SIGHUP starts a graceful shutdown; a
 * second signal exits immediately. Prints one JSON line on stdout when the replica first becomes
 * ready: `{"ready":true,"grpcPort":8081,"metricsPort":5557,"pid":1}`. With the setting `groups`,
 * does so for each broker group.
 * @param argv the arguments after `raftmq broker`
 * @returns the exit code: 0 after a shutdown, a removal from the group, or help; 1 if the start
 *   failed; 2 for a usage error. A disk failure exits with 1, a failed assertion with 70.
 */
export async function main(argv: readonly string[]): Promise<number> {
  let command: CommandLine<typeof brokerSettings>;
  let groups: readonly BrokerSettings[];
  try {
    command = readCommandLine('broker', brokerSettings, argv, process.env);
    if (command.kind === 'print') {
      process.stdout.write(command.text);
      return 0;
    }
    checkBrokerSettings(command.settings);
    groups = settingsOfGroups(command.settings);
  } catch (error) {
    if (!isMqError(error)) throw error;
    standardOutput('stderr').write(`raftmq broker: ${error.message}\n`, 'essential');
    return EXIT_USAGE;
  }
  sizeThreadPool(groups.length);
  const anyMetricsPort = !command.given.has('metricsPort');
  const orders = groups.map((settings) => ({ settings, anyMetricsPort }));
  return orders.length === 1
    ? run(orders[0]!, stopSignal())
    : runOnThreads(__filename, orders, stopSignal());
}

/** Takes effect only if nothing has used the thread pool yet, as a line that is written to a file does. */
export function sizeThreadPool(groups: number): void {
  process.env['UV_THREADPOOL_SIZE'] ??= String(THREADS_PER_GROUP * groups);
}

/** What `mqbroker` adds to a replica. */
interface RunHooks {
  readonly copyLog?: (line: string, kind: LineKind) => void;
  /** Default: RAFTMQ_ADMIN_PASSWORD. */
  readonly adminPassword?: string | undefined;
  /** Also called after the replica has reopened its data, as for a snapshot install. */
  readonly onListening?: (broker: Broker) => void;
  /** Receives a sentence for the operator when a stop begins to wait for clients. */
  readonly onDrain?: (text: string) => void;
  /** Ends the wait before a stop. The shutdown is still graceful. */
  readonly stopNow?: Promise<void>;
}

/**
 * Like {@link main}, for one broker group whose settings are already loaded and checked. Call
 * {@link sizeThreadPool} first.
 * @param signalled resolves with the name of the signal that stops the replica
 */
export function runBroker(
  spec: ReplicaSpec,
  signalled: Promise<string>,
  hooks: RunHooks,
): Promise<number> {
  return run({ ...spec, settings: settingsOfGroups(spec.settings)[0]! }, signalled, hooks);
}

async function loggerOf(settings: BrokerSettings, hooks: RunHooks): Promise<Logger> {
  const { brokerGroup: groupId, logLevel: level, logFormat: format } = settings;
  const fields = { groupId, nodeId: await nodeIdOf(settings) };
  return createLogger({ level, format, fields, copy: hooks.copyLog });
}

async function run(
  spec: ReplicaSpec,
  signalled: Promise<string>,
  hooks: RunHooks = {},
): Promise<number> {
  if (!spec.settings.autoMembership) return serve(spec, signalled, hooks);
  const logger = await loggerOf(spec.settings, hooks);
  return Promise.race([resolveMembership({ ...spec, logger }), signalled]).then(
    (settings) =>
      typeof settings === 'string' ? 0 : serve({ ...spec, settings }, signalled, hooks),
    (error: unknown) => startFailed(error, logger, hooks),
  );
}

function startFailed(error: unknown, logger: Logger, hooks: RunHooks): number {
  standardOutput('stderr').write(`raftmq broker: ${errorText(error)}\n`, 'essential');
  hooks.copyLog?.(`${errorText(error)}\n`, 'essential');
  if (!isMqError(error)) logger.error({ stack: (error as Error).stack }, 'start failed');
  return EXIT_FAILED;
}

async function serve(
  { settings, anyMetricsPort }: ReplicaSpec,
  signalled: Promise<string>,
  hooks: RunHooks,
): Promise<number> {
  const logger = await loggerOf(settings, hooks);
  logUnknownVariables(process.env, logger);
  // Any task may read. The store has reported a failed read, so the replica deals with it.
  const uncaught = (what: string) => (error: unknown) => {
    if (!(error instanceof ReadFailure)) die(logger, what, error);
  };
  process.on('uncaughtException', uncaught('uncaught exception'));
  process.on('unhandledRejection', uncaught('unhandled rejection'));
  const gcTuner = GcTuner.start(process.env);
  if (gcTuner === null) logger.info({}, 'V8 tuning disabled');
  // Loading the codec takes 100 ms, which would otherwise block the first Telemetry stream and all
  // other clients.
  telemetryCommandCodec();
  const onFatal = (error: unknown): void => die(logger, 'fatal replica error', error);
  let ports: Pick<BrokerSettings, 'grpcPort' | 'metricsPort'> | null = null;
  let wasReady = false;
  for (;;) {
    let onRestart = (): void => undefined;
    const restart = new Promise<null>((resolve) => (onRestart = () => resolve(null)));
    let onDismissed = (): void => undefined;
    const dismissed = new Promise<'none'>((resolve) => (onDismissed = () => resolve('none')));
    let broker: Broker;
    try {
      const given = { ...settings, ...ports };
      broker = await Broker.start({
        settings: given,
        logger,
        onFatal,
        anyMetricsPort,
        adminPassword: hooks.adminPassword ?? process.env['RAFTMQ_ADMIN_PASSWORD'],
        onAdminPassword: showAdminPassword,
        onRestart,
        onDismissed,
        onLogWritten: (sizeBytes) => gcTuner?.logWritten(sizeBytes),
      });
    } catch (error) {
      return startFailed(error, logger, hooks);
    }
    const { grpcPort, metricsPort } = broker;
    logger.info(
      { grpcPort, metricsPort, address: broker.grpcAddress, version: VERSION },
      'listening',
    );
    hooks.onListening?.(broker);
    const readyWatch = setInterval(() => {
      if (wasReady) return clearInterval(readyWatch);
      if (!broker.isReady) return;
      wasReady = true;
      logger.info({}, 'ready');
      const ready = { ready: true, grpcPort, metricsPort, pid: process.pid };
      standardOutput('stdout').write(`${JSON.stringify(ready)}\n`, 'essential');
    }, READY_POLL_MS);
    // Restart on the same ports, even if they were chosen dynamically.
    ports = { grpcPort, metricsPort };
    const signal = await Promise.race([signalled, restart, dismissed]);
    if (signal !== null && signal !== 'none')
      await Promise.race([
        broker.waitUntilMayStop(hooks.onDrain),
        restart,
        dismissed,
        ...(hooks.stopNow ? [hooks.stopNow] : []),
      ]);
    clearInterval(readyWatch);
    logger.info({ signal }, signal === null ? 'restarting with new data' : 'stopping');
    await broker.stop();
    if (signal === null) continue;
    logger.info({}, 'stopped');
    return 0;
  }
}

/** Writes plain text and not a log event, so that the log level and format do not matter. */
function showAdminPassword(name: string, password: string): void {
  standardOutput('stderr').write(
    `\nGenerated the password of the first admin, ${name}: ${password}\n` +
      `It is not shown again. Change it with "raftmq user password ${name}".\n\n`,
    'essential',
  );
}

/**
 * Exits immediately. Acknowledged data does not depend on a clean shutdown, and nothing may be
 * acknowledged after a disk failure or a failed assertion.
 */
function die(logger: Logger, what: string, error: unknown): void {
  const stack = error instanceof Error ? error.stack : undefined;
  logger.fatal({ error: errorText(error), stack }, what);
  const assertion =
    typeof error === 'object' &&
    error !== null &&
    (error as { name?: unknown }).name === 'AssertionFailure';
  process.exit(assertion ? EXIT_ASSERTION : EXIT_FAILED);
}

async function exit(code: number): Promise<void> {
  await flushOutputs();
  process.exit(code);
}

const order = (workerData as { readonly replica?: ReplicaSpec } | null | undefined)?.replica;
if (process.argv[1] === __filename && order !== undefined) {
  const signalled = new Promise<string>((resolve) => parentPort!.once('message', resolve));
  void run(order, signalled).then(exit);
} else if (process.argv[1] === __filename) {
  void main(process.argv.slice(2)).then(exit);
}
