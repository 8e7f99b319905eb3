import { ENTRY_HEADER_SIZE_BYTES, entryType, type Entry } from './entry.js';
import { type LeaderState } from './leader-state.js';
import {
  ADDRESS_LENGTH_MAX,
  encodeMembership,
  MEMBERS_MAX,
  type Member,
  type Membership,
} from './membership.js';
import { appendOwn, sealOwn } from './own-entries.js';
import { type Progress } from './progress.js';
import { majority } from './quorum.js';
import { type Replica } from './replica.js';
import { type MemberChange, type NodeId } from './types.js';

/** Why a membership change was rejected. Nothing was appended. */
export type ChangeRefusal =
  /**
   * This replica is not the leader, is transferring leadership, has not committed an entry in its
   * term, or has not yet confirmed which followers are replicating.
   */
  | 'not-ready'
  /** An earlier change is uncommitted, or a learner has not caught up. */
  | 'change-in-progress'
  | 'unknown-id'
  | 'known-id'
  /** The ID belonged to a removed replica. */
  | 'id-used-before'
  /** The target is the leader; transfer leadership first. */
  | 'leads'
  /** The responsive replicas would no longer form a majority. */
  | 'no-majority'
  /** The replica to be replaced is still responding. */
  | 'still-there'
  /** A slave needs a sole voter that has no other slave. */
  | 'not-alone'
  /** A witness needs exactly two replicas. */
  | 'not-two'
  /** While the group has a witness, its replicas can only be replaced. */
  | 'has-witness'
  /** The witness is needed while only the leader has the newest entries. */
  | 'sole-copy'
  | 'too-many'
  | 'address-too-long';

/**
 * Whether a membership change may start now (R13).
 *
 * Only one change runs at a time, so that any old majority overlaps any new majority. That is not
 * sufficient across terms, because two leaders can each start a change that the other has not seen.
 * A leader must therefore commit an entry of its own term first. After that, no uncommitted change
 * from an earlier term that its log lacks can be committed.
 */
function mayChangeMembers(replica: Replica, leader: LeaderState): boolean {
  const { commitIndex, membership } = replica;
  return hasCommitted(replica, leader) && (membership?.index ?? 0) <= commitIndex;
}

function hasCommitted(replica: Replica, leader: LeaderState): boolean {
  return replica.commitIndex >= leader.noopIndex;
}

/** @returns why `change` cannot start now, or null if it can */
export function refusalOf(
  replica: Replica,
  leader: LeaderState | null,
  change: MemberChange,
): ChangeRefusal | null {
  if (leader === null || leader.transferTarget !== null) return 'not-ready';
  if (!hasCommitted(replica, leader)) return 'not-ready';
  if (!mayChangeMembers(replica, leader)) return 'change-in-progress';
  const { members, voters } = replica;
  const { id } = change;
  if (change.kind !== 'remove' && change.address.length > ADDRESS_LENGTH_MAX)
    return 'address-too-long';
  const member = members.find((each) => each.id === id);
  if (change.kind === 'move')
    return member === undefined && id !== replica.witness?.id ? 'unknown-id' : null;
  if (change.kind === 'add-witness' || id === replica.witness?.id)
    return witnessRefusalOf(replica, leader, change);
  if (replica.witness !== null && (change.kind === 'add' || change.kind === 'remove'))
    return 'has-witness';
  if (change.kind === 'attach') {
    if (replica.isRemoved(id)) return 'id-used-before';
    if (member?.voter === true) return 'known-id';
    if (member?.slave === undefined) return members.length > 1 ? 'not-alone' : null;
    const isMoved = member.address !== change.address;
    return isMoved && isResponsive(replica, leader, id) ? 'still-there' : null;
  }
  if (change.kind === 'add') {
    if (member !== undefined) return 'known-id';
    if (replica.isRemoved(id)) return 'id-used-before';
    if (members.some(isJoining)) return 'change-in-progress';
    return members.length >= MEMBERS_MAX ? 'too-many' : null;
  }
  if (member === undefined) return 'unknown-id';
  if (id === replica.id) return 'leads';
  // A learner can always be removed, even if it never connected.
  if (member.voter && members.some(isJoining)) return 'change-in-progress';
  if (change.kind === 'replace') return isResponsive(replica, leader, id) ? 'still-there' : null;
  const left = voters.filter((voter) => voter !== id);
  if (!isMajority(replica, left, (voter) => isResponsive(replica, leader, voter)))
    return 'no-majority';
  return isMajority(replica, left, (voter) => isReplicating(replica, leader, voter))
    ? null
    : 'not-ready';
}

