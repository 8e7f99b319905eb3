import { beforeAll, expect, test } from '@jest/globals';
import { waitFor } from '@raftmq/base/testing';
import {
  type AdminClient,
  type Producer,
  type SimpleConsumer,
  type TopicInfo,
} from '@raftmq/client';
import { startCluster, type Cluster } from '../../harness/index.js';
import { untilVerdict } from '../replication/recovery.js';

/* The commands of operators, against three replicas. */

let cluster: Cluster;
let admin: AdminClient;

beforeAll(async () => {
  // The doctor must not report the disk of the test machine.
  cluster = await startCluster({
    replicas: 3,
    settings: {
      diskWarnPercent: 99,
      diskRefusePercent: 99,
    },
  });
  admin = cluster.admin;
});

async function producerOf(name: string, type: TopicInfo['type'] = 'NORMAL'): Promise<Producer> {
  await cluster.createTopic(name, type, 3);
  return cluster.producer({
    topics: [name],
    checker: { check: () => 'unknown' },
  });
}

async function consumerOf(name: string, topic: string, filter = '*'): Promise<SimpleConsumer> {
  const endpoints = (await cluster.follower()).grpc;
  return cluster.simpleConsumer({
    endpoints,
    group: name,
    subscriptions: { [topic]: filter },
    awaitMs: 100,
  });
}

function untilFound(code: string | undefined): Promise<boolean> {
  return waitFor(
    async () => (await admin.cluster.diagnose({ consumers: true })).findings[0]?.code === code,
    `the doctor finds ${code ?? 'nothing'}`,
  );
}

test('client list shows SDK, filter and what is held, until it is acknowledged', async () => {
  const producer = await producerOf('held');
  await producer.send({ topic: 'held', body: 'm', tag: 'a' });
  await admin.consumerGroups.create({ name: 'ordered', fifo: true, maxAttempts: 3 });
  for (const name of ['workers', 'ordered']) {
    const consumer = await consumerOf(name, 'held', 'a');
    const message = await waitFor(async () => (await consumer.receive(1, 600_000))[0], 'a message');
    expect(await cluster.transcript(`client list --group ${name}`)).toMatch(
      /^0 CLIENT.*\n\S+ +SIMPLE_CONSUMER +grpc +RAFTMQ \S+ +127.0.0.1:\d+ +\w+ +held +1 +\S+s +TAG a\n$/,
    );
    await consumer.ack(message);
  }
  const found = await admin.clients.list({ topic: 'held' });
  expect(found.clients.map(({ topics }) => topics[0]!.held)).toEqual([0, 0, 0]);
  expect((await admin.clients.list({ limit: 1 })).more).toBe(true);
  await (await consumerOf('workers', 'held', 'b')).receive(1, 600_000);
  await untilFound('subscriptions-differ');
});

test('message trace distinguishes a dead letter from a consumed message', async () => {
  const { messageId } = await (await producerOf('traced')).send({ topic: 'traced', body: 'm' });
  await admin.consumerGroups.create({ name: 'bad', fifo: false, maxAttempts: 1 });
  const good = await consumerOf('good', 'traced');
  const bad = await consumerOf('bad', 'traced');
  await good.ack(await waitFor(async () => (await good.receive(1, 600_000))[0], 'a message'));
  await bad.changeInvisible(
    await waitFor(async () => (await bad.receive(1, 600_000))[0], 'a message'),
    10,
  );
  await waitFor(async () => {
    await bad.receive(1, 600_000);
    return (await admin.messages.findById(messageId)).messages.length === 2;
  }, 'a dead letter');
  expect(await cluster.transcript(`message trace ${messageId} --topic traced`)).toMatch(
    /\nbad +DEAD_LETTERED\ngood +CONSUMED\n/,
  );
});

test('an operator decides transactions, and the first decision stands', async () => {
  const producer = await producerOf('paid', 'TRANSACTION');
  const begin = async (body: string): Promise<string> =>
    (await producer.send({ topic: 'paid', body }, producer.beginTransaction())).messageId;
  const yes = await begin('yes');
  const no = await begin('no');
  for (let i = 0; i < 2; i++)
    expect(await cluster.transcript(`transaction commit ${yes}`)).toMatch(/^0 .* is committed/);
  expect(await cluster.transcript(`transaction rollback ${no} --yes`)).toMatch(
    /^0 .* is rolled-back/,
  );
  expect(await cluster.transcript(`transaction commit ${no}`)).toMatch(
    /^1 .*the first decision stands/,
  );
  const { messages } = await admin.messages.list({ topic: 'paid', start: { kind: 'newest' } });
  expect(messages.map(({ messageId }) => messageId)).toEqual([yes]);
});

