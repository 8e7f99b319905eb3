/*
 * A hostile tenant and an anonymous client use every listener of two brokers, a witness, a NameServer
 * and a console, beside a well-behaved tenant. All clients have the same address. Needs Linux.
 *
 *   npm run soak -- hostile-tenant [--seconds 120] [--attackers anonymous,telemetry] [--base COMMIT]
 *
 * The attackers are anonymous, lane-conditions, telemetry, shared-tables and one-way; by default all.
 * `--base` builds another commit and runs its servers; `--checkout DIRECTORY` takes one that is built.
 * Exits with code 0 only if the leader and its term stay, every process stays within the memory limit
 * of the Helm chart, the other tenant has no failed send, and every scrape and probe succeeds in time.
 */
import { fork } from 'node:child_process';
import { readFileSync } from 'node:fs';
import { connect } from 'node:net';
import { constants, setPriority } from 'node:os';
import { text } from 'node:stream/consumers';
import { setTimeout as pause } from 'node:timers/promises';
import { parseArgs } from 'node:util';
import { errorText, lowerPriority, parseHostPort } from '@raftmq/base';
import { buildCommit, launcherOf } from '../../baseline.js';
import { numberOf } from '../../bench/turns.js';
import { CHECKOUT, compiled } from '../../checkout.js';
import { credentialsOf } from '../../harness/cluster.js';
import { ADMIN } from '../../harness/grpc-caller.js';
import { createCluster, type Cluster } from '../../harness/index.js';
import { say } from '../../say.js';
import { output, secondsSince, verdict } from '../programs.js';
import { ATTACKERS } from './attackers.js';
import { HOSTILE, LOGS_PER_SECOND, LOGS_TOPIC, type Targets } from './plan.js';

const OTHER = 'shop';
/** As in `deploy/helm/raftmq/values.yaml`. */
const MEMORY_LIMITS_MIB = { broker: 1_024, namesrv: 256, witness: 256, console: 512 };
/** The paths and timeouts of Prometheus, the Helm chart and `check-broker.sh`. */
const PROBES = [
  ['Prometheus scrapes', '/metrics', 10_000, ['broker', 'namesrv', 'witness', 'console']],
  ['Kubernetes liveness probes', '/livez', 5_000, ['broker', 'namesrv', 'witness']],
  [
    'Kubernetes readiness probes',
    '/readyz?exclude=disk-full',
    2_000,
    ['broker', 'namesrv', 'witness'],
  ],
  ['Kubernetes probes of the console', '/healthz', 2_000, ['console']],
  ['keepalived checks', '/readyz?exclude=disk-full&exclude=draining', 2_000, ['broker']],
] as const;
const PROBE_INTERVAL_MS = 1_000;
const SEND_INTERVAL_MS = 20;

const { values } = parseArgs({
  options: {
    seconds: { type: 'string', default: '120' },
    attackers: { type: 'string', default: Object.keys(ATTACKERS).join() },
    base: { type: 'string' },
    checkout: { type: 'string', default: CHECKOUT },
  },
});

interface Server {
  readonly name: string;
  readonly kind: keyof typeof MEMORY_LIMITS_MIB;
  readonly pid: number;
  /** The address of its metrics and health checks. */
  readonly http: string;
}

type Attempt = readonly [where: string, attempt: () => Promise<unknown>];

/** Repeats each attempt until the end. Returns the verdict, which holds if none failed. */
async function repeat(
  what: string,
  attempts: readonly Attempt[],
  intervalMs: number,
  end: AbortSignal,
): Promise<Parameters<typeof verdict>> {
  const failures: string[] = [];
  const firstMs = performance.now();
  let count = 0;
  let slowestMs = 0;
  await Promise.all(
    attempts.map(async ([where, attempt]) => {
      for (; !end.aborted; await pause(intervalMs)) {
        const startMs = performance.now();
        await attempt().catch((error: unknown) =>
          failures.push(
            `${where} after ${secondsSince(firstMs).toFixed(0)} s: ${errorText(error)}`,
          ),
        );
        slowestMs = Math.max(slowestMs, performance.now() - startMs);
        count++;
      }
    }),
  );
  const first = failures.length === 0 ? '' : `; first at ${failures[0]!.slice(0, 160)}`;
  const finding = `${failures.length} of ${count} failed, slowest ${slowestMs.toFixed(0)} ms${first}`;
  return [failures.length === 0, `${what}: ${finding}`];
}

