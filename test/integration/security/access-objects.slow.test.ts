/*
 * Access control on what a request really reads or changes, and after it was allowed. The clients
 * use a follower, so the leader has to learn the user from the forwarded request.
 */

import { beforeAll, describe, expect, test } from '@jest/globals';
import { ClusterSecret } from '@raftmq/auth';
import { waitFor } from '@raftmq/base/testing';
import { roleEntries, type AclAction, type AclEntryInput } from '@raftmq/client';
import { messagesIn, requestCode, type StoredMessage } from '@raftmq/protocol';
import { loadService, RpcChannel, type CallSigner, type Frame } from '@raftmq/rpc';
import { ADMIN, sendRequest, type OpenCall } from '../../harness/grpc-caller.js';
import {
  autoClose,
  credentialsOf,
  startCluster,
  type Cluster,
  type ClusterNode,
} from '../../harness/index.js';
import {
  heartbeatOf,
  pullFields,
  sendFields,
  type TestRemotingClient,
} from '../../harness/remoting-client.js';

const BODY = Buffer.from('body');
const REPLY_TOPIC = 'DefaultCluster_REPLY_TOPIC';

let cluster: Cluster;
let leader: ClusterNode;
let follower: ClusterNode;

const allow = (resource: string, ...actions: AclAction[]): AclEntryInput => ({ resource, actions });
/** Like the helpers of remoting-client.ts, a group has the name of its topic. */
const consumes = (name: string): AclEntryInput[] =>
  roleEntries('consumer', { topics: [name], groups: [name] });
const denied = (resource: string): object => ({
  code: 16,
  remark: expect.stringContaining(`has no permission to access ${resource} from 127.0.0.1`),
});
const NOT_FOUND = { remark: expect.stringContaining('stored at commit log position') };

const remoting = (user: string, node = follower) => cluster.remoting(node, credentialsOf(user));

const grpc = (user: string, clientId?: string, node = follower) =>
  cluster.grpc(node, credentialsOf(user), clientId);

async function addUser(name: string, ...acl: AclEntryInput[]): Promise<string> {
  await cluster.addUser({ name, acl });
  return name;
}

/** Creates a topic with one message. */
async function topicWithMessage(topic: string, properties = {}): Promise<StoredMessage> {
  const admin = remoting('admin', leader);
  await admin.send(topic, BODY, properties);
  return (await admin.pull(topic))[0]!;
}

beforeAll(async () => {
  const settings = {
    autoCreateTopic: 'true',
    transactionCheckFirstMs: '100',
    transactionCheckIntervalMs: '100',
  };
  cluster = await startCluster({ secure: true, replicas: 3, settings });
  leader = await cluster.leader();
  follower = await cluster.follower();
});

test('an unknown user gets the response of a wrong password; a token is named as the cause', async () => {
  const [unknown, wrong] = await Promise.all(
    ['ghost', 'admin'].map((accessKey) => {
      const client = cluster.remoting(follower, { accessKey, secretKey: 'dummy-wrong' });
      return client.call('GET_BROKER_CONFIG');
    }),
  );
  expect(unknown).toMatchObject({ code: 16, remark: wrong!.remark });
  const { remark } = await remoting('ghost').call('GET_BROKER_CONFIG', { SecurityToken: 'dummy' });
  expect(remark).toMatch(/^check signature failed\. The likely cause is the security token/);
});

test('a route query needs only a permission on its topic, and Get creates no topic', async () => {
  const query = { topic: { name: 'routed' } };
  const viewer = await addUser('viewer', allow('*', 'Get'));
  const writer = await addUser('router', allow('Topic:routed', 'Pub'));
  expect(await grpc(viewer).outcome('QueryRoute', query)).toMatch(/^40402/);
  await remoting(viewer).call('GET_MAX_OFFSET', { topic: '%RETRY%unborn', queueId: 0 });
  expect(JSON.stringify(await cluster.admin.consumerGroups.list())).not.toContain('unborn');
  expect(await grpc(writer).outcome('QueryRoute', query)).toMatch(/^20000/);
});

test('a send cannot add a foreign topic to its own', async () => {
  const caller = grpc(await addUser('mixer', allow('Topic:mixed', 'Pub')));
  const [own, other] = ['mixed', 'foreign'].map(
    (topic) => (sendRequest(topic) as { messages: object[] }).messages[0],
  );
  expect(await caller.outcome('SendMessage', { messages: [own] })).toMatch(/^20000/);
  expect(await caller.outcome('SendMessage', { messages: [other, own] })).toMatch(/^40100/);
  expect(await caller.outcome('SendMessage', { messages: [own, other] })).toMatch(/^400\d\d/);
});

