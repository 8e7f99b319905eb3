import { readdirSync } from 'node:fs';
import { join } from 'node:path';
import { expect, test } from '@jest/globals';
import { archiveLog } from '../../harness/archive-log.js';
import {
  createCluster,
  startCluster,
  temporaryDirectory,
  type Cluster,
} from '../../harness/index.js';

/** The queue and the body of each message, without its padding. */
async function bodiesOf({ admin }: Cluster, topic: string): Promise<string[]> {
  const { messages } = await admin.messages.list({
    topic,
    start: { kind: 'offset', value: 0 },
    count: 64,
  });
  return messages.map(({ queueId, body }) => `${queueId} ${body.toString().trimEnd()}`).sort();
}

test('a backup restores the archived and the recent messages of a topic, and of a broker group', async () => {
  const backup = temporaryDirectory();
  const old = await startCluster({ replicas: 3 });
  const producer = await old.producer();
  const send = async (topic: string, name: string, count: number): Promise<void> => {
    for (let n = 0; n < count; n++)
      await producer.send({ topic, body: `${name} ${n}`.padEnd(30_000) });
  };
  for (const topic of ['orders', 'purged', 'recreated']) await old.createTopic(topic, 'NORMAL', 3);
  await send('orders', 'archived', 60);
  for (const topic of ['purged', 'recreated']) await send(topic, 'deleted', 1);
  await archiveLog(old);
  await old.run('backup', '--to', backup);
  const copies = readdirSync(join(backup, 'broker-a/archive'));

  await old.admin.topics.purge('purged');
  await old.admin.topics.delete('recreated');
  await old.createTopic('recreated', 'NORMAL', 3);
  for (const topic of ['orders', 'purged', 'recreated']) await send(topic, 'recent', 3);
  await old.run('backup', '--to', backup, '--keep', '1');
  expect(readdirSync(join(backup, 'broker-a/archive'))).toContain(copies[0]);
  const orders = await bodiesOf(old, 'orders');
  expect(orders).toHaveLength(63);
  for (const topic of ['orders', 'purged', 'recreated']) {
    await old.run('restore', 'topic', topic, '--from', backup, '--as', `${topic}-copy`);
    expect(await bodiesOf(old, `${topic}-copy`)).toEqual(await bodiesOf(old, topic));
  }
  await old.stop();

  const restored = await createCluster({ replicas: 3 });
  const places = restored.brokers().flatMap(({ dataDir }) => ['--data-dir', dataDir]);
  await restored.run('restore', '--from', backup, ...places);
  await restored.start();
  expect(await bodiesOf(restored, 'orders')).toEqual(orders);
  await restored.converged();
});
