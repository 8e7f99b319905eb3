import { beforeEach, expect, test } from '@jest/globals';
import { Slicer } from '@raftmq/base';
import { metadataEntry } from '@raftmq/broker-store/schema';
import {
  ALL_MESSAGES,
  encodeStoredMessage,
  prepareStoredMessage,
  filterOfKey,
  liteAction,
} from '@raftmq/protocol';
import { ServiceFixture, testMessage } from '../testing/service-fixture.js';
import { settle } from '../testing/single-node.js';
import { generationOf } from './copies/record-reader.js';
import { Overlap } from './subscriptions/overlap.js';

const SHARE = 'share exceeded: user a';
const QUEUE = { group: 'g', topic: 'T', queueId: 0 };
const CLIENT = {
  user: 'a',
  clientId: 'late',
  connectionId: 'host:1',
  kind: 'tool',
} as const;
let f: ServiceFixture;

const putTopic = (name: string, user: string | null = null) =>
  f.service.metadata.putTopic(
    { name, type: name === 'L' ? 'LITE' : 'MIXED', queues: 1, permission: 6 },
    { user },
  );
const numbers = (length: number) => Array.from({ length }, (_, i) => `${i}`);

/** Lowers a table's limit to 32, of which one user can hold 30. Returns what user a holds. */
function lowered(name: string): () => number {
  const shares = f.service.userShares.find(({ table }) => table.name === name)!;
  Object.assign(shares.table, { limit: () => 32 });
  return () => shares.heldBy('a');
}

function changeTerm(): void {
  f.state.roleChanged({ role: 'follower', term: 2, leaderId: 1, writable: false });
  f.state.roleChanged({ role: 'leader', term: 3, leaderId: 0, writable: true });
}

const pull = (clientId: string, user: string, offset = 0) =>
  f.service.pulls.pullAs(
    {
      user,
      group: 'g',
      topic: 'T',
      queueId: 0,
      offset,
      batchSize: 1,
      pollingMs: 0,
      filter: ALL_MESSAGES,
      signal: new AbortController().signal,
    },
    clientId,
  );

beforeEach(async () => {
  f = await ServiceFixture.start();
  await putTopic('T');
});

test('a member beyond the share gets no message until another has left', async () => {
  const held = lowered('group_members');
  for (const clientId of numbers(30)) await f.receive({ clientId, user: 'a' });
  await f.receive({ clientId: 'other', user: 'b' });
  await f.send('x');
  await expect(f.receive({ user: 'a' })).rejects.toThrow(SHARE);
  for (const clientId of numbers(30)) f.service.subscriptions.gone(clientId, 'g');
  expect(held()).toBe(0);
  expect(await f.receive({ user: 'a' })).toHaveLength(1);
});

test.each<[string, () => unknown]>([
  ['expiry', () => f.clock.advance(660_000)],
  ['the deletion of its group', () => f.service.metadata.deleteGroup('g')],
  ['a leader change', changeTerm],
])('a pull beyond the share is refused, and %s releases a cursor', async (_, release) => {
  const held = lowered('pull_cursors');
  for (const clientId of numbers(30)) await pull(clientId, 'a');
  await expect(pull('more', 'a')).rejects.toThrow(SHARE);
  await pull('0', 'a');
  await pull('other', 'b');
  await release();
  await pull('more', 'a');
  expect(held()).toBe(1);
});

test('a delayed message counts until it is recalled or due', async () => {
  const held = lowered('delayed_messages');

  const send = (id: string, user = 'a') =>
    f.service.sends.send('T', [{ ...testMessage(id), delayMs: 1_000 }], 'c', undefined, user);
  const sent = Promise.all(numbers(30).map((id) => send(id)));
  await expect(send('more')).rejects.toThrow(SHARE);
  await f.service.timers.recall('T', (await sent)[0]!.outcomes![0]!.recallHandle);
  expect(held()).toBe(29);
  await send('other', 'b');
  await f.clock.advance(2_000);
  await settle();
  expect([held(), f.service.timers.pending]).toEqual([0, 0]);
});

