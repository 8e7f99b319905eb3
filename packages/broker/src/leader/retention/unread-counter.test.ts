import { afterEach, expect, test } from '@jest/globals';
import { liteAction } from '@raftmq/protocol';
import { Tables } from '../../state/tables/tables.js';
import { ServiceFixture, testMessage } from '../../testing/service-fixture.js';
import { MemoryStateStore } from '../../testing/single-node.js';

const T = { name: 'T', type: 'NORMAL', queues: 1, permission: 6 } as const;
let f: ServiceFixture;
afterEach(() => f.service.stop());

async function start(queues = 1): Promise<void> {
  f = await ServiceFixture.start();
  await f.service.cluster.open('broker-a', true);
  await f.service.metadata.putTopic({ ...T, queues });
  await f.send('a', 'b', 'c', 'd');
}

/** Trims a topic, by default all of it. */
function trim(name = 'T', starts?: number[]): Promise<void> {
  const topic = f.state.tables.topics.get(name)!;
  starts ??= Array.from(topic.queues, (queue) => queue?.endOffset ?? 0);
  return finish(f.service.retention.trimAll([{ topic, starts, keeps: 'nothing' }]));
}
const commit = (group: string, offset: number): Promise<number> =>
  f.service.consumers.updateOffset({ group, topic: 'T', queueId: 0 }, offset);
const counts = ({ deletedUnread } = f.state.tables): object =>
  Object.fromEntries([...deletedUnread.all()].map(([group, { count }]) => [group, count]));

/** Waits for work that may yield to the clock. */
async function finish(work: Promise<unknown>): Promise<void> {
  let isDone = false;
  void work.finally(() => (isDone = true));
  while (!isDone) await f.clock.advance(1);
}

test('each offline group counts its unacknowledged messages once, also under the next leader', async () => {
  await start();
  await f.ack('g', (await f.receive({ batchSize: 3 }))[1]!.handle);
  await commit('pull', 2);
  await commit('done', 4);
  await trim();
  await f.send('e');
  expect(counts()).toEqual({ g: 3, pull: 2 });
  f.state.roleChanged({ role: 'follower', term: 2, leaderId: null, writable: false });
  await trim();
  f.state.roleChanged({ role: 'leader', term: 3, leaderId: 0, writable: true });
  await trim();
  expect(counts()).toEqual({ g: 4, pull: 3, done: 1 });
  const loaded = new Tables(new MemoryStateStore());
  loaded.load(new Map([...f.state.tables.rows()].map((row) => [row.key, row.encode()])));
  expect(counts(loaded)).toEqual(counts());
  expect(loaded.deletedUnread.countedEnd(loaded.topics.get('T')!, 0)).toBe(5);
  await f.service.metadata.deleteGroup('g');
  expect(counts()).toEqual({ pull: 3, done: 1 });
  await f.service.metadata.deleteTopic('T');
  expect([...f.state.tables.deletedUnread.rows()]).toEqual([]);
});

test('a new group does not count earlier deletions, but later ones in every queue', async () => {
  await start(2);
  await trim();
  await commit('new', 2);
  expect(counts()).toEqual({});
  await f.send('e', 'f');
  await trim();
  expect(counts()).toEqual({ new: 2 });
});

test('an offline group counts the messages of its own lite topics, each once', async () => {
  f = await ServiceFixture.start();
  const { cluster, metadata, consumers, retention } = f.service;
  await cluster.open('broker-a', true);
  await metadata.putTopic({ ...T, type: 'LITE' });
  const client = { topic: 'T', group: 'g', clientId: 'client', start: null };
  await consumers.syncLiteSubscription({
    ...client,
    names: ['a'],
    action: liteAction.COMPLETE_ADD,
  });
  for (const [n, liteTopic] of [...'aabaa'].entries())
    await f.publish(testMessage(`${n}`, { liteTopic }));
  await f.ack('g', (await f.receive({ batchSize: 1 }))[0]!.handle);
  consumers.clientGone('client', null);
  await trim('T', [4]);
  await trim('T', [4]);
  expect(counts()).toEqual({ g: 2 });
  await retention.limit('T', { retentionMs: 1_000, retentionBytes: 0 });
  await f.clock.advance(20_000);
  expect(counts()).toEqual({ g: 3 });
});

test('retries count before the group has read its retry topic', async () => {
  await start();
  await commit('g', 4);
  await f.service.metadata.putTopic({ ...T, name: '%RETRY%g' });
  await f.publish(testMessage('again'), '%RETRY%g');
  await trim('%RETRY%g');
  expect(f.state.tables.deletedUnread.of('g')).toMatchObject([{ topic: '%RETRY%g', count: 1 }]);
});

test.each([
  { retentionMs: 1_000, retentionBytes: 0 },
  { retentionMs: 0, retentionBytes: 1 },
])('the limits %j count, and a purge does not', async (limits) => {
  await start();
  await f.service.metadata.putGroup({ name: 'g', fifo: true, maxAttempts: 5 });
  await commit('g', 1);
  await f.service.retention.purge('T', Infinity, false);
  await f.send('e', 'f');
  await f.service.retention.limit('T', limits);
  await f.clock.advance(20_000);
  expect(f.service.queues.minOffset('T', 0)).toBe(6);
  expect(counts()).toEqual({ g: 2 });
});
