import {
  type Clock,
  type Logger,
  MqError,
  type V8Heap,
  counter,
  gauge,
  type ProbedMetric,
  UserShares,
  type ShareUser,
  PeriodicTask,
} from '@raftmq/base';

const CHECK_INTERVAL_MS = 100;
/** What the requests of send-backs hold before they reserve memory for their copies. */
const NEGLIGIBLE_BYTES = 32 * 1024;
/** The check interval when idle: timer wakeups are most of an idle broker's CPU use. */
const IDLE_INTERVAL_MS = 2_000;
/**
 * The fraction of the limit above which sends are rejected; the rest absorbs bursts between checks.
 */
const REFUSE_FRACTION = 0.8;
/** Usage must fall this much further before sends resume. */
const HYSTERESIS_FRACTION = 0.05;
/**
 * While heap and buffers are below this fraction, a high RSS is free memory that the allocator has not
 * returned to the system, or belongs to an archive job. Rejecting sends would free none of it.
 */
const HELD_FRACTION = 0.25;
/** The heap and buffers of a broker without load, which come on top of that fraction. */
const HELD_BYTES_MIN = 48 * 1024 * 1024;
/** The fraction of the limit for each kind of buffer that clients can fill. */
const CLIENTS_FRACTION = 1 / 8;
const CLIENTS_BYTES_MAX = 512 * 1024 * 1024;
/** Garbage is collected at most for this fraction of the time. */
const COLLECT_FRACTION = 0.05;
const COLLECT_INTERVAL_MS = 1_000;
/** Rejections closer together than this are logged as one episode. */
const QUIET_MS = 10_000;
const MIB = 1024 * 1024;

export interface MemoryWatermarkOptions {
  readonly limitBytes: number;
  /** The size of the Raft proposal queue, which one user must not fill either. */
  readonly proposalBytes?: number;
  /** Memory of the process, as its container counts it. */
  readonly residentBytes: () => number;
  readonly heap: Pick<V8Heap, 'statistics' | 'collect'>;
  readonly clock: Clock;
  readonly logger: Logger;
}

/**
 * Backpressure that keeps the broker below its memory limit, to avoid an out-of-memory kill. Sends
 * are rejected while the process uses too much memory or too many bytes are in flight. Receives and
 * acknowledgments continue, because they free memory.
 */
export class MemoryWatermark {
  readonly limitBytes: number;
  /** The budget for in-flight sends. Other calls, streams, partial requests and unread responses each get the same. */
  readonly shareBytes: number;
  /** The same, unless the proposal queue is smaller. */
  readonly sendBytesMax: number;
  /** Sends refused: a counter. */
  refused = 0;
  readonly userShares = new UserShares({
    name: 'send_bytes',
    unit: 'bytes of sends in flight',
    remedy: 'send slower, or give the broker more memory and CPU',
    limit: () => this.sendBytesMax,
    used: () => this.requestBytes,
  });
  /** The bytes of in-flight sends. */
  requestBytes = 0;
  readonly #options: MemoryWatermarkOptions;
  #full = false;
  /** One shared error: creating it costs more than the rest of a rejection. */
  readonly #refusal: MqError;
  /** The value of `refused` before the current episode; null outside an episode. */
  #refusedBefore: number | null = null;
  #refusedAtMs = 0;
  #collectAfterMs = 0;
  readonly task: PeriodicTask;
  /** `#quiet`: no send since the last check. `#isIdle`: the idle interval is in use. */
  #quiet = false;
  #isIdle = false;

  constructor(options: MemoryWatermarkOptions) {
    this.#options = options;
    this.limitBytes = options.limitBytes;
    this.shareBytes = Math.min(options.limitBytes * CLIENTS_FRACTION, CLIENTS_BYTES_MAX);
    this.sendBytesMax = Math.floor(Math.min(this.shareBytes, options.proposalBytes ?? Infinity));
    this.#refusal = new MqError(
      'TOO_MANY_REQUESTS',
      `this broker has ${Math.round(this.limitBytes / MIB)} MiB of memory, and cannot accept more sends now: send slower, or give it more memory and CPU; sends resume automatically`,
    );
    this.task = new PeriodicTask({
      clock: options.clock,
      intervalMs: () => (this.#isIdle ? IDLE_INTERVAL_MS : CHECK_INTERVAL_MS),
      run: () => {
        this.#check();
        this.#isIdle = this.#quiet && !this.#full && this.#isHeapSmall();
        this.#quiet = true;
      },
    });
  }

