/* Brokers that advertise an address which nothing can reach. `test/soak/published-ports.ts` has real networks. */
import { once } from 'node:events';
import { connect, createServer, type AddressInfo } from 'node:net';
import { describe, beforeAll, expect, jest, test } from '@jest/globals';
import { AdminClient, Producer } from '@raftmq/client';
import { messagesIn, NameserverClient } from '@raftmq/protocol';
import { RpcError } from '@raftmq/rpc';
import { GrpcTransport } from '../../../packages/client/src/admin/grpc-transport.js';
import {
  autoClose,
  createCluster,
  onCleanup,
  reservePorts,
  startCluster,
  type Cluster,
} from '../../harness/index.js';
import { TestRemotingClient } from '../../harness/remoting-client.js';

/** Nothing listens there, so a connection fails at once. */
const PUBLIC = '127.0.0.9';

describe('two broker groups behind NAT', () => {
  let cluster: Cluster;
  let inside: string;
  beforeAll(async () => {
    const settings = { advertisedHost: PUBLIC, autoCreateTopic: true };
    cluster = await createCluster({ groups: 2, settings });
    const { grpc: internalPort } = autoClose(await reservePorts());
    cluster.nameserver.settings = { ...cluster.nameserver.settings, internalPort };
    inside = `127.0.0.1:${internalPort}`;
    for (const node of [cluster.nameserver, ...cluster.brokers()]) await node.start();
    const admin = autoClose(new AdminClient({ namesrv: inside }));
    await cluster.eventually('both have joined', async () => {
      const { brokerGroups, verdict } = await admin.cluster.diagnose();
      return brokerGroups === 2 && verdict === 'well';
    });
  });

  test('clients and tools inside get the internal addresses', async () => {
    const endpoints = cluster.brokers()[0]!.grpc;
    const producer = autoClose(new Producer({ endpoints }));
    await producer.start();
    const admin = autoClose(new AdminClient({ endpoints }));
    await admin.topics.create({ name: 'orders', type: 'FIFO', queues: 1, permission: 6 });
    for (let n = 0; n < 16; n++)
      await producer.send({ topic: 'orders', body: 'paid', messageGroup: `order-${n}` });
    const { queues } = await admin.topics.inspect('orders');
    expect(queues.map(({ maxOffset }) => maxOffset > 0)).toEqual([true, true]);
  });

  test('a broker group recognizes the addresses of another, because SDKs ask any for assignments', async () => {
    const [configured, asked] = cluster.brokers();
    const grpcPort = Number(configured!.grpc.split(':')[1]);
    for (const [host, port, expected] of [
      ['127.0.0.1', grpcPort, '127.0.0.1'],
      ['localhost', grpcPort, '127.0.0.1'],
      ['127.0.0.1', 10_911, '127.0.0.1'],
      [PUBLIC, grpcPort, PUBLIC],
    ] as const) {
      const call = cluster.grpc(asked).open('QueryAssignment', {
        topic: { name: 'orders' },
        group: { name: 'billing' },
        endpoints: { addresses: [{ host, port }] },
      });
      await call.first;
      const hosts = JSON.stringify(call.responses).match(/127\.0\.0\.\d+/g);
      expect(new Set(hosts)).toEqual(new Set([expected]));
    }
  });

  test('the port of the NameServer selects the addresses', async () => {
    const hostsAt = async (address: string): Promise<string[]> => {
      const groups = await autoClose(new NameserverClient({ addresses: [address] })).cluster();
      const addresses = groups.flatMap(({ replicas }) =>
        replicas.flatMap((one) => [one.grpcAddress, one.remotingAddress]),
      );
      return [...new Set(addresses.map((one) => one.split(':')[0]!))];
    };
    expect(await hostsAt(cluster.nameserver.grpc)).toEqual([PUBLIC]);
    expect(await hostsAt(inside)).toEqual(['127.0.0.1']);
  });

  test('a tool gets the store host that its routes name, or it would report NOT_CONSUME_YET', async () => {
    const broker = cluster.remoting();
    const offset = parseInt((await broker.send('tracked', 'paid')).fields['msgId']!.slice(16), 16);
    for (const [namesrv, host] of [
      [inside, '127.0.0.1'],
      [cluster.nameserver.grpc, PUBLIC],
    ] as const) {
      const routes = await autoClose(new TestRemotingClient(namesrv)).ok('GET_BROKER_CLUSTER_INFO');
      const [message] = messagesIn(await broker.ok('VIEW_MESSAGE_BY_ID', { offset }));
      expect(message!.storeHost).toContain(`${host}:`);
      expect(String(routes.body)).toContain(message!.storeHost);
    }
  });

  test('doctor tells an unreachable address from a dead broker', async () => {
    const { stdout } = await cluster.cli(`doctor --namesrv ${cluster.nameserver.grpc}`);
    expect(stdout).toContain(`but advertises ${PUBLIC}:`);
    expect(stdout).not.toMatch(/forget|does not respond/);
  });
});

