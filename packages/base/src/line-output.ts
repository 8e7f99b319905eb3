/*
 * Everything that a server prints or appends to a log file goes through a `LineOutput` (ADR 0118).
 *
 * Invariants:
 * - A write never waits for the reader. Only the exit and `untilAuditWritten` do, for a limited time.
 * - Lines keep their order. A line is written completely or counted as dropped.
 * - An output occupies at most one thread of the pool, and has no timer while it is empty.
 */

import { setTimeout as sleep } from 'node:timers/promises';
import { Listeners } from './listeners.js';
import { RingQueue } from './ring-queue.js';

/** `essential` is for the few lines that an operator cannot do without, such as a fatal error. */
export type LineKind = 'log' | 'audit' | 'essential';
export type LineCounts = Record<LineKind, number>;

const MIB = 1024 * 1024;
/** A line is dropped if this much is waiting, so each kind has space that the lesser ones cannot take. */
const WAITING_BYTES_MAX: Readonly<LineCounts> = { log: MIB, audit: 2 * MIB, essential: 3 * MIB };
const RETRY_MS = { min: 5, max: 500 };
/** The exit waits this long for all lines, and as long again for the essential ones. */
const EXIT_WAIT_MS = 500;
/** A file system that has not finished a write in this time would keep the process from exiting. */
const HANGING_MS = 5_000;

/** Where the lines go. Each write returns the number of bytes that were taken, or throws. */
export interface LineTarget {
  /** Must not block, unless the target has `writeInPool`. Then only the exit calls it. */
  write(bytes: Buffer): number;
  /** @param onQueued called when the thread pool has the bytes, and would write them during an exit */
  writeInPool?(bytes: Buffer, onQueued: () => void): Promise<number>;
  /** If present, lines whose write has failed are dropped. Otherwise they are written again. */
  onError?(error: unknown, lines: number): void;
}

interface Line {
  /** What remains to be written. */
  bytes: Buffer;
  readonly kind: LineKind;
  isBegun: boolean;
  /** Called when the line is written or dropped. */
  onEnd?: Listeners;
}

/** The lines that this thread has dropped, by output. It is global, because the console runs two bundles. */
export const droppedLines = ((globalThis as Record<symbol, Map<string, LineCounts> | undefined>)[
  Symbol.for('raftmq.droppedLines')
] ??= new Map<string, LineCounts>());

/** Called when an output that has dropped lines accepts lines again. */
export const onLinesDropped = new Listeners<[output: string, counts: LineCounts]>();

const noLines = (): LineCounts => ({ log: 0, audit: 0, essential: 0 });
const outputsWithLines = new Set<LineOutput>();
let isExitWatched = false;

/** A bounded buffer in front of a pipe, socket, terminal or file. */
export class LineOutput {
  readonly #name: string;
  readonly #target: LineTarget;
  readonly #lines = new RingQueue<Line>();
  readonly #dropped: LineCounts;
  #unreported: LineCounts | null = null;
  #waitingBytes = 0;
  #retry: NodeJS.Timeout | null = null;
  #retryMs = RETRY_MS.min;
  /** Whether the last write failed for another reason than a reader that is behind. */
  #isBroken = false;
  #inPool: { queuedBytes: number; isHanging: boolean } | null = null;
  #isExiting = false;
  /** The newest audit line that is waiting. */
  #lastAudit: Line | null = null;
  /** Whether the output has taken nothing since a wait for it timed out. */
  #isStalled = false;

