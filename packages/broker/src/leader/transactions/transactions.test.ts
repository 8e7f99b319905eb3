import { afterEach, beforeEach, describe, expect, test } from '@jest/globals';
import { atOnce, isMqError, loadConfig, silentLogger } from '@raftmq/base';
import {
  decodeRecoverOrphanedTransaction,
  decodeStoredMessage,
  messageType,
  PARKED_TRANSACTIONS_TOPIC,
  sysFlag,
  type StoredMessage,
} from '@raftmq/protocol';
import { type SentMessage, type TopicConfig, type TransactionState } from '../../messaging.js';
import { brokerSettings, type BrokerSettings } from '../../config/settings.js';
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
import { HalfRow } from '../../state/tables/half-table.js';
import { messageIdOf, outcomeKey, transactionIdOf } from '../../state/tables/transaction-ids.js';
import { MessagingService } from '../messaging-service.js';
import { NextOffsets, RecordsProposer } from '../common/proposals.js';
import { type ProducerLink, type ReachableProducer } from './producers.js';
import { type Transactions } from './transactions.js';

const topic: TopicConfig = { name: 'T', type: 'TRANSACTION', queues: 1, permission: 6 };

/** Producers that write down what they are asked. */
class FakeProducers implements ProducerLink {
  producers: ReachableProducer[] = [];
  readonly checksSent: { clientId: string; id: string; atMs: number }[] = [];
  commands: Buffer[] = [];
  /** Streams that take nothing. */
  readonly unwritable = new Set<string>();
  finds = 0;
  readonly clock: ManualClock;

  constructor(clock: ManualClock) {
    this.clock = clock;
  }

  find(): Promise<readonly ReachableProducer[]> {
    this.finds++;
    return Promise.resolve([...this.producers]);
  }

  sendCheck(producer: ReachableProducer, command: Buffer): Promise<boolean> {
    if (this.unwritable.has(producer.clientId)) return Promise.resolve(false);
    const { transactionId } = decodeRecoverOrphanedTransaction(command)!;
    this.commands.push(command);
    const { clientId } = producer;
    this.checksSent.push({ clientId, id: messageIdOf(transactionId), atMs: this.clock.nowMs });
    return Promise.resolve(true);
  }
}

let clock: ManualClock;
let node: SingleNode;
let stateStore: MemoryStateStore;
let consumeQueues: MemoryConsumeQueueStore;
let state: BrokerStateMachine;
let service: MessagingService;
let transactions: Transactions;
let producers: FakeProducers;
let term: number;

async function start(flags: Record<string, string> = {}): Promise<void> {
  clock = new ManualClock();
  node = new SingleNode(clock);
  consumeQueues = new MemoryConsumeQueueStore();
  stateStore = new MemoryStateStore();
  const { log } = node;
  const logger = silentLogger;
  state = await openBrokerState({
    stateStore,
    consumeQueues,
    log,
    logger,
    onFatal: unexpectedFatal,
  });
  node.machines.push(state);
  const settings: BrokerSettings = loadConfig(brokerSettings, { flags });
  service = new MessagingService({
    state,
    proposer: node,
    consumeQueues,
    log,
    clock,
    logger,
    settings,
    brokerGroup: 'broker-a',
    randomBytes: (sizeBytes) => Buffer.alloc(sizeBytes, 7),
  });
  transactions = service.transactions;
  producers = new FakeProducers(clock);
  transactions.connect(producers);
  term = 0;
  lead();
  await settle();
  await service.metadata.putTopic(topic);
}

function lead(): void {
  state.roleChanged({ role: 'leader', term: ++term, leaderId: 0, writable: true });
}

function follow(): void {
  state.roleChanged({ role: 'follower', term, leaderId: 1, writable: false });
}

beforeEach(() => start());
afterEach(() => service.stop());

function half(messageId: string, fields: Partial<SentMessage> = {}): SentMessage {
  return {
    messageId,
    body: Buffer.from(`body of ${messageId}`),
    tag: 'tag',
    keys: ['key'],
    userProperties: ['name', 'värde'],
    messageGroup: null,
    traceContext: null,
    bornTimestampMs: 7,
    bornHost: 'host',
    gzip: false,
    transactionRecoveryMs: null,
    ...fields,
  };
}

