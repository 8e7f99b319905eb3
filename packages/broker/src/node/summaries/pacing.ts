import { setImmediate, setTimeout as sleep } from 'node:timers/promises';
import { type Clock, type Steps } from '@raftmq/base';

/** A send passes through the event loop several times, and may wait for one slice each time. */
const SLICE_MS = 0.2;
const REST_MS = 1;
/** A computation rests only during this time, so that a very long list still meets its deadline. */
const RESTING_MAX_MS = 3_000;
const AGE_MAX_MS = 35_000;

/** Splits one computation into short slices, and yields to the event loop between them. */
export class Pacer {
  readonly #restsUntilMs: number;
  #endsAtMs = performance.now() + SLICE_MS;

  /** @param isBusy leaves most of the core to clients, at the cost of a slower computation */
  constructor(isBusy: boolean) {
    this.#restsUntilMs = isBusy ? performance.now() + RESTING_MAX_MS : 0;
  }

  /** Yields if the current slice is used up. */
  async pause(): Promise<void> {
    const nowMs = performance.now();
    if (nowMs < this.#endsAtMs) return;
    await (nowMs < this.#restsUntilMs ? sleep(REST_MS) : setImmediate());
    this.#endsAtMs = performance.now() + SLICE_MS;
  }

  async run<T>(steps: Steps<T>): Promise<T> {
    for (;;) {
      const step = steps.next();
      await this.pause();
      if (step.done === true) return step.value;
    }
  }
}

/**
 * The result of an expensive computation, shared by all callers that accept its age. At most one
 * computation runs at a time, and at most one waits.
 */
export class SharedResult<T> {
  readonly #clock: Pick<Clock, 'monotonicMs'>;
  readonly #version: () => string;
  readonly #compute: () => Promise<T>;
  /** `startedAtMs` is Infinity while the computation waits for the previous one. */
  #last: { startedAtMs: number; version: string; readonly result: Promise<T> } | null = null;

  /** @param version changes when a result is outdated, whatever its age */
  constructor(clock: Pick<Clock, 'monotonicMs'>, version: () => string, compute: () => Promise<T>) {
    this.#version = version;
    this.#clock = clock;
    this.#compute = compute;
  }

  /** @param maxAgeMs 0 returns a result that includes everything that happened before this call */
  get(maxAgeMs: number): Promise<T> {
    const before = this.#last;
    const oldestMs = this.#clock.monotonicMs() - Math.min(maxAgeMs, AGE_MAX_MS);
    if (before?.startedAtMs === Infinity) return before.result;
    if (before?.version === this.#version() && before.startedAtMs > oldestMs) return before.result;
    const start = (): Promise<T> => {
      next.startedAtMs = this.#clock.monotonicMs();
      next.version = this.#version();
      return this.#compute();
    };
    const next = {
      startedAtMs: Infinity,
      version: '',
      result: (before?.result ?? Promise.resolve()).then(start, start),
    };
    next.result.catch(() => (next.startedAtMs = -Infinity));
    this.#last = next;
    return next.result;
  }
}
