import { afterEach, beforeEach, describe, expect, jest, test } from '@jest/globals';
import { isMqError, nodeDisk, silentLogger, systemClock } from '@raftmq/base';
import { MessageIndex } from '@raftmq/broker-store';
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { timerKey } from '@raftmq/broker-store/schema';
import { ALL_MESSAGES, copyStoredMessage, liteAction, stampStoredMessage } from '@raftmq/protocol';
import { MessagingService } from '../messaging-service.js';
import { type PublishMessage } from '../../messaging.js';
import { brokerSettings } from '../../config/settings.js';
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
import { collectTerms } from '../../state/index-terms.js';
import { timersOfCommand } from './pending-timers.js';
import { MessageQueries } from './message-queries.js';
import { MessageTraces, type TraceEvent } from './message-trace.js';
import { CombinedLog } from '../../state/combined-log.js';

const topic = { name: 'T', type: 'NORMAL', queues: 2, permission: 6 } as const;
const settings = {
  maxQueryMessages: 5,
  maxQueryResponseBytes: 1_000_000,
  maxTraceScanBytes: 100_000_000,
  maxQueries: 2,
};
const defaults = Object.fromEntries(
  Object.entries(brokerSettings).map(([name, setting]) => [name, setting.default]),
) as unknown as ConstructorParameters<typeof MessagingService>[0]['settings'];

let directory = '';
let clock: ManualClock;
let node: SingleNode;
let state: BrokerStateMachine;
let service: MessagingService;
let index: MessageIndex;
let consumeQueues: MemoryConsumeQueueStore;
let queries: MessageQueries;
let traces: MessageTraces;

beforeEach(async () => {
  directory = mkdtempSync(join(tmpdir(), 'raftmq-query-'));
  clock = new ManualClock();
  node = new SingleNode(clock);
  consumeQueues = new MemoryConsumeQueueStore();
  const stateStore = new MemoryStateStore();
  const { log } = node;
  const onFatal = unexpectedFatal;
  state = await openBrokerState({ stateStore, consumeQueues, log, logger: silentLogger, onFatal });
  index = await openIndex();
  node.machines.push(state);
  service = new MessagingService({
    state,
    proposer: node,
    consumeQueues,
    log,
    clock,
    logger: silentLogger,
    settings: defaults,
    brokerGroup: 'broker-a',
    randomBytes: (sizeBytes) => Buffer.alloc(sizeBytes, 7),
  });
  state.roleChanged({ role: 'leader', term: 1, leaderId: 0, writable: true });
  await settle();
  await service.metadata.putTopic(topic);
});
afterEach(async () => {
  service.stop();
  await index.close();
  rmSync(directory, { recursive: true, force: true });
});

async function openIndex(): Promise<MessageIndex> {
  const { log } = node;
  const opened = await MessageIndex.open({
    disk: nodeDisk,
    directory,
    log,
    appliedIndex: state.appliedIndex,
    collect: collectTerms,
    clock: { ...clock, monotonicMs: () => 0, setTimer: fastTimer },
    logger: silentLogger,
  });
  state.setTermSink(opened);
  const source = {
    tables: state.tables,
    consumeQueues,
    log: new CombinedLog(log),
    messageIndex: opened,
    settings,
    clock,
  };
  queries = new MessageQueries(source);
  traces = new MessageTraces(source, queries);
  return opened;
}

const fastTimer = (_delayMs: number, fire: () => void): (() => void) => {
  const immediate = setImmediate(fire);
  return () => clearImmediate(immediate);
};

function message(messageId: string, fields: Partial<PublishMessage> = {}): PublishMessage {
  return {
    messageId,
    body: Buffer.from(`body of ${messageId}`),
    tag: null,
    keys: [],
    userProperties: ['color', 'red'],
    messageGroup: null,
    traceContext: null,
    bornTimestampMs: clock.nowMs,
    bornHost: '10.0.0.9:5000',
    gzip: false,
    ...fields,
  };
}

async function send(messageId: string, fields: Partial<PublishMessage> = {}): Promise<void> {
  await service.sends.send(topic.name, [message(messageId, fields)]);
}