/** Of messages that were sent, by their ids. */
const begun = new Map<string, string>();

async function send(id: string, fields: Partial<SentMessage> = {}): Promise<number> {
  const message = half(id, fields);
  begun.set(id, transactionIdOf(message, 'client-1'));
  const [stored] = await transactions.send(topic, [message], 'client-1');
  return stored!.number;
}

const end = (id: string, isCommit: boolean): Promise<number> =>
  transactions.end('T', begun.get(id) ?? id, isCommit, 1);

const commit = (id: string): Promise<number> => end(id, true);
const rollback = (id: string): Promise<number> => end(id, false);

function visible(name = 'T'): StoredMessage[] {
  const slice = consumeQueues.read(name, 0, 0, 1_000);
  return Array.from({ length: slice.count }, (_, i) =>
    decodeStoredMessage(node.log.cachedRecord(slice.positions[i]!, slice.sizesBytes[i]!)!),
  );
}

const visibleIds = (): string[] => visible().map((message) => message.messageId);

async function stateOf(id: string): Promise<TransactionState | null> {
  return (await transactions.find(id))[0]?.state ?? null;
}

async function codeOf(promise: Promise<unknown>): Promise<string> {
  try {
    await promise;
  } catch (error) {
    return isMqError(error) ? error.code : String(error);
  }
  return 'OK';
}

