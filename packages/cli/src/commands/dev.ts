import { spawn } from 'node:child_process';
import { randomBytes } from 'node:crypto';
import { existsSync, mkdtempSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join, resolve } from 'node:path';
import {
  errorText,
  makeDirectories,
  nodeDisk,
  shellWord,
  STOP_WITH_PARENT,
  stopChild,
} from '@raftmq/base';
import { aborted, type Command, type CommandContext, type Variables } from '../command.js';
import { type FirstAdmin, firstAdmin } from '../dev/first-admin.js';
import { type ClusterPlan, type DevOptions, planCluster, secretFileIn } from '../dev/plan.js';
import { loopbackPortIsFree, PortAllocator } from '../dev/ports.js';
import { clusterServes, consoleServes, entriesToApply } from '../dev/readiness.js';
import { clearReadyFile } from '../dev/ready-file.js';
import { ClusterStartError, Supervisor } from '../dev/supervisor.js';
import { LAUNCHER } from '../launcher.js';

const EXIT_FAILED = 1;
const EXIT_USAGE = 2;
const CONSOLE_PORT = 8080;

/** `raftmq dev`. */
export const devCommand: Command = {
  positionals: [],
  options: {
    groups: { value: 'N', doc: 'number of broker groups', default: '1', env: ['RAFTMQ_GROUPS'] },
    replicas: {
      value: 'N',
      doc: 'replicas per broker group: 1, 3 or 5, or 2 with a witness',
      choices: ['1', '2', '3', '5'],
      default: '3',
      env: ['RAFTMQ_REPLICAS'],
    },
    data: {
      value: 'DIR',
      doc: 'data directory; by default a temporary one that is removed on exit',
      env: ['RAFTMQ_DATA'],
    },
    'grpc-port': {
      value: 'PORT',
      doc: 'first gRPC port; 0 = any free ports',
      default: '8081',
      env: ['RAFTMQ_GRPC_PORT'],
    },
    'namesrv-port': {
      value: 'PORT',
      doc: 'NameServer port; 0 = any free port',
      default: '9876',
      env: ['RAFTMQ_NAMESRV_PORT'],
    },
    'console-port': {
      value: 'PORT',
      doc: 'port of the web console; 0 = any free port. Default: 8080, or any with --grpc-port 0',
    },
    'no-console': { doc: 'do not start the web console' },
    demo: { doc: "run a small shop's traffic, to have something to look at in the console" },
    'ready-file': {
      value: 'FILE',
      doc: 'write addresses and process IDs to this file once the cluster is ready, and update it after a restart',
      env: ['RAFTMQ_READY_FILE'],
    },
    secure: {
      doc: 'require authentication; the first admin comes from RAFTMQ_ADMIN_USER and RAFTMQ_ADMIN_PASSWORD, or is generated',
    },
    quickstart: { doc: 'send and receive 1000 messages after startup' },
    once: { doc: 'stop the cluster after --quickstart' },
    'no-restart': { doc: 'do not restart a node that exits' },
    set: { value: 'NAME=VALUE', doc: 'a setting for all brokers', multiple: true },
  },
  notes: [
    'The cluster runs until Ctrl-C. Each node takes the next free block of ports. Remoting ports start at 10911, Raft ports at 10912 and metrics ports at 5557; with --grpc-port 0, all are random.',
    'Logs are in DIR/logs. `raftmq broker --help` lists the settings for --set.',
    'To add a broker of your own, start it with --cluster-secret-file DIR/cluster-secret.',
  ],
  endsBySignal: true,
  run: runDev,
};