async function receive(group = 'g', invisibleMs = 10_000, from = 'T') {
  return service.consumers.receive({
    group,
    topic: from,
    queueId: null,
    batchSize: 16,
    invisibleMs,
    autoRenew: false,
    clientId: `client of ${group}`,
    pollingMs: 0,
    filter: ALL_MESSAGES,
    attemptId: null,
    signal: new AbortController().signal,
  });
}

const ids = (messages: readonly { readonly message: { readonly messageId: string } }[]) =>
  messages.map(({ message: { messageId } }) => messageId);
const summary = ({ what, group, clientId, timeMs }: TraceEvent): string =>
  `${timeMs - 1_700_000_000_000} ${what} ${group} ${clientId}`.trimEnd();

describe('queries', () => {
  test('find a message by either id', async () => {
    await send('A');
    await send('B');
    const { messages } = await queries.byId('B', '');
    expect(messages).toHaveLength(1);
    const [found] = messages;
    expect(found).toMatchObject({ state: 'VISIBLE', message: { messageId: 'B', topic: 'T' } });
    expect(found!.message.body.toString()).toBe('body of B');
    expect(ids((await queries.byId(found!.offsetMessageId, '')).messages)).toEqual(['B']);
    expect(ids((await queries.byId(found!.offsetMessageId, 'other')).messages)).toEqual([]);
    // A position in the middle of a record, and one far away, name nothing.
    const nearby = found!.offsetMessageId.slice(0, -2) + 'FF';
    expect((await queries.byId(nearby, '')).messages).toEqual([]);
    expect((await queries.byId('0'.repeat(24) + 'FFFFFFFF', '')).messages).toEqual([]);
    expect((await queries.byId('C', '')).messages).toEqual([]);
  });

  test('find by key, newest first, page by page, within a time', async () => {
    for (let i = 0; i < 12; i++) {
      await send(`m${i}`, { keys: i % 2 === 0 ? ['even', 'with space'] : ['odd'] });
      await clock.advance(10);
    }
    const base = { topic: 'T', key: 'even', fromMs: 0, throughMs: Infinity, beforePosition: null };
    const first = await queries.byKey({ ...base, countMax: 4 });
    expect(ids(first.messages)).toEqual(['m10', 'm8', 'm6', 'm4']);
    const { nextPosition } = first;
    const second = await queries.byKey({ ...base, beforePosition: nextPosition, countMax: 4 });
    expect(ids(second.messages)).toEqual(['m2', 'm0']);
    expect(second.nextPosition).toBeNull();
    const startMs: number = first.messages[3]!.message.storeTimestampMs;
    const between = { ...base, fromMs: startMs, throughMs: startMs + 20, countMax: 4 };
    expect(ids((await queries.byKey(between)).messages)).toEqual(['m6', 'm4']);
    expect(
      ids((await queries.byKey({ ...base, key: 'with space', countMax: 1 })).messages),
    ).toEqual(['m10']);
    // The broker's own limit.
    expect((await queries.byKey({ ...base, countMax: 100 })).messages).toHaveLength(5);
    await expect(queries.byKey({ ...base, topic: 'X', countMax: 1 })).rejects.toMatchObject({
      code: 'TOPIC_NOT_FOUND',
    });
  });

  test('find a message by each of its keys, however many it has', async () => {
    const keys = Array.from({ length: 2_000 }, (_, i) => `k${i}`);
    await send('many', { keys });
    const base = { topic: 'T', fromMs: 0, throughMs: Infinity, beforePosition: null, countMax: 1 };
    for (const key of ['k0', 'k63', 'k64', 'k1999'])
      expect(ids((await queries.byKey({ ...base, key })).messages)).toEqual(['many']);
  });

  test('a send with more keys than can be indexed in one turn is refused', async () => {
    const keys = Array<string>(8_192).fill('k');
    const batch = Array.from({ length: 65 }, (_, i) => message(`m${i}`, { keys }));
    await expect(service.sends.send('T', batch)).rejects.toThrow('532480 keys');
    expect(consumeQueues.maxOffset('T', 0)).toBe(0);
  });

  test('find a pending message among thousands with the same delivery time', async () => {
    await service.metadata.putTopic({ ...topic, name: 'D', type: 'DELAY' });
    const deliveryTimestampMs = clock.nowMs + 60_000;
    const timed = (_: unknown, i: number) => ({ ...message(`m${i}`), deliveryTimestampMs });
    const messages = Array.from({ length: 2_100 }, timed);
    while (messages.length > 0) await service.sends.send('D', messages.splice(0, 700));
    expect((await queries.byId('m2099', 'D')).messages).toMatchObject([{ state: 'TIMER' }]);
  });

  test('list a topic in storage order, without changing consumer offsets', async () => {
    for (let i = 0; i < 9; i++) {
      await send(`m${i}`);
      await clock.advance(10);
    }
    const list = (start: Parameters<MessageQueries['list']>[0]['start'], countMax: number) =>
      queries.list({ topic: 'T', queueId: null, start, countMax });
    expect(ids((await list({ kind: 'offset', offset: 0 }, 4)).messages)).toEqual([
      'm0',
      'm1',
      'm2',
      'm3',
    ]);
    expect(ids((await list({ kind: 'newest' }, 3)).messages)).toEqual(['m6', 'm7', 'm8']);
    const timestampMs: number = (await queries.byId('m5', '')).messages[0]!.message
      .storeTimestampMs;
    const fromTime = await list({ kind: 'time', timestampMs }, 5);
    expect(ids(fromTime.messages)).toEqual(['m5', 'm6', 'm7', 'm8']);
    expect(fromTime.nextPosition).toBeNull();
    const one = {
      topic: 'T',
      queueId: 1,
      start: { kind: 'offset', offset: 2 },
      countMax: 1,
    } as const;
    expect(ids((await queries.list(one)).messages)).toEqual(['m5']);
    await expect(queries.list({ ...one, queueId: 2 })).rejects.toThrow('0 to 1');
    expect(await receive()).toHaveLength(9);
  });

  test('are refused when too many run', async () => {
    await send('A');
    node.log.slow = true;
    const many = await Promise.allSettled([1, 2, 3].map(() => queries.byId('A', '')));
    expect(many.map(({ status }) => status)).toEqual(['fulfilled', 'fulfilled', 'rejected']);
    const refusal: unknown = (many[2] as PromiseRejectedResult).reason;
    expect(isMqError(refusal) && refusal.code).toBe('TOO_MANY_REQUESTS');
    expect((await queries.byId('A', '')).messages).toHaveLength(1);
  });

  test('find a delayed message, and report when it was recalled or delivered', async () => {
    const delayed = { ...topic, name: 'D', type: 'DELAY' } as const;
    await service.metadata.putTopic(delayed);
    const deliveryTimestampMs = clock.nowMs + 60_000;
    const timed = (messageId: string) => ({ ...message(messageId), deliveryTimestampMs });
    const { outcomes } = await service.sends.send(delayed.name, [timed('late'), timed('later')]);
    const statesOf = async (messageId: string): Promise<unknown[]> =>
      (await queries.byId(messageId, 'D')).messages.map(({ state: how, dueMs }) => [how, dueMs]);
    expect(await statesOf('late')).toEqual([['TIMER', deliveryTimestampMs]]);
    await service.timers.recall('D', outcomes![0]!.recallHandle);
    expect(await statesOf('late')).toEqual([['TIMER_OVER', deliveryTimestampMs]]);
    expect(await statesOf('later')).toEqual([['TIMER', deliveryTimestampMs]]);
    await clock.advance(61_000);
    expect(await statesOf('later')).toEqual([
      ['TIMER_OVER', deliveryTimestampMs],
      ['VISIBLE', 0],
    ]);
  });

  test('find the timer of a message by its delivery time if the index has lost it', async () => {
    await service.metadata.putTopic({ ...topic, name: 'D', type: 'DELAY' });
    const dueMs = clock.nowMs + 60_000;
    await service.sends.send('D', [{ ...message('late'), deliveryTimestampMs: dueMs }]);
    const messageIndex = { find: () => Promise.resolve({ positions: [], missingBytes: 0 }) };
    const source = {
      tables: state.tables,
      consumeQueues,
      log: new CombinedLog(node.log),
      messageIndex,
      settings,
      clock,
    };
    const unindexed = new MessageQueries(source);
    expect(await unindexed.timersOf('D', 'late', dueMs + 500)).toEqual([{ dueMs, id: 1 }]);
    expect(await unindexed.timersOf('T', 'late', dueMs)).toBeNull();
    // A recall handle has the due time in group time, which a correction does not change.
    await service.groupTime.correct(clock.nowMs - 3_600_000);
    expect(await unindexed.timersOf('D', 'late', dueMs)).toEqual([{ dueMs, id: 1 }]);
  });
});

