import { afterEach, beforeEach, expect, test } from '@jest/globals';
import { atOnce } from '@raftmq/base';
import { type ReadableQueues } from '../../state/trimmed-queues.js';
import { Tables, type TopicRow } from '../../state/tables/tables.js';
import { codeOf, ServiceFixture } from '../../testing/service-fixture.js';
import { MemoryStateStore, settle } from '../../testing/single-node.js';
import { TopicSizes } from './topic-sizes.js';

const T = { name: 'T', type: 'NORMAL', queues: 2, permission: 6 } as const;
let f: ServiceFixture;
let readers = 0;

beforeEach(async () => {
  f = await ServiceFixture.start();
  await f.service.cluster.open('broker-a', true);
  await f.service.metadata.putTopic(T);
});
afterEach(() => f.service.stop());

const limit = (retentionMs: number, retentionBytes = 0): Promise<void> =>
  f.service.retention.limit('T', { retentionMs, retentionBytes });
const purge = (beforeMs = Infinity, dryRun = false): Promise<number> =>
  f.service.retention.purge('T', beforeMs, dryRun);
/** What a group gets; a new one when none is named. */
const received = async (group = `g${readers++}`): Promise<string> =>
  (await f.receive({ group }))
    .map(({ body }) => body)
    .sort()
    .join('');

async function pass(seconds: number): Promise<void> {
  for (let i = 0; i < seconds; i++) {
    await f.clock.advance(1_000);
    await settle();
  }
}

test.each([false, true])(
  'a purge deletes ready and in-flight messages, but no later ones (ordered: %s)',
  async (fifo) => {
    await f.service.metadata.putGroup({ name: 'g', fifo, maxAttempts: 5 });
    await f.send('a', 'b');
    const out = await f.receive();
    await f.send('c');
    expect([await purge(Infinity, true), await purge(), await purge()]).toEqual([3, 3, 0]);
    await f.send('d', 'e');
    expect([await received('g'), await received()]).toEqual(['de', 'de']);
    await f.ack('g', out[0]!.handle);
    await pass(11);
    expect(await received('g')).toBe('de');
  },
);

test('a purge before a time is exact, and is in the saved rows', async () => {
  await f.send('a', 'b');
  await pass(1);
  await f.send('c');
  expect([await purge(f.clock.wallMs()), await received()]).toEqual([2, 'c']);
  const loaded = new Tables(new MemoryStateStore());
  loaded.load(new Map([...f.state.tables.rows()].map((row) => [row.key, row.encode()])));
  expect(loaded.topics.get('T')!.queues.map((queue) => queue!.startOffset)).toEqual([1, 1]);
});

test('messages expire by age, also under the next leader', async () => {
  await limit(60_000);
  await f.send('a');
  await pass(30);
  await f.send('b');
  f.state.roleChanged({ role: 'follower', term: 2, leaderId: null, writable: false });
  f.state.roleChanged({ role: 'leader', term: 3, leaderId: 0, writable: true });
  await pass(29);
  expect(await received()).toBe('ab');
  await pass(3);
  expect(await received()).toBe('b');
  await pass(30);
  expect([await received(), f.service.probe.messagesTrimmed]).toEqual(['', 2]);
});

test('the size limit keeps the newest messages of all queues, until it is removed', async () => {
  await f.send('a', 'b', 'c');
  await limit(0, (await f.service.retention.storage('T')).sizeBytes);
  await pass(6);
  expect(await received()).toBe('abc');
  await f.send('d', 'e', 'f');
  await pass(6);
  expect(await received()).toBe('def');
  await limit(0);
  await f.send('g');
  await pass(6);
  expect(await received()).toBe('defg');
});

test('neither limits nor a purge affect a recreated topic', async () => {
  await limit(1_000);
  await f.send('a');
  const { metadata } = f.service;
  f.node.hold = true;
  const recreated = [metadata.deleteTopic('T'), metadata.putTopic(T)];
  await settle();
  const purged = codeOf(purge());
  await settle();
  f.node.hold = false;
  f.node.commit();
  await Promise.all(recreated);
  await f.send('b', 'c');
  expect(await purged).toBe('TOPIC_NOT_FOUND');
  await pass(10);
  expect([await received(), f.state.tables.metadata.value('retention/T')]).toEqual(['bc', null]);
});

test('a limit must not be negative', async () => {
  expect(await codeOf(limit(-1))).toBe('BAD_REQUEST');
});

test('sizes over many blocks equal a plain sum, and sampled estimates are close', () => {
  const sizeAt = (position: number): number => 100 + (position % 37);
  const rows = [{ endOffset: 0 }, { endOffset: 0 }];
  const topic = { config: T, readQueues: 2, storedCopies: 1, queues: rows } as TopicRow;
  const sizes = new TopicSizes({
    minOffset: () => 0,
    maxOffset: () => 0,
    countTags: () => 0,
    read: (_, id, fromOffset, countMax) => {
      const count = Math.min(countMax, rows[id]!.endOffset - fromOffset);
      const positions = Array.from({ length: count }, (_, i) => (fromOffset + i) * 2 + id);
      return {
        fromOffset,
        count,
        positions,
        sizesBytes: positions.map(sizeAt),
        tagHashes: [],
      };
    },
  } satisfies ReadableQueues);
  let starts: readonly number[] = [0, 0];
  for (const end of [100, 2_048, 2_100, 2_700, 9_001]) {
    for (const row of rows) row.endOffset = end;
    starts = atOnce(sizes.startsWithin(topic, starts, 400_000));
    let first = end * 2;
    for (let left = 400_000; first > 0 && left >= sizeAt(first - 1);) left -= sizeAt(--first);
    expect(starts).toEqual([Math.ceil(first / 2), Math.floor(first / 2)]);
  }
  for (const row of rows) row.endOffset = 5e8;
  const { sizeBytes, sizeEstimated } = atOnce(sizes.estimate(topic));
  expect([Math.round(sizeBytes / 1e9), sizeEstimated]).toEqual([118, true]);
});

test('a reset that follows a trim in the log reports the new start', async () => {
  await f.send('a', 'b');
  await received('g');
  f.node.hold = true;
  const purged = purge();
  const reset = f.service.consumers.resetOffset('g', 'T', 0, { kind: 'beginning' }, false);
  await settle();
  f.node.hold = false;
  f.node.commit();
  expect([await purged, await reset]).toMatchObject([2, [{ after: 1 }]]);
});

test('a topic that keeps exceeding its size limit also expires by age', async () => {
  const { retention } = f.service;
  const policy = { ...f.agePolicy(), defaultMs: 1_000 };
  f.agePolicy = () => policy;
  await f.send(...'abcdefgh');
  await limit(3_000, (await retention.storage('T')).sizeBytes);
  for (const body of 'wxyz') {
    await f.send(body);
    await pass(2);
  }
  expect(await received()).toMatch(/^[w-z]+$/);
});
