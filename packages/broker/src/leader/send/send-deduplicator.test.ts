import { beforeEach, describe, expect, test } from '@jest/globals';
import { atOnce, isMqError, MqError, silentLogger, Slicer } from '@raftmq/base';
import { prepareStoredMessage, storedBody, storedMessageId } from '@raftmq/protocol';
import { ENTRY_HEADER_SIZE_BYTES, entryType, sealEntry, type Proposal } from '@raftmq/raft';
import { type PublishMessage, type SendResult, type TopicConfig } from '../../messaging.js';
import { RecentSends } from '../../state/recent-sends.js';
import { openBrokerState } from '../../state/recovery.js';
import {
  ManualClock,
  MemoryConsumeQueueStore,
  MemoryStateStore,
  settle,
  SingleNode,
  unexpectedFatal,
} from '../../testing/single-node.js';
import { type BrokerStateMachine } from '../../state/state-machine.js';
import { NextOffsets, RecordsProposer, type Proposer } from '../common/proposals.js';
import { SendDeduplicator } from './send-deduplicator.js';
import { createMessagingProbe, type MessagingProbe } from '../common/probe.js';

const config: TopicConfig = { name: 'T', type: 'NORMAL', queues: 2, permission: 6 };
const limits = { sendDedupWindowMs: 120_000, maxSendDedupEntries: 8192 };

let clock: ManualClock;
let node: SingleNode;
let stateStore: MemoryStateStore;
let consumeQueues: MemoryConsumeQueueStore;
let state: BrokerStateMachine;
let deduplicator: SendDeduplicator;
let probe: MessagingProbe;
let records: RecordsProposer;
let leads: boolean;

/** A replica that leads, over the log and the saved rows that there are. */
async function lead(
  proposer: Proposer = node,
  remembers = true,
  queues = new MemoryConsumeQueueStore(),
): Promise<void> {
  consumeQueues = queues;
  state = await openBrokerState({
    stateStore,
    consumeQueues,
    log: node.log,
    logger: silentLogger,
    recentSends: remembers ? new RecentSends(limits, Buffer.from('01234567')) : null,
    sendDedupRebuildBytes: 1024 * 1024,
    onFatal: unexpectedFatal,
  });
  for (const entry of node.log.read(state.appliedIndex + 1, node.log.lastIndex)) {
    state.apply(entry, null);
  }
  node.machines.splice(0, node.machines.length, state);
  probe = createMessagingProbe();
  leads = true;
  const offsets = new NextOffsets(state.tables);
  records = new RecordsProposer(proposer, offsets, state.tables);
  deduplicator = new SendDeduplicator({
    recent: state.recentSends,
    tables: state.tables,
    proposer,
    offsets,
    consumeQueues,
    log: node.log,
    clock,
    probe,
    state,
    placement: { refusal: () => null },
    leadership: { refusal: () => (leads ? null : (new Error('not leading') as never)) },
  });
}

beforeEach(async () => {
  clock = new ManualClock();
  node = new SingleNode(clock);
  stateStore = new MemoryStateStore();
  await lead();
  await records.command({ kind: 'put-topic', topic: config, ifMissing: false });
});

function message(messageId: string, body = `body of ${messageId}`): PublishMessage {
  return {
    messageId,
    body: Buffer.from(body),
    tag: null,
    keys: [],
    userProperties: [],
    messageGroup: null,
    traceContext: null,
    bornTimestampMs: 1,
    bornHost: 'host',
    gzip: false,
  };
}

function send(messages: readonly PublishMessage[], queueId = 0, sender = 0): Promise<SendResult> {
  const topic = state.tables.topics.get('T')!;
  const prepared = messages.map((m) => prepareStoredMessage(m, 'T', { sender }));
  return deduplicator.send({ topic, queueId, messages, prepared });
}

/** `id=body` of all that is stored in a queue. */
function stored(queueId = 0): string[] {
  node.log.slow = false;
  const { count, positions, sizesBytes } = consumeQueues.read('T', queueId, 0, 10_000);
  return Array.from({ length: count }, (_, i) => {
    const record = node.log.cachedRecord(positions[i]!, sizesBytes[i]!)!;
    return `${storedMessageId(record)}=${storedBody(record).toString()}`;
  });
}

const codeOf = (promise: Promise<unknown>): Promise<string> =>
  promise.then(
    () => 'OK',
    (error: unknown) => (isMqError(error) ? error.code : String(error)),
  );

