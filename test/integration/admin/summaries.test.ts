import { beforeAll, describe, expect, test } from '@jest/globals';
import { waitFor } from '@raftmq/base/testing';
import {
  RejectedMessage,
  type AdminClient,
  type SimpleConsumer,
  type ConsumerGroupDetail,
  type GroupDiagnosisCode,
  type MessageView,
} from '@raftmq/client';
import { startCluster, type Cluster, type ClusterNode } from '../../harness/index.js';
import { heartbeatOf, pullFields, type TestRemotingClient } from '../../harness/remoting-client.js';

/* Summaries and diagnoses. In each test, the topic and the consumer group have one name. */

const STALLED_AFTER_MS = 200;
const LONG_MS = 600_000;

describe('the diagnosis of a consumer group', () => {
  let cluster: Cluster;
  let admin: AdminClient;
  let sender: TestRemotingClient;
  /** Clients connect to a follower, so the leader has to find them. */
  let follower: ClusterNode;

  beforeAll(async () => {
    cluster = await startCluster({ replicas: 3 });
    admin = cluster.admin;
    follower = await cluster.follower();
    sender = cluster.remoting(follower);
  });

  async function fill(name: string, count: number, fifo = false): Promise<void> {
    await cluster.createTopic(name, 'MIXED');
    await admin.consumerGroups.create({ name, fifo, maxAttempts: 5 });
    for (let i = 0; i < count; i++)
      await sender.send(name, 'body', { UNIQ_KEY: `${name}-${i}`, KEYS: `k${i}`, TAGS: 'paid' });
  }

  async function member(name: string, filter: string | { sql: string } = '*') {
    const options = { endpoints: follower.grpc, group: name, awaitMs: 50 };
    return cluster.simpleConsumer({ ...options, subscriptions: { [name]: filter } });
  }

  function receive(consumer: SimpleConsumer, count: number): Promise<readonly MessageView[]> {
    return waitFor(async () => {
      const messages = await consumer.receive(count, LONG_MS);
      return messages.length > 0 && messages;
    }, 'messages arrive');
  }

  async function remotingMember(name: string, filter = '*', clientId = 'old') {
    const client = cluster.remoting(follower);
    await client.ok('HEART_BEAT', {}, heartbeatOf(clientId, name, filter));
    const fields = pullFields(name);
    const commit = (commitOffset: number) =>
      client.ok('UPDATE_CONSUMER_OFFSET', { ...fields, commitOffset });
    await commit(0);
    return { client, commit, pull: () => client.call('PULL_MESSAGE', { ...fields, sysFlag: 0 }) };
  }

  async function diagnosed(name: string, code: GroupDiagnosisCode): Promise<ConsumerGroupDetail> {
    let last: ConsumerGroupDetail | undefined;
    await waitFor(async () => {
      last = await admin.consumerGroups.inspect(name, { stalledAfterMs: STALLED_AFTER_MS });
      return last.summary.diagnosis.code === code;
    }, `the diagnosis is ${code}`).catch(() => undefined);
    expect(last?.summary.diagnosis).toMatchObject({ code });
    return last!;
  }

  test('healthy, slow, paused, and then without members', async () => {
    await fill('life', 4);
    const consumer = await member('life');
    for (const message of await receive(consumer, 1)) await consumer.ack(message);
    const { summary } = await diagnosed('life', 'slow-consumer');
    expect(summary).toMatchObject({ lag: 3, members: 1, inFlight: 0, topics: ['life'] });
    expect(summary.lagMs).toBeGreaterThanOrEqual(STALLED_AFTER_MS);
    expect(summary.inRate).toBeGreaterThan(summary.outRate);
    expect(summary.outRate).toBeGreaterThan(0);
    for (const message of await receive(consumer, 3)) await consumer.ack(message);
    expect((await diagnosed('life', 'healthy')).summary).toMatchObject({ lag: 0, lagMs: 0 });
    await admin.consumerGroups.update('life', { consumeEnabled: false });
    await diagnosed('life', 'paused');
    await admin.consumerGroups.update('life', { consumeEnabled: true });
    await consumer.close();
    expect((await diagnosed('life', 'no-members')).summary.diagnosis.severity).toBe('ok');
    await sender.send('life', 'late');
    expect((await diagnosed('life', 'no-members')).summary.diagnosis).toMatchObject({
      severity: 'error',
      message: 'No consumer is connected, and 1 message is waiting.',
    });
  });

  test('a stuck gRPC consumer, and then a message that fails', async () => {
    await fill('stuck', 3);
    const consumer = await member('stuck');
    const [first, second] = await receive(consumer, 3);
    await consumer.ack(first!);
    const { summary, openMessages, queues } = await diagnosed('stuck', 'stuck-consumer');
    const { clientId } = (await admin.clients.list({ consumerGroup: 'stuck' })).clients[0]!;
    const blocker = { messageId: 'stuck-1', keys: ['k1'], clientId, attempt: 1, behind: 1 };
    expect(summary.diagnosis.blocker).toMatchObject({ ...blocker, state: 'in-flight' });
    expect(summary.diagnosis.message).toContain(`Client ${clientId} has held message stuck-1`);
    expect(openMessages.map(({ messageId }) => messageId)).toEqual(['stuck-1', 'stuck-2']);
    expect(queues).toMatchObject([{ committedOffset: 1, lag: 2, clientId }]);
    const described = await cluster.cli('group describe stuck --stalled-after 200ms');
    expect(described.stdout).toMatch(/^stuck-consumer: Client .* stuck-1 .*\n.*consumer stack/m);

    const before = Date.now();
    await consumer.changeInvisible(second!, 2 * LONG_MS);
    const failing = await diagnosed('stuck', 'failing-messages');
    expect(failing.summary).toMatchObject({ inFlight: 1, retrying: 1 });
    expect(failing.openMessages[0]).toMatchObject({ ...blocker, state: 'retrying' });
    expect(failing.openMessages[0]!.nextDeliveryAtMs).toBeGreaterThan(before + 1.5 * LONG_MS);
    expect((await cluster.cli('consumer in-flight stuck')).stdout).toMatch(
      /\nstuck-1 .* retrying .*\nstuck-2 .* in-flight /,
    );
  });

  test('a group without lag whose messages become dead letters', async () => {
    await fill('dying', 20);
    let failures = 3;
    const consumer = await cluster.pushConsumer({
      group: 'dying',
      subscriptions: { dying: '*' },
      listener: () => {
        if (failures-- > 0) throw new RejectedMessage('no such customer');
      },
    });
    await waitFor(async () => {
      const { summary } = await admin.consumerGroups.inspect('dying');
      return summary.deadLetters === 3 && summary.lag === 0;
    }, 'all messages are consumed');
    await diagnosed('dying', 'healthy');
    failures = 1;
    await sender.send('dying', 'body');
    await diagnosed('dying', 'dead-lettering');
    await consumer.close();
    const sentence = '4 messages became dead letters in the last 10 minutes';
    expect((await cluster.cli('group describe dying')).stdout).toContain(
      `dead-lettering: ${sentence}`,
    );
    expect(await cluster.cli('doctor')).toMatchObject({
      code: 3,
      stdout: expect.stringContaining(`in consumer group dying, ${sentence}`),
    });
    await admin.deadLetters.resend({
      consumerGroup: 'dying',
      brokerGroup: 'broker-a',
      offsets: [0, 1],
    });
    await diagnosed('dying', 'no-members');
  });

  test('a blocked FIFO queue', async () => {
    await fill('fifo', 3, true);
    await receive(await member('fifo'), 1);
    const { diagnosis } = (await diagnosed('fifo', 'blocked-queue')).summary;
    expect(diagnosis.params).toMatchObject({ message: 'fifo-0', queueId: 0, behind: 2 });
  });

  test.each([
    ['typo', 'Paid', 'TAG Paid'],
    ['sql', { sql: 'price > 5' }, 'SQL price > 5'],
  ])('a filter that matches nothing: %s', async (name, filter, text) => {
    await fill(name, 3);
    await (await member(name, filter)).receive(8, LONG_MS);
    const { diagnosis } = (await diagnosed(name, 'mismatched-filter')).summary;
    expect(diagnosis.params).toEqual({ topic: name, filter: text, count: 3, tags: 'paid' });
  });

  test('members of the two protocols with different filters', async () => {
    await fill('mixed', 1);
    await (await member('mixed', 'paid')).receive(8, LONG_MS);
    await (await remotingMember('mixed', 'shipped')).pull();
    const { summary, conflicts } = await diagnosed('mixed', 'inconsistent-subscriptions');
    expect(summary.members).toBe(2);
    expect(conflicts).toMatchObject([{ topic: 'mixed', choices: [{}, {}] }]);
  });

  test('a remoting consumer that is idle, stuck, healthy and gone', async () => {
    await fill('pull', 3);
    const { client, pull, commit } = await remotingMember('pull');
    await diagnosed('pull', 'idle-members');
    await pull();
    await commit(1);
    const { summary } = await diagnosed('pull', 'stuck-consumer');
    expect(summary).toMatchObject({ members: 1, inFlight: 2 });
    const blocker = { messageId: 'pull-1', clientId: 'old', attempt: null };
    expect(summary.diagnosis.blocker).toMatchObject(blocker);
    await commit(3);
    await diagnosed('pull', 'healthy');
    client.socket.destroy();
    await diagnosed('pull', 'no-members');
  });

  test('an orderly remoting consumer blocks its queue', async () => {
    await fill('orderly', 2);
    const { client, pull } = await remotingMember('orderly');
    const mqSet = [{ topic: 'orderly', brokerName: 'broker-a', queueId: 0 }];
    await client.ok('LOCK_BATCH_MQ', {}, { consumerGroup: 'orderly', clientId: 'old', mqSet });
    await pull();
    const { diagnosis } = (await diagnosed('orderly', 'blocked-queue')).summary;
    expect(diagnosis.blocker).toMatchObject({ messageId: 'orderly-0', clientId: 'old' });
  });

  test('a remoting consumer whose filter matches nothing', async () => {
    await fill('old-typo', 2);
    await (await remotingMember('old-typo', 'Paid')).pull();
    await diagnosed('old-typo', 'mismatched-filter');
  });

  test('a remoting consumer with 1,500 tags, which are too many', async () => {
    await fill('many-tags', 1);
    const tags = Array.from({ length: 1_500 }, (_, i) => `tag-${10_000 + i}`).join(' || ');
    await (await remotingMember('many-tags', tags)).pull();
    const { diagnosis } = (await diagnosed('many-tags', 'invalid-filter')).summary;
    expect(diagnosis.message).toMatch(/topic many-tags.*at most 16384 are allowed/);
  });

  test('the Raft status omits the digest on request', async () => {
    const digests = async (digest: boolean): Promise<boolean[]> =>
      (await admin.cluster.raftStatus({ digest }))[0]!.replicas.map((one) => one.digest !== '');
    expect(await digests(true)).toEqual([true, true, true]);
    expect(await digests(false)).toEqual([false, false, false]);
  });
});

