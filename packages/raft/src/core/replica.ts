import { assert, type Prng, type GroupMs } from '@raftmq/base';
import { checkRaftCoreConfig, type RaftCoreConfig } from './config.js';
import { type Entry, type EntryId } from './entry.js';
import { type LeaderState } from './leader-state.js';
import { LogView, type LogSource } from './log-view.js';
import {
  membershipAfter,
  namedMembers,
  slaveOf,
  type Member,
  type Membership,
  type WitnessMember,
} from './membership.js';
import { type PartialEntry } from './partial-entry.js';
import { type Vote } from './quorum.js';
import { type Effects, type HardState, type Message, type NodeId, type Role } from './types.js';

/** Limits how far failed elections and a slow save extend an election timeout, as a factor. */
const BACKOFF_MAX = 4;

/** The initial state and dependencies of a replica. */
export interface RaftCoreOptions {
  readonly id: NodeId;
  /**
   * The initial members, without duplicates. They apply until the log has a membership entry (R13).
   * A replica that is not listed waits until a leader adds it.
   */
  readonly voters: readonly NodeId[];
  readonly config: RaftCoreConfig;
  /**
   * The log as recovered from disk, assumed to be fully durable. The core reads it in each step.
   */
  readonly log: LogSource;
  /**
   * As loaded from disk; `{ term: 0, votedFor: null }` on a new replica. The term may be lower than
   * the log's last term.
   */
  readonly hardState: HardState;
  readonly random: Prng;
  /** The last applied index, which is the initial commit index. Default: 0. */
  readonly appliedIndex?: number;
  /** False starts a recovery: the disk was lost, or is new to the group (R22). Default: true. */
  readonly participates?: boolean;
  /** True if acknowledged entries may be missing but the vote is intact (R23). Default: false. */
  readonly logUnverified?: boolean;
  /** With an unverified log: the last entry that can be missing, if that is known (R40). */
  readonly lastLostEntry?: EntryId | null;
  /** The input 'synced' does not mean that entries survive a power loss. Default: false. */
  readonly flushesLater?: boolean;
  /** See the input 'hold'. Default: false. */
  readonly isHeld?: boolean;
}

/**
 * The state that all roles share, and the role transitions. The functions in follower.ts,
 * candidate.ts, leader.ts and vote.ts operate on it; only RaftCore exposes it.
 *
 *   follower ──timeout──► pre-candidate ──pre-vote won──► candidate ──majority──► leader
 *       ▲                      │                             │                      │
 *       └──── a leader, a higher term, or (leader only) check quorum fails ─────────┘
 */
export class Replica {
  readonly id: NodeId;
  readonly config: RaftCoreConfig;
  readonly log: LogView;
  readonly effects: Effects;
  readonly #initialVoters: readonly NodeId[];
  readonly #random: Prng;

  /** From the last membership entry in the log, committed or not; null if there is none (R13). */
  membership: Membership | null;
  /** All members, including learners. Addresses are empty until the log has a membership entry. */
  members!: readonly Member[];
  voters!: readonly NodeId[];
  /** The voters, and the witness if it votes. */
  electors!: readonly NodeId[];
  /** All members but this replica. */
  peers!: readonly NodeId[];
  #slave: Member | null = null;
  #previousSlave: Member | null = null;
  /** See the input 'hold'. */
  isHeld: boolean;
  /** See `RaftCoreOptions.lastLostEntry`. */
  readonly lastLostEntry: EntryId | null;
  /** See `RaftCoreOptions.flushesLater`. */
  readonly flushesLater: boolean;
  /** See the input 'accept-one-copy'. */
  acceptsOneCopy = true;
  /** When another replica last sent a message or connected; -Infinity after it disconnected (W2). */
  replicaHeardMs = -Infinity;
  /** When this replica last stepped down because of its poor network (W7). */
  yieldedMs = -Infinity;
  /** The witness has named the other replica as the sole copy, and no leader is known. */
  isOutdated = false;
  role: Role = 'follower';
  term: number;
  votedFor: NodeId | null;
  leaderId: NodeId | null = null;
  /** Whether this replica has led or heard from a leader, and so has group time (R29). */
  knowsTime = false;
  commitIndex: number;
  /** The highest commit index that a leader has sent. It may be beyond this replica's log. */
  heardCommitIndex = 0;
  /** The last index known to be durable on this replica (R02). */
  durableIndex: number;
  /** Present exactly while the role is leader. */
  leader: LeaderState | null = null;
  /** The ID of the current recovery until a leader admits this replica; otherwise 0. */
  recovery = 0;
  /** Whether it recovers from a lost disk, and so neither votes nor counts toward quorums (R22). */
  lostDisk = false;
  /** The entry that the leader is sending in parts. */
  partial: PartialEntry | null = null;
  /** The responses to the pre-vote in progress, including this replica's own; otherwise empty. */
  readonly preVotes = new Map<NodeId, Vote>();
  /**
   * The votes of this replica's election in this term, including its own; empty if that election is
   * decided or was never started. It stays open after its timeout, for voters with slow disks (R38).
   */
  readonly votes = new Map<NodeId, Vote>();

