/*
 * Lets requests wait before the server handles them, and measures for how long (ADR 0085).
 *
 * The kernel does not tell how long bytes have been in a socket's buffer. So when the server cannot
 * keep up, it moves the bytes into a queue for each connection, and notes when they came. The queues
 * take turns. Only connections whose wait a handler has asked for are read ahead.
 *
 * That tells a backlog from a client that merely keeps its socket busy. Bytes that are not read ahead,
 * because the queues are full or the server refuses the connection's requests, get an upper bound:
 * they count from when the server began to leave bytes in their socket.
 *
 * Invariant: a connection gets all of its bytes in order, also those before the peer's FIN.
 */

import { type Socket } from 'node:net';
import { RingQueue, SLICE_MS, systemScheduler as scheduler } from '@raftmq/base';
import { type EarlyDecision } from './call.js';
import { isThrottled, resumeUnlessPaused } from './paused-reads.js';

/**
 * Reading ahead costs a copy, so it begins only when the server has been behind for this long. Of a
 * longer event loop iteration, only this much counts for the rate of a queue.
 */
const BEHIND_MS = 250;
/** The unit of memory, and of the work between two looks at the clock. */
const PAGE_BYTES = 16 * 1024;
/** Less than this waits because the process was stalled, and not because there is too much. */
const BACKLOG_BYTES_MIN = 256 * 1024;
/** The queues may always hold this much, because the rate of an idle server says nothing. */
const QUEUED_BYTES_MIN = 2 * 1024 * 1024;
/** Free pages are released at this interval, unless a queue has bytes. */
const FREE_PAGES_MS = 10_000;

type Decision = ReturnType<EarlyDecision['decide']>;

interface Page {
  readonly memory: Buffer;
  sizeBytes: number;
  /** When its first byte was read, on the clock of `performance.now`. */
  readonly arrivedAtMs: number;
}

const queues = new WeakMap<Socket, ReadQueue>();

/** Implements `ClientConnection.waitedMs`. */
export function waitedMs(socket: Socket): number {
  return queues.get(socket)?.measure() ?? 0;
}

/** Implements `ClientConnection.connectionsBehind`. */
export function connectionsBehind(socket: Socket, waitedMs: number): number {
  return queues.get(socket)?.all.countBehind(waitedMs) ?? 0;
}

/** Implements `ClientConnection.waitWhile`. */
export function waitWhile(socket: Socket, mustWait: () => boolean): void {
  const queue = queues.get(socket);
  if (queue !== undefined) queue.condition = mustWait;
}

/** Asks an early refusal about the bytes that a socket has just delivered. */
export function decideEarly(socket: Socket, { decide }: EarlyDecision): Decision {
  const decision = decide();
  const queue = queues.get(socket);
  if (queue !== undefined) queue.decision = decision;
  return decision;
}

/** The queue of a socket that a server has taken. */
export function readQueueOf(socket: Socket): ReadQueue | null {
  return queues.get(socket) ?? null;
}

/** The read queues of one server. */
export class ReadAhead {
  /** The memory of all queues. Each can exceed the limit by one read. */
  usedBytes = 0;
  /** For how long queues have had bytes, without the stalls of the process. */
  busyMs = 0;
  #ranAtMs = 0;
  readonly #memoryBytes: number;
  readonly #timelyBytes: () => number;
  /** The queues that have bytes, in the order of their next turn. */
  readonly #waiting = new Set<ReadQueue>();
  /** Pages are reused, because new Buffers at this rate would cause many major collections. */
  #freePages: Buffer[] = [];
  #freeTimer: NodeJS.Timeout | null = null;
  #isScheduled = false;
  /** Runs while every queue must wait. */
  #pollTimer: NodeJS.Timeout | null = null;

  /** @param timelyBytes see `RpcServerOptions` */
  constructor(memoryBytes: number, timelyBytes = () => Infinity) {
    this.#memoryBytes = memoryBytes;
    this.#timelyBytes = timelyBytes;
  }

