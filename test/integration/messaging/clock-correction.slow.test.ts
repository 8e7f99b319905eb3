/* A clock correction survives every recovery, and group time never leaves its broker group (ADR 0104). */
import { cpSync, readFileSync, renameSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import { describe, expect, test } from '@jest/globals';
import { Mirror } from '@raftmq/cli';
import { messagesIn } from '@raftmq/protocol';
import { archiveLog } from '../../harness/archive-log.js';
import {
  raftmqInProcess,
  startCluster,
  temporaryDirectory,
  type Cluster,
  type ClusterNode,
} from '../../harness/index.js';
import { expectHoursFromNow, HOUR_MS, TOLERANCE_MS, wrongClock } from './wrong-clock.js';

const remove = (path: string): void => rmSync(path, { recursive: true, force: true });

/** Before the correction, it delays a message, leases one, and gives one a time to live: each of an hour. */
async function corrected(
  hours: number,
  options: Parameters<typeof startCluster>[0] = {},
): Promise<Cluster> {
  const clock = wrongClock(hours);
  const cluster = await startCluster({ ...options, inject: { clock } });
  clock.errorMs = 0;
  await cluster.createTopic('orders');
  await cluster.createTopic('later', 'DELAY');
  await cluster.createTopic('probe');
  const producer = await cluster.producer();
  await producer.send({ topic: 'later', body: 'delayed', delayMs: HOUR_MS });
  await producer.send({ topic: 'orders', body: 'before', ttlMs: HOUR_MS });
  await producer.close();
  expect(await receive(cluster)).toEqual(['before']);
  await cluster.run('cluster', 'correct-clock', '--yes');
  return cluster;
}

async function receive(cluster: Cluster): Promise<string[]> {
  const consumer = await cluster.simpleConsumer({
    group: 'billing',
    subscriptions: { orders: '*' },
    awaitMs: 0,
  });
  const messages = await consumer.receive(8, HOUR_MS).finally(() => consumer.close());
  return messages.map(({ body }) => body.toString());
}

async function expectDue(cluster: Cluster, topic: string, hours: number): Promise<void> {
  const { messages } = await cluster.admin.delayedMessages.list({ topic });
  expect(messages).toHaveLength(1);
  expectHoursFromNow(messages[0]!.dueMs, hours);
}

async function expectRightStoreTime(cluster: Cluster, node: ClusterNode): Promise<void> {
  const client = cluster.remoting(node);
  await client.send('probe', 'now');
  expectHoursFromNow((await client.pull('probe')).at(-1)?.storeTimestampMs, 0);
}

async function expectCorrected(cluster: Cluster): Promise<void> {
  await expectRightStoreTime(cluster, await cluster.leader());
  await expectDue(cluster, 'later', 1);
  expect(await receive(cluster)).toEqual([]);
}

async function archive(cluster: Cluster, replicas = cluster.brokers()): Promise<void> {
  await cluster.createTopic('filler');
  const client = cluster.remoting(await cluster.leader());
  for (let n = 0; n < 24; n++) await client.send('filler', 'x'.repeat(60_000));
  await archiveLog(cluster, replicas);
}

test('a restart between a step forward and its correction ends no delay', async () => {
  const clock = wrongClock(-8);
  const cluster = await startCluster({ inject: { clock } });
  const manifest = (): string =>
    ['a', 'b']
      .map((slot) => readFileSync(join(cluster.node().dataDir, `raft/boot-${slot}`), 'hex'))
      .join();
  const before = manifest();
  clock.errorMs = 0;
  await cluster.createTopic('later', 'DELAY');
  await (await cluster.producer()).send({ topic: 'later', body: 'delayed', delayMs: HOUR_MS });
  await cluster.eventually('the step is saved', () => manifest() !== before);
  await (await cluster.node().restart()).ready();
  expect(await cluster.run('cluster', 'correct-clock', '--yes')).toContain('moved forward');
  await (await cluster.node().restart()).ready();
  await expectDue(cluster, 'later', 1);
});

describe.each([8, -8])('after a start with a clock that is %i hours off', (hours) => {
  test('all replicas crash before a checkpoint, and then rebuild their state', async () => {
    const cluster = await corrected(hours, {
      replicas: 3,
      settings: { checkpointIntervalMs: '10m', stableInodes: false },
    });
    // The files of a running broker are what a crash leaves.
    for (const { dataDir } of cluster.brokers())
      cpSync(dataDir, `${dataDir}-crashed`, {
        recursive: true,
        filter: (path) => !path.includes('lock.'),
      });
    const crash = (dataDir: string): void => {
      remove(dataDir);
      renameSync(`${dataDir}-crashed`, dataDir);
    };
    for (const damage of [crash, (dataDir: string) => remove(join(dataDir, 'state'))]) {
      await Promise.all(cluster.brokers().map((node) => node.stop()));
      for (const { dataDir } of cluster.brokers()) damage(dataDir);
      await expectCorrected(await cluster.start());
    }
  });

  test('a replica gets the correction with a snapshot, and finds archived messages by time', async () => {
    const cluster = await corrected(hours, {
      replicas: 3,
      settings: { segmentSizeBytes: '64KiB' },
    });
    await cluster.admin.topics.setRetention('orders', { retentionMs: HOUR_MS, retentionBytes: 0 });
    await expectCorrected(cluster);
    await archive(cluster);
    const node = await cluster.follower();
    await node.stop();
    remove(node.dataDir);
    await node.start();
    await cluster.converged();
    await cluster.eventually(
      'it leads',
      async () => (await cluster.cli(`raft transfer broker-a --to ${node.id}`)).code === 0,
    );
    const client = cluster.remoting(node);
    for (const [byMs, offset] of [
      [-TOLERANCE_MS, '0'],
      [TOLERANCE_MS, '1'],
    ] as const) {
      const query = { topic: 'probe', queueId: 0, timestamp: Date.now() + byMs };
      expect((await client.ok('SEARCH_OFFSET_BY_TIMESTAMP', query)).fields).toMatchObject({
        offset,
      });
    }
    expect(await client.pull('orders')).toHaveLength(1);
    await expectCorrected(cluster);
  });

  test('a restore keeps live messages and delays', async () => {
    const source = await corrected(hours);
    await expectCorrected(source);
    await (await source.producer()).send({ topic: 'probe', body: 'expired', ttlMs: 1 });
    const backup = temporaryDirectory();
    const dataDir = temporaryDirectory();
    await source.run('backup', '--to', backup);
    await source.node().stop();
    await raftmqInProcess(['restore', '--from', backup, '--data-dir', dataDir]);
    const whole = await startCluster({ settings: { dataDir } });
    await expectDue(whole, 'later', 1);
    await expectRightStoreTime(whole, whole.node());

    const target = await corrected(-hours);
    const restore = async (topic: string, name: string, ...flags: string[]): Promise<unknown> =>
      JSON.parse(await target.run('restore', 'topic', topic, '--as', name, '--json', ...flags));
    const since = new Date(Date.now() - TOLERANCE_MS).toISOString();
    expect(await restore('orders', 'a', '--from', backup)).toMatchObject({ messages: 1 });
    expect(await restore('orders', 'b', '--from-archive', source.node().dataDir)).toMatchObject({
      messages: 1,
    });
    expect(await restore('probe', 'c', '--from', backup, '--since', since)).toMatchObject({
      messages: 1,
      expired: 1,
    });
    await restore('later', 'd', '--from', backup);
    await expectDue(target, 'd', 1);
  });

  test('a mirror continues across the correction, and keeps the delay of a retry', async () => {
    const clock = wrongClock(hours);
    const [active, standby] = await Promise.all([
      startCluster({ inject: { clock } }),
      corrected(-hours),
    ]);
    clock.errorMs = 0;
    const round = async (): Promise<void> => {
      const mirror = new Mirror({
        name: 'standby',
        from: active.clientOptions,
        to: standby.clientOptions,
        topics: ['mails'],
      });
      await mirror.round().finally(() => mirror.close());
    };
    const client = active.remoting();
    await active.createTopic('mails');
    await client.send('mails', 'before');
    await round();
    await active.run('cluster', 'correct-clock', '--yes');
    await client.send('mails', 'after', { UNIQ_KEY: 'after' });
    const [first] = await client.pull('mails', { consumerGroup: 'mailer' });
    await client.ok('UPDATE_CONSUMER_OFFSET', {
      consumerGroup: 'mailer',
      topic: 'mails',
      queueId: 0,
      commitOffset: 1,
    });
    await client.ok('CONSUMER_SEND_MSG_BACK', {
      group: 'mailer',
      offset: first!.physicalOffset,
      delayLevel: 18,
    });
    await round();
    expect(await standby.remoting().pull('mails')).toHaveLength(2);
    const { timers } = await standby.admin.copies.listTimers({
      brokerGroup: 'broker-a',
      topic: '%RETRY%mailer',
    });
    expect(timers).toHaveLength(1);
    expectHoursFromNow(timers[0]!.dueMs + timers[0]!.clockOffsetMs, 2);
  });

  /** Only broker-b has started with the wrong clock. */
  async function twoGroups(): Promise<Cluster> {
    const cluster = await startCluster({ nameserver: true });
    const clock = wrongClock(hours);
    const node = await (await cluster.createBroker(0, 'broker-b', { inject: { clock } })).start();
    clock.errorMs = 0;
    await node.ready();
    await cluster.ready();
    expect(await cluster.run('cluster', 'correct-clock', '--yes')).toMatch(
      /broker-a is right.*broker-b has moved/s,
    );
    return cluster;
  }

  test('two broker groups agree on when a consumer group has started', async () => {
    const cluster = await twoGroups();
    for (const [first, second] of [cluster.brokers(), cluster.brokers().reverse()]) {
      const topic = `from-${first!.group}`;
      await cluster.createTopic(topic);
      await cluster.remoting(second).send(topic, 'old', { UNIQ_KEY: 'old' });
      await cluster.admin.consumerGroups.create({
        name: topic,
        fifo: false,
        maxAttempts: 9,
        consumeFrom: { kind: 'last' },
      });
      const pop = {
        consumerGroup: topic,
        topic,
        queueId: 0,
        maxMsgNums: 8,
        invisibleTime: HOUR_MS,
        pollTime: 0,
        bornTime: Date.now(),
        initMode: 1,
        exp: '*',
        expType: 'TAG',
      };
      await cluster.remoting(first).call('POP_MESSAGE', pop);
      // The deletion waits for an exchange of all metadata.
      await cluster.run('group', 'create', 'marker');
      await cluster.run('group', 'delete', 'marker', '--yes');
      await cluster.remoting(second).send(topic, 'new', { UNIQ_KEY: 'new' });
      const popped = messagesIn(await cluster.remoting(second).ok('POP_MESSAGE', pop));
      expect(popped.map(({ body }) => body.toString())).toEqual(['new']);
    }
  });

  test('a new broker group with the name of a decommissioned one has no correction', async () => {
    const cluster = await twoGroups();
    await cluster.run('cluster', 'decommission', 'broker-b', '--linger', '0', '--yes');
    const node = cluster.node(0, 'broker-b');
    await node.stop();
    remove(node.dataDir);
    await node.start();
    await cluster.ready();
    await cluster.run('cluster', 'join', 'broker-b');
    await cluster.createTopic('probe');
    for (const one of cluster.brokers()) await expectRightStoreTime(cluster, one);
  });
});
