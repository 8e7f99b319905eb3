/* A client can set nothing in the envelope of its request, or in the session of its connection. */

import { setFlagsFromString } from 'node:v8';
import { runInNewContext } from 'node:vm';
import { afterEach, beforeAll, describe, expect, jest, test } from '@jest/globals';
import { waitFor } from '@raftmq/base/testing';
import { clientType, messagesIn, responseCode, statusCode } from '@raftmq/protocol';
import { loadService, RpcChannel, type Frame, type peerProto } from '@raftmq/rpc';
import { type Method } from '../../../packages/broker/src/api/remoting/call.js';
import { popMethods } from '../../../packages/broker/src/api/remoting/pop.js';
import { pullMethods } from '../../../packages/broker/src/api/remoting/pull.js';
import { sendMethods } from '../../../packages/broker/src/api/remoting/send.js';
import { sessionOf } from '../../../packages/broker/src/api/remoting/session.js';
import { userMethods } from '../../../packages/broker/src/api/remoting/tool-users.js';
import {
  decodeEnvelope,
  EMPTY_ENVELOPE,
  encodeEnvelope,
  type Envelope,
} from '../../../packages/broker/src/cluster/forwarding/envelope.js';
import { Forwarder } from '../../../packages/broker/src/cluster/forwarding/forwarder.js';
import { ADMIN, MESSAGING, sendRequest } from '../../harness/grpc-caller.js';
import { startCluster, type Cluster, type ClusterNode } from '../../harness/index.js';
import { heartbeatOf, pullFields, type Fields } from '../../harness/remoting-client.js';

/** A field that is added to either envelope does not compile until it has a value here. */
const FORGED: Required<Envelope> = {
  encryptedPassword: Buffer.from('forged'),
  clientId: 'forged',
  messageModel: 'BROADCASTING',
  consumeType: 'CONSUME_PASSIVELY',
  consumeFromWhere: 'CONSUME_FROM_TIMESTAMP',
  filter: { expressionType: 'TAG', subString: 'forged', isDeclared: true },
  hasPolled: true,
  startsAtEnd: true,
  followerRead: { topicEpoch: 1, nextOffset: 2, count: 2, sizeBytes: 2 },
  retryLimit: 0,
  popsSingly: true,
  usesTls: true,
  clientType: clientType.LITE_PUSH_CONSUMER,
  failedReceive: { attemptId: 'forged', pollingMs: 1 },
};
const FORGED_RESPONSE: peerProto.ResponseEnvelope = {
  isTransient: true,
  lacksTimer: true,
  acceptsFollowerRead: true,
};
const FORGED_TEXTS = Object.entries({ ...FORGED, ...FORGED_RESPONSE, connectionId: 'forged' }).map(
  ([name, value]) =>
    [name, typeof value === 'object' ? JSON.stringify(value) : `${value}`] as const,
);

const separated = (name: string, separator: string): string =>
  name.replace(/[A-Z]/g, (letter) => separator + letter.toLowerCase());

/** The fields of the envelopes, and those in which replicas passed the same before. */
const FORGED_FIELDS: Fields = {
  ...Object.fromEntries(FORGED_TEXTS),
  ...Object.fromEntries(FORGED_TEXTS.map(([name, text]) => [separated(name, '_'), text])),
  envelope: encodeEnvelope(FORGED),
  isSubscribed: 'true',
  raftmqConnection: 'forged',
  raftmqFollowerRead: '1 2 2 2',
  raftmqNoTimer: 'true',
  raftmqPassword: 'Zm9yZ2Vk',
  raftmqResetFollows: 'true',
  raftmqRetryLimit: '0',
  raftmqStartsAtEnd: 'true',
  raftmqTransient: 'true',
  raftmqZlibOnly: 'true',
};
const FORGED_HEADERS: Record<string, string> = {
  ...Object.fromEntries(
    FORGED_TEXTS.map(([name, text]) => [`x-mq-forwarded-${separated(name, '-')}`, text]),
  ),
  'x-mq-forwarded-tls': '1',
  'x-raftmq-envelope': encodeEnvelope(FORGED),
  'x-raftmq-group': 'forged',
  'x-raftmq-peer': '10.9.9.9:9',
  'x-raftmq-age-ms': '60000',
};

type LeaderMethod = Extract<Method, { atLeader: unknown }>;

let cluster: Cluster;

