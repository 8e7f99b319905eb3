/* Routes are a hint: brokers place the messages of clients that ignore them, or cannot follow them. */
import { beforeAll, describe, expect, test } from '@jest/globals';
import { fifoBrokerGroup, queuePermission, responseCode, statusCode } from '@raftmq/protocol';
import { type AnyResponse, type GrpcCaller, type OpenCall } from '../../harness/grpc-caller.js';
import { startCluster, type Cluster, type ClusterNode } from '../../harness/index.js';

const GROUPS = ['broker-a', 'broker-b'];
const { READ, WRITE } = queuePermission;

interface RouteQueue {
  readonly permission: number;
  readonly broker: { name: string; endpoints: { addresses: { port: number }[] } };
}

let cluster: Cluster;
let a: ClusterNode;
let b: ClusterNode;
let sent = 0;

async function start(): Promise<void> {
  const settings = { autoCreateTopic: true, transactionCheckFirstMs: 1_000, routeCacheMs: 100 };
  cluster = await startCluster({ groups: 2, secure: true, settings });
  [a, b] = [cluster.node(0, 'broker-a'), cluster.node(0, 'broker-b')];
}

async function createTopic(name: string, type?: 'FIFO' | 'TRANSACTION'): Promise<void> {
  await cluster.createTopic(name, type);
  for (const node of [a, b])
    await cluster.eventually(
      'the route has both broker groups',
      async () => (await route(client(node, 'GO'), name)).length === 2,
    );
}

/** `language` is the SDK's header, and HTTP is that of the Node.js SDK. */
function client(node: ClusterNode, language: 'GO' | 'JAVA' | 'HTTP', id?: string): GrpcCaller {
  const caller = cluster.grpc(node, cluster.credentials, id);
  caller.headers['x-mq-language'] = language;
  return caller;
}

async function call(caller: GrpcCaller, method: string, request: object): Promise<AnyResponse> {
  const open = caller.open(method, request);
  await open.first;
  return open.responses[0]!;
}

/** Each entry as its broker, its permission, and the broker groups at its addresses. */
async function route(caller: GrpcCaller, name: string): Promise<[string, number, string[]][]> {
  const response = await call(caller, 'QueryRoute', { topic: { name } });
  const groupAt = ({ port }: { port: number }): string =>
    [a, b].find(({ ports }) => ports.grpc === port)!.group;
  return (response['messageQueues'] as RouteQueue[]).map(({ broker, permission }) => [
    broker.name,
    permission,
    broker.endpoints.addresses.map(groupAt),
  ]);
}

function send(caller: GrpcCaller, name: string, properties: object = {}): Promise<string> {
  const systemProperties = { messageId: `01ID${sent++}`, ...properties };
  const messages = [{ topic: { name }, systemProperties, body: Buffer.from('x') }];
  return caller.outcome('SendMessage', { messages });
}

async function sendMany(caller: GrpcCaller, name: string): Promise<void> {
  for (let n = 0; n < 20; n++) expect(await send(caller, name)).toMatch(/^20000/);
}

async function stored(topic: string): Promise<number[]> {
  const { queues } = await cluster.admin.topics.inspect(topic);
  return GROUPS.map((name) =>
    queues.reduce(
      (sum, { brokerGroup, maxOffset }) => sum + (brokerGroup === name ? maxOffset : 0),
      0,
    ),
  );
}

/** A message id or a message group that belongs to this broker group. */
function keyOf(group: string): string {
  for (;;) if (fifoBrokerGroup(`01ID${++sent}`, GROUPS) === group) return `01ID${sent++}`;
}

/** Waits until a broker has this permission for the queues of both broker groups. */
function expectWritable(topic: string, expected: readonly string[]): Promise<unknown> {
  return cluster.eventually(`${topic} is writable at ${expected.join()}`, async () => {
    const routes = await Promise.all([a, b].map((node) => route(client(node, 'JAVA'), topic)));
    return routes.every(
      (all) =>
        all.flatMap(([name, bits]) => (bits === READ ? [] : name)).join() === expected.join(),
    );
  });
}