describe('half messages and decisions', () => {
  test('a retry with its properties in another order is the same transaction', async () => {
    expect(await send('a', { userProperties: ['x', '1', 'y', '2'] })).toBe(1);
    expect(await send('a', { userProperties: ['y', '2', 'x', '1'] })).toBe(1);
    expect(await send('a', { userProperties: ['y', '1', 'x', '2'] })).toBe(2);
  });

  test('a half message is in no queue until it is committed', async () => {
    expect(await send('a')).toBe(1);
    expect(visible()).toEqual([]);
    expect(await stateOf('a')).toBe('pending');
    clock.nowMs += 5;
    expect(await commit('a')).toBe('body of a'.length);
    const [message] = visible();
    expect(message).toMatchObject({
      messageId: 'a',
      queueId: 0,
      queueOffset: 0,
      storeTimestampMs: clock.nowMs,
      bornTimestampMs: 7,
      tag: 'tag',
      keys: ['key'],
      sysFlag: sysFlag.TRANSACTION_COMMIT,
      userProperties: ['__transactionId__', begun.get('a'), 'name', 'värde'],
    });
    expect(message!.body.toString()).toBe('body of a');
    expect(await stateOf('a')).toBe('committed');
  });

  test('a transaction that is decided during its lookup is found', async () => {
    await send('a');
    const { cold } = state.tables;
    const range = cold.range.bind(cold);
    cold.range = async (...bounds) => {
      const rows = await range(...bounds);
      await commit('a');
      return rows;
    };
    expect(await stateOf('a')).toBe('pending');
    cold.range = range;
    expect(await stateOf('a')).toBe('committed');
  });

  test('half messages of one call that fit into no entry are refused, and none is stored', async () => {
    const long = { userProperties: ['name', 'v'.repeat(30_000)], body: Buffer.alloc(0) };
    const many = Array.from({ length: 1_000 }, (_, i) => half(`id ${i}`, long));
    expect(await codeOf(transactions.send(topic, many, 'client-1'))).toBe('PAYLOAD_TOO_LARGE');
    expect(await stateOf('id 0')).toBeNull();
    expect(await codeOf(transactions.send(topic, many.slice(0, 10), 'client-1'))).toBe('OK');
  });

  test('offsets of committed messages follow those of others without a gap', async () => {
    await send('a');
    await send('b');
    await service.sends.send(topic.name, [half('plain')]);
    await commit('b');
    await service.sends.send(topic.name, [half('plain-2')]);
    await commit('a');
    expect(visible().map(({ messageId, queueOffset }) => [messageId, queueOffset])).toEqual([
      ['plain', 0],
      ['b', 1],
      ['plain-2', 2],
      ['a', 3],
    ]);
  });

  test('a rolled back message is never seen', async () => {
    await send('a');
    expect(await rollback('a')).toBe(0);
    expect(visible()).toEqual([]);
    expect(await stateOf('a')).toBe('rolled-back');
    expect(state.tables.halves.pendingCount).toBe(0);
  });

  test('the first decision is final: a repeat succeeds, and a conflicting one is refused', async () => {
    await send('a');
    await send('b');
    await commit('a');
    await rollback('b');
    expect(await commit('a')).toBe(0);
    expect(await rollback('b')).toBe(0);
    expect(await codeOf(rollback('a'))).toBe('INVALID_TRANSACTION_ID');
    await expect(commit('b')).rejects.toThrow(/rolled back at .*first decision stands/);
    expect(await codeOf(commit('never'))).toBe('INVALID_TRANSACTION_ID');
    expect(await codeOf(transactions.end('other', 'a', true, 1))).toBe('INVALID_TRANSACTION_ID');
    expect(visibleIds()).toEqual(['a']);
  });

  test('one of several concurrent decisions wins, and every caller learns which', async () => {
    await send('a');
    const codes = await Promise.all([
      codeOf(commit('a')),
      codeOf(rollback('a')),
      codeOf(commit('a')),
    ]);
    expect(codes).toEqual(['OK', 'INVALID_TRANSACTION_ID', 'OK']);
    expect(visibleIds()).toEqual(['a']);
  });

  test('a duplicate half message is stored once, even after its decision', async () => {
    const first = await send('a');
    expect(await send('a')).toBe(first);
    expect(await Promise.all([send('b'), send('b')])).toEqual([2, 2]);
    await commit('a');
    await rollback('b');
    await send('a');
    await send('b');
    expect(state.tables.halves.pendingCount).toBe(0);
    await commit('a');
    expect(visibleIds()).toEqual(['a']);
    expect(transactions.probe).toMatchObject({ halvesStored: 2, halvesRepeated: 4 });
  });

  test('several in one call, with message groups, and a user property of the same name', async () => {
    const halves = await transactions.send(
      topic,
      [half('a', { messageGroup: 'g' }), half('b', { userProperties: ['__transactionId__', 'x'] })],
      'client-1',
    );
    expect(halves.map(({ number }) => number)).toEqual([1, 2]);
    const [a, b] = halves.map(({ transactionId }) => transactionId);
    for (const id of [a!, b!]) await transactions.end('T', id, true, 1);
    expect(visible().map((message) => message.userProperties)).toEqual([
      ['__transactionId__', a, 'name', 'värde'],
      ['__transactionId__', b],
    ]);
    expect(visible()[0]!.messageGroup).toBe('g');
  });

  test('two producers that make the same message id have a transaction each', async () => {
    const [first] = await transactions.send(topic, [half('a')], 'client-1');
    const [second] = await transactions.send(topic, [half('a')], 'client-2');
    const [other] = await transactions.send(topic, [half('a', { tag: 'else' })], 'client-2');
    const [again] = await transactions.send(topic, [half('a')], 'client-2');
    expect([first, second, other].map((stored) => stored!.number)).toEqual([1, 2, 3]);
    expect(again).toEqual(second);
    await transactions.end('T', first!.transactionId, false, 1);
    await transactions.end('T', second!.transactionId, true, 1);
    expect(visibleIds()).toEqual(['a']);
    // After its end, too, a repeated send is known.
    expect(await transactions.send(topic, [half('a')], 'client-1')).toMatchObject([{ number: 0 }]);
    const states = (await transactions.find('a')).map((status) => status.state);
    expect(states.sort()).toEqual(['committed', 'pending', 'rolled-back']);
    expect(await transactions.find(second!.transactionId)).toMatchObject([{ state: 'committed' }]);
  });

  test('pending transactions are limited, and a decision frees a slot', async () => {
    await start({ maxPendingTransactions: '2' });
    const codes = await Promise.all(['a', 'b', 'c'].map((id) => codeOf(send(id))));
    expect(codes).toEqual(['OK', 'OK', 'TOO_MANY_REQUESTS']);
    await expect(send('c')).rejects.toThrow(/maxPendingTransactions/);
    await rollback('a');
    expect(await codeOf(send('c'))).toBe('OK');
  });

  test.each<[string, () => unknown]>([
    ['the topic is deleted', () => service.metadata.deleteTopic('T')],
    ['the leadership ends', follow],
  ])("a user's share counts sends in flight, and is released when %s", async (_, release) => {
    await start({ maxPendingTransactions: '32' });
    const sends = Array.from({ length: 32 }, (_, i) =>
      codeOf(transactions.send(topic, [half(`m${i}`)], 'c', 'app')),
    );
    expect((await Promise.all(sends)).filter((code) => code === 'OK')).toHaveLength(30);
    expect(transactions.userShares.usersAtShare()).toEqual([{ user: 'app', held: 30 }]);
    await release();
    expect(() => transactions.userShares.check('app', 32)).toThrow('app has 0 pending');
  });

  test('half messages are deleted with their topic', async () => {
    await send('a');
    await service.metadata.deleteTopic('T');
    await service.metadata.putTopic(topic);
    expect(state.tables.halves.pendingCount).toBe(0);
    expect(await codeOf(commit('a'))).toBe('INVALID_TRANSACTION_ID');
    expect(visible()).toEqual([]);
    await clock.advance(60_000);
    expect(producers.checksSent).toEqual([]);
  });

  test('an in-flight topic deletion drops the commit that follows it', async () => {
    await send('a');
    node.hold = true;
    const deleted = service.metadata.deleteTopic('T');
    const committed = codeOf(commit('a'));
    await settle();
    node.hold = false;
    node.commit();
    await deleted;
    expect(await committed).toBe('INVALID_TRANSACTION_ID');
    expect(state.tables.topics.has('T')).toBe(false);
  });
});