  nowMs = -Infinity;
  wallMs: GroupMs = 0;
  electionDeadlineMs = -Infinity;
  #electionTimerSetMs = -Infinity;
  /** The steps whose term and vote are not durable yet, and since when there have been any. */
  #unsavedSteps = 0;
  #savingSinceMs = 0;
  /** The terms in which this replica has voted since it last knew a leader. */
  #elections = 0;
  /**
   * Time of the last message from this term's leader. Vote requests are ignored for an election
   * timeout afterward (leader stickiness, R09).
   */
  leaderContactMs = -Infinity;
  /** Short election timeouts apply until this time: after startup, or a lost leader connection. */
  #fastElectionUntilMs = -Infinity;
  #fastElection: 'none' | 'start' | 'peer-lost' = 'none';

  constructor(options: RaftCoreOptions) {
    checkRaftCoreConfig(options.config);
    assert(new Set(options.voters).size === options.voters.length, 'no voter is listed twice');
    assert(options.hardState.term >= 0, 'terms are not negative');
    this.id = options.id;
    this.#initialVoters = options.voters;
    this.config = options.config;
    this.log = new LogView(options.log);
    this.#random = options.random;
    this.isHeld = options.isHeld ?? false;
    this.flushesLater = options.flushesLater ?? false;
    this.lastLostEntry = options.lastLostEntry ?? null;
    this.membership = options.log.membership ?? null;
    this.#updateMembers();
    if (options.participates === false) this.startRecovery(true);
    else if (options.logUnverified === true) this.startRecovery(false);
    // A step writes its appends and its term in parallel. If only the appends survived a power
    // loss, that term had a leader and this replica sent no vote in it, so taking the term from the
    // log is safe.
    const behindLog = options.hardState.term < this.log.lastTerm;
    this.term = behindLog ? this.log.lastTerm : options.hardState.term;
    this.votedFor = behindLog ? null : options.hardState.votedFor;
    this.durableIndex = this.log.lastIndex;
    this.commitIndex = Math.max(options.appliedIndex ?? 0, this.log.firstIndex - 1);
    // A slave that restarts without its master can serve its whole log (R33).
    if (this.isSlave && !this.lostDisk) this.commitIndex = this.log.lastIndex;
    assert(this.commitIndex <= this.log.lastIndex, 'what was applied is still in the log');
    this.effects = {
      hardState: null,
      appends: [],
      sendNow: [],
      sendAfterSync: [],
      committedThrough: this.commitIndex,
      reads: [],
      admittedAt: null,
      logVerified: false,
      needsInstall: false,
      roleChanged: false,
    };
  }

