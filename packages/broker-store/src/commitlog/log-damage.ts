import { counter, gauge, type Logger, type ProbedMetric } from '@raftmq/base';
import { entryEnd, isTombstone, type DamagedRange, type Entry } from '@raftmq/raft';
import { DamagedRanges } from './damaged-ranges.js';
import { placeholderOf, type Gap } from './gaps.js';
import { type Hole } from './holes.js';
import { type Segment } from './segment.js';

/** What is known about the damage of an open log, and what has been repaired. */
export class LogDamage {
  /** See `RepairableLog.isIncomplete`. */
  isIncomplete: boolean;
  readonly #damaged = new DamagedRanges();
  /** The holes whose headers were lost. Their positions and terms in memory are placeholders. */
  readonly #unknown: readonly Hole[];
  readonly #logger: Logger;
  readonly #changed: () => void;
  #repairedEntries = 0;
  #repairedBytes = 0;
  #lostEntries = 0;

  constructor(holes: readonly Hole[], logger: Logger, changed: () => void) {
    this.isIncomplete = holes.length > 0;
    this.#unknown = holes.filter(({ nextKnownIndex, fromIndex }) => nextKnownIndex > fromIndex);
    this.#logger = logger;
    this.#changed = changed;
    for (const hole of holes) this.#damaged.add(hole);
  }

  get ranges(): readonly DamagedRange[] {
    return this.#damaged.ranges;
  }

  /** Returns the hole that contains `index`, if its entries have lost their headers. */
  headerlessAt(index: number): Hole | undefined {
    return this.#unknown.find((one) => one.fromIndex <= index && index <= one.throughIndex);
  }

  /** See `RepairableLog.nextKnownIndex`. */
  nextKnownIndex(index: number): number {
    return this.headerlessAt(index)?.nextKnownIndex ?? index;
  }

  /** How many entries have placeholders for their positions, in a hole or in one of these gaps. */
  unknownCount(gaps: readonly Gap[]): number {
    const ranges = [...this.#unknown, ...gaps];
    return ranges.reduce((sum, one) => sum + one.throughIndex - one.fromIndex + 1, 0);
  }

  /** The bytes of a damaged entry. Entries that lost their headers share their hole equally. */
  extentOf(segment: Segment, index: number): { position: number; sizeBytes: number } {
    const hole = this.headerlessAt(index) ?? rangeOf(segment, index, index);
    const position = placeholderOf(hole, index);
    return { position, sizeBytes: placeholderOf(hole, index + 1) - position };
  }

  /** Records that the entry at `index` could not be read. */
  found(segment: Segment, index: number): void {
    if (this.nextKnownIndex(index) !== index) return;
    const range = segment.gapAt(index) ?? rangeOf(segment, index, index);
    const continuesRange = this.#damaged.at(range.fromIndex - 1) !== undefined;
    if (!this.#damaged.add(range)) return;
    if (!continuesRange) {
      const fileOffset = segment.offsetOf(range.fromPosition);
      this.#logger.error(
        { file: segment.path, fileOffset, index: range.fromIndex },
        'damaged log entry found',
      );
    }
    this.#changed();
  }

  /** Forgets the damage of entries that are intact, or no longer in the log. */
  forget(range: DamagedRange): void {
    if (this.#damaged.remove(range)) this.#changed();
  }

  /** Whether `entry` can be the original of a damaged entry, as far as its position shows. */
  fits(segment: Segment, entry: Entry): boolean {
    const { index, position } = entry;
    const range = this.#damaged.at(index);
    if (range === undefined) return false;
    const hole = this.headerlessAt(index) ?? segment.gapAt(index);
    if (hole === undefined)
      return position === segment.positionOf(index) && entryEnd(entry) === segment.endOf(index);
    const from = Math.max(range.fromPosition, hole.fromPosition);
    const end = Math.min(range.endPosition, hole.endPosition);
    const isFirst = index === range.fromIndex || index === hole.fromIndex;
    const isLast = index === range.throughIndex || index === hole.throughIndex;
    return (
      (isFirst ? position === from : position > from) &&
      (isLast ? entryEnd(entry) === end : entryEnd(entry) < end)
    );
  }

  /** Records that these consecutive entries were written again. */
  repaired(segment: Segment, entries: readonly Entry[]): void {
    const first = entries[0]!;
    const last = entries.at(-1)!;
    const range = {
      fromIndex: first.index,
      throughIndex: last.index,
      fromPosition: first.position,
      endPosition: entryEnd(last),
    };
    if (segment.gaps.length > 0)
      segment.place(first.index, [first.position, ...entries.map(entryEnd)]);
    for (const entry of entries) {
      if (isTombstone(entry)) this.#lostEntries++;
      else {
        this.#repairedEntries++;
        this.#repairedBytes += entry.frame.length;
      }
    }
    this.#logger.debug({ file: segment.path, ...range }, 'log entries written again');
    this.forget(range);
  }

  metrics(): ProbedMetric[] {
    return [
      gauge(
        'raftmq_store_log_damaged_entries',
        'Log entries that are known to be damaged and are not repaired yet.',
        () => this.#damaged.entryCount,
      ),
      counter(
        'raftmq_store_log_repaired_entries_total',
        'Damaged log entries that were replaced by the copy of another replica.',
        () => this.#repairedEntries,
      ),
      counter(
        'raftmq_store_log_repaired_bytes_total',
        'Bytes of the log entries that were replaced by the copy of another replica.',
        () => this.#repairedBytes,
      ),
      counter(
        'raftmq_store_log_lost_entries_total',
        'Damaged log entries that were replaced by tombstones, because an operator accepted their loss.',
        () => this.#lostEntries,
      ),
    ];
  }
}

/** Returns the range of these entries of `segment`. */
export function rangeOf(segment: Segment, fromIndex: number, throughIndex: number): DamagedRange {
  const fromPosition = segment.positionOf(fromIndex);
  const endPosition = segment.endOf(throughIndex);
  return { fromIndex, throughIndex, fromPosition, endPosition };
}
