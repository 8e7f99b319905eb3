import { afterEach, beforeEach, describe, expect, test } from '@jest/globals';
import { atOnce, isMqError, silentLogger } from '@raftmq/base';
import { ReadFailure } from '@raftmq/broker-store';
import {
  decodeStoredMessage,
  propertyName,
  storedBody,
  storedStoreTimestampMs,
  type StoredMessage,
} from '@raftmq/protocol';
import { type SentMessage, type TopicConfig } from '../../messaging.js';
import { MessagingService } from '../messaging-service.js';
import { messagingServiceSettings, type MessagingServiceSettings } from '../settings.js';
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
import { type TimerSettings } from './settings.js';

const topic: TopicConfig = { name: 'T', type: 'DELAY', queues: 1, permission: 6 };
const settings = Object.fromEntries(
  Object.entries(messagingServiceSettings).map(([name, entry]) => [name, entry.default]),
) as MessagingServiceSettings;

let clock: ManualClock;
let node: SingleNode;
let consumeQueues: MemoryConsumeQueueStore;
let stateStore: MemoryStateStore;
let state: BrokerStateMachine;
let service: MessagingService;

/** A replica over the log, the store and the clock that there are. */
async function open(timerSettings: Partial<TimerSettings> = {}): Promise<void> {
  consumeQueues = new MemoryConsumeQueueStore();
  state = await openBrokerState({
    stateStore,
    consumeQueues,
    log: node.log,
    logger: silentLogger,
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
    timerSettings,
    brokerGroup: 'broker-a',
    randomBytes: (sizeBytes) => Buffer.alloc(sizeBytes, 7),
  });
}

let term = 0;

async function lead(): Promise<void> {
  state.roleChanged({ role: 'leader', term: ++term, leaderId: 0, writable: true });
  await settle();
}

function follow(): void {
  state.roleChanged({ role: 'follower', term: ++term, leaderId: 1, writable: false });
}

async function start(timerSettings: Partial<TimerSettings> = {}): Promise<void> {
  clock = new ManualClock();
  node = new SingleNode(clock);
  stateStore = new MemoryStateStore();
  await open(timerSettings);
  await lead();
  await service.metadata.putTopic(topic);
}

async function checkpoint(): Promise<void> {
  const capture = state.capture();
  await stateStore.save(capture.appliedIndex, atOnce(capture.rows), atOnce(capture.cold));
  state.captureSaved(capture);
}

beforeEach(() => start());
afterEach(() => service.stop());

function message(body: string, dueMs: number | null): SentMessage {
  return {
    messageId: `id-${body}`,
    body: Buffer.from(body),
    tag: 'tag',
    keys: ['k1', 'k 2'],
    userProperties: ['color', 'blue'],
    messageGroup: null,
    traceContext: null,
    bornTimestampMs: clock.nowMs,
    bornHost: 'host:1',
    gzip: false,
    deliveryTimestampMs: dueMs,
  };
}

async function send(body: string, delayMs: number): Promise<string> {
  const { outcomes } = await service.sends.send(topic.name, [message(body, clock.nowMs + delayMs)]);
  return outcomes![0]!.recallHandle;
}

/** Messages of the topic in the order of its queue. */
function delivered(name = topic.name): StoredMessage[] {
  const slice = consumeQueues.read(name, 0, 0, 100_000);
  return Array.from({ length: slice.count }, (_, i) =>
    decodeStoredMessage(node.log.cachedRecord(slice.positions[i]!, slice.sizesBytes[i]!)!),
  );
}

function bodies(name = topic.name): string[] {
  return delivered(name).map((one) => one.body.toString());
}

async function codeOf(call: Promise<unknown>): Promise<string> {
  try {
    await call;
  } catch (error) {
    return isMqError(error) ? error.code : `foreign: ${String(error)}`;
  }
  return 'none';
}

