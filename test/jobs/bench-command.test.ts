/* What a broker receives from each mode of `raftmq bench`. */
import { afterAll, beforeAll, expect, test } from '@jest/globals';
import { consumersOf, openTarget, type LoadResult } from '@raftmq/cli';
import { digestType } from '@raftmq/protocol';
import { startCluster, type Cluster } from '../harness/index.js';

let cluster: Cluster;
beforeAll(async () => void (cluster = await startCluster({ dev: true, replicas: 1 })));
afterAll(() => cluster.stop());

async function bench(words: string): Promise<LoadResult & { sends?: LoadResult }> {
  const flags = ['--json', '--watch=nothing', '--duration=1h'];
  return JSON.parse(await cluster.run('bench', ...words.split(' '), ...flags)) as never;
}

async function calls(method: string): Promise<number> {
  const page = await (await fetch(`http://${cluster.brokers()[0]!.metrics}/metrics`)).text();
  const line = new RegExp(`^raftmq_rpc_requests_total\\{.*method="${method}".* (\\d+)$`, 'gm');
  return [...page.matchAll(line)].reduce((total, [, count]) => total + Number(count), 0);
}

async function firstMessage(topic: string, headers: 'java' | 'raftmq') {
  const connection = { endpoints: cluster.endpoints };
  const group = `reader-${headers}`;
  const target = await openTarget({ connection, topics: [topic], queues: null, group, headers });
  const [read] = consumersOf(target, { group, batch: 1, ackBatch: 1 }, 1);
  return (await read!(new AbortController().signal).finally(() => target.core.stop())).messages[0]!;
}

test('by default, a call has one message or one acknowledgment, as with an SDK', async () => {
  expect(await bench('produce --count=50')).toMatchObject({ ok: 50, failed: 0 });
  expect(await bench('consume --count=50')).toMatchObject({ ok: 50, failed: 0 });
  expect([await calls('SendMessage'), await calls('AckMessage')]).toEqual([50, 50]);
  const message = await firstMessage('bench', 'java');
  expect(message).toMatchObject({
    tag: 'TagA',
    keys: [expect.stringMatching(/^order-/)],
    userProperties: ['region', 'eu-west-1'],
  });
  expect(message.bodyDigest!.type).not.toBe(digestType.STORED_CRC32);
});

test('options select bare messages and the digest of @raftmq/client', async () => {
  await bench('produce --topic=bare --count=1 --fields=none');
  expect(await firstMessage('bare', 'raftmq')).toMatchObject({
    tag: null,
    keys: [],
    userProperties: [],
    bodyDigest: { type: digestType.STORED_CRC32 },
  });
});

test('--topics spreads the load, and --queues rejects a topic with other queues', async () => {
  const many = '--topic=many --topics=40 --count=400';
  for (const command of ['produce', 'consume', 'pull'])
    expect(await bench(`${command} ${many} --queues=2`)).toMatchObject({ ok: 400, failed: 0 });
  expect(await bench('pull --topic=many-39 --count=10')).toMatchObject({ ok: 10 });
  await expect(bench(`produce ${many} --queues=3`)).rejects.toThrow('has 2 queues');
});

test('bench backlog reads its whole backlog, and reports the senders beside it', async () => {
  const result = await bench('backlog --count=1000 --percent=50');
  expect(result).toMatchObject({ ok: 1_000, failed: 0, sends: { failed: 0 } });
  expect(result.sends!.ok).toBeGreaterThan(0);
  expect(await bench('backlog --count=10 --alone')).not.toHaveProperty('sends');
});

test('bench pipe receives what it sends', async () => {
  expect(await bench('pipe --topics=3 --count=90')).toMatchObject({ ok: 90, failed: 0 });
});
