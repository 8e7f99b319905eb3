/*
 * Measures how much stalled followers raise the send latency, with and without deferred
 * replication.
 *
 *   npm run bench -- stalled-follower [--rate 500] [--rounds 5] [--seconds 3]
 *
 * A producer sends single messages of 1 KiB to the leader at a fixed rate. The followers are paused
 * alternately, so every pause hits the follower that the last commits relied on. Turns with and
 * without pauses alternate on two clusters; the default takes a little more than a minute.
 */
import { setTimeout as sleep } from 'node:timers/promises';
import { parseArgs } from 'node:util';
import { AdminClient, Producer } from '@raftmq/client';
import { startCluster, type Settings } from '../harness/index.js';
import { median, percentile } from '../percentile.js';

/** The length of a pause, and of the time in which the follower then catches up. */
const PAUSE_MS = 100;
const TOPIC = 'stalled-follower';
const BODY = Buffer.alloc(1_024, 'x');

const { values } = parseArgs({
  options: {
    rate: { type: 'string', default: '500' },
    rounds: { type: 'string', default: '5' },
    seconds: { type: 'string', default: '3' },
  },
});
const TURN_MS = Number(values.seconds) * 1_000;

interface Subject {
  readonly producer: Producer;
  readonly followerPids: readonly number[];
  /** The latencies of each turn, in milliseconds. */
  readonly turns: Record<'healthy' | 'stalled', number[][]>;
}

const closers: (() => unknown)[] = [];

async function start(settings: Settings): Promise<Subject> {
  const cluster = await startCluster({ dev: true, settings });
  closers.push(() => cluster.stop());
  const { grpc: endpoints, id: leaderId } = await cluster.leader();
  const admin = new AdminClient({ endpoints });
  closers.push(() => admin.close());
  await admin.topics.create({ name: TOPIC, type: 'NORMAL', queues: 8, permission: 6 });
  const producer = new Producer({ endpoints, topics: [TOPIC], batchMessagesMax: 1 });
  closers.push(() => producer.close());
  await producer.start();
  const followerPids = cluster.brokers().flatMap(({ id, pid }) => (id === leaderId ? [] : [pid]));
  return { producer, followerPids, turns: { healthy: [], stalled: [] } };
}

/** Sends for one turn, and returns the latencies in milliseconds. */
async function send({ producer }: Subject): Promise<number[]> {
  const sends: Promise<number>[] = [];
  const startMs = performance.now();
  for (let nowMs = startMs; nowMs < startMs + TURN_MS; nowMs = performance.now()) {
    const sentMs = nowMs;
    while (sends.length < ((nowMs - startMs) * Number(values.rate)) / 1_000)
      sends.push(
        producer.send({ topic: TOPIC, body: BODY }).then(() => performance.now() - sentMs),
      );
    await sleep(1);
  }
  return Promise.all(sends);
}

async function pauseFollowers({ followerPids }: Subject): Promise<void> {
  for (let i = 0; i < TURN_MS / (2 * PAUSE_MS); i++) {
    const pid = followerPids[i % followerPids.length]!;
    process.kill(pid, 'SIGSTOP');
    await sleep(PAUSE_MS);
    process.kill(pid, 'SIGCONT');
    await sleep(PAUSE_MS);
  }
}

/** The median over the turns of one percentile. */
function typicalMs(turns: readonly number[][], share: number): number {
  return median(turns.map((latenciesMs) => percentile(latenciesMs, share)));
}

async function main(): Promise<void> {
  try {
    const subjects = {
      default: await start({}),
      'maxReplicationDelayMs=0': await start({ maxReplicationDelayMs: 0 }),
    };
    // Warms up the brokers.
    for (const subject of Object.values(subjects)) await send(subject);
    for (let round = 0; round < Number(values.rounds); round++) {
      for (const subject of Object.values(subjects)) {
        subject.turns.healthy.push(await send(subject));
        const [latenciesMs] = await Promise.all([send(subject), pauseFollowers(subject)]);
        subject.turns.stalled.push(latenciesMs);
      }
    }
    for (const [name, { turns }] of Object.entries(subjects)) {
      for (const [state, list] of Object.entries(turns)) {
        const [p50, p99] = [0.5, 0.99].map((share) => typicalMs(list, share).toFixed(1));
        process.stdout.write(`${name.padEnd(24)} ${state}: p50 ${p50} ms, p99 ${p99} ms\n`);
      }
    }
    const { healthy, stalled } = subjects.default.turns;
    const riseMs = typicalMs(stalled, 0.99) - typicalMs(healthy, 0.99);
    process.stdout.write(`stalls raise the p99 by ${riseMs.toFixed(1)} ms\n`);
  } finally {
    for (const close of closers.reverse()) await close();
  }
}

void main();
