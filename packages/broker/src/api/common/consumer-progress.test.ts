import { afterEach, beforeEach, expect, test } from '@jest/globals';
import { atOnce } from '@raftmq/base';
import {
  ALL_MESSAGES,
  liteAction,
  parseMessageFilter,
  tagFilter,
  type MessageFilter,
} from '@raftmq/protocol';
import { type GroupProgress } from './consumer-progress.js';
import { ServiceFixture, testMessage } from '../../testing/service-fixture.js';
import { FilteredBacklog } from './filtered-backlog.js';
import { groupProgress, type ProgressSource } from './consumer-progress.js';

let fixture: ServiceFixture;
let filters: MessageFilter[];
let source: ProgressSource;
beforeEach(async () => {
  fixture = await ServiceFixture.start();
  await fixture.service.metadata.putTopic({ name: 'T', type: 'NORMAL', queues: 2, permission: 6 });
  filters = [];
  const { consumeQueues, node, state } = fixture;
  source = {
    tables: state.tables,
    consumeQueues,
    rules: { filtersOf: () => filters },
    subscriptions: { isUnsubscribed: () => false },
    backlog: new FilteredBacklog({ consumeQueues, log: node.log }),
  };
});
afterEach(() => fixture.service.stop());

const progress = (group = 'g') => atOnce(groupProgress(source, group));
const lags = () => progress().map(({ lag }) => lag);

test('lag counts what is kept and not acknowledged, queues that the group has not reached included', async () => {
  await fixture.send('0', '1', '2', '3', '4', '5');
  const [first] = await fixture.receive({ queueId: 0, batchSize: 2 });
  await fixture.ack('g', first!.handle);
  fixture.consumeQueues.forgetBelow('T', 1, 2);
  const exact = { topic: 'T', maxOffset: 3, lagEstimated: false, refused: 0 };
  expect(progress()).toEqual([
    { ...exact, queueId: 0, committedOffset: 1, inFlight: 1, lag: 2 },
    { ...exact, queueId: 1, committedOffset: 2, inFlight: 0, lag: 1 },
  ]);
  expect(progress('unknown')).toEqual([]);
});

test('a queue that the topic is to have no more is shown until the group has finished it', async () => {
  await fixture.send('0', '1', '2', '3');
  const { service } = fixture;
  await service.metadata.putTopic({ ...service.metadata.topic('T')!, queues: 1 });
  const [first, second] = await fixture.receive({ queueId: 1 });
  await fixture.ack('g', first!.handle);
  expect(lags()).toEqual([2, 1]);
  await fixture.ack('g', second!.handle);
  expect(lags()).toEqual([2]);
});

test('a group that found nothing has the lag of what comes when it is gone', async () => {
  expect(await fixture.receive()).toEqual([]);
  await fixture.send('0', '1', '2');
  expect(lags().reduce((sum, lag) => sum + lag, 0)).toBe(3);
});

test('lag leaves out what was acknowledged behind a message that is still out', async () => {
  await fixture.send('0', '1', '2', '3', '4', '5', '6', '7');
  const [, second, third] = await fixture.receive({ queueId: 0, batchSize: 3 });
  await fixture.ack('g', second!.handle, third!.handle);
  expect(progress()[0]).toMatchObject({ committedOffset: 0, inFlight: 1, lag: 2 });
  fixture.consumeQueues.forgetBelow('T', 0, 2);
  expect(progress()[0]).toMatchObject({ lag: 2 });
  fixture.consumeQueues.forgetBelow('T', 0, 4);
  expect(progress()[0]).toMatchObject({ lag: 0 });
});

test('lag counts what one of the filters lets pass, and what is out', async () => {
  const tags = ['a', 'b', null, 'c'];
  for (let i = 0; i < 40; i++) await fixture.sendTagged([String(i), tags[(i >> 1) % 4]!]);
  // 20 in each queue, 5 of each kind.
  await fixture.receive({ queueId: 0, batchSize: 2, filter: tagFilter(['a']) });
  filters = [tagFilter(['a'])];
  expect(lags()).toEqual([5, 5]);
  filters = [tagFilter(['a']), tagFilter(['a', 'b'])];
  expect(lags()).toEqual([9, 10]);
  filters = [tagFilter(['a']), ALL_MESSAGES];
  expect(lags()).toEqual([17, 20]);
  filters = [parseMessageFilter(2, "TAGS IN ('b', 'c')")];
  expect(lags()).toEqual([10, 10]);
  filters = [tagFilter(['x'])];
  expect(lags()).toEqual([2, 0]);
  expect(progress()[1]).toMatchObject({ maxOffset: 20, refused: 20 });
  filters = [tagFilter(['x', 'a'])];
  expect(progress()[1]).toMatchObject({ refused: 0 });
});

test('a filter on properties asks messages in memory, and takes the others to be like them', async () => {
  const { consumeQueues, node, state } = fixture;
  for (let i = 0; i < 800; i++) await fixture.sendTagged([String(i), i % 8 < 2 ? 'a' : 'b']);
  await fixture.receive({ queueId: 0, batchSize: 1 });
  filters = [parseMessageFilter(2, "TAGS = 'a'")];
  let inMemoryFrom = 0;
  const log = {
    cachedRecord: (position: number, sizeBytes: number) =>
      position < inMemoryFrom ? null : node.log.cachedRecord(position, sizeBytes),
  };
  const estimate = () => {
    source = { ...source, backlog: new FilteredBacklog({ consumeQueues, log }) };
    const [{ lag, lagEstimated }] = progress() as [GroupProgress];
    expect(lagEstimated).toBe(true);
    return lag;
  };
  expect(Math.abs(estimate() - 100)).toBeLessThanOrEqual(5);
  inMemoryFrom = consumeQueues.read('T', 0, 300, 1).positions[0]!;
  expect(estimate()).toBe(101);
  // Nothing is known: all of them might pass.
  inMemoryFrom = Infinity;
  expect(estimate()).toBe(state.tables.topics.get('T')!.queues[0]!.endOffset);
});

test('an ordered group goes back to its first message without an ack', async () => {
  await fixture.service.metadata.putGroup({ name: 'g', fifo: true, maxAttempts: 3 });
  for (let i = 0; i < 16; i++) await fixture.sendTagged([String(i), i < 8 ? 'a' : 'b']);
  filters = [tagFilter(['a'])];
  const [first] = await fixture.receive({ queueId: 0, batchSize: 3, filter: filters[0]! });
  expect(lags()).toEqual([4, 4]);
  await fixture.ack('g', first!.handle);
  expect(lags()).toEqual([3, 4]);
});

test('a lite topic counts its own messages, not those that lie between', async () => {
  const { service } = fixture;
  await service.metadata.putTopic({ name: 'L', type: 'LITE', queues: 1, permission: 6 });
  for (let i = 0; i < 12; i++)
    await fixture.publish(testMessage(String(i), { liteTopic: i % 4 === 0 ? 'a' : 'b' }), 'L');
  await service.consumers.syncLiteSubscription({
    topic: 'L',
    group: 'g',
    clientId: 'client',
    action: liteAction.COMPLETE_ADD,
    names: ['a'],
    start: null,
  });
  await fixture.receive({ topic: 'L', batchSize: 1 });
  expect(progress()).toMatchObject([{ inFlight: 1, lag: 3 }]);
});