describe('unknown outcomes', () => {
  test('while a decision may still be applied no other is proposed', async () => {
    await send('a');
    node.hold = true;
    const first = codeOf(commit('a'));
    await settle();
    node.expire();
    expect(await first).toBe('REQUEST_TIMEOUT');
    const proposed = node.proposed;
    expect(await codeOf(commit('a'))).toBe('REQUEST_TIMEOUT');
    expect(await codeOf(rollback('a'))).toBe('REQUEST_TIMEOUT');
    expect(node.proposed).toBe(proposed);
    // In a new term, earlier proposals are either applied or lost.
    node.loseAll();
    node.hold = false;
    follow();
    lead();
    expect(await codeOf(rollback('a'))).toBe('OK');
    expect(visible()).toEqual([]);
  });

  test('a decision that is applied late is seen by every later one', async () => {
    await send('a');
    node.hold = true;
    const first = codeOf(commit('a'));
    await settle();
    node.expire();
    expect(await first).toBe('REQUEST_TIMEOUT');
    expect(await codeOf(rollback('a'))).toBe('REQUEST_TIMEOUT');
    node.hold = false;
    node.commit();
    expect(await codeOf(rollback('a'))).toBe('INVALID_TRANSACTION_ID');
    expect(await codeOf(commit('a'))).toBe('OK');
    expect(visibleIds()).toEqual(['a']);
  });

  test('a commit is discarded if leadership is lost and regained while its message is read', async () => {
    await send('a');
    const capture = state.capture();
    await stateStore.save(capture.appliedIndex, atOnce(capture.rows), atOnce(capture.cold));
    state.captureSaved(capture);
    const coldGet = stateStore.coldGet.bind(stateStore);
    const reads: (() => void)[] = [];
    stateStore.coldGet = async (key) => {
      await new Promise<void>((resolve) => reads.push(resolve));
      return coldGet(key);
    };
    const first = codeOf(commit('a'));
    follow();
    lead();
    const second = codeOf(commit('a'));
    node.hold = true;
    await settle();
    for (const read of reads.reverse()) read();
    await settle();
    node.commit();
    node.hold = false;
    expect(await Promise.all([first, second])).toEqual(['HA_NOT_AVAILABLE', 'OK']);
    expect(visibleIds()).toEqual(['a']);
  });

  test('a refused decision does not block the opposite one', async () => {
    await send('a');
    node.refuse = 'overloaded';
    expect(await codeOf(commit('a'))).toBe('TOO_MANY_REQUESTS');
    node.refuse = null;
    expect(await codeOf(rollback('a'))).toBe('OK');
  });

  test('a replica that does not lead refuses everything', async () => {
    await send('a');
    follow();
    for (const call of [
      send('b'),
      commit('a'),
      transactions.find('a'),
      transactions.resume(null, null),
    ])
      expect(await codeOf(call)).toBe('HA_NOT_AVAILABLE');
    await clock.advance(60_000);
    expect(producers.checksSent).toEqual([]);
  });
});

