import { totalmem } from 'node:os';
import { type CancelTimer, type Clock, type Logger, MqError } from '@raftmq/base';
import { type Heap } from './gc-tuner.js';

const LOOK_INTERVAL_MS = 100;
/** While no send comes, and little is held: waking up is most of what an idle broker costs. */
const REST_INTERVAL_MS = 2_000;
/** Share of the limit that the process may take before sends are refused; the rest is for bursts between two looks. */
const REFUSE_SHARE = 0.8;
/** It has to fall this far below before they are taken again. */
const HYSTERESIS_SHARE = 0.05;
/**
 * A process that holds less than this share of the limit itself has the rest from its allocator, which has room for more: what
 * was freed does not always go back to the system.
 */
const HELD_SHARE = 0.25;
/** For each thing that clients can fill. */
const CLIENTS_SHARE = 1 / 8;
const CLIENTS_BYTES_MAX = 512 * 1024 * 1024;
/** For this long behind a refusal, more comes than can be done. */
const OVERLOAD_MS = 1_000;
/**
 * Meanwhile no more sends wait than are answered in this time. A queue that is full all the time adds no speed, and at its end
 * work is done for callers who have given up (Maurer, "Fail at Scale", ACM Queue 13(8), 2015).
 */
const OVERLOAD_WAIT_MS = 500;
const OVERLOAD_BYTES_MIN = 4 * 1024 * 1024;
/** Garbage is collected at most for this share of the time. */
const COLLECT_SHARE = 0.05;
const COLLECT_INTERVAL_MS = 1_000;
/** The log has one line for all refusals with less than this between them. */
const QUIET_MS = 10_000;
const MIB = 1024 * 1024;

/** What a process may take: `given`, or else what its container or machine has. */
export function memoryLimit(given: number): number {
  if (given > 0) return given;
  // 0, or a number beyond all memory, where nothing is limited.
  const container = process.constrainedMemory();
  return container > 0 ? Math.min(container, totalmem()) : totalmem();
}

export interface MemoryWatermarkOptions {
  readonly limitBytes: number;
  /** Memory of the process, as its container counts it. */
  readonly residentBytes: () => number;
  readonly heap: Pick<Heap, 'statistics' | 'collect'>;
  readonly clock: Clock;
  readonly logger: Logger;
}

/**
 * Keeps a broker within the memory that it may take: a container that takes more is killed. Sends are refused while the process
 * has too much, or too many bytes of them wait for their answer. Whatever makes room goes on: acknowledgements, and receiving.
 */
export class MemoryWatermark {
  readonly limitBytes: number;
  /** Room for sends that wait for their answer; as much for requests that come in, and for answers that nobody reads. */
  readonly shareBytes: number;
  /** Sends refused: a counter. */
  refused = 0;
  readonly #options: MemoryWatermarkOptions;
  #requestBytes = 0;
  /** Bytes of sends answered in about the last OVERLOAD_WAIT_MS: a sum that fades. */
  #respondedBytes = 0;
  #lookedAtMs = 0;
  #waitingBytesMax = Infinity;
  #full = false;
  /** One for all: to make an error costs more than the rest of a refusal. */
  #refusal: MqError | null = null;
  /** Refusals when the log last spoke of them; null = all is well. */
  #toldRefused: number | null = null;
  #refusedAtMs = 0;
  #collectAfterMs = 0;
  #cancel: CancelTimer | null = null;
  /** No send has come since the last look; and the next look is far away. */
  #quiet = false;
  #resting = false;

  constructor(options: MemoryWatermarkOptions) {
    this.#options = options;
    this.limitBytes = options.limitBytes;
    this.shareBytes = Math.min(options.limitBytes * CLIENTS_SHARE, CLIENTS_BYTES_MAX);
  }

