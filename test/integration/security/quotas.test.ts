import { afterEach, beforeAll, describe, expect, test } from '@jest/globals';
import { waitFor } from '@raftmq/base/testing';
import { type Producer } from '@raftmq/client';
import { messagesIn, responseCode } from '@raftmq/protocol';
import {
  credentialsOf,
  startCluster,
  type Cluster,
  type ClusterNode,
} from '../../harness/index.js';
import {
  batchOf,
  heartbeatOf,
  pullFields,
  sendFields,
  type TestRemotingClient,
} from '../../harness/remoting-client.js';

/*
 * No test depends on speed: one body of 1,000 bytes exhausts a rate of 1 byte per second for longer
 * than the tests run.
 */
const BODY = Buffer.alloc(1_000, 'x');
const REFUSED = { code: 'TOO_MANY_REQUESTS', message: expect.stringContaining('quota exceeded') };

let cluster: Cluster;
let leader: ClusterNode;
let follower: ClusterNode;

beforeAll(async () => {
  const acl = [{ resource: '*', actions: ['All' as const] }];
  const users = ['a', 'b'].map((name) => ({ name, acl }));
  cluster = await startCluster({
    secure: true,
    replicas: 3,
    users,
    settings: { autoCreateTopic: true },
  });
  leader = await cluster.leader();
  follower = await cluster.follower();
});
afterEach(async () => {
  const { quotas } = cluster.admin;
  for (const { kind, name } of (await quotas.list()).quotas) await quotas.delete(kind, name);
});

/** Runs `raftmq quota set`, and waits until the follower has applied it. */
async function setQuota(words: string): Promise<void> {
  expect(await cluster.cli(`quota set ${words}`)).toMatchObject({ code: 0, stderr: '' });
  await cluster.converged();
}

const remoting = (user: string, node = leader) => cluster.remoting(node, credentialsOf(user));

function producerOf(user: string, { grpc: endpoints } = leader, namespace = ''): Promise<Producer> {
  const credentials = credentialsOf(user);
  return cluster.producer({ endpoints, credentials, namespace, attemptsMax: 1 });
}

async function codeOfSend(client: TestRemotingClient, topic: string): Promise<number> {
  return (await client.call('SEND_MESSAGE_V2', sendFields(topic), BODY)).code;
}

async function storedIn(topic: string): Promise<number> {
  return (await cluster.admin.topics.inspect(topic)).summary.messages;
}

describe('sending', () => {
  test('a user has one rate over both protocols and all replicas, and others have theirs', async () => {
    await setQuota('user a --send-bytes 1');
    expect(await codeOfSend(remoting('a', follower), 'sends')).toBe(responseCode.SUCCESS);
    for (const node of cluster.brokers()) {
      expect(await codeOfSend(remoting('a', node), 'sends')).toBe(responseCode.SYSTEM_BUSY);
      const sent = (await producerOf('a', node)).send({ topic: 'sends', body: BODY });
      await expect(sent).rejects.toMatchObject(REFUSED);
    }
    expect(await codeOfSend(remoting('b'), 'sends')).toBe(responseCode.SUCCESS);
    expect(await storedIn('sends')).toBe(2);

    expect((await cluster.cli('quota list')).stdout).toMatch(
      /^user +a +send-bytes +1B\/s +\d+B\/s +6 +own$/m,
    );
    expect((await leader.get('/metrics')).body).toMatch(
      /^raftmq_quota_refused_total\{kind="user",quota="a",limit="sendBytesPerSecond"\} [1-6]$/m,
    );
    const { refusals } = await cluster.admin.audit.refusals();
    expect(refusals.find(({ reason }) => reason === 'quota')).toMatchObject({
      user: 'a',
      count: 6,
      remedy: 'raftmq quota set user a --send-bytes LIMIT',
    });

    await setQuota('user a --send-bytes unset');
    expect(await codeOfSend(remoting('a', follower), 'sends')).toBe(responseCode.SUCCESS);
  });

  test('a batch larger than the burst passes, and counts in full', async () => {
    await setQuota('topic --default --send-messages 1');
    const client = remoting('a');
    const producer = await producerOf('b');
    const bodies = Array.from({ length: 200 }, (_, i) => `${i}`);
    await client.ok('SEND_BATCH_MESSAGE', sendFields('batch-1'), batchOf(bodies));
    await producer.sendBatch(bodies.map((body) => ({ topic: 'batch-2', body })));
    const { usage } = await cluster.admin.quotas.list();
    for (const topic of ['batch-1', 'batch-2']) {
      expect(await codeOfSend(client, topic)).toBe(responseCode.SYSTEM_BUSY);
      expect(await storedIn(topic)).toBe(200);
      expect(usage.find(({ name }) => name === topic)?.used).toBeGreaterThanOrEqual(20);
    }
  });

  test('a namespace covers all kinds of sends, and only its own topics', async () => {
    await setQuota('namespace --default --send-bytes 1');
    await setQuota('namespace free --send-bytes unlimited');
    const client = remoting('a');
    for (const topic of ['shop%kinds', 'free%kinds', 'free%kinds', 'kinds', 'kinds'])
      expect(await codeOfSend(client, topic)).toBe(responseCode.SUCCESS);
    const producer = await producerOf('b', leader, 'shop');
    for (const more of [{ messageGroup: 'g' }, { delayMs: 60_000 }])
      await expect(producer.send({ topic: 'kinds', body: 'x', ...more })).rejects.toMatchObject(
        REFUSED,
      );
    const half = { ...sendFields('shop%kinds', { TRAN_MSG: 'true' }), f: 4 };
    for (const name of ['SEND_MESSAGE_V2', 'SEND_REPLY_MESSAGE_V2'] as const)
      expect((await client.call(name, half, BODY)).code).toBe(responseCode.SYSTEM_BUSY);
  });

  test('every request of a flood gets its response, and none that is refused is stored', async () => {
    await setQuota('topic flood --send-bytes 1');
    const client = remoting('a');
    const codes = await Promise.all(Array.from({ length: 600 }, () => codeOfSend(client, 'flood')));
    expect(codes.filter((code) => code === responseCode.SYSTEM_BUSY)).toHaveLength(599);
    expect(await storedIn('flood')).toBe(1);
  });
});

