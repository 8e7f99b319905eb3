/*
 * How the state continues after a log entry is lost (R41, `docs/internals/adr/0066-accept-loss.md`).
 *
 * A lost message keeps its offset. Its ConsumeQueue entry points into a tombstone, where every read
 * finds nothing.
 */

import { type ConsumeQueueStore } from '@raftmq/broker-store';
import { entryType, recordsTermOf, type Entry } from '@raftmq/raft';
import { type Command } from './commands/index.js';
import { type Tables } from './tables/tables.js';

/** Consecutive offsets of one queue. */
export interface OffsetRange {
  readonly topic: string;
  readonly queueId: number;
  readonly fromOffset: number;
  readonly endOffset: number;
}

/**
 * The commands that name leases, timers or half messages by numbers that count up in log order.
 * After a skipped entry, those numbers may name others. Ignoring these commands repeats deliveries,
 * while applying them could drop messages.
 */
const USES_COUNTERS: ReadonlySet<Command['kind']> = new Set([
  'deliver',
  'ack',
  'change-invisible',
  'renew-leases',
  'dead-letter',
  'fire-timers',
  'recall-timer',
  'end-transaction',
  'count-checks',
  'park-half',
  'resume-halves',
  'forget-outcomes',
] as const);

export function dependsOnCounters({ kind }: Command): boolean {
  return USES_COUNTERS.has(kind);
}

/** Updates `SharedRow.skipped`. Call before each entry is applied. */
export function noteSkipped(tables: Tables, entry: Entry): void {
  const { shared } = tables;
  const throughTerm = shared.skipped?.throughTerm ?? 0;
  if (entry.type === entryType.skippedTombstone) {
    const { position } = entry;
    shared.skipped = { position, throughTerm: Math.max(throughTerm, recordsTermOf(entry)) };
  } else if (shared.skipped !== null && entry.term > throughTerm) shared.skipped = null;
  else return;
  tables.changed(shared);
}

/** The position of a lost message. It is not adjacent to any record, so no read combines the two. */
export function lostRecordAt(tombstonePosition: number): number {
  return tombstonePosition + 1;
}

/** Appends ConsumeQueue entries for lost messages. */
export function appendLost(
  consumeQueues: ConsumeQueueStore,
  { topic, queueId, fromOffset, endOffset }: OffsetRange,
  tombstonePosition: number,
): void {
  for (let offset = fromOffset; offset < endOffset; offset++)
    consumeQueues.append(topic, queueId, offset, lostRecordAt(tombstonePosition), 1, 0);
}
