/*
 * Compares the brokers' CPU time per message with that of the baseline, and exits with code 1
 * on a regression. Both clusters have three replicas, run at once, and get the same load from the
 * same client in alternating turns. The load `mixed` compares what each kind of client gets from a
 * saturated broker instead: see `mixed/compare.ts`. Needs Linux, the Git history and 15 GB of disk.
 *
 *   npm run bench -- regression [--base REVISION|DIR] [--candidate DIR] [--loads NAME,…]
 *                               [--rounds 9] [--warm-up-rounds 4]
 *
 * A DIR is a built checkout. The base is built from the Git history if it is not a directory.
 */
import { randomBytes } from 'node:crypto';
import { existsSync } from 'node:fs';
import { setTimeout as pause } from 'node:timers/promises';
import { parseArgs } from 'node:util';
import { MESSAGE_FIELDS } from '@raftmq/cli';
import { RemotingClient } from '@raftmq/rpc';
import { startCluster, type Cluster, type ClusterNode, type Settings } from '../harness/index.js';
import { median } from '../percentile.js';
import { CHECKOUT } from '../checkout.js';
import { BASELINE_COMMIT, buildCommit, launcherOf } from '../baseline.js';
import { BUDGETS } from '../budgets.js';
import { say } from '../say.js';
import { verdict, type BenchResult } from '../soak/programs.js';
import { runTool } from '../tools.js';
import { BenchClient, recorded, sendsOf, type ReadMode, type Sends } from './load-client.js';
import { ARCHIVER_SETTINGS } from './mixed/archiver.js';
import { compareMixed } from './mixed/compare.js';
import { useOf } from './peers/processes.js';
import { remotingSend, sendRequestOf } from './remoting-send.js';
import { medianRatio, numberOf, selected, takeTurns } from './turns.js';

/** Messages; more than a broker keeps in memory. */
const BACKLOG = 64_000;
const MAX_TURN_MS = 120_000;
/** Followers apply the last entries of a turn after the client has its responses. */
const SETTLING_MS = 50;

interface Context {
  readonly client: BenchClient;
  readonly topic: string;
  readonly leader: ClusterNode;
}

interface Load {
  /** The sends that write the backlog, which is not measured. */
  readonly backlog?: Sends;
  readonly usesFollower?: true;
  turn(context: Context): Promise<BenchResult>;
}

const sends = (count: number, shape: Sends): Load => ({
  turn: ({ client }) => client.send({ ...shape, count, durationMs: MAX_TURN_MS }),
});
const reads = (count: number, mode: ReadMode, backlog: Sends): Load => ({
  backlog,
  turn: ({ client }) => client.read({ mode, count, durationMs: MAX_TURN_MS }),
});

const SINGLES = sendsOf(1024, 1, 256);
const BATCHES = sendsOf(1024, 100, 16);

/** Every message has a tag, a key and a property. A turn takes about a second on two cores. */
const LOADS = {
  'sdk-send': sends(16_000, SINGLES),
  'sdk-send-follower': { ...sends(10_000, SINGLES), usesFollower: true },
  'sdk-consume': reads(16_000, 'confirm', SINGLES),
  'batch-128': sends(100_000, sendsOf(128, 500, 16)),
  'batch-1k': sends(40_000, BATCHES),
  pull: reads(56_000, 'pull', BATCHES),
  'sdk-send-500': sends(600, sendsOf(1024, 1, 16, 500)),
  'remoting-send': { turn: (context) => remotingSends(context, 10_000) },
} satisfies Record<string, Load>;

let remotingSequence = 0;

function remotingSends({ topic, leader }: Context, count: number): Promise<BenchResult> {
  const client = new RemotingClient();
  const body = randomBytes(SINGLES.sizeBytes);
  const endSequence = remotingSequence + count;
  return recorded((recorder) => {
    const work = async (): Promise<void> => {
      while (remotingSequence < endSequence) {
        const sequence = remotingSequence++;
        const properties = `TAGS\x01TagA\x02KEYS\x01order-${sequence}\x02region\x01eu-west-1\x02`;
        const startMs = performance.now();
        const request = sendRequestOf({ topic, sequence, body, properties });
        await remotingSend(client, leader.remoting, request);
        recorder.succeeded(1, performance.now() - startMs);
      }
    };
    return Promise.all(Array.from({ length: SINGLES.concurrency }, work));
  }).finally(() => client.close());
}

/** One cluster under one load. */
interface Side extends Context {
  readonly pids: readonly string[];
}

function complete(result: BenchResult, topic: string): BenchResult {
  if (result.ok > 0 && result.failed === 0) return result;
  throw new Error(`${topic}: ${result.ok} messages succeeded, and ${result.failed} failed`);
}

