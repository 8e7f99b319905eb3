import { spawn } from 'node:child_process';
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { beforeAll, expect, test } from '@jest/globals';
import { waitFor } from '@raftmq/base/testing';
import { type AdminClient, type MessageView, type Producer } from '@raftmq/client';
import { CHECKOUT } from '../../checkout.js';
import {
  autoClose,
  onCleanup,
  RAFTMQ,
  raftmqInProcess,
  reservePorts,
  startCluster,
  type Cluster,
} from '../../harness/index.js';

/* Two clusters of different shapes. Each topic is read by a consumer group of its name. */

const TYPES = {
  plain: 'NORMAL',
  orders: 'FIFO',
  later: 'DELAY',
  paid: 'TRANSACTION',
  urgent: 'PRIORITY',
} as const;
const ALERTS = join(CHECKOUT, 'deploy', 'prometheus', 'alerts.yml');
let active: Cluster;
let standby: Cluster;
let admin: AdminClient;
let producer: Producer;

beforeAll(async () => {
  [active, standby] = await Promise.all([
    startCluster({ nameserver: true, settings: { autoCreateTopic: true } }),
    startCluster({ dev: true, groups: 2, replicas: 1 }),
  ]);
  admin = active.admin;
  for (const [name, type] of Object.entries(TYPES)) {
    await admin.topics.create({ name, type, queues: 2, permission: 6 });
    await admin.consumerGroups.create({ name, fifo: type === 'FIFO', maxAttempts: 5 });
  }
  producer = await active.producer({ checker: { check: () => 'unknown' } });
});

/** One broker of each side is enough. */
function command(from: Cluster, to: Cluster, ...flags: string[]): string[] {
  return [
    'mirror',
    '--from',
    from.node(0).grpc,
    '--to',
    to.node(0).grpc,
    '--interval',
    '1',
    ...flags,
  ];
}

