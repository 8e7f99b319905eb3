import { ENTRY_HEADER_SIZE_BYTES, type DamagedRange } from '@raftmq/raft';

/**
 * Two or more entries of a segment whose boundaries are unknown, because the index file and the header
 * of the first one are both damaged. The range itself and the terms are certain. Until the entries are
 * located or repaired, they count as damaged, and have placeholders that divide the range equally.
 */
export type Gap = DamagedRange;

/** Whether the entry at `index`, which is not the first of the gap, can start at `position`. */
export function mayStartAt(gap: Gap, index: number, position: number): boolean {
  return (
    index > gap.fromIndex &&
    index <= gap.throughIndex &&
    position >= gap.fromPosition + (index - gap.fromIndex) * ENTRY_HEADER_SIZE_BYTES &&
    position <= gap.endPosition - (gap.throughIndex + 1 - index) * ENTRY_HEADER_SIZE_BYTES
  );
}

/**
 * @param known the positions of one or more consecutive entries of the gap, from `index` on
 * @returns a position or a placeholder for each entry of the gap, and the gaps that are left
 */
export function splitGap(
  gap: Gap,
  index: number,
  known: readonly number[],
): { positions: number[]; gaps: Gap[] } {
  const before = { ...gap, throughIndex: index - 1, endPosition: known[0]! };
  const after = { ...gap, fromIndex: index + known.length - 1, fromPosition: known.at(-1)! };
  return {
    positions: [...placeholders(before), ...known.slice(0, -1), ...placeholders(after)],
    gaps: [before, after].filter(({ fromIndex, throughIndex }) => fromIndex < throughIndex),
  };
}

/** Divides a range equally among its entries. */
export function placeholderOf(range: DamagedRange, index: number): number {
  const { fromIndex, throughIndex, fromPosition, endPosition } = range;
  const count = throughIndex + 1 - fromIndex;
  return fromPosition + Math.floor(((index - fromIndex) * (endPosition - fromPosition)) / count);
}

function placeholders(range: DamagedRange): number[] {
  const length = range.throughIndex + 1 - range.fromIndex;
  return Array.from({ length }, (_, i) => placeholderOf(range, range.fromIndex + i));
}