describe('delivery', () => {
  test('a message enters its queue at its time, not a millisecond before', async () => {
    const dueMs = clock.nowMs + 7_345;
    expect(await send('a', 7_345)).not.toBe('');
    await clock.advance(7_344);
    expect(delivered()).toEqual([]);
    await clock.advance(1);
    const [stored] = delivered();
    expect(stored).toMatchObject({
      messageId: 'id-a',
      tag: 'tag',
      keys: ['k1', 'k 2'],
      userProperties: ['color', 'blue'],
      storeTimestampMs: dueMs,
      queueOffset: 0,
    });
    expect(stored!.properties.get(propertyName.TIMER_DELIVER_MS)).toBe(String(dueMs));
    expect(state.tables.timers.pending).toBe(0);
    expect(state.tables.cold.count).toBe(0);
    expect(service.timers.probe).toMatchObject({
      put: { total: 1 },
      fired: { total: 1 },
      lateness: { max: 0 },
    });
    expect(service.timers.loaded).toBe(0);
  });

  test('a message with a past delivery time is delivered at once, and cannot be recalled', async () => {
    const { outcomes } = await service.sends.send(topic.name, [
      message('past', clock.nowMs - 1_000),
      message('now', clock.nowMs),
      message('later', clock.nowMs + 1),
      message('untimed', null),
    ]);
    expect(bodies()).toEqual(['past', 'now', 'untimed']);
    expect(outcomes!.map(({ offset }) => offset)).toEqual([0, 1, 0, 2]);
    expect(outcomes!.map(({ recallHandle }) => recallHandle !== '')).toEqual([
      false,
      false,
      true,
      false,
    ]);
    await clock.advance(1);
    expect(bodies()).toEqual(['past', 'now', 'untimed', 'later']);
  });

  test('equal times are delivered in the order of sending, others by time', async () => {
    for (let i = 0; i < 20; i++) await send(`b${i}`, 2_000);
    for (let i = 0; i < 20; i++) await send(`a${i}`, 1_000);
    await clock.advance(5_000);
    const numbered = (letter: string): string[] =>
      Array.from({ length: 20 }, (_, i) => `${letter}${i}`);
    expect(bodies()).toEqual([...numbered('a'), ...numbered('b')]);
  });

  test('messages due far in the future are not kept in memory, but are delivered', async () => {
    const days = [1, 7, 39];
    for (const day of days) await send(`day ${day}`, day * 86_400_000);
    await clock.advance(100);
    expect(service.timers.loaded).toBe(0);
    for (const day of days) {
      clock.nowMs += day * 86_400_000 - (clock.nowMs % 1) - 10_000;
      await clock.advance(20_000);
    }
    expect(new Set(bodies())).toEqual(new Set(days.map((day) => `day ${day}`)));
  });

  test('a burst that exceeds the memory limit is delivered', async () => {
    await start({ maxLoadedTimers: 64 });
    for (let i = 0; i < 10; i++) {
      const batch = Array.from({ length: 100 }, (_, j) =>
        message(`${i * 100 + j}`, clock.nowMs + 3_000 + ((i * 100 + j) % 7)),
      );
      await service.sends.send(topic.name, batch);
      expect(service.timers.loaded).toBeLessThanOrEqual(64);
      if (i === 5) await checkpoint();
    }
    await clock.advance(20_000);
    expect(bodies()).toHaveLength(1_000);
    expect(new Set(bodies()).size).toBe(1_000);
    expect(service.timers.loaded).toBe(0);
    for (const { storeTimestampMs, properties } of delivered()) {
      expect(storeTimestampMs).toBeGreaterThanOrEqual(
        Number(properties.get(propertyName.TIMER_DELIVER_MS)),
      );
    }
  });

  test('messages are spread round-robin over the queues', async () => {
    await service.metadata.putTopic({ ...topic, name: 'Q', queues: 4 });
    const wide = { ...topic, name: 'Q', queues: 4 };
    const dueMs = clock.nowMs + 10;
    await service.sends.send(
      wide.name,
      Array.from({ length: 8 }, (_, i) => message(`${i}`, dueMs)),
    );
    await clock.advance(10);
    expect([0, 1, 2, 3].map((queueId) => consumeQueues.maxOffset('Q', queueId))).toEqual([
      2, 2, 2, 2,
    ]);
  });

  test('deleting a topic drops its delayed messages, even if it is recreated', async () => {
    await send('old', 1_000);
    await service.metadata.deleteTopic('T');
    await service.metadata.putTopic(topic);
    await send('new', 1_500);
    await clock.advance(5_000);
    expect(bodies()).toEqual(['new']);
    expect(service.timers.probe).toMatchObject({ fired: { total: 1 }, dropped: 1 });
    expect(state.tables.timers.pending).toBe(0);
  });
});