/** Requests a path on a new connection. @throws unless all of a 200 response arrives in time */
async function probe(address: string, path: string, timeoutMs: number): Promise<void> {
  const socket = connect(parseHostPort(address));
  const timer = setTimeout(
    () => socket.destroy(new Error(`no response in ${timeoutMs} ms`)),
    timeoutMs,
  );
  socket.write(`GET ${path} HTTP/1.0\r\nHost: localhost\r\n\r\n`);
  const response = await text(socket).finally(() => clearTimeout(timer));
  const body = response.slice(response.indexOf('\r\n\r\n') + 4);
  if (!response.startsWith('HTTP/1.1 200')) throw new Error(body || 'closed without a response');
  if (Buffer.byteLength(body) !== Number(/content-length: (\d+)/i.exec(response)?.[1]))
    throw new Error('the response is incomplete');
}

/** Kills a process that exceeds its limit, as its container would. */
async function watchMemory(
  { name, kind, pid }: Server,
  end: AbortSignal,
): Promise<Parameters<typeof verdict>> {
  const limitMib = MEMORY_LIMITS_MIB[kind];
  let peakMib = 0;
  for (; !end.aborted; await pause(200)) {
    const nowMib = peakMibOf(pid);
    if (Number.isNaN(nowMib)) return [false, `memory of ${name}: it exited at ${peakMib} MiB`];
    peakMib = nowMib;
    if (peakMib <= limitMib) continue;
    process.kill(pid, 'SIGKILL');
    return [false, `memory of ${name}: killed at ${peakMib} MiB, limit ${limitMib} MiB`];
  }
  return [true, `memory of ${name}: at most ${peakMib} MiB, limit ${limitMib} MiB`];
}

/** The highest resident memory so far; NaN if the process has exited. */
function peakMibOf(pid: number): number {
  try {
    const status = readFileSync(`/proc/${pid}/status`, 'utf8');
    return Math.round(Number(/VmHWM:\s*(\d+)/.exec(status)?.[1]) / 1_024);
  } catch {
    return NaN;
  }
}

/** Starts an attacker. Its verdict fails if it ended by itself or did nothing. */
async function attack(
  name: string,
  targets: Targets,
  end: AbortSignal,
): Promise<Parameters<typeof verdict>> {
  const child = fork(compiled('soak/hostile-tenant/attackers.ts'), [name, JSON.stringify(targets)]);
  // Real attackers have their own machines, and do not take the servers' cores.
  setPriority(child.pid!, constants.priority.PRIORITY_LOW);
  let counts: string[] = [];
  child.on('message', (all) => (counts = Object.entries(all).map(([what, n]) => `${n} ${what}`)));
  while (!end.aborted) await pause(200);
  const hasRun = child.exitCode === null && child.signalCode === null && counts.length > 0;
  child.kill('SIGKILL');
  return [
    hasRun,
    `attacker ${name} ${hasRun ? 'ran' : 'did not run to the end'}: ${counts.join(', ')}`,
  ];
}

async function addTenants(cluster: Cluster): Promise<void> {
  for (const name of [HOSTILE, OTHER]) {
    await cluster.createTopic(name);
    await cluster.run('group', 'create', `${name}-g`);
    const resources = [`Topic:${name}*`, `Group:${name}*`];
    await cluster.addUser({
      name,
      acl: resources.map((resource) => ({ resource, actions: ['All'] })),
    });
    await cluster.waitForLogin(name);
  }
  await cluster.createTopic(LOGS_TOPIC);
  const { quotas } = cluster.admin;
  await quotas.set('topic', LOGS_TOPIC, { sendMessagesPerSecond: LOGS_PER_SECOND });
  await quotas.set('user', HOSTILE, {
    sendMessagesPerSecond: 500,
    sendBytesPerSecond: 5 * 2 ** 20,
    consumeMessagesPerSecond: 500,
    connections: 50,
    topics: 20,
  });
}

/** The leader and the term, as the brokers report them. */
async function leadershipOf(cluster: Cluster): Promise<string> {
  const { leader, term } = await cluster.raftStatus(cluster.brokers(), false);
  return `replica ${leader} in term ${term}`;
}

