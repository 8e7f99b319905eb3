const LATENCY_BOUNDS_MS = [1, 2, 5, 10, 20, 50, 100, 200, 500, 1_000, 5_000, 60_000];

/** Counts values in buckets. Recording costs nanoseconds; cumulative counts are computed per scrape. */
export class Histogram {
  readonly #bounds: readonly number[];
  readonly #divisor: number;
  readonly #counts: number[];
  #sum = 0;
  /** The largest value. Read-only for callers. */
  max = 0;

  /**
   * @param bounds the upper bounds of the buckets; one more bucket counts all larger values
   * @param divisor converts a value to the unit of the metric
   */
  constructor(bounds: readonly number[], divisor = 1) {
    this.#bounds = bounds;
    this.#divisor = divisor;
    this.#counts = new Array<number>(bounds.length + 1).fill(0);
  }

  /** Takes milliseconds, and reports seconds. */
  static ofLatency(): Histogram {
    return new Histogram(LATENCY_BOUNDS_MS, 1_000);
  }

  /** Adds up histograms. Each of `bounds` must also be a bound of every part. */
  static merge(parts: Iterable<Histogram>, bounds: readonly number[]): Histogram {
    const merged = new Histogram(bounds);
    for (const part of parts) {
      merged.#sum += part.#sum;
      merged.max = Math.max(merged.max, part.max);
      for (const [i, count] of part.#counts.entries())
        merged.#counts[merged.#bucketOf(part.#bounds[i] ?? Infinity)]! += count;
    }
    return merged;
  }

  add(value: number): void {
    this.#sum += value;
    if (value > this.max) this.max = value;
    this.#counts[this.#bucketOf(value)]!++;
  }

  /** In the unit of the metric. */
  get sum(): number {
    return this.#sum / this.#divisor;
  }

  /** Cumulative counts of the values up to `le`. The last bucket, `+Inf`, counts all. */
  buckets(): readonly { readonly le: string; readonly count: number }[] {
    let count = 0;
    return this.#counts.map((here, i) => {
      count += here;
      const bound = this.#bounds[i];
      return { le: bound === undefined ? '+Inf' : String(bound / this.#divisor), count };
    });
  }

  #bucketOf(value: number): number {
    const bounds = this.#bounds;
    let bucket = 0;
    while (bucket < bounds.length && value > bounds[bucket]!) bucket++;
    return bucket;
  }
}
