/* Finds entries in the segment files of brokers (docs/internals/formats/commitlog.md). */
import { readdirSync, readFileSync, statSync } from 'node:fs';
import { join } from 'node:path';
import { type Prng } from '@raftmq/base';

const SEGMENT_HEAD_BYTES = 12_288;
const PREVIOUS_TIME_AT = 32;
const ENTRY_HEADER_BYTES = 56;
const MEMBERSHIP_TYPE = 3;
/** Limits the reads for one fault. */
const SEGMENTS_MAX = 3;
/** Enough for a zeroed block to span several entries. */
const RANGE_ENTRIES_MAX = 16;

/** Log positions, or offsets in a file. `end` is exclusive. */
export interface Range {
  readonly from: number;
  readonly end: number;
}

interface SegmentFile extends Range {
  readonly path: string;
}

function segmentsOf(directory: string): SegmentFile[] {
  return readdirSync(directory)
    .filter((name) => /^\d{20}$/.test(name))
    .sort()
    .map((name) => {
      const path = join(directory, name);
      const from = Number(name);
      const sizeBytes = statSync(path, { throwIfNoEntry: false })?.size ?? 0;
      return { path, from, end: from + Math.max(0, sizeBytes - SEGMENT_HEAD_BYTES) };
    });
}

/** Whole entries that all these logs have, from the first log's last segment and random others. */
export function commonEntries(directories: readonly string[], random: Prng): Range[] {
  const logs = directories.map(segmentsOf);
  const from = Math.max(...logs.map((segments) => segments[0]!.from));
  const end = Math.min(...logs.map((segments) => segments.at(-1)!.end));
  const segments = logs[0]!.filter((one) => one.end > from && one.from < end);
  while (segments.length > SEGMENTS_MAX) segments.splice(random.integer(0, segments.length - 2), 1);
  return segments.flatMap(entriesOf).filter((entry) => entry.from >= from && entry.end <= end);
}

/** The positions in a log. The end is exact only while nothing writes to it. */
export function positionsOf(directory: string): Range {
  const segments = segmentsOf(directory);
  const last = segments.at(-1)!;
  return { from: segments[0]!.from, end: entriesOf(last).at(-1)?.end ?? last.from };
}

/** The store timestamp of the last entry that a log has deleted, in Unix milliseconds; 0 for none. */
export function deletedThroughMs(directory: string): number {
  return Number(readFileSync(segmentsOf(directory)[0]!.path).readBigUInt64BE(PREVIOUS_TIME_AT));
}

/** The last whole entry of a log that nothing writes to; none if its last segment is empty. */
export function lastEntry(directory: string): Range | undefined {
  return entriesOf(segmentsOf(directory).at(-1)!).at(-1);
}

/** Leaves out membership entries: one of them may be a broker's only record of its peers (ADR 0063). */
function entriesOf({ path, from }: SegmentFile): Range[] {
  const bytes = readFileSync(path).subarray(SEGMENT_HEAD_BYTES);
  const entries: Range[] = [];
  for (let at = 0; at + ENTRY_HEADER_BYTES <= bytes.length;) {
    const end = at + bytes.readUInt32BE(at + 8);
    if (bytes.toString('latin1', at, at + 4) !== 'RMQE' || end <= at) break;
    if (bytes[at + 5] !== MEMBERSHIP_TYPE) entries.push({ from: from + at, end: from + end });
    at = end;
  }
  return entries;
}

/** Chooses ranges of consecutive entries, of which no two share an entry. Fewer if entries lack. */
export function separateRanges(entries: readonly Range[], count: number, random: Prng): Range[] {
  const startOf = (i: number): number => Math.floor((i * entries.length) / count);
  return Array.from({ length: count }, (_, i) => entries.slice(startOf(i), startOf(i + 1)))
    .filter((part) => part.length > 0)
    .map((part) => {
      const first = random.integer(0, part.length - 1);
      let { end } = part[first]!;
      for (const next of part.slice(first + 1, first + RANGE_ENTRIES_MAX))
        if (next.from === end) end = next.end;
      return { from: part[first]!.from, end };
    });
}

/**
 * The file in which a range of positions starts, and the offsets of its part of the range.
 * @returns null if that file was deleted
 */
export function placeOf(
  directory: string,
  range: Range,
): (Range & { readonly path: string }) | null {
  const segment = segmentsOf(directory).findLast((one) => one.from <= range.from);
  if (segment === undefined || segment.end <= range.from) return null;
  const { path, from, end } = segment;
  const offsetOf = (position: number): number => SEGMENT_HEAD_BYTES + position - from;
  return { path, from: offsetOf(range.from), end: offsetOf(Math.min(range.end, end)) };
}
