/* Every attribute of a topic and a consumer group survives each kind of copy, and ends with its owner. */
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { beforeAll, describe, expect, test } from '@jest/globals';
import { type ConsumerGroupInfo, type TopicInfo } from '@raftmq/client';
import { groupOptions, topicAttributes, topicLimits } from '@raftmq/protocol';
import {
  createCluster,
  startCluster,
  temporaryDirectory,
  type Cluster,
} from '../../harness/index.js';

// `Required` makes the compiler ask for a value of each new attribute. The first test checks that it
// is not the default.
const TOPIC: Required<TopicInfo> = {
  name: 'orders',
  type: 'FIFO',
  queues: 3,
  permission: 4,
  minReadQueues: 5,
  retentionMs: 86_400_000,
  retentionBytes: 1024 ** 3,
  order: true,
  liteExpirationMinutes: 90,
};

const GROUP: Required<ConsumerGroupInfo> = {
  name: 'billing',
  fifo: true,
  maxAttempts: 3,
  retryPolicy: { kind: 'exponential', initialMs: 1_000, maxMs: 60_000, multiplier: 1.5 },
  consumeFrom: { kind: 'timestamp', timestampMs: Date.UTC(2026, 0, 31) },
  consumeEnabled: false,
  liteWildcard: true,
  consumeFromMinEnable: false,
  consumeBroadcastEnable: false,
  retryQueueNums: 2,
  whichBrokerWhenConsumeSlowly: 2,
  liteBindTopic: 'sessions',
  liteExclusive: true,
  priorityFactor: 40,
};

/** The definitions at each broker group that has the topic, and that of the consumer group. */
async function definitions({ admin }: Cluster, name = TOPIC.name): Promise<object> {
  const topics = (await admin.topics.describe(name)).map(({ topic }) => topic);
  return { topics, groups: await admin.consumerGroups.configs(GROUP.name) };
}

async function define(cluster: Cluster): Promise<Cluster> {
  await cluster.admin.topics.create({ ...TOPIC, permission: 6 });
  await (await cluster.producer()).send({ topic: TOPIC.name, body: 'paid', messageGroup: 'a' });
  await cluster.admin.topics.createOrUpdate(TOPIC);
  await cluster.admin.consumerGroups.create(GROUP);
  return cluster;
}

/** Creates the topic and the consumer group with nothing but their names. */
async function declareNames(
  cluster: Cluster,
): Promise<{ topic: TopicInfo; group: ConsumerGroupInfo }> {
  const file = join(temporaryDirectory(), 'names.yaml');
  writeFileSync(
    file,
    `topics: [{ name: ${TOPIC.name} }]\nconsumerGroups: [{ name: ${GROUP.name} }]\n`,
  );
  await cluster.run('apply', '-f', file);
  const [status] = await cluster.admin.topics.describe(TOPIC.name);
  const [group] = await cluster.admin.consumerGroups.configs(GROUP.name);
  return { topic: status!.topic, group: group! };
}

