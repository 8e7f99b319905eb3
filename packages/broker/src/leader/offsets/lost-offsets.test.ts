import { beforeEach, expect, test } from '@jest/globals';
import { createPrng, defaultsOf } from '@raftmq/base';
import { ALL_MESSAGES, storedBody } from '@raftmq/protocol';
import { ENTRY_HEADER_SIZE_BYTES, entryType, sealEntry, type Entry } from '@raftmq/raft';
import { codeOf, ServiceFixture, testMessage } from '../../testing/service-fixture.js';
import { brokerSettings } from '../../config/settings.js';
import { MessageQueries } from '../query/message-queries.js';
import { type PullClient } from '../consumers/client-kind.js';
import { ABSENT_MS } from '../consumers/timings.js';

const QUEUE = { group: 'g', topic: 'T', queueId: 0 };
const PUSH: PullClient = { clientId: 'a', connectionId: 'host:1', kind: 'clustering-push' };
const BROADCASTING: PullClient = { ...PUSH, kind: 'broadcasting-push' };
const PULL: PullClient = { ...PUSH, kind: 'clustering-pull' };
const UNKNOWN: PullClient = { ...PUSH, clientId: '', kind: 'unknown' };

let a: ServiceFixture;

beforeEach(async () => {
  a = await ServiceFixture.start();
  await a.service.cluster.open('broker-a', true);
  await a.service.metadata.putTopic({ name: 'T', type: 'MIXED', queues: 1, permission: 6 });
  await a.service.metadata.putGroup({ name: 'g', fifo: false, maxAttempts: 1_000 });
});

function requestAt(offset: number, group = 'g') {
  const { signal } = new AbortController();
  return { ...QUEUE, group, offset, batchSize: 4, pollingMs: 0, filter: ALL_MESSAGES, signal };
}

async function pull(client: PullClient, offset: number): Promise<string> {
  const result = await a.service.pulls.pull(requestAt(offset), client, null);
  if (result.records.length > 0) return result.records.map((one) => storedBody(one)).join('');
  return `${result.misplaced === null ? 'continue at' : 'moved to'} ${result.nextOffset}`;
}

/** Continues at a leader that lacks what `work` writes. */
async function lose<T>(work: () => Promise<T>): Promise<T> {
  const { lastIndex } = a.node.log;
  const result = await work();
  a = await a.successor(a.node.log.lastIndex - lastIndex);
  return result;
}

/** The queue becomes `abxyz`, where a lost message had the offset of `x`. */
async function diverge(): Promise<void> {
  await a.send('a', 'b');
  await lose(() => a.send('lost'));
  await a.send('x', 'y', 'z');
}

test.each([
  ['push', 'moved to 1', PUSH],
  ['unknown push', 'moved to 1', UNKNOWN],
  ['broadcasting', 'continue at 2', BROADCASTING],
  ['pull', 'moved to 2', PULL],
])('a %s consumer with a lost offset gets "%s", also after a restart', async (_, to, client) => {
  await diverge();
  await a.service.clientManagedOffsets.commit(QUEUE, 1);
  a = await a.successor();
  expect([await pull(client, 3), await pull(client, 9)]).toEqual([to, to]);
  expect(await pull(client, Number(to.at(-1)))).toContain('xyz');
});

test('a broadcasting consumer returns once, to the first divergence that it has missed', async () => {
  await diverge();
  expect(await codeOf(pull(UNKNOWN, 3))).toBe('PRECONDITION_FAILED');
  await pull(BROADCASTING, 2);
  a = await a.successor();
  expect(await pull(BROADCASTING, 4)).toBe('z');
  await lose(() => a.send('lost'));
  await a.send('v', 'w');
  expect(await pull(BROADCASTING, 6)).toBe('continue at 5');
  const other = { ...BROADCASTING, clientId: 'b' };
  expect(await pull(other, 6)).toBe('continue at 2');
  a.clock.nowMs += ABSENT_MS;
  expect(await pull(other, 6)).toBe('w');
});

