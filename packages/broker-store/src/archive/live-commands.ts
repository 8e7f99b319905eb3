/* Which commands of a file a job keeps. It reads only the index part. */

import { type Steps, type GroupMs } from '@raftmq/base';
import { STRIPE_SIZE_BYTES } from '../messageindex/term-collector.js';
import { type FileIndex } from './file-index.js';
import { recordColumn, type Extent } from './layout.js';
import { firstWhere } from './paged-table.js';
import { type LiveTopic, type PendingMessages } from './ports.js';

const ROWS_PER_STEP = 1024;

/** Whether the message of a command with this due time may still be pending. 0 means no message. */
export function mayBePending({ dueFromMs, dueTimesMs }: PendingMessages, dueMs: GroupMs): boolean {
  return dueMs > 0 && (dueMs >= dueFromMs || dueTimesMs.has(dueMs));
}

/** The commands of an extent that are kept: all rows from `firstRow` on, and single rows before it. */
export function* liveRows(
  index: FileIndex,
  extent: Extent,
  { commandsFromPosition, pending }: LiveTopic,
): Steps<{ firstRow: number; pendingRows: number[]; dueTimesMs: number[] }> {
  const firstRow = firstLiveRow(index, extent, commandsFromPosition);
  const live = { firstRow, pendingRows: [] as number[], dueTimesMs: [] as number[] };
  if (pending === undefined) return live;
  const { bodies } = index;
  const from = bodies.rowsBelow(rowAt(index, extent, pending.fromPosition));
  for (let i = from, end = bodies.rowsBelow(firstRow); i < end; i++) {
    if ((i + 1) % ROWS_PER_STEP === 0) yield;
    const dueMs = bodies.cell(i, 1);
    if (!mayBePending(pending, dueMs)) continue;
    live.pendingRows.push(bodies.cell(i, 0));
    live.dueTimesMs.push(dueMs);
  }
  return live;
}

/** Only the first command of a stripe in a file has a term, so the commands of a stripe stay together. */
function firstLiveRow(index: FileIndex, extent: Extent, fromPosition: number): number {
  const row = rowAt(index, extent, fromPosition);
  if (row === extent.firstRow + extent.count) return row;
  const stripeStart = Math.floor(index.entryPosition(row) / STRIPE_SIZE_BYTES) * STRIPE_SIZE_BYTES;
  return firstWhere(extent.firstRow, row, (one) => index.entryPosition(one) >= stripeStart);
}

/** The first row of the extent at or after a position, or the end of the extent. */
function rowAt({ records }: FileIndex, { firstRow, count }: Extent, position: number): number {
  return firstWhere(
    firstRow,
    firstRow + count,
    (row) => records.cell(row, recordColumn.POSITION) >= position,
  );
}