async function runDev(context: CommandContext): Promise<number> {
  const { options, output } = context;
  const anyPorts = options.text('grpc-port') === '0';
  const usualPort = anyPorts ? 0 : CONSOLE_PORT;
  const consolePort = options.has('console-port')
    ? options.integer('console-port', 0, 65_535)
    : usualPort;
  const wanted = {
    ...(options.flag('no-console') ? {} : { consolePort }),
    groups: options.integer('groups', 1, 64),
    replicas: Number(options.choice('replicas', ['1', '2', '3', '5'])),
    grpcPort: options.integer('grpc-port', 0, 65_535),
    namesrvPort: options.integer('namesrv-port', 0, 65_535),
    settings: [
      ...(options.flag('secure') ? ['accessControl=enforce'] : []),
      ...options.list('set'),
    ],
  };
  const readyFile = options.has('ready-file') ? resolve(options.text('ready-file')) : '';
  if (readyFile !== '') clearReadyFile(readyFile);
  const temporary = !options.has('data');
  const dataDir = temporary
    ? mkdtempSync(join(tmpdir(), 'raftmq-dev-'))
    : resolve(options.text('data'));
  let keep = !temporary;
  try {
    prepareDirectory(dataDir);
    return await runCluster(context, { ...wanted, dataDir }, readyFile);
  } catch (error) {
    if (!(error instanceof ClusterStartError)) throw error;
    output.note(`raftmq dev: ${error.message}`);
    if (error.wrongUsage) return EXIT_USAGE;
    // Keep the logs for diagnosis.
    keep = true;
    return EXIT_FAILED;
  } finally {
    if (!keep) await nodeDisk.removeDirectory(dataDir);
  }
}

/** Creates the log directory and the cluster secret; fails early if `dataDir` is not writable. */
function prepareDirectory(dataDir: string): void {
  try {
    makeDirectories(join(dataDir, 'logs'));
    const secretFile = secretFileIn(dataDir);
    if (!existsSync(secretFile))
      writeFileSync(secretFile, `${randomBytes(32).toString('hex')}\n`, {
        mode: 0o600,
        flush: true,
      });
  } catch (error) {
    throw new Error(
      `cannot write to ${dataDir}: ${errorText(error)}; choose another directory with --data`,
    );
  }
}

/** A broker ignores further replicas in `peers`, so they would never become ready. */
function checkReplicaCount({ brokers }: ClusterPlan, { dataDir, replicas }: DevOptions): void {
  const kept = brokers.slice(0, replicas).filter((broker) => existsSync(broker.dataDir));
  const hasWitness = existsSync(join(dataDir, `${brokers[0]!.group}-witness`));
  const hasThird = existsSync(join(dataDir, `${brokers[0]!.group}-2`));
  const isWholeGroup = kept.length % 2 === 1 && kept.every(({ id }, i) => id === i);
  let created = isWholeGroup ? kept.length : replicas;
  if (hasWitness) created = 2;
  else if (hasThird && replicas === 2) created = 3;
  if (created === replicas) return;
  throw new Error(
    `${dataDir} was created with --replicas ${created}; use that, or another directory. To change the membership, use "raftmq raft add"`,
  );
}

/**
 * @returns the exit code
 * @throws ClusterStartError if the cluster does not become ready
 */
async function runCluster(
  { options, output, signal, variables: inherited }: CommandContext,
  wanted: DevOptions,
  readyFile: string,
): Promise<number> {
  const startedAt = performance.now();
  const admin = options.flag('secure') ? firstAdmin(wanted.dataDir, inherited) : null;
  const variables = admin?.variables ?? inherited;
  const plan = await planCluster(wanted, new PortAllocator(loopbackPortIsFree, Math.random));
  checkReplicaCount(plan, wanted);
  const supervisor = new Supervisor({
    launcher: LAUNCHER,
    variables,
    plan,
    readyFile,
    restart: !options.flag('no-restart'),
    output,
    serves: clusterServes,
    consoleServes,
    entriesToApply,
  });
  let exitCode = 0;
  try {
    await supervisor.start(signal);
    if (!signal.aborted) {
      const tookMs = performance.now() - startedAt;
      const { consoleUrl } = supervisor;
      for (const line of summary(plan, wanted.dataDir, tookMs, admin, consoleUrl, variables))
        output.data(line);
      const run = (command: string): Promise<number> =>
        runAgainst(plan, command, variables, signal);
      if (options.flag('quickstart')) exitCode = await run('quickstart');
      if (!options.flag('once') && !signal.aborted) {
        if (consoleUrl !== null) output.data(`Open the web console: ${consoleUrl}`);
        output.data('Ctrl-C stops all nodes.');
        if (options.flag('demo')) await run('demo');
        await aborted(signal);
      }
    }
    output.note('stopping all nodes');
  } finally {
    await supervisor.stop();
  }
  return exitCode;
}