test('a gRPC client that came through a published port stays there, and doctor names the address', async () => {
  const cluster = await startCluster();
  await cluster.createTopic('orders');
  const node = cluster.node();
  await node.restart({ advertisedHost: PUBLIC, internalHost: PUBLIC });
  const proxy = createServer((outer) => {
    const inner = connect(Number(node.grpc.split(':')[1]), '127.0.0.1');
    for (const [from, to] of [
      [outer, inner],
      [inner, outer],
    ] as const)
      from
        .on('error', () => undefined)
        .on('close', () => to.destroy())
        .pipe(to);
  });
  onCleanup(() => void proxy.close());
  await once(proxy.listen(0, '127.0.0.1'), 'listening');
  const endpoints = `127.0.0.1:${(proxy.address() as AddressInfo).port}`;
  const producer = autoClose(new Producer({ endpoints }));
  await producer.start();
  await cluster.eventually('a send succeeds', () =>
    producer.send({ topic: 'orders', body: 'paid' }),
  );
  const { findings } = await autoClose(new AdminClient({ endpoints })).cluster.diagnose();
  expect(findings.map(({ code }) => code)).toEqual(['address-unreachable']);
});

test('the address of a removed replica is not taken for a published port', async () => {
  const cluster = await startCluster({ replicas: 3 });
  for (const topic of ['before', 'after']) await cluster.createTopic(topic);
  const removed = await cluster.follower();
  const producer = await cluster.producer({ endpoints: removed.grpc });
  await producer.send({ topic: 'before', body: 'paid' });
  await cluster.run('raft', 'remove', 'broker-a', String(removed.id), '--yes');
  await removed.stop();
  expect(await producer.send({ topic: 'after', body: 'paid' })).toMatchObject({ queueOffset: 0 });
});

describe('a replica that is connected to its peers', () => {
  let cluster: Cluster;
  beforeAll(async () => {
    cluster = await startCluster({ replicas: 3, nameserver: true });
  });

  /** The findings about replica 2, if `isLate` selects the calls that time out. */
  async function findingsIf(isLate: (address: string, number: number) => boolean) {
    const admin = autoClose(new AdminClient({ namesrv: cluster.nameserver.grpc }));
    // eslint-disable-next-line @typescript-eslint/unbound-method -- called with its `this` below
    const unary = GrpcTransport.prototype.unary;
    const counts = new Map<string, number>();
    const spy = jest.spyOn(GrpcTransport.prototype, 'unary');
    spy.mockImplementation(function (this: GrpcTransport, address, method, ...rest) {
      if (method === 'GetRaftStatus') {
        counts.set(address, (counts.get(address) ?? 0) + 1);
        if (isLate(address, counts.get(address)!))
          return Promise.reject(new RpcError('DEADLINE_EXCEEDED', 'it did not respond in time'));
      }
      return unary.call(this, address, method, ...rest);
    });
    const { findings } = await admin.cluster.diagnose().finally(() => spy.mockRestore());
    return findings.filter(({ nodeIds }) => nodeIds.includes(2)).map(({ code }) => code);
  }

  test('is healthy if only the first call times out, and is never called dead', async () => {
    const { grpc } = cluster.node(2);
    await cluster.eventually(
      'it is healthy',
      async () => (await findingsIf(() => false)).length === 0,
    );
    expect(await findingsIf((address, number) => address === grpc && number === 1)).toEqual([]);
    expect(await findingsIf((_, number) => number === 1)).toEqual([]);
    expect(await findingsIf((address) => address === grpc)).toEqual(['address-unreachable']);
    await cluster.node(2).stop();
    expect(await findingsIf(() => false)).toEqual(['replica-down']);
  });
});
