import { ENTRY_HEADER_SIZE_BYTES, entryType } from './entry.js';
import { type LeaderState } from './leader-state.js';
import { ADDRESS_LENGTH_MAX, encodeMembership, MEMBERS_MAX, type Member } from './membership.js';
import { appendOwn, sealOwn } from './own-entries.js';
import { type Progress } from './progress.js';
import { majority } from './quorum.js';
import { type Replica } from './replica.js';
import { type MemberChange, type NodeId } from './types.js';

/** Why a change is refused. Nothing was appended then. */
export type ChangeRefusal =
  /** It does not lead, hands over, has not committed in its own term yet, or does not know yet who follows it. */
  | 'not-ready'
  /** A change before is not committed, or a learner has not caught up. */
  | 'change-under-way'
  | 'unknown-id'
  | 'known-id'
  /** The id was that of a replica that was removed. */
  | 'id-used-before'
  /** It is the leader: hand leadership over first. */
  | 'leads'
  /** Replicas that answer would be no majority any more. */
  | 'no-majority'
  /** The replica to be replaced answers. */
  | 'still-there'
  | 'too-many'
  | 'address-too-long';

/**
 * Whether the members of the group may be changed now (R13).
 *
 * One change at a time, so that any majority of before has somebody in common with any majority of after. That is not enough
 * between terms: two leaders can each have begun one that the other has not seen. So a leader has to commit an entry of its
 * own term first: then a majority holds its log, and no change of an earlier term can still be committed behind its back.
 */
function isSettled(replica: Replica, leader: LeaderState): boolean {
  const { commitIndex, membership } = replica;
  return hasCommitted(replica, leader) && (membership?.index ?? 0) <= commitIndex;
}

function hasCommitted(replica: Replica, leader: LeaderState): boolean {
  return replica.commitIndex >= leader.noopIndex || replica.bugs.changesMembersEarly === true;
}

/** @returns null when `change` can be begun now */
export function refusalOf(
  replica: Replica,
  leader: LeaderState | null,
  change: MemberChange,
): ChangeRefusal | null {
  if (leader === null || leader.transferTarget !== null) return 'not-ready';
  if (!hasCommitted(replica, leader)) return 'not-ready';
  if (!isSettled(replica, leader)) return 'change-under-way';
  const { members, voters } = replica;
  const { id } = change;
  if (change.kind !== 'remove' && change.address.length > ADDRESS_LENGTH_MAX)
    return 'address-too-long';
  const member = members.find((each) => each.id === id);
  if (change.kind === 'add') {
    if (member !== undefined) return 'known-id';
    if (replica.isRemoved(id)) return 'id-used-before';
    if (members.some(({ voter }) => !voter)) return 'change-under-way';
    return members.length >= MEMBERS_MAX ? 'too-many' : null;
  }
  if (member === undefined) return 'unknown-id';
  if (id === replica.id) return 'leads';
  // A learner that does not come can always be taken back.
  if (member.voter && members.some(({ voter }) => !voter)) return 'change-under-way';
  if (change.kind === 'replace') return responses(replica, leader, id) ? 'still-there' : null;
  const left = voters.filter((voter) => voter !== id);
  if (!isMajority(replica, left, (voter) => responses(replica, leader, voter)))
    return 'no-majority';
  return isMajority(replica, left, (voter) => follows(replica, leader, voter)) ? null : 'not-ready';
}

/**
 * Appends the members as `change` makes them; it has to be asked for with {@link refusalOf} in the same step.
 * @param addresses of those that the group began with, for as long as the log does not name them; one that is alone may have moved
 */
export function changeMembers(
  replica: Replica,
  leader: LeaderState,
  change: MemberChange,
  addresses: ReadonlyMap<NodeId, string>,
): void {
  const { id } = change;
  const known = replica.members.map((member) =>
    member.address === '' || replica.peers.length === 0
      ? { ...member, address: addresses.get(member.id) ?? member.address }
      : member,
  );
  const others = known.filter((member) => member.id !== id);
  const removed = replica.membership?.removed ?? [];
  if (change.kind === 'remove') return append(replica, leader, others, [...removed, id]);
  const voter = known.find((member) => member.id === id)?.voter ?? false;
  append(replica, leader, [...others, { id, voter, address: change.address }], removed);
}

/**
 * A learner becomes a voter when a whole round took less than an election timeout: then the group does not have to wait for it
 * (Raft thesis, section 4.2.1).
 */
export function continueJoining(replica: Replica, leader: LeaderState, progress: Progress): void {
  const { id } = progress;
  const learner = replica.members.find((member) => member.id === id && !member.voter);
  if (learner === undefined || progress.recovery !== 0) return;
  if (leader.transferTarget !== null || !isSettled(replica, leader)) return;
  if (progress.matchIndex < progress.roundEndIndex) return;
  const tookMs = replica.nowMs - progress.roundBeganMs;
  if (tookMs >= replica.config.minElectionTimeoutMs) {
    progress.roundEndIndex = replica.log.lastIndex;
    progress.roundBeganMs = replica.nowMs;
    return;
  }
  const voters = [...replica.voters, id];
  if (!isMajority(replica, voters, (voter) => follows(replica, leader, voter))) return;
  const members = replica.members.map((each) =>
    each === learner ? { ...each, voter: true } : each,
  );
  append(replica, leader, members, replica.membership?.removed ?? []);
}

function append(
  replica: Replica,
  leader: LeaderState,
  members: readonly Member[],
  removed: readonly NodeId[],
): void {
  const { membership } = replica;
  const before =
    membership === null
      ? null
      : { index: membership.index, members: membership.members, removed: membership.removed };
  const inOrder = [...members].sort((a, b) => a.id - b.id);
  const payload = encodeMembership({ members: inOrder, removed, before });
  const frame = Buffer.concat([Buffer.alloc(ENTRY_HEADER_SIZE_BYTES), payload]);
  appendOwn(replica, leader, sealOwn(replica, frame, entryType.membership));
}

/** Whether more than half of `voters` are this replica and others that are there. */
function isMajority(
  replica: Replica,
  voters: readonly NodeId[],
  isThere: (id: NodeId) => boolean,
): boolean {
  const there = voters.filter((id) => id === replica.id || isThere(id));
  return there.length >= majority(voters.length);
}

function responses(replica: Replica, leader: LeaderState, id: NodeId): boolean {
  const { counts, contactMs } = leader.progressOf(id)!;
  return counts && contactMs + replica.config.leaseMs > replica.nowMs;
}

/** A new leader takes everybody for answering during its first lease, also the dead: this asks for proof. */
function follows(replica: Replica, leader: LeaderState, id: NodeId): boolean {
  const { state, matchIndex } = leader.progressOf(id)!;
  const isProven = state === 'replicate' && matchIndex >= leader.noopIndex;
  return responses(replica, leader, id) && (isProven || replica.bugs.changesMembersEarly === true);
}