/** Runs a command in a child process, to keep the supervisor small and responsive. */
function runAgainst(
  plan: ClusterPlan,
  command: string,
  variables: Variables,
  signal: AbortSignal,
): Promise<number> {
  const endpoints = plan.brokers.map((broker) => broker.grpc).join(';');
  const child = spawn(process.execPath, [LAUNCHER, command, '--endpoints', endpoints], {
    stdio: ['pipe', 'inherit', 'inherit'],
    env: { ...variables, ...STOP_WITH_PARENT },
  });
  const stop = (): void => stopChild(child);
  signal.addEventListener('abort', stop, { once: true });
  return new Promise((done, reject) => {
    child.once('error', reject);
    child.once('exit', (code) => {
      signal.removeEventListener('abort', stop);
      done(code ?? 1);
    });
  });
}

function summary(
  plan: ClusterPlan,
  dataDir: string,
  tookMs: number,
  admin: FirstAdmin | null,
  consoleUrl: string | null,
  variables: CommandContext['variables'],
): readonly string[] {
  const endpoints = plan.brokers.map((broker) => broker.grpc).join(';');
  const first = plan.brokers[0]!.grpc;
  // Outside an npm project, "npx raftmq" would download whichever package has this name.
  const npx = __dirname.includes('_npx') ? 'npx @raftmq/cli' : 'npx raftmq';
  const raftmq = variables['npm_command'] === undefined ? 'raftmq' : npx;
  const brokers = plan.brokers.length === 1 ? '1 broker' : `${plan.brokers.length} brokers`;
  const witnessCount = plan.witnesses?.length ?? 0;
  const witnesses =
    witnessCount === 0 ? '' : `${witnessCount} ${witnessCount === 1 ? 'witness' : 'witnesses'}, `;
  return [
    `RaftMQ is ready after ${(tookMs / 1000).toFixed(1)} s: ${brokers}, ${witnesses}1 NameServer.`,
    '',
    ...(consoleUrl === null ? [] : [`  console    ${consoleUrl}`]),
    `  endpoints  ${endpoints}`,
    `  namesrv    ${plan.namesrv.grpc}`,
    `  metrics    ${plan.brokers.map((broker) => `http://${broker.metrics}/metrics`).join(' ')}`,
    `  data       ${dataDir}`,
    '',
    ...(admin === null ? [] : [...admin.introduce(), '']),
    'Send and receive a first message:',
    `  ${raftmq} quickstart producer --endpoints ${shellWord(endpoints)} --count 1`,
    `  ${raftmq} quickstart consumer --endpoints ${shellWord(endpoints)} --count 1`,
    'Or use the official SDK (npm install rocketmq-client-nodejs), in a .mjs file:',
    `  import { Producer } from 'rocketmq-client-nodejs';`,
    ...(admin === null
      ? [`  const producer = new Producer({ endpoints: '${first}' });`]
      : [
          `  const sessionCredentials = { accessKey: 'USER', accessSecret: 'PASSWORD' };`,
          `  const producer = new Producer({ endpoints: '${first}', sessionCredentials });`,
        ]),
    `  await producer.startup();`,
    `  await producer.send({ topic: 'TopicTest', body: Buffer.from('hello') });`,
    '',
  ];
}
