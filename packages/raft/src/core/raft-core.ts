/*
 * The Raft consensus algorithm as a deterministic state machine, without I/O or timers.
 *
 *   candidate.ts, vote.ts        leader election (RequestVote) and pre-vote
 *   leader.ts                    commit index, check quorum, leader lease, heartbeats
 *   replication.ts, progress.ts  log replication (AppendEntries), pipelining, flow control
 *   deferral.ts                  batches entries for the followers that a commit does not need
 *   follower.ts                  consistency check and log truncation on conflict
 *   read-index.ts                linearizable reads (ReadIndex)
 *   transfer.ts                  leadership transfer (TimeoutNow)
 *   store-lag.ts                 finds the replicas whose disks are far slower than the majority
 *   changes.ts, membership.ts    single-server membership change, learners
 *   pair.ts                      master-slave pairs: promotion of the slave
 *   epoch.ts                     the terms of leaders that an operator has chosen
 *   marks.ts, witness.ts         two replicas and a voter without a log
 *   recovery.ts                  readmission of a replica that lost data
 *
 * Invariants: the term and the commit index never decrease, a committed entry is never replaced,
 * and a vote or an acknowledgment is sent only after the state it reports is durable. Numbers such
 * as R06 refer to `docs/internals/raft-rules.md`.
 *
 * RaftDriver calls `step` and executes the returned effects.
 */

import { assert, type GroupMs } from '@raftmq/base';
import { onVoteResponse } from './candidate.js';
import { refusalOf, type ChangeRefusal } from './changes.js';
import { type RaftCoreConfig } from './config.js';
import {
  followerDeadlineMs,
  onAppendPart,
  onAppendRequest,
  onLeaderLost,
  onTimeoutNow,
  rejectStaleLeader,
  tickFollower,
} from './follower.js';
import { type LagCause } from './in-sync.js';
import {
  checkQuorum,
  leaderDeadlineMs,
  onAppendResponse,
  onChange,
  onFollowerConnected,
  onFollowerLost,
  onFlushed,
  onLogRepaired,
  onOwnSync,
  onPropose,
  onRead,
  onWitnessResponse,
  quorumContactMs,
  tickLeader,
} from './leader.js';
import { isFollowerElectable, lagCause, waitsForCatchUp } from './marks.js';
import { type Member, type Membership, type WitnessMember } from './membership.js';
import { hold, promote, promotionRefusalOf, type PromotionRefusal } from './pair.js';
import { type Progress, type ProgressState } from './progress.js';
import { onAdmission, onReplicaState } from './recovery.js';
import { Replica, type RaftCoreOptions } from './replica.js';
import { startTransfer } from './transfer.js';
import {
  type Effects,
  type Input,
  type MemberChange,
  type Message,
  type NodeId,
  type RecoveryKind,
  type Role,
} from './types.js';
import { onVoteRequest } from './vote.js';

/** The leader's view of one follower, for status output. */
export interface PeerStatus {
  readonly id: NodeId;
  readonly state: ProgressState;
  readonly matchIndex: number;
  readonly nextIndex: number;
  readonly inflightAppends: number;
  readonly inflightBytes: number;
  /** Limit on the entry bytes in transit to the follower. */
  readonly linkWindowBytes: number;
  /** Send time of the latest request that got a response, on the leader's monotonic clock. */
  readonly contactMs: number;
  readonly recovery: RecoveryKind;
  /** For an election timeout or longer, it has stored entries far later than the majority (R28). */
  readonly isSlow: boolean;
}

/** A replica's view of the witness. */
export interface WitnessStatus extends WitnessMember {
  /**
   * The only replica that can lead, because the other may lack committed entries; otherwise null.
   * Known to the leader, and to an outdated replica that has asked the witness for its vote.
   */
  readonly soleId: NodeId | null;
  /** On the leader: the witness has responded within the lease, and its vote counts. */
  readonly isActive: boolean;
  /** On the leader: the follower and the witness can elect a leader without it. */
  readonly canFailOver: boolean;
}

/** A follower or a slave that is too slow for sends to wait for it. */
export interface SlowFollower {
  readonly id: NodeId;
  readonly cause: LagCause;
}

/**
 * One Raft replica as a function: {@link step} takes an input and returns effects. The core has no
 * disk, network, timer, clock or randomness of its own, so equal inputs give equal effects.
 *
 * The driver must:
 * - run one step at a time, and start its {@link Effects} before the next step. `log` must show the
 *   appends by then, but their fsync and all sends may still be in flight;
 * - make writes durable in step order, with term and vote no later than that step's appends;
 * - pass the input 'synced' after each fsync of appends, and 'saved' after each save of term and
 *   vote;
 * - pass a tick when {@link deadlineMs} is reached, and reread the deadline after each step. Extra
 *   ticks are harmless; a late tick delays elections and heartbeats.
 *
 * After a failed assertion or a log read error, the state is unusable and the process must stop.
 */