  /** @param name the value of the label `output` */
  constructor(name: string, target: LineTarget) {
    this.#name = name;
    this.#target = target;
    this.#dropped = droppedLines.get(name) ?? noLines();
    droppedLines.set(name, this.#dropped);
    watchExit();
  }

  /** Whether the thread pool is writing, and can be expected to finish. */
  get isWriting(): boolean {
    return this.#inPool?.isHanging === false;
  }

  get isHanging(): boolean {
    return this.#inPool?.isHanging === true;
  }

  /** Writes whole lines now or later, or drops them. Never throws. */
  write(text: string, kind: LineKind = 'log'): void {
    if (this.#waitingBytes >= WAITING_BYTES_MAX[kind]) return this.#countDropped(kind);
    const bytes = Buffer.from(text);
    const line = { bytes, kind, isBegun: false };
    this.#lines.push(line);
    if (kind === 'audit') this.#lastAudit = line;
    this.#waitingBytes += bytes.length;
    outputsWithLines.add(this);
    this.#continue();
  }

  /** @returns its name if it is late; see {@link untilAuditWritten} */
  async untilAuditWritten(timeoutMs: number): Promise<string | null> {
    const line = this.#lastAudit;
    if (line === null) return null;
    if (this.#isStalled) return this.#name;
    return new Promise((resolve) => {
      const timer = setTimeout(() => {
        this.#isStalled = true;
        resolve(this.#name);
      }, timeoutMs);
      (line.onEnd ??= new Listeners()).add(() => {
        clearTimeout(timer);
        resolve(null);
      });
    });
  }

  /** Writes what it can without the event loop. Only the exit may call it. */
  finish(): void {
    if (this.isHanging) return;
    this.#isExiting = true;
    if (this.#inPool !== null && this.#inPool.queuedBytes > 0) {
      // The exit completes that write. The pause lets it go first.
      block(10 * RETRY_MS.min);
      this.#remove(this.#inPool.queuedBytes);
      this.#inPool = null;
    }
    this.#writeFor(EXIT_WAIT_MS);
    for (let count = this.#lines.size; count > 0; count--) {
      const line = this.#lines.shift()!;
      if (line.kind === 'essential' || line.isBegun) this.#lines.push(line);
      else this.#discard(line);
    }
    this.#report();
    this.#writeFor(EXIT_WAIT_MS);
  }

  #writeFor(durationMs: number): void {
    const endMs = performance.now() + durationMs;
    while (!this.#writeNow() && !this.#isBroken && performance.now() < endMs) block(1);
  }

  #continue(): void {
    if (this.#isExiting || this.#inPool !== null) return;
    if (this.#target.writeInPool === undefined) {
      if (!this.#writeNow()) this.#retryLater();
    } else if (this.#retry === null && this.#lines.size > 0) void this.#writeInPool();
  }

  /**
   * Writes line by line, so that a pipe does not mix the lines of several writers.
   * @returns whether all are written
   */
  #writeNow(): boolean {
    try {
      while (this.#lines.size > 0) this.#written(this.#target.write(this.#lines.peek()!.bytes));
      return true;
    } catch (error) {
      this.#isBroken = (error as NodeJS.ErrnoException).code !== 'EAGAIN';
      return false;
    }
  }

  async #writeInPool(): Promise<void> {
    const inPool = (this.#inPool = { queuedBytes: 0, isHanging: false as boolean });
    // After a blocked event loop, the timer fires before a finished write is seen.
    const watch = setTimeout(() => setImmediate(() => (inPool.isHanging = true)), HANGING_MS);
    watch.unref();
    // The lines of this task share a write, and an exit right after a fatal error finds none in flight.
    await Promise.resolve();
    const count = this.#lines.size;
    const bytes = Buffer.concat(Array.from({ length: count }, (_, i) => this.#lines.at(i)!.bytes));
    try {
      const onQueued = (): void => void (inPool.queuedBytes = bytes.length);
      this.#written(await this.#target.writeInPool!(bytes, onQueued));
    } catch (error) {
      if (this.#target.onError === undefined) this.#retryLater();
      else for (let i = 0; i < count; i++) this.#discard(this.#lines.shift()!);
      this.#target.onError?.(error, count);
    }
    clearTimeout(watch);
    this.#inPool = null;
    this.#continue();
  }

  #retryLater(): void {
    if (this.#retry !== null) return;
    this.#retry = setTimeout(() => {
      this.#retry = null;
      this.#continue();
    }, this.#retryMs).unref();
    this.#retryMs = Math.min(2 * this.#retryMs, RETRY_MS.max);
  }

  #written(sizeBytes: number): void {
    this.#retryMs = RETRY_MS.min;
    this.#remove(sizeBytes);
    if (this.#waitingBytes < WAITING_BYTES_MAX.log / 2) this.#report();
  }

  #remove(sizeBytes: number): void {
    this.#waitingBytes -= sizeBytes;
    let leftBytes = sizeBytes;
    while (this.#lines.size > 0 && leftBytes >= this.#lines.peek()!.bytes.length) {
      const written = this.#lines.shift()!;
      leftBytes -= written.bytes.length;
      this.#end(written);
    }
    const line = this.#lines.peek();
    if (line === undefined) outputsWithLines.delete(this);
    else if (leftBytes > 0) {
      line.bytes = line.bytes.subarray(leftBytes);
      line.isBegun = true;
    }
  }

  #end(line: Line): void {
    this.#isStalled = false;
    if (line === this.#lastAudit) this.#lastAudit = null;
    line.onEnd?.emit();
  }

  #discard(line: Line): void {
    this.#waitingBytes -= line.bytes.length;
    this.#countDropped(line.kind);
    this.#end(line);
    if (this.#lines.size === 0) outputsWithLines.delete(this);
  }

  #countDropped(kind: LineKind): void {
    this.#dropped[kind]++;
    (this.#unreported ??= noLines())[kind]++;
  }

  #report(): void {
    const counts = this.#unreported;
    this.#unreported = null;
    if (counts !== null) onLinesDropped.emit(this.#name, counts);
  }
}

/** Resolves when every file has its lines, has failed, or hangs. Call it before a planned exit. */
export async function flushOutputs(): Promise<void> {
  while ([...outputsWithLines].some(({ isWriting }) => isWriting)) await sleep(1);
}

/**
 * Waits until every output of this thread has written the audit lines that it has now, or has counted
 * them as dropped. An output that has taken nothing since the last timeout is late at once.
 * @returns the names of the outputs that are late. Never rejects.
 */
export async function untilAuditWritten(timeoutMs: number): Promise<string[]> {
  const waits = [...outputsWithLines].map((output) => output.untilAuditWritten(timeoutMs));
  return (await Promise.all(waits)).filter((name) => name !== null);
}

function watchExit(): void {
  if (isExitWatched) return;
  isExitWatched = true;
  // The launcher emits this event before it exits.
  process.on('raftmq:flush', (waits: Promise<void>[]) => waits.push(flushOutputs()));
  process.on('exit', () => {
    for (const output of outputsWithLines) output.finish();
    // The exit would wait for the thread that hangs.
    if ([...outputsWithLines].some(({ isHanging }) => isHanging))
      process.kill(process.pid, 'SIGKILL');
  });
}

function block(durationMs: number): void {
  Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, durationMs);
}