describe('among 3,000 delayed messages with one due time', () => {
  let dueMs = 0;
  const timed = (messageId: string) => ({ ...message(messageId), deliveryTimestampMs: dueMs });

  beforeEach(async () => {
    await service.metadata.putTopic({ ...topic, name: 'D', type: 'DELAY' });
    dueMs = clock.nowMs + 3_600_000;
    for (let id = 1; id <= 3_000; id += 100) {
      await clock.advance(1);
      await service.sends.send(
        'D',
        Array.from({ length: 100 }, (_, i) => timed(`m${id + i}`)),
      );
    }
  });

  async function withFewReads<T>(query: () => Promise<T>): Promise<T> {
    const range = jest.spyOn(state.tables.cold, 'range');
    const result = await query();
    const pages = await Promise.all(
      range.mock.results.map(({ value }) => value as Promise<unknown[]>),
    );
    range.mockRestore();
    expect(pages.flat().length).toBeLessThan(1_000);
    return result;
  }

  test('a lookup and a cancellation read few timers, whether or not the message is pending', async () => {
    for (const id of [1, 100, 101, 1_550, 2_901, 3_000]) {
      const lookUp = () => queries.byId(`m${id}`, 'D');
      const timers = () => queries.timersOf('D', `m${id}`, dueMs);
      expect((await withFewReads(lookUp)).messages).toMatchObject([{ state: 'TIMER' }]);
      expect(await withFewReads(timers)).toEqual([{ dueMs, id }]);
      await service.timers.cancel({ dueMs, id });
      expect((await withFewReads(lookUp)).messages).toMatchObject([{ state: 'TIMER_OVER' }]);
      expect(await withFewReads(timers)).toEqual([]);
    }
    expect(await withFewReads(() => queries.timersOf('D', 'unknown', dueMs))).toBeNull();
  });

  test('a cancellation finds the timers whose entries retention has deleted', async () => {
    const { endPosition } = node.log;
    await clock.advance(1);
    await service.sends.send('D', [{ ...timed('m1500'), body: Buffer.from('again') }]);
    Object.defineProperty(node.log, 'firstPosition', { value: endPosition });
    expect((await queries.byId('m2000', 'D')).messages).toEqual([]);
    expect(await queries.timersOf('D', 'm2000', dueMs + 500)).toEqual([{ dueMs, id: 2_000 }]);
    expect(await queries.timersOf('D', 'm1500', dueMs)).toMatchObject([
      { id: 3_001 },
      { id: 1_500 },
    ]);
  });

  test('a cancellation finds a timer while the index is rebuilt', async () => {
    jest.spyOn(index, 'find').mockResolvedValue({ positions: [], missingBytes: 1 });
    expect(await queries.timersOf('D', 'm2000', dueMs)).toEqual([{ dueMs, id: 2_000 }]);
  });

  test.each([-1_000, 1_000])(
    'copies with store times off by %i ms hide no timer',
    async (skewMs) => {
      const { cold } = state.tables;
      for (let id = 1_002; id < 1_999; id++) {
        const key = timerKey(dueMs, id);
        const copy = copyStoredMessage((await cold.get(key))!, {
          origin: { progressId: 1, offset: id },
        });
        stampStoredMessage(copy, clock.nowMs + skewMs, 0);
        cold.delete(key);
        cold.put(key, copy);
      }
      for (const id of [500, 1_001, 1_500, 2_000, 2_500]) {
        const record = (await cold.get(timerKey(dueMs, id)))!;
        expect(
          (
            await timersOfCommand(
              { tables: state.tables, clock: systemClock },
              dueMs,
              record,
            ).next()
          ).value,
        ).toEqual({
          dueMs,
          id,
        });
      }
    },
  );
});

