import { beforeEach, expect, test } from '@jest/globals';
import { INTERNAL_CALLER, type Caller } from '@raftmq/auth';
import { Cancellation } from '@raftmq/base';
import { METADATA, type QuotaLimits } from '@raftmq/broker-store/schema';
import { type QuotaKind } from '@raftmq/protocol';
import { type ClientConnection } from '@raftmq/rpc';
import { newRecord } from '../../state/tables/metadata-table.js';
import { ApiFixture } from '../../testing/api-fixture.js';
import { settle } from '../../testing/single-node.js';
import { type Quotas } from './quotas.js';

const app: Caller = { ...INTERNAL_CALLER, userName: 'app' };
const poll = { topic: 't', group: 'TOOLS_CONSUMER', batchSize: 32, pollingMs: 5_000 };

let fixture: ApiFixture;
let quotas: Quotas;

beforeEach(async () => {
  fixture = await ApiFixture.start();
  quotas = fixture.services.quotas;
});

function set(kind: QuotaKind, name: string, limits: QuotaLimits | null): void {
  const { table } = fixture.messaging.cluster;
  table.merge(
    newRecord(table, METADATA.key('quota', kind, name), limits && METADATA.encode('quota', limits)),
    1,
  );
}

/** Sends `count` requests at once, and returns how many are admitted. */
function admitted(
  count: number,
  { topic = 't', messages = 1, brokerGroup = 'broker-a' } = {},
): number {
  let passed = 0;
  for (let i = 0; i < count; i++)
    try {
      quotas.admitSend(app, topic, brokerGroup, messages, 100);
      passed++;
    } catch (error) {
      if ((error as { code?: string }).code !== 'TOO_MANY_REQUESTS') throw error;
    }
  return passed;
}

test('a flood gets one second of burst, and then exactly the rate', async () => {
  set('user', 'app', { sendMessagesPerSecond: 100 });
  await fixture.clock.advance(60_000);
  expect(admitted(1_000)).toBe(100);
  let passed = 0;
  for (let step = 0; step < 100; step++) {
    await fixture.clock.advance(100);
    passed += admitted(100);
  }
  expect(passed).toBe(1_000);
  expect(admitted(1_000, { brokerGroup: 'broker-b' })).toBe(100);
});

test('a large batch is repaid in full at the leader, but not at a follower', async () => {
  set('user', 'app', { sendMessagesPerSecond: 10 });
  expect(admitted(2, { messages: 100 })).toBe(1);
  await fixture.clock.advance(9_000);
  expect(admitted(1)).toBe(0);
  await fixture.clock.advance(100);
  fixture.follow(1);
  expect(admitted(2, { messages: 100 })).toBe(1);
  await fixture.clock.advance(1_100);
  expect(admitted(1)).toBe(1);
});

test('concurrent send-backs wait for the send rate, and are refused if it takes too long', async () => {
  set('user', 'app', { sendBytesPerSecond: 1_000 });
  const all = Promise.allSettled(
    Array.from({ length: 10 }, () => quotas.admitSendBack(app, '%RETRY%g', 1_200)),
  );
  for (let i = 0; i < 30; i++) await fixture.clock.advance(100);
  expect((await all).filter(({ status }) => status === 'fulfilled')).toHaveLength(3);
});

test('a request that one quota refuses is charged to no other', () => {
  set('user', 'app', { sendMessagesPerSecond: 10 });
  set('topic', 't', { sendMessagesPerSecond: 2 });
  expect([admitted(100), admitted(100, { topic: 'other' })]).toEqual([2, 8]);
});

test('each limit comes from the own quota, or else from the default', () => {
  set('user', '*', { sendMessagesPerSecond: 5, sendBytesPerSecond: 300 });
  set('user', 'app', { sendMessagesPerSecond: 50 });
  expect(admitted(100)).toBe(3);
  set('user', 'app', { sendBytesPerSecond: Infinity });
  expect(admitted(100)).toBe(5);
  set('user', '*', null);
  expect(admitted(100)).toBe(100);
  set('user', 'app', null);
  expect(quotas.isActive).toBe(false);
});

test('made-up names fill a bounded table, escape no limit, and are forgotten', async () => {
  set('topic', '*', { sendMessagesPerSecond: 1 });
  let passed = 0;
  for (let i = 0; i < 20_100; i++) passed += admitted(1, { topic: `t${i}` });
  expect(passed).toBe(20_002);
  await fixture.clock.advance(2_000);
  expect(admitted(2, { topic: 'new' })).toBe(1);
  expect([...quotas.table.topic.all()]).toHaveLength(1);
  expect(quotas.metrics()[0]!.read()).toEqual([
    { labels: { kind: 'topic', quota: '*', limit: 'sendMessagesPerSecond' }, value: 99 },
  ]);
});