describe('consuming', () => {
  test('every kind of poll is limited, while acknowledgments and other users are not', async () => {
    const writer = remoting('b');
    for (let i = 0; i < 3; i++) await writer.send('reads', BODY);
    await setQuota('user a --consume-bytes 1 --consume-messages 2');
    const options = { endpoints: follower.grpc, credentials: credentialsOf('a'), group: 'simple' };
    const subscriptions = { reads: '*' };
    const simple = await cluster.simpleConsumer({ ...options, subscriptions, awaitMs: 0 });
    const messages = await simple.receive(16, 30_000);
    expect(messages).toHaveLength(2);
    await expect(simple.receive(16, 30_000)).rejects.toMatchObject(REFUSED);
    for (const message of messages) await simple.ack(message);

    const client = remoting('a', follower);
    const pop = { queueId: -1, invisibleTime: 30_000, pollTime: 0 };
    for (const name of ['PULL_MESSAGE', 'POP_MESSAGE'] as const) {
      const fields = { ...pullFields('reads'), ...(name === 'POP_MESSAGE' ? pop : {}) };
      expect((await client.call(name, fields)).code).toBe(responseCode.FLOW_CONTROL);
    }
    expect(await writer.pull('reads')).toHaveLength(3);

    // A long poll waits for the quota instead.
    const waiting = client.ok('PULL_MESSAGE', { ...pullFields('reads'), sysFlag: 6 });
    await setQuota('user a --consume-bytes unset --consume-messages 1');
    expect(messagesIn(await waiting)).toHaveLength(1);
  });

  test('a gRPC pull is charged', async () => {
    const writer = remoting('b');
    await writer.send('pulls', BODY);
    await setQuota('topic pulls --consume-bytes 1');
    const credentials = credentialsOf('a');
    const puller = await cluster.pullConsumer({ endpoints: leader.grpc, credentials, group: 'p' });
    puller.assign(await puller.queues('pulls'));
    await waitFor(async () => (await puller.poll(100)).length === 1, 'the message is pulled');
    const { code } = await writer.call('PULL_MESSAGE', pullFields('pulls'));
    expect(code).toBe(responseCode.FLOW_CONTROL);
  });
});

describe('connections', () => {
  test('a connection beyond the limit of its user is refused and closed', async () => {
    await setQuota('user a --connections 1');
    const first = remoting('a');
    const second = remoting('a');
    expect(await codeOfSend(first, 'sends')).toBe(responseCode.SUCCESS);
    expect(await codeOfSend(second, 'sends')).toBe(responseCode.SYSTEM_BUSY);
    await waitFor(() => second.socket.destroyed, 'the broker closes the connection');
    const send = async (): Promise<unknown> => {
      const producer = await producerOf('a');
      // A refused producer would reconnect, and take the only connection.
      return producer.send({ topic: 'sends', body: 'x' }).finally(() => producer.close());
    };
    await expect(send()).rejects.toMatchObject(REFUSED);
    await cluster.as('a').topics.list();
    first.socket.destroy();
    await waitFor(() => send().catch(() => false), 'a closed connection is no longer counted');
  });

  test('a topic limits the connections that use it', async () => {
    await setQuota('topic sends --connections 1');
    const first = remoting('a');
    const second = remoting('b');
    expect(await codeOfSend(first, 'sends')).toBe(responseCode.SUCCESS);
    expect((await second.call('PULL_MESSAGE', pullFields('sends'))).remark).toMatch('connections');
    expect(await codeOfSend(second, 'reads')).toBe(responseCode.SUCCESS);
  });
});