describe('clocks', () => {
  test.each([3_600_000, -3_600_000])(
    'a message from a client whose clock is %i ms ahead is delivered after the intended delay',
    async (aheadMs) => {
      const deliveryTimestampMs = clock.nowMs + aheadMs + 2_000;
      const bornTimestampMs = clock.nowMs + aheadMs;
      const sent = { ...message('a', deliveryTimestampMs), bornTimestampMs };
      await service.sends.send(topic.name, [sent]);
      await clock.advance(1_999);
      expect(bodies()).toEqual([]);
      await clock.advance(1);
      expect(bodies()).toEqual(['a']);
      const shown = delivered()[0]!.properties.get(propertyName.TIMER_DELIVER_MS);
      expect(shown).toBe(String(deliveryTimestampMs));
    },
  );

  test('a clock that jumps ahead is noticed within a second', async () => {
    await send('a', 3_600_000);
    await clock.advance(10);
    const real = clock.wallMs.bind(clock);
    clock.wallMs = () => real() + 3_600_000;
    await clock.advance(1_000);
    expect(bodies()).toEqual(['a']);
  });

  test('a clock that went back between finding and sealing delivers no message early', async () => {
    await send('a', 5_000);
    node.hold = true;
    await clock.advance(5_000);
    expect(node.waiting).toBe(1);
    const real = clock.wallMs.bind(clock);
    clock.wallMs = () => real() - 3_000;
    node.hold = false;
    node.commit();
    await settle();
    expect(bodies()).toEqual([]);
    expect(service.timers.probe.early).toBe(1);
    await clock.advance(2_999);
    expect(bodies()).toEqual([]);
    await clock.advance(1);
    expect(bodies()).toEqual(['a']);
    expect(state.tables.timers.pending).toBe(0);
  });
});

describe('exactly once', () => {
  test('a refused proposal is retried', async () => {
    await send('a', 1_000);
    node.refuse = 'overloaded';
    await clock.advance(5_000);
    expect(bodies()).toEqual([]);
    node.refuse = null;
    await clock.advance(200);
    expect(bodies()).toEqual(['a']);
  });

  test('a proposal with an unknown outcome is not retried', async () => {
    await send('a', 1_000);
    node.hold = true;
    await clock.advance(1_000);
    node.seal();
    node.expire();
    await clock.advance(60_000);
    expect(node.waiting).toBe(0);
    // It was in the log all the time.
    node.hold = false;
    node.commit();
    await clock.advance(60_000);
    expect(bodies()).toEqual(['a']);
    expect(state.tables.timers.pending).toBe(0);
  });

  test('a lost proposal is repeated, even if its outcome is never reported', async () => {
    await send('a', 5_000);
    node.hold = true;
    await clock.advance(5_000);
    const real = clock.wallMs.bind(clock);
    clock.wallMs = () => real() - 3_000;
    node.seal();
    node.expire();
    node.hold = false;
    node.commit();
    await clock.advance(3_000);
    expect(bodies()).toEqual(['a']);
  });

  test('it fires after a change of the leader when the proposal was lost', async () => {
    await send('a', 1_000);
    node.hold = true;
    await clock.advance(1_000);
    node.seal();
    follow();
    node.loseAll();
    node.hold = false;
    await clock.advance(60_000);
    expect(bodies()).toEqual([]);
    await lead();
    await clock.advance(10);
    expect(bodies()).toEqual(['a']);
  });

  test.each([false, true])(
    'waiting messages survive a restart, with rows saved: %s',
    async (saved) => {
      for (let i = 0; i < 50; i++) await send(`${i}`, 1_000 + i * 100);
      if (saved) await checkpoint();
      await clock.advance(2_000);
      const before = bodies().length;
      expect(before).toBeGreaterThan(5);
      const digest = state.digest();
      service.stop();
      await open();
      expect(state.digest()).toBe(digest);
      await lead();
      await clock.advance(10_000);
      const all = node.log.entries.length;
      expect(all).toBeGreaterThan(0);
      const seen = saved ? state.tables.topics.get('T')!.queues[0]!.endOffset : bodies().length;
      expect(seen).toBe(50);
    },
  );

  test('a failed load is not repeated, and the next leader fires the timer', async () => {
    await send('a', 1_000);
    await checkpoint();
    follow();
    const range = stateStore.coldRange.bind(stateStore);
    let loads = 0;
    stateStore.coldRange = () => {
      loads++;
      return Promise.reject(new ReadFailure('state', 'state', 'block checksum mismatch'));
    };
    await lead();
    await clock.advance(10_000);
    expect([loads, bodies()]).toEqual([1, []]);
    stateStore.coldRange = range;
    follow();
    await lead();
    expect(bodies()).toEqual(['a']);
  });

  test('no timer fires while a load that still includes it is in flight', async () => {
    await send('a', 1_000);
    await checkpoint();
    follow();
    const range = stateStore.coldRange.bind(stateStore);
    let respond: () => void = () => undefined;
    stateStore.coldRange = async (...args) => {
      const rows = await range(...args);
      await new Promise<void>((resolve) => (respond = resolve));
      return rows;
    };
    await lead();
    await service.timers.recall('T', await send('b', 900));
    stateStore.coldRange = range;
    respond();
    await clock.advance(5_000);
    expect(bodies()).toEqual(['a']);
    expect(state.tables.timers.pending).toBe(0);
  });
});