  start(): void {
    const intervalMs = this.#resting ? REST_INTERVAL_MS : LOOK_INTERVAL_MS;
    this.#cancel = this.#options.clock.setTimer(intervalMs, () => {
      this.#look();
      this.#resting = this.#quiet && !this.#full && this.#holdsLittle();
      this.#quiet = true;
      this.start();
    });
  }

  close(): void {
    this.#cancel?.();
    this.#cancel = null;
    this.#resting = false;
  }

  /** Bytes of sends that wait for their answer. */
  get requestBytes(): number {
    return this.#requestBytes;
  }

  /** Takes in a send of so many bytes; {@link leave} when it is answered. @throws MqError TOO_MANY_REQUESTS */
  enter(sizeBytes: number): void {
    this.#quiet = false;
    if (this.#resting) {
      this.close();
      this.#look();
      this.start();
    }
    const requestBytes = this.#requestBytes + sizeBytes;
    const isLate = this.#requestBytes >= this.#waitingBytesMax;
    if (this.#full || isLate || requestBytes > this.shareBytes) throw this.#refuse();
    this.#requestBytes = requestBytes;
  }

  /** Whether a send was refused in the last `withinMs`. */
  hasRefused(withinMs: number): boolean {
    return this.refused > 0 && this.#options.clock.monotonicMs() - this.#refusedAtMs < withinMs;
  }

  leave(sizeBytes: number): void {
    this.#requestBytes -= sizeBytes;
    this.#respondedBytes += sizeBytes;
  }

  #refuse(): MqError {
    const { clock, logger, residentBytes } = this.#options;
    const limitMib = Math.round(this.limitBytes / MIB);
    this.refused++;
    this.#refusedAtMs = clock.monotonicMs();
    if (this.#toldRefused === null) {
      this.#toldRefused = this.refused - 1;
      const fields = {
        limitMib,
        usedMib: Math.round(residentBytes() / MIB),
        requestsMib: Math.round(this.#requestBytes / MIB),
      };
      logger.warn(fields, 'memory is short: sends are refused until there is room again');
    }
    return (this.#refusal ??= new MqError(
      'TOO_MANY_REQUESTS',
      `this broker has ${limitMib} MiB of memory, and no room for more at once: send slower, or give it more memory and CPU; sends are taken again by themselves`,
    ));
  }

  #look(): void {
    const nowMs = this.#options.clock.monotonicMs();
    this.#respondedBytes *= Math.exp((this.#lookedAtMs - nowMs) / OVERLOAD_WAIT_MS);
    this.#lookedAtMs = nowMs;
    this.#waitingBytesMax = this.hasRefused(OVERLOAD_MS)
      ? Math.max(OVERLOAD_BYTES_MIN, this.#respondedBytes)
      : Infinity;
    this.#full = this.#isFull() && !this.#hasCapacityAfterCollecting(nowMs);
    if (this.#toldRefused === null || nowMs - this.#refusedAtMs < QUIET_MS) return;
    const refused = this.refused - this.#toldRefused;
    this.#options.logger.info({ refused }, 'memory has room again: sends are taken');
    this.#toldRefused = null;
  }

  #isFull(): boolean {
    const { residentBytes, heap } = this.#options;
    const mark = this.#full ? REFUSE_SHARE - HYSTERESIS_SHARE : REFUSE_SHARE;
    const statistics = heap.statistics();
    const { usedBytes, limitBytes } = statistics;
    if (usedBytes > mark * limitBytes) return true;
    // In this order: the second reads a file.
    return !this.#holdsLittle(statistics) && residentBytes() > mark * this.limitBytes;
  }

  #holdsLittle({ usedBytes, buffersBytes } = this.#options.heap.statistics()): boolean {
    return usedBytes + buffersBytes <= HELD_SHARE * this.limitBytes;
  }

  /** Garbage counts as long as nobody collects it, and while sends are refused there is little reason to. */
  #hasCapacityAfterCollecting(nowMs: number): boolean {
    if (nowMs < this.#collectAfterMs) return false;
    const { clock, heap } = this.#options;
    heap.collect();
    const endMs = clock.monotonicMs();
    this.#collectAfterMs = endMs + Math.max(COLLECT_INTERVAL_MS, (endMs - nowMs) / COLLECT_SHARE);
    return !this.#isFull();
  }
}