describe('lists over two broker groups', () => {
  let cluster: Cluster;
  let admin: AdminClient;

  beforeAll(async () => {
    cluster = await startCluster({ groups: 2 });
    admin = cluster.admin;
    // `even` leads on neither broker group, but has the largest total.
    const counts = { left: [5, 0], even: [4, 4], right: [0, 6] };
    const clients = cluster.brokers().map((node) => cluster.remoting(node));
    for (const [name, shares] of Object.entries(counts)) {
      await cluster.createTopic(name);
      await admin.consumerGroups.create({ name, fifo: false, maxAttempts: 5 });
      for (const [i, client] of clients.entries()) {
        for (let n = 0; n < shares[i]!; n++) await client.send(name, 'body');
        await client.ok('UPDATE_CONSUMER_OFFSET', { ...pullFields(name), commitOffset: 0 });
      }
    }
    for (const client of clients) await client.ok('HEART_BEAT', {}, heartbeatOf('both', 'even'));
  });

  test('are sorted, filtered and paged by their totals', async () => {
    const byLag = await admin.consumerGroups.summarize({ sort: 'lag', limit: 2 });
    expect(byLag).toMatchObject({
      items: [
        { name: 'even', lag: 8, members: 1, brokerGroups: ['broker-a', 'broker-b'] },
        { name: 'right', lag: 6, members: 0, diagnosis: { code: 'no-members' } },
      ],
      total: 3,
      missing: [],
    });
    const names = async (options: object): Promise<string[]> =>
      (await admin.consumerGroups.summarize(options)).items.map(({ name }) => name);
    expect(await names({ sort: 'lag', offset: 2 })).toEqual(['left']);
    expect(await names({ sort: 'delay' })).toEqual(['left', 'even', 'right']);
    expect(await names({ filter: 'E' })).toEqual(['even', 'left']);
    expect(await names({ topic: 'right' })).toEqual(['right']);
    expect(await names({ topic: 'right', maxAgeMs: 10_000 })).toEqual(['right']);
    const [topic] = (await admin.topics.summarize({ sort: 'size', system: false })).items;
    const { sizeBytes } = await admin.topics.getStorage('even');
    expect(topic).toMatchObject({ name: 'even', queues: 2, messages: 8, sizeBytes, maxLag: 8 });
    expect(topic).toMatchObject({ consumerGroups: 1 });
    expect(await admin.cluster.stats()).toMatchObject({ topics: 3, consumerGroups: 3, lag: 19 });
    expect((await cluster.cli('group list --sort lag --limit 1')).stdout).toMatch(
      /^GROUP .*\neven .* 8 .*broker-a broker-b\n$/,
    );
  });

  test('are computed again unless the caller accepts their age', async () => {
    const lag = async (maxAgeMs: number): Promise<number> =>
      (await admin.cluster.stats({ maxAgeMs })).lag;
    const before = await lag(0);
    await cluster.remoting().send('left', 'body');
    expect(await lag(10_000)).toBe(before);
    expect(await lag(0)).toBe(before + 1);
  });

  test('name a broker group that is down, and a reset fails', async () => {
    const first = cluster.adminAt(cluster.node());
    await waitFor(
      async () => (await first.brokerGroups.list()).length === 2,
      'broker-a knows broker-b',
    );
    await cluster.node(0, 'broker-b').stop();
    const missing = [{ brokerGroup: 'broker-b' }];
    const { items, ...page } = await admin.consumerGroups.summarize();
    expect(page).toMatchObject({ missing });
    expect(items.map(({ lag, diagnosis }) => [lag, diagnosis.code])).toEqual([
      [4, expect.not.stringMatching('healthy')],
      [expect.any(Number), 'no-members'],
      [0, 'unknown'],
    ]);
    expect(await admin.topics.inspect('even')).toMatchObject({ summary: { messages: 4 }, missing });
    expect(await admin.cluster.stats()).toMatchObject({ missing });
    await expect(admin.topics.inspect('other')).rejects.toMatchObject({ code: 'HA_NOT_AVAILABLE' });
    for (const line of ['topic list', 'topic describe even', 'group list', 'group describe even'])
      expect(await cluster.cli(line)).toMatchObject({
        code: 1,
        stderr: expect.stringMatching(/incomplete.*broker-b/),
      });
    expect((await cluster.cli('consumer progress right')).code).toBe(1);
    const reset = { consumerGroup: 'even', topic: 'even', target: { kind: 'end' } } as const;
    await expect(admin.consumerGroups.resetOffsets(reset)).rejects.toThrow(/broker-b is down/);
    expect((await admin.consumerGroups.inspect('even')).summary.lag).toBe(4);
  });
});