describe('with two broker groups', () => {
  beforeAll(start);

  test('a Go producer has one connection, uses both, and its retries are deduplicated', async () => {
    await createTopic('spread');
    expect((await route(client(b, 'GO'), 'spread')).map((one) => one[2])).toEqual([GROUPS, GROUPS]);
    const own = await route(client(b, 'JAVA'), 'spread');
    expect(own.map((one) => one[2])).toEqual([['broker-a'], ['broker-b']]);
    for (const messageId of GROUPS.map(keyOf))
      for (const node of [a, b])
        expect(await send(client(node, 'GO'), 'spread', { messageId })).toMatch(/^20000/);
    expect(await stored('spread')).toEqual([1, 1]);
  });

  test('a Go producer gets the transaction checks of a broker group that it is not connected to', async () => {
    await createTopic('paid', 'TRANSACTION');
    const producer = client(a, 'GO', 'payer');
    const settings = { clientType: 1, publishing: { topics: [{ name: 'paid' }] } };
    const stream = producer.open('Telemetry', { settings });
    const messageId = keyOf('broker-b');
    expect(await send(producer, 'paid', { messageId, messageType: 4 })).toMatch(/^20000/);
    const { transactionId } = await cluster.eventually(
      'the check arrives',
      () =>
        stream.responses.at(-1)?.['recoverOrphanedTransactionCommand'] as
          { transactionId: string } | undefined,
    );
    const decision = { topic: { name: 'paid' }, messageId, transactionId, resolution: 1 };
    expect(await producer.outcome('EndTransaction', decision)).toMatch(/^20000/);
    expect(await stored('paid')).toEqual([0, 1]);
    expect(stream.responses.filter((one) => one['settings'])).toHaveLength(1);
  });

  test('the other broker group learns of the streams, heartbeats and termination of a Go consumer', async () => {
    await createTopic('read');
    const consumer = client(a, 'GO', 'reader');
    const group = { name: 'readers' };
    const count = async (name: string): Promise<number> => (await b.metric(name)) || 0;
    const CLIENTS = 'raftmq_api_clients{protocol="grpc",type="2"';
    const STREAMS = 'raftmq_api_telemetry_streams';
    const clients = await count(CLIENTS);
    const streams = await count(STREAMS);
    const expectMore = (name: string, before: number, more: number): Promise<unknown> =>
      cluster.eventually(
        `${name} is ${more} higher`,
        async () => (await count(name)) === before + more,
      );
    await consumer.outcome('Heartbeat', { group, clientType: 2 });
    await expectMore(CLIENTS, clients, 1);
    const subscription = { group, subscriptions: [{ topic: { name: 'read' } }] };
    const stream: OpenCall = consumer.open('Telemetry', {
      settings: { clientType: 2, subscription },
    });
    await expectMore(STREAMS, streams, 1);
    stream.cancel();
    await expectMore(STREAMS, streams, 0);
    await consumer.outcome('NotifyClientTermination', { group });
    await expectMore(CLIENTS, clients, 0);
  });

  test('a drained broker group stores no gRPC send, and no first send to a new topic', async () => {
    await createTopic('plain');
    await createTopic('ordered', 'FIFO');
    const stale = await cluster.producer({ topics: ['plain'] });
    await cluster.run('cluster', 'drain', 'broker-b');
    await expectWritable('plain', ['broker-a']);
    for (const language of ['GO', 'HTTP'] as const) await sendMany(client(b, language), 'plain');
    for (let n = 0; n < 2; n++)
      expect(await stale.send({ topic: 'plain', body: 'x' })).toMatchObject({
        brokerName: 'broker-a',
        queueOffset: 40 + n,
      });
    expect(await stored('plain')).toEqual([42, 0]);
    const messageGroup = keyOf('broker-b');
    await send(client(a, 'GO'), 'ordered', { messageGroup, messageType: 2 });
    expect(await stored('ordered')).toEqual([0, 1]);
    const template = async (): Promise<string> => {
      const namesrv = cluster.remoting(cluster.nameserver);
      const found = await namesrv.json('GET_ROUTEINFO_BY_TOPIC', { topic: 'TBW102' });
      return (found as { queueDatas: { perm: number }[] }).queueDatas
        .map(({ perm }) => perm)
        .join();
    };
    await cluster.eventually(
      'new topics start elsewhere',
      async () => (await template()) === '6,4',
    );
    // A remoting client cannot know of the drain yet.
    expect((await cluster.remoting(b).send('plain', 'x')).code).toBe(responseCode.SUCCESS);

    await cluster.run('cluster', 'drain', 'broker-a', '--yes');
    await expectWritable('plain', []);
    expect(await send(client(b, 'HTTP'), 'plain')).toMatch(/^40300.*raftmq cluster resume/);

    for (const group of GROUPS) await cluster.run('cluster', 'resume', group);
    await expectWritable('plain', GROUPS);
    await cluster.eventually('new topics use both', async () => (await template()) === '6,6');
    await sendMany(client(b, 'HTTP'), 'plain');
    expect(await stored('plain')).toEqual([42, 21]);
  });
});