  /**
   * Starts a step with empty effects. Uses new arrays, because the driver may hold the old ones.
   */
  begin(nowMs: number, wallMs: GroupMs): void {
    assert(nowMs >= this.nowMs, 'monotonic time does not go back');
    const effects = this.effects;
    effects.hardState = null;
    effects.roleChanged = false;
    effects.admittedAt = null;
    effects.logVerified = false;
    effects.needsInstall = false;
    effects.appends = [];
    effects.sendNow = [];
    effects.sendAfterSync = [];
    effects.reads = [];
    this.log.begin(effects.appends);
    const first = this.nowMs === -Infinity;
    this.nowMs = nowMs;
    this.wallMs = wallMs;
    if (first) this.#beginFirst();
  }

  /** Ends a step and asserts the invariants. */
  finish(): Effects {
    assert(this.commitIndex >= this.effects.committedThrough, 'the commit index never goes back');
    assert(this.commitIndex <= this.log.lastIndex, 'what is committed is in the log');
    assert(this.durableIndex <= this.log.lastIndex, 'what is durable is in the log');
    assert(this.log.lastTerm <= this.term, 'no entry is from a later term');
    assert(!this.lostDisk || this.role === 'follower', 'without its votes a replica only follows');
    assert(this.recovery === 0 || this.role !== 'leader', 'a leader has nothing to recover');
    assert(this.role !== 'leader' || this.isVoter, 'a leader is a voter of its group');
    assert((this.role === 'leader') === (this.leader !== null), 'leader state belongs to leaders');
    assert(
      (this.role === 'leader') === (this.leaderId === this.id),
      'a leader knows that it leads',
    );
    this.effects.committedThrough = this.commitIndex;
    if (this.effects.hardState !== null && this.#unsavedSteps++ === 0)
      this.#savingSinceMs = this.nowMs;
    return this.effects;
  }

  get isVoter(): boolean {
    return this.voters.includes(this.id);
  }

  /** The witness, also while it joins; null if the group has none. */
  get witness(): WitnessMember | null {
    return this.membership?.witness ?? null;
  }

  /**
   * The slave, or null if the group is not a pair. A slave that is becoming a voter counts until
   * that change is committed, because it can be promoted until it has the entry (R36).
   */
  get slave(): Member | null {
    if (this.#previousSlave === null || this.#slave !== null) return this.#slave;
    return this.membership!.index > this.commitIndex ? this.#previousSlave : null;
  }

  get isSlave(): boolean {
    return this.#slave?.id === this.id;
  }

  /** The last index that a leader may send. A master sends only what it has stored (R33). */
  get sendableIndex(): number {
    return this.slave === null ? this.log.lastIndex : this.durableIndex;
  }

  /**
   * Whether this replica may start an election: not as a learner or after a lost disk (R13, R22).
   */
  get mayCampaign(): boolean {
    return this.isVoter && !this.lostDisk && !this.isHeld;
  }

  /**
   * Whether term or vote are waiting for the disk. The election timer is then paused, and pre-votes
   * get no response: another election would only queue behind this save (R38).
   */
  get isSaving(): boolean {
    return this.#unsavedSteps > 0;
  }

  /**
   * Whether a committed entry removed this ID. An uncommitted removal can be truncated, and the
   * replica could even be the next leader.
   */
  isRemoved(id: NodeId): boolean {
    const { membership } = this;
    // A replica that replays the log from the start may see removals from before a restored backup,
    // whose group used the same IDs.
    if (membership === null || this.lostDisk) return false;
    const committed = membership.index <= this.commitIndex ? membership : membership.before;
    return committed?.removed.includes(id) ?? false;
  }

  /** Whether this term's leader was heard so recently that vote requests are ignored (R09). */
  get hasRecentLeaderContact(): boolean {
    if (this.role === 'leader') return true;
    return this.nowMs - this.leaderContactMs < this.config.minElectionTimeoutMs;
  }

  send(message: Message): void {
    // A sole voter becomes leader before its term is durable. After a crash it could lead the same
    // term again, with entries that differ from those a learner received. It therefore sends
    // nothing until its no-op is durable; the next heartbeat catches up.
    if (this.voters.length === 1 && this.durableIndex < (this.leader?.noopIndex ?? 0)) return;
    this.effects.sendNow.push(message);
  }

  /** Queues a message that reports disk state. It is sent once this step's writes are durable. */
  sendAfterSync(message: Message): void {
    assert(
      this.effects.hardState !== null || this.effects.appends.length > 0,
      'there is a sync to wait for',
    );
    this.effects.sendAfterSync.push(message);
  }

  /** Appends an entry. Truncating a conflicting tail also lowers `durableIndex`. */
  append(entry: Entry): void {
    if (entry.index <= this.log.lastIndex) {
      assert(entry.index > this.commitIndex, 'committed entries are never replaced');
      assert(this.role === 'follower', 'only followers replace entries');
      this.durableIndex = Math.min(this.durableIndex, entry.index - 1);
    }
    this.log.append(entry);
    const membership = membershipAfter(this.membership, entry);
    if (membership === this.membership) return;
    this.membership = membership;
    this.#updateMembers();
  }

  /** A membership takes effect when it is appended, and is reverted if it is truncated (R13). */
  #updateMembers(): void {
    this.members =
      namedMembers(this.membership) ??
      this.#initialVoters
        .map((id) => ({ id, voter: true, address: '' }))
        .sort((a, b) => a.id - b.id);
    this.voters = this.members.filter(({ voter }) => voter).map(({ id }) => id);
    const { witness } = this;
    assert(witness?.voter !== true || this.voters.length === 2, 'a witness serves two voters');
    this.electors = witness?.voter === true ? [...this.voters, witness.id] : this.voters;
    this.peers = this.members.map(({ id }) => id).filter((id) => id !== this.id);
    this.#slave = slaveOf(this.members);
    this.#previousSlave = slaveOf(this.membership?.before?.members);
    this.leader?.trackMembers(this.members, this.id, this.log.lastIndex, this.nowMs);
    this.leader?.trackWitness(witness, this.nowMs, this);
  }

  commitThrough(index: number): void {
    assert(index > this.commitIndex, 'a commit moves forward');
    assert(index <= this.log.lastIndex, 'only entries of the log are committed');
    this.commitIndex = index;
  }

  /**
   * Persists term and vote in this step even if unchanged: an earlier save may still be in flight.
   */
  persist(): void {
    this.effects.hardState = { term: this.term, votedFor: this.votedFor };
  }

  /** Handles the input 'saved'. After the last save, the election timer continues (R38). */
  saved(): void {
    assert(this.isSaving, 'only a started save ends');
    if (--this.#unsavedSteps > 0) return;
    const pausedMs = this.nowMs - Math.max(this.#savingSinceMs, this.#electionTimerSetMs);
    this.electionDeadlineMs += pausedMs;
    // The vote requests have just left, and the voters probably need as long for their saves.
    if (this.role === 'candidate')
      this.electionDeadlineMs += Math.min(pausedMs, BACKOFF_MAX * this.config.maxElectionTimeoutMs);
  }

  /** Moves to a higher term and clears the vote. */
  enterTerm(term: number): void {
    assert(term > this.term, 'terms only grow');
    this.term = term;
    this.votedFor = null;
    this.votes.clear();
    this.persist();
  }

  vote(candidate: NodeId): void {
    assert(this.votedFor === null || this.votedFor === candidate, 'one vote in a term');
    if (this.votedFor === null) this.#elections++;
    this.votedFor = candidate;
    this.persist();
  }

  /**
   * Becomes a follower of `leaderId` (null if unknown). `term` must not be below the current term.
   */
  becomeFollower(term: number, leaderId: NodeId | null): void {
    const before = this.role;
    if (term !== this.term) this.enterTerm(term);
    this.leader?.reads.refuseAll(this.effects.reads);
    if (before === 'leader') this.leaderContactMs = -Infinity;
    this.setRole('follower', leaderId);
    if (before === 'pre-candidate') {
      // The pre-vote used an outdated term and was rejected for that reason, so retry soon.
      this.#setElectionTimer(this.#drawRetryMs());
    } else if (before !== 'follower') {
      this.resetElectionTimer();
    }
  }

  /**
   * Whether acknowledged entries may be missing while the vote is intact; see recovery.ts (R23).
   */
  get logUnverified(): boolean {
    return this.recovery !== 0 && !this.lostDisk;
  }

  /** @param lostDisk whether the vote was lost too, so that this replica may only follow */
  startRecovery(lostDisk: boolean): void {
    this.lostDisk = lostDisk;
    this.recovery = this.#random.integer(1, 2 ** 32 - 1);
  }

  endRecovery(): void {
    this.recovery = 0;
    this.lostDisk = false;
    this.effects.logVerified = true;
  }

  /** Records a message from the leader of this term and resets the election timer. */
  heardLeader(leaderId: NodeId): void {
    assert(this.role !== 'leader', 'a term has one leader');
    assert(this.leaderId === null || this.leaderId === leaderId, 'a term has one leader only');
    if (this.role !== 'follower' || this.leaderId !== leaderId) this.setRole('follower', leaderId);
    this.leaderContactMs = this.nowMs;
    this.resetElectionTimer();
  }

  /**
   * Handles a broken leader connection by scheduling an almost immediate pre-vote (fast failover).
   */
  lostLeader(): void {
    this.leaderContactMs = -Infinity;
    this.setRole('follower', null);
    this.#fastElection = 'peer-lost';
    this.#fastElectionUntilMs = this.nowMs + this.config.preVoteRetryWindowMs;
    this.#setElectionTimer(this.#random.integer(0, this.config.maxPeerLostJitterMs));
  }

  setRole(role: Role, leaderId: NodeId | null): void {
    if (role !== 'leader') this.leader = null;
    this.partial = null;
    this.role = role;
    this.leaderId = leaderId;
    this.preVotes.clear();
    if (leaderId === null) return;
    this.knowsTime = true;
    this.isOutdated = false;
    this.votes.clear();
    this.#elections = 0;
    this.#fastElection = 'none';
  }

  /**
   * Picks the next randomized election timeout, from a short range during a fast election.
   * @param electionInFlight a vote was just requested or granted, so leave that election time to
   *   finish. The range doubles with each election that found no leader (R38).
   */
  resetElectionTimer(electionInFlight = false): void {
    this.#setElectionTimer(this.#drawTimeoutMs(electionInFlight));
  }

  #setElectionTimer(timeoutMs: number): void {
    this.#electionTimerSetMs = this.nowMs;
    this.electionDeadlineMs = this.nowMs + timeoutMs;
  }

  #drawTimeoutMs(electionInFlight: boolean): number {
    const config = this.config;
    const failed = electionInFlight ? Math.max(0, this.#elections - 1) : 0;
    if (this.#fastElection === 'none' || this.nowMs >= this.#fastElectionUntilMs) {
      return this.#draw(config.minElectionTimeoutMs, config.maxElectionTimeoutMs, failed);
    }
    if (this.#fastElection === 'peer-lost' && !electionInFlight) {
      return this.#drawRetryMs();
    }
    return this.#draw(config.minFirstElectionTimeoutMs, config.maxFirstElectionTimeoutMs, failed);
  }

  #draw(minMs: number, maxMs: number, failedElections: number): number {
    if (failedElections === 0) return this.#random.integer(minMs, maxMs);
    const backoff = Math.min(2 ** failedElections, BACKOFF_MAX);
    return this.#random.integer(minMs, minMs + (maxMs - minMs) * backoff);
  }

  #drawRetryMs(): number {
    return this.#random.integer(this.config.minPreVoteRetryMs, this.config.maxPreVoteRetryMs);
  }

  #beginFirst(): void {
    this.#fastElection = 'start';
    this.#fastElectionUntilMs = this.nowMs + this.config.startWindowMs;
    this.#setElectionTimer(0);
    if (this.peers.length > 0) this.resetElectionTimer();
  }
}
