import { ENTRY_HEADER_SIZE_BYTES, entryEnd, entryType, sealEntry, type Entry } from './entry.js';
import { type LeaderState } from './leader-state.js';
import { replicateNew } from './replication.js';
import { type Replica } from './replica.js';

/**
 * Appends a no-op entry. It lets the leader commit earlier entries, and makes logs that contain it
 * more up to date than logs that do not.
 */
export function appendNoop(replica: Replica, leader: LeaderState): void {
  const frame = Buffer.alloc(ENTRY_HEADER_SIZE_BYTES);
  const followsLoss = leader.electedByAll && replica.log.lastIndex < leader.noopIndex;
  appendOwn(replica, leader, sealOwn(replica, frame, entryType.noop, followsLoss));
}

/** Seals the next entry of this term, for entry types without records. */
export function sealOwn(
  { log, term, wallMs }: Replica,
  frame: Buffer,
  type: Entry['type'],
  followsLoss: boolean,
): Entry {
  const meta = {
    index: log.lastIndex + 1,
    term,
    position: log.endPosition,
    type,
    // Store timestamps never decrease, even if the wall clock does (R29).
    storeTimestampMs: Math.max(log.lastStoreTimestampMs, Math.floor(wallMs)),
    recordCount: 0,
  };
  return sealEntry(frame, meta, followsLoss);
}

/** Writes and replicates in parallel. The leader counts itself only after its fsync (R18). */
export function appendOwn(replica: Replica, leader: LeaderState, entry: Entry): void {
  replica.append(entry);
  leader.appended(entryEnd(entry));
  leader.timeStores(entry.index, replica.nowMs);
  replicateNew(replica, leader, entry);
}
