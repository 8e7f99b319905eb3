import { beforeEach, describe, expect, test } from '@jest/globals';
import { createPrng, MqError, silentLogger, type Clock, type Logger } from '@raftmq/base';
import { type PeerMessage, type StateMessage } from '../core/types.js';
import { type StateInbox, type StateReader, type StateSource } from '../ports.js';
import { type PeerStatus } from '../core/raft-core.js';
import { InstallSnapshot } from './install-snapshot.js';

const RETRY_MS = 1_000;

let nowMs = 0;
let timers: { atMs: number; fire: () => void }[] = [];
const clock: Clock = {
  monotonicMs: () => nowMs,
  wallMs: () => nowMs,
  setTimer: (delayMs, fire) => {
    const timer = { atMs: nowMs + delayMs, fire };
    timers.push(timer);
    return () => void (timers = timers.filter((other) => other !== timer));
  },
};

class Source implements StateSource {
  blocks = ['head', 'a', 'b', 'end'];
  ready = true;
  opened = 0;
  closed = 0;

  async open(): Promise<StateReader | null> {
    if (!this.ready) return null;
    this.opened++;
    const blocks = [...this.blocks];
    return {
      next: async () => (blocks.length === 0 ? null : Buffer.from(blocks.shift()!)),
      close: async () => void this.closed++,
    };
  }
}

class Inbox implements StateInbox {
  blocks: string[] = [];
  whole = false;
  refuses = false;
  full = false;
  failure: Error | null = null;

  async begin(): Promise<void> {
    this.blocks = [];
  }

  async write(block: Buffer): Promise<void> {
    if (this.failure !== null) throw this.failure;
    if (this.full) throw new MqError('DISK_FULL', 'no room');
    if (this.refuses) throw new MqError('BAD_REQUEST', 'damaged');
    this.blocks.push(block.toString());
  }

  async finish(): Promise<void> {
    this.whole = true;
  }
}

let source: Source;
let inbox: Inbox;
let received: number;
let failures: unknown[];
let sent: StateMessage[];
let logged: string[];
const logger: Logger = {
  ...silentLogger,
  warn: (_fields, message) => logged.push(message),
  error: (_fields, message) => logged.push(message),
};
/** Decides what the network does with a message. */
let copies: (message: StateMessage) => number;
/** What the link to the taker carries, one message after the other. */
let bytesPerMs: number;
let freeAtMs: number;
/** The longest that anything behind a block had to wait there. */
let waitMaxMs: number;
const NO_PAIR = { slave: null, progress: [] };

let sender: InstallSnapshot;
let receiver: InstallSnapshot;

function member(id: number, stateMissing = false): InstallSnapshot {
  return new InstallSnapshot({
    id,
    clock,
    logger,
    random: createPrng(id),
    stateMissing: () => stateMissing,
    parts: { source, inbox, received: () => received++ },
    term: () => 1,
    retryMs: RETRY_MS,
    pieceBytesMin: 65_536,
    failed: (error) => failures.push(error),
    send: (message: PeerMessage) => {
      const state = message as StateMessage;
      sent.push(state);
      const arrive = (): void => (message.to === 0 ? sender : receiver).received(state);
      if (state.kind === 'state-block' && bytesPerMs !== Infinity) {
        freeAtMs = Math.max(freeAtMs, nowMs) + state.body.length / bytesPerMs;
        waitMaxMs = Math.max(waitMaxMs, freeAtMs - nowMs);
        clock.setTimer(freeAtMs - nowMs, arrive);
        return;
      }
      for (let i = copies(state); i > 0; i--) queueMicrotask(arrive);
    },
  });
}

beforeEach(() => {
  [nowMs, timers, received, failures, sent, logged] = [0, [], 0, [], [], []];
  copies = () => 1;
  [bytesPerMs, freeAtMs, waitMaxMs] = [Infinity, 0, 0];
  source = new Source();
  inbox = new Inbox();
  sender = member(0);
  receiver = member(1);
});

/** The leader, 0, says that its log cannot bring the taker up to date. */
function askForState(): void {
  receiver.stepped({ id: 1, leaderId: 0, ...NO_PAIR }, { needsInstall: true });
}

/** Lets messages arrive, and then time pass until the next timer, for as long as `steps` says. */
async function pass(steps: number): Promise<void> {
  for (let i = 0; i <= steps; i++) {
    for (let turn = 0; turn < 20; turn++) await new Promise((resolve) => setImmediate(resolve));
    const next = timers.sort((a, b) => a.atMs - b.atMs)[0];
    if (i === steps || next === undefined) return;
    timers.splice(0, 1);
    nowMs = Math.max(nowMs, next.atMs);
    next.fire();
  }
}