test('clients go on while a broker group is full or down, and use it again afterward', async () => {
  await start();
  await createTopic('plain');
  await createTopic('ordered', 'FIFO');
  const go = client(a, 'GO');
  const java = client(a, 'JAVA');
  expect(await route(java, 'ordered')).toEqual([
    ['broker-a', READ, ['broker-a']],
    ['broker-a', WRITE, ['broker-a', 'broker-b']],
    ['broker-b', READ, ['broker-b']],
    ['broker-b', WRITE, ['broker-b', 'broker-a']],
  ]);

  b.disk = { totalBytes: 2 ** 40, otherBytes: 2 ** 40 - 2 ** 30 };
  await cluster.eventually('broker-b is full', async () =>
    (await b.get('/readyz')).body.includes('disk-full'),
  );
  await sendMany(go, 'plain');
  await sendMany(client(b, 'GO'), 'plain');
  expect(await stored('plain')).toEqual([40, 0]);
  b.disk = null;

  await b.stop();
  await sendMany(go, 'plain');
  expect((await route(java, 'plain')).map(([name]) => name)).toEqual(['broker-a']);
  expect((await route(go, 'plain')).map((one) => one[2])).toEqual([GROUPS]);
  const received = await call(go, 'ReceiveMessage', {
    group: { name: 'readers' },
    messageQueue: { topic: { name: 'plain' }, broker: { name: 'broker-b' } },
    filterExpression: { type: 1, expression: '*' },
    batchSize: 1,
    invisibleDuration: { seconds: 30 },
    longPollingTimeout: { seconds: 5 },
  });
  expect(received.status?.code).toBe(statusCode.OK);

  // Push consumers poll it through the other broker group, also for some time after its return.
  const assigned = async (): Promise<unknown> => {
    const request = { topic: { name: 'plain' }, group: { name: 'readers' } };
    const { assignments } = await call(java, 'QueryAssignment', request);
    return (assignments as { messageQueue: RouteQueue }[]).map(({ messageQueue: { broker } }) => [
      broker.name,
      broker.endpoints.addresses.map(({ port }) => port),
    ]);
  };
  const throughA = ['broker-a', 'broker-b@forwarded'].map((name) => [name, [a.ports.grpc]]);
  expect(await assigned()).toEqual(throughA);

  await b.start();
  await cluster.eventually('broker-b gets messages again', async () => {
    await send(go, 'plain');
    return (await stored('plain'))[1]! > 0;
  });
  expect(await assigned()).toEqual(throughA);
});