const offsetsOf = ({ firstQueueOffset, outcomes }: SendResult, count: number): readonly number[] =>
  outcomes?.map(({ offset }) => offset) ??
  Array.from({ length: count }, (_, i) => firstQueueOffset + i);

test('a message of a large run is found while it is in flight, staged and stored', async () => {
  const messages = Array.from({ length: 4_097 }, (_, i) => message(`m${i}`));
  const prepared = messages.map((one) => prepareStoredMessage(one, 'T'));
  const call = { topic: state.tables.topics.get('T')!, queueId: 0, messages, prepared };
  node.hold = true;
  const results = [deduplicator.sendLarge(call, new Slicer(clock), () => undefined)];
  await settle();
  await clock.advance(0);
  results.push(send([message('m7')]));
  node.seal();
  atOnce(state.stage(node.log.entries.at(-1)!));
  results.push(send([message('m4096')]));
  node.hold = false;
  node.commit();
  await settle();
  results.push(send([message('m9')]));
  expect((await Promise.all(results)).map((one) => one.firstQueueOffset)).toEqual([0, 7, 4096, 9]);
  expect(consumeQueues.maxOffset('T', 0)).toBe(4_097);
});

describe('a message that was stored', () => {
  test.each([false, true])(
    'gets the offset of the original and is not stored again (from disk: %s)',
    async (slow) => {
      await send([message('x')]);
      await send([message('a')]);
      node.log.slow = slow;
      const again = await send([message('a')], 1);
      expect(again).toMatchObject({
        firstQueueOffset: 1,
        outcomes: [{ offset: 1, isNew: false }],
      });
      expect(await Promise.all([send([message('a')]), send([message('a')])])).toMatchObject([
        { firstQueueOffset: 1 },
        { firstQueueOffset: 1 },
      ]);
      expect(stored()).toEqual(['x=body of x', 'a=body of a']);
      expect(stored(1)).toEqual([]);
      expect(probe.messagesRepeated).toBe(3);
    },
  );

  test('is deduplicated in a batch, also among new messages', async () => {
    const first = await send([message('a'), message('b'), message('c')]);
    expect(first.outcomes).toBeNull();
    expect(offsetsOf(await send([message('a'), message('b'), message('c')]), 3)).toEqual([0, 1, 2]);
    const mixed = await send([message('d'), message('b'), message('e'), message('a')]);
    expect(offsetsOf(mixed, 4)).toEqual([3, 1, 4, 0]);
    expect(mixed.outcomes!.map(({ isNew }) => isNew)).toEqual([true, false, true, false]);
    expect(stored()).toHaveLength(5);
    expect(probe.messagesRepeated).toBe(5);
  });

  test.each([
    ['sender', {}, 8],
    ['tag', { tag: 'other' }, 7],
    ['property', { userProperties: ['name', 'other'] }, 7],
  ])('with the same id and another %s is another message', async (_, fields, sender) => {
    const first = message('a');
    const other = { ...first, ...fields };
    await send([first], 0, 7);
    expect(await send([other], 0, sender)).toMatchObject({ firstQueueOffset: 1, outcomes: null });
    expect(await send([first], 0, 7)).toMatchObject({ firstQueueOffset: 0 });
    await lead();
    expect(await send([other], 0, sender)).toMatchObject({ firstQueueOffset: 1 });
    expect(stored()).toHaveLength(2);
  });

  test('is deduplicated across connections and trace contexts', async () => {
    await send([{ ...message('a'), bornHost: '[::1]:1', traceContext: 'one' }]);
    await send([{ ...message('a'), bornHost: '[::1]:2', traceContext: 'two' }]);
    expect(stored()).toHaveLength(1);
  });

  test('with the same id and another body is another message', async () => {
    await send([message('a', 'one')]);
    expect(await send([message('a', 'two')])).toMatchObject({ queueId: 0, firstQueueOffset: 1 });
    expect(await send([message('a', 'one')])).toMatchObject({ firstQueueOffset: 0 });
    expect(await send([message('a', 'two')])).toMatchObject({ firstQueueOffset: 1 });
    expect(stored()).toEqual(['a=one', 'a=two']);
  });

  test('is forgotten after the window', async () => {
    await send([message('a')]);
    clock.nowMs += limits.sendDedupWindowMs;
    await send([message('a')]);
    expect(stored()).toHaveLength(1);
    clock.nowMs += 2_000;
    await send([message('a')]);
    expect(stored()).toHaveLength(2);
  });

  test('is forgotten when its topic is deleted', async () => {
    await send([message('a')]);
    await records.command({ kind: 'delete-topic', name: 'T' });
    await consumeQueues.deleteTopic('T');
    await records.command({ kind: 'put-topic', topic: config, ifMissing: false });
    expect(await send([message('a')])).toMatchObject({ queueId: 0, firstQueueOffset: 0 });
    expect(stored()).toEqual(['a=body of a']);
  });

  test.each([false, true])(
    'is deduplicated by the next leader (restarted from saved rows: %s)',
    async (saved) => {
      await send([message('a'), message('b')]);
      if (saved) {
        const { appliedIndex, rows, cold } = state.capture();
        await stateStore.save(appliedIndex, atOnce(rows), atOnce(cold));
      }
      const before = consumeQueues;
      await lead();
      expect(state.appliedIndex).toBe(node.log.lastIndex);
      // Where rows are saved, the queue files are as well.
      if (saved) expect(consumeQueues.maxOffset('T', 0)).toBe(before.maxOffset('T', 0));
      expect(offsetsOf(await send([message('a'), message('b')]), 2)).toEqual([0, 1]);
      expect(stored()).toHaveLength(2);
    },
  );

  test.each([0, 1, 2])('is deduplicated after a restart with damage in send %i', async (n) => {
    const ids = ['a', 'b', 'c'];
    const damagedIndex = node.log.lastIndex + 1 + n;
    for (const id of ids) await send([message(id)]);
    const { appliedIndex, rows, cold } = state.capture();
    await stateStore.save(appliedIndex, atOnce(rows), atOnce(cold));
    const read = node.log.read.bind(node.log);
    node.log.read = (fromIndex, throughIndex) => {
      if (fromIndex === damagedIndex) throw new MqError('LOG_CORRUPTED', 'damaged');
      return read(fromIndex, Math.min(fromIndex, throughIndex));
    };
    await lead(node, true, consumeQueues);
    node.log.read = read;
    for (const id of ids.toSpliced(n, 1)) await send([message(id)]);
    expect(stored()).toHaveLength(3);
  });

  test('is stored again when deduplication is off', async () => {
    await lead(node, false);
    await send([message('a')]);
    expect(await send([message('a')])).toMatchObject({ queueId: 0, firstQueueOffset: 1 });
  });
});