test('the user of a forwarded call is signed', async () => {
  const { signCall } = new ClusterSecret(cluster.secretFile);
  // The identity of a broker's own call.
  const headers = { 'x-raftmq-forwarded': '1', 'x-raftmq-user': '/' };
  const call = (change: (signed: Record<string, string>) => unknown): Promise<unknown> => {
    const sign: CallSigner = (...parts) => {
      const signed = { ...signCall(...parts) };
      change(signed);
      return signed;
    };
    const channel = autoClose(new RpcChannel({ address: leader.grpc, tls: null, sign }));
    const { path } = loadService(ADMIN).get('ListTopics')!;
    return channel.unary(path, Buffer.alloc(0), { deadlineMs: null, headers });
  };
  await call(() => undefined);
  await expect(call((signed) => (signed['x-raftmq-user'] = 'other'))).rejects.toThrow(
    'only brokers',
  );
  await expect(call((signed) => delete signed['x-raftmq-user'])).rejects.toThrow('only brokers');
});

describe('a stored message', () => {
  test('is read or copied only with a permission on its own topic', async () => {
    const own = await topicWithMessage('own');
    const secret = await topicWithMessage('secret', { UNIQ_KEY: 'secret-id' });
    const user = await addUser(
      'reader',
      ...consumes('own'),
      allow('Topic:own', 'Sub', 'Get'),
      allow('Group:own', 'Sub', 'Update'),
    );
    const client = remoting(user);
    for (const name of ['CONSUMER_SEND_MSG_BACK', 'VIEW_MESSAGE_BY_ID'] as const) {
      const fields = { group: 'own', topic: 'own', originTopic: 'own' };
      expect(await client.call(name, { ...fields, offset: secret.physicalOffset })).toMatchObject(
        NOT_FOUND,
      );
      await client.ok(name, { ...fields, offset: own.physicalOffset });
    }
    const [found] = (await cluster.admin.messages.findById('secret-id')).messages;
    const msgId = found!.offsetMessageId;
    expect(
      await client.call('CONSUME_MESSAGE_DIRECTLY', { consumerGroup: 'own', clientId: 'c', msgId }),
    ).toMatchObject(NOT_FOUND);
    const byId = await client.call('QUERY_MESSAGE', {
      topic: 'own',
      key: msgId,
      _UNIQUE_KEY_QUERY: true,
    });
    expect(byId.body).toHaveLength(0);
    const lookup = grpc(user).open('GetMessage', { messageId: 'secret-id' }, ADMIN);
    await lookup.closed;
    expect(lookup.responses).toMatchObject([{ result: { code: 20000 }, messages: [] }]);
    expect(
      await grpc(user).outcome('TraceMessage', { position: secret.physicalOffset }, ADMIN),
    ).toContain('no message is stored');
  });

  test('is not sent to a consumer with the signature of the operator', async () => {
    const consumer = remoting(await addUser('inspected', ...consumes('inspected')));
    await consumer.ok('HEART_BEAT', {}, heartbeatOf('inspected-1', 'inspected'));
    const fields = { consumerGroup: 'inspected', clientId: 'inspected-1' };
    await remoting('admin').ok('GET_CONSUMER_RUNNING_INFO', fields);
    const relayed = consumer.asked.find(
      ({ code }) => code === requestCode.GET_CONSUMER_RUNNING_INFO,
    );
    expect(relayed!.fields).toEqual(fields);
  });
});

