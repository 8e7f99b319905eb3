import { type GroupMs } from '@raftmq/base';
import { BinaryWriter, openRow, rowVersion } from '@raftmq/broker-store/schema';
import { entryType, isAfterLoss, type Entry } from '@raftmq/raft';
import { type Row, type SharedRow } from './table-rows.js';

/** Beyond this limit, the oldest divergence is forgotten. */
const DIVERGENCES_MAX = 256;

/**
 * A point from which the log may differ from one that clients have seen. The offsets, positions and
 * lease ids after it may have been given out before, for messages that are lost. See ADR 0067.
 */
export interface Divergence {
  /** When a leader continued the log, in Unix milliseconds. It identifies the divergence. */
  readonly atMs: GroupMs;
  /** The log position at which that leader continued. */
  readonly position: number;
  readonly lastLeaseId: number;
}

/** The divergences of the log. The row exists only after the first loss. */
export class DivergencesRow implements Row {
  readonly key = 'shared/divergences';
  changed = false;
  /** Oldest first. */
  readonly list: Divergence[] = [];
  /** Entries were lost, and no leader has continued the log yet. */
  #isPending = false;

  get exists(): boolean {
    return this.#isPending || this.list.length > 0;
  }

  /**
   * Applies an entry that has no records.
   * @returns whether the row changed
   */
  apply(entry: Entry, { skipped, lastLeaseId }: SharedRow): boolean {
    this.#isPending ||= isAfterLoss(entry) || entry.type === entryType.skippedTombstone;
    if (!this.#isPending) return false;
    // Only the time of a leader's entry distinguishes two restores of one backup.
    if (entry.type !== entryType.noop || skipped !== null) return true;
    const { list } = this;
    const atMs = Math.max(entry.storeTimestampMs, (list.at(-1)?.atMs ?? 0) + 1);
    if (list.push({ atMs, position: entry.position, lastLeaseId }) > DIVERGENCES_MAX) list.shift();
    this.#isPending = false;
    return true;
  }

  /** The time of the last divergence before a lease was granted; 0 if there is none. */
  beforeLease(leaseId: number): GroupMs {
    const { list } = this;
    for (let i = list.length - 1; i >= 0; i--)
      if (list[i]!.lastLeaseId < leaseId) return list[i]!.atMs;
    return 0;
  }

  encode(): Buffer {
    const writer = new BinaryWriter();
    writer.byte(rowVersion);
    writer.flag(this.#isPending);
    writer.varint(this.list.length);
    for (const { atMs, position, lastLeaseId } of this.list)
      for (const number of [atMs, position, lastLeaseId]) writer.varint(number);
    return writer.finish();
  }

  decode(row: Buffer): void {
    const reader = openRow(row, this.key);
    this.#isPending = reader.flag();
    for (let left = reader.count(3); left > 0; left--) {
      const atMs = reader.varint();
      const position = reader.varint();
      const lastLeaseId = reader.varint();
      this.list.push({ atMs, position, lastLeaseId });
    }
    reader.finish();
  }
}