test('lists and their totals have only what the user may list', async () => {
  const acl = ['Topic:mine', 'Group:mine'].map((resource) => ({
    resource,
    actions: ['All' as const],
  }));
  const cluster = await startCluster({ secure: true, groups: 2, users: [{ name: 'tenant', acl }] });
  const { topics, consumerGroups } = cluster.admin;
  for (const name of ['mine', 'other']) {
    await topics.create({ name, type: 'NORMAL', queues: 1, permission: 6 });
    await consumerGroups.create({ name, fifo: false, maxAttempts: 5 });
    await consumerGroups.resetOffsets({
      consumerGroup: name,
      topic: 'mine',
      target: { kind: 'end' },
    });
  }
  // The admin's call fills the cache that the next calls share.
  const cached = { maxAgeMs: 10_000, system: false };
  expect((await topics.summarize(cached)).items).toMatchObject([{ consumerGroups: 2 }, {}]);
  const tenant = cluster.as('tenant');
  expect(await tenant.topics.summarize(cached)).toMatchObject({
    items: [{ name: 'mine', consumerGroups: 1 }],
    total: 1,
  });
  expect(await tenant.consumerGroups.summarize(cached)).toMatchObject({
    items: [{ name: 'mine' }],
    total: 1,
  });
  await expect(tenant.consumerGroups.inspect('other')).rejects.toMatchObject({
    code: 'UNAUTHORIZED',
  });
});
