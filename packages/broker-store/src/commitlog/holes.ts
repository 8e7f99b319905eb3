import { type DiskFile } from '@raftmq/base';
import { ENTRY_HEADER_SIZE_BYTES, type DamagedRange, type EntryId } from '@raftmq/raft';
import { findEntryHeader } from './scan.js';
import { type SegmentOrigin } from './segment-head.js';
import { type Segment } from './segment.js';
import { type TermRanges } from './term-ranges.js';

/** Damaged entries that crash recovery found between intact ones. */
export interface Hole extends DamagedRange {
  /**
   * The first entry from `fromIndex` on whose term is known. A replica that has this entry has the
   * same entries in the hole (log matching).
   */
  readonly nextKnownIndex: number;
}

/**
 * Extends `segment`, whose scan stopped at damage, over the damaged entries. Entries that lost their
 * header get placeholders for their position and term.
 * @param durableEnd a position up to which the segment is known to have been durable
 * @param next the following segment; null for the last
 * @returns null if nothing identifies the end of the damage; the segment is then unchanged
 */
export async function skipHole(
  file: Pick<DiskFile, 'read' | 'sizeBytes'>,
  segment: Segment,
  terms: TermRanges,
  durableEnd: number,
  next: SegmentOrigin | null,
): Promise<Hole | null> {
  const fromIndex = segment.lastIndex + 1;
  const fromPosition = segment.end;
  const lastTerm = terms.termOfRange(terms.count - 1);
  /** Whether the entries from `fromIndex` through `index` can end at `end`, before one of `term`. */
  const isPossible = ({ index, term }: EntryId, end: number): boolean =>
    index >= fromIndex &&
    term >= lastTerm &&
    (index + 1 - fromIndex) * ENTRY_HEADER_SIZE_BYTES <= end - fromPosition &&
    (next === null || (index < next.firstIndex && term <= next.prevTerm && end <= next.start));
  const header = await findEntryHeader(file, segment.start, fromPosition, (one) =>
    one.position === fromPosition
      ? one.index === fromIndex && isPossible(one, fromPosition + one.sizeBytes)
      : isPossible({ index: one.index - 1, term: one.term }, one.position),
  );
  const isUsable =
    header !== null &&
    header.position <= durableEnd &&
    segment.offsetOf(header.position + header.sizeBytes) <= file.sizeBytes();
  let known: EntryId;
  let last: { readonly index: number; readonly end: number };
  if (isUsable) {
    known = header;
    last =
      header.position === fromPosition
        ? { index: fromIndex, end: fromPosition + header.sizeBytes }
        : { index: header.index - 1, end: header.position };
  } else {
    if (next === null) return null;
    known = { index: next.firstIndex - 1, term: next.prevTerm };
    last = { index: known.index, end: next.start };
    if (!isPossible(known, last.end)) return null;
  }
  segment.skip(last.index + 1 - fromIndex, last.end);
  terms.append(fromIndex, known.term);
  const range = { fromIndex, throughIndex: last.index, fromPosition, endPosition: last.end };
  return { ...range, nextKnownIndex: known.index };
}