async function prepare(cluster: Cluster, topic: string, load: Load): Promise<Side> {
  const leader = await cluster.leader();
  const follower = cluster.brokers().find(({ id }) => id !== leader.id)!;
  const client = new BenchClient({
    endpoints: cluster.endpoints,
    fields: MESSAGE_FIELDS,
    headers: 'java',
    pullBatch: 32,
    polls: 16,
    replica: (load.usesFollower === true ? follower : leader).grpc,
  });
  await client.create(topic, 1);
  if (load.backlog !== undefined)
    complete(
      await client.send({ ...load.backlog, count: BACKLOG, durationMs: MAX_TURN_MS }),
      topic,
    );
  return { client, topic, leader, pids: cluster.brokers().map(({ pid }) => String(pid)) };
}

/** @returns the CPU time of all brokers in microseconds per message */
async function turn(side: Side, load: Load): Promise<number> {
  const beforeUs = useOf(side.pids).cpuUs;
  const { ok } = complete(await load.turn(side), side.topic);
  await pause(SETTLING_MS);
  return (useOf(side.pids).cpuUs - beforeUs) / ok;
}

const { values } = parseArgs({
  options: {
    base: { type: 'string' },
    candidate: { type: 'string', default: CHECKOUT },
    loads: { type: 'string', default: '' },
    rounds: { type: 'string', default: '9' },
    'warm-up-rounds': { type: 'string', default: '4' },
  },
});
const loadNames = selected('--loads', values.loads, { ...LOADS, mixed: null });
const rounds = numberOf('--rounds', values.rounds, 1);
const warmUpRounds = numberOf('--warm-up-rounds', values['warm-up-rounds'], 0);
const maxRatio = BUDGETS.regressionCpuRatioMax;

/** @param clusters the base, then the candidate */
async function compare(clusters: readonly Cluster[], name: keyof typeof LOADS): Promise<void> {
  const load: Load = LOADS[name];
  const sides: Side[] = [];
  for (const cluster of clusters) sides.push(await prepare(cluster, name, load));
  const measure = async (): Promise<number> => {
    const [baseUs = [], candidateUs = []] = await takeTurns(sides, rounds, (s) => turn(s, load));
    const [base, candidate] = [baseUs, candidateUs].map((us) => median(us).toFixed(1));
    say(`${name}: ${base} µs per message in the base, ${candidate} µs in the candidate`);
    return medianRatio(candidateUs, baseUs);
  };
  await takeTurns(sides, warmUpRounds, (side) => turn(side, load));
  const ratios = [await measure()];
  // Noise rarely exceeds the limit twice.
  if (ratios[0]! > maxRatio) ratios.push(await measure());
  const listed = ratios.map((ratio) => ratio.toFixed(2)).join(', then ');
  verdict(ratios.at(-1)! <= maxRatio, `${name}: ratio ${listed}; the limit is ${maxRatio}`);
  for (const { client } of sides) await client.close();
}

/** A busy machine must not cause an election. An older base has one setting for each timer. */
function electionSettings(launcher: string): Settings {
  const help = runTool(process.execPath, [launcher, 'broker', '--help']);
  return help.includes('--election-timeout-ms')
    ? { electionTimeoutMs: 10_000 }
    : { minElectionTimeoutMs: 10_000, maxElectionTimeoutMs: 20_000, leaseMs: 9_000 };
}

/** An older base admits anonymous clients without this setting. */
function nameserverSettings(launcher: string): Settings {
  const help = runTool(process.execPath, [launcher, 'namesrv', '--help']);
  return help.includes('--allow-anonymous') ? { allowAnonymous: true } : {};
}

/** Runs `work` on a new cluster of each checkout. */
async function withClusters(
  checkouts: readonly string[],
  settings: Settings,
  work: (clusters: readonly Cluster[]) => Promise<void>,
): Promise<void> {
  const clusters: Cluster[] = [];
  try {
    for (const launcher of checkouts.map(launcherOf))
      clusters.push(
        await startCluster({
          dev: true,
          launcher,
          settings: { ...electionSettings(launcher), ...settings },
          nameserver: nameserverSettings(launcher),
          autoRestart: false,
        }),
      );
    await work(clusters);
  } finally {
    await Promise.all(clusters.map((cluster) => cluster.stop()));
  }
}

async function main(): Promise<void> {
  const base = values.base ?? BASELINE_COMMIT;
  say(`the base is ${base}`);
  const checkouts = [existsSync(launcherOf(base)) ? base : buildCommit(base), values.candidate];
  const cpuLoads = loadNames.filter((name) => name !== 'mixed');
  if (cpuLoads.length > 0)
    await withClusters(checkouts, {}, async (clusters) => {
      for (const name of cpuLoads) await compare(clusters, name);
    });
  // On the same clusters, the archiver would work on the messages of the other loads.
  if (loadNames.includes('mixed'))
    await withClusters(checkouts, ARCHIVER_SETTINGS, (clusters) =>
      compareMixed(clusters, rounds, warmUpRounds),
    );
}

void main();
