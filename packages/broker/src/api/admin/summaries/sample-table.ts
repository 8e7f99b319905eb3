import { type WallMs } from '@raftmq/base';
import { type adminProto, type peerProto } from '@raftmq/rpc';

export const SAMPLE_INTERVAL_MS = 30_000;
/** One sample has the totals, this many topics, and as many consumer groups. */
export const ROWS_PER_KIND_MAX = 250;
/** A series takes about 3 KiB. */
export const SERIES_MAX = 1_000;
const SLOTS = 120;
const FIELDS = 3;

const slotOf = (timeMs: WallMs): number => (timeMs / SAMPLE_INTERVAL_MS) % SLOTS;

/** The samples of the last hour. At the limit, the series that was updated least recently is dropped. */
export class SampleTable {
  readonly #timesMs = new Float64Array(SLOTS);
  /** By slot: whether a subject without a value was idle. Otherwise it is unknown. */
  readonly #isComplete = new Array<boolean>(SLOTS).fill(false);
  /** Ring buffers with the fields of each slot; the first is NaN if the slot has no value. */
  readonly #series = new Map<string, Float64Array>();

  get seriesCount(): number {
    return this.#series.size;
  }

  add({ timeMs, rows, complete }: peerProto.NoteSampleRequest): void {
    const slot = slotOf(timeMs);
    if (!Number.isInteger(slot) || slot < 0) return;
    const kept = rows.slice(0, 2 * ROWS_PER_KIND_MAX + 1);
    this.#timesMs[slot] = timeMs;
    this.#isComplete[slot] = complete && kept.length === rows.length;
    for (const series of this.#series.values()) series[slot * FIELDS] = NaN;
    for (const { subject, inRate, outRate, lag } of kept) {
      const series = this.#series.get(subject) ?? new Float64Array(SLOTS * FIELDS).fill(NaN);
      series.set([inRate, outRate, lag], slot * FIELDS);
      this.#series.delete(subject);
      this.#series.set(subject, series);
    }
    for (const [subject, series] of this.#series) {
      if (this.#series.size <= SERIES_MAX) break;
      this.#series.delete(subject);
      for (let i = 0; i < SLOTS; i++) this.#isComplete[i] &&= Number.isNaN(series[i * FIELDS]);
    }
  }

  /** The known samples of a subject, oldest first. */
  read(subject: string, nowMs: WallMs): adminProto.HistorySample[] {
    const series = this.#series.get(subject);
    const samples: adminProto.HistorySample[] = [];
    for (const [slot, timeMs] of this.#timesMs.entries()) {
      if (Math.abs(nowMs - timeMs) > SLOTS * SAMPLE_INTERVAL_MS) continue;
      const [inRate = NaN, outRate = 0, lag = 0] = series?.subarray(slot * FIELDS) ?? [];
      if (!Number.isNaN(inRate)) samples.push({ timeMs, inRate, outRate, lag });
      else if (this.#isComplete[slot]) samples.push({ timeMs, inRate: 0, outRate: 0, lag: 0 });
    }
    return samples.sort((a, b) => a.timeMs - b.timeMs);
  }
}