test('after a restart, the backlog of a broadcasting group is needed for two minutes', async () => {
  await a.send('a', 'b');
  await a.service.pulls.pull(requestAt(0, 'new'), BROADCASTING, null);
  await a.send('c');
  a = await a.successor();
  expect([...a.service.cursors.uncommitted()].filter(Boolean)).toEqual([
    { ...QUEUE, group: 'new', offset: 0 },
  ]);
  a.clock.nowMs += 120_000;
  expect([...a.service.cursors.uncommitted()].filter(Boolean)).toEqual([]);
});

test('a refused write of the cursors is repeated', async () => {
  await a.send('a', 'b');
  await a.service.metadata.putGroup({ name: 'new', fifo: false, maxAttempts: 3 });
  a.node.refuse = 'overloaded';
  await a.service.pulls.pull(requestAt(0, 'new'), BROADCASTING, null);
  await a.clock.advance(1_500);
  a.node.refuse = null;
  await a.clock.advance(1_500);
  a = await a.successor();
  expect([...a.service.cursors.uncommitted()].filter(Boolean)).toEqual([
    { ...QUEUE, group: 'new', offset: 0 },
  ]);
});

test('a group without an offset that starts at the end returns only to the divergence', async () => {
  await diverge();
  expect(await a.service.clientManagedOffsets.start(QUEUE, PUSH)).toBeNull();
  expect(await pull(PUSH, 5)).toBe('continue at 2');
  expect(await pull(PUSH, 2)).toBe('xyz');
  expect(await a.service.clientManagedOffsets.commit(QUEUE, 5, PUSH)).toBe(true);
});

test('reading the offset allows no commit from the lost history', async () => {
  await diverge();
  const { clientManagedOffsets } = a.service;
  const tool: PullClient = { clientId: '', connectionId: 'host:2', kind: 'tool' };
  for (const client of [PUSH, tool]) {
    expect(await clientManagedOffsets.commit(QUEUE, 3, client)).toBe(false);
    await clientManagedOffsets.start(QUEUE, client);
    expect(await clientManagedOffsets.commit(QUEUE, 4, client)).toBe(false);
  }
});

test('a promoted slave keeps only commits of messages that it has served itself', async () => {
  await a.send('a', 'b');
  const { replicaReads } = a.service;
  const commit = { ...QUEUE, offset: 2, baseOffset: -1, topicEpoch: 0 };
  replicaReads.notePull(requestAt(1));
  expect(replicaReads.survivesPromotion(commit)).toBe(false);
  replicaReads.notePull(requestAt(0));
  expect(replicaReads.survivesPromotion(commit)).toBe(true);
});

test('only the receipt handles of lost deliveries fail, also if one backup is restored twice', async () => {
  await a.send('kept');
  const [kept] = await a.receive();
  const { lastIndex } = a.node.log;
  const handles = [kept!.handle];
  for (const body of ['first', 'second', 'third']) {
    a = await a.successor(a.node.log.lastIndex - lastIndex);
    await a.send(body);
    handles.push((await a.receive())[0]!.handle);
  }
  const invalid = 'INVALID_RECEIPT_HANDLE';
  expect(await a.ack('g', ...handles)).toEqual([null, invalid, invalid, null]);
});

test('the handle of a lost delayed message does not recall another with the same due time', async () => {
  const deliveryTimestampMs = a.clock.wallMs() + 60_000;
  const send = async (body: string): Promise<string> => {
    const message = {
      ...testMessage(body, { bornTimestampMs: a.clock.wallMs() }),
      deliveryTimestampMs,
    };
    return (await a.service.sends.send('T', [message])).outcomes![0]!.recallHandle;
  };
  const kept = await send('kept');
  const lost = await lose(() => send('lost'));
  await send('new');
  expect(await codeOf(a.service.timers.recall('T', lost))).toBe('RECALL_FAILED');
  expect(await a.service.timers.recall('T', kept)).toBe('id-kept');
  expect(a.state.tables.timers.pending).toBe(1);
});