test('a half message is checked and decided only with Pub on its own topic', async () => {
  const owner = remoting(await addUser('dealer', allow('Topic:deals', 'Pub')));
  const other = remoting(await addUser('rival', allow('Topic:rivals', 'Pub')));
  await other.ok(
    'HEART_BEAT',
    {},
    { clientID: 'rival', producerDataSet: [{ groupName: 'senders' }] },
  );
  const half = { UNIQ_KEY: 'deal', TRAN_MSG: true, PGROUP: 'senders' };
  const sent = await owner.send('deals', BODY, half, { f: 4 });
  const checks = ({ asked }: TestRemotingClient): Frame[] =>
    asked.filter(({ code }) => code === requestCode.CHECK_TRANSACTION_STATE);
  await waitFor(() => checks(owner).length + checks(other).length >= 3, 'the message is checked');
  expect(checks(other)).toEqual([]);
  // Like a 4.9 client, the request names no topic.
  const commit = {
    producerGroup: 'senders',
    msgId: 'deal',
    tranStateTableOffset: sent.fields['queueOffset']!,
    commitOrRollback: 8,
  };
  for (const named of [{}, { topic: 'rivals' }])
    expect(await other.call('END_TRANSACTION', { ...commit, ...named })).toMatchObject(
      denied('Topic:deals'),
    );
  const operator = grpc(await addUser('decider', allow('*', 'Update', 'Get')));
  expect(await operator.outcome('DecideTransaction', { topic: 'deals' }, ADMIN)).toMatch(
    /UNAUTHENTICATED: .*needs Pub/,
  );
  await owner.ok('END_TRANSACTION', commit);
});

test('a dead letter cannot claim a topic, and its resend needs a permission on the destination', async () => {
  const failed = await topicWithMessage('failing');
  await topicWithMessage('victim');
  const consumer = remoting(await addUser('failer', ...consumes('failing')));
  const giveUp = (RETRY_TOPIC: string): Promise<Frame> =>
    consumer.call(
      'SEND_MESSAGE_V2',
      { ...sendFields('%RETRY%failing', { RETRY_TOPIC }), j: 99 },
      Buffer.from('made up'),
    );
  expect(await giveUp('victim')).toMatchObject(denied('Topic:victim'));
  await consumer.ok('CONSUMER_SEND_MSG_BACK', {
    group: 'failing',
    offset: failed.physicalOffset,
    delayLevel: -1,
  });
  expect(await giveUp('failing')).toMatchObject({ code: 0 });

  const operator = await addUser('resender', allow('Group:failing', 'Update', 'Get'));
  const resend = async (user: string, offset: number, toTopic: boolean): Promise<unknown> => {
    const options = {
      consumerGroup: 'failing',
      brokerGroup: 'broker-a',
      offsets: [offset],
      toTopic,
    };
    return JSON.stringify(
      await cluster.as(user, follower.grpc).deadLetters.resend(options),
      (_, value: unknown) => (value instanceof Error ? value.message : value),
    );
  };
  expect(await resend(operator, 0, true)).toContain('no permission to access Topic:failing');
  expect(await resend(operator, 0, false)).toContain('no permission to access Group:failing');
  expect(await grpc(operator).outcome('ListDeadLetters', { group: 'failing' }, ADMIN)).toContain(
    'Topic:%DLQ%failing',
  );
  expect(await resend('admin', 1, true)).toContain('not this broker, recorded');
  await cluster.admin.access.grant(operator, [allow('Topic:failing', 'Pub')]);
  await resend(operator, 0, true);
  const stored = messagesIn(await remoting('admin').ok('PULL_MESSAGE', pullFields('failing')));
  expect(stored.map(({ body }) => String(body))).toEqual(['body', 'body']);
});

test('a client id belongs to the user who first used it', async () => {
  const first = await addUser('first', ...consumes('ids'));
  const second = await addUser('second', ...consumes('ids'));
  const group = { name: 'ids' };
  expect(await grpc(first, 'taken', leader).outcome('Heartbeat', { group, clientType: 2 })).toMatch(
    /^20000/,
  );
  const taken = /^40100: User:second has no permission to use the client id "taken"/;
  for (const method of ['Heartbeat', 'Telemetry', 'NotifyClientTermination'])
    expect(await grpc(second, 'taken', leader).outcome(method, { group, clientType: 2 })).toMatch(
      taken,
    );
  expect(await grpc(second, 'taken').outcome('NotifyClientTermination', { group })).toMatch(taken);
  expect(await grpc(first, 'taken').outcome('NotifyClientTermination', { group })).toMatch(
    /^20000/,
  );

  await remoting(first).ok('HEART_BEAT', {}, heartbeatOf('taken', 'ids'));
  await remoting(first).ok('HEART_BEAT', {}, heartbeatOf('taken', 'ids'));
  expect(await remoting(second).call('HEART_BEAT', {}, heartbeatOf('taken', 'ids'))).toMatchObject({
    code: 16,
  });
});