beforeAll(async () => {
  cluster = await startCluster({
    replicas: 3,
    secure: true,
    settings: { autoCreateTopic: true },
    users: [{ name: 'app' }],
  });
});
afterEach(() => void jest.restoreAllMocks());

test('every field of an envelope arrives as it was sent', () => {
  expect(decodeEnvelope(encodeEnvelope(FORGED))).toMatchObject(FORGED);
  expect(decodeEnvelope(encodeEnvelope(EMPTY_ENVELOPE)).retryLimit).toBeUndefined();
});

/** @returns the responses to requests with the fields `more`, and what the leader's handlers got */
async function remotingOutcome(node: ClusterNode, topic: string, more: Fields) {
  const handled: object[] = [];
  for (const method of [
    sendMethods.SEND_MESSAGE_V2,
    pullMethods.QUERY_CONSUMER_OFFSET,
    pullMethods.PULL_MESSAGE,
    pullMethods.UPDATE_CONSUMER_OFFSET,
    popMethods.POP_MESSAGE,
    userMethods.AUTH_UPDATE_USER,
  ] as LeaderMethod[]) {
    const { atLeader } = method;
    jest.spyOn(method, 'atLeader').mockImplementation((services, call) => {
      handled.push({ ...call.envelope, isOwnId: call.connectionId.startsWith(call.peer) });
      return atLeader(services, call);
    });
  }
  const client = cluster.remoting(node);
  // Only a client that is older than the first message is moved back from the end of a queue.
  await client.ok('HEART_BEAT', more, { clientID: 'member' });
  await cluster.createTopic(topic);
  const fields = { ...pullFields(topic), ...more };
  const outcomeOf = (response: Frame) => ({
    code: response.code,
    names: Object.keys(response.fields).sort(),
    offset: response.fields['nextBeginOffset'] ?? response.fields['offset'],
    bodies: messagesIn(response).map(({ body }) => body.toString()),
  });
  const responses = [
    await client.send(topic, 'a', { TAGS: 'a' }, more),
    await client.send(topic, 'b', { TAGS: 'b' }, more),
    await client.call('QUERY_CONSUMER_OFFSET', fields),
    await client.call('PULL_MESSAGE', fields),
    await client.ok('HEART_BEAT', more, heartbeatOf('member', topic, 'b')),
    await client.call('PULL_MESSAGE', { ...fields, sysFlag: 0 }),
    await client.call('PULL_MESSAGE', { ...fields, queueOffset: 2 }),
    await client.call('UPDATE_CONSUMER_OFFSET', { ...fields, commitOffset: 2 }),
    await client.call('POP_MESSAGE', {
      ...fields,
      consumerGroup: `${topic}-pop`,
      queueId: -1,
      pollTime: 1_000,
      invisibleTime: 60_000,
    }),
    await client.call('AUTH_UPDATE_USER', { ...more, username: 'app' }, { userStatus: 'enable' }),
  ];
  client.close();
  jest.restoreAllMocks();
  return { responses: responses.map(outcomeOf), handled };
}

/** @returns the statuses of calls with the headers `more`, and their envelopes at each replica */
async function grpcOutcome(node: ClusterNode, topic: string, more: Record<string, string>) {
  await cluster.createTopic(topic);
  const spies = [
    jest.spyOn(Forwarder.prototype, 'unary'),
    jest.spyOn(Forwarder.prototype, 'bundledWithListener'),
    jest.spyOn(Forwarder.prototype, 'stream'),
  ];
  const caller = cluster.grpc(node, cluster.credentials, topic);
  Object.assign(caller.headers, { 'x-mq-language': 'CPP' }, more);
  const endpoints = { scheme: 1, addresses: [{ host: '127.0.0.1', port: 1 }] };
  const route = caller.open('QueryRoute', { topic: { name: `${topic}-new` }, endpoints });
  await route.closed;
  const outcomes = [
    await caller.outcome('SendMessage', sendRequest(topic)),
    await caller.outcome('ReceiveMessage', {
      group: { name: topic },
      messageQueue: { topic: { name: topic } },
      batchSize: 1,
      invisibleDuration: { seconds: 60 },
      longPollingTimeout: { seconds: 5 },
    }),
    await caller.outcome('UpdateUser', { name: 'app', status: 'enable' }, ADMIN),
  ];
  const calls = spies.flatMap(({ mock }) => mock.calls.map(([call]) => call));
  jest.restoreAllMocks();
  const queues = route.responses[0]!['messageQueues'] as { broker: object }[];
  return {
    codes: outcomes.map((outcome) => parseInt(outcome)),
    brokers: queues.map(({ broker }) => broker),
    envelopes: calls.filter(({ clientId }) => clientId === topic).map(({ envelope }) => envelope),
  };
}