  /**
   * Reserves memory for a send; call {@link leave} after the response.
   * @throws MqError TOO_MANY_REQUESTS
   */
  enter(sizeBytes: number, user: ShareUser = null): void {
    if (this.lacks(sizeBytes)) {
      this.countRefusals(1);
      throw this.#refusal;
    }
    const { userShares } = this;
    // The largest valid send can exceed a share.
    if (userShares.heldBy(user) > NEGLIGIBLE_BYTES) userShares.check(user, sizeBytes);
    this.reserve(sizeBytes, user);
  }

  /** Like {@link enter}, but also beyond the limits. */
  reserve(sizeBytes: number, user: ShareUser): void {
    this.userShares.add(user, sizeBytes);
    this.requestBytes += sizeBytes;
  }

  /** Whether there is no memory for a send of any user. */
  lacks(sizeBytes: number): boolean {
    this.#quiet = false;
    if (this.#isIdle) {
      this.#isIdle = false;
      this.#check();
      this.task.wake(CHECK_INTERVAL_MS);
    }
    return this.#full || this.requestBytes + sizeBytes > this.shareBytes;
  }

  /** Whether a send was refused in the last `withinMs`. */
  hasRefused(withinMs: number): boolean {
    return this.refused > 0 && this.#options.clock.monotonicMs() - this.#refusedAtMs < withinMs;
  }

  leave(sizeBytes: number, user: ShareUser = null): void {
    this.requestBytes -= sizeBytes;
    this.userShares.add(user, -sizeBytes);
  }

  metrics(): ProbedMetric[] {
    return [
      gauge(
        'raftmq_memory_limit_bytes',
        'Memory limit of the process; compare with raftmq_memory_used_bytes.',
        () => this.limitBytes,
      ),
      gauge(
        'raftmq_memory_used_bytes',
        'Memory of the process that counts toward its limit: the resident size without mapped files.',
        this.#options.residentBytes,
      ),
      gauge('raftmq_memory_request_bytes', 'Bytes of in-flight sends.', () => this.requestBytes),
      counter(
        'raftmq_memory_refused_total',
        'Sends refused for lack of memory.',
        () => this.refused,
      ),
    ];
  }

  /** Counts sends that were refused for lack of memory. */
  countRefusals(count: number): void {
    const { clock, logger, residentBytes } = this.#options;
    const limitMib = Math.round(this.limitBytes / MIB);
    this.refused += count;
    this.#refusedAtMs = clock.monotonicMs();
    if (this.#refusedBefore === null) {
      this.#refusedBefore = this.refused - count;
      const fields = {
        limitMib,
        usedMib: Math.round(residentBytes() / MIB),
        requestsMib: Math.round(this.requestBytes / MIB),
      };
      logger.warn(fields, 'memory is low; rejecting sends');
    }
  }

  #check(): void {
    const nowMs = this.#options.clock.monotonicMs();
    this.#full = this.#isFull() && !this.#hasCapacityAfterCollecting(nowMs);
    if (this.#refusedBefore === null || nowMs - this.#refusedAtMs < QUIET_MS) return;
    const refused = this.refused - this.#refusedBefore;
    this.#options.logger.info({ refused }, 'memory recovered; accepting sends again');
    this.#refusedBefore = null;
  }

  #isFull(): boolean {
    const { residentBytes, heap } = this.#options;
    const mark = this.#full ? REFUSE_FRACTION - HYSTERESIS_FRACTION : REFUSE_FRACTION;
    const statistics = heap.statistics();
    const { usedBytes, limitBytes } = statistics;
    if (usedBytes > mark * limitBytes) return true;
    // In this order: the second reads a file.
    return !this.#isHeapSmall(statistics) && residentBytes() > mark * this.limitBytes;
  }

  #isHeapSmall({ usedBytes, buffersBytes } = this.#options.heap.statistics()): boolean {
    return usedBytes + buffersBytes <= HELD_BYTES_MIN + HELD_FRACTION * this.limitBytes;
  }

  /** Garbage counts as usage, and V8 has little reason to collect while sends are rejected. */
  #hasCapacityAfterCollecting(nowMs: number): boolean {
    if (nowMs < this.#collectAfterMs) return false;
    const { clock, heap } = this.#options;
    heap.collect();
    const endMs = clock.monotonicMs();
    this.#collectAfterMs =
      endMs + Math.max(COLLECT_INTERVAL_MS, (endMs - nowMs) / COLLECT_FRACTION);
    return !this.#isFull();
  }
}