export class RaftCore {
  readonly #replica: Replica;

  /** @throws MqError CONFIG_INVALID if settings conflict */
  constructor(options: RaftCoreOptions) {
    this.#replica = new Replica(options);
  }

  /**
   * Processes one input.
   * @param nowMs the monotonic clock; may be fractional, and must never decrease
   * @param wallMs group time, which stamps a new leader's no-op and is sent to peers
   * @returns the effects, in an object that the next step reuses
   */
  step(input: Input, nowMs: number, wallMs: GroupMs): Effects {
    const replica = this.#replica;
    const { role, term, leaderId } = replica;
    replica.begin(nowMs, wallMs);
    // Check quorum first, so that nothing relies on a lease that expired during a long pause (R31).
    // A proposal is exempt: it was sealed after canPropose, appending it is always safe, and the
    // next step checks again.
    if (replica.leader !== null && input.kind !== 'propose') checkQuorum(replica, replica.leader);
    this.#dispatch(input);
    replica.effects.roleChanged =
      role !== replica.role || term !== replica.term || leaderId !== replica.leaderId;
    assert(replica.term >= term, 'the term never goes back');
    return replica.finish();
  }

  /**
   * The monotonic time at which the next tick is needed; Infinity if only another input can change
   * anything. Each step may move the deadline in either direction.
   */
  get deadlineMs(): number {
    const replica = this.#replica;
    const { leader } = replica;
    return leader === null ? followerDeadlineMs(replica) : leaderDeadlineMs(replica, leader);
  }

  get id(): NodeId {
    return this.#replica.id;
  }

  get voters(): readonly NodeId[] {
    return this.#replica.voters;
  }

  /** All members according to this replica's log, including learners. */
  get members(): readonly Member[] {
    return this.#replica.members;
  }

  /** Null while the group has its initial members. */
  get membership(): Membership | null {
    return this.#replica.membership;
  }

  /** Whether this ID is known to be removed permanently. */
  isRemoved(id: NodeId): boolean {
    return this.#replica.isRemoved(id);
  }

