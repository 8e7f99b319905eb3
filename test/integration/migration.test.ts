import { afterAll, beforeAll, expect, test } from '@jest/globals';
import { Migration } from '@raftmq/client/internal';
import { DevCluster, raftmq } from '@raftmq/testkit/internal';
import { batchOf, ClassicClient, heartbeatOf, pullFields } from './classic-client.js';

/* RaftMQ stands in for the old cluster. With Apache RocketMQ: test/conformance/classic/migration.ts. */

let clusters: DevCluster[];
let old: ClassicClient;
let fresh: ClassicClient;
const namesrv = (i: number): string => clusters[i]!.ready().namesrv[0]!;

beforeAll(async () => {
  clusters = await Promise.all([0, 1].map(() => DevCluster.start({ replicas: 1 })));
  old = new ClassicClient(clusters[0]!.endpointOf(0));
  fresh = new ClassicClient(clusters[1]!.endpointOf(0));
}, 120_000);
afterAll(async () => {
  for (const { socket } of [old, fresh]) socket.destroy();
  await Promise.all(clusters.map((cluster) => cluster.stop()));
}, 60_000);

/** Each as a process that has just started. */
function round(...except: string[]): ReturnType<Migration['round']> {
  const migration = new Migration({ from: ['127.0.0.1:1', namesrv(0)], to: [namesrv(1)], except });
  return migration.round().finally(() => migration.close());
}

test('messages come as they were sent, once, and a group goes on at the same one, whatever was deleted before it', async () => {
  await old.send('orders', batchOf(['gone', 'gone', 'gone']), {}, { m: true });
  await clusters[0]!.admin('topic', 'purge', 'orders');
  for (const n of [1, 2, 3])
    await old.send('orders', `${n}`, { UNIQ_KEY: `id${n}`, TAGS: 'A', KEYS: 'k' }, { g: n, h: n });
  await old.ok('UPDATE_CONSUMER_OFFSET', { ...pullFields('orders'), commitOffset: 5 });
  expect(await round()).toMatchObject({ copied: 3, lag: 0, obstacles: new Set() });
  await old.send('orders', Buffer.alloc(4 * 1024 * 1024));
  await old.send('orders', 'retried', {}, { j: 2 });
  expect(await round()).toMatchObject({ copied: 2, obstacles: new Set() });
  expect(await fresh.pull('orders', { maxMsgNums: 3 })).toMatchObject(
    [1, 2, 3].map((n) => ({
      messageId: `id${n}`,
      tag: 'A',
      keys: ['k'],
      bornTimestampMs: n,
      flag: n,
    })),
  );
  expect(await fresh.pull('orders', { queueOffset: 4 })).toMatchObject([{ reconsumeTimes: 2 }]);
  expect((await fresh.ok('QUERY_CONSUMER_OFFSET', pullFields('orders'))).fields['offset']).toBe(
    '2',
  );
});

test('the command says when it is safe', async () => {
  const { stdout } = await raftmq([
    'migrate',
    '--from',
    namesrv(0),
    '--to',
    namesrv(1),
    '--calm',
    '1',
    '--until-safe',
  ]);
  expect(stdout).toMatch(/waiting until.*\n.*safe to switch/);
});

test('it is not safe with consumers, delayed messages, or messages of others in the new cluster', async () => {
  await old.send('mixed', 'old');
  await fresh.send('mixed', 'new');
  await old.send('orders', 'later', { DELAY: 18 });
  await old.ok('HEART_BEAT', {}, heartbeatOf('one', 'orders'));
  expect([...(await round()).obstacles]).toEqual(
    ['1 delayed', 'consumers of orders', 'mixed .* no copies'].map((text) =>
      expect.stringMatching(text),
    ),
  );
  expect((await round('mixed', 'orders')).obstacles.size).toBe(1);
});
