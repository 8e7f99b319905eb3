/*
 * Measures how much the repair of one damaged log entry transfers, and exits with code 1 unless
 * that is within its budget. The figure is all loopback traffic during the repair, so it is an
 * upper bound. Needs Linux, and three times the size of the log on disk.
 *
 *   npm run bench -- log-repair [--mib 1024]
 */
import { randomBytes } from 'node:crypto';
import { closeSync, openSync, readFileSync, readSync, writeSync } from 'node:fs';
import { join } from 'node:path';
import { parseArgs } from 'node:util';
import { BUDGETS } from '../budgets.js';
import { startCluster } from '../harness/index.js';
import { say } from '../say.js';

const MIB = 1024 * 1024;
const TOPIC = 'log-repair';
/** Reading these batches of 1 MiB evicts the entries that the leader has cached. */
const INTACT_BATCHES = 13;
/** A byte of the next batch, which is still in the first segment. */
const DAMAGED_OFFSET = (INTACT_BATCHES + 0.5) * MIB;

const { values } = parseArgs({ options: { mib: { type: 'string', default: '1024' } } });

function loopbackBytes(): number {
  return Number(/^\s*lo:\s*(\d+)/m.exec(readFileSync('/proc/net/dev', 'utf8'))![1]);
}

function flipBit(path: string): void {
  const file = openSync(path, 'r+');
  const byte = Buffer.alloc(1);
  readSync(file, byte, 0, 1, DAMAGED_OFFSET);
  writeSync(file, Buffer.of(byte[0]! ^ 1), 0, 1, DAMAGED_OFFSET);
  closeSync(file);
}

async function main(): Promise<boolean> {
  const cluster = await startCluster({ replicas: 3, processes: true });
  try {
    await cluster.createTopic(TOPIC);
    const leader = await cluster.leader();
    const producer = await cluster.producer({ endpoints: leader.grpc });
    const batch = Array.from({ length: 64 }, () => ({ topic: TOPIC, body: randomBytes(16_384) }));
    for (let mib = 1; mib <= Number(values.mib); mib++) {
      await producer.sendBatch(batch);
      if (mib % 128 === 0) say(`sent ${mib} MiB`);
    }
    await cluster.converged();
    const logBytes = await leader.metric('raftmq_store_log_bytes');
    const subscriptions = { [TOPIC]: '*' };
    const consumer = await cluster.simpleConsumer({ group: TOPIC, subscriptions, awaitMs: 0 });
    for (let received = 0; received < INTACT_BATCHES * batch.length;)
      received += (await consumer.receive(16, 60_000)).length;

    flipBit(join(leader.dataDir, 'commitlog', '0'.repeat(20)));
    const bytesBefore = loopbackBytes();
    for (let received = 0; received < batch.length; received += 16)
      await consumer.receive(16, 60_000).catch(() => undefined);
    const repairedBytes = await cluster.eventually('the entry is repaired', async () => {
      const bytes = await leader.metric('raftmq_store_log_repaired_bytes_total');
      return bytes > 0 && bytes;
    });
    const transferredBytes = loopbackBytes() - bytesBefore;
    const share = transferredBytes / logBytes;
    say(
      `log ${Math.round(logBytes / MIB)} MiB, entry ${repairedBytes} bytes, ` +
        `transferred at most ${transferredBytes} bytes: ${(100 * share).toFixed(2)}% of the log`,
    );
    return 100 * share < BUDGETS.logRepairTransferPercentMax;
  } finally {
    await cluster.stop();
  }
}

void main().then((passed) => process.exit(passed ? 0 : 1));
