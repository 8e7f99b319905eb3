import { once } from 'node:events';
import { connect } from 'node:net';
import { describe, expect, test } from '@jest/globals';
import { ClusterSecret } from '@raftmq/auth';
import { waitFor } from '@raftmq/base/testing';
import { namesrvSettings } from '@raftmq/namesrv';
import { NAMESRV_SERVICE, type RegistrationAck } from '@raftmq/protocol';
import { encodeFrame, RpcChannel } from '@raftmq/rpc';
import {
  autoClose,
  followAdvice,
  onCleanup,
  startCluster,
  type Cluster,
  type ClusterNode,
  type Settings,
} from '../../harness/index.js';
import { heartbeatOf, type TestRemotingClient } from '../../harness/remoting-client.js';

/* What a client can do to the routes: through the NameServer, and by creating topics. */

let cluster: Cluster;

const metric = (node: ClusterNode, pattern: RegExp) => cluster.metricSum(pattern, [node]);

/** Starts a cluster without brokers. */
async function startNamesrv(settings: Settings = {}, clusterSecret = false): Promise<ClusterNode> {
  const nameserver = { stopTimeoutMs: 0, ...settings };
  cluster = await startCluster({ groups: 0, nameserver, clusterSecret });
  return cluster.nameserver;
}

function channelTo(address: string, sign?: ClusterSecret['signCall']): RpcChannel {
  return autoClose(new RpcChannel({ address, tls: null, sign }));
}

async function routedTopics(client: TestRemotingClient): Promise<string[]> {
  const list = await client.json('GET_ALL_TOPIC_LIST_FROM_NAMESERVER');
  return (list as { topicList: string[] }).topicList.sort();
}

describe('requests that change a NameServer', () => {
  const CHANGES = [
    ['PUT_KV_CONFIG', { namespace: 'n', key: 'k', value: 'v' }],
    ['DELETE_KV_CONFIG', { namespace: 'n', key: 'other' }],
    ['WIPE_WRITE_PERM_OF_BROKER', { brokerName: 'g' }],
    ['ADD_WRITE_PERM_OF_BROKER', { brokerName: 'g' }],
    ['UPDATE_NAMESRV_CONFIG', {}],
  ] as const;
  const body = Buffer.from('orderMessageEnable=true\n');

  test('are refused if there is a cluster secret, and the error names the setting', async () => {
    const namesrv = await startNamesrv({}, true);
    const client = cluster.remoting(namesrv);
    for (const [name, fields] of CHANGES)
      expect(await client.call(name, fields, body)).toMatchObject({
        code: 16,
        remark: expect.stringContaining('allowAnonymous'),
      });
    expect((await client.call('GET_KV_CONFIG', { namespace: 'n', key: 'k' })).code).toBe(22);
    expect(String((await client.ok('GET_NAMESRV_CONFIG')).body)).toContain('Enable=false');
    expect(await metric(namesrv, /access_refused_total/)).toBe(CHANGES.length);
  });

  test.each([false, true])(
    'are allowed without a secret, or by the setting (%#)',
    async (hasSecret) => {
      const namesrv = await startNamesrv({ allowAnonymous: hasSecret }, hasSecret);
      const client = cluster.remoting(namesrv);
      for (const [name, fields] of CHANGES) await client.ok(name, fields, body);
    },
  );

  test('cannot set values that remove routes, or settings of access control', async () => {
    const namesrv = await startNamesrv();
    const client = cluster.remoting(namesrv);
    const change = async (line: string): Promise<string> =>
      (await client.call('UPDATE_NAMESRV_CONFIG', {}, Buffer.from(`${line}\n`))).remark;
    expect(await change('brokerExpiryMs=1000')).toContain('at least 90000');
    for (const line of ['scanIntervalMs=50', 'maxGroups=1', 'maxTopics=1'])
      expect(await change(line)).toContain('at least');
    expect(await change('brokerExpiryMs=90000')).toBe('');
    const access = Object.keys(namesrvSettings).filter((name) =>
      /secret|sign|trust|tls|auth|acl|user|password|anonymous|host|port$/i.test(name),
    );
    expect(access).toContain('clusterSecretFile');
    for (const name of access) expect(await change(`${name}=true`)).toContain('cannot be changed');
  });
});

