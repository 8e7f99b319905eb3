import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { afterAll, beforeAll, expect, test } from '@jest/globals';
import { silentLogger } from '@raftmq/base';
import { waitFor } from '@raftmq/base/testing';
import { Migration } from '@raftmq/cli';
import { fieldsResponse, jsonResponse, requestCode } from '@raftmq/protocol';
import { RemotingClient, RpcServer, type Frame, type FrameContent } from '@raftmq/rpc';
import { DevCluster, RAFTMQ, raftmq } from '@raftmq/simulator';
import { batchOf, TestRemotingClient, heartbeatOf, pullFields } from './remoting-client.js';

/* RaftMQ stands in for the old cluster. With Apache RocketMQ: test/conformance/remoting/migration.ts. */

let clusters: DevCluster[];
let old: TestRemotingClient;
let fresh: TestRemotingClient;
const namesrv = (i: number): string => clusters[i]!.ready().namesrv[0]!;

beforeAll(async () => {
  clusters = await Promise.all([0, 1].map(() => DevCluster.start({ replicas: 1 })));
  old = new TestRemotingClient(clusters[0]!.endpointOf(0));
  fresh = new TestRemotingClient(clusters[1]!.endpointOf(0));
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
    '--quiet-period',
    '1',
    '--until-safe',
  ]);
  expect(stdout).toMatch(/waiting until.*\n.*safe to switch/);
});

test('what is deleted in the new cluster while it runs comes again, and is not called done', async () => {
  const migration = new Migration({ from: [namesrv(0)], to: [namesrv(1)], except: [] });
  const offset = async (): Promise<unknown> =>
    (await fresh.ok('QUERY_CONSUMER_OFFSET', pullFields('orders'))).fields['offset'];
  await migration.round();
  expect(await migration.round()).toMatchObject({ copied: 0, offsets: 0, obstacles: new Set() });
  await fresh.ok('DELETE_SUBSCRIPTIONGROUP', { groupName: 'orders' });
  expect(await migration.round()).toMatchObject({ copied: 0, offsets: 1, obstacles: new Set() });
  expect(await offset()).toBe('2');
  await clusters[1]!.admin('topic', 'purge', 'orders');
  expect(await migration.round()).toMatchObject({ copied: 5, offsets: 1, obstacles: new Set() });
  expect(await offset()).toBe('7');
  // Recreated by another client between two rounds.
  await fresh.ok('DELETE_TOPIC_IN_BROKER', { topic: 'orders' });
  await fresh.ok('UPDATE_AND_CREATE_TOPIC', { topic: 'orders', writeQueueNums: 8, perm: 6 });
  expect(await migration.round()).toMatchObject({ copied: 5, offsets: 1, obstacles: new Set() });
  expect(await offset()).toBe('2');
  expect(await migration.round()).toMatchObject({ copied: 0, offsets: 0, obstacles: new Set() });
  migration.close();
});

/** Runs `work` with the address of an old cluster that has custom responses to some requests. */
async function withOddCluster(
  odd: (request: Frame, usual: () => Promise<Frame>) => Promise<FrameContent>,
  work: (address: string) => Promise<void>,
): Promise<void> {
  const client = new RemotingClient();
  const address = (): string => `127.0.0.1:${server.port}`;
  const server: RpcServer = new RpcServer({
    ...{ host: '127.0.0.1', port: 0, tls: null, logger: silentLogger },
    async remoting(request) {
      if (request.code !== requestCode.GET_BROKER_CLUSTER_INFO)
        return odd(request, () => client.invoke(clusters[0]!.endpointOf(0), request, 60_000));
      const only = { brokerName: 'broker-a', cluster: 'c', brokerAddrs: { 0: address() } };
      return jsonResponse({ brokerAddrTable: { only } });
    },
  });
  await server.start();
  await work(address()).finally(() => (client.close(), server.close(0)));
}

test('names that cannot be copied and retries of POP consumers are obstacles, unless they are left out', async () => {
  const added = {
    [requestCode.GET_ALL_TOPIC_CONFIG]: ['a.b', '%RETRY%orders_orders', '%RETRY%popper+orders'],
    [requestCode.GET_ALL_SUBSCRIPTIONGROUP_CONFIG]: ['c d', 'popper', 'CID_RMQ_SYS_x'],
  } as Record<number, string[] | undefined>;
  await withOddCluster(
    async ({ code, fields }, usual) => {
      if (fields['topic']?.startsWith('%RETRY%') === true)
        return fieldsResponse({ offset: code === requestCode.GET_MAX_OFFSET ? 3 : 0 });
      if (added[code] === undefined) return usual();
      const body = JSON.parse((await usual()).body.toString()) as Record<string, object>;
      const table = body['topicConfigTable'] ?? body['subscriptionGroupTable']!;
      for (const name of added[code]) {
        const entry = { topicName: name, readQueueNums: 1, groupName: name, retryMaxTimes: 1 };
        Object.assign(table, { [name]: entry });
      }
      return jsonResponse(body);
    },
    async (address) => {
      const obstacles = async (...except: string[]): Promise<string> => {
        const migration = new Migration({ from: [address], to: [namesrv(1)], except });
        return [...(await migration.round().finally(() => migration.close())).obstacles].join('\n');
      };
      expect(await obstacles()).toMatch(/^.*6 retries of POP.*\n.*--except c d\n.*--except a\.b$/);
      expect(await obstacles('a.b', 'c d', 'popper')).toMatch(/^.*3 retries of POP.*$/);
      expect(await obstacles('a.b', 'c d', 'orders')).toBe('');
    },
  );
});

test('Ctrl-C does not wait for the round', async () => {
  let questions = 0;
  await withOddCluster(
    () => new Promise(() => questions++),
    async (from) => {
      const args = ['migrate', '--from', from, '--to', namesrv(1), '--until-safe'];
      const child = spawn(process.execPath, [RAFTMQ, ...args]);
      let said = '';
      child.stdout.on('data', (text: Buffer) => (said += text.toString()));
      await waitFor(() => questions > 0, 'it asks');
      child.kill('SIGINT');
      // A completed round would have reported that the broker does not respond.
      expect([(await once(child, 'close'))[0], said, questions]).toEqual([1, '', 1]);
    },
  );
});

test('it is not safe with consumers, delayed messages, or messages of others in the new cluster', async () => {
  await old.send('mixed', 'old');
  await fresh.send('mixed', 'new');
  await old.send('orders', 'later', { DELAY: 18 });
  await old.ok('HEART_BEAT', {}, heartbeatOf('one', 'orders'));
  expect([...(await round()).obstacles]).toEqual(
    ['1 delayed', 'consumers of orders', 'mixed .* not copies'].map((text) =>
      expect.stringMatching(text),
    ),
  );
  expect((await round('mixed', 'orders')).obstacles.size).toBe(1);
});