async function run(cluster: Cluster, attackers: readonly string[], seconds: number): Promise<void> {
  await cluster.start();
  await addTenants(cluster);
  const { url, pid } = await cluster.spawnConsole();
  const servers: Server[] = [
    ...cluster.nodes.map(({ name, kind, pid, metrics }) => ({ name, kind, pid, http: metrics })),
    { name: 'console', kind: 'console', pid, http: new URL(url).host },
  ];
  const leader = await cluster.leader();
  const targets: Targets = {
    leader: leader.grpc,
    brokers: cluster.brokers().map(({ grpc }) => grpc),
    nameserver: cluster.nameserver.grpc,
    raft: [...cluster.brokers(), cluster.witness()].map(({ raft }) => raft),
    metrics: cluster.nodes.map(({ metrics }) => metrics),
    console: new URL(url).host,
  };
  const credentials = credentialsOf(OTHER);
  const producer = await cluster.producer({ credentials, topics: [OTHER], attemptsMax: 1 });
  const message = { topic: OTHER, body: Buffer.alloc(1_024, 'x') };
  // On a new connection, as from an application that starts.
  const queryRoute = async (): Promise<void> => {
    const client = cluster.remoting(cluster.nameserver, null);
    const timer = setTimeout(() => client.close(), 3_000);
    await client.ok('GET_ROUTEINFO_BY_TOPIC', { topic: OTHER }).finally(() => {
      clearTimeout(timer);
      client.close();
    });
  };
  await cluster.eventually('the topic has a route', () => queryRoute().then(() => true));
  const before = await leadershipOf(cluster);
  say(`       ${attackers.join(', ')} for ${seconds} s; the leader is ${before}`);

  const end = AbortSignal.timeout(seconds * 1_000);
  const verdicts = await Promise.all([
    ...attackers.map((name) => attack(name, targets, end)),
    ...servers.map((server) => watchMemory(server, end)),
    repeat(
      'sends of the other tenant',
      [[OTHER, () => producer.send(message)]],
      SEND_INTERVAL_MS,
      end,
    ),
    repeat('route queries', [['namesrv', queryRoute]], PROBE_INTERVAL_MS, end),
    ...PROBES.map(([what, path, timeoutMs, kinds]) => {
      const attempts = servers
        .filter(({ kind }) => kinds.some((one) => one === kind))
        .map(({ name, http }): Attempt => [name, () => probe(http, path, timeoutMs)]);
      return repeat(what, attempts, PROBE_INTERVAL_MS, end);
    }),
  ]);
  for (const one of verdicts) verdict(...one);
  const after = await leadershipOf(cluster).catch(
    (error: unknown) => `unknown: ${errorText(error)}`,
  );
  verdict(after === before, `leadership: ${before} before, ${after} afterward`);
  const lane = { name: `${OTHER}-canary`, group: `${OTHER}-g`, percent: 5, unordered: true };
  const running = cluster.brokers().find(({ isRunning }) => isRunning) ?? leader;
  const opened = await cluster.grpc(running, credentials).outcome('PutLane', lane, ADMIN);
  verdict(/^(responded|0:|20000:)/.test(opened), `a lane of the other tenant: ${opened}`);
}

async function main(): Promise<void> {
  const seconds = numberOf('--seconds', values.seconds, 1);
  const attackers = values.attackers.split(',');
  const unknown = attackers.find((name) => !(name in ATTACKERS));
  if (unknown !== undefined)
    throw new Error(`no attacker "${unknown}"; choose from ${Object.keys(ATTACKERS).join(', ')}`);
  const launcher = launcherOf(
    values.base === undefined ? values.checkout : buildCommit(values.base),
  );
  // The console lowers its priority to this, which has no effect in a pod of its own.
  lowerPriority();
  const cluster = await createCluster({
    processes: true,
    launcher,
    secure: true,
    witness: true,
    nameserver: true,
    settings: { memoryLimitBytes: `${MEMORY_LIMITS_MIB.broker}MiB`, segmentSizeBytes: undefined },
  });
  // In older builds, a witness has the cluster secret.
  if (
    !(await output(process.execPath, launcher, 'witness', '--help')).includes('witness-key-file')
  ) {
    const witness = cluster.witness();
    const { secretFile: clusterSecretFile } = cluster;
    witness.settings = { ...witness.settings, witnessKeyFile: undefined, clusterSecretFile };
  }
  await run(cluster, attackers, seconds).catch((error: unknown) =>
    verdict(false, `the soak did not finish: ${errorText(error)}\n${cluster.output}`),
  );
  await cluster.stop();
  process.exit();
}

void main();