describe('recall', () => {
  test('a recalled message is never delivered, and a second recall succeeds', async () => {
    const near = await send('near', 1_000);
    const far = await send('far', 86_400_000);
    await checkpoint();
    expect(await service.timers.recall('T', near)).toBe('id-near');
    expect(await service.timers.recall('T', far)).toBe('id-far');
    expect(await service.timers.recall('T', near)).toBe('id-near');
    expect(await service.timers.recall('T', far)).toBe('id-far');
    expect(state.tables.timers.pending).toBe(0);
    expect(state.tables.cold.count).toBe(0);
    clock.nowMs += 86_400_000;
    await clock.advance(5_000);
    expect(bodies()).toEqual([]);
    expect(service.timers.probe.recalled).toBe(2);
  });

  test('two concurrent recalls have the effect of one', async () => {
    const handle = await send('a', 1_000);
    await Promise.all([service.timers.recall('T', handle), service.timers.recall('T', handle)]);
    expect(service.timers.probe.recalled).toBe(1);
    expect(state.tables.timers.pending).toBe(0);
  });

  test('a recall after the delivery is refused', async () => {
    const handle = await send('a', 1_000);
    node.hold = true;
    await clock.advance(1_000);
    expect(await codeOf(service.timers.recall('T', handle))).toBe('RECALL_FAILED');
    node.hold = false;
    node.commit();
    await settle();
    expect(await codeOf(service.timers.recall('T', handle))).toBe('RECALL_FAILED');
    expect(bodies()).toEqual(['a']);
    // Not even with a clock that says otherwise.
    const real = clock.wallMs.bind(clock);
    clock.wallMs = () => real() - 5_000;
    expect(await codeOf(service.timers.recall('T', handle))).toBe('RECALL_FAILED');
  });

  test('a handle that is not valid for the topic is refused', async () => {
    const handle = await send('a', 1_000);
    for (const [name, text] of [
      ['T', 'garbage'],
      ['T', ''],
      ['U', handle],
    ] as const) {
      expect(await codeOf(service.timers.recall(name, text))).toBe('RECALL_FAILED');
    }
    await clock.advance(1_000);
    expect(bodies()).toEqual(['a']);
    await start({ recallEnable: false });
    expect(await send('b', 1_000)).toBe('');
    expect(await codeOf(service.timers.recall('T', handle))).toBe('FORBIDDEN');
  });

  test('a recall that was refused leaves the message waiting', async () => {
    const near = await send('near', 1_000);
    const far = await send('far', 20_000);
    node.refuse = 'overloaded';
    expect(await codeOf(service.timers.recall('T', near))).toBe('TOO_MANY_REQUESTS');
    expect(await codeOf(service.timers.recall('T', far))).toBe('TOO_MANY_REQUESTS');
    node.refuse = null;
    await clock.advance(1_000);
    expect(bodies()).toEqual(['near']);
    await clock.advance(20_000);
    expect(bodies()).toEqual(['near', 'far']);
  });

  test('a message does not fire while its recall is in flight', async () => {
    const handle = await send('a', 1_000);
    node.hold = true;
    const recall = service.timers.recall('T', handle);
    await settle();
    await clock.advance(5_000);
    expect(node.waiting).toBe(1);
    node.hold = false;
    node.commit();
    await recall;
    await clock.advance(5_000);
    expect(bodies()).toEqual([]);
    expect(state.tables.timers.pending).toBe(0);
  });
});

