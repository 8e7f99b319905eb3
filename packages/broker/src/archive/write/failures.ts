import { errorText, type SchedulingClock } from '@raftmq/base';
import { type ArchiverLimits } from './options.js';

/** Work of the archiver whose last attempt has failed. */
export interface ArchiverFailure {
  /** The name of the file; '' if the log cannot be archived. */
  readonly file: string;
  readonly error: string;
  /** The number of failures in a row. */
  readonly count: number;
}

/** A failure is forgotten if no attempt follows for this many of the longest pauses. */
const FORGET_AFTER_BACKOFFS = 5;

/** Exponential backoff for each file, so that a bad file does not delay other work. */
export class Failures {
  readonly #clock: SchedulingClock;
  readonly #limits: ArchiverLimits;
  readonly #byFile = new Map<string, ArchiverFailure & { readonly retryAtMs: number }>();

  constructor(clock: SchedulingClock, limits: ArchiverLimits) {
    this.#clock = clock;
    this.#limits = limits;
  }

  get all(): readonly ArchiverFailure[] {
    return [...this.#byFile.values()];
  }

  /** The files that may not be tried now. */
  get paused(): string[] {
    return [...this.#byFile.keys()].filter((file) => !this.mayTry(file));
  }

  mayTry(file: string): boolean {
    const failure = this.#byFile.get(file);
    return failure === undefined || failure.retryAtMs <= this.#clock.monotonicMs();
  }

  add(file: string, error: unknown): void {
    const { intervalMs, maxBackoffMs } = this.#limits;
    const count = this.#byFile.get(file)?.count ?? 0;
    const retryAtMs = this.#clock.monotonicMs() + Math.min(maxBackoffMs, intervalMs * 2 ** count);
    this.#byFile.set(file, { file, error: errorText(error), count: count + 1, retryAtMs });
  }

  delete(file: string): void {
    this.#byFile.delete(file);
  }

  /** Forgets the work that is no longer attempted. */
  expire(): void {
    const beforeMs = this.#clock.monotonicMs() - this.#limits.maxBackoffMs * FORGET_AFTER_BACKOFFS;
    for (const [file, { retryAtMs }] of this.#byFile) if (retryAtMs < beforeMs) this.delete(file);
  }
}