/** Runs a command at the first broker group, because others may not have joined, or have left. */
function run(cluster: Cluster, ...args: string[]): Promise<string> {
  return cluster.run(...args, '--endpoints', cluster.node().grpc);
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
async function consume(cluster: Cluster, name: string, count: number): Promise<MessageView[]> {
  const consumer = await cluster.simpleConsumer({
    group: name,
    subscriptions: { [name]: '*' },
    awaitMs: 0,
  });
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

test('consumers resume at their offsets at the standby, although the mirror and a broker were killed', async () => {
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
  onCleanup(() => child.kill('SIGKILL'));
  let output = '';
  child.stdout.on('data', (data: Buffer) => (output += data.toString()));
  await waitFor(() => output.includes('copied 103, lag 0'), 'the backlog is copied');
  await standby.brokers()[1]!.whileDown(async () => {
    await send(range(50, 150));
    await waitFor(
      () => output.includes('broker group broker-b of the standby is down'),
      'it shows the reason',
    );
    child.kill('SIGKILL');
  });
  await producer.send({ topic: 'fresh', body: 'new' });
  expect(await raftmqInProcess(command(active, standby, '--until-caught-up'))).toEqual({
    code: 0,
    stdout: expect.stringMatching(/lag 0\n$/),
    stderr: '',
  });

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
  await standby.run('message', 'send', '--topic', 'plain', '--body', 'back');
  const back = await raftmqInProcess(
    command(standby, active, '--topic', 'plain', '--until-caught-up'),
  );
  expect(back.stdout).toContain('topics 1, copied 1, lag 0');
});

test('a cluster is not mirrored into itself', async () => {
  expect((await raftmqInProcess(command(active, active))).stderr).toContain(
    'a mirror needs two clusters',
  );
});

test('a gap is an exit code and a metric, and never lag 0', async () => {
  const mirror = (...flags: string[]): string[] =>
    command(active, standby, '--topic', 'gappy', ...flags);
  await admin.topics.create({ name: 'gappy', type: 'NORMAL', queues: 1, permission: 6 });
  await producer.send({ topic: 'gappy', body: 'lost' });
  await admin.topics.purge('gappy');
  const { code, stdout } = await raftmqInProcess(mirror('--until-caught-up'));
  expect(stdout).toMatch(/lag 1 [^]*gap in topic gappy.*--accept-loss gappy/);
  expect([code, stdout.includes('lag 0')]).toEqual([1, false]);

  const { metrics: port } = autoClose(await reservePorts());
  const child = spawn(process.execPath, [RAFTMQ, ...mirror('--metrics-port', `${port}`)]);
  onCleanup(() => child.kill('SIGKILL'));
  const get = (path: string): Promise<string> =>
    fetch(`http://127.0.0.1:${port}${path}`).then((response) => response.text(), String);
  const line = 'raftmq_mirror_lost_messages{topic="gappy"} 1\n';
  await waitFor(async () => (await get('/metrics')).includes(line), 'the metric shows the gap');
  expect(await get('/readyz')).toMatch(/"ready":false.*see the output of the mirror/);
  const metrics = await get('/metrics');
  const watched = readFileSync(ALERTS, 'utf8').match(/raftmq_mirror_\w+/g)!;
  expect(watched.filter((name) => !metrics.includes(`# TYPE ${name} `))).toEqual([]);
  expect(
    await raftmqInProcess(mirror('--until-caught-up', '--accept-loss', 'gappy')),
  ).toMatchObject({
    code: 0,
  });
});

test('broker groups join both clusters and one is decommissioned, without loss or reordering', async () => {
  const [from, to] = await Promise.all([
    startCluster({ nameserver: true, settings: { autoCreateTopic: true } }),
    startCluster({ nameserver: true, settings: { autoCreateTopic: true } }),
  ]);
  await run(from, 'topic', 'create', 'orders', '--type', 'FIFO', '--queues', '2');
  await run(from, 'group', 'create', 'orders', '--fifo');
  const sendStep = async (cluster: Cluster, step: number): Promise<void> => {
    const sender = await cluster.producer({ endpoints: cluster.node().grpc });
    const sends = range(16 * step, 16 * step + 16).map((n) =>
      sender.send({ topic: 'orders', body: `${n}`, messageGroup: `g${n % 16}` }),
    );
    await Promise.all(sends).finally(() => sender.close());
  };
  const catchUp = (...flags: string[]) =>
    raftmqInProcess(command(from, to, '--until-caught-up', ...flags));
  await sendStep(from, 0);
  expect(await catchUp()).toMatchObject({ code: 0 });

  // While the mirror is stopped, message groups move to a new broker group and back.
  await sendStep(from, 1);
  const [[added]] = await Promise.all([from.addGroup('broker-b'), to.addGroup('broker-z')]);
  await Promise.all([
    run(from, 'cluster', 'join', 'broker-b'),
    run(to, 'cluster', 'join', 'broker-z'),
  ]);
  await sendStep(from, 2);
  const decommission = (...flags: string[]): Promise<string> =>
    run(from, 'cluster', 'decommission', 'broker-b', '--linger', '0', ...flags);
  await waitFor(
    () =>
      decommission('--timeout', '1').then(
        () => false,
        ({ message }: Error) => message.includes('raftmq-mirror-standby'),
      ),
    'the decommission waits for the mirror',
  );
  await sendStep(from, 3);
  expect(await catchUp()).toMatchObject({ code: 0 });
  // A copy at the standby is no reason to drop a message that nothing here has consumed.
  await expect(decommission('--timeout', '1')).rejects.toThrow('has no consumer group');
  await decommission('--yes', '--abandon', 'unread');
  await added!.stop();
  expect(await catchUp()).toMatchObject({ code: 0 });

  await sendStep(to, 4);
  const numbers = (await consume(to, 'orders', 80)).map(({ body }) => Number(body.toString()));
  const byGroup = (a: number, b: number): number => (a % 16) - (b % 16);
  expect(numbers.sort(byGroup)).toEqual(range(0, 80).sort(byGroup));

  // A broker group that leaves behind the mirror's back is an error.
  const [third] = await from.addGroup('broker-c');
  await run(from, 'cluster', 'join', 'broker-c');
  expect(await catchUp()).toMatchObject({ code: 0 });
  await sendStep(from, 5);
  await run(
    from,
    'cluster',
    'decommission',
    'broker-c',
    '--linger',
    '0',
    '--yes',
    '--abandon',
    'backlog',
    '--abandon',
    'unread',
  );
  await third!.stop();
  const { code, stdout } = await catchUp();
  expect([code, stdout]).toEqual([
    1,
    expect.stringContaining('broker group broker-c is no longer'),
  ]);
  expect(await catchUp('--accept-loss', 'orders')).toMatchObject({ code: 0 });
});