test('a reply needs Pub on the reply topic, and reaches only the client that sent the request', async () => {
  const asker = remoting(await addUser('asker', allow('Topic:questions', 'Pub')));
  await asker.send('questions', BODY, { REPLY_TO_CLIENT: 'asker-1', CORRELATION_ID: 'one' });
  const reply = (user: string, topic: string, CORRELATION_ID: string): Promise<Frame> =>
    remoting(user, leader).call(
      'SEND_REPLY_MESSAGE_V2',
      sendFields(topic, { REPLY_TO_CLIENT: 'asker-1', CORRELATION_ID }),
      BODY,
    );
  const intruder = await addUser('intruder', allow('Topic:any', 'Pub'));
  expect(await reply(intruder, 'any', 'one')).toMatchObject(denied(`Topic:${REPLY_TOPIC}`));
  const replier = await addUser('replier', allow(`Topic:${REPLY_TOPIC}`, 'Pub'));
  expect((await reply(replier, REPLY_TOPIC, 'two')).remark).toContain('sent no such request');
  expect(asker.asked).toEqual([]);
  expect(await reply(replier, REPLY_TOPIC, 'one')).toMatchObject({ code: 0 });
  expect(asker.asked).toHaveLength(1);
});

test('lists contain only names that the caller may see', async () => {
  for (const name of ['team-shown', 'team-hidden', 'unrelated']) {
    await topicWithMessage(name);
    await remoting('admin').ok('HEART_BEAT', {}, heartbeatOf(`of-${name}`, name));
  }
  for (const group of ['team-shown', 'unrelated'])
    await remoting('admin').ok('UPDATE_CONSUMER_OFFSET', {
      ...pullFields(group),
      topic: 'team-shown',
      commitOffset: 1,
    });
  const user = await addUser(
    'lister',
    allow('Cluster:*', 'Get'),
    ...roleEntries('read-only', { topics: ['team-*'], groups: ['team-*'] }),
    ...['Topic', 'Group'].map((kind) => ({
      ...allow(`${kind}:team-hidden`, 'All'),
      decision: 'Deny' as const,
    })),
  );
  const admin = cluster.as(user, follower.grpc);
  const client = remoting(user);
  const clients = grpc(user).open('ListClients', { countMax: 100 }, ADMIN);
  await clients.closed;
  for (const list of [
    await admin.topics.list(),
    await admin.consumerGroups.list(),
    await client.json('GET_ALL_TOPIC_CONFIG'),
    await client.json('GET_ALL_SUBSCRIPTIONGROUP_CONFIG'),
    await client.json('QUERY_TOPIC_CONSUME_BY_WHO', { topic: 'team-shown' }),
    clients.responses,
  ]) {
    expect(JSON.stringify(list)).toContain('team-shown');
    expect(JSON.stringify(list)).not.toMatch(/team-hidden|unrelated/);
  }
  expect(JSON.stringify(await admin.settings.list())).not.toContain('cluster-secret');
  expect(JSON.stringify(await cluster.admin.settings.list())).toContain('cluster-secret');
});

test('a trace has the offsets of only the groups that it shows', async () => {
  const { physicalOffset: position } = await topicWithMessage('traced');
  for (const [consumerGroup, commitOffset] of [
    ['traced-hidden', 1],
    ['traced-shown', 0],
  ] as const)
    await remoting('admin').ok('UPDATE_CONSUMER_OFFSET', {
      ...pullFields('traced'),
      consumerGroup,
      commitOffset,
    });
  const user = await addUser(
    'tracer',
    allow('Topic:traced', 'Get'),
    allow('Group:traced-shown', 'Get'),
  );
  const trace = grpc(user).open('TraceMessage', { position }, ADMIN);
  await trace.closed;
  expect(trace.responses).toMatchObject([
    { groups: [{ group: 'traced-shown' }], committedOffsets: [0] },
  ]);
});

