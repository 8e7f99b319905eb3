import { spawn } from 'node:child_process';
import { afterAll, beforeAll, expect, test } from '@jest/globals';
import { waitFor } from '@raftmq/base/testing';
import { AdminClient, type MessageView, Producer, SimpleConsumer } from '@raftmq/client';
import { DevCluster, RAFTMQ, raftmq } from '@raftmq/simulator';

/* Two clusters of different shapes. Each topic is read by a consumer group of its name. */

const TYPES = {
  plain: 'NORMAL',
  orders: 'FIFO',
  later: 'DELAY',
  paid: 'TRANSACTION',
  urgent: 'PRIORITY',
} as const;
let active: DevCluster;
let standby: DevCluster;
let admin: AdminClient;
let producer: Producer;

beforeAll(async () => {
  [active, standby] = await Promise.all([
    DevCluster.start({ replicas: 1 }),
    DevCluster.start({ groups: 2, replicas: 1 }),
  ]);
  admin = new AdminClient({ endpoints: active.endpoints });
  for (const [name, type] of Object.entries(TYPES)) {
    await admin.topics.create({ name, type, queues: 2, permission: 6 });
    await admin.consumerGroups.create({ name, fifo: type === 'FIFO', maxAttempts: 5 });
  }
  producer = new Producer({ endpoints: active.endpoints, checker: { check: () => 'unknown' } });
  await producer.start();
}, 120_000);
afterAll(async () => {
  admin.close();
  await producer.close();
  await Promise.all([active.stop(), standby.stop()]);
}, 60_000);

/** One broker of each side is enough. */
function command(from: DevCluster, to: DevCluster, ...flags: string[]): string[] {
  return [
    'mirror',
    '--from',
    from.endpointOf(0),
    '--to',
    to.endpointOf(0),
    '--interval',
    '1',
    ...flags,
  ];
}

function range(from: number, end: number): number[] {
  return Array.from({ length: end - from }, (_, i) => from + i);
}

function send(numbers: readonly number[]): Promise<unknown> {
  return Promise.all(
    numbers.flatMap((n) => [
      producer.send({ topic: 'plain', body: `${n}` }),
      producer.send({ topic: 'orders', body: `${n}`, messageGroup: `g${n % 8}` }),
    ]),
  );
}

/** All that is there for the group, which is at least `count`. */
async function consume(
  { endpoints }: DevCluster,
  name: string,
  count: number,
): Promise<MessageView[]> {
  const consumer = new SimpleConsumer({
    endpoints,
    group: name,
    subscriptions: { [name]: '*' },
    awaitMs: 0,
  });
  await consumer.start();
  const all: MessageView[] = [];
  let empty = 0;
  await waitFor(async () => {
    const messages = await consumer.receive(32, 60_000);
    for (const message of messages) await consumer.ack(message);
    empty = messages.length === 0 ? empty + 1 : 0;
    return all.push(...messages) >= count && empty >= 4;
  }, `${count} messages of ${name}`).finally(() => consumer.close());
  return all;
}

test('consumers go on at the standby where they were, although the mirror and a broker were killed', async () => {
  await send(range(0, 50));
  const content = { tag: 'a', keys: ['k1', 'k2'] };
  const { messageId } = await producer.send({
    topic: 'later',
    body: 'due',
    delayMs: 100,
    properties: { colour: 'red' },
    ...content,
  });
  await producer.send({ topic: 'urgent', body: 'now', priority: 1 });
  for (const body of ['commit', 'rollback'] as const) {
    const transaction = producer.beginTransaction();
    await producer.send({ topic: 'paid', body }, transaction);
    await transaction[body]();
  }
  for (const name of ['plain', 'orders']) await consume(active, name, 50);
  // Half of the consumed messages are stored in a queue that no longer exists.
  await admin.topics.createOrUpdate({ name: 'orders', type: 'FIFO', queues: 1, permission: 6 });

  const child = spawn(process.execPath, [RAFTMQ, ...command(active, standby)]);
  let said = '';
  child.stdout.on('data', (data: Buffer) => (said += data.toString()));
  try {
    await waitFor(() => said.includes('copied 103, lag 0'), 'the backlog is copied');
    // It dies with batches in its hands of which one broker group has stored its part.
    await standby.whileDown(standby.brokers()[1]!, async () => {
      await send(range(50, 150));
      await waitFor(
        () => /lag [1-9].*does not take messages of plain/.test(said),
        'it shows lag and reason',
      );
      child.kill('SIGKILL');
    });
  } finally {
    child.kill('SIGKILL');
  }
  await producer.send({ topic: 'fresh', body: 'new' });
  expect(await raftmq(command(active, standby, '--until-caught-up'))).toMatchObject({ code: 0 });

  const numbers = async (name: string): Promise<number[]> =>
    (await consume(standby, name, 100)).map(({ body }) => Number(body.toString()));
  const byGroup = (a: number, b: number): number => (a % 8) - (b % 8);
  expect((await numbers('plain')).sort((a, b) => a - b)).toEqual(range(50, 150));
  expect((await numbers('orders')).sort(byGroup)).toEqual(range(50, 150).sort(byGroup));
  const [due] = await consume(standby, 'later', 1);
  expect(due).toMatchObject({ messageId, ...content });
  expect(due!.properties.get('colour')).toBe('red');
  expect((await consume(standby, 'paid', 1)).map(({ body }) => body.toString())).toEqual([
    'commit',
  ]);
  expect(await consume(standby, 'urgent', 1)).toMatchObject([{ queueId: 1 }]);
  expect(await consume(standby, 'fresh', 1)).toHaveLength(1);

  // The way back carries only what is new.
  await standby.admin('message', 'send', '--topic', 'plain', '--body', 'back');
  const back = await raftmq(command(standby, active, '--topic', 'plain', '--until-caught-up'));
  expect(back.stdout).toContain('topics 1, copied 1, lag 0');
}, 300_000);

test('a cluster is not mirrored into itself', async () => {
  expect((await raftmq(command(active, active))).stderr).toContain('a mirror needs two clusters');
});
