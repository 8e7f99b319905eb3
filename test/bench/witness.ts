/*
 * Compares two replicas and a witness with three replicas: the CPU time and the disk space of the
 * whole broker group per message of 1 KiB. Both run at once, and get the same load in alternating
 * turns. Exits with code 1 if a budget is missed, or if the witness writes anything.
 *
 *   npm run bench -- witness [--rounds 9]
 */
import { setTimeout as pause } from 'node:timers/promises';
import { parseArgs } from 'node:util';
import { MESSAGE_FIELDS } from '@raftmq/cli';
import { BUDGETS } from '../budgets.js';
import { startCluster, type Cluster, type ClusterNode } from '../harness/index.js';
import { median } from '../percentile.js';
import { say } from '../say.js';
import { verdict } from '../soak/programs.js';
import { BenchClient, sendsOf } from './load-client.js';
import { useOf, writtenBytes } from './peers/processes.js';
import { cpuUsOf, medianRatio, numberOf, takeTurns } from './turns.js';

/** The budget is for full speed. At this rate, a witness saves almost no CPU time, as its guide says. */
const LOW_RATE = '500 sends/s';
/** A turn takes about a second on two cores. */
const LOADS = {
  'single sends': { ...sendsOf(1_024, 1, 256), count: 16_000 },
  [LOW_RATE]: { ...sendsOf(1_024, 1, 16, 500), count: 600 },
  'batches of 100': { ...sendsOf(1_024, 100, 16), count: 40_000 },
};
const WARM_UP_ROUNDS = 4;
const MAX_TURN_MS = 120_000;
/** Longer than the deferral of replication, so that every follower has done its work. */
const SETTLING_MS = 100;
/** Longer than the checkpoint interval. */
const CHECKPOINT_MS = 6_000;

const { values } = parseArgs({ options: { rounds: { type: 'string', default: '9' } } });

interface Side {
  readonly client: BenchClient;
  /** The replicas, and the witness if there is one. */
  readonly members: readonly ClusterNode[];
}

async function prepare(cluster: Cluster): Promise<Side> {
  const client = new BenchClient({
    endpoints: cluster.endpoints,
    fields: MESSAGE_FIELDS,
    headers: 'java',
    pullBatch: 32,
    polls: 16,
    replica: (await cluster.leader()).grpc,
  });
  await client.create('orders', 1);
  return { client, members: cluster.nodes.filter(({ kind }) => kind !== 'namesrv') };
}

/** @returns the CPU time of all members in microseconds per message */
async function turn({ client, members }: Side, load: (typeof LOADS)['single sends']) {
  const beforeUs = cpuUsOf(members);
  const { ok, failed } = await client.send({ ...load, durationMs: MAX_TURN_MS });
  if (failed > 0) throw new Error(`${failed} sends failed`);
  await pause(SETTLING_MS);
  return (cpuUsOf(members) - beforeUs) / ok;
}

async function compareCpu(sides: readonly Side[]): Promise<void> {
  const limit = BUDGETS.witnessCpuRatioMax;
  for (const [name, load] of Object.entries(LOADS)) {
    const run = (rounds: number) => takeTurns(sides, rounds, (side) => turn(side, load));
    await run(WARM_UP_ROUNDS);
    const [threeUs = [], twoUs = []] = await run(numberOf('--rounds', values.rounds, 1));
    const ratio = medianRatio(twoUs, threeUs);
    const figures =
      `${name}: ${median(twoUs).toFixed(1)} µs per message, and ${median(threeUs).toFixed(1)} µs with three replicas; ` +
      `ratio ${ratio.toFixed(3)}`;
    if (name === LOW_RATE) say(`       ${figures}, no limit`);
    else verdict(ratio <= limit, `${figures}, limit ${limit}`);
  }
}

async function compareDisk(sides: readonly Side[]): Promise<void> {
  await pause(CHECKPOINT_MS);
  const [threeMb = 0, twoMb = 0] = sides.map(
    ({ members }) => writtenBytes(members.map(({ dataDir }) => dataDir)) / 1e6,
  );
  const limit = BUDGETS.witnessDiskRatioMax;
  verdict(
    twoMb / threeMb <= limit,
    `disk: ${twoMb.toFixed(0)} MB, and ${threeMb.toFixed(0)} MB with three replicas; ` +
      `ratio ${(twoMb / threeMb).toFixed(3)}, limit ${limit}`,
  );
}

async function main(): Promise<void> {
  const three = await startCluster({ dev: true });
  const two = await startCluster({ dev: true, witness: true });
  const sides = [await prepare(three), await prepare(two)];
  const witness = two.witness();
  const saves = (): Promise<number> => witness.metric('raftmq_witness_saves_total');
  try {
    const savesBefore = await saves();
    await compareCpu(sides);
    await compareDisk(sides);
    const written = (await saves()) - savesBefore;
    verdict(written === 0, `the witness wrote ${written} records`);
    const { residentMb } = useOf([String(witness.pid)]);
    const limit = BUDGETS.witnessMemoryMbMax;
    verdict(residentMb < limit, `the witness has ${residentMb.toFixed(1)} MB; limit ${limit}`);
  } finally {
    for (const { client } of sides) await client.close();
    for (const cluster of [three, two]) await cluster.stop();
  }
}

void main();