describe('topics and consumer groups', () => {
  test('concurrent automatic creation stops at the limit, and a deletion frees a place', async () => {
    await setQuota('user a --topics 2');
    const client = remoting('a', follower);
    const names = ['t1', 't2', 't3', 't4', 't5'];
    const codes = await Promise.all(names.map((name) => codeOfSend(client, name)));
    const created = names.filter((_, i) => codes[i] === responseCode.SUCCESS);
    expect(created).toHaveLength(2);
    const topic = { name: 't6', type: 'NORMAL', queues: 1, permission: 6 } as const;
    await expect(cluster.as('a').topics.create(topic)).rejects.toMatchObject(REFUSED);
    const byTool = { topic: 't6', writeQueueNums: 1, perm: 6 };
    expect((await client.call('UPDATE_AND_CREATE_TOPIC', byTool)).remark).toMatch('2 topics');
    const sent = (await producerOf('a')).send({ topic: 't6', body: 'x' });
    await expect(sent).rejects.toMatchObject(REFUSED);

    // A topic that another user creates again is no longer this user's.
    await cluster.admin.topics.delete(created[0]!);
    await remoting('b').send(created[0]!, 'x');
    await cluster.as('a').topics.create(topic);
    expect((await cluster.admin.quotas.list()).usage).toMatchObject([{ limit: 'topics', used: 2 }]);
  });

  test.each([
    ['user b', 'spare'],
    ['namespace depot', 'depot%spare'],
  ])(
    'for %s, a retry or dead-letter topic counts until its group exists',
    async (tenant, group) => {
      await setQuota(`${tenant} --topics 1`);
      const { topics, consumerGroups } = cluster.as('b');
      const config = { type: 'NORMAL', queues: 1, permission: 6 } as const;
      await topics.create({ ...config, name: `%RETRY%${group}` });
      const second = { ...config, name: `%DLQ%${group}-2` };
      await expect(topics.create(second)).rejects.toMatchObject(REFUSED);
      await consumerGroups.create({ name: group, fifo: false, maxAttempts: 3 });
      await topics.create(second);
      await topics.create({ ...config, name: `%DLQ%${group}` });
      for (const name of [`%RETRY%${group}`, second.name]) await topics.delete(name);
    },
  );

  test('a namespace counts its existing groups, however a new one is created', async () => {
    const client = remoting('a');
    await client.send('ns%old', 'x');
    await client.pull('ns%old');
    await setQuota('namespace ns --groups 1 --topics 1');
    await client.ok('HEART_BEAT', {}, heartbeatOf('c', 'ns%old'));
    await client.ok('HEART_BEAT', {}, heartbeatOf('c', 'ns%new'));
    const fields = { ...pullFields('ns%old'), consumerGroup: 'ns%new' };
    for (const response of [
      await client.call('PULL_MESSAGE', fields),
      await client.call('UPDATE_CONSUMER_OFFSET', fields),
      await client.call('UPDATE_AND_CREATE_SUBSCRIPTIONGROUP', {}, { groupName: 'ns%new' }),
    ])
      expect(response.remark).toMatch('the limit for namespace ns is 1 consumer groups');
    const options = { endpoints: leader.grpc, credentials: credentialsOf('b'), namespace: 'ns' };
    const simple = await cluster.simpleConsumer({
      ...options,
      group: 'new',
      subscriptions: { old: '*' },
      awaitMs: 0,
    });
    await expect(simple.receive(1, 30_000)).rejects.toMatchObject(REFUSED);
    const { items } = await cluster.admin.consumerGroups.summarize({ filter: 'ns%' });
    expect(items.map(({ name }) => name)).toEqual(['ns%old']);
    expect(await storedIn('%RETRY%ns%old')).toBe(0);
  });
});

test.each([
  ['set topic t --topics 1', 'applies to a user or a namespace'],
  ['set user a --send-messages 0', 'must be an integer from 1'],
  ['set user a --send-bytes lots', 'a size such as 5MiB'],
  ['set namespace a* --topics 1', 'give one exact name'],
  ['set user --topics 1', 'or --default'],
  ['set user a', 'at least one limit'],
  ['delete user missing', 'there is no quota for user missing'],
])('raftmq quota %s fails', async (words, text) => {
  const { code, stderr } = await cluster.cli(`quota ${words}`);
  expect([code === 0, stderr]).toEqual([false, expect.stringContaining(text)]);
});

test('quotas survive a restart of the leader', async () => {
  await setQuota('user a --send-bytes 1');
  await setQuota('user a --connections 9');
  await leader.restart();
  await cluster.converged();
  await cluster.admin.brokerGroups.transferLeadership('broker-a', { to: leader.id });
  await waitFor(async () => (await cluster.leader()) === leader, 'the replica leads again');
  const client = remoting('a');
  expect(await codeOfSend(client, 'sends')).toBe(responseCode.SUCCESS);
  expect(await codeOfSend(client, 'sends')).toBe(responseCode.SYSTEM_BUSY);
  expect((await cluster.admin.quotas.list()).quotas).toEqual([
    { kind: 'user', name: 'a', limits: { sendBytesPerSecond: 1, connections: 9 } },
  ]);
});