describe('with one broker group', () => {
  const ALL = { topics: [TOPIC], groups: [GROUP] };
  let source: Cluster;
  let backup: string;

  beforeAll(async () => {
    source = await define(await startCluster());
    backup = temporaryDirectory();
    await source.run('backup', '--to', backup);
  });

  test('the broker returns each attribute, and none has its default', async () => {
    expect(await definitions(source)).toEqual(ALL);
    const defaults = await declareNames(await startCluster());
    const same = (given: object, initial: object): string[] =>
      Object.keys(given).filter((name) => {
        const [value, other] = [given, initial].map((one) => JSON.stringify(one[name as never]));
        return value === other;
      });
    expect([same(TOPIC, defaults.topic), same(GROUP, defaults.group)]).toEqual([
      ['name'],
      ['name'],
    ]);
  });

  test('a restored broker group has them', async () => {
    const restored = await createCluster();
    await restored.run('restore', '--from', backup, '--data-dir', restored.node().dataDir);
    expect(await definitions(await restored.start())).toEqual(ALL);
  });

  test('a restored topic has them', async () => {
    await source.run('restore', 'topic', TOPIC.name, '--from', backup, '--as', 'restored');
    expect(await definitions(source, 'restored')).toEqual({
      ...ALL,
      topics: [{ ...TOPIC, name: 'restored' }],
    });
  });

  test('an export has them, and applying it again changes nothing', async () => {
    const file = join(temporaryDirectory(), 'resources.yaml');
    writeFileSync(file, await source.run('export'));
    const target = await startCluster();
    await target.run('apply', '-f', file);
    expect(await definitions(target)).toEqual(ALL);
    expect(await target.run('apply', '-f', file, '--dry-run')).toContain(
      '0 to create, 0 to update',
    );
  });

  test('a standby has them, except the permission and the start position, and follows their changes', async () => {
    const active = await define(await startCluster());
    const standby = await startCluster();
    const mirror = (): Promise<string> =>
      active.run(
        'mirror',
        '--from',
        active.node().grpc,
        '--to',
        standby.node().grpc,
        '--until-caught-up',
      );
    await mirror();
    const { consumeFrom: _, ...group } = GROUP;
    expect(await definitions(standby)).toEqual({
      topics: [{ ...TOPIC, permission: 6 }],
      groups: [group],
    });

    const topic = { name: TOPIC.name, type: TOPIC.type, queues: 6, permission: 6 };
    await active.admin.topics.createOrUpdate({ ...topic, ...topicAttributes.defaults });
    await active.admin.consumerGroups.createOrUpdate({
      ...groupOptions.defaults,
      name: GROUP.name,
      fifo: true,
      maxAttempts: 3,
    });
    await mirror();
    expect(await definitions(standby)).toEqual(await definitions(active));
    expect(await definitions(active)).toMatchObject({ topics: [topic] });
  });

  test('a request keeps the attributes that the commands have no option for', async () => {
    const { name, type, queues, permission } = TOPIC;
    await source.admin.topics.createOrUpdate({ name, type, queues, permission });
    const options = new Set<string>(groupOptions.names);
    const group = Object.fromEntries(
      Object.entries(GROUP).filter(([field]) => !options.has(field)),
    );
    await source.admin.consumerGroups.createOrUpdate(group as unknown as ConsumerGroupInfo);
    expect(await definitions(source)).toEqual(ALL);
  });

  test.each([{ liteExpirationMinutes: -2 }, { retentionMs: -1 }, { minReadQueues: 2 }])(
    'an invalid attribute changes nothing: %j',
    async (invalid) => {
      const change = source.admin.topics.createOrUpdate({
        ...TOPIC,
        permission: 6,
        order: false,
        ...invalid,
      });
      await expect(change).rejects.toMatchObject({ code: 'BAD_REQUEST' });
      expect(await definitions(source)).toEqual(ALL);
    },
  );
});

test('a broker group that joins has them, and keeps them when the first one leaves', async () => {
  const cluster = await define(await startCluster({ nameserver: true }));
  await cluster.addGroup('broker-b');
  await cluster.run('cluster', 'join', 'broker-b');
  expect(await definitions(cluster)).toEqual({ topics: [TOPIC, TOPIC], groups: [GROUP] });

  await cluster.run(
    'cluster',
    'decommission',
    'broker-a',
    '--linger',
    '0',
    '--abandon',
    'unread',
    '--abandon',
    'backlog',
    '--yes',
  );
  await cluster.node().stop();
  await cluster.eventually(
    'only broker-b is left',
    async () => (await cluster.admin.brokerGroups.list()).length === 1,
  );
  expect(await definitions(cluster)).toEqual({ topics: [TOPIC], groups: [GROUP] });
});

test.each([1, 2])(
  'none of them returns after a deletion and recreation, with %d broker groups',
  async (groups) => {
    const cluster = await startCluster({ groups });
    const remove = async (): Promise<void> => {
      await cluster.admin.consumerGroups.delete(GROUP.name);
      await cluster.admin.topics.delete(TOPIC.name);
    };
    await declareNames(cluster);
    const defaults = await definitions(cluster);
    await remove();

    await define(cluster);
    await remove();
    await declareNames(cluster);
    expect(await definitions(cluster)).toEqual(defaults);
  },
);

test('a definition cannot be used to get around a permission', async () => {
  const cluster = await startCluster({ secure: true });
  const acl = [
    { resource: 'Topic:orders', actions: ['Create'], decision: 'Allow', sourceIps: [] },
    { resource: 'Group:billing', actions: ['Update'], decision: 'Allow', sourceIps: [] },
  ] as const;
  await cluster.addUser({ name: 'creator', acl });
  const { topics, consumerGroups } = cluster.as('creator');
  const refused = { code: 'UNAUTHORIZED' };
  await expect(topics.create(TOPIC)).rejects.toMatchObject(refused);
  await expect(consumerGroups.create(GROUP)).rejects.toMatchObject(refused);
  expect(await cluster.admin.topics.describe(TOPIC.name)).toEqual([]);
  expect(await cluster.admin.consumerGroups.configs()).toEqual([]);

  await topics.create({ ...TOPIC, ...topicLimits.defaults });
  await consumerGroups.create({ ...GROUP, liteBindTopic: '' });
  // Values that an administrator has set may be passed on unchanged.
  await cluster.admin.topics.createOrUpdate(TOPIC);
  await cluster.admin.consumerGroups.createOrUpdate(GROUP);
  await topics.createOrUpdate(TOPIC);
  await consumerGroups.createOrUpdate(GROUP);
});