describe('the memory of a NameServer', () => {
  const LARGE = 'x'.repeat(300_000);

  test('a large request of a client is refused, in both protocols', async () => {
    const namesrv = await startNamesrv();
    const query = channelTo(namesrv.grpc)
      .service(NAMESRV_SERVICE)
      .unary('GetTopicRoute', { topic: LARGE }, { deadlineMs: null });
    await expect(query).rejects.toThrow('more than 262144 bytes');
    const client = cluster.remoting(namesrv);
    await expect(client.call('GET_BROKER_CLUSTER_INFO', {}, Buffer.from(LARGE))).rejects.toThrow();
    expect(await metric(namesrv, /connections_closed_total.*too_large/)).toBe(1);
  });

  test('a complete gRPC message counts until its request ends', async () => {
    const namesrv = await startNamesrv();
    const path = `/${NAMESRV_SERVICE}/GetTopicRoute`;
    const call = channelTo(namesrv.grpc).bidi(path, { deadlineMs: null });
    call.listen({ message: () => undefined, closed: () => undefined });
    call.write(Buffer.alloc(4_000));
    const buffered = (): Promise<number> => metric(namesrv, /remoting_buffered_bytes/);
    await waitFor(async () => (await buffered()) === 4_000, 'the message is counted');
    call.end();
    await waitFor(async () => (await buffered()) === 0, 'the memory is released');
  });

  test('unfinished requests have a budget, and block neither brokers nor route queries', async () => {
    const namesrv = await startNamesrv({}, true);
    const head = encodeFrame({ code: 105, body: Buffer.alloc(0) });
    // 64 frames of exactly 256 KiB use up the budget of 16 MiB.
    const frame = encodeFrame({ code: 105, body: Buffer.alloc(256 * 1024 - head.length) });
    const sockets = Array.from({ length: 65 }, () => connect(namesrv.ports.grpc, '127.0.0.1'));
    onCleanup(() => sockets.forEach((socket) => socket.destroy()));
    for (const socket of sockets)
      socket.on('error', () => undefined).write(frame.subarray(0, 70_000));
    await waitFor(() => sockets.some(({ closed }) => closed), 'a connection is closed');
    expect(await metric(namesrv, /remoting_buffered_bytes/)).toBeLessThanOrEqual(16 * 2 ** 20);
    expect(await metric(namesrv, /connections_closed_total.*no_memory/)).toBeGreaterThan(0);

    const topics = Array.from({ length: 3_000 }, (_, i) => ({ name: `${i}`.padEnd(120, 't') }));
    const stream = channelTo(namesrv.grpc, new ClusterSecret(cluster.secretFile).signCall)
      .service(NAMESRV_SERVICE)
      .bidi<RegistrationAck, object>('Register', { deadlineMs: null });
    const ack = new Promise((message, closed) => stream.listen({ message, closed }));
    stream.write({ cluster: 'c', brokerGroup: 'g', startedAtMs: 1, grpcAddress: 'h:1', topics });
    expect(await ack).toMatchObject({ refused: '' });
    await cluster.remoting(namesrv).ok('GET_ROUTEINFO_BY_TOPIC', { topic: topics[0]!.name });
  });

  test('one address cannot use all connections', async () => {
    const namesrv = await startNamesrv({ maxConnections: '16' });
    const sockets = Array.from({ length: 13 }, () => connect(namesrv.ports.grpc, '127.0.0.1'));
    onCleanup(() => sockets.forEach((socket) => socket.destroy()));
    await Promise.race(sockets.map((socket) => once(socket, 'close')));
    expect(await metric(namesrv, /namesrv_connections /)).toBe(12);
  });
});

describe('the number of topics', () => {
  const create = (client: TestRemotingClient, topic: string): ReturnType<typeof client.call> =>
    client.call('UPDATE_AND_CREATE_TOPIC', { topic, writeQueueNums: 1, perm: 6 });

  async function findingsOf(broker: ClusterNode): Promise<string> {
    const admin = channelTo(broker.grpc).service('raftmq.admin.v1.Admin');
    return JSON.stringify(await admin.unary('GetHealth', {}, { deadlineMs: null }));
  }

  test.each(['NameServer', 'broker'])('stops at maxTopics of the %s', async (owner) => {
    const limit = (at: string): Settings => (at === owner ? { maxTopics: '10' } : {});
    const namesrv = await startNamesrv(limit('NameServer'));
    const names = cluster.remoting(namesrv);
    const broker = await cluster.createBroker(0);
    await (await broker.start(limit('broker'))).ready();
    const client = cluster.remoting();
    await create(client, 'old');
    await waitFor(async () => (await routedTopics(names)).includes('old'), 'the first route');
    expect(await findingsOf(broker)).not.toContain('topic-limit');
    // Concurrent heartbeats, each with a new consumer group that gets a retry topic.
    const groups = Array.from({ length: 12 }, (_, i) => `group${i}`);
    await Promise.all(groups.map((group) => client.ok('HEART_BEAT', {}, heartbeatOf('c', group))));
    // The last tenth is reserved for explicit creation.
    expect((await create(client, 'explicit')).code).toBe(0);
    expect((await create(client, 'beyond')).remark).toMatch(new RegExp(`maxTopics.*${owner}`));
    expect((await create(client, 'old')).code).toBe(0);
    await waitFor(async () => (await routedTopics(names)).includes('explicit'), 'the last route');
    expect(await routedTopics(names)).toHaveLength(10);
    expect(await metric(broker, /^raftmq_topics_refused_total/)).toBe(5);
    expect(await findingsOf(broker)).toContain('topic-limit');
  });

  test('a registration with too many topics keeps the replica and reports the rest', async () => {
    const namesrv = await startNamesrv({ maxTopics: 2 });
    const broker = await cluster.createBroker(0);
    await (await broker.start({ namesrvAddr: undefined })).ready();
    for (const topic of ['a', 'b', 'c']) await create(cluster.remoting(), topic);

    const names = cluster.remoting(namesrv);
    const client = cluster.remoting(await broker.restart());
    await waitFor(async () => (await routedTopics(names)).length > 0, 'routes');
    expect(await routedTopics(names)).toEqual(['a', 'b']);
    expect(await metric(namesrv, /namesrv_topics_omitted/)).toBe(1);
    await followAdvice(cluster, 'routes-omitted', {
      says: 'delete unused topics',
      action: () => client.ok('DELETE_TOPIC_IN_BROKER', { topic: 'a' }),
      request: async () => expect(await routedTopics(names)).toEqual(['b', 'c']),
    });
  });
});
