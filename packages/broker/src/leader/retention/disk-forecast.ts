/** The rate is measured over this time at most, and a second time over the most recent part. */
const WINDOW_MS = 600_000;
const RECENT_MS = 60_000;
const SPAN_MIN_MS = 10_000;
/** A forecast reaches this many times as far as the measurement: 24 hours after 10 minutes. */
const HORIZON_FACTOR = 144;

/** Predicts when a growing number of bytes reaches a limit. */
export class DiskForecast {
  readonly #samples: { readonly atMs: number; readonly sizeBytes: number }[] = [];

  /** @param atMs monotonic */
  add(atMs: number, sizeBytes: number): void {
    this.#samples.push({ atMs, sizeBytes });
    while (this.#samples.length > 2 && atMs - this.#samples[1]!.atMs >= WINDOW_MS)
      this.#samples.shift();
  }

  /** The lower of both rates, so that a burst that has ended predicts nothing. */
  get bytesPerMs(): number {
    const last = this.#samples.at(-1);
    if (last === undefined || this.#spanMs < SPAN_MIN_MS) return 0;
    const first = this.#samples[0]!;
    const recent = this.#samples.findLast(({ atMs }) => last.atMs - atMs >= RECENT_MS) ?? first;
    const rates = [first, recent].map(
      ({ atMs, sizeBytes }) => (last.sizeBytes - sizeBytes) / (last.atMs - atMs),
    );
    return Math.max(0, Math.min(...rates));
  }

  /** The time until the last sample has grown to `limitBytes`; null if that is not in sight. */
  reachesInMs(limitBytes: number): number | null {
    const { bytesPerMs } = this;
    if (bytesPerMs === 0) return null;
    const leftMs = Math.max(0, limitBytes - this.#samples.at(-1)!.sizeBytes) / bytesPerMs;
    return leftMs <= Math.min(this.#spanMs, WINDOW_MS) * HORIZON_FACTOR ? leftMs : null;
  }

  get #spanMs(): number {
    return this.#samples.at(-1)!.atMs - this.#samples[0]!.atMs;
  }
}
