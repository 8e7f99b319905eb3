import { beforeEach, expect, test } from '@jest/globals';
import { waitFor } from '@raftmq/base/testing';
import { isCaughtUp, Mirror, type MirrorStatus } from '@raftmq/cli';
import { type AdminClient, type Producer, type TopicInfo } from '@raftmq/client';
import { decodeStoredMessage, fifoQueueId, type StoredMessage } from '@raftmq/protocol';
import { flags, java } from '../messaging/java-bodies.js';
import { AdjustableClock } from '../../harness/clocks.js';
import { startCluster, type Cluster, type Settings } from '../../harness/index.js';
import { type Fields, type TestRemotingClient } from '../../harness/remoting-client.js';
import { subscribeOnce } from '../../harness/past-member.js';

/* The mirror between two brokers in this process. mirror.slow.test.ts has the command and faults. */

const HOUR_MS = 3_600_000;

class Side {
  readonly cluster: Cluster;
  readonly clock: AdjustableClock;
  readonly admin: AdminClient;
  readonly remoting: TestRemotingClient;
  readonly producer: Producer;
  #sent = 0;

  constructor(cluster: Cluster, clock: AdjustableClock, producer: Producer) {
    this.cluster = cluster;
    this.clock = clock;
    this.admin = cluster.admin;
    this.remoting = cluster.remoting();
    this.producer = producer;
  }

  static async start(more: Settings = {}): Promise<Side> {
    const clock = new AdjustableClock();
    const settings = { autoCreateTopic: true, flushDiskType: 'ASYNC_FLUSH', ...more };
    const cluster = await startCluster({ settings, inject: { clock } });
    return new Side(
      cluster,
      clock,
      await cluster.producer({ checker: { check: () => 'unknown' } }),
    );
  }

  put(name: string, type: TopicInfo['type'] = 'NORMAL', queues = 1): Promise<unknown> {
    return this.admin.topics.createOrUpdate({ name, type, queues, permission: 6 });
  }

  /** Sends with the remoting protocol. */
  async send(topic: string, bodies: string, properties: Fields = {}, more: Fields = {}) {
    for (const body of bodies)
      await this.remoting.send(topic, body, { UNIQ_KEY: `ID${this.#sent++}`, ...properties }, more);
  }

  async commit(consumerGroup: string, topic: string, commitOffset: number): Promise<void> {
    const fields = { consumerGroup, topic, queueId: 0, commitOffset };
    await this.remoting.ok('UPDATE_CONSUMER_OFFSET', fields);
  }

  async sendBack(group: string, { physicalOffset }: StoredMessage, delayLevel: number) {
    await this.remoting.ok('CONSUMER_SEND_MSG_BACK', { group, offset: physicalOffset, delayLevel });
  }

  /** The messages of a topic, by queue and then by offset. */
  async stored(topic: string): Promise<StoredMessage[]> {
    const [{ brokerGroup, topics }] = (await this.admin.copies.describe({ topic })) as [
      Awaited<ReturnType<AdminClient['copies']['describe']>>[number],
    ];
    const all: Buffer[] = [];
    for (const { queueId } of topics[0]?.queues ?? [])
      all.push(
        ...(await this.admin.copies.read({ brokerGroup, topic, queueId, offset: 0 })).records,
      );
    return all.map(decodeStoredMessage);
  }

  async bodies(topic: string): Promise<string> {
    return (await this.stored(topic)).map(({ body }) => body.toString()).join('');
  }

  async offset(group: string, topic: string): Promise<number | undefined> {
    const [status] = await this.admin.consumerGroups.describe(group);
    return status!.progress.find((one) => one.topic === topic)?.committedOffset;
  }

  /** Receives with the gRPC protocol until nothing is left, and acknowledges what `ack` accepts. */
  async consume(group: string, topic: string, ack = (_body: string) => true): Promise<string[]> {
    const subscriptions = { [topic]: '*' };
    const consumer = await this.cluster.simpleConsumer({ group, subscriptions, awaitMs: 0 });

    const bodies: string[] = [];
    for (let empty = 0; empty < 3;) {
      const messages = await consumer.receive(3, HOUR_MS);
      empty = messages.length === 0 ? empty + 1 : 0;
      for (const message of messages) {
        bodies.push(message.body.toString());
        if (ack(bodies.at(-1)!)) await consumer.ack(message);
      }
    }
    await consumer.close();
    return bodies;
  }
}