test('a tail returns each message once, across a leader change and many pages', async () => {
  const producer = await producerOf('live');
  const bodies = Array.from({ length: 100 }, (_, i) => `m${i}`);
  for (const body of bodies.slice(0, 5)) await producer.send({ topic: 'live', body });
  const seen: string[] = [];
  const signal = AbortSignal.timeout(100_000);
  for await (const message of admin.messages.tail({
    topic: 'live',
    last: 2,
    maxBodyBytes: 9,
    signal,
  })) {
    if (seen.push(message.body.toString()) === 97) break;
    if (seen.length > 1) continue;
    await admin.brokerGroups.transferLeadership('broker-a');
    for (const body of bodies.slice(5)) await producer.send({ topic: 'live', body });
  }
  expect(seen).toEqual(bodies.slice(3));
  expect(await cluster.transcript('message tail --topic live --last 1 --count 1')).toMatch(
    /^0 \S+Z +broker-a\/\d\/\d+ .* m99\n$/,
  );
  expect(await cluster.transcript('message tail --topic none')).toMatch(/^1 .*TOPIC_NOT_FOUND/);
});

test('settings, limits and a purge reach a replica that was down, and survive its restart', async () => {
  const producer = await producerOf('cut');
  const send = (): Promise<unknown> => producer.send({ topic: 'cut', body: 'x'.repeat(10_000) });
  const kept = async (): Promise<number> =>
    (await admin.messages.list({ topic: 'cut', start: { kind: 'newest' } })).messages.length;
  for (let i = 0; i < 4; i++) await send();
  const offline = await cluster.follower();
  await offline.stop();
  expect(await cluster.transcript('config set maxQueryMessages 3')).toMatch(/^0 /);
  expect(await kept()).toBe(3);
  await expect(admin.settings.set('grpcPort', '1')).rejects.toThrow('only at startup');
  await expect(admin.settings.set('loglevel', 'info')).rejects.toThrow('"logLevel"');
  await expect(admin.settings.set('retentionMs', '1')).rejects.toThrow('between');
  await expect(admin.settings.set('diskRefusePercent', '80')).rejects.toThrow(
    'the other one first',
  );
  expect(await cluster.transcript('topic purge cut --before=')).toMatch(/^2 /);
  expect(await cluster.transcript('topic purge cut --yes')).toBe(
    '0 4 messages of topic cut are dropped\n',
  );
  expect(await cluster.transcript('topic retention cut --size 25')).toMatch(/^2 .*unit/);
  expect(await cluster.transcript('topic retention cut --size 25KiB --yes')).toMatch(
    /^0 topic cut has 0B .* 25KiB at most/,
  );
  for (let i = 0; i < 2; i++) await offline.restart();
  await waitFor(
    () =>
      admin.brokerGroups.transferLeadership('broker-a', { to: offline.id }).then(
        () => true,
        () => false,
      ),
    'it leads',
  );
  expect(await kept()).toBe(0);
  expect(await cluster.transcript('config list')).toMatch(/\nmaxQueryMessages +cluster +all +3\n/);
  expect(await cluster.transcript('config list --all')).not.toContain('maxCheckpointRows');
  expect(await cluster.transcript('config list --advanced')).toMatch(
    /\nmaxCheckpointRows \(advanced\) +default +all +16384\n/,
  );
  expect(await cluster.transcript('config unset maxQueryMessages')).toMatch(/^0 /);
  expect(
    (await admin.messages.list({ topic: 'live', start: { kind: 'newest' } })).messages,
  ).toHaveLength(64);
  for (let i = 0; i < 4; i++) await send();
  await waitFor(async () => (await kept()) === 2, 'the topic is within its size');
  await cluster.converged();
});

test('doctor reports each stage as all replicas stop', async () => {
  await untilFound(undefined);
  expect(await cluster.transcript('doctor')).toMatch(
    /^0 all is well: 1 broker group, 3 replicas\n/,
  );
  const first = await cluster.leader();
  await first.stop();
  const second = await cluster.leader();
  const lines = (await cluster.transcript('doctor')).trim().split('\n');
  expect(lines[0]).toMatch(
    `3 ATTENTION: [replica-down] broker-a replica ${first.id}: the replica does not respond`,
  );
  expect(lines.at(-1)).toMatch(
    new RegExp(
      `Z broker-a: replica ${second.id} leads .*: replica ${first.id} transferred leadership`,
    ),
  );
  await (await cluster.follower()).stop();
  await untilVerdict(cluster, 'wait');
  expect(await cluster.transcript('doctor')).toMatch(
    /^1 FAILING: the cluster is down. \[group-down\] broker-a: .*1 of 3 replicas respond.* To do: start members \d, \d, /,
  );
  await second.stop();
  expect(await cluster.transcript('doctor --json')).toMatch(
    /^1 {"verdict":"failing".*"unreachable"/,
  );
});
