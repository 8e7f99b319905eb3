/*
 * The load generator of `raftmq bench`: a closed loop, or an open loop at a fixed rate that avoids
 * coordinated omission. The other files in this folder send, receive and record latency
 * percentiles. `loads.ts` combines them for `commands/bench.ts`.
 */
/**
 * Performs one request.
 *
 * @param intendedMs its scheduled start, as a `performance.now` time
 */
type IssueRequest = (intendedMs: number) => Promise<void>;

interface PacerOptions {
  /** The maximum number of requests in flight. */
  readonly concurrency: number;
  /** Requests per second; 0 = the next one starts when one ends. */
  readonly requestsPerSecond: number;
  readonly durationMs: number;
  /** The load ends early after this many requests. Default: no limit. */
  readonly maxRequests?: number;
  readonly signal: AbortSignal;
}

/**
 * Generates load for a duration, and resolves when all requests have finished. With a rate, start
 * times are fixed in advance and a late start does not shift later ones, so latency includes the
 * queueing that a slow server causes.
 *
 * @returns the number of requests that were due but never started because of the concurrency limit
 */
export function runLoad(options: PacerOptions, issue: IssueRequest): Promise<number> {
  return new LoadLoop(options, issue).run();
}

const TICK_MS = 1;

class LoadLoop {
  readonly #options: PacerOptions;
  readonly #issue: IssueRequest;
  readonly #startMs = performance.now();
  readonly #endMs: number;
  readonly #maxRequests: number;
  #issued = 0;
  #inFlight = 0;
  #timer: NodeJS.Timeout | null = null;
  #finish: (notStarted: number) => void = () => undefined;

  constructor(options: PacerOptions, issue: IssueRequest) {
    this.#options = options;
    this.#issue = issue;
    this.#endMs = this.#startMs + options.durationMs;
    this.#maxRequests = options.maxRequests ?? Infinity;
  }

  run(): Promise<number> {
    return new Promise((resolve) => {
      this.#finish = resolve;
      this.#pump();
    });
  }

  #pump(): void {
    const nowMs = performance.now();
    const over =
      nowMs >= this.#endMs || this.#issued >= this.#maxRequests || this.#options.signal.aborted;
    if (over) {
      if (this.#inFlight === 0) this.#finish(this.#notStarted());
      return;
    }
    const { concurrency, requestsPerSecond } = this.#options;
    while (this.#inFlight < concurrency && this.#issued < this.#maxRequests) {
      const intendedMs =
        requestsPerSecond === 0 ? nowMs : this.#startMs + (this.#issued * 1000) / requestsPerSecond;
      if (intendedMs > nowMs) break;
      this.#issued++;
      this.#inFlight++;
      void this.#issue(intendedMs).finally(() => {
        this.#inFlight--;
        this.#pump();
      });
    }
    // Responses drive a closed loop; a fixed rate also needs a timer.
    if (requestsPerSecond > 0) {
      this.#timer ??= setTimeout(() => {
        this.#timer = null;
        this.#pump();
      }, TICK_MS);
    }
  }

  #notStarted(): number {
    const { requestsPerSecond, durationMs, signal } = this.#options;
    if (requestsPerSecond === 0 || signal.aborted) return 0;
    const due = Math.min(this.#maxRequests, Math.floor((durationMs * requestsPerSecond) / 1000));
    return Math.max(0, due - this.#issued);
  }
}