describe('a snapshot transfer', () => {
  test('sends each block once, and closes the reader when requests stop', async () => {
    expect(receiver.receivedBytes).toBeNull();
    askForState();
    askForState();
    await pass(0);
    expect(inbox).toMatchObject({ blocks: ['head', 'a', 'b', 'end'], whole: true });
    expect([received, receiver.receivedBytes]).toEqual([1, 9]);
    askForState();
    await pass(0);
    expect([sent.length, source.closed]).toEqual([10, 0]);
    await pass(1);
    expect([nowMs, source.opened, source.closed]).toEqual([30 * RETRY_MS, 1, 1]);
  });

  test('completes over a network that drops and duplicates messages', async () => {
    for (let seed = 1; seed <= 50; seed++) {
      const random = createPrng(seed);
      copies = () => random.pick([0, 0, 1, 1, 2]);
      [inbox.whole, received] = [false, 0];
      receiver = member(1);
      for (let steps = 0; steps < 200 && !inbox.whole; steps++) {
        askForState();
        await pass(1);
      }
      expect([inbox.blocks, inbox.whole, received]).toEqual([source.blocks, true, 1]);
    }
    expect(failures).toEqual([]);
  });

  test.each([
    ['1.2 Mbit/s', 150, 500],
    ['20 Mbit/s', 2_500, 260],
    ['1 Gbit/s', 125_000, 260],
  ])('crosses a link of %s without making heartbeats late', async (_, carries, inTimeMs) => {
    bytesPerMs = carries;
    const row = 'r'.repeat(4_000_000);
    source.blocks = ['head', 'a'.repeat(262_144), row, 'b'.repeat(262_144), 'end'];
    askForState();
    for (let steps = 0; steps < 500 && !inbox.whole; steps++) await pass(1);
    expect(inbox.whole).toBe(true);
    expect(inbox.blocks.every((block, i) => block === source.blocks[i])).toBe(true);
    const sizeBytes = source.blocks.reduce((sum, { length }) => sum + length, 0);
    expect(nowMs).toBeLessThan((1.2 * sizeBytes) / carries + 1);
    expect(waitMaxMs).toBeLessThan(inTimeMs);
  });

  test('restarts with a sender that does not know the transfer, or whose blocks are damaged', async () => {
    copies = (message) => (message.kind === 'state-request' && message.block === 2 ? 0 : 1);
    askForState();
    await pass(0);
    expect(inbox.blocks).toEqual(['head', 'a']);
    await sender.stop();
    sender = member(0);
    copies = () => 1;
    await pass(1);
    expect(sent.at(-1)).toMatchObject({ outcome: 'unknown' });
    expect(receiver.receivedBytes).toBeNull();
    inbox.refuses = true;
    askForState();
    await pass(0);
    expect([receiver.receivedBytes, inbox.blocks]).toEqual([null, []]);
    inbox.refuses = false;
    askForState();
    await pass(0);
    expect([inbox.blocks, received]).toEqual([source.blocks, 1]);
  });

  test('is waited for while nothing is saved, and abandoned when the sender does not respond', async () => {
    source.ready = false;
    askForState();
    await pass(3);
    expect(inbox.blocks).toEqual([]);
    source.ready = true;
    await pass(1);
    expect(received).toBe(1);
    receiver = member(1);
    copies = () => 0;
    askForState();
    await pass(0);
    expect(receiver.receivedBytes).toBe(0);
    await pass(11);
    expect(receiver.receivedBytes).toBeNull();
  });

  test('waits for disk space with a growing backoff, and logs that once', async () => {
    inbox.full = true;
    const beganAtMs: number[] = [];
    for (; nowMs < 3_600_000; nowMs += 500) {
      const before = sent.length;
      askForState();
      await new Promise((resolve) => setImmediate(resolve));
      if (sent.length > before) beganAtMs.push(nowMs);
      expect([receiver.receivedBytes, receiver.obstacle]).toEqual([0, 'no room']);
    }
    const waits = beganAtMs.slice(1).map((atMs, i) => (atMs - beganAtMs[i]!) / 1_000);
    expect(waits.slice(0, 9)).toEqual([5, 10, 20, 40, 80, 160, 300, 300, 300]);
    expect(logged).toEqual([
      'replica cannot catch up from the log; requesting a snapshot',
      'no disk space for the snapshot',
    ]);
    inbox.full = false;
    nowMs += 300_000;
    askForState();
    expect(receiver.obstacle).toBeNull();
    await pass(0);
    expect([received, receiver.receivedBytes, failures]).toEqual([1, 9, []]);
  });

  test('ends the process when the disk fails otherwise', async () => {
    inbox.failure = new Error('EIO');
    askForState();
    await pass(0);
    expect(failures).toEqual([inbox.failure]);
  });

  test('is requested from any leader by a replica without a state', () => {
    receiver = member(1, true);
    receiver.stepped({ id: 1, leaderId: 1, ...NO_PAIR }, { needsInstall: false });
    receiver.stepped({ id: 1, leaderId: null, ...NO_PAIR }, { needsInstall: false });
    expect(receiver.receivedBytes).toBeNull();
    receiver.stepped({ id: 1, leaderId: 2, ...NO_PAIR }, { needsInstall: false });
    expect(receiver.receivedBytes).toBe(0);
  });

  test('is requested from its slave by a master without a state, once the slave follows the log', () => {
    receiver = member(1, true);
    const slave = { id: 0, voter: false, address: '', slave: 'sync' } as const;
    const stepWith = (state: PeerStatus['state']): number | null => {
      const progress = [{ id: 0, state } as PeerStatus];
      receiver.stepped({ id: 1, leaderId: 1, slave, progress }, { needsInstall: false });
      return receiver.receivedBytes;
    };
    expect((['probe', 'needs-install', 'replicate'] as const).map(stepWith)).toEqual([
      null,
      null,
      0,
    ]);
  });
});