test('the rate of a consumer group spans its topics, and limits no other group', async () => {
  set('group', 'g', { consumeMessagesPerSecond: 10 });
  const signal = new Cancellation();
  quotas.consumed(app, { group: 'g', topic: 'another' }, 29, 0);
  const other = { ...poll, group: 'other' };
  expect(await quotas.admitPoll(app, other, signal)).toEqual(other);
  const waiting = quotas.admitPoll(app, { ...poll, group: 'g' }, signal);
  await settle();
  await fixture.clock.advance(2_000);
  expect(await waiting).toMatchObject({ batchSize: 1 });
  expect([quotas.isLimited('g'), quotas.isLimited('other')]).toEqual([true, false]);
  await fixture.clock.advance(30_000);
  expect(quotas.isLimited('g')).toBe(false);
});

test('a lane counts toward the rate of its group', async () => {
  set('group', 'g', { consumeMessagesPerSecond: 10 });
  const { table } = fixture.messaging.cluster;
  const lane = METADATA.encode('lane', {
    group: 'g',
    rule: { where: '', percent: 5 },
    isOpen: true,
  });
  table.merge(newRecord(table, METADATA.key('lane', 'lane'), lane), 1);
  quotas.consumed(app, { ...poll, group: 'lane' }, 7, 0);
  const admitted = await quotas.admitPoll(app, { ...poll, group: 'g' }, new Cancellation());
  expect(admitted.batchSize).toBe(3);
});

test('a poll waits for its rate, and is refused only when its polling time ends', async () => {
  set('topic', 't', { consumeMessagesPerSecond: 10 });
  const signal = new Cancellation();
  quotas.consumed(app, poll, 29, 0);
  const short = quotas.admitPoll(app, { ...poll, pollingMs: 500 }, signal).catch(String);
  const long = quotas.admitPoll(app, poll, signal);
  await settle();
  await fixture.clock.advance(2_000);
  expect(await short).toMatch('the limit for topic t is 10 messages consumed per second');
  expect(await long).toMatchObject({ batchSize: 1, pollingMs: 3_000 });
});

test('refusals are delayed with one timer, and too many of them pause their connection', async () => {
  set('user', 'app', { sendMessagesPerSecond: 1 });
  const pauses: boolean[] = [];
  const connection = {
    signal: { aborted: false },
    pauseReads: (isPaused: boolean) => void pauses.push(isPaused),
  };
  const caller = { ...app, isBroker: false, connection: connection as ClientConnection };
  const { clock } = fixture;
  const setTimer = clock.setTimer.bind(clock);
  let timers = 0;
  let responses = 0;
  clock.setTimer = (...args) => (timers++, setTimer(...args));
  const refuse = (): void =>
    void Promise.resolve(quotas.slowDown(caller, 10, 'refusal')).then(() => responses++);
  for (let i = 0; i < 1_024; i++) refuse();
  expect(pauses).toEqual([]);
  expect(timers).toBe(1);
  // Beyond the burst, each refusal pauses the connection for 2 ms.
  for (let i = 0; i < 100; i++) refuse();
  await clock.advance(99);
  expect({ pauses, responses }).toEqual({ pauses: [true], responses: 0 });
  await clock.advance(100);
  expect({ pauses, responses }).toEqual({ pauses: [true], responses: 1_124 });
  await clock.advance(1);
  expect(pauses).toEqual([true, false]);
  // The connection of a forwarded request also carries the requests of other tenants.
  expect(quotas.slowDown({ ...caller, isBroker: true }, 10, 'refusal')).toBe('refusal');
});

test('a record keeps 0 apart from unlimited, and limits of a newer version are skipped', () => {
  const limits = { topics: 0, groups: Infinity, sendBytesPerSecond: 2 ** 40 };
  expect(
    METADATA.decode('quota', Buffer.concat([METADATA.encode('quota', limits), Buffer.of(99, 5)])),
  ).toEqual(limits);
});

test('time and deliveries pay for the writes of a user that has a rate', async () => {
  set('user', 'app', { consumeMessagesPerSecond: 10 });
  const exhaust = (count: number): void => {
    quotas.writes.admit('app', count - 1);
    quotas.writes.admit('app');
    expect(() => quotas.writes.admit('app')).toThrow('quota exceeded');
  };
  exhaust(100_000);
  quotas.consumed({ ...app, isChecked: true }, poll, 2, 0);
  exhaust(8);
  await fixture.clock.advance(10);
  exhaust(10);
  expect(quotas.writes.admitsRecord('app', 64)).toBe(true);
  expect([...quotas.writes.findings()]).toMatchObject([{ parameters: { user: 'app' } }]);
  await fixture.clock.advance(60_000);
  expect([...quotas.writes.findings()]).toEqual([]);
  set('user', 'app', { topics: 1 });
  quotas.writes.admit('app');
});
