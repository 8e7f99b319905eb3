/* `raftmq quickstart` as a smoke test, and its producer and consumer, on two broker groups. */
import { beforeAll, expect, test } from '@jest/globals';
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { waitFor } from '@raftmq/base/testing';
import { type AdminClient, type TopicInfo } from '@raftmq/client';
import { onCleanup, RAFTMQ, startCluster, type Cluster } from '../../harness/index.js';

const ORDERS = { name: 'orders', type: 'NORMAL', queues: 8, permission: 6 } as const;
const READ_ONLY = 4;
let cluster: Cluster;
let admin: AdminClient;

beforeAll(async () => {
  cluster = await startCluster({ groups: 2, settings: { autoCreateGroup: false } });
  admin = cluster.admin;
  await admin.topics.create(ORDERS);
  await admin.consumerGroups.create({ name: 'billing', fifo: false, maxAttempts: 17 });
});

/** The topics with their numbers of messages, and the consumer groups with their offsets. */
async function contents(): Promise<unknown> {
  return [await admin.topics.list(), await admin.consumerGroups.list()];
}

/** Starts a smoke test that does not finish, and waits until it has stored a message. */
async function startEndless() {
  const args = ['quickstart', '--count', '1000000000', '--endpoints', cluster.endpoints];
  const child = spawn(process.execPath, [RAFTMQ, ...args], { stdio: 'ignore' });
  onCleanup(() => child.kill('SIGKILL'));
  const exited = once(child, 'exit').then(([code]) => code as number | null);
  const topic = await waitFor<TopicInfo>(async () => {
    if (child.exitCode !== null) throw new Error('the smoke test exited before it sent a message');
    return (await admin.topics.list()).find(
      ({ topic, queues }) => topic.name !== ORDERS.name && queues.some((one) => one.maxOffset > 0),
    )?.topic;
  }, 'the smoke test sends');
  return { child, exited, topic };
}

test.each([[[]], [['--topic', 'orders', '--group', 'billing']]])(
  'the smoke test changes no topic and no consumer group: %j',
  async (flags: string[]) => {
    const before = await contents();
    const output = await cluster.run('quickstart', '--count', '100', ...flags);
    expect(output).toMatch(/^sent +100 messages.*\nreceived +100 messages/m);
    expect(await contents()).toEqual(before);
  },
);

test('the smoke test finds the brokers with --namesrv', async () => {
  const output = await cluster.run('quickstart', '--count=1', '--namesrv', cluster.nameserver.grpc);
  expect(output).toMatch(/^received +1 message/m);
});

test('the smoke test cleans up after Ctrl-C', async () => {
  const before = await contents();
  const { child, exited } = await startEndless();
  child.kill('SIGINT');
  expect(await exited).toBe(1);
  expect(await contents()).toEqual(before);
});

test('the smoke test cleans up after a failure', async () => {
  const before = await contents();
  const { exited, topic } = await startEndless();
  await admin.topics.createOrUpdate({ ...topic, permission: READ_ONLY });
  expect(await exited).toBe(1);
  expect(await contents()).toEqual(before);
});

test('the consumer acknowledges exactly --count messages, and holds no others', async () => {
  await cluster.run('quickstart', 'producer', '--topic', 'orders', '--count', '1000');
  const flags = ['--topic', 'orders', '--group', 'billing', '--count', '400'];
  const output = await cluster.run('quickstart', 'consumer', ...flags);
  expect(output).toContain('acknowledged 400 messages');
  const queues = (await admin.consumerGroups.describe('billing')).flatMap((one) => one.progress);
  expect(queues.reduce((total, { committedOffset }) => total + committedOffset, 0)).toBe(400);
  expect(queues.filter(({ inFlight }) => inFlight > 0)).toEqual([]);
});
