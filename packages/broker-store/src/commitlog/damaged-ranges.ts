import { type DamagedRange } from '@raftmq/raft';

/** Further damage is not recorded. Reads and the scrub find it again when these are repaired. */
const RANGES_MAX = 1_024;

/** The damaged entries of a log, as ascending ranges that neither overlap nor touch. */
export class DamagedRanges {
  /** Replaced on each change, so a caller can keep it. */
  ranges: readonly DamagedRange[] = [];

  get entryCount(): number {
    return this.ranges.reduce((sum, one) => sum + one.throughIndex - one.fromIndex + 1, 0);
  }

  /** Returns the range that contains `index`. */
  at(index: number): DamagedRange | undefined {
    return this.ranges.find((one) => one.fromIndex <= index && index <= one.throughIndex);
  }

  /** @returns whether anything changed */
  add(range: DamagedRange): boolean {
    if ((this.at(range.fromIndex)?.throughIndex ?? 0) >= range.throughIndex) return false;
    const before = this.ranges.filter((one) => one.throughIndex + 1 < range.fromIndex);
    const after = this.ranges.filter((one) => one.fromIndex - 1 > range.throughIndex);
    if (before.length + after.length >= RANGES_MAX) return false;
    const touched = this.ranges.slice(before.length, this.ranges.length - after.length);
    const first = touched[0] ?? range;
    const last = touched.at(-1) ?? range;
    const { fromIndex, fromPosition } = first.fromIndex < range.fromIndex ? first : range;
    const { throughIndex, endPosition } = last.throughIndex > range.throughIndex ? last : range;
    this.ranges = [...before, { fromIndex, throughIndex, fromPosition, endPosition }, ...after];
    return true;
  }

  /** @returns whether anything changed */
  remove({ fromIndex, throughIndex, fromPosition, endPosition }: DamagedRange): boolean {
    const overlaps = (one: DamagedRange): boolean =>
      one.fromIndex <= throughIndex && one.throughIndex >= fromIndex;
    if (!this.ranges.some(overlaps)) return false;
    this.ranges = this.ranges.flatMap((one) =>
      overlaps(one)
        ? [
            { ...one, throughIndex: fromIndex - 1, endPosition: fromPosition },
            { ...one, fromIndex: throughIndex + 1, fromPosition: endPosition },
          ].filter((rest) => rest.fromIndex <= rest.throughIndex)
        : [one],
    );
    return true;
  }
}
