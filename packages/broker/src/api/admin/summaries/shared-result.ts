import { assert, type Clock } from '@raftmq/base';

const AGE_MAX_MS = 35_000;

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
      assert(this.#last === next, 'the callers that wait share one computation');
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