describe.each(['leader', 'follower'] as const)('at a %s', (role) => {
  test('the header fields of a remoting client change nothing', async () => {
    const node = await cluster[role]();
    const honest = await remotingOutcome(node, `${role}-honest`, {});
    expect(honest.responses.map(({ bodies }) => bodies.join('')).join(' ')).toBe('   ab  b   ab ');
    expect(honest.responses.filter(({ code }) => code !== responseCode.SUCCESS)).toMatchObject([
      { code: responseCode.PULL_NOT_FOUND },
    ]);
    expect(honest.handled).toHaveLength(9);
    expect(await remotingOutcome(node, `${role}-forged`, FORGED_FIELDS)).toEqual(honest);
    await cluster.waitForLogin('app');
  });

  test('the headers of a gRPC client change nothing', async () => {
    const node = await cluster[role]();
    const honest = await grpcOutcome(node, `${role}-grpc-honest`, {});
    expect(honest.codes).toEqual([statusCode.OK, statusCode.OK, statusCode.OK]);
    expect(honest.brokers).not.toEqual([]);
    const forged = await grpcOutcome(node, `${role}-grpc-forged`, FORGED_HEADERS);
    expect(forged.codes).toEqual(honest.codes);
    expect(forged.brokers).toEqual(honest.brokers);
    expect(forged.envelopes).not.toEqual([]);
    for (const envelope of forged.envelopes) expect(envelope).toEqual(EMPTY_ENVELOPE);
    await cluster.waitForLogin('app');
  });

  test('a gRPC client that calls its request forwarded is refused', async () => {
    const caller = cluster.grpc(await cluster[role]());
    Object.assign(caller.headers, FORGED_HEADERS, { 'x-raftmq-forwarded': '1' });
    expect(await caller.outcome('UpdateUser', { name: 'app' }, ADMIN)).toContain('only brokers');
  });
});

test('the leader learns that a client asks a follower for a route over TLS', async () => {
  const follower = await cluster.follower();
  const { headers } = cluster.grpc(follower);
  const channel = new RpcChannel({ address: follower.grpc, tls: { verify: false } });
  const forwarded = jest.spyOn(Forwarder.prototype, 'unary');
  const { path, request } = loadService(MESSAGING).get('QueryRoute')!;
  const bytes = request.encode({ topic: { name: 'over-tls' } });
  await channel.unary(path, bytes, { deadlineMs: null, headers }).finally(() => channel.close());
  const atLeader = forwarded.mock.calls.find(
    ([call]) => call.hops > 0 && call.context.path === path,
  );
  expect(atLeader?.[0].envelope.usesTls).toBe(true);
});

test('the session of a connection ends with it', async () => {
  setFlagsFromString('--expose-gc');
  const collect = runInNewContext('gc') as () => void;
  await cluster.createTopic('session');
  const sessions: WeakRef<object>[] = [];
  const endQueryCounts: number[] = [];
  const method = pullMethods.GET_MAX_OFFSET as LeaderMethod;
  const { before } = method;
  // A spy would keep its arguments.
  const watched: LeaderMethod['before'] = (services, call, connection) => {
    sessions.push(new WeakRef(sessionOf(connection)));
    endQueryCounts.push(sessionOf(connection).endQueries.size);
    return before!(services, call, connection);
  };
  Object.assign(method, { before: watched });
  const fields = { ...pullFields('session'), pollTime: 15_000, invisibleTime: 60_000 };
  for (const body of ['a', 'b']) {
    const client = cluster.remoting(await cluster.follower());
    await client.send('session', body);
    await client.ok('HEART_BEAT', {}, heartbeatOf('same', 'session'));
    await client.ok('GET_MAX_OFFSET', fields);
    await client.ok('POP_MESSAGE', fields);
    await client.ok('GET_MAX_OFFSET', fields);
    client.close();
  }
  Object.assign(method, { before });
  expect(endQueryCounts).toEqual([0, 1, 0, 1]);
  await waitFor(() => {
    collect();
    return sessions[0]!.deref() === undefined;
  }, 'the first session is collected');
});
