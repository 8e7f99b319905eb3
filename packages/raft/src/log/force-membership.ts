import { ENTRY_HEADER_SIZE_BYTES, entryType, sealEntry } from '../core/entry.js';
import { encodeMembership, namedMembers, type Membership } from '../core/membership.js';
import { type NodeId } from '../core/types.js';
import { type LogStorage } from '../ports.js';

/**
 * Forces a membership change without a leader, by appending an entry to a log that no driver is
 * using. The result is deterministic: the same log and arguments produce the same bytes. A replica
 * whose log lacks this entry no longer belongs to the same group.
 * @param savedTerm the replica's current term; the entry gets a higher term
 */
export function forceMembership(
  log: LogStorage,
  savedTerm: number,
  { members, removed }: Pick<Membership, 'members' | 'removed'>,
): Promise<void> {
  const payload = encodeMembership({ members, removed, before: null });
  const frame = Buffer.concat([Buffer.alloc(ENTRY_HEADER_SIZE_BYTES), payload]);
  const meta = {
    index: log.lastIndex + 1,
    term: Math.max(savedTerm, log.termAt(log.lastIndex)) + 1,
    position: log.endPosition,
    type: entryType.membership,
    storeTimestampMs: log.lastStoreTimestampMs,
    recordCount: 0,
  };
  return log.append([sealEntry(frame, meta, true)]);
}

/**
 * Forces `self` to be the only member. Does nothing if it already is.
 * @param founders the other founding members; used if the log has no membership entry
 * @returns the members that were removed
 */
export async function forceSingleMember(
  log: LogStorage,
  savedTerm: number,
  self: NodeId,
  founders: readonly NodeId[],
): Promise<readonly NodeId[]> {
  const isOther = (id: NodeId): boolean => id !== self;
  const lost = (namedMembers(log.membership)?.map(({ id }) => id) ?? founders).filter(isOther);
  const witnessIds = log.membership?.witness?.id ?? [];
  const removed = (log.membership?.removed ?? []).filter(isOther).concat(lost, witnessIds);
  const members = [{ id: self, voter: true, address: '' }];
  if (lost.length > 0) await forceMembership(log, savedTerm, { members, removed });
  return lost;
}