let active: Side;
let standby: Side;

beforeEach(async () => {
  [active, standby] = await Promise.all([Side.start(), Side.start()]);
});

interface Run {
  readonly from?: Side;
  readonly to?: Side;
  readonly topics?: string[];
  readonly acceptLoss?: string[];
}

/** Starts a new mirror, and stops it when it has done all it can. */
async function settle({ from = active, to = standby, ...more }: Run = {}): Promise<MirrorStatus> {
  const mirror = new Mirror({
    name: 'standby',
    from: from.cluster.clientOptions,
    to: to.cluster.clientOptions,
    topics: [],
    retryGraceMs: HOUR_MS,
    ...more,
  });
  return waitFor(async () => {
    const status = await mirror.round();
    return status.isSettled ? status : undefined;
  }, 'the mirror settles').finally(() => mirror.close());
}

async function catchUp(run?: Run): Promise<void> {
  expect(await settle(run)).toMatchObject({ problems: [], notCarried: [] });
}

/** Expects that the mirror is not caught up, and says why. */
async function expectNamed(text: RegExp): Promise<MirrorStatus> {
  const status = await settle();
  expect(isCaughtUp(status)).toBe(false);
  expect([...status.problems, ...status.notCarried]).toEqual([expect.stringMatching(text)]);
  return status;
}

/** Expects the same messages in the same queues, in the same order. */
async function expectSame(topic: string, count: number): Promise<void> {
  const content = async (side: Side): Promise<object[]> =>
    (await side.stored(topic)).map((message) => ({
      ...message,
      physicalOffset: 0,
      storeTimestampMs: 0,
      storeHost: '',
    }));
  expect(await content(active)).toHaveLength(count);
  expect(await content(standby)).toEqual(await content(active));
}

test('a copy keeps its compressed body, flags, properties, id, born time and queue', async () => {
  await active.put('t', 'MIXED', 4);
  for (const [n, e] of [3, 0, 3].entries()) {
    await active.remoting.send('t', java.lz4, { UNIQ_KEY: `L${n}` }, { e, f: flags.lz4, h: 77 });
    await active.remoting.send('t', java.zstd, { UNIQ_KEY: `Z${n}` }, { e, f: flags.zstd });
    await active.send('t', 'k', { __SHARDINGKEY: 'customer', TAGS: 'a', KEYS: 'x y' }, { e });
  }
  await active.producer.send({ topic: 't', body: 'full', properties: { p: 'x'.repeat(16_383) } });
  await catchUp();
  await expectSame('t', 10);
});

test('a delayed remoting message in a NORMAL topic is named until it is due, and then copied', async () => {
  await active.put('t');
  await active.send('t', 'd', { TIMER_DELAY_SEC: 3_600 });
  await active.send('t', 'a');
  await expectNamed(/topic t has 1 delayed messages that are not due; keep .* running until 2/);
  active.clock.turnForward(HOUR_MS);
  await waitFor(async () => (await active.bodies('t')) === 'ad', 'it is due');
  await catchUp();
  await expectSame('t', 2);
});

test('an open transaction is named until it is committed, and then copied', async () => {
  await active.put('t', 'TRANSACTION');
  const transaction = active.producer.beginTransaction();
  await active.producer.send({ topic: 't', body: 'a' }, transaction);
  await expectNamed(/topic t has 1 open transactions/);
  await transaction.commit();
  await catchUp();
  await expectSame('t', 1);
});

