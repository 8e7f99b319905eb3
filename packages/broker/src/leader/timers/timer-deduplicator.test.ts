import { afterEach, beforeEach, describe, expect, test } from '@jest/globals';
import { atOnce, isMqError, silentLogger } from '@raftmq/base';
import { storedBody } from '@raftmq/protocol';
import { type SentMessage, type TopicConfig } from '../../messaging.js';
import { MessagingService } from '../messaging-service.js';
import { messagingServiceSettings, type MessagingServiceSettings } from '../settings.js';
import { RecentSends } from '../../state/recent-sends.js';
import { openBrokerState } from '../../state/recovery.js';
import { type BrokerStateMachine } from '../../state/state-machine.js';
import { testMessage } from '../../testing/service-fixture.js';
import {
  ManualClock,
  MemoryConsumeQueueStore,
  MemoryStateStore,
  settle,
  SingleNode,
  unexpectedFatal,
} from '../../testing/single-node.js';

/* Messages with a delivery time that are sent again under the same id: stored once, whatever became of the first one. */

const topic: TopicConfig = { name: 'T', type: 'DELAY', queues: 2, permission: 6 };
const settings = Object.fromEntries(
  Object.entries(messagingServiceSettings).map(([name, entry]) => [name, entry.default]),
) as MessagingServiceSettings;
const WINDOW_MS = 120_000;

let clock: ManualClock;
let node: SingleNode;
let stateStore: MemoryStateStore;
let consumeQueues: MemoryConsumeQueueStore;
let state: BrokerStateMachine;
let service: MessagingService;
let term = 0;

/** A replica over the log, rows and clock that there are; it leads. */
async function open(): Promise<void> {
  consumeQueues = new MemoryConsumeQueueStore();
  state = await openBrokerState({
    stateStore,
    consumeQueues,
    log: node.log,
    logger: silentLogger,
    recentSends: new RecentSends(
      { sendDedupWindowMs: WINDOW_MS, maxSendDedupEntries: 1_000 },
      Buffer.alloc(8, 5),
    ),
    sendDedupRebuildBytes: 1_000_000,
    onFatal: unexpectedFatal,
  });
  for (const entry of node.log.read(state.appliedIndex + 1, node.log.lastIndex))
    state.apply(entry, null);
  state.applied();
  node.machines.splice(0, Infinity, state);
  service = new MessagingService({
    state,
    proposer: node,
    consumeQueues,
    log: node.log,
    clock,
    logger: silentLogger,
    settings,
    brokerGroup: 'broker-a',
    randomBytes: (sizeBytes) => Buffer.alloc(sizeBytes, 7),
  });
  state.roleChanged({ role: 'leader', term: ++term, leaderId: 0, writable: true });
  await settle();
}

/** The process ends and starts again, with its last checkpoint of now, or without one. */
async function restart(saved: boolean): Promise<void> {
  if (saved) {
    const capture = state.capture();
    await stateStore.save(capture.appliedIndex, atOnce(capture.rows), atOnce(capture.cold));
    state.captureSaved(capture);
  }
  service.stop();
  await open();
}

beforeEach(async () => {
  clock = new ManualClock();
  node = new SingleNode(clock);
  stateStore = new MemoryStateStore();
  await open();
  await service.metadata.putTopic(topic);
});

afterEach(() => service.stop());

function timed(body: string, dueMs: number, id = body): SentMessage {
  const bornTimestampMs = clock.nowMs;
  return { ...testMessage(body, { messageId: id, bornTimestampMs }), deliveryTimestampMs: dueMs };
}

async function send(...messages: SentMessage[]): Promise<readonly [string, boolean][]> {
  const { outcomes } = await service.sends.send(topic.name, messages);
  return outcomes!.map(({ recallHandle, isNew }) => [recallHandle, isNew]);
}

function visible(): string[] {
  const bodies: string[] = [];
  for (const [, entries] of consumeQueues.entries) {
    for (const { position, sizeBytes } of entries)
      bodies.push(storedBody(node.log.cachedRecord(position, sizeBytes)!).toString());
  }
  return bodies.sort();
}

async function codeOf(promise: Promise<unknown>): Promise<string> {
  try {
    await promise;
  } catch (error) {
    return isMqError(error) ? error.code : String(error);
  }
  return 'OK';
}

