import { randomBytes } from 'node:crypto';
import { cpSync, readdirSync, readFileSync, rmSync, statSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, test } from '@jest/globals';
import { UNLIMITED_RETENTION_MS } from '@raftmq/client';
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
  const limits = { retentionMs: UNLIMITED_RETENTION_MS, retentionBytes: 1024 ** 3 };
  await old.admin.topics.setRetention('orders', limits);
  await old.run('backup', '--to', backup, '--keep', '1');
  expect(readdirSync(join(backup, 'broker-a/archive'))).toContain(copies[0]);
  const orders = await bodiesOf(old, 'orders');
  expect(orders).toHaveLength(63);
  for (const topic of ['orders', 'purged', 'recreated']) {
    await old.run('restore', 'topic', topic, '--from', backup, '--as', `${topic}-copy`);
    expect(await bodiesOf(old, `${topic}-copy`)).toEqual(await bodiesOf(old, topic));
  }
  expect(await old.admin.topics.getStorage('orders-copy')).toMatchObject(limits);
  await old.stop();

  const restored = await createCluster({ replicas: 3 });
  const places = restored.brokers().flatMap(({ dataDir }) => ['--data-dir', dataDir]);
  await restored.run('restore', '--from', backup, ...places);
  await restored.start();
  expect(await bodiesOf(restored, 'orders')).toEqual(orders);
  await restored.converged();
});

test('a topic is restored from damaged copies of data parts and the log, without any state', async () => {
  const cluster = await startCluster();
  const producer = await cluster.producer();
  const send = async (topic: string, name: string, count: number): Promise<void> => {
    for (let n = 0; n < count; n++)
      await producer.send({ topic, body: `${name} ${n} ${randomBytes(15_000).toString('hex')}` });
  };
  for (const topic of ['orders', 'recreated']) await cluster.createTopic(topic, 'NORMAL', 3);
  await send('orders', 'archived', 60);
  await send('recreated', 'deleted', 3);
  await archiveLog(cluster);
  await cluster.admin.topics.delete('recreated');
  await cluster.createTopic('recreated', 'NORMAL', 3);
  for (const topic of ['orders', 'recreated']) await send(topic, 'recent', 3);

  const first = temporaryDirectory();
  const second = temporaryDirectory();
  for (const name of ['archive', 'commitlog'])
    cpSync(join(cluster.node().dataDir, name), join(first, name), { recursive: true });
  const archive = join(first, 'archive');
  for (const name of readdirSync(archive)) if (name.endsWith('.index')) rmSync(join(archive, name));
  cpSync(archive, second, { recursive: true });
  const sizeOf = (name: string): number => statSync(join(archive, name)).size;
  const largest = readdirSync(archive).sort((a, b) => sizeOf(b) - sizeOf(a))[0]!;
  for (const [directory, share] of [
    [archive, 0.2],
    [second, 0.5],
  ] as const) {
    const bytes = readFileSync(join(directory, largest));
    bytes[Math.floor(bytes.length * share)]! ^= 1;
    writeFileSync(join(directory, largest), bytes);
  }

  const restore = (topic: string, name: string, ...folders: string[]): Promise<string> =>
    cluster.run(
      'restore',
      'topic',
      topic,
      '--as',
      name,
      ...folders.flatMap((one) => ['--from-archive', one]),
    );
  for (const topic of ['orders', 'recreated']) {
    await restore(topic, `${topic}-copy`, first, second);
    expect(await bodiesOf(cluster, `${topic}-copy`)).toEqual(await bodiesOf(cluster, topic));
  }
  await expect(restore('orders', 'partial', first)).rejects.toThrow(`${largest} is damaged`);
  expect((await bodiesOf(cluster, 'partial')).length).toBeGreaterThanOrEqual(60);
  const again = ['orders', '--as', 'partial', '--from-archive', first, '--allow-incomplete'];
  expect(await cluster.run('restore', 'topic', ...again)).toContain('but is incomplete');
});