test('priorities are kept, and the subscriptions of a LITE topic are named', async () => {
  await active.put('p', 'PRIORITY', 4);
  await active.put('l', 'LITE', 4);
  for (const n of [3, 0, 2]) {
    await active.producer.send({ topic: 'p', body: `${n}`, priority: n });
    await active.producer.send({ topic: 'l', body: `${n}`, liteTopic: `chat${n}` });
  }
  expect(await expectNamed(/topic l is of type LITE/)).toMatchObject({ skipped: ['l'] });
  for (const topic of ['p', 'l']) await expectSame(topic, 3);
  // Disk retention waits for these offsets.
  const parts = await active.admin.copies.describe({ topic: 'l', withOffsets: true });
  const offsets = parts.flatMap(({ topics }) => topics[0]?.readers[0]?.offsets ?? []);
  expect(offsets.reduce((total, { offset }) => total + offset, 0)).toBe(3);
  await catchUp({ topics: ['p'] });
});

test('a lane is named until it is closed, and its group has passed its messages', async () => {
  const { lanes, consumerGroups } = active.admin;
  await active.put('t');
  await active.send('t', 'a');
  await active.commit('g', 't', 1);
  await subscribeOnce(active.cluster, 'g', 't');
  await lanes.open({ name: 'canary', group: 'g', percent: 100, unordered: true });
  await active.send('t', 'b');
  await active.commit('canary', 't', 2);
  await expectNamed(/lane canary has a part of the messages of g in topic t/);
  const sides = `--from ${active.cluster.endpoints} --to ${standby.cluster.endpoints}`;
  expect(await active.cluster.transcript(`mirror verify ${sides}`)).toMatch(
    /^1 [^]*lanes exist only at the source/,
  );
  await lanes.close('canary');
  await consumerGroups.delete('canary');
  await expectNamed(/lane canary/);
  await active.commit('g', 't', 2);
  await catchUp();
  expect(await standby.consume('g', 't')).toEqual([]);
});

/** Group `g` consumes `abc`, sends each message back with its delay level, and commits. */
async function failAll(levels: readonly number[]): Promise<void> {
  await active.put('t');
  await active.send('t', 'abc');
  for (const [i, message] of (await active.stored('t')).entries())
    await active.sendBack('g', message, levels[i]!);
  await active.commit('g', 't', 3);
}

test.each([[[]], [['t']]])(
  'retry topics with their offsets, and dead letters, are carried over (topics %j)',
  async (topics) => {
    await failAll([1, 1, -1]);
    active.clock.turnForward(2_000);
    await waitFor(async () => (await active.bodies('%RETRY%g')) === 'ab', 'the retries are due');
    await active.commit('g', '%RETRY%g', 1);
    await catchUp({ topics });
    await expectSame('%RETRY%g', 2);
    await expectSame('%DLQ%g', 1);
    expect(await standby.consume('g', 't')).toEqual(['b']);
  },
);

test('a retry that is not due yet comes at the standby after the switch', async () => {
  await failAll([17, 17, -1]);
  await catchUp();
  await catchUp();
  expect(await standby.consume('g', 't')).toEqual([]);
  standby.clock.turnForward(3 * HOUR_MS);
  await waitFor(async () => (await standby.bodies('%RETRY%g')) !== '', 'the retries are due');
  expect(await standby.stored('%RETRY%g')).toMatchObject([
    { reconsumeTimes: 1 },
    { reconsumeTimes: 1 },
  ]);
  expect(await standby.consume('g', 't')).toEqual(['a', 'b']);
});

test.each([false, true])(
  'a retry that becomes due under the mirror comes once (the standby fired first: %s)',
  async (isLate) => {
    await failAll([17, 17, -1]);
    await catchUp();
    for (const side of isLate ? [active, standby] : [active]) {
      side.clock.turnForward(3 * HOUR_MS);
      await waitFor(async () => (await side.bodies('%RETRY%g')) === 'ab', 'the retries are due');
    }
    await active.commit('g', '%RETRY%g', 1);
    await catchUp();
    expect(await standby.admin.copies.listTimers({ brokerGroup: 'broker-a' })).toMatchObject({
      timers: [],
    });
    expect(await standby.consume('g', 't')).toEqual(['b']);
  },
);