  /** Requests beyond the timely ones are late anyway, and copying them would slow down the rest. */
  get bytesMax(): number {
    return Math.min(this.#memoryBytes, Math.max(QUEUED_BYTES_MIN, this.#timelyBytes()));
  }

  /** @returns the function to pass the socket's bytes to, which are valid during the call only */
  open(socket: Socket, receive: (bytes: Buffer) => void): (bytes: Buffer) => void {
    const queue = new ReadQueue(this, socket, receive);
    queues.set(socket, queue);
    return (bytes) => queue.received(bytes);
  }

  /** Whether a connection that has had to yield should begin to use its queue. */
  get isBehind(): boolean {
    const behindMs = scheduler.behindMs('sends');
    return behindMs > (this.#waiting.size > 0 ? 0 : BEHIND_MS) && this.usedBytes < this.bytesMax;
  }

  /** The queues, other than the one that has its turn, whose next page has waited for longer. */
  countBehind(waitedMs: number): number {
    const beforeMs = performance.now() - waitedMs;
    let count = 0;
    for (const queue of this.#waiting) count += Number(queue.oldestAtMs < beforeMs);
    return count;
  }

  takePage(arrivedAtMs: number): Page {
    this.usedBytes += PAGE_BYTES;
    const memory = this.#freePages.pop() ?? Buffer.allocUnsafeSlow(PAGE_BYTES);
    return { memory, sizeBytes: 0, arrivedAtMs };
  }

  freePage({ memory }: Page): void {
    this.usedBytes -= PAGE_BYTES;
    this.#freePages.push(memory);
    this.#freeTimer ??= setTimeout(() => this.#releasePages(), FREE_PAGES_MS).unref();
  }

  #releasePages(): void {
    this.#freeTimer = null;
    if (this.usedBytes === 0) this.#freePages = [];
  }

  schedule(queue: ReadQueue): void {
    this.#waiting.add(queue);
    this.#scheduleRun();
  }

  readonly #scheduleRun = (): void => {
    if (!this.#isScheduled) scheduler.queue('sends', this.#run);
    this.#isScheduled = true;
  };

  readonly #run = (): void => {
    this.#isScheduled = false;
    if (this.#pollTimer !== null) clearTimeout(this.#pollTimer);
    const startMs = performance.now();
    this.busyMs += Math.min(startMs - this.#ranAtMs, BEHIND_MS);
    this.#ranAtMs = startMs;
    for (const queue of this.#waiting) {
      // It keeps its place, so it is the first once it may continue.
      if (queue.mustWait) continue;
      // A connection gets a whole slice, so that its responses share a write.
      do queue.deliverPage(performance.now());
      while (!queue.isEmpty && !queue.mustWait && scheduler.hasTime('sends'));
      this.#waiting.delete(queue);
      if (!queue.isEmpty) this.#waiting.add(queue);
      if (this.#waiting.size > 0 && !scheduler.hasTime('sends')) return this.#scheduleRun();
    }
    this.#pollTimer = this.#waiting.size > 0 ? setTimeout(this.#scheduleRun, SLICE_MS) : null;
  };
}

/** The bytes of one connection that were read and not yet handled. */
export class ReadQueue {
  /** The last one of the connection's `EarlyRefusal`. */
  decision: Decision = 'end';
  /** See {@link waitWhile}. */
  condition: (() => boolean) | null = null;
  /** Whether the last read has left the socket paused for lack of time. */
  hasYielded = false;
  readonly all: ReadAhead;
  readonly #socket: Socket;
  readonly #receive: (bytes: Buffer) => void;
  #pages: RingQueue<Page> | null = null;
  #isMeasured = false;
  /** Of the bytes that are being handled. */
  #waitedMs = 0;
  /** When the queue last began to fill, and how many pages it has delivered since. */
  #startedAtBusyMs = 0;
  #deliveredPages = 0;
  /** Since when the server has left bytes in the socket; Infinity if it reads them as they come. */
  #unreadSinceMs = Infinity;
  #reads = 0;
  #knowsWhenEmpty = false;
  #allowedHalfOpen = false;

  constructor(all: ReadAhead, socket: Socket, receive: (bytes: Buffer) => void) {
    this.all = all;
    this.#socket = socket;
    this.#receive = receive;
  }

  get isEmpty(): boolean {
    return this.#pages === null;
  }

  /** When the next page arrived; Infinity without one. */
  get oldestAtMs(): number {
    return this.#pages?.at(0)?.arrivedAtMs ?? Infinity;
  }

  get mustWait(): boolean {
    return this.condition !== null && this.condition() && !this.#socket.destroyed;
  }

  measure(): number {
    this.#isMeasured = true;
    return this.#waitedMs;
  }

  /** Call it after a read that has emptied the socket. That is not known with TLS. */
  socketEmptied(): void {
    this.#knowsWhenEmpty = true;
    this.#caughtUp();
    // A socket that the queue has paused begins to fill again unseen.
    if (!this.isEmpty && this.#socket.isPaused()) this.#leaveUnread();
  }

  received(bytes: Buffer): void {
    if (!this.#isMeasured) return this.#receive(bytes);
    this.#reads++;
    const { all } = this;
    const isBehind = this.hasYielded && all.isBehind;
    this.hasYielded = false;
    if (!this.#isShedding && all.usedBytes < all.bytesMax / 2) this.#caughtUp();
    if (this.#pages !== null || this.mustWait) this.#append(bytes);
    else if (this.#isShedding) {
      const sinceMs = this.#leaveUnread();
      this.#deliver(bytes, performance.now() - sinceMs);
    } else if ((this.#unreadSinceMs < Infinity || isBehind) && !isThrottled(this.#socket))
      this.#append(bytes);
    else this.#receive(bytes);
  }

  deliverPage(nowMs: number): void {
    const { all } = this;
    const socket = this.#socket;
    const pages = this.#pages!;
    const page = pages.shift()!;
    let waitedMs = nowMs - page.arrivedAtMs;
    // While the queue grows, its last page will wait far longer than its first. Its rate is known
    // once no single stall can dominate it.
    const busyMs = all.busyMs - this.#startedAtBusyMs;
    this.#deliveredPages++;
    if (Math.min(waitedMs, busyMs) > 3 * BEHIND_MS && this.decision === 'end')
      waitedMs = Math.max(waitedMs, (pages.size * busyMs) / this.#deliveredPages);
    const isBacklog = this.#isShedding || all.usedBytes >= BACKLOG_BYTES_MIN;
    if (!socket.destroyed)
      this.#deliver(page.memory.subarray(0, page.sizeBytes), isBacklog ? waitedMs : 0);
    all.freePage(page);
    if (pages.size === 0) this.#emptied();
    if (socket.isPaused() && (this.isEmpty || !this.#mustPause)) resumeUnlessPaused(socket);
  }

  /** The connection's requests may be refused unread. Copying them would cost more than that. */
  get #isShedding(): boolean {
    return this.decision !== 'end' && this.#knowsWhenEmpty;
  }

  get #mustPause(): boolean {
    const { usedBytes, bytesMax } = this.all;
    return usedBytes >= bytesMax || this.#isShedding || isThrottled(this.#socket);
  }

  /** The one rule for the age of bytes: when those that are read now may have arrived. */
  get #arrivedAtMs(): number {
    return Math.min(this.#unreadSinceMs, performance.now());
  }

  /** @returns since when bytes are left in the socket */
  #leaveUnread(): number {
    return (this.#unreadSinceMs = this.#arrivedAtMs);
  }

  #caughtUp(): void {
    this.#unreadSinceMs = Infinity;
  }

  /** A throttled client waits for its own limit, and not for the server. */
  #deliver(bytes: Buffer, waitedMs: number): void {
    this.#waitedMs = isThrottled(this.#socket) ? 0 : waitedMs;
    this.#receive(bytes);
    this.#waitedMs = 0;
  }

  #append(bytes: Buffer): void {
    const { all } = this;
    const pages = this.#pages ?? this.#start();
    const arrivedAtMs = this.#arrivedAtMs;
    for (let at = 0; at < bytes.length;) {
      if (pages.size === 0 || pages.at(pages.size - 1)!.sizeBytes === PAGE_BYTES)
        pages.push(all.takePage(arrivedAtMs));
      const page = pages.at(pages.size - 1)!;
      const copiedBytes = bytes.copy(page.memory, page.sizeBytes, at);
      page.sizeBytes += copiedBytes;
      at += copiedBytes;
    }
    if (!this.#mustPause) return;
    this.#leaveUnread();
    this.#socket.pause();
  }

  #start(): RingQueue<Page> {
    // Otherwise the peer's FIN would close the connection before its last requests are handled.
    this.#allowedHalfOpen = this.#socket.allowHalfOpen;
    this.#socket.allowHalfOpen = true;
    this.#startedAtBusyMs = this.all.busyMs;
    this.#deliveredPages = 0;
    this.all.schedule(this);
    return (this.#pages = new RingQueue());
  }

  #emptied(): void {
    const socket = this.#socket;
    this.#pages = null;
    socket.allowHalfOpen = this.#allowedHalfOpen;
    if (socket.readableEnded && !socket.allowHalfOpen) socket.end();
    if (this.#unreadSinceMs === Infinity) return;
    // The next iteration of the event loop reads what came during the pause, if anything did.
    const reads = this.#reads;
    setImmediate(() => {
      if (this.#reads === reads) this.#caughtUp();
    });
  }
}
