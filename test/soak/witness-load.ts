/*
 * Saturates a healthy broker group of two replicas and a witness. Exits with code 1 if any message
 * can have been acknowledged with one copy: a leader must have the witness store a mark for that, so
 * the witness must write nothing. The loads take turns, so that each is also a sudden change.
 *
 *   npm run soak -- witness-load [--seconds 600] [--flush SYNC_FLUSH]
 */
import { parseArgs } from 'node:util';
import { BenchClient, sendsOf } from '../bench/load-client.js';
import { numberOf } from '../bench/turns.js';
import { startCluster, type Cluster } from '../harness/index.js';
import { say } from '../say.js';
import { secondsSince, verdict } from './programs.js';

const KIB = 1_024;
/** Each sends as fast as it gets responses. The last has more in flight than a leader accepts. */
const LOADS = {
  'single sends of 1 KiB': sendsOf(KIB, 1, 2_048),
  'batches of 100': sendsOf(KIB, 100, 256),
  'single sends of 256 KiB': sendsOf(256 * KIB, 1, 512),
};
const TURN_SECONDS = 20;
/** Retention deletes old messages, so that a long run fits on the disk. */
const SETTINGS = { segmentSizeBytes: '64MiB', retentionBytes: '1GiB' };

const { values } = parseArgs({
  options: {
    seconds: { type: 'string', default: '600' },
    flush: { type: 'string', default: 'SYNC_FLUSH' },
  },
});

async function saturate(cluster: Cluster, client: BenchClient, seconds: number): Promise<void> {
  const loads = Object.entries(LOADS);
  const turns = loads.length * Math.ceil(seconds / (loads.length * TURN_SECONDS));
  const saves = (): Promise<number> => cluster.witness().metric('raftmq_witness_saves_total');
  const savesBefore = await saves();
  const startMs = performance.now();
  let acknowledged = 0;
  for (let turn = 0; turn < turns; turn++) {
    const [name, load] = loads[turn % loads.length]!;
    const result = await client.send({ ...load, durationMs: (1_000 * seconds) / turns, count: 0 });
    const mibPerSecond = (result.messagesPerSecond * load.sizeBytes) / KIB ** 2;
    acknowledged += result.ok;
    say(
      `       ${name}: ${result.ok} acknowledged, ${result.failed} failed, ${mibPerSecond.toFixed(0)} MiB/s, ` +
        `p99 ${result.latencyMs.p99.toFixed(0)} ms; ${(await saves()) - savesBefore} records of the witness so far`,
    );
    if (result.ok === 0) verdict(false, `no send was acknowledged with ${name}`);
  }
  const written = (await saves()) - savesBefore;
  verdict(
    written === 0,
    `the witness wrote ${written} records during ${acknowledged} messages in ${secondsSince(startMs).toFixed(0)} s`,
  );
  if (written > 0)
    for (const { output } of cluster.brokers())
      for (const line of output.match(/^.*(in sync|role changed|loop blocked).*$/gm) ?? [])
        say(line);
}

async function main(): Promise<void> {
  const seconds = numberOf('--seconds', values.seconds, 1);
  const settings = { ...SETTINGS, flushDiskType: values.flush };
  const cluster = await startCluster({ dev: true, witness: true, settings });
  const client = new BenchClient({
    endpoints: cluster.endpoints,
    fields: [],
    headers: 'raftmq',
    pullBatch: 1,
    polls: 1,
    replica: (await cluster.leader()).grpc,
  });
  try {
    await client.create('orders', 1);
    await cluster.eventually(
      'both replicas are in sync',
      async () => (await (await cluster.leader()).get('/stopz')).status === 200,
    );
    await saturate(cluster, client, seconds);
  } finally {
    await client.close();
    await cluster.stop();
  }
}

void main();