test('a group reserves its retry and dead-letter topics, which the share never refuses', async () => {
  const topics = lowered('topics');
  const groups = lowered('consumer_groups');
  const { metadata } = f.service;
  await f.receive({ user: 'a' });
  await Promise.allSettled(numbers(40).map((name) => putTopic(name, 'a')));
  expect([topics(), groups()]).toEqual([29, 1]);
  await expect(metadata.createGroup('more', 'a')).rejects.toThrow(SHARE);
  await putTopic('%DLQ%g', 'a');
  await putTopic('other', 'b');
  await metadata.deleteGroup('g');
  await metadata.deleteTopic('0');
  metadata.admitAutoCreation('failed', 'a')();
  expect([topics(), groups()]).toEqual([26, 0]);
  changeTerm();
  await metadata.deleteTopic('1');
  expect(topics()).toBe(0);
});

test('lite topics and subscriptions count until they end', async () => {
  const topics = lowered('lite_topics');
  const subscriptions = lowered('lite_subscriptions');
  await putTopic('L');
  let writes = 0;
  const subscribe = (names: string[]) =>
    f.service.consumers.syncLiteSubscription({
      user: 'a',
      topic: 'L',
      group: 'g',
      clientId: 'c',
      action: liteAction.COMPLETE_ADD,
      names,
      start: null,
      admitWrite: () => void writes++,
    });
  const send = (liteTopic: string, user = 'a') =>
    f.service.sends.send('L', [testMessage(liteTopic, { liteTopic })], 'c', undefined, user);
  await subscribe(numbers(29));
  await subscribe(numbers(29));
  expect(writes).toBe(1);
  await expect(subscribe(numbers(30))).rejects.toThrow('user a has 30 lite subscriptions');
  await send('last');
  await expect(send('more')).rejects.toThrow('user a has 30 lite topics');
  await send('0');
  const batch = ['0', 'x', 'x', 'y'].map((liteTopic, i) => testMessage(`${i}`, { liteTopic }));
  const sliced = f.service.sends.send('L', batch, 'c', new Slicer(f.clock), 'a');
  await expect(sliced).rejects.toThrow('needs 2 more');
  await send('more', 'b');
  await subscribe(['0']);
  expect(subscriptions()).toBe(2);
  f.service.consumers.clientGone('c', null);
  await settle();
  expect(subscriptions()).toBe(0);
  await f.service.metadata.deleteTopic('L');
  expect([topics(), f.state.tables.lite.totals]).toEqual([0, { topics: 0, subscriptions: 0 }]);
});

test("a receive waits while its user's write budget does not cover the record of its filter", async () => {
  await f.service.cluster.open('broker-a', true);
  await f.send('x');
  f.admitsRecord = (user) => user !== 'a';
  const received = f.receive({ user: 'a' });
  expect(await Promise.race([received, f.clock.advance(1_000).then(settle)])).toBeUndefined();
  const record = f.state.tables.metadata.value('subscriptions/g/broker-a');
  const elsewhere = new Map(['T', 'U'].map((topic) => [topic, new Map([['TAG x', 1]])]));
  expect(Overlap.liveIn(record, elsewhere).map(({ key }) => key)).toEqual(['*', '*']);
  f.admitsRecord = () => true;
  await f.clock.advance(1_000);
  expect(await received).toHaveLength(1);
});

test.each(['poll', 'declaration'])(
  'others do not skip the messages of a member whose %s is beyond the share',
  async (how) => {
    const held = lowered('group_members');
    const { subscriptions } = f.service;
    const x = filterOfKey('TAG x');
    const y = filterOfKey('TAG y');
    for (const clientId of numbers(30)) await f.receive({ clientId, user: 'a', filter: x });
    const late = { clientId: 'late', user: 'a', filter: y };
    if (how === 'poll') await expect(f.receive(late)).rejects.toThrow(SHARE);
    else subscriptions.declared('late', 'g', new Map([['T', y.key]]), 'client', 'a');
    await f.sendTagged(['kept', 'y']);
    expect(await f.receive({ clientId: '0', user: 'a', filter: x })).toEqual([]);
    expect([held(), f.service.consumerTable.size]).toEqual([30, 30]);
    subscriptions.gone('1', 'g');
    expect(await f.receive(late)).toHaveLength(1);
  },
);