describe('check-back', () => {
  const one: ReachableProducer = { clientId: 'client-1', nodeId: 0 };
  const two: ReachableProducer = { clientId: 'client-2', nodeId: 1 };

  test('sends the check on time, even after the wall clock stepped back behind the log', async () => {
    producers.producers = [one];
    await send('a');
    clock.wallOffsetMs = -3_600_000;
    await send('b');
    follow();
    lead();
    await clock.advance(6_031);
    expect(producers.checksSent).toHaveLength(2);
  });

  test('sends a check with the whole message when it is due, and then at every interval', async () => {
    producers.producers = [one];
    await send('a');
    const bornMs = clock.nowMs;
    await clock.advance(5_999);
    expect(producers.checksSent).toEqual([]);
    await clock.advance(31);
    expect(producers.checksSent).toHaveLength(1);
    expect(producers.checksSent[0]!.atMs - bornMs).toBeGreaterThanOrEqual(6_000);
    expect(producers.checksSent[0]!.atMs - bornMs).toBeLessThanOrEqual(6_020);
    const { message } = decodeRecoverOrphanedTransaction(producers.commands[0]!)!;
    expect(message).toMatchObject({
      topic: { namespace: '', name: 'T' },
      messageId: 'a',
      tag: 'tag',
      keys: ['key'],
      messageType: messageType.TRANSACTION,
      bornTimestampMs: 7,
      storeTimestampMs: bornMs,
      receiptHandle: '',
      deliveryAttempt: 0,
    });
    expect(message.body.toString()).toBe('body of a');
    expect(message.bodyDigest?.type).toBe(2);
    await clock.advance(60_100);
    expect(producers.checksSent).toHaveLength(3);
    expect((await transactions.find('a'))[0]).toMatchObject({ checks: 3, state: 'pending' });
    expect(await commit('a')).toBeGreaterThan(0);
    await clock.advance(100_000);
    expect(producers.checksSent).toHaveLength(3);
    expect(visibleIds()).toEqual(['a']);
  });

  test('a message can set the time of its first check', async () => {
    producers.producers = [one];
    await send('slow', { transactionRecoveryMs: 60_000 });
    await send('fast', { transactionRecoveryMs: 1_000 });
    await send('zero', { transactionRecoveryMs: 0 });
    await clock.advance(7_000);
    expect(producers.checksSent.map(({ id }) => id)).toEqual(['fast', 'zero']);
    await clock.advance(52_900);
    expect(producers.checksSent.filter(({ id }) => id === 'slow')).toHaveLength(0);
    await clock.advance(200);
    expect(producers.checksSent.filter(({ id }) => id === 'slow')).toHaveLength(1);
  });

  test('checks go to the sender first, if it is connected, and then to all producers in turn', async () => {
    producers.producers = [two, one];
    await send('a');
    await clock.advance(150_000);
    const order = producers.checksSent.map(({ clientId }) => clientId);
    expect(order[0]).toBe('client-1');
    expect(new Set(order.slice(1))).toEqual(new Set(['client-1', 'client-2']));
    producers.producers = [two];
    await send('b');
    await clock.advance(6_100);
    expect(producers.checksSent.at(-1)).toMatchObject({ clientId: 'client-2', id: 'b' });
  });

  test.each([
    { sender: 'is connected', clientIds: ['client-2', 'client-1', 'client-3'] },
    { sender: 'has left', clientIds: ['client-2', 'client-3', 'client-4'] },
  ])(
    'each of several transactions is checked by every producer when its sender $sender',
    async ({ clientIds }) => {
      producers.producers = clientIds.map((clientId) => ({ clientId, nodeId: 0 }));
      const ids = ['a', 'b', 'c'];
      for (const id of ids) await send(id);
      await clock.advance(150_000);
      for (const id of ids) {
        const firstRound = producers.checksSent.filter((check) => check.id === id).slice(0, 3);
        expect(new Set(firstRound.map(({ clientId }) => clientId))).toEqual(new Set(clientIds));
      }
    },
  );

  test('a check that cannot be written is not counted, and goes to the next producer', async () => {
    producers.producers = [one, two];
    producers.unwritable.add('client-1');
    await send('a');
    await clock.advance(6_100);
    expect(producers.checksSent.map(({ clientId }) => clientId)).toEqual(['client-2']);
    producers.unwritable.add('client-2');
    await clock.advance(60_000);
    expect((await transactions.find('a'))[0]!.checks).toBe(1);
    producers.unwritable.clear();
    await clock.advance(1_100);
    expect((await transactions.find('a'))[0]!.checks).toBe(2);
  });

  test('without a producer no check is counted, and each topic has one lookup per second', async () => {
    for (let i = 0; i < 50; i++) await send(`m${i}`);
    await clock.advance(600_000);
    expect((await transactions.find('m7'))[0]).toMatchObject({ checks: 0, state: 'pending' });
    expect(producers.finds).toBeLessThan(620);
    producers.producers = [two];
    await clock.advance(1_100);
    expect(new Set(producers.checksSent.map(({ id }) => id)).size).toBe(50);
    expect(producers.checksSent).toHaveLength(50);
  });

  test('a new leader continues the checks of the previous one', async () => {
    producers.producers = [one];
    await send('a');
    await clock.advance(6_100);
    follow();
    await clock.advance(100_000);
    expect(producers.checksSent).toHaveLength(1);
    lead();
    await clock.advance(50);
    expect(producers.checksSent).toHaveLength(2);
    await clock.advance(30_100);
    expect((await transactions.find('a'))[0]!.checks).toBe(3);
  });

  test('a check whose count is refused is repeated when due, and counted once', async () => {
    producers.producers = [one];
    await send('a');
    await clock.advance(5_900);
    node.refuse = 'overloaded';
    await clock.advance(200);
    node.refuse = null;
    expect(producers.checksSent).toHaveLength(1);
    await clock.advance(30_200);
    expect(producers.checksSent).toHaveLength(2);
    expect((await transactions.find('a'))[0]!.checks).toBe(1);
  });

  test('no check is sent while a decision is in flight', async () => {
    producers.producers = [one];
    await send('a');
    await clock.advance(5_900);
    node.hold = true;
    const done = commit('a');
    await clock.advance(3_000);
    expect(producers.checksSent).toEqual([]);
    node.hold = false;
    node.commit();
    await done;
    await clock.advance(100_000);
    expect(producers.checksSent).toEqual([]);
  });
});

