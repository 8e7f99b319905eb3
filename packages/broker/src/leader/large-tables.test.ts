/* A leader loads and sweeps large tables in several turns. The fake clock holds it after the first. */
import { afterEach, beforeEach, expect, jest, test } from '@jest/globals';
import { ALL_MESSAGES, retryTopic } from '@raftmq/protocol';
import { ServiceFixture, testMessage } from '../testing/service-fixture.js';
import { settle } from '../testing/single-node.js';
import { Cursor, TopicCursors } from './consumers/cursor.js';
import { Overlap } from './subscriptions/overlap.js';

/** More than the steps of one slice on a paused clock. */
const GROUPS = Array.from({ length: 1_500 }, (_, i) => `g-${i}`);
const LAST = GROUPS.at(-1)!;
const CLIENT = { clientId: 'a', connectionId: 'host:1', kind: 'broadcasting-push' } as const;

let a: ServiceFixture;

const inAllGroups = (work: (group: string) => unknown) => Promise.all(GROUPS.map(work));

function pull(group: string, offset: number) {
  const { signal } = new AbortController();
  const request = { group, topic: 'T', queueId: 0, offset, batchSize: 1, pollingMs: 0, signal };
  return a.service.pulls.pull({ ...request, filter: ALL_MESSAGES }, CLIENT, null);
}

beforeEach(async () => {
  a = await ServiceFixture.start({ maxPollers: 1_000 });
  await a.service.cluster.open('broker-a', true);
  await a.service.metadata.putTopic({ name: 'T', type: 'MIXED', queues: 1, permission: 6 });
  await inAllGroups((name) => a.service.metadata.putGroup({ name, fifo: false, maxAttempts: 9 }));
  await a.publish(testMessage('m', { tag: 'x' }));
});

afterEach(() => {
  a.service.stop();
  jest.restoreAllMocks();
});

test('stale cursors count before the new leader has loaded them', async () => {
  await inAllGroups(async (group) => {
    await pull(group, 0);
    await a.service.consumers.resetOffset(group, 'T', null, { kind: 'beginning' }, false);
  });
  const loaded = jest.spyOn(Cursor.prototype, 'invalidate');
  const kept = jest.spyOn(TopicCursors.prototype, 'insert');
  a = await a.successor();
  expect(loaded.mock.calls.length).toBeLessThan(1_250);
  expect(await pull(LAST, 1)).toMatchObject({ isMoved: true, nextOffset: 0 });
  await a.service.metadata.deleteGroup('g-1498');
  await settle();
  expect(a.state.tables.metadata.value('cursors/T/g-1498/broker-a')).toBeNull();
  expect([...a.service.cursors.uncommitted()].filter(Boolean)).toHaveLength(GROUPS.length - 1);
  await a.clock.advance(1);
  expect(kept).toHaveBeenCalledTimes(1);
  expect(await pull('g-1497', 1)).toMatchObject({ isMoved: true, nextOffset: 0 });
});

test('recorded filters count before the new leader has loaded them', async () => {
  const declare = (clientId: string, group: string, filter: string) =>
    a.service.subscriptions.declared(clientId, group, new Map([['T', filter]]));
  await inAllGroups((group) => declare('old', group, 'TAG x'));
  const loaded = jest.spyOn(Overlap, 'decode');
  a = await a.successor();
  expect(loaded.mock.calls.length).toBeLessThan(1_250);
  declare('new', LAST, 'TAG y');
  expect(a.service.overlaps.subscribedSinceMs(LAST, 'T')).not.toBeNull();
  await a.clock.advance(1);
  expect(loaded).toHaveBeenCalledTimes(GROUPS.length);
});

test('a repeated receive waits until the new leader knows all leases', async () => {
  const receive = (group: string) => a.receive({ group, autoRenew: true, attemptId: 'lost' });
  await inAllGroups(receive);
  a = await a.successor();
  const repeated = receive(LAST);
  expect(await Promise.race([repeated, settle()])).toBeUndefined();
  await a.clock.advance(1);
  expect(await repeated).toMatchObject([{ body: 'm', attempt: 1 }]);
});

test('a repeated receive gets its lost retry while the new leader loads the leases', async () => {
  await inAllGroups((group) => a.receive({ group, autoRenew: true }));
  const name = retryTopic(LAST);
  await a.service.metadata.putTopic({ name, type: 'NORMAL', queues: 1, permission: 6 });
  await a.publish(testMessage('retry'), name);
  const receive = () => a.receive({ group: LAST, autoRenew: true, attemptId: 'lost' });
  await receive();
  a = await a.successor();
  const repeated = receive();
  await settle();
  await a.clock.advance(1);
  expect(await repeated).toMatchObject([{ body: 'retry', attempt: 1 }]);
});

test('the offsets of a slave are committed in several entries', async () => {
  const topicEpoch = a.state.tables.topics.get('T')!.epoch;
  const queue = { topic: 'T', queueId: 0, offset: 1, baseOffset: -1, topicEpoch };
  const commit = jest.spyOn(a.service.clientManagedOffsets, 'commit');
  const done = a.service.clientManagedOffsets.commitFromSlave(
    GROUPS.map((group) => ({ ...queue, group })),
  );
  const atFirst = commit.mock.calls.length;
  await done;
  expect(atFirst).toBeLessThan(500);
  expect(await a.service.consumers.committedOffset({ ...queue, group: LAST })).toBe(1);
});

test('one scan expires as many lite topics with many readers as with few', async () => {
  const { metadata, sends, retention, lite } = a.service;
  await metadata.putTopic({ name: 'L', type: 'LITE', queues: 1, permission: 6 });
  const filters = new Map([['L', ALL_MESSAGES.key]]);
  await inAllGroups((group) => a.service.subscriptions.declared('a', group, filters));
  await sends.send(
    'L',
    GROUPS.slice(0, 100).map((liteTopic) => testMessage('m', { liteTopic })),
  );
  await retention.purge('L', Infinity, false);
  jest.spyOn(lite, 'idleMs').mockReturnValue(0);
  await a.clock.advance(31_000);
  expect(a.state.tables.lite.count('L')).toBe(0);
});

test('the cursors of a deleted topic are stale at once, and are saved in several turns', async () => {
  await inAllGroups((group) => pull(group, 0));
  await a.clock.advance(1);
  const recordOf = (group: string) => a.state.tables.metadata.value(`cursors/T/${group}/broker-a`);
  const before = GROUPS.map(recordOf);
  const saved = () => GROUPS.filter((group, i) => recordOf(group) !== before[i]).length;
  const invalidated = jest.spyOn(Cursor.prototype, 'invalidate');
  await a.service.metadata.deleteTopic('T');
  await settle();
  expect(invalidated).toHaveBeenCalledTimes(GROUPS.length);
  expect(saved()).toBeLessThan(1_250);
  await a.clock.advance(1);
  await settle();
  expect(saved()).toBe(GROUPS.length);
});