test('a consumer beyond the share gets its offset, and follows a later reset', async () => {
  lowered('pull_cursors');
  const { clientManagedOffsets, consumers, userShares } = f.service;
  await f.send('x', 'y');
  for (const clientId of numbers(30)) await pull(clientId, 'a');
  await clientManagedOffsets.commit(QUEUE, 1);
  expect(await clientManagedOffsets.start(QUEUE, CLIENT)).toBe(1);
  await consumers.resetOffset('g', 'T', null, { kind: 'beginning' }, false);
  for (const { table } of userShares) Object.assign(table, { limit: () => Infinity });
  expect(await pull('late', 'a', 1)).toMatchObject({ records: [], nextOffset: 0 });
});

test('a commit that a commit in flight covers writes nothing', async () => {
  await f.send('x', 'y', 'z');
  await pull('c', 'a');
  await Promise.all(
    [2, 2, 1, 3, 3].map((at) => f.service.clientManagedOffsets.commit(QUEUE, at, CLIENT)),
  );
  expect(f.service.probe.offsetUpdates).toBe(2);
  expect(await f.service.consumers.committedOffset(QUEUE)).toBe(3);
});

test.each([
  ['delayed_messages', 0, 'T'],
  ['delayed_messages', 8, 'T'],
  ['lite_topics', 0, 'L'],
])(
  'copies count for the share of %s after a correction by %i hours, and a refusal leaves their progress',
  async (table, hours, topic) => {
    const nowMs = f.clock.wallMs() + hours * 3_600_000;
    await f.service.groupTime.correct(nowMs);
    const held = lowered(table);
    await putTopic('L');
    await f.receive({});
    const { tables } = f.state;
    const copies = numbers(31).map((name, sourceOffset) => {
      const message = testMessage(name, topic === 'L' ? { liteTopic: name } : {});
      const record = encodeStoredMessage(prepareStoredMessage(message, topic));
      return {
        record,
        queueId: 0,
        sourceOffset,
        dueMs: topic === 'L' ? 0 : nowMs + 1_000,
      };
    });
    const generation = generationOf(tables, tables.topics.get(topic)!);
    const append = (version: number, count: number) =>
      f.service.records.appender.append({
        user: 'a',
        topic,
        generation,
        queues: 1,
        name: 'copy',
        key: 'k',
        version,
        nextOffset: count,
        note: '',
        copies: copies.slice(0, count),
        messageGroups: [],
      });
    await expect(append(0, 31)).rejects.toThrow(SHARE);
    await append(1, 30);
    expect(held()).toBe(30);
  },
);

test('retained offsets count until their group is deleted with them', async () => {
  const held = lowered('retained_offsets');
  const { metadata } = f.service;
  await f.send('x');
  const retain = async (group: string, user: string) => {
    await f.receive({ group });
    await metadata.deleteGroupConfig(group, user);
  };
  for (const group of numbers(30)) await retain(`g${group}`, 'a');
  await expect(retain('late', 'a')).rejects.toThrow(SHARE);
  expect(metadata.group('late')).not.toBeNull();
  await metadata.deleteGroup('g0');
  await retain('late', 'a');
  await retain('other', 'b');
  expect(held()).toBe(30);
});

test('consume modes count until their group is deleted', async () => {
  const held = lowered('consume_modes');
  const { metadata, cluster } = f.service;
  await cluster.open('broker-a', true);
  const put = async (group: string, user: string | null) => {
    const release = metadata.shares.reserveMode(group, 'T', user);
    await metadata.createGroup(group);
    await cluster.put(...metadataEntry('mode', [group, 'T'], 'POP'));
    release();
  };
  for (const group of numbers(30)) await put(`g${group}`, 'a');
  await expect(put('late', 'a')).rejects.toThrow(SHARE);
  await put('g1', 'a');
  await put('other', 'b');
  await put('super', null);
  await expect(put('late', null)).rejects.toThrow('32 consume modes are set');
  await metadata.deleteGroup('g0');
  await cluster.follow();
  expect(held()).toBe(29);
});