test('gRPC messages that are in flight or wait for a retry come at the standby, and dead letters too', async () => {
  await active.put('t');
  await active.admin.consumerGroups.create({ name: 'once', fifo: false, maxAttempts: 1 });
  await active.send('t', 'abc');
  await active.consume('once', 't', (body) => body !== 'b');
  active.clock.turnForward(2 * HOUR_MS);
  await active.consume('once', 't');
  await active.consume('g', 't', (body) => body === 'a');
  await catchUp();
  expect(await standby.consume('g', 't')).toEqual(['b', 'c']);
  expect(await standby.consume('once', 't')).toEqual([]);
  await expectSame('%DLQ%once', 1);
});

test('offsets follow a reset to an earlier offset, and a recreated consumer group', async () => {
  await active.put('t');
  await active.send('t', 'abc');
  await active.commit('g', 't', 3);
  await catchUp();
  expect(await standby.offset('g', 't')).toBe(3);
  const target = { kind: 'offset', offset: 1 } as const;
  await active.admin.consumerGroups.resetOffsets({ consumerGroup: 'g', topic: 't', target });
  await catchUp();
  expect(await standby.offset('g', 't')).toBe(1);
  await active.admin.consumerGroups.delete('g');
  await active.admin.consumerGroups.create({ name: 'g', fifo: false, maxAttempts: 3 });
  await catchUp();
  expect(await standby.offset('g', 't')).toBe(0);
});

test('offsets stop at a message that was sent to the standby', async () => {
  await Promise.all([active.put('t'), standby.put('t')]);
  await active.send('t', 'a');
  await catchUp();
  await standby.send('t', 'X');
  await active.send('t', 'b');
  await active.commit('g', 't', 2);
  await catchUp();
  expect(await standby.consume('g', 't')).toEqual(['X', 'b']);
});

test.each(['t', 'younger'])(
  'a gap in topic %s that arose while the mirror was stopped is an error until it is accepted',
  async (topic) => {
    await active.put('t');
    // What was deleted before the mirror existed is no gap.
    await active.send('t', 'old');
    await active.admin.topics.purge('t');
    await catchUp();
    await active.put(topic);
    await active.send(topic, 'ab');
    await active.admin.topics.purge(topic);
    await active.send(topic, 'c');
    for (let run = 0; run < 2; run++)
      expect(await expectNamed(/gap in topic \w+: .* deleted 2 messages/)).toMatchObject({
        lag: { [topic]: 2 },
        lost: { [topic]: 2 },
      });
    expect(await standby.bodies(topic)).toBe('c');
    await catchUp({ acceptLoss: [topic] });
    await catchUp();
    await active.send(topic, 'd');
    await active.admin.topics.purge(topic);
    await expectNamed(/deleted 1 messages/);
  },
);

test.each(['the commit log', 'the topic'])(
  'messages that the retention of %s deletes before they are copied are a gap',
  async (kind) => {
    const retentionBytes = 64 * 1024;
    // The ConsumeQueue learns of a deleted file only at the next checkpoint.
    const checkpointIntervalMs = 600_000;
    const settings = { segmentSizeBytes: retentionBytes, retentionBytes, checkpointIntervalMs };
    if (kind === 'the commit log') {
      await active.cluster.stop();
      active = await Side.start(settings);
    }
    await active.put('t');
    await active.send('t', 'a');
    await catchUp();
    if (kind === 'the topic')
      await active.admin.topics.setRetention('t', { retentionMs: 0, retentionBytes });
    for (let i = 0; i < 20; i++) await active.remoting.send('t', 'x'.repeat(20_000));
    await waitFor(async () => {
      active.clock.turnForward(10_000);
      return (await active.stored('t')).length < 20;
    }, 'retention deletes uncopied messages');
    const { lag, lost } = await expectNamed(/gap in topic t: retention/);
    const lacking = 21 - (await standby.stored('t')).length;
    expect([lag['t'], lost['t']]).toEqual([lacking, lacking]);
    const [described] = await active.admin.copies.describe({ topic: 't' });
    expect(described!.topics[0]!.queues[0]!.minOffset).toBeGreaterThan(lacking);
  },
);

