/* Gives both broker groups some of everything. The message `TOPIC-a` is on broker-a, `TOPIC-b` on broker-b. */
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { RejectedMessage } from '@raftmq/client';
import { type Cluster, credentialsOf, startCluster } from '../../../harness/index.js';
import { heartbeatOf, sendFields } from '../../../harness/remoting-client.js';

const HOUR_MS = 3_600_000;
const TOPICS = [
  ['NORMAL', 'orders', 'jobs', 'traffic', 'limited', 'resized', 'old-topic'],
  ['TRANSACTION', 'payments', 'refunds', 'parked'],
  ['DELAY', 'reminders'],
  ['LITE', 'sessions'],
] as const;
const GROUPS = ['billing', 'workers', 'traffic', 'old-group'];

/** The names of all topics and consumer groups. */
export const NAMES = [...TOPICS.flatMap(([, ...names]) => names), 'only-on-b', ...GROUPS];

export async function startSeededCluster(): Promise<Cluster> {
  const cluster = await startCluster({
    groups: 2,
    secure: true,
    users: [
      { name: 'alice', acl: [{ resource: 'Topic:revoked', actions: ['Pub'] }] },
      { name: 'bob', enabled: false },
      { name: 'old-user' },
    ],
    settings: {
      transactionCheckFirstMs: 100,
      transactionCheckIntervalMs: 100,
      transactionCheckMax: 1,
    },
  });
  await createResources(cluster);
  for (const side of ['a', 'b']) await sendTo(cluster, side);
  await runClients(cluster);
  const write = (name: string, text: string) => writeFileSync(join(cluster.directory, name), text);
  write('resources.yaml', 'topics: [{ name: only-on-b }]');
  write('plain_acl.yml', 'accounts: [{ accessKey: imported, secretKey: dummy-password }]');
  return cluster;
}

async function createResources(cluster: Cluster): Promise<void> {
  const { topics, consumerGroups, settings, quotas } = cluster.admin;
  await Promise.all(
    TOPICS.flatMap(([type, ...names]) => names.map((name) => cluster.createTopic(name, type))),
  );
  await topics.create(
    { name: 'only-on-b', type: 'DELAY', queues: 1, permission: 6 },
    { brokerGroup: 'broker-b' },
  );
  for (const name of GROUPS) await consumerGroups.create({ name, fifo: false, maxAttempts: 1 });
  await settings.set('retentionMs', '24h');
  for (const name of ['limited', 'old-quota'])
    await quotas.set('topic', name, { sendMessagesPerSecond: 1 });
  await shareMetadata(cluster, 'broker-b');
}

/** Waits until the other broker group has the metadata of this one, as a change of a user does. */
export async function shareMetadata(cluster: Cluster, from: string): Promise<void> {
  const { access } = cluster.as('admin', cluster.node(0, from).grpc);
  let attempt = 0;
  await cluster.eventually(`the metadata of ${from} is shared`, async () => {
    const name = `marker-${from}-${attempt++}`;
    const { warnings } = await access.createUser({ name, password: credentialsOf(name).secretKey });
    await cluster.waitForLogin(name);
    return warnings.length === 0;
  });
}

async function sendTo(cluster: Cluster, side: string): Promise<void> {
  const node = cluster.node(0, `broker-${side}`);
  const client = cluster.remoting(node);
  const send = (topic: string, properties = {}, header = {}) =>
    client.send(topic, `body-${side}`, { UNIQ_KEY: `${topic}-${side}`, ...properties }, header);
  await send('orders', { KEYS: 'key', TAGS: 'tag' });
  await send('jobs');
  await send('reminders', { TIMER_DELIVER_MS: Date.now() + HOUR_MS });
  for (const topic of ['payments', 'refunds'])
    await send(topic, { TRAN_MSG: true, PGROUP: 'senders' }, { f: 4 });
  await client.ok('HEART_BEAT', {}, heartbeatOf(`client-${side}`, 'traffic'));
  const request = ['SEND_MESSAGE_V2', sendFields('limited'), Buffer.from('x')] as const;
  await cluster.eventually(
    'the quota refuses a send',
    async () => (await client.call(...request)).code !== 0,
  );
  await cluster.remoting(node, credentialsOf(`intruder-${side}`)).call(...request);
}

async function runClients(cluster: Cluster): Promise<void> {
  const { admin } = cluster;
  const producer = await cluster.producer({
    topics: ['parked'],
    checker: { check: () => 'unknown' },
  });
  // A producer uses the queues in turn.
  for (const body of cluster.groups)
    await producer.send({ topic: 'parked', body }, producer.beginTransaction());
  let sessions = 0;
  await cluster.eventually('both broker groups have a lite topic', async () => {
    await producer.send({ topic: 'sessions', liteTopic: `session-${sessions++}`, body: 'x' });
    const { liteTopics } = await admin.liteTopics.list({ topic: 'sessions' });
    return new Set(liteTopics.map(({ brokerGroup }) => brokerGroup)).size === 2;
  });
  const billing = await cluster.simpleConsumer({
    group: 'billing',
    subscriptions: { orders: '*' },
    awaitMs: 0,
  });
  let inFlight = 0;
  await cluster.eventually(
    'both orders are in flight',
    async () => (inFlight += (await billing.receive(2, HOUR_MS)).length) === 2,
  );
  await cluster.pushConsumer({
    group: 'workers',
    subscriptions: { jobs: '*' },
    listener: async ({ topic }) => {
      if (topic === 'jobs') throw new RejectedMessage('invalid');
    },
  });
  await cluster.eventually(
    'both jobs are dead letters',
    async () => (await admin.deadLetters.counts()).groups[0]?.waiting === 2,
  );
  await cluster.eventually('two transactions are parked', async () => {
    const list = await cluster.run('transaction', 'list', '--topic', 'parked', '--state', 'parked');
    return list.match(/parked +parked/g)?.length === 2;
  });
}
