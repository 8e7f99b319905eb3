import { expect, test } from '@jest/globals';
import { isMqError } from '@raftmq/base';
import { waitFor } from '@raftmq/base/testing';
import { onCleanup, startCluster, type Cluster } from '../../harness/index.js';

const TOPIC = 'Later';

/** Queue and offset of every message that arrives, and how early it was, by its body. */
async function arrivals(cluster: Cluster): Promise<Map<string, { place: string; atMs: number }[]>> {
  const found = new Map<string, { place: string; atMs: number }[]>();
  const subscriptions = { [TOPIC]: '*' };
  const consumer = await cluster.simpleConsumer({
    group: 'readers',
    subscriptions,
    awaitMs: 1_000,
  });
  let open = true;
  const loop = async (): Promise<void> => {
    while (open) {
      const messages = await consumer.receive(32, 60_000).catch(() => []);
      for (const message of messages) {
        const place = `${message.queueId}/${message.queueOffset}`;
        const list = found.get(message.body.toString()) ?? [];
        // The same place again is a delivery whose acknowledgement was lost with the leader.
        if (!list.some((one) => one.place === place)) {
          list.push({ place, atMs: message.storeTimestampMs ?? 0 });
        }
        found.set(message.body.toString(), list);
      }
      if (messages.length > 0) await consumer.ackAll(messages);
    }
  };
  const running = Promise.all([loop(), loop()]);
  onCleanup(async () => {
    open = false;
    await running;
  });
  return found;
}

test('delayed messages survive a leader kill: each arrives once, none early, and recalled ones never', async () => {
  const cluster = await startCluster({ dev: true });
  await cluster.run('topic', 'create', TOPIC, '--type', 'DELAY', '--queues', '2');
  const sender = await cluster.producer({
    topics: [TOPIC],
    attemptsMax: 1,
    requestTimeoutMs: 30_000,
  });
  // All are sent, and some recalled, before the first of them is due.
  const startMs = Date.now() + 10_000;
  const dues = Array.from({ length: 600 }, (_, i) => startMs + i * 20);
  const receipts = await Promise.all(
    dues.map((deliveryTimestampMs, i) =>
      sender.send({ topic: TOPIC, body: String(i), deliveryTimestampMs }),
    ),
  );
  const recalled = new Set<number>();
  for (let i = 100; i < 600; i += 50) {
    expect(await sender.recall(TOPIC, receipts[i]!.recallHandle)).toBe(receipts[i]!.messageId);
    recalled.add(i);
  }
  const found = await arrivals(cluster);
  await waitFor(() => found.size > 50, 'the first messages arrive');
  await (await cluster.leader()).kill();
  // This recall goes to the next leader.
  const late = 599;
  const recall = await sender
    .recall(TOPIC, receipts[late]!.recallHandle)
    .then(() => 'recalled')
    .catch((error: unknown) => (isMqError(error) ? error.code : 'unexpected'));
  if (recall === 'recalled') recalled.add(late);
  // After a lost response, this message may or may not be delivered.
  const open = recall === 'recalled' || recall === 'RECALL_FAILED' ? 0 : 1;
  const expected = dues.length - recalled.size - open;
  await waitFor(() => found.size >= expected, 'all messages arrived');
  await cluster.ready();
  for (const [body, places] of found) {
    expect(places).toHaveLength(1);
    expect(places[0]!.atMs).toBeGreaterThanOrEqual(dues[Number(body)]!);
    if (Number(body) !== late) expect(recalled.has(Number(body))).toBe(false);
  }
  await expect(sender.recall(TOPIC, receipts[0]!.recallHandle)).rejects.toMatchObject({
    code: 'RECALL_FAILED',
  });
});