test('sends beyond the limit of pending messages are refused until some are delivered', async () => {
  await start({ maxTimers: 3 });
  await send('a', 1_000);
  await send('b', 2_000);
  const two = [message('c', clock.nowMs + 1_000), message('d', clock.nowMs + 1_000)];
  expect(await codeOf(service.sends.send(topic.name, two))).toBe('TOO_MANY_REQUESTS');
  await service.sends.send(topic.name, [message('now', clock.nowMs)]);
  await clock.advance(1_000);
  expect(await codeOf(service.sends.send(topic.name, two))).toBe('none');
  expect(service.timers.probe.refused).toBe(2);
});

test('the bodies of fired messages are what was sent', async () => {
  const body = Buffer.alloc(100_000, 0xa5);
  await service.sends.send(topic.name, [{ ...message('x', clock.nowMs + 50), body }]);
  await checkpoint();
  follow();
  await lead();
  await clock.advance(50);
  const slice = consumeQueues.read('T', 0, 0, 1);
  const record = node.log.cachedRecord(slice.positions[0]!, slice.sizesBytes[0]!)!;
  expect(storedBody(record).equals(body)).toBe(true);
  expect(storedStoreTimestampMs(record)).toBe(clock.nowMs);
});

describe('delayed retries', () => {
  const retries: TopicConfig = { ...topic, name: '%RETRY%g', type: 'NORMAL' };
  const sendBack = (from: number, count: number, delayMs: number): Promise<unknown> =>
    service.sends.send(
      retries.name,
      Array.from({ length: count }, (_, i) => ({ ...message(`${from + i}`, null), delayMs })),
    );
  const waiting = async (name = retries.name): Promise<number> =>
    (await service.timers.pendingByTopic()).countOf(name);
  const pass = async (ms: number): Promise<void> => {
    await clock.advance(ms);
    await settle();
  };

  beforeEach(() => service.metadata.putTopic(retries));

  test('are counted until they are due, also by the next leader', async () => {
    await send('a delayed message', 5_000);
    await sendBack(0, 3, 1_000);
    expect([await waiting(), await waiting(topic.name)]).toEqual([3, 1]);
    await sendBack(3, 2, 2_000);
    expect(await waiting()).toBe(5);
    await pass(1_000);
    expect(await waiting()).toBe(2);
    follow();
    await lead();
    expect(await waiting()).toBe(2);
    await pass(1_000);
    expect(await waiting()).toBe(0);
  });

  test('a recall lowers the count of its topic, and a deletion moves it to the rest', async () => {
    const counts = async (): Promise<object> =>
      Object.fromEntries((await service.timers.pendingByTopic()).counts());
    const handle = await send('recalled', 3_600_000);
    await sendBack(0, 2, 1_000);
    expect(await counts()).toEqual({ [topic.name]: 1, [retries.name]: 2 });
    await service.timers.recall(topic.name, handle);
    await service.metadata.deleteTopic(retries.name);
    expect(await counts()).toEqual({ [topic.name]: 0, '': 2 });
  });

  test('are counted once if they change while the stored ones are read', async () => {
    await sendBack(0, 400, 1_000);
    await sendBack(400, 400, 9_000);
    await checkpoint();
    const counted = waiting();
    await Promise.all([pass(1_000), sendBack(800, 7, 9_000)]);
    await counted;
    await settle();
    expect([await waiting(), service.timers.pending]).toEqual([407, 407]);
  });
});
