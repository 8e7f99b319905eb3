import { ENTRY_HEADER_SIZE_BYTES, entryType, sealEntry } from '../core/entry.js';
import { encodeMembership, namedMembers, type Membership } from '../core/membership.js';
import { type NodeId } from '../core/types.js';
import { type LogStorage } from '../ports.js';

/**
 * Names the members by a person's word, without a leader, in a log that no driver runs on. The same log and arguments give the
 * same bytes. Whoever has this log without that entry belongs to another group from then on.
 * @param savedTerm the term that this replica is in; the entry gets a later one
 */
export function imposeMembers(
  log: LogStorage,
  savedTerm: number,
  { members, removed }: Pick<Membership, 'members' | 'removed'>,
): Promise<void> {
  const payload = encodeMembership({ members, removed, before: null });
  const entry = sealEntry(Buffer.concat([Buffer.alloc(ENTRY_HEADER_SIZE_BYTES), payload]), {
    index: log.lastIndex + 1,
    term: Math.max(savedTerm, log.termAt(log.lastIndex)) + 1,
    position: log.endPosition,
    type: entryType.membership,
    storeTimestampMs: log.lastStoreTimestampMs,
    recordCount: 0,
  });
  return log.append([entry]);
}

/**
 * Imposes that `self` alone is the group, unless it is.
 * @param founders the others, where the log names no members
 * @returns those that were given up
 */
export async function leaveOthers(
  log: LogStorage,
  savedTerm: number,
  self: NodeId,
  founders: readonly NodeId[],
): Promise<readonly NodeId[]> {
  const isOther = (id: NodeId): boolean => id !== self;
  const lost = (namedMembers(log.membership)?.map(({ id }) => id) ?? founders).filter(isOther);
  const removed = [...(log.membership?.removed ?? []).filter(isOther), ...lost];
  const members = [{ id: self, voter: true, address: '' }];
  if (lost.length > 0) await imposeMembers(log, savedTerm, { members, removed });
  return lost;
}
