import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { beforeAll, expect, test } from '@jest/globals';
import { silentLogger } from '@raftmq/base';
import { waitFor } from '@raftmq/base/testing';
import { Migration } from '@raftmq/cli';
import {
  fieldsResponse,
  jsonResponse,
  requestCode,
  settingsResponse,
  type StoredMessage,
} from '@raftmq/protocol';
import { RemotingClient, RpcServer, type Frame, type FrameContent } from '@raftmq/rpc';
import { RAFTMQ, raftmqInProcess, startCluster, type Cluster } from '../../harness/index.js';
import {
  batchOf,
  type TestRemotingClient,
  heartbeatOf,
  pullFields,
} from '../../harness/remoting-client.js';

/* RaftMQ stands in for the old cluster. With Apache RocketMQ: test/conformance/remoting/migration.ts. */

let clusters: Cluster[];
let old: TestRemotingClient;
let fresh: TestRemotingClient;
const namesrv = (i: number): string => clusters[i]!.nameserver.grpc;

beforeAll(async () => {
  const options = { nameserver: true, settings: { autoCreateTopic: true } };
  clusters = await Promise.all([startCluster(options), startCluster(options)]);
  [old, fresh] = [clusters[0]!.remoting(), clusters[1]!.remoting()];
});

/** Runs one round of a new migration. */
function round(...except: string[]): ReturnType<Migration['round']> {
  const migration = new Migration({ from: ['127.0.0.1:1', namesrv(0)], to: [namesrv(1)], except });
  return migration.round().finally(() => migration.close());
}

test('messages are copied unchanged and once, and a group resumes at the same message after a purge', async () => {
  await old.send('orders', batchOf(['gone', 'gone', 'gone']), {}, { m: true });
  await clusters[0]!.run('topic', 'purge', '--yes', 'orders');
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
  const [original] = await old.pull('orders', { queueOffset: 3 });
  const [copy] = await fresh.pull('orders');
  expect(copy!.properties).toEqual(original!.properties);
  expect((await fresh.ok('QUERY_CONSUMER_OFFSET', pullFields('orders'))).fields['offset']).toBe(
    '2',
  );
});

