import { type Clock } from '@raftmq/base';

/** A larger read gains little from avoiding the thread pool, and takes long if it misses. */
const READ_BYTES_MAX = 256 * 1024;
/** The time for all reads in one turn of the event loop, and the largest burst of slow reads. */
const BURST_MS = 10;
/** The fraction of the event loop's time that slow reads may take. */
const SLOW_FRACTION = 1 / 3;
/** A read from the page cache takes less than this time, plus its size at this rate. */
const FAST_READ_MS = 0.05;
const FAST_BYTES_PER_MS = 1_000_000;

type BudgetClock = Pick<Clock, 'monotonicMs' | 'setTimer' | 'resourceUsage'>;

/**
 * Decides whether a read may block the event loop. From the page cache, that is several times cheaper
 * than the thread pool. Node.js cannot ask whether a read would miss, so the time of past reads decides.
 */
export class SyncReadBudget {
  readonly #clock: BudgetClock;
  #turnMs = 0;
  /** The monotonic time until which the fraction of slow reads is used up. */
  #usedUntilMs = -Infinity;
  /** As of the last slow read. */
  #usage = { fsRead: -1, involuntaryContextSwitches: -1 };

  constructor(clock: BudgetClock) {
    this.#clock = clock;
  }

  /** @returns the start time to pass to {@link end}; null if the read must use the thread pool */
  begin(sizeBytes: number): number | null {
    if (sizeBytes > READ_BYTES_MAX || this.#turnMs >= BURST_MS) return null;
    const nowMs = this.#clock.monotonicMs();
    return nowMs < this.#usedUntilMs ? null : nowMs;
  }

  end(startedMs: number, sizeBytes: number): void {
    const tookMs = this.#clock.monotonicMs() - startedMs;
    const isSlow = tookMs > FAST_READ_MS + sizeBytes / FAST_BYTES_PER_MS;
    if (isSlow && this.#lackedOnlyCpu()) return;
    if (this.#turnMs === 0 && tookMs > 0) this.#clock.setTimer(0, this.#nextTurn);
    this.#turnMs += tookMs;
    if (!isSlow) return;
    const fromMs = Math.max(this.#usedUntilMs, startedMs - BURST_MS / SLOW_FRACTION);
    this.#usedUntilMs = fromMs + tookMs / SLOW_FRACTION;
  }

  /**
   * Whether the process was preempted since the last slow read, and has read nothing from a device.
   * The thread pool would then only take more of the scarce CPU time.
   */
  #lackedOnlyCpu(): boolean {
    const before = this.#usage;
    const { fsRead, involuntaryContextSwitches } = (this.#usage =
      this.#clock.resourceUsage?.() ?? before);
    return (
      fsRead === before.fsRead && involuntaryContextSwitches > before.involuntaryContextSwitches
    );
  }

  readonly #nextTurn = (): void => {
    this.#turnMs = 0;
  };
}