test('the details of a group show ids, keys and tags only with a permission on their topic', async () => {
  await topicWithMessage('detailed', { UNIQ_KEY: 'private-id', KEYS: 'private-key' });
  await remoting('admin').send('unmatched', BODY, { TAGS: 'private-tag' });
  const consumer = grpc('admin', 'detailed-1', leader);
  for (const [name, expression] of [
    ['detailed', '*'],
    ['unmatched', 'other'],
  ])
    await consumer.open('ReceiveMessage', {
      group: { name: 'detailed' },
      messageQueue: { topic: { name } },
      filterExpression: { type: 1, expression },
      batchSize: 1,
      invisibleDuration: { seconds: 600 },
      longPollingTimeout: { seconds: 0 },
    }).closed;
  const shownTo = async (user: string): Promise<string[]> => {
    const call = grpc(user).open(
      'InspectGroup',
      { group: 'detailed', countMax: 9, stalledAfterMs: 1 },
      ADMIN,
    );
    await call.closed;
    expect(call.responses).toMatchObject([{ openMessages: [{ topic: 'detailed' }] }]);
    return [...new Set(JSON.stringify(call.responses).match(/private-\w+/g))].sort();
  };
  const user = await addUser('inspector', allow('Group:detailed', 'Get'));
  expect(await shownTo('admin')).toEqual(['private-id', 'private-key', 'private-tag']);
  expect(await shownTo(user)).toEqual([]);
  await cluster.admin.access.grant(user, [allow('Topic:detailed', 'Get')]);
  expect(await shownTo(user)).toEqual(['private-id', 'private-key']);
});

test('a query of an offset with only Get does not fix where the group starts', async () => {
  await topicWithMessage('unread');
  const config = {
    name: 'latecomers',
    fifo: false,
    maxAttempts: 3,
    consumeFrom: { kind: 'last' },
  } as const;
  await cluster.admin.consumerGroups.create(config);
  const fields = { ...pullFields('unread'), consumerGroup: config.name, setZeroIfNotFound: false };
  const viewer = remoting(await addUser('onlooker', allow('*', 'Get')));
  expect(await viewer.call('QUERY_CONSUMER_OFFSET', fields)).toMatchObject({ code: 22 });
  await remoting('admin').send('unread', BODY);
  for (const client of [remoting('admin'), viewer])
    expect((await client.ok('QUERY_CONSUMER_OFFSET', fields)).fields).toEqual({ offset: '2' });
});

test('only a Super user copies the log or changes replicas; an offset reset needs its topic', async () => {
  const caller = grpc(
    await addUser('almighty', allow('*', 'All'), {
      ...allow('Topic:barred', 'All'),
      decision: 'Deny',
    }),
  );
  for (const method of ['CopyState', 'CopyLog', 'CopyArchive', 'ChangeReplicas'])
    expect(await caller.outcome(method, {}, ADMIN)).toMatch(
      /^UNAUTHENTICATED: .*Only a Super user/,
    );
  expect(await caller.outcome('ResetOffset', { group: 'g', topic: 'barred' }, ADMIN)).toMatch(
    /Topic:barred .*the decision is deny/,
  );
  expect(
    await remoting('almighty').call('INVOKE_BROKER_TO_RESET_OFFSET', {
      group: 'g',
      topic: 'barred',
    }),
  ).toMatchObject(denied('Topic:barred'));
});

