import { type GroupMs } from '@raftmq/base';
import { type Divergence, ROWS } from '@raftmq/broker-store/schema';
import { entryType, isAfterLoss, type Entry } from '@raftmq/raft';
import { type Row, type SharedRow } from './table-rows.js';

/** Beyond this limit, the oldest divergence is forgotten. */
const DIVERGENCES_MAX = 256;

/** The divergences of the log. The row exists only after the first loss. */
export class DivergencesRow implements Row {
  readonly key = ROWS.key('shared/divergences');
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
    return ROWS.encode('shared/divergences', { isPending: this.#isPending, list: this.list });
  }

  decode(row: Buffer): void {
    const { isPending, list } = ROWS.decode('shared/divergences', row);
    this.#isPending = isPending;
    for (const divergence of list) this.list.push(divergence);
  }
}