test('the recall of a lost delayed message fails, and that of a recalled one succeeds again', async () => {
  const send = async (body: string, delayMs: number): Promise<string> => {
    const bornTimestampMs = a.clock.wallMs();
    const deliveryTimestampMs = bornTimestampMs + delayMs;
    const message = { ...testMessage(body, { bornTimestampMs }), deliveryTimestampMs };
    return (await a.service.sends.send('T', [message])).outcomes![0]!.recallHandle;
  };
  const kept = await send('kept', 60_000);
  const lost = await lose(() => send('lost', 70_000));
  await send('new', 80_000);
  const { log } = a.service;
  const entries = a.node.log.read(1, a.node.log.lastIndex);
  const positions = entries.map(({ position }) => position).reverse();
  a.service.timers.history = new MessageQueries({
    tables: a.state.tables,
    consumeQueues: a.service.queues,
    log,
    clock: a.clock,
    settings: defaultsOf(brokerSettings),
    // The query verifies each candidate against the log.
    messageIndex: { find: () => Promise.resolve({ positions, missingBytes: 0 }) },
  });
  expect(await codeOf(a.service.timers.recall('T', lost))).toBe('RECALL_FAILED');
  for (let i = 0; i < 2; i++) expect(await a.service.timers.recall('T', kept)).toBe('id-kept');
});

test('a skipped entry diverges at the first term that does not depend on it', async () => {
  const { state } = await ServiceFixture.start();
  const apply = (type: Entry['type'], term: number): void => {
    // The records through term 2 depend on the skipped entry.
    const frame = Buffer.alloc(ENTRY_HEADER_SIZE_BYTES + 8).fill(2, ENTRY_HEADER_SIZE_BYTES + 7);
    const place = { index: state.appliedIndex + 1, term, position: 1_000 * term };
    state.apply(sealEntry(frame, { ...place, type, storeTimestampMs: 1, recordCount: 0 }), null);
  };
  apply(entryType.skippedTombstone, 1);
  for (const term of [2, 3, 4]) apply(entryType.noop, term);
  expect(state.tables.divergences.list.map(({ position }) => position)).toEqual([3_000]);
});

/** A consumer that keeps its offset through every change of the leader. */
function modelConsumer(client: PullClient, i: number) {
  const queue = { ...QUEUE, group: `model-${i}` };
  const seen = new Set<string>();
  let offset = 0;
  const read = async (): Promise<void> => {
    const result = await a.service.pulls.pull(requestAt(offset, queue.group), client, null);
    for (const record of result.records) seen.add(storedBody(record).toString());
    offset = result.nextOffset;
  };
  const commit = async (): Promise<void> => {
    if (client === BROADCASTING) return;
    await codeOf(a.service.clientManagedOffsets.commit(queue, offset, client));
  };
  const restart = async (): Promise<void> => {
    if (client !== BROADCASTING)
      offset = (await a.service.clientManagedOffsets.start(queue, client)) ?? 0;
  };
  return { seen, read, steps: [read, read, read, commit, restart] };
}

test.each(Array.from({ length: 10 }, (_, seed) => seed))(
  'no consumer skips a message through random losses and failovers, seed %d',
  async (seed) => {
    const random = createPrng(seed);
    const { lastIndex: setupIndex } = a.node.log;
    const consumers = [PUSH, BROADCASTING, PULL].map(modelConsumer);
    const held: { body: string; handle: string }[] = [];
    const processed = new Set<string>();
    const receive = async (): Promise<unknown> => held.push(...(await a.receive({ batchSize: 1 })));
    const ack = async (): Promise<void> => {
      for (const { body, handle } of held.splice(random.integer(0, held.length), 1)) {
        processed.add(body);
        await a.ack('g', handle);
      }
    };
    const steps = [...consumers.flatMap((one) => one.steps), receive, receive, receive, ack];
    for (let step = 0; step < 200; step++) {
      if (random.withProbability(0.05))
        a = await a.successor(Math.min(random.pick([0, 3, 12]), a.node.log.lastIndex - setupIndex));
      else if (random.withProbability(0.25)) await a.send(`m${step}`);
      else await random.pick(steps)();
    }
    const { records } = await a.service.consumers.pull({ ...requestAt(0), batchSize: 200 });
    const stored = records.map((record) => storedBody(record).toString());
    await a.clock.advance(10_001);
    for (let round = 0; round < 20; round++) {
      for (const { read } of consumers) await read();
      for (const { body } of await a.receive()) processed.add(body);
    }
    const missed = [processed, ...consumers.map(({ seen }) => seen)].map((seen) =>
      stored.filter((body) => !seen.has(body)),
    );
    expect(missed).toEqual([[], [], [], []]);
  },
);
