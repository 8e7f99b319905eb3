/* Finds the messages of a queue in the index parts. Queue filters skip the files that have none. */

import { type GroupMs } from '@raftmq/base';
import { type QueueSlice } from '../ports.js';
import { requireSource, type Span } from './coverage.js';
import { type FileIndex } from './file-index.js';
import { queueKey, recordColumn, type Extent } from './layout.js';
import { isUnavailable, unavailable } from './local-part.js';
import { firstWhere } from './paged-table.js';
import { type ArchivedQueue } from './ports.js';

const HINT_BITS = 16;
/** Bounds the synchronous work of one read. */
const SLICE_COUNT_MAX = 8192;

/** An extent, and the index of its span. */
interface Placed {
  readonly span: number;
  readonly tables: FileIndex;
  readonly extent: Extent;
}

/** The last extent that starts at or before an offset, and the first one after it. */
interface Neighbors {
  before?: Placed;
  after?: Placed;
}

export class QueueLookup {
  /** The span of the last read, by queue hash. Only a hint. */
  #recentSpans: Uint32Array | undefined;
  /** The position and the row of recently returned entries, which saves a search by position. */
  #recentRows: Float64Array | undefined;

  /** The row of the record at `position`, or -1. */
  rowAt(tables: FileIndex, position: number): number {
    const slot = rowSlot(position);
    if (this.#recentRows?.[slot] === position) {
      const row = this.#recentRows[slot + 1]!;
      const { records } = tables;
      if (row < records.rows && records.cell(row, recordColumn.POSITION) === position) return row;
    }
    return tables.rowIn(position, position + 1);
  }

  /** See `ArchiveReader.readQueue`. */
  read(
    spans: readonly Span[],
    queue: ArchivedQueue,
    fromOffset: number,
    countMax: number,
  ): QueueSlice {
    const limit = Math.min(countMax, SLICE_COUNT_MAX);
    const neighbors = this.#search(spans, queue, fromOffset);
    if (!contains(neighbors.before, fromOffset))
      return lostSlice(spans, queue, neighbors, fromOffset, limit);
    const { tables, extent } = neighbors.before!;
    const count = Math.min(limit, extent.fromOffset + extent.count - fromOffset);
    const firstRow = extent.firstRow + fromOffset - extent.fromOffset;
    const recent = (this.#recentRows ??= new Float64Array(2 << HINT_BITS));
    const positions: number[] = [];
    const sizesBytes: number[] = [];
    const tagHashes: number[] = [];
    for (let row = firstRow; row < firstRow + count; row++) {
      const position = tables.records.cell(row, recordColumn.POSITION);
      positions.push(position);
      sizesBytes.push(tables.records.cell(row, recordColumn.SIZE) | 0);
      tagHashes.push(tables.records.cell(row, recordColumn.TAG_HASH) | 0);
      const slot = rowSlot(position);
      recent[slot] = position;
      recent[slot + 1] = row;
    }
    return { fromOffset, count, positions, sizesBytes, tagHashes };
  }

  /** A binary search that skips the spans in which the queue is absent or unreadable. */
  #search(spans: readonly Span[], queue: ArchivedQueue, offset: number): Neighbors {
    const key = queueKey(queue);
    const found: Neighbors = {};
    const probe = (span: number): boolean => {
      const tables = spans[span]!.source?.tables;
      if (tables === undefined) return false;
      try {
        const extents = tables.extentsOf(key);
        if (extents.length === 0) return false;
        const next = firstWhere(0, extents.length, (i) => extents[i]!.fromOffset > offset);
        if (next > 0) found.before = { span, tables, extent: extents[next - 1]! };
        if (next < extents.length) found.after = { span, tables, extent: extents[next]! };
        return true;
      } catch (error) {
        if (isUnavailable(error)) return false;
        throw error;
      }
    };
    const recent = (this.#recentSpans ??= new Uint32Array(1 << HINT_BITS));
    const slot = key.low >>> (32 - HINT_BITS);
    let from = 0;
    let end = spans.length;
    let middle = Math.min(recent[slot]!, end - 1);
    for (; from < end && !contains(found.before, offset); middle = (from + end) >>> 1) {
      let span = middle;
      while (span < end && !probe(span)) span++;
      if (span === end || found.after?.span === span) end = middle;
      if (found.before?.span === span) from = span + 1;
    }
    recent[slot] = found.before?.span ?? 0;
    return found;
  }
}

function rowSlot(position: number): number {
  return (Math.imul(position | 0, 0x9e3779b1) >>> (32 - HINT_BITS)) * 2;
}

function contains(before: Placed | undefined, offset: number): boolean {
  return before !== undefined && offset < before.extent.fromOffset + before.extent.count;
}

/**
 * The entries of offsets that no file has. Their position is one byte into a record or an entry, so
 * it is neither the start nor the end of a record.
 * @throws MqError ARCHIVE_UNAVAILABLE unless all spans between the neighbors are readable, and one has a loss
 */
function lostSlice(
  spans: readonly Span[],
  queue: ArchivedQueue,
  { before, after }: Neighbors,
  fromOffset: number,
  countMax: number,
): QueueSlice {
  const key = queueKey(queue);
  const between = spans.slice(before?.span ?? 0, (after?.span ?? spans.length) + 1);
  // The search ignores failed reads. If one succeeds now, the neighbors were wrong.
  const withQueue = between.filter((span) => requireSource(span).tables.extentsOf(key).length > 0);
  const isAbsent = withQueue.every(
    ({ source }) => source!.tables === before?.tables || source!.tables === after?.tables,
  );
  const loss = between.find(({ listed }) => listed.hasLoss);
  if (loss === undefined || !isAbsent)
    throw unavailable(
      `no archive file has offset ${fromOffset} of queue ${queue.queueId} of topic ${queue.topic}`,
    );
  const previous = before?.tables.records.cell(
    before.extent.firstRow + before.extent.count - 1,
    recordColumn.POSITION,
  );
  const count = after === undefined ? 1 : Math.min(countMax, after.extent.fromOffset - fromOffset);
  const all = (value: number): number[] => new Array<number>(count).fill(value);
  const positions = all(Math.max(previous ?? 0, loss.fromPosition) + 1);
  return { fromOffset, count, positions, sizesBytes: all(1), tagHashes: all(0) };
}

/** See `ArchiveReader.offsetAt`. */
export function offsetAt(spans: readonly Span[], queue: ArchivedQueue, timeMs: GroupMs): number {
  const key = queueKey(queue);
  for (let span = firstWhere(0, spans.length, (i) => spans[i]!.fromMs >= timeMs); span-- > 0;) {
    const { tables } = requireSource(spans[span]!);
    const extents = tables.extentsOf(key);
    for (let extent = extents.length; extent-- > 0;) {
      const { firstRow, count, fromOffset } = extents[extent]!;
      const isLater = (i: number): boolean =>
        tables.records.cell(firstRow + i, recordColumn.TIME) >= timeMs;
      if (!isLater(count - 1)) return fromOffset + count;
      if (!isLater(0)) return fromOffset + firstWhere(1, count, isLater);
    }
  }
  return 0;
}