describe('revocation', () => {
  const statusOf = ({ responses }: OpenCall): string =>
    JSON.stringify(responses.findLast(({ status }) => status)?.status);

  test.each<[string, (name: string) => Promise<unknown>, string]>([
    [
      'disabled',
      (name) => cluster.admin.access.updateUser(name, { enabled: false }),
      'is disabled',
    ],
    ['deleted', (name) => cluster.admin.access.deleteUser(name), 'check signature failed'],
    [
      'rekeyed',
      (name) => cluster.admin.access.updateUser(name, { password: 'dummy-new-password' }),
      'check signature failed',
    ],
    [
      'restricted',
      (name) => cluster.admin.access.revoke(name, [{ resource: `Topic:${name}` }]),
      'no matched policies',
    ],
  ])(
    'the streams, polls, memberships and renewals of a %s user end',
    async (name, revoke, text) => {
      await topicWithMessage(name);
      await addUser(name, ...consumes(name), allow('Group:pullers', 'Sub'));
      const topic = { name };
      const group = { name };
      const settings = { clientType: 2, subscription: { group, subscriptions: [{ topic }] } };
      const receive = {
        group,
        messageQueue: { topic },
        batchSize: 1,
        autoRenew: true,
        longPollingTimeout: { seconds: 20 },
      };
      const leased = grpc(name).open('ReceiveMessage', receive);
      await leased.closed;
      expect(statusOf(leased)).toContain('20000');
      const bystander = grpc('admin').open('Telemetry', { settings });

      const polls = (): Promise<number> => cluster.metricSum(/^raftmq_poll_waiting/);
      await waitFor(async () => (await polls()) === 0, 'no earlier poll waits');
      const calls = [leader, follower].flatMap((node) => [
        grpc(name, undefined, node).open('Telemetry', { settings }),
        grpc(name, undefined, node).open('ReceiveMessage', receive),
      ]);
      const pop = { ...pullFields(name), queueId: -1, invisibleTime: 60_000, pollTime: 25_000 };
      const frames = [leader, follower].flatMap((node) => [
        remoting(name, node).call('PULL_MESSAGE', {
          ...pullFields(name),
          consumerGroup: 'pullers',
          sysFlag: 6,
          queueOffset: 1,
        }),
        remoting(name, node).call('POP_MESSAGE', pop),
      ]);
      await waitFor(async () => (await polls()) >= 6, 'all polls wait');
      await remoting(name).ok('HEART_BEAT', {}, heartbeatOf(name, name));

      await revoke(name);
      for (const call of calls) {
        await call.closed;
        expect(statusOf(call)).toMatch(new RegExp(`40100.*${text}`));
      }
      for (const frame of await Promise.all(frames))
        expect(frame).toMatchObject({ code: 16, remark: expect.stringContaining(text) });
      await waitFor(async () => (await polls()) === 0, 'the leader has ended the polls');
      const members = await remoting('admin').call('GET_CONSUMER_CONNECTION_LIST', {
        consumerGroup: name,
      });
      expect(members.code).toBe(206);
      // Without revocation, the lease would be renewed for longer than this poll waits.
      const again = grpc('admin').open('ReceiveMessage', receive);
      await again.closed;
      expect(statusOf(again)).toContain('20000');
      expect(bystander.failure).toBeUndefined();
    },
  );

  test('the backup stream of a user who is no longer Super ends', async () => {
    await cluster.addUser({ name: 'copier', type: 'Super' });
    const caller = grpc('copier');
    const copy = caller.open('CopyState', { throughIndex: 2 ** 40 }, ADMIN);
    expect(await caller.outcome('GetHealth', {}, ADMIN)).toBe('responded');
    const revoked = await cluster.metricSum(/^raftmq_access_revoked_total/);
    await cluster.admin.access.updateUser('copier', { type: 'Normal' });
    await copy.closed;
    expect(copy.failure?.message).toContain('Only a Super user');
    expect(await cluster.metricSum(/^raftmq_access_revoked_total/)).toBe(revoked + 1);
  });

  test('a new stream does not bring a client back into a group that it has lost', async () => {
    const group = { name: 'left' };
    const caller = grpc(await addUser('leaver', ...consumes('left')));
    const settings = { clientType: 2, subscription: { group, subscriptions: [] } };
    const stream = caller.open('Telemetry', { settings });
    await stream.first;
    await cluster.admin.access.revoke('leaver', [{ resource: 'Group:left' }]);
    await stream.closed;
    const streams = (): Promise<number> => cluster.metricSum(/^raftmq_api_telemetry_streams/);
    const before = await streams();
    caller.open('Telemetry');
    await waitFor(async () => (await streams()) > before, 'the new stream is open');
    expect(
      await grpc('admin').outcome('PrintStack', { group: 'left', timeoutMs: 100 }, ADMIN),
    ).toContain('no member of consumer group left is connected');
  });

  // Changes the leader, so it comes last.
  test('a new leader stops renewing the leases of a consumer whose polls were empty', async () => {
    await topicWithMessage('held');
    const topic = { name: 'held' };
    const group = { name: 'held' };
    const receive = async (user: string, seconds: number): Promise<string> => {
      const longPollingTimeout = { seconds };
      const request = {
        group,
        messageQueue: { topic },
        batchSize: 1,
        autoRenew: true,
        longPollingTimeout,
      };
      const call = grpc(user).open('ReceiveMessage', request);
      await call.closed;
      return statusOf(call);
    };
    const holder = await addUser('holder', ...consumes('held'));
    expect(await receive(holder, 5)).toContain('20000');
    const to = await cluster.follower();
    await cluster.admin.brokerGroups.transferLeadership('broker-a', { to: to.id });
    await waitFor(async () => (await cluster.leader()) === to, 'the follower leads');
    expect(await receive(holder, 1)).toContain('40401');
    await cluster.admin.access.revoke(holder, [{ resource: 'Topic:held' }]);
    expect(await receive('admin', 15)).toContain('20000');
  });
});