/** A witness is added or removed, and never replaced. */
function witnessRefusalOf(
  replica: Replica,
  leader: LeaderState,
  change: MemberChange,
): ChangeRefusal | null {
  const { kind, id } = change;
  const { members, witness } = replica;
  if (kind === 'remove') {
    if (!witness!.voter) return null;
    if (leader.witness!.isMarkSole && leader.witness!.countsTowardQuorum) return 'sole-copy';
    return isReplicating(replica, leader, replica.peers[0]!) ? null : 'no-majority';
  }
  // Adding a witness that does not vote yet again corrects its address.
  if (change.kind === 'add-witness' && id === witness?.id && !witness.voter)
    return change.address === witness.address ? 'known-id' : null;
  if (id === witness?.id || members.some((member) => member.id === id)) return 'known-id';
  if (replica.isRemoved(id)) return 'id-used-before';
  if (witness !== null) return 'has-witness';
  if (members.some(isJoining)) return 'change-in-progress';
  return members.length === 2 ? null : 'not-two';
}

/**
 * Appends the membership entry for `change`. Check {@link refusalOf} in the same step first.
 * @param addresses of the founding members; used if the log has no address for a member, and for a
 *   sole member, whose address may have changed
 */
export function changeMembers(
  replica: Replica,
  leader: LeaderState,
  change: MemberChange,
  addresses: ReadonlyMap<NodeId, string>,
): void {
  const { id } = change;
  const known = replica.members.map((member) =>
    member.address === '' ||
    replica.peers.length === 0 ||
    (change.kind === 'attach' && member.id === replica.id)
      ? { ...member, address: addresses.get(member.id) ?? member.address }
      : member,
  );
  const others = known.filter((member) => member.id !== id);
  const removed = replica.membership?.removed ?? [];
  if (change.kind === 'remove') {
    const witness = id === replica.witness?.id ? { witness: undefined } : {};
    return appendMembership(replica, leader, others, [...removed, id], witness);
  }
  if (change.kind === 'add-witness') {
    const witness = { id, voter: false, address: change.address };
    return appendMembership(replica, leader, known, removed, { witness });
  }
  if (id === replica.witness?.id) {
    const witness = { ...replica.witness, address: change.address };
    return appendMembership(replica, leader, known, removed, { witness });
  }
  const member = known.find((each) => each.id === id) ?? { id, voter: false };
  const mode = change.kind === 'attach' ? { slave: change.mode } : {};
  const changed = { ...member, address: change.address, ...mode };
  appendMembership(replica, leader, [...others, changed], removed);
}

/**
 * Promotes a learner to voter once a catch-up round takes less than an election timeout, so that
 * the new voter does not delay commits (Raft thesis, section 4.2.1).
 */
export function maybePromoteLearner(
  replica: Replica,
  leader: LeaderState,
  progress: Progress,
): void {
  const { id } = progress;
  const learner = replica.members.find((member) => member.id === id && isJoining(member));
  if (learner === undefined || progress.recovery !== 0) return;
  if (leader.transferTarget !== null || !mayChangeMembers(replica, leader)) return;
  if (progress.matchIndex < progress.roundEndIndex) return;
  const tookMs = replica.nowMs - progress.roundBeganMs;
  if (tookMs >= replica.config.minElectionTimeoutMs) {
    progress.roundEndIndex = replica.log.lastIndex;
    progress.roundBeganMs = replica.nowMs;
    return;
  }
  // In a pair, the slave becomes a voter first (R36).
  promoteReplica(replica, leader, replica.slave ?? learner);
}

