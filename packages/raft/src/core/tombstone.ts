/*
 * A tombstone replaces a log entry of which no intact copy exists, after an operator has accepted
 * that loss (R41, `docs/internals/adr/0066-accept-loss.md`). It has the index, term, position and
 * size of the lost entry, so nothing else in the log moves.
 */

import { readInt64, writeInt64 } from '@raftmq/base';
import {
  ENTRY_HEADER_SIZE_BYTES,
  entryType,
  sealEntry,
  type Entry,
  type EntryMeta,
} from './entry.js';

const TERM_END_BYTES = ENTRY_HEADER_SIZE_BYTES + 8;

/** What all replicas together know about the entries that they have lost. */
export interface LossFacts {
  /** The last entry whose effects are in the durable state of any replica. */
  readonly appliedIndex: number;
  /** The last term in which a leader wrote records. Those records may depend on the lost entries. */
  readonly recordsTerm: number;
}

export function isTombstone({ type }: Pick<Entry, 'type'>): boolean {
  return type === entryType.appliedTombstone || type === entryType.skippedTombstone;
}

/** Creates the tombstone for the lost entry with this identity and size. */
export function sealTombstone(
  lost: Omit<EntryMeta, 'type' | 'recordCount'> & { readonly sizeBytes: number },
  { appliedIndex, recordsTerm }: LossFacts,
): Entry {
  const frame = Buffer.alloc(lost.sizeBytes);
  const isApplied = lost.index <= appliedIndex;
  if (!isApplied && frame.length >= TERM_END_BYTES)
    writeInt64(frame, recordsTerm, ENTRY_HEADER_SIZE_BYTES);
  const type = isApplied ? entryType.appliedTombstone : entryType.skippedTombstone;
  return sealEntry(frame, { ...lost, type, recordCount: 0 });
}

/** Returns {@link LossFacts.recordsTerm} of a skipped tombstone; 0 if it replaces a no-op. */
export function recordsTermOf({ frame }: Entry): number {
  return frame.length >= TERM_END_BYTES ? readInt64(frame, ENTRY_HEADER_SIZE_BYTES) : 0;
}