describe('parked transactions', () => {
  const producer: ReachableProducer = { clientId: 'client-2', nodeId: 1 };

  beforeEach(async () => {
    service.stop();
    await start({ transactionCheckMax: '2', maxParkedTransactions: '2' });
    producers.producers = [producer];
  });

  test('are readable but not delivered after the last check, and get all checks again when resumed', async () => {
    await send('a');
    await clock.advance(6_100 + 30_100);
    expect(producers.checksSent).toHaveLength(2);
    expect(await stateOf('a')).toBe('pending');
    await clock.advance(30_000);
    expect(await stateOf('a')).toBe('parked');
    expect(transactions.list({ topic: null, state: 'parked', countMax: 9 })).toMatchObject([
      { transactionId: begun.get('a'), topic: 'T', checks: 2, nextCheckAtMs: null },
    ]);
    expect(visible(PARKED_TRANSACTIONS_TOPIC)).toMatchObject([{ messageId: 'a', sysFlag: 0 }]);
    expect(visible(PARKED_TRANSACTIONS_TOPIC)[0]!.properties.get('REAL_TOPIC')).toBe('T');
    expect(visible()).toEqual([]);
    await clock.advance(300_000);
    expect(producers.checksSent).toHaveLength(2);
    expect(await transactions.resume(null, 'b')).toBe(0);
    expect(await transactions.resume(null, 'a')).toBe(1);
    await clock.advance(50);
    expect(producers.checksSent).toHaveLength(3);
    await commit('a');
    expect(visibleIds()).toEqual(['a']);
  });

  test('a parking with an unknown outcome is not repeated, however late it commits', async () => {
    await send('a');
    await clock.advance(6_100 + 30_100);
    node.hold = true;
    await clock.advance(30_000);
    expect(node.waiting).toBe(1);
    node.seal();
    node.expire();
    await clock.advance(10 * 60_000);
    expect(node.waiting).toBe(0);
    node.hold = false;
    node.commit();
    await settle();
    expect(await stateOf('a')).toBe('parked');
    expect(await transactions.resume(null, 'a')).toBe(1);
    await clock.advance(100_000);
    expect(await stateOf('a')).toBe('parked');
    // Once for each time that it was parked.
    expect(visible(PARKED_TRANSACTIONS_TOPIC)).toHaveLength(2);
  });

  test('a lost parking with an unknown outcome is repeated by the next leader', async () => {
    await send('a');
    await clock.advance(6_100 + 30_100);
    node.hold = true;
    await clock.advance(30_000);
    node.seal();
    node.expire();
    await settle();
    follow();
    node.loseAll();
    node.hold = false;
    lead();
    await clock.advance(60_000);
    expect(await stateOf('a')).toBe('parked');
    expect(visible(PARKED_TRANSACTIONS_TOPIC)).toHaveLength(1);
  });

  test('a parking that began in an earlier term is left to the current term', async () => {
    await send('a');
    await clock.advance(6_100 + 30_100);
    const { cold } = state.tables;
    const get = cold.get.bind(cold);
    let responses: () => void = () => undefined;
    const disk = new Promise<void>((resolve) => (responses = resolve));
    cold.get = (key) => disk.then(() => get(key));
    await clock.advance(30_000);
    follow();
    lead();
    await clock.advance(1_000);
    responses();
    await settle();
    expect(await stateOf('a')).toBe('parked');
    expect(visible(PARKED_TRANSACTIONS_TOPIC)).toHaveLength(1);
  });

  test('a late decision still counts', async () => {
    await send('a');
    await clock.advance(100_000);
    expect(await stateOf('a')).toBe('parked');
    await commit('a');
    expect(await stateOf('a')).toBe('committed');
    expect(state.tables.halves.parkedCount).toBe(0);
    expect(visibleIds()).toEqual(['a']);
  });

  test('are never discarded: new half messages are refused instead', async () => {
    await startWithLimits('2');
    for (const id of 'abcd') {
      await send(id);
      await clock.advance(100_000);
    }
    expect(transactions.parkedCount).toBe(4);
    await expect(send('e')).rejects.toThrow(/4 are parked.*maxParkedTransactions/);
    expect(transactions.probe).toMatchObject({ parked: 4, halvesRefused: 1 });
    await commit('a');
    expect(visibleIds()).toEqual(['a']);
    await send('e');
    expect(await transactions.resume('T', null)).toBe(1);
  });

  test("are never discarded, and count toward their user's share under every leader", async () => {
    await startWithLimits('32');
    let sent = 0;
    const sendAs = (user: string, length: number) =>
      transactions.send(
        topic,
        Array.from({ length }, () => half(`m${sent++}`)),
        'c',
        user,
      );
    await sendAs('app', 30);
    follow();
    lead();
    await expect(sendAs('app', 1)).rejects.toThrow('app has 30 pending transactions');
    await clock.advance(100_000);
    await sendAs('app', 29);
    await clock.advance(100_000);
    follow();
    lead();
    await expect(sendAs('app', 1)).rejects.toThrow('app has 59 pending or parked');
    await sendAs('other', 1);
    const row = state.tables.halves.get(1)!;
    expect(HalfRow.decode(row.key, 1, row.encode()).user).toBe('app');
    await service.metadata.deleteTopic('T');
    expect(() => transactions.openShares.check('app', 64)).toThrow('app has 0 ');
  });

  async function startWithLimits(max: string): Promise<void> {
    service.stop();
    await start({
      transactionCheckMax: '2',
      maxPendingTransactions: max,
      maxParkedTransactions: max,
    });
    producers.producers = [producer];
  }
});