/** Makes a witness that has responded a voter, once both replicas are voters and have its entry. */
export function maybePromoteWitness(replica: Replica, leader: LeaderState): void {
  const { witness, slave, members, membership, peers } = replica;
  if (witness?.voter !== false) return;
  if (leader.transferTarget !== null || !mayChangeMembers(replica, leader)) return;
  if (slave !== null) return promoteReplica(replica, leader, slave);
  if (members.some(isJoining) || !isCaughtUp(replica, leader, peers[0]!)) return;
  const promoted = { witness: { ...witness, voter: true } };
  appendMembership(replica, leader, members, membership!.removed, promoted);
}

function promoteReplica(replica: Replica, leader: LeaderState, next: Member): void {
  if (next.slave !== undefined && !isCaughtUp(replica, leader, next.id)) return;
  const voters = [...replica.voters, next.id];
  if (!isMajority(replica, voters, (voter) => isReplicating(replica, leader, voter))) return;
  const members = replica.members.map((each) =>
    each === next ? { id: each.id, voter: true, address: each.address } : each,
  );
  appendMembership(replica, leader, members, replica.membership?.removed ?? []);
}

/** Whether the member is a learner that becomes a voter when it has caught up. */
function isJoining({ voter, slave }: Member): boolean {
  return !voter && slave === undefined;
}

/** Whether the follower is admitted, and has the entry that added the learner. */
function isCaughtUp(replica: Replica, leader: LeaderState, id: NodeId): boolean {
  const { recovery, matchIndex } = leader.progressOf(id)!;
  return recovery === 0 && matchIndex >= replica.membership!.index;
}

function appendMembership(
  replica: Replica,
  leader: LeaderState,
  members: readonly Member[],
  removed: readonly NodeId[],
  changes: Pick<Membership, 'witness'> = {},
): void {
  const options = { followsLoss: false, ...changes };
  appendOwn(replica, leader, sealMembership(replica, members, removed, options));
}

/** Seals the next entry of this term as a membership entry. `options.witness` replaces the witness. */
export function sealMembership(
  replica: Replica,
  members: readonly Member[],
  removed: readonly NodeId[],
  options: { readonly followsLoss: boolean } & Pick<Membership, 'witness'>,
): Entry {
  const { membership } = replica;
  const { followsLoss, witness } = { witness: membership?.witness, ...options };
  const before = membership && {
    index: membership.index,
    members: membership.members,
    witness: membership.witness,
    removed: membership.removed,
  };
  const inOrder = [...members].sort((a, b) => a.id - b.id);
  const payload = encodeMembership({ members: inOrder, witness, removed, before });
  const frame = Buffer.concat([Buffer.alloc(ENTRY_HEADER_SIZE_BYTES), payload]);
  return sealOwn(replica, frame, entryType.membership, followsLoss);
}

/** Whether this replica and the available peers form a majority of `voters`. */
function isMajority(
  replica: Replica,
  voters: readonly NodeId[],
  isAvailable: (id: NodeId) => boolean,
): boolean {
  const available = voters.filter((id) => id === replica.id || isAvailable(id));
  return available.length >= majority(voters.length);
}

function isResponsive(replica: Replica, leader: LeaderState, id: NodeId): boolean {
  const { countsTowardQuorum, contactMs } = leader.progressOf(id)!;
  return countsTowardQuorum && contactMs + replica.config.leaseMs > replica.nowMs;
}

/**
 * Whether the follower has acknowledged an entry of this term. Responsiveness is not enough: during
 * its first lease, a new leader assumes that every follower is responsive.
 */
function isReplicating(replica: Replica, leader: LeaderState, id: NodeId): boolean {
  const { state, matchIndex } = leader.progressOf(id)!;
  const isProven = state === 'replicate' && matchIndex >= leader.noopIndex;
  return isResponsive(replica, leader, id) && isProven;
}
