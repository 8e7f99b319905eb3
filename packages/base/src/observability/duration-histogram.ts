/** The upper bounds of the buckets. One more bucket counts all larger values. */
const BOUNDS_MS = [1, 2, 5, 10, 20, 50, 100, 200, 500, 1_000, 5_000, 60_000] as const;

/** A latency histogram. Recording costs nanoseconds; cumulative counts are computed per scrape. */
export class DurationHistogram {
  readonly #counts = new Array<number>(BOUNDS_MS.length + 1).fill(0);
  #sumMs = 0;
  /** The longest duration. Read-only for callers. */
  maxMs = 0;

  add(durationMs: number): void {
    this.#sumMs += durationMs;
    if (durationMs > this.maxMs) this.maxMs = durationMs;
    let bucket = 0;
    while (bucket < BOUNDS_MS.length && durationMs > BOUNDS_MS[bucket]!) bucket++;
    this.#counts[bucket]!++;
  }

  get sumSeconds(): number {
    return this.#sumMs / 1000;
  }

  /** Cumulative counts of durations up to `le` seconds. The last bucket, `+Inf`, counts all. */
  buckets(): readonly { readonly le: string; readonly count: number }[] {
    let count = 0;
    return this.#counts.map((here, i) => {
      count += here;
      const boundMs = BOUNDS_MS[i];
      return { le: boundMs === undefined ? '+Inf' : String(boundMs / 1000), count };
    });
  }
}