test('a deleted topic is named, and its successor is copied from its first message', async () => {
  await active.put('t');
  await active.send('t', 'abc');
  await catchUp();
  await active.admin.topics.delete('t');
  await expectNamed(/topic t was deleted at the active cluster/);
  await active.put('t');
  await active.send('t', 'de');
  await active.commit('g', 't', 2);
  await expectNamed(/topic t was deleted and recreated/);
  expect([await standby.bodies('t'), await standby.offset('g', 't')]).toEqual(['abcde', 0]);
  await standby.admin.topics.delete('t');
  await catchUp();
  await expectSame('t', 2);
  expect(await standby.offset('g', 't')).toBe(2);
});

const GROUPS = Array.from({ length: 12 }, (_, i) => `order-${i}`);

function sendOrdered({ producer }: Side, step: number): Promise<unknown> {
  return Promise.all(
    GROUPS.map((messageGroup) =>
      producer.send({ topic: 't', messageGroup, body: `${messageGroup}:${step}` }),
    ),
  );
}

test.each([
  { counts: [2, 5], atStandby: null, isExact: true },
  { counts: [5, 2], atStandby: null, isExact: true },
  { counts: [8, 4, 2, 3], atStandby: null, isExact: false },
  { counts: [2, 3], atStandby: 7, isExact: false },
])(
  'message groups stay in order across queue counts $counts, a standby with $atStandby queues, and the switch',
  async ({ counts, atStandby, isExact }) => {
    await active.admin.consumerGroups.create({ name: 'g', fifo: true, maxAttempts: 3 });
    if (atStandby !== null) await standby.put('t', 'FIFO', atStandby);
    for (const [step, queues] of counts.entries()) {
      await active.put('t', 'FIFO', queues);
      await sendOrdered(active, step);
    }
    await catchUp();
    if (isExact) await expectSame('t', GROUPS.length * counts.length);
    expect((await standby.admin.topics.describe('t'))[0]!.topic.queues).toBe(
      atStandby ?? counts.at(-1),
    );
    await sendOrdered(standby, counts.length);
    const bodies = await standby.consume('g', 't');
    for (const group of GROUPS)
      expect(bodies.filter((body) => body.startsWith(`${group}:`))).toEqual(
        [...counts, 0].map((_, step) => `${group}:${step}`),
      );
  },
);

test('later changes of the queue count are carried over, also with messages in a removed queue', async () => {
  await active.put('t', 'NORMAL', 1);
  await catchUp();
  await active.put('t', 'NORMAL', 4);
  await active.send('t', 'ab', {}, { e: 3 });
  await active.put('t', 'NORMAL', 2);
  await catchUp();
  await expectSame('t', 2);
  expect((await standby.admin.topics.describe('t'))[0]!.topic.queues).toBe(2);
});

test('a message stays in the queue that its producer chose, although it has a sharding key', async () => {
  await Promise.all([active.put('t', 'MIXED', 2), standby.put('t', 'MIXED', 8)]);
  for (const key of GROUPS)
    await active.send('t', 'a', { __SHARDINGKEY: key }, { e: 1 - fifoQueueId(key, 2) });
  await catchUp();
  await expectSame('t', GROUPS.length);
});

test('the opposite mirror carries back only what is new, but everything to an empty cluster', async () => {
  await active.put('t');
  await active.send('t', 'a');
  await catchUp();
  await standby.send('t', 'b');
  const back = { from: standby, to: active };
  await catchUp(back);
  await catchUp();
  expect([await active.bodies('t'), await standby.bodies('t')]).toEqual(['ab', 'ab']);
  await active.cluster.stop();
  active = await Side.start();
  await catchUp({ ...back, to: active });
  expect(await active.bodies('t')).toBe('ab');
});

test('the standby follows the retention limits of a topic', async () => {
  await active.put('orders');
  for (const limits of [
    { retentionMs: Number.MAX_SAFE_INTEGER, retentionBytes: 1e9 },
    { retentionMs: 0, retentionBytes: 0 },
  ]) {
    await active.admin.topics.setRetention('orders', limits);
    await catchUp();
    expect(await standby.admin.topics.getStorage('orders')).toMatchObject(limits);
  }
});
