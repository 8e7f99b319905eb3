import { ENTRY_HEADER_SIZE_BYTES, entryType, sealEntry } from '../core/entry.js';
import { encodeMembership, type Membership } from '../core/membership.js';
import { type LogStorage } from '../ports.js';

/** A membership that no leader has proposed. */
export interface ForcedMembership extends Pick<Membership, 'members' | 'witness' | 'removed'> {
  /** The term of its entry. It must be higher than that of the last entry. */
  readonly term: number;
  /** Whether committed entries may be missing before it (ADR 0067). */
  readonly followsLoss: boolean;
}

/**
 * Forces a membership change without a leader, by appending an entry to a log that no driver is
 * using. The result is deterministic: the same log and arguments produce the same bytes.
 */
export function forceMembership(log: LogStorage, forced: ForcedMembership): Promise<void> {
  const payload = encodeMembership({ ...forced, before: null });
  const frame = Buffer.concat([Buffer.alloc(ENTRY_HEADER_SIZE_BYTES), payload]);
  const meta = {
    index: log.lastIndex + 1,
    term: forced.term,
    position: log.endPosition,
    type: entryType.membership,
    storeTimestampMs: log.lastStoreTimestampMs,
    recordCount: 0,
  };
  return log.append([sealEntry(frame, meta, forced.followsLoss)]);
}