describe('a message in flight', () => {
  test('makes a duplicate wait for its outcome', async () => {
    node.hold = true;
    const first = send([message('a'), message('b')]);
    const again = [send([message('b')]), send([message('a'), message('b'), message('c')])];
    await settle();
    expect(node.waiting).toBe(1);
    node.hold = false;
    node.commit();
    expect(offsetsOf(await first, 2)).toEqual([0, 1]);
    expect(offsetsOf(await again[0]!, 1)).toEqual([1]);
    expect(offsetsOf(await again[1]!, 3)).toEqual([0, 1, 2]);
    expect(stored()).toHaveLength(3);
    expect(deduplicator.open).toBe(0);
  });

  test('makes a duplicate wait even if the original send was acknowledged early', async () => {
    const held: Proposal[] = [];
    await lead({ acknowledgesEarly: true, propose: (proposal) => void held.push(proposal) });
    const first = send([message('a')]);
    const proposal = held[0]!;
    proposal.write(Buffer.alloc(proposal.sizeBytes), 0, {
      index: 9,
      term: 1,
      position: 0,
      storeTimestampMs: 1,
    });
    proposal.storedByLeader!();
    expect(offsetsOf(await first, 1)).toEqual([0]);
    await settle();
    const again = codeOf(send([message('a')]));
    await settle();
    expect(held).toHaveLength(1);
    proposal.rejected('lost');
    expect(await again).toBe('HA_NOT_AVAILABLE');
  });

  test('does not block a send with another body or sender', async () => {
    node.hold = true;
    const sent = [message('a', 'one'), message('a', 'two')].map((m) => send([m]));
    sent.push(send([message('a', 'one')], 0, 1));
    await settle();
    expect(node.waiting).toBe(1);
    node.hold = false;
    node.commit();
    expect((await Promise.all(sent)).map((result) => result.firstQueueOffset)).toEqual([0, 1, 2]);
  });

  test('fails all waiting duplicates when it fails, and can then be sent again', async () => {
    node.hold = true;
    const sent = [codeOf(send([message('a')])), codeOf(send([message('a')]))];
    await settle();
    node.lose();
    expect(await Promise.all(sent)).toEqual(['HA_NOT_AVAILABLE', 'HA_NOT_AVAILABLE']);
    node.hold = false;
    await lead();
    expect(await send([message('a')])).toMatchObject({ queueId: 0, firstQueueOffset: 0 });
    node.refuse = 'overloaded';
    expect(await codeOf(send([message('b')]))).toBe('TOO_MANY_REQUESTS');
    node.refuse = null;
    expect(await send([message('b')])).toMatchObject({ queueId: 0, firstQueueOffset: 1 });
  });

  test('is stored once when two concurrent lookups both find no original', async () => {
    await send([message('a', 'other')]);
    const both = [send([message('a')]), send([message('a')])];
    expect((await Promise.all(both)).map((result) => result.firstQueueOffset)).toEqual([1, 1]);
    expect(stored()).toHaveLength(2);
  });

  test('is not stored by a deposed leader', async () => {
    await send([message('a', 'other')]);
    node.log.slow = true;
    const late = codeOf(send([message('a')]));
    leads = false;
    expect(await late).toBe('Error: not leading');
    expect(stored()).toHaveLength(1);
  });

  test('still blocks duplicates while its outcome is unknown', async () => {
    const proposals: Proposal[] = [];
    const sealed: (() => void)[] = [];
    await lead({
      propose: (proposal) => {
        proposals.push(proposal);
        sealed.push(sealLate(proposal));
      },
    });
    const first = codeOf(send([message('a')]));
    proposals[0]!.rejected('unknown');
    expect(await first).toBe('REQUEST_TIMEOUT');
    expect(await codeOf(send([message('a')]))).toBe('REQUEST_TIMEOUT');
    expect(proposals).toHaveLength(1);
    expect(deduplicator.open).toBe(1);

    sealed[0]!();
    expect(await send([message('a')])).toMatchObject({ firstQueueOffset: 0 });
    expect(proposals).toHaveLength(1);
    expect(deduplicator.open).toBe(0);
    expect(stored()).toEqual(['a=body of a']);
  });

  test('has no guard in the next term: by then it is applied, or never will be', async () => {
    const proposals: Proposal[] = [];
    await lead({ propose: (proposal) => void proposals.push(proposal) });
    const first = codeOf(send([message('a')]));
    state.roleChanged({ role: 'leader', term: 2, leaderId: 0, writable: true });
    void send([message('a')]);
    expect(proposals).toHaveLength(2);
    proposals[0]!.rejected('unknown');
    expect(await first).toBe('REQUEST_TIMEOUT');
    expect(deduplicator.open).toBe(1);
  });

  test('is deduplicated among thousands of other in-flight messages', async () => {
    node.hold = true;
    const calls = Array.from({ length: 60 }, (_, call) =>
      Array.from({ length: 100 }, (_, i) => message(`${call}/${i}`)),
    );
    const sent = calls.map((messages) => send(messages));
    const again = calls.map((messages) => send(messages));
    await settle();
    expect(node.waiting).toBe(60);
    node.hold = false;
    node.commit();
    const results = await Promise.all([...sent, ...again]);
    for (let i = 0; i < 60; i++) {
      expect(offsetsOf(results[60 + i]!, 100)).toEqual(offsetsOf(results[i]!, 100));
    }
    expect(stored()).toHaveLength(6000);
  });
});

/** Seals a proposal into an entry of its own; it is applied when the result is called. */
function sealLate(proposal: Proposal): () => void {
  const frame = Buffer.alloc(ENTRY_HEADER_SIZE_BYTES + proposal.sizeBytes);
  const context = {
    index: node.log.lastIndex + 1,
    term: 1,
    position: node.log.endPosition,
    storeTimestampMs: clock.wallMs(),
  };
  proposal.write(frame, ENTRY_HEADER_SIZE_BYTES, context);
  const { recordCount } = proposal;
  const entry = sealEntry(frame, { ...context, type: entryType.records, recordCount });
  void node.log.append([entry]);
  return () => state.apply(entry, null);
}