describe('outcomes', () => {
  test('are forgotten when they are old, or too many', async () => {
    service.stop();
    await start({ transactionOutcomeMs: '60000', maxTransactionOutcomes: '5' });
    for (let i = 0; i < 8; i++) {
      await send(`m${i}`);
      await commit(`m${i}`);
    }
    expect(state.tables.cold.count).toBe(16);
    await clock.advance(10_100);
    expect(await stateOf('m2')).toBe(null);
    expect(await stateOf('m3')).toBe('committed');
    expect(state.tables.cold.count).toBe(10);
    await clock.advance(61_000);
    expect(await stateOf('m7')).toBe(null);
    expect(state.tables.cold.count).toBe(0);
    expect(await codeOf(commit('m7'))).toBe('INVALID_TRANSACTION_ID');
  });

  test('a forget command that is repeated has no effect', async () => {
    for (const id of ['a', 'b']) {
      await send(id);
      await commit(id);
    }
    const proposer = new RecordsProposer(node, new NextOffsets(state.tables), state.tables);
    const forget = {
      kind: 'forget-outcomes',
      firstOutcome: 1,
      keys: [outcomeKey('T', begun.get('a')!)],
    } as const;
    expect(await proposer.command(forget)).toBe(1);
    expect(await proposer.command(forget)).toBe(0);
    expect(await stateOf('a')).toBe(null);
    expect(await stateOf('b')).toBe('committed');
  });
});