describe('a repeated message with a delivery time', () => {
  test('that waits gets the same recall handle, and is delivered once', async () => {
    const message = timed('a', clock.nowMs + 5_000);
    const [[handle, isNew]] = (await send(message)) as [[string, boolean]];
    expect(isNew).toBe(true);
    expect(await send(message)).toEqual([[handle, false]]);
    expect(state.tables.timers.pending).toBe(1);
    await clock.advance(6_000);
    expect(visible()).toEqual(['a']);
    expect(service.probe.messagesRepeated).toBe(1);
    expect(service.timers.probe.put.total).toBe(1);
  });

  test.each([false, true])(
    'is known after a restart (saved rows: %s), and its handle recalls it',
    async (saved) => {
      const dueMs = clock.nowMs + 5_000;
      const first = await send(timed('a', dueMs), timed('b', dueMs), timed('c', dueMs + 1));
      await restart(saved);
      const again = await send(timed('b', dueMs), timed('c', dueMs + 1));
      expect(again).toEqual([
        [first[1]![0], false],
        [first[2]![0], false],
      ]);
      expect(await service.timers.recall('T', again[0]![0])).toBe('b');
      await clock.advance(6_000);
      expect(visible()).toEqual(['a', 'c']);
    },
  );

  test('that was delivered in the meantime gets the offset of the original', async () => {
    const message = timed('a', clock.nowMs + 1_000);
    await send(message);
    await clock.advance(2_000);
    expect(visible()).toEqual(['a']);
    const { outcomes } = await service.sends.send(topic.name, [message]);
    const position = expect.any(Number);
    expect(outcomes).toEqual([
      { offset: 0, recallHandle: '', position, isNew: false, error: null },
    ]);
    await clock.advance(2_000);
    expect(visible()).toEqual(['a']);
  });

  test('that was recalled stays recalled', async () => {
    const message = timed('a', clock.nowMs + 5_000);
    const [[handle]] = (await send(message)) as [[string, boolean]];
    await service.timers.recall('T', handle);
    expect(await send(message)).toEqual([[handle, false]]);
    await clock.advance(6_000);
    expect(visible()).toEqual([]);
  });

  test('that is in flight shares the outcome of the first', async () => {
    const message = timed('a', clock.nowMs + 5_000);
    node.hold = true;
    const both = [send(message), send(message)];
    await settle();
    node.commit();
    node.hold = false;
    const [first, second] = await Promise.all(both);
    expect(second![0]![0]).toBe(first![0]![0]);
    expect([first![0]![1], second![0]![1]]).toEqual([true, false]);
    expect(state.tables.timers.pending).toBe(1);
  });

  test('waits for an original with an unknown outcome, and is not stored twice', async () => {
    const message = timed('a', clock.nowMs + 5_000);
    node.refuse = 'unknown';
    expect(await codeOf(send(message))).toBe('REQUEST_TIMEOUT');
    node.refuse = null;
    // Never sealed here: it is known at once that it will not come.
    expect((await send(message))[0]![1]).toBe(true);
    expect(state.tables.timers.pending).toBe(1);
  });

  test('in a batch is skipped, and only the new messages are stored', async () => {
    const dueMs = clock.nowMs + 5_000;
    const [[a]] = (await send(timed('a', dueMs))) as [[string, boolean]];
    const again = await send(timed('a', dueMs), timed('b', dueMs));
    expect(again[0]).toEqual([a, false]);
    expect(again[1]![1]).toBe(true);
    await clock.advance(6_000);
    expect(visible()).toEqual(['a', 'b']);
  });

  test('with another body, or out of the window, is another message', async () => {
    const dueMs = clock.nowMs + 2 * WINDOW_MS;
    await send(timed('a', dueMs));
    expect((await send(timed('other', dueMs, 'a')))[0]![1]).toBe(true);
    await clock.advance(WINDOW_MS + 2_000);
    expect((await send(timed('a', dueMs)))[0]![1]).toBe(true);
    expect(state.tables.timers.pending).toBe(3);
  });

  test('of another client is another message, whether in flight, pending or recalled', async () => {
    const message = timed('a', clock.nowMs + 5_000);
    const by = async (clientId: string): Promise<[string, boolean]> => {
      const { outcomes } = await service.sends.send(topic.name, [message], clientId);
      return [outcomes![0]!.recallHandle, outcomes![0]!.isNew];
    };
    const both = await Promise.all([by('one'), by('two'), by('one')]);
    expect(both.map(([, isNew]) => isNew)).toEqual([true, true, false]);
    await service.timers.recall('T', both[0][0]);
    expect(await by('two')).toEqual([both[1][0], false]);
    expect(await by('one')).toEqual([both[0][0], false]);
    expect((await by('three'))[1]).toBe(true);
    await clock.advance(6_000);
    expect(visible()).toEqual(['a', 'a']);
  });

  test('of a topic that was deleted and recreated is new', async () => {
    const message = timed('a', clock.nowMs + 5_000);
    await send(message);
    await service.metadata.deleteTopic('T');
    await service.metadata.putTopic(topic);
    expect((await send(message))[0]![1]).toBe(true);
    await restart(true);
    expect((await send(message))[0]![1]).toBe(false);
    await clock.advance(6_000);
    expect(visible()).toEqual(['a']);
  });

  test('counts against the limit of waiting messages only once', async () => {
    const message = timed('a', clock.nowMs + 5_000);
    await send(message);
    for (let i = 0; i < 10; i++) await send(message);
    expect(service.timers.probe.put.total).toBe(1);
  });
});

describe('a message sent before and after its topic is recreated is stored once', () => {
  /** The first send comes into the log behind the new topic, and the second one before it is applied. */
  async function sendTwice(deduplicator: () => Promise<unknown>): Promise<readonly string[]> {
    node.hold = true;
    const recreated = [service.metadata.deleteTopic('T'), service.metadata.putTopic(topic)];
    const first = codeOf(deduplicator());
    await settle();
    const [deletion, making, sending] = node.take();
    for (const proposal of [deletion!, making!]) node.propose(proposal);
    node.commit();
    await Promise.all(recreated);
    const second = codeOf(deduplicator());
    await settle();
    for (const proposal of [sending!, ...node.take()]) node.propose(proposal);
    node.hold = false;
    node.commit();
    return Promise.all([first, second]);
  }

  test('with a delivery time', async () => {
    const message = timed('a', clock.wallMs() + 60_000);
    expect(await sendTwice(() => send(message))).toEqual(['OK', 'OK']);
    expect(state.tables.timers.pending).toBe(1);
  });

  test('without a delivery time', async () => {
    const message = testMessage('a');
    expect(await sendTwice(() => service.sends.send(topic.name, [message]))).toEqual(['OK', 'OK']);
    expect(visible()).toEqual(['a']);
  });
});
