/* `raftmq quickstart` as a smoke test, and its producer and consumer, on two broker groups. */
import { afterAll, beforeAll, expect, test } from '@jest/globals';
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { waitFor } from '@raftmq/base/testing';
import { AdminClient, type TopicInfo } from '@raftmq/client';
import { DevCluster, RAFTMQ } from '@raftmq/simulator';

const ORDERS = { name: 'orders', type: 'NORMAL', queues: 8, permission: 6 } as const;
const READ_ONLY = 4;
let cluster: DevCluster;
let admin: AdminClient;

beforeAll(async () => {
  const set = ['autoCreateTopic=false', 'autoCreateGroup=false'];
  cluster = await DevCluster.start({ groups: 2, replicas: 1, set });
  admin = new AdminClient({ namesrv: cluster.ready().namesrv[0]! });
  await admin.topics.create(ORDERS);
  await admin.consumerGroups.create({ name: 'billing', fifo: false, maxAttempts: 17 });
});
afterAll(async () => {
  admin.close();
  await cluster.stop();
});

/** The topics with their numbers of messages, and the consumer groups with their offsets. */
async function contents(): Promise<unknown> {
  return [await admin.topics.list(), await admin.consumerGroups.list()];
}

/** Starts a smoke test that does not finish, and waits until it has stored a message. */
async function startEndless() {
  const args = ['quickstart', '--count', '1000000000', '--endpoints', cluster.endpoints];
  const child = spawn(process.execPath, [RAFTMQ, ...args], { stdio: 'ignore' });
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
    const output = await cluster.admin('quickstart', '--count', '100', ...flags);
    expect(output).toMatch(/^sent +100 messages.*\nreceived +100 messages/m);
    expect(await contents()).toEqual(before);
  },
);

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
  await cluster.admin('quickstart', 'producer', '--topic', 'orders', '--count', '1000');
  const flags = ['--topic', 'orders', '--group', 'billing', '--count', '400'];
  const output = await cluster.admin('quickstart', 'consumer', ...flags);
  expect(output).toContain('acknowledged 400 messages');
  const queues = (await admin.consumerGroups.describe('billing')).flatMap((one) => one.progress);
  expect(queues.reduce((total, { committedOffset }) => total + committedOffset, 0)).toBe(400);
  expect(queues.filter(({ inFlight }) => inFlight > 0)).toEqual([]);
});