test('the command says when it is safe', async () => {
  const { stdout } = await raftmqInProcess([
    'migrate',
    'copy',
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

test('what is deleted in the new cluster during a migration is copied again', async () => {
  const migration = new Migration({ from: [namesrv(0)], to: [namesrv(1)], except: [] });
  const offset = async (): Promise<unknown> =>
    (await fresh.ok('QUERY_CONSUMER_OFFSET', pullFields('orders'))).fields['offset'];
  await migration.round();
  expect(await migration.round()).toMatchObject({ copied: 0, offsets: 0, obstacles: new Set() });
  await fresh.ok('DELETE_SUBSCRIPTIONGROUP', { groupName: 'orders', cleanOffset: true });
  expect(await migration.round()).toMatchObject({ copied: 0, offsets: 1, obstacles: new Set() });
  expect(await offset()).toBe('2');
  await clusters[1]!.run('topic', 'purge', '--yes', 'orders');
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
async function withFakeSource(
  respond: (request: Frame, usual: () => Promise<Frame>) => Promise<FrameContent>,
  work: (address: string) => Promise<void>,
  brokerName = 'broker-a',
): Promise<void> {
  const client = new RemotingClient();
  const address = (): string => `127.0.0.1:${server.port}`;
  const server: RpcServer = new RpcServer({
    host: '127.0.0.1',
    port: 0,
    tls: null,
    logger: silentLogger,
    async remoting(request) {
      if (['RMQ_SYS_TRANS_HALF_TOPIC', 'SCHEDULE_TOPIC_XXXX'].includes(request.fields['topic']!))
        return fieldsResponse({ offset: 0 });
      if (request.code !== requestCode.GET_BROKER_CLUSTER_INFO)
        return respond(request, () =>
          client.invoke(clusters[0]!.node(0).grpc, request, 60_000).then(asRocketMq),
        );
      const only = { brokerName, cluster: 'c', brokerAddrs: { 0: address() } };
      return jsonResponse({ brokerAddrTable: { only } });
    },
  });
  await server.start();
  await work(address()).finally(() => (client.close(), server.close(0)));
}

function asRocketMq(response: Frame): Frame {
  const text = response.body.toString('latin1');
  const body = text.replace('"brokerVersionDesc":"RaftMQ"', '"brokerVersionDesc":"V5_5_0"');
  return { ...response, body: Buffer.from(body, 'latin1') };
}

/** Adds topics or consumer groups to a response that lists them. */
function withNames(response: Frame, names: readonly string[]): FrameContent {
  const body = JSON.parse(response.body.toString()) as Record<string, object>;
  const table = body['topicConfigTable'] ?? body['subscriptionGroupTable']!;
  for (const name of names) {
    const topic = { topicName: name, readQueueNums: 1, writeQueueNums: 1, perm: 6 };
    Object.assign(table, { [name]: { ...topic, groupName: name, retryMaxTimes: 1 } });
  }
  return jsonResponse(body);
}

async function obstaclesFrom(addresses: string, ...except: string[]): Promise<string> {
  const migration = new Migration({ from: addresses.split(';'), to: [namesrv(1)], except });
  return [...(await migration.round().finally(() => migration.close())).obstacles].join('\n');
}

test('names that cannot be copied and retries of POP consumers are obstacles, unless they are left out', async () => {
  const added = {
    [requestCode.GET_ALL_TOPIC_CONFIG]: ['a.b', '%RETRY%orders_orders', '%RETRY%popper+orders'],
    [requestCode.GET_ALL_SUBSCRIPTIONGROUP_CONFIG]: ['c d', 'popper'],
  } as Record<number, string[] | undefined>;
  await withFakeSource(
    async ({ code, fields }, usual) => {
      if (fields['topic']?.startsWith('%RETRY%') === true)
        return fieldsResponse({ offset: code === requestCode.GET_MAX_OFFSET ? 3 : 0 });
      if (added[code] === undefined) return usual();
      return withNames(await usual(), added[code]);
    },
    async (address) => {
      const obstacles = (...except: string[]): Promise<string> => obstaclesFrom(address, ...except);
      expect(await obstacles()).toMatch(/^.*6 retries of POP.*\n.*--except c d\n.*--except a\.b$/);
      expect(await obstacles('a.b', 'c d', 'popper')).toMatch(/^.*3 retries of POP.*$/);
      expect(await obstacles('a.b', 'c d', 'orders')).toBe('');
    },
  );
});

test.each([
  ['popConsumerKVServiceInit', 'pop'],
  ['timerRocksDBEnable', 'timers'],
  ['transRocksDBEnable', 'transactions'],
])('with %s, the operator must confirm that the store is drained', (key, store) =>
  withFakeSource(
    async ({ code }, usual) =>
      code === requestCode.GET_BROKER_CONFIG ? settingsResponse({ [key]: 'true' }) : usual(),
    async (address) => {
      expect(await obstaclesFrom(address)).toContain(`--drained ${store}`);
      const options = { from: [address], to: [namesrv(1)], except: [], drained: [store] };
      const migration = new Migration(options);
      expect((await migration.round().finally(() => migration.close())).obstacles.size).toBe(0);
    },
  ),
);

test('a POP lease that is due, and not yet a retry, is an obstacle', async () => {
  const topic = 'rmq_sys_REVIVE_LOG_c';
  for (const TAGS of ['ck', 'ck', 'ack']) await old.send('revive', '{}', { TAGS });
  let lastRevived = 0;
  await withFakeSource(
    async ({ code, fields }, usual) => {
      if (code === requestCode.GET_ALL_TOPIC_CONFIG) return withNames(await usual(), [topic]);
      if (fields['topic'] !== topic) return usual();
      if (code === requestCode.QUERY_CONSUMER_OFFSET)
        return fieldsResponse({ offset: lastRevived });
      Object.assign(fields, { topic: 'revive' });
      return usual();
    },
    async (address) => {
      expect(await obstaclesFrom(address, 'revive')).toContain('1 expired POP leases');
      lastRevived = 1;
      expect(await obstaclesFrom(address, 'revive')).toBe('');
    },
  ).finally(() => old.ok('DELETE_TOPIC_IN_BROKER', { topic: 'revive' }));
});

test('the fields of groups and topics are copied, or reported', async () => {
  const attributes = { 'lite.bind.topic': 'chats', 'lite.sub.wildcard': 'true' };
  const group = { groupName: 'tuned', retryQueueNums: 3, attributes };
  await old.ok('UPDATE_AND_CREATE_SUBSCRIPTIONGROUP', {}, group);
  const topic = { topic: 'tuned', writeQueueNums: 1, perm: 4, attributes: '+reserve.time=5' };
  await old.ok('UPDATE_AND_CREATE_TOPIC', topic);
  await withFakeSource(
    async (_, usual) => {
      const response = await usual();
      const text = response.body
        .toString('latin1')
        .replace('"groupName":"tuned"', '$&,"consumeTimeoutMinute":30,"brokerId":0')
        .replace('"lite.bind.topic"', '"priority.factor":"50",$&');
      return { ...response, body: Buffer.from(text, 'latin1') };
    },
    async (address) => {
      const migration = new Migration({ from: [address], to: [namesrv(1)], except: [] });
      const { notCopied, obstacles } = await migration.round().finally(() => migration.close());
      expect([...obstacles, ...notCopied]).toEqual([
        'consumeTimeoutMinute=30, priority.factor=50 of consumer group tuned',
        'perm=4, reserve.time=5 of topic tuned',
      ]);
    },
  );
  expect(await fresh.json('GET_SUBSCRIPTIONGROUP_CONFIG', { group: 'tuned' })).toMatchObject(group);
});

test('reserved names and the queues of deleted groups are obstacles, unless they are excepted', async () => {
  const withMessages = [
    ...['BenchmarkTest', 'TRANS_CHECK_MAX_TIME_TOPIC', 'RMQ_SYS_TRACE_TOPIC', 'broker-a'],
    ...['%DLQ%deleted', '%RETRY%deleted', 'SCHEDULE_TOPIC_XXXX', 'rmq_sys_wheel_timer'],
  ];
  const topics = [...withMessages, 'TBW102', '%DLQ%empty', 'rmq_sys_mine'];
  const groups = ['DEFAULT_CONSUMER', 'CID_RMQ_SYS_TRANS', 'CID_ONSAPI_PULL'];
  await withFakeSource(
    async ({ code, fields }, usual) => {
      const { topic = '' } = fields;
      if (topics.includes(topic)) {
        const isEnd = code === requestCode.GET_MAX_OFFSET && withMessages.includes(topic);
        return fieldsResponse({ offset: isEnd && topic !== 'SCHEDULE_TOPIC_XXXX' ? 3 : 0 });
      }
      if (code === requestCode.QUERY_TOPIC_CONSUME_BY_WHO)
        return jsonResponse({ groupList: ['CID_ONSAPI_PULL', 'TOOLS_CONSUMER', 'unlisted'] });
      if (code === requestCode.GET_ALL_TOPIC_CONFIG) return withNames(await usual(), topics);
      if (code !== requestCode.GET_ALL_SUBSCRIPTIONGROUP_CONFIG) return usual();
      return withNames(await usual(), groups);
    },
    async (address) => {
      const names = [
        ...['%DLQ%deleted', '%RETRY%deleted', 'BenchmarkTest', 'CID_ONSAPI_PULL'],
        ...['DEFAULT_CONSUMER', 'RMQ_SYS_TRACE_TOPIC', 'TRANS_CHECK_MAX_TIME_TOPIC'],
        ...['broker-a', 'rmq_sys_mine', 'unlisted'],
      ];
      const advice = (await obstaclesFrom(address)).match(/(?<=--except ).*$/gm);
      expect([...new Set(advice)].sort()).toEqual(names);
      expect(await obstaclesFrom(address, ...names)).toBe('');
    },
  );
});

test('a broker that only a later NameServer knows is an obstacle', async () => {
  await withFakeSource(
    (_, usual) => usual(),
    async (address) => {
      expect(await obstaclesFrom(`${namesrv(0)};${address}`)).toContain('broker-a, broker-z');
    },
    'broker-z',
  );
});

test('an offset that was reset in the old cluster is not left ahead in the new one', async () => {
  for (const body of ['1', '2']) await old.send('rewound', body);
  await old.ok('UPDATE_CONSUMER_OFFSET', { ...pullFields('rewound'), commitOffset: 2 });
  await round();
  await old.ok('UPDATE_CONSUMER_OFFSET', { ...pullFields('rewound'), commitOffset: 1 });
  await round();
  const { fields } = await fresh.ok('QUERY_CONSUMER_OFFSET', pullFields('rewound'));
  expect(fields['offset']).toBe('1');
});

test('messages that the old cluster deleted before they were copied are an obstacle', async () => {
  await old.send('gap', 'copied');
  await round();
  await old.send('gap', 'never copied');
  await clusters[0]!.run('topic', 'purge', '--yes', 'gap');
  await old.send('gap', 'later');
  // Also for a process that starts after the gap was first seen.
  for (let i = 0; i < 2; i++) expect([...(await round()).obstacles].join()).toMatch(/gap.* 1 mess/);
  const accepting = new Migration({
    from: [namesrv(0)],
    to: [namesrv(1)],
    except: [],
    acceptGaps: ['gap'],
  });
  const results = [await accepting.round(), await accepting.verify(() => undefined)];
  accepting.close();
  expect(results.map(({ obstacles }) => [...obstacles])).toEqual([[], []]);
  await old.ok('DELETE_TOPIC_IN_BROKER', { topic: 'gap' });
});

test('a topic that was recreated in the old cluster is an obstacle', async () => {
  await old.send('recreated', 'first');
  await round();
  await old.ok('DELETE_TOPIC_IN_BROKER', { topic: 'recreated' });
  await old.send('recreated', 'second');
  expect([...(await round()).obstacles].join()).toContain('recreated');
  await old.ok('DELETE_TOPIC_IN_BROKER', { topic: 'recreated' });
});

test('it is not safe while the first copy of a queue is missing', async () => {
  await old.send('trimmed', 'first');
  await round();
  const [{ storeTimestampMs }] = (await fresh.pull('trimmed')) as [StoredMessage];
  await waitFor(() => Date.now() > storeTimestampMs + 50, 'the clock has advanced');
  await old.send('trimmed', 'second');
  await round();
  const before = new Date(storeTimestampMs + 1).toISOString();
  await clusters[1]!.run('topic', 'purge', '--yes', 'trimmed', '--before', before);
  const args = ['migrate', 'copy', '--from', namesrv(0), '--to', namesrv(1), '--quiet-period', '1'];
  const child = spawn(process.execPath, [RAFTMQ, ...args]);
  let output = '';
  child.stdout.on('data', (text: Buffer) => (output += text.toString()));
  await waitFor(() => output.includes('safe'), 'a verdict').finally(() => child.kill());
  await old.ok('DELETE_TOPIC_IN_BROKER', { topic: 'trimmed' });
  expect(output).toMatch(/not safe: .*trimmed/);
});

test('Ctrl-C does not wait for the round', async () => {
  let requests = 0;
  await withFakeSource(
    () => new Promise(() => requests++),
    async (from) => {
      const args = ['migrate', 'copy', '--from', from, '--to', namesrv(1), '--until-safe'];
      const child = spawn(process.execPath, [RAFTMQ, ...args]);
      let output = '';
      child.stdout.on('data', (text: Buffer) => (output += text.toString()));
      await waitFor(() => requests > 0, 'it asks');
      child.kill('SIGINT');
      // A completed round would have reported that the broker does not respond.
      expect([(await once(child, 'close'))[0], output, requests]).toEqual([1, '', 1]);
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
  await old.send('halves', 'half', { TRAN_MSG: true, PGROUP: 'senders' }, { f: 4 });
  expect([...(await round()).obstacles].join()).toContain('1 unresolved transactions');
});