describe('the state', () => {
  async function rebuilt(): Promise<BrokerStateMachine> {
    const replayed = await openBrokerState({
      stateStore,
      consumeQueues: new MemoryConsumeQueueStore(),
      log: node.log,
      logger: silentLogger,
      onFatal: unexpectedFatal,
    });
    for (const entry of node.log.entries.slice(replayed.appliedIndex)) {
      replayed.apply(entry, null);
      replayed.applied();
    }
    return replayed;
  }

  test('is restored from the log, and from rows saved at any time', async () => {
    producers.producers = [{ clientId: 'p', nodeId: 0 }];
    for (const id of ['a', 'b', 'c', 'd']) await send(id);
    await commit('a');
    await clock.advance(6_100);
    expect((await rebuilt()).digest()).toBe(state.digest());
    const capture = state.capture();
    await stateStore.save(capture.appliedIndex, atOnce(capture.rows), atOnce(capture.cold));
    state.captureSaved(capture);
    await rollback('b');
    await send('e');
    const again = await rebuilt();
    expect(again.digest()).toBe(state.digest());
    expect(
      [...again.tables.halves.rows()].map(({ transactionId }) => messageIdOf(transactionId)),
    ).toEqual(['c', 'd', 'e']);
    expect(again.tables.halves.find('T', begun.get('c')!)).toMatchObject({
      checks: 1,
      clientId: 'client-1',
    });
    // Saved rows, memory and what lies between: all of it can be read.
    expect(await codeOf(commit('c'))).toBe('OK');
    expect(await stateOf('a')).toBe('committed');
    expect(visibleIds()).toEqual(['a', 'c']);
  });
});

test('a new leader checks many waiting transactions once each, in several turns', async () => {
  const messages = Array.from({ length: 1_500 }, (_, i) => half(`m-${i}`));
  await transactions.send(topic, messages, 'client-1');
  follow();
  lead();
  await clock.advance(8_000);
  producers.producers = [{ clientId: 'p', nodeId: 0 }];
  let inFirstTurn = 0;
  // Each check takes 0.01 ms.
  const monotonicMs = clock.monotonicMs.bind(clock);
  clock.monotonicMs = () => monotonicMs() + producers.checksSent.length / 100;
  const sendCheck = producers.sendCheck.bind(producers);
  producers.sendCheck = (...check) => {
    setImmediate(() => (inFirstTurn ||= producers.checksSent.length));
    return sendCheck(...check);
  };
  await clock.advance(3_000);
  expect(new Set(producers.checksSent.map(({ id }) => id)).size).toBe(1_500);
  expect(producers.checksSent).toHaveLength(1_500);
  expect(inFirstTurn).toBeLessThan(500);
});

test('a search among many transactions pauses, and fails if leadership ends meanwhile', async () => {
  const messages = Array.from({ length: 2_100 }, (_, i) => half(`m-${i}`));
  await transactions.send(topic, messages, 'client-1');
  const found = transactions.find('m-2099');
  await clock.advance(10);
  expect(await found).toHaveLength(1);
  const codes = [codeOf(transactions.find('m-2099')), codeOf(transactions.resume(null, 'm-2099'))];
  follow();
  await clock.advance(10);
  expect(await Promise.all(codes)).toEqual(['HA_NOT_AVAILABLE', 'HA_NOT_AVAILABLE']);
});