describe('a trace', () => {
  test('of a half message shows how its transaction ended', async () => {
    const kind = { ...topic, name: 'X', type: 'TRANSACTION' } as const;
    await service.metadata.putTopic(kind);
    const half = (messageId: string) => ({ ...message(messageId), transactionRecoveryMs: null });
    const halves = [half('kept'), half('undone'), half('open')];
    const [kept, undone] = await service.transactions.send(kind, halves, 'p');
    await clock.advance(5);
    await service.transactions.end('X', kept!.transactionId, true, 1);
    await service.transactions.end('X', undone!.transactionId, false, 1);
    const traceOf = async (messageId: string): Promise<unknown[]> => {
      const { messages } = await queries.byId(messageId, 'X');
      const traced = await Promise.all(messages.map((one) => traces.trace(one.position, null)));
      return traced.map(({ found, events }) => [found.state, events.map(({ what }) => what)]);
    };
    expect(await traceOf('kept')).toEqual([
      ['HALF_OVER', ['COMMITTED']],
      ['VISIBLE', []],
    ]);
    expect(await traceOf('undone')).toEqual([['HALF_OVER', ['ROLLED_BACK']]]);
    expect(await traceOf('open')).toEqual([['HALF', []]]);
  });

  test('reads every delivery, change, ack and dead letter from the log', async () => {
    await send('A');
    await send('B');
    const [a] = (await queries.byId('A', '')).messages;
    await clock.advance(5);
    const first = await receive();
    const handle = first.find(({ record }) => record.includes('body of A'))!.receiptHandle;
    await clock.advance(5);
    const changed = await service.receipts.changeInvisible(
      'g',
      'T',
      { messageId: 'A', receiptHandle: handle },
      100,
      false,
    );
    expect(changed).not.toBe('');
    await receive('h');
    const inFlight = await traces.trace(a!.position, null);
    expect(inFlight.groups).toEqual([
      { group: 'g', status: 'IN_FLIGHT' },
      { group: 'h', status: 'IN_FLIGHT' },
    ]);
    await clock.advance(100);
    const [again] = await receive();
    await service.receipts.ack('g', 'T', [{ messageId: 'A', receiptHandle: again!.receiptHandle }]);
    const { events, groups, nextPosition, found } = await traces.trace(a!.position, null);
    expect(found.message.messageId).toBe('A');
    expect(events.map(summary)).toEqual([
      '5 DELIVERED g client of g',
      '10 INVISIBLE_CHANGED g',
      '10 DELIVERED h client of h',
      '110 DELIVERED g client of g',
      '110 ACKED g',
    ]);
    expect(groups).toEqual([
      { group: 'g', status: 'CONSUMED' },
      { group: 'h', status: 'IN_FLIGHT' },
    ]);
    expect(nextPosition).toBeNull();
    // B was delivered with it, and is another message.
    const [b] = (await queries.byId('B', '')).messages;
    const other = await traces.trace(b!.position, null);
    expect(other.events.map(summary)).toEqual([
      '5 DELIVERED g client of g',
      '10 DELIVERED h client of h',
    ]);
  });

  test('shows groups that have not reached the message, and a move to the dead-letter queue', async () => {
    await send('A');
    const [message0] = await receive();
    await service.receipts.forwardToDeadLetterQueue('g', 'T', {
      messageId: 'A',
      receiptHandle: message0!.receiptHandle,
    });
    await send('B');
    await send('C');
    const [a] = (await queries.byId('A', 'T')).messages;
    const trace = await traces.trace(a!.position, null);
    expect(trace.events.map(({ what }) => what)).toEqual(['DELIVERED', 'DEAD_LETTERED']);
    expect(trace.groups).toEqual([{ group: 'g', status: 'CONSUMED' }]);
    const [c] = (await queries.byId('C', '')).messages;
    expect((await traces.trace(c!.position, null)).groups).toEqual([
      { group: 'g', status: 'NOT_CONSUMED' },
    ]);
    // The copy has the same id, in another topic.
    expect((await queries.byId('A', '%DLQ%g')).messages).toHaveLength(1);
  });

  test('resumes where its budget ended, and is the same after the index is rebuilt', async () => {
    await send('A');
    for (let i = 0; i < 30; i++) {
      // Messages that expire take turns, so only the traced one may.
      const fillers = (await receive('g', 10)).filter(({ record }) => record.length > 100_000);
      const targets = fillers.map(({ receiptHandle }) => ({ messageId: '', receiptHandle }));
      await service.receipts.ack('g', 'T', targets);
      await clock.advance(20);
      await send(`filler ${i}`, { body: Buffer.alloc(100_000) });
    }
    const [a] = (await queries.byId('A', '')).messages;
    const whole = (await traces.trace(a!.position, null)).events;
    expect(whole.length).toBeGreaterThan(10);
    await index.close();
    rmSync(directory, { recursive: true });
    index = await openIndex();
    await index.idle();
    const source = {
      tables: state.tables,
      consumeQueues,
      log: new CombinedLog(node.log),
      messageIndex: index,
    };
    const small = { ...settings, maxTraceScanBytes: 300_000 };
    const paged = new MessageTraces({ ...source, settings: small, clock }, queries);
    const events: TraceEvent[] = [];
    let next: number | null = null;
    let calls = 0;
    do {
      const page = await paged.trace(a!.position, next);
      events.push(...page.events);
      next = page.nextPosition;
      calls++;
    } while (next !== null);
    expect(calls).toBeGreaterThan(5);
    expect(events).toEqual(whole);
  });

  test('of a message in a lite topic uses the delivery queue of that lite topic', async () => {
    await service.metadata.putTopic({ name: 'L', type: 'LITE', queues: 1, permission: 6 });
    const lite = { ...topic, name: 'L', type: 'LITE' } as const;
    const subscription = { topic: 'L', group: 'g', clientId: 'client of g' };
    const action = liteAction.COMPLETE_ADD;
    await service.consumers.syncLiteSubscription({
      ...subscription,
      action,
      names: ['b'],
      start: null,
    });
    for (const [id, liteTopic] of [
      ['A', 'a'],
      ['B', 'b'],
    ] as const)
      await service.sends.send(lite.name, [message(id, { liteTopic })]);
    const [received] = await receive('g', 10_000, 'L');
    await service.receipts.ack('g', 'L', [
      { messageId: 'B', receiptHandle: received!.receiptHandle },
    ]);
    const [b] = (await queries.byId('B', 'L')).messages;
    const trace = await traces.trace(b!.position, null);
    expect(trace.events.map(({ what }) => what)).toEqual(['DELIVERED', 'ACKED']);
    expect(trace.groups).toEqual([{ group: 'g', status: 'CONSUMED' }]);
    const [a] = (await queries.byId('A', 'L')).messages;
    const other = await traces.trace(a!.position, null);
    expect(other.events).toEqual([]);
    expect(other.groups).toEqual([{ group: 'g', status: 'NOT_CONSUMED' }]);
  });

  test('of a message whose topic was deleted has no deliveries of the next topic of that name', async () => {
    await send('A');
    const [a] = (await queries.byId('A', '')).messages;
    await service.metadata.deleteTopic('T');
    await service.metadata.putTopic(topic);
    await send('A2');
    await receive();
    const trace = await traces.trace(a!.position, null);
    expect(trace.found.state).toBe('HIDDEN');
    expect(trace.events).toEqual([]);
    await expect(traces.trace(1, null)).rejects.toMatchObject({ code: 'MESSAGE_NOT_FOUND' });
  });
});

test('queries of cached messages pause when their slice is used up', async () => {
  for (let i = 0; i < 4; i++) await send('same', { keys: ['k'] });
  let nowMs = 0;
  const slow = { monotonicMs: () => (nowMs += 5), setTimer: jest.fn(fastTimer) };
  const sliced = new MessageQueries({
    tables: state.tables,
    consumeQueues,
    log: new CombinedLog(node.log),
    messageIndex: index,
    settings,
    clock: slow,
  });
  for (const query of [
    () => sliced.byId('same', ''),
    () => sliced.list({ topic: 'T', queueId: null, start: { kind: 'newest' }, countMax: 5 }),
  ]) {
    slow.setTimer.mockClear();
    expect((await query()).messages).toHaveLength(4);
    expect(slow.setTimer.mock.calls.length).toBeGreaterThanOrEqual(4);
  }
});
