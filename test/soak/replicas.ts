/*
 * Scales a broker group from one replica to three, to five and back to three; then kills a follower
 * and replaces it at another address. Clients send and consume throughout, and no other broker
 * restarts.
 *
 *   npm run soak -- replicas [--rate 500] [--seconds 30] [--flush SYNC_FLUSH] [--leader]
 *
 * With `--leader`, the leader is one of the two removed replicas, so sends also wait for a
 * leadership transfer. Each change is timed for `--seconds` (by default until all clients have new
 * routes) and compared with the median of the three idle phases. Exits with code 0 only if no send
 * failed, no message was lost or reordered, and the replicas end up equal.
 */
import { setTimeout as pause } from 'node:timers/promises';
import { parseArgs } from 'node:util';
import { errorText } from '@raftmq/base';
import { AdminClient } from '@raftmq/client';
import { startCluster, type Cluster } from '../harness/index.js';
import { check, SteadyLoad } from './steady-load.js';

const { values } = parseArgs({
  options: {
    rate: { type: 'string', default: '500' },
    seconds: { type: 'string', default: '30' },
    leader: { type: 'boolean', default: false },
    flush: { type: 'string', default: 'SYNC_FLUSH' },
  },
});
const CALM_MS = 15_000;
const PHASE_MS = Number(values.seconds) * 1_000;

async function run(cluster: Cluster): Promise<boolean> {
  const first = cluster.node();
  const startJoining = async (id: number) => (await cluster.createBroker(id)).start({ join: true });
  // Started in advance: on separate machines, their startup would not take CPU from the others.
  const all = [first, ...(await Promise.all([1, 2, 3, 4].map(startJoining)))];
  const { endpoints } = cluster;
  const load = await SteadyLoad.start({ endpoints, messagesPerSecond: Number(values.rate) });
  const admin = new AdminClient({ endpoints });
  const calm = (name: string): Promise<void> => load.phase(name, () => pause(CALM_MS));
  const change = (
    name: string,
    kind: 'add' | 'remove' | 'replace',
    replicas: string[],
  ): Promise<void> =>
    load.phase(name, async () => {
      const over = pause(PHASE_MS);
      const startedAtMs = performance.now();
      const voters = await admin.replicas[kind]({ brokerGroup: 'broker-a', replicas });
      const seconds = ((performance.now() - startedAtMs) / 1_000).toFixed(1);
      process.stdout.write(`${name}: replicas ${voters.join(', ')} after ${seconds} s\n`);
      await over;
    });
  const leaderId = async (): Promise<number> => (await admin.cluster.raftStatus())[0]!.leader;

  // Warms up the JIT compiler.
  await pause(CALM_MS);
  await calm('calm, 1');
  await change('1 to 3', 'add', [all[1]!.peer, all[2]!.peer]);
  await calm('calm, 3');
  await change('3 to 5', 'add', [all[3]!.peer, all[4]!.peer]);
  await calm('calm, 5');
  const oldLeader = await leaderId();
  const leaving = [1, values.leader ? 0 : 2].map((step) => (oldLeader + step) % all.length);
  await change('5 to 3', 'remove', leaving.map(String));
  await Promise.all(leaving.map((id) => all[id]!.exited()));

  const left = all.filter(({ id }) => !leaving.includes(id));
  const newLeader = await leaderId();
  const lost = left.find(({ id }) => id !== newLeader)!;
  const successor = await startJoining(lost.id);
  await load.phase('replace', () => lost.kill());
  await change('replace', 'replace', [successor.peer]);
  const report = await load.finish();
  admin.close();
  await cluster.converged([successor, ...left.filter((node) => node !== lost)]);
  return check(report, 'calm, 1', 'calm, 3', 'calm, 5');
}

async function main(): Promise<void> {
  const settings = { flushDiskType: values.flush, segmentSizeBytes: undefined };
  const cluster = await startCluster({ processes: true, nameserver: true, settings });
  const passed = await run(cluster).catch((error: unknown) => {
    process.stderr.write(`${cluster.output}\nFAILED: ${errorText(error)}\n`);
    return false;
  });
  await cluster.stop();
  // After a failure the load still runs.
  process.exit(passed ? 0 : 1);
}

void main();