  /** Whether the current membership is known to be committed. */
  get membersCommitted(): boolean {
    return (this.#replica.membership?.index ?? 0) <= this.#replica.commitIndex;
  }

  /** Why the change is rejected now; null if 'change-members' in the next step would start it. */
  refusalOf(change: MemberChange): ChangeRefusal | null {
    return refusalOf(this.#replica, this.#replica.leader, change);
  }

  /** See `Replica.electors`. */
  get electors(): readonly NodeId[] {
    return this.#replica.electors;
  }

  /** Null if the group has no witness. */
  get witness(): WitnessStatus | null {
    const { witness, leader, peers, isOutdated, nowMs, config } = this.#replica;
    if (witness === null) return null;
    const progress = leader?.witness ?? null;
    if (progress === null) {
      const soleId = isOutdated ? peers[0]! : null;
      return { ...witness, soleId, isActive: false, canFailOver: false };
    }
    const { countsTowardQuorum, contactMs, hasSoleMark } = progress;
    const isActive =
      progress.hasResponded && countsTowardQuorum && nowMs - contactMs < config.leaseMs;
    const canFailOver = isActive && isFollowerElectable(leader!);
    return { ...witness, soleId: hasSoleMark ? this.id : null, isActive, canFailOver };
  }

  /** Whether this leader commits without its follower, or is about to (W2). */
  get isSole(): boolean {
    return this.#replica.leader?.witness?.isMarkSole ?? false;
  }

  /** See `RaftStatus.oneCopy`. */
  get oneCopy(): 'no' | 'allowed' | 'in-use' {
    const { leader, acceptsOneCopy } = this.#replica;
    if (!acceptsOneCopy || this.witness?.isActive !== true) return 'no';
    return leader!.witness!.countsForCommits ? 'in-use' : 'allowed';
  }

  /** Null unless this replica leads a group with a witness, and its follower is slow (W2). */
  get slowFollower(): SlowFollower | null {
    const { leader, peers } = this.#replica;
    const cause = leader?.witness ? lagCause(this.#replica, leader.witness) : null;
    return cause === null ? null : { id: peers[0]!, cause };
  }

  /** Whether this leader has committed entries with the witness that its follower lacks. */
  get hasSoleCommits(): boolean {
    const { leader, commitIndex } = this.#replica;
    return leader?.witness?.isVoter === true && leader.progress[0]!.matchIndex < commitIndex;
  }

  /** Whether a commit waits for the input 'flushed' (W4). */
  get awaitsFlush(): boolean {
    const { leader, durableIndex } = this.#replica;
    return this.isSole && leader!.witness!.flushedIndex < durableIndex;
  }

  /** See `Replica.slave`. */
  get slave(): Member | null {
    return this.#replica.slave;
  }

  /** Whether this replica is the slave of a pair. */
  get isSlave(): boolean {
    return this.#replica.isSlave;
  }

  /** Why this replica cannot be promoted; null if 'promote' in the next step would do it. */
  get promotionRefusal(): PromotionRefusal | null {
    return promotionRefusalOf(this.#replica);
  }

  /** The leader's live view of one follower; undefined in other roles, or if it is not a member. */
  progressOf(
    id: NodeId,
  ):
    | Readonly<
        Pick<Progress, 'state' | 'matchIndex' | 'nextIndex' | 'recovery' | 'link' | 'contactMs'>
      >
    | undefined {
    return this.#replica.leader?.progressOf(id);
  }

  get config(): RaftCoreConfig {
    return this.#replica.config;
  }

  get role(): Role {
    return this.#replica.role;
  }

  get term(): number {
    return this.#replica.term;
  }

  get votedFor(): NodeId | null {
    return this.#replica.votedFor;
  }

  /** Whether this replica is recovering from a lost disk (R22) or an unverified log (R23). */
  get recovery(): RecoveryKind {
    return recoveryKind(this.#replica.recovery, this.#replica.lostDisk);
  }

  /** Whether this leader needed all votes because too many logs were unverified (R23). */
  get electedByAll(): boolean {
    return this.#replica.leader?.electedByAll ?? false;
  }

  /** This replica's own ID if it leads; null while no leader of this term is known. */
  get leaderId(): NodeId | null {
    return this.#replica.leaderId;
  }

  /** Whether this replica leads, or has heard the leader within an election timeout. */
  get hasLeader(): boolean {
    return this.#replica.leaderId !== null && this.#replica.hasRecentLeaderContact;
  }

  /** Whether this replica has group time, which it gets by leading or by hearing from a leader. */
  get knowsTime(): boolean {
    return this.#replica.knowsTime;
  }

  get commitIndex(): number {
    return this.#replica.commitIndex;
  }

  /** See `RaftStatus`. */
  get leaderCommitIndex(): number {
    const { role, commitIndex, heardCommitIndex } = this.#replica;
    return role === 'leader' ? commitIndex : heardCommitIndex;
  }

  get lastTerm(): number {
    return this.#replica.log.lastTerm;
  }

  get lastIndex(): number {
    return this.#replica.log.lastIndex;
  }

  /**
   * The last index that is durable locally. The commit index can be higher, because the other
   * replicas can form a majority.
   */
  get durableIndex(): number {
    return this.#replica.durableIndex;
  }

  /** Index of this leader's no-op; null in other roles. Writes open when it is applied (R06). */
  get noopIndex(): number | null {
    return this.#replica.leader?.noopIndex ?? null;
  }

  /** The target of the leadership transfer in progress, or null. */
  get transferTarget(): NodeId | null {
    return this.#replica.leader?.transferTarget ?? null;
  }

  /**
   * Whether 'propose' is allowed: this replica leads, is not transferring leadership, and is below
   * `maxUncommittedBytes` (backpressure). Check immediately before sealing an entry.
   */
  get canPropose(): boolean {
    const { leader, config } = this.#replica;
    if (leader === null || leader.transferTarget !== null) return false;
    if (waitsForCatchUp(this.#replica, leader)) return false;
    return leader.uncommittedBytes < config.maxUncommittedBytes;
  }

  /** Uncommitted bytes of this leader's term; 0 in other roles. */
  get uncommittedBytes(): number {
    return this.#replica.leader?.uncommittedBytes ?? 0;
  }

  /** One element per peer on the leader; empty in other roles. */
  get progress(): readonly PeerStatus[] {
    const { leader, nowMs, config } = this.#replica;
    if (leader === null) return [];
    return leader.progress.map((peer) => ({
      id: peer.id,
      state: peer.state,
      matchIndex: peer.matchIndex,
      nextIndex: peer.nextIndex,
      inflightAppends: peer.inflightAppends,
      inflightBytes: peer.inflightBytes,
      linkWindowBytes: peer.link.limitBytes,
      contactMs: peer.contactMs,
      recovery: recoveryKind(peer.recovery, !peer.countsTowardQuorum),
      isSlow: peer.storeLag.lagMs(nowMs) >= config.minElectionTimeoutMs,
    }));
  }

  /**
   * For how long this leader has stored entries far later than its followers committed them without
   * it (R28); 0 if it keeps up, and in other roles.
   */
  get storeLagMs(): number {
    const { leader, nowMs } = this.#replica;
    return leader?.storeLag.lagMs(nowMs) ?? 0;
  }

  /**
   * Whether this replica leads and a majority has responded to requests sent less than `leaseMs`
   * ago. Those followers normally have not voted since, but one that restarts or loses its
   * connection votes earlier. The lease therefore only limits how long an isolated leader acts; a
   * linearizable read must use the input 'read'.
   */
  leaseValid(nowMs: number): boolean {
    const replica = this.#replica;
    const { leader } = replica;
    if (leader === null || leader.transferTarget !== null) return false;
    return nowMs - quorumContactMs(replica, leader, nowMs) < replica.config.leaseMs;
  }

  #dispatch(input: Input): void {
    const replica = this.#replica;
    const { leader } = replica;
    switch (input.kind) {
      case 'tick':
        return leader === null ? tickFollower(replica) : tickLeader(replica, leader);
      case 'message':
        return this.#receive(input.message);
      case 'propose':
        assert(leader !== null, 'only a leader takes proposals');
        return onPropose(replica, leader, input.entry);
      case 'synced':
        return this.#synced(input.throughIndex, input.term);
      case 'flushed':
        if (leader !== null && input.term === replica.term)
          onFlushed(replica, leader, input.throughIndex);
        return;
      case 'saved':
        return replica.saved();
      case 'peer-lost':
        this.#heard(input.peer, -Infinity);
        return leader === null
          ? onLeaderLost(replica, input.peer)
          : onFollowerLost(replica, leader, input.peer);
      case 'peer-connected':
        this.#heard(input.peer, replica.nowMs);
        if (leader === null) return;
        return onFollowerConnected(replica, leader, input.peer);
      case 'log-repaired':
        if (leader !== null) onLogRepaired(replica, leader);
        return;
      case 'replica-state':
        return onReplicaState(replica, input.participates);
      case 'read':
        if (leader !== null) return onRead(replica, leader, input.id);
        replica.effects.reads.push({ id: input.id, index: null });
        return;
      case 'change-members':
        if (leader !== null) onChange(replica, leader, input.change, input.addresses);
        return;
      case 'promote':
        return promote(replica);
      case 'accept-one-copy':
        replica.acceptsOneCopy = input.acceptsOneCopy;
        return;
      case 'hold':
        return hold(replica, input.isHeld);
      case 'transfer':
        if (leader !== null) startTransfer(replica, leader, input.target);
        return;
    }
  }

  /**
   * Compares terms, then dispatches the message. Drops messages from removed replicas and messages
   * for other replicas. Accepts unknown senders, because an entry that this log lacks may have made
   * them a member or even the leader (R13).
   */
  #receive(message: Message): void {
    const replica = this.#replica;
    const { to, from } = message;
    if (to !== replica.id || from === replica.id || replica.isRemoved(from)) return;
    if (message.kind === 'witness-request') return;
    this.#heard(from, replica.nowMs);
    if (message.kind === 'vote-request') return onVoteRequest(replica, message);
    if (message.term < replica.term) {
      if (message.kind === 'append-request' || message.kind === 'append-part')
        rejectStaleLeader(replica, message);
      return;
    }
    // A granted pre-vote carries the proposed term, which has not started yet.
    const hypothetical = message.kind === 'vote-response' && message.pre && message.granted;
    if (message.term > replica.term && !hypothetical) replica.becomeFollower(message.term, null);
    switch (message.kind) {
      case 'append-request':
        return onAppendRequest(replica, message);
      case 'append-part':
        return onAppendPart(replica, message);
      case 'append-response':
        if (replica.leader !== null) onAppendResponse(replica, replica.leader, message);
        return;
      case 'witness-response':
        if (replica.leader !== null) onWitnessResponse(replica, replica.leader, message);
        return;
      case 'vote-response':
        return onVoteResponse(replica, message);
      case 'admission':
        return onAdmission(replica, message);
      case 'timeout-now':
        return onTimeoutNow(replica, message);
    }
  }

  #heard(peer: NodeId, atMs: number): void {
    if (this.#replica.peers.includes(peer)) this.#replica.replicaHeardMs = atMs;
  }

  /**
   * An fsync counts only in the term of its write. Nothing is truncated within a term, but a write
   * from an older term may have been replaced, even at the same indexes (R02). Ignoring that fsync
   * is harmless: each new term writes at least a no-op, whose fsync covers all earlier entries.
   */
  #synced(throughIndex: number, term: number): void {
    const replica = this.#replica;
    assert(term <= replica.term, 'no write is from a later term');
    if (term !== replica.term || throughIndex <= replica.durableIndex) return;
    assert(
      throughIndex <= replica.log.lastIndex,
      'entries of the current term are never truncated',
    );
    replica.durableIndex = throughIndex;
    if (replica.leader !== null) onOwnSync(replica, replica.leader);
  }
}

function recoveryKind(recovery: number, lostDisk: boolean): RecoveryKind {
  if (recovery === 0) return 'none';
  return lostDisk ? 'lost-disk' : 'log-unverified';
}
