/*
 * Connects the Raft core to the disk, the network, the clock and the state machine.
 *
 *   proposal-queue.ts    group commit: batches proposals into one entry and one fsync; backpressure
 *   disk-work.ts         starts writes, and holds responses until their fsync
 *   applier.ts           applies committed entries
 *   read-requests.ts     batches linearizable reads (ReadIndex)
 *   install-snapshot.ts  InstallSnapshot, for a replica that the log cannot catch up
 *   resignation.ts       a replica without state transfers leadership
 *   log-repair.ts        replaces damaged entries by the copies of other replicas
 *   early-acks.ts        asynchronous replication
 *   slave-acks.ts        a synchronous master's wait for its slave
 *   sole-flush.ts        with a witness and ASYNC_FLUSH, flushes a sole copy
 *   sole-watch.ts        with a witness, logs and counts the times with one copy
 *   group-clock.ts       group time, which is immune to wall clock jumps
 *
 * Invariants: the core runs one step at a time; a vote or an acknowledgment to a peer is sent only
 * after the writes it reports are durable; after a disk error nothing is sent (fail-stop, R25).
 *
 * The broker calls `propose`, `readIndex`, `transferLeadership` and `changeMembers`.
 */

import {
  assert,
  MqError,
  RingQueue,
  type CancelTimer,
  type Clock,
  schedulerOf,
  type GroupMs,
} from '@raftmq/base';
import { type ChangeRefusal } from '../core/changes.js';
import { raftCoreConfig } from '../core/config.js';
import { isPromotedSince } from '../core/epoch.js';
import { type PromotionRefusal } from '../core/pair.js';
import { RaftCore } from '../core/raft-core.js';
import {
  type AppendPart,
  type AppendRequest,
  type Effects,
  type HardState,
  type Input,
  type MemberChange,
  type Message,
  type NodeId,
  type PeerMessage,
} from '../core/types.js';
import { forceMembership, type ForcedMembership } from '../log/force-membership.js';
import {
  type LogStorage,
  type Proposal,
  type RejectReason,
  type RoleStatus,
  type Transport,
} from '../ports.js';
import { Applier } from './applier.js';
import { CommitWatch } from './commit-watch.js';
import { firstConflictIndex } from './conflict.js';
import { DiskWork } from './disk-work.js';
import { EarlyAcks } from './early-acks.js';
import { InstallSnapshot } from './install-snapshot.js';
import { type LeaderChange, LeaderHistory } from './leader-history.js';
import { LogRepair, type LogCopy } from './log-repair.js';
import { MemberWatch } from './member-watch.js';
import { countRejected, countRole, createRaftProbe, type RaftProbe } from './probe.js';
import { PROPOSAL_SIZE_BYTES_MAX, ProposalQueue } from './proposal-queue.js';
import { type RaftDriverOptions, type RaftStatus } from './raft-driver-options.js';
import { ReadRequests } from './read-requests.js';
import { Recovery } from './recovery.js';
import { nextVoter, Resignation, SlowDiskResignation } from './resignation.js';
import {
  isPairRole,
  raftDriverConfig,
  UNSYNCED_ENTRIES_MAX,
  type RaftDriverConfig,
} from './settings.js';
import { SlaveAcks, type SlaveOutcome } from './slave-acks.js';
import { SoleFlush } from './sole-flush.js';
import { SoleWatch } from './sole-watch.js';
import { Transfer } from './transfer.js';
import { WaitingEntries } from './waiting-entries.js';

/** Timers count whole milliseconds. */
const TIMER_MS_MIN = 1;
/** The event loop counts as blocked after this long, or after the leader lease if that is shorter. */
const MAX_STALL_MS = 900;

type State = 'new' | 'running' | 'stopping' | 'stopped' | 'dead';

/**
 * Runs one replica of one group. It passes messages, ticks and completed writes to the core, and
 * executes the effects in the required order. Protocol decisions belong to the core.
 *
 * The write path: `propose` queues a proposal. At the end of the event loop turn, if the disk is
 * free, the queue is sealed into one entry (group commit). The core replicates the entry, and
 * applying it settles all its proposals.
 *
 * Everything runs on one thread. While applying, the state machine may call only `propose` and
 * `status`.
 */
export class RaftDriver {
  /** Counters, for metrics; see {@link RaftProbe}. */
  readonly probe: RaftProbe = createRaftProbe();
  /** While set, the leader's entries and heartbeats are dropped. Only for a slave. */
  ignoresAppends = false;
  readonly #options: RaftDriverOptions;
  readonly #config: RaftDriverConfig;
  readonly #stallMs: number;
  readonly #log: LogStorage;
  readonly #clock: Clock<GroupMs>;
  readonly #transport: Transport;
  readonly #atTurnEnd: (run: () => void) => void;
  readonly #queue: ProposalQueue;
  readonly #waiting = new WaitingEntries();
  readonly #commits = new CommitWatch();
  readonly #early: EarlyAcks | null;
  readonly #slaveAcks: SlaveAcks;
  readonly #soleFlush: SoleFlush | undefined;
  readonly #soleWatch: SoleWatch;
  readonly #reads: ReadRequests;
  readonly #transfer = new Transfer();
  readonly #applier: Applier;
  readonly #history: LeaderHistory;
  readonly #disk: DiskWork;
  readonly #recovery: Recovery;
  readonly #members: MemberWatch;
  readonly #installSnapshot: InstallSnapshot | null;
  readonly #repair: LogRepair | null;
  readonly #resignation: Resignation;
  readonly #slowDisk: SlowDiskResignation;
  readonly #inputs = new RingQueue<Input>();

  #state: State = 'new';
  #core: RaftCore | null = null;
  #role: RoleStatus = { role: 'follower', term: 0, leaderId: null, writable: false };
  /** This replica's data belongs to a history that the group has left; see {@link #supersede}. */
  #isSuperseded = false;
  /** The writes of {@link recover}, which must end before the log is closed. */
  #storingRecovery: Promise<unknown> | null = null;
  #stepping = false;
  #committedThrough = 0;
  #turnEndScheduled = false;
  #applyScheduled = false;
  #startedAtMs = 0;
  #lastTurnAtMs = 0;
  /** When the timer for `#tick` fires; Infinity if none is set. */
  #loadedState: HardState | null = null;
  /** What the core was last told. */
  #acceptsOneCopy = true;
  #tickAtMs = Infinity;
  #cancelTick: CancelTimer = () => undefined;

  constructor(options: RaftDriverOptions) {
    const { log, clock, stateMachine, hardState } = options;
    const config = raftDriverConfig(options.config);
    const { minElectionTimeoutMs, leaseMs, maxPendingReads } = raftCoreConfig(options.config.core);
    const probe = this.probe;
    this.#options = options;
    this.#config = config;
    this.#stallMs = Math.min(leaseMs, MAX_STALL_MS);
    this.#log = log;
    this.#clock = clock;
    this.#transport = options.transport;
    this.#atTurnEnd = options.atTurnEnd ?? ((run) => void setImmediate(run));
    this.#queue = new ProposalQueue(config);
    this.#early = config.brokerRole === 'ASYNC' ? new EarlyAcks(options, config, probe) : null;
    this.#slaveAcks = new SlaveAcks(options, config, probe);
    this.#soleFlush =
      options.flush &&
      new SoleFlush({
        flush: options.flush,
        // An early acknowledgment does not wait for a flush.
        store: this.#early === null ? options.logVerification : undefined,
        isRunning: () => this.#running(),
        input: (input) => this.#input(input),
        failed: (error) => this.#fail(error),
      });
    this.#soleWatch = new SoleWatch(options.logger, probe);
    this.#history = new LeaderHistory(options);
    this.#reads = new ReadRequests(maxPendingReads, config.proposalTimeoutMs);
    const { applySliceBytes, applySliceMs } = config;
    const waiting = this.#waiting;
    this.#applier = new Applier({
      log,
      stateMachine,
      waiting,
      isRepairing: () => (this.#repair?.status ?? null) !== null,
      reachedLostEntry: () => this.#reachedLostEntry(),
      probe,
      clock,
      applySliceBytes,
      applySliceMs,
    });
    this.#recovery = new Recovery({
      replicaState: options.replicaState,
      logVerification: options.logVerification,
      onPossibleLoss: options.onPossibleLoss,
      logger: options.logger,
      probe,
      send: (messages) =>
        this.#guarded(() => this.#send(messages.filter(({ term }) => term === this.#core!.term))),
      failed: (error) => this.#fail(error),
    });
    this.#members = new MemberWatch(options);
    this.#installSnapshot = this.#openInstallSnapshot();
    this.#repair = this.#openLogRepair();
    this.#resignation = new Resignation(minElectionTimeoutMs, options.logger);
    if (this.#installSnapshot !== null && this.#applier.stateMissing)
      this.#resignation.reason = 'no usable state';
    this.#slowDisk = new SlowDiskResignation(minElectionTimeoutMs, options);
    this.#disk = new DiskWork({
      log,
      hardState,
      clock,
      probe,
      afterAppend: (appended) => this.#soleFlush?.afterAppend(appended) ?? appended,
      // Drop messages from an earlier term: the entries they report may have been truncated.
      send: (messages, term) => {
        if (term === this.#core!.term) this.#send(messages);
      },
      synced: (throughIndex, term) => this.#input({ kind: 'synced', throughIndex, term }),
      saved: () => this.#input({ kind: 'saved' }),
      appendEnded: () => this.#scheduleTurnEnd(),
      failed: (error) => this.#fail(error),
    });
  }

  /**
   * Loads term and vote, starts the transport and starts the election timer. Call once.
   * @throws MqError CONFIG_INVALID, or an error from the store or transport; the driver is then
   *   stopped
   */
  async start(): Promise<void> {
    assert(this.#state === 'new', 'a driver is started once');
    const { id, voters, random, config, replicaState, logVerification } = this.#options;
    const log = this.#log;
    this.#loadedState = await this.#options.hardState.load();
    const hardState = withLogTerm(this.#loadedState, log);
    if (this.#isStopped()) return;
    // Do not pass the applied index: after a power loss, the log may end before it until a leader
    // resends the entries.
    this.#core = new RaftCore({
      id,
      voters,
      config: raftCoreConfig(config.core),
      log,
      hardState,
      random,
      flushesLater: this.#soleFlush !== undefined,
      isHeld: this.#options.isHeld ?? false,
      participates: replicaState?.participates ?? true,
      logUnverified: logVerification?.logUnverified ?? false,
      lastLostEntry: logVerification?.lastLostEntry ?? null,
    });
    this.#options.time?.advanceTo(log.lastStoreTimestampMs);
    this.#startedAtMs = this.#lastTurnAtMs = this.#clock.monotonicMs();
    this.#state = 'running';
    this.#members.update(this.#core, false);
    this.#publishRole(this.#core);
    try {
      await this.#transport.start({
        term: () => this.#core!.term,
        received: (message) => this.#received(message),
        peerConnected: (peer) => {
          this.#input({ kind: 'peer-connected', peer });
          this.#repair?.wake();
        },
        peerLost: (peer) => this.#input({ kind: 'peer-lost', peer }),
        replicaState: (participates) => this.#input({ kind: 'replica-state', participates }),
      });
    } catch (error) {
      await this.stop();
      throw error;
    }
    this.#repair?.start();
    this.#tick();
  }

  /**
   * Stops immediately; for a graceful shutdown, transfer leadership first. Rejects unsealed
   * proposals with "stopped" and sealed ones with "unknown". Resolves when no write is in flight.
   */
  async stop(): Promise<void> {
    await this.#halt();
    if (this.#storingRecovery !== null) await this.#storingRecovery;
  }

  async #halt(): Promise<void> {
    if (this.#isStopped()) return;
    const dead = this.#state === 'dead';
    this.#state = 'stopping';
    this.#cancelTick();
    this.#disk.halt();
    this.#queue.rejectAll('stopped');
    countRejected(this.probe, 'unknown', this.#waiting.expire(Infinity));
    this.#reads.rejectAll();
    this.#slaveAcks.stop();
    this.#repair?.stop();
    this.#transfer.fail('this replica is stopping');
    await this.#installSnapshot?.stop();
    await this.#transport.stop();
    if (!dead) await this.#disk.idle();
    this.#state = 'stopped';
  }

  /**
   * Queues records for the log. The proposal is settled exactly once, possibly within this call.
   * Its records are written later, so their source data must not change until then.
   */
  propose(proposal: Proposal): void {
    assert(proposal.sizeBytes <= PROPOSAL_SIZE_BYTES_MAX, 'a proposal fits into one entry');
    assert(proposal.recordCount > 0, 'a proposal has records');
    const reason = this.#refusal() ?? (this.#queue.push(proposal) ? null : 'overloaded');
    if (reason === null) return this.#scheduleTurnEnd();
    countRejected(this.probe, reason, 1);
    proposal.rejected(reason);
  }

  /**
   * Lets a proposal that is neither sealed nor rejected take more records.
   * @returns true if the caller must now raise its `sizeBytes` and `recordCount` by these amounts;
   *   false if the records need a proposal of their own
   */
  extend(proposal: Proposal, moreBytes: number, moreRecords: number): boolean {
    // Without a quorum, each caller counts toward `maxPendingWithoutQuorum`.
    const isWritable = this.#running() && this.#role.writable;
    if (!isWritable || !this.#core!.leaseValid(this.#clock.monotonicMs())) return false;
    return this.#queue.extend(proposal, moreBytes, moreRecords);
  }

  /**
   * A linearizable read (ReadIndex, R10): confirms with a majority that this replica still leads.
   * @returns an index that is applied locally and covers everything committed before the call
   * @throws MqError HA_NOT_AVAILABLE if not the leader; TOO_MANY_REQUESTS; REQUEST_TIMEOUT if no
   *   majority responded in time
   */
  readIndex(): Promise<number> {
    if (!this.#running() || this.#role.role !== 'leader') {
      return Promise.reject(
        new MqError(
          'HA_NOT_AVAILABLE',
          'this replica is not the leader; send the request to the leader',
        ),
      );
    }
    const read = this.#reads.add();
    this.#scheduleTurnEnd();
    return read;
  }

  /**
   * Transfers leadership to `target`, or to the most up-to-date follower if null. Resolves when
   * this replica has stepped down.
   * @throws MqError PRECONDITION_FAILED if not the leader, or no target is eligible;
   *   HA_NOT_AVAILABLE if the transfer timed out and this replica still leads
   */
  transferLeadership(target: NodeId | null): Promise<void> {
    if (!this.#running() || this.#role.role !== 'leader') {
      return Promise.reject(
        new MqError(
          'PRECONDITION_FAILED',
          'this replica is not the leader; send the request to the leader',
        ),
      );
    }
    const done = this.#transfer.begin();
    this.#startTransfer(target);
    const targetName = target === null ? 'no other replica' : `replica ${target}`;
    const message = `${targetName} can take over now: see its state and recovery in "raftmq raft status"`;
    this.#expireTransfer(message, 'PRECONDITION_FAILED');
    return done;
  }

  /**
   * On a synchronous master, waits until the slave has stored every entry that is committed now
   * (R34). With a witness and `minInSyncReplicas` 2, reports entries that have one copy. Never rejects.
   * @returns null if there is nothing to wait for, as in every other group
   */
  awaitSlave(): Promise<SlaveOutcome> | null {
    if (this.#needsTwoCopies && this.#core!.hasSoleCommits) return Promise.resolve('unavailable');
    const outcome = this.#slaveAcks.wait(this.#core!);
    if (outcome !== null) this.#armTick(this.#clock.monotonicMs());
    return outcome;
  }

  /**
   * Makes this slave the master (R35). The promotion is durable once this replica is writable.
   * @param dryRun only checks
   * @returns why this replica cannot be promoted, or null
   */
  promote(dryRun = false): PromotionRefusal | null {
    if (!this.#takesPart() || (this.#stateIndex ?? Infinity) > this.#log.lastIndex)
      return 'incomplete';
    const refusal = this.#core!.promotionRefusal;
    if (refusal !== null || dryRun) return refusal;
    this.#installSnapshot?.cancel();
    this.#input({ kind: 'promote' });
    return null;
  }

  /**
   * Durably stops voting and counting until a leader admits this replica, so that it cannot help
   * the old members to a majority while another replica recovers the group (R42). Does nothing
   * while this replica has a leader.
   */
  async stopVoting(): Promise<void> {
    if (!this.#running() || this.#core!.hasLeader) return;
    this.#input({ kind: 'replica-state', participates: false });
    await this.#options.replicaState!.stopVoting();
  }

  /**
   * Stops this driver, and makes this replica the only voter (R42). The caller must then open the
   * data directory again. A crash leaves the old membership, or a replica that does not vote, or
   * the whole change.
   * @param lastIndex where the log must still end
   * @returns false if it does not, or this driver has stopped; nothing was changed then
   * @throws MqError DISK_FAILED; the process must stop (R25)
   */
  recover(forced: ForcedMembership, lastIndex: number): Promise<boolean> {
    if (this.#isStopped()) return Promise.resolve(false);
    const stored = this.#storeRecovery(forced, lastIndex);
    this.#storingRecovery = stored.catch(() => undefined);
    return stored;
  }

  async #storeRecovery(forced: ForcedMembership, lastIndex: number): Promise<boolean> {
    const { id, log, flush, replicaState, logVerification, onPossibleLoss } = this.#options;
    const voters = forced.members.filter(({ voter }) => voter);
    assert(voters.length === 1 && voters[0]!.id === id, 'a recovery has one voter');
    assert(forced.term > this.#core!.term, 'a recovery starts a new term');
    await this.#halt();
    if (log.lastIndex !== lastIndex || this.#installSnapshot?.isFinal === true) return false;
    if (forced.followsLoss) onPossibleLoss?.();
    await forceMembership(log, forced);
    await flush?.();
    if (logVerification?.logUnverified === true) await logVerification.markLogVerified();
    if (replicaState?.participates === false) await replicaState.admitted(log.lastIndex);
    return true;
  }

  /** Keeps this replica from leading, while its slave may have been promoted; false ends that. */
  hold(isHeld: boolean): void {
    this.#input({ kind: 'hold', isHeld: isHeld || this.#isSuperseded });
  }

  /** Asks the other replicas for copies of damaged entries now, instead of after a pause. */
  retryRepair(): void {
    this.#repair?.wake();
  }

  /** Repairs entries that have lost their headers with a copy that an operator has accepted (R39). */
  acceptCopy(copy: LogCopy): void {
    this.#repair?.acceptCopy(copy);
  }

  /** Call when tombstones have replaced the damaged entries of the log (R41). */
  lossAccepted(): void {
    this.#repair?.lossAccepted();
  }

  /** Whether sends must be refused, because they would get fewer copies than `minInSyncReplicas`. */
  get lacksReplicas(): boolean {
    return this.#needsTwoCopies && this.#core?.isSole === true;
  }

  get #needsTwoCopies(): boolean {
    return (this.#options.minInSyncReplicas?.() ?? this.#config.minInSyncReplicas) > 1;
  }

  /** Writes to the disk, which an idle replica otherwise does only in a failover. A failure is fatal. */
  probeDisk(): void {
    if (this.#running()) this.#disk.probe(this.#loadedState!);
  }

  /** 2 if sends fail while this replica leads and no other stores them; otherwise 1. */
  get copiesMin(): number {
    const core = this.#core;
    if (core === null) return 1;
    if (core.witness?.voter === true) return this.#needsTwoCopies ? 2 : 1;
    return this.#slaveAcks.modeOf(core) === 'sync' && !this.#slaveAcks.confirmsAlone(core) ? 2 : 1;
  }

  /** Whether {@link Proposal.storedByLeader} is called. */
  get acknowledgesEarly(): boolean {
    return this.#early !== null;
  }

  /** For how long a leader appends entries without a response from a majority. */
  get leaseMs(): number {
    return raftCoreConfig(this.#options.config.core).leaseMs;
  }

  /** Whether a proposal is queued, or is in the log without its outcome. */
  get hasProposals(): boolean {
    return this.#queue.size > 0 || this.#waiting.size > 0;
  }

  /**
   * For how long the group has committed nothing although it has no leader, or proposals wait; 0 if
   * neither is so. A follower sees only the proposals that have reached its log.
   */
  get commitStalledMs(): number {
    return this.#commits.stalledMs(this.#clock.monotonicMs());
  }

  /** Whether this leader is transferring leadership, during which it seals no proposal. */
  get isTransferring(): boolean {
    return (this.#core?.transferTarget ?? null) !== null;
  }

  /** The most recent leader changes, oldest first. */
  get leaderChanges(): readonly LeaderChange[] {
    return this.#history.changes;
  }

  /**
   * Starts a membership change (R13); {@link status} shows its progress. The change can be lost if
   * the leader is deposed.
   * @param addresses of the members whose address is not in the log
   * @returns why the change was rejected, or null if it started
   */
  changeMembers(
    change: MemberChange,
    addresses: ReadonlyMap<NodeId, string>,
  ): ChangeRefusal | null {
    // Tick first: the core measures responsiveness against the time of its last step.
    this.#input({ kind: 'tick' });
    if (!this.#running()) return 'not-ready';
    const refusal = this.#core!.refusalOf(change);
    if (refusal === null) this.#input({ kind: 'change-members', change, addresses });
    return refusal;
  }

  /** The role last reported to the state machine. */
  get role(): RoleStatus {
    return this.#role;
  }

  status(): RaftStatus {
    const { id } = this.#options;
    const core = this.#core;
    const members = core?.members ?? [];
    const witness = core?.witness ?? null;
    const { role, term, leaderId, writable } = this.#role;
    return {
      role,
      term,
      leaderId,
      writable,
      id,
      votedFor: core?.votedFor ?? null,
      hasLeader: this.#running() && core!.hasLeader,
      recovery: core?.recovery ?? 'none',
      firstIndex: this.#log.firstIndex,
      lastIndex: this.#log.lastIndex,
      durableIndex: core?.durableIndex ?? this.#log.lastIndex,
      commitIndex: core?.commitIndex ?? 0,
      leaderCommitIndex: core?.leaderCommitIndex ?? 0,
      appliedIndex: this.#applier.appliedIndex,
      stateIndex: this.#stateIndex,
      installedBytes: this.#installSnapshot?.receivedBytes ?? null,
      installObstacle: this.#installSnapshot?.obstacle ?? null,
      repair: this.#repair?.status ?? null,
      queuedProposals: this.#queue.size,
      queuedBytes: this.#queue.bytes,
      waitingEntries: this.#waiting.size,
      waitingReads: this.#reads.waiting,
      members,
      witness: witness && { ...witness, isConnected: this.#transport.isConnected(witness.id) },
      oneCopy: core?.oneCopy ?? 'no',
      slowFollower: core && (core.slowFollower ?? this.#slaveAcks.slowSlave(core)),
      slaveId: core?.slave?.id ?? null,
      isWithoutMaster: core !== null && this.#isWithoutMaster(core),
      confirmsAlone: core !== null && this.#slaveAcks.confirmsAlone(core),
      slaveMode: core === null ? null : this.#slaveAcks.modeOf(core),
      membersCommitted: core?.membersCommitted ?? false,
      peersConnected: members
        .map((member) => member.id)
        .filter((peer) => peer !== id && this.#transport.isConnected(peer)),
      peers: core?.progress ?? [],
    };
  }

  /** See `RaftStatus.stateIndex`. */
  get #stateIndex(): number | null {
    if (this.#applier.stateMissing || this.#installSnapshot?.isFinal === true) return null;
    return this.#options.stateMachine.tablesIndex ?? this.#applier.appliedIndex;
  }

  #isWithoutMaster(core: RaftCore): boolean {
    if (!core.isSlave || core.leaderId !== null || core.recovery === 'lost-disk') return false;
    // After a start, a running master needs a moment to connect.
    const waitedMs = this.#clock.monotonicMs() - this.#startedAtMs;
    const hasWaited = core.knowsTime || waitedMs >= core.config.minElectionTimeoutMs;
    return hasWaited && this.#applier.appliedIndex >= core.commitIndex;
  }

  #refusal(): RejectReason | null {
    if (!this.#takesPart()) return 'stopped';
    if (!this.#role.writable) return 'not-leader';
    if (this.#queue.size < this.#config.maxPendingWithoutQuorum) return null;
    return this.#core!.leaseValid(this.#clock.monotonicMs()) ? null : 'no-quorum';
  }

  #received(message: PeerMessage): void {
    this.probe.messagesReceived++;
    if (this.#isSuperseded || this.#isFromPromoted(message)) return this.#supersede(message);
    const isAppend = message.kind === 'append-request' || message.kind === 'append-part';
    if (isAppend && this.ignoresAppends) return;
    if (message.kind === 'state-request' || message.kind === 'state-block') {
      if (this.#takesPart()) this.#installSnapshot?.received(message);
    } else if (message.kind === 'repair-request' || message.kind === 'repair-response') {
      this.#guarded(() => this.#repair?.received(message));
    } else if (isAppend && this.#hasDiverged(message)) {
      this.#isSuperseded = true;
      this.hold(true);
      this.#options.onSuperseded!();
    } else if (isAppend || !this.#isFromLaterEpoch(message)) {
      this.#input({ kind: 'message', message });
    }
  }

  /** Only its leader brings a replica into a later epoch, so an excluded one never enters it (R42). */
  #isFromLaterEpoch({ term }: PeerMessage): boolean {
    return isPromotedSince(this.#core!.term, term) && this.#log.lastIndex > 0;
  }

  #isFromPromoted(message: PeerMessage): boolean {
    if (!this.#isFromLaterEpoch(message)) return false;
    const { slave, voters } = this.#core!;
    return slave !== null || (isPairRole(this.#config.brokerRole) && voters.length <= 1);
  }

  /**
   * Whether following this leader would discard entries that may have been acknowledged (R43): any
   * entry from before a recovery, or one that this replica knows to be committed.
   */
  #hasDiverged(request: AppendRequest | AppendPart): boolean {
    const log = this.#log;
    const { term, lastTerm, commitIndex } = this.#core!;
    if (request.term === lastTerm || request.term < term || !this.#takesPart()) return false;
    if (this.#options.onSuperseded === undefined) return false;
    const stateIndex = this.#stateIndex ?? 0;
    // The log cannot show whether the new leader has the entries that such a state reflects.
    if (stateIndex > log.lastIndex && this.#isFromLaterEpoch(request)) return true;
    const keptIndex = isPromotedSince(lastTerm, request.term)
      ? log.lastIndex
      : Math.max(commitIndex, this.#applier.appliedIndex);
    return firstConflictIndex(log, request) <= keptIndex;
  }

  /**
   * Stops taking part, without adopting the term (R35). Only a request of the new master proves
   * that the promotion is complete, so only that request may cost this replica its data.
   */
  #supersede(message: PeerMessage): void {
    if (!this.#running()) return;
    this.#isSuperseded = true;
    this.hold(true);
    if (message.kind === 'append-request' && this.#isFromPromoted(message))
      this.#options.onSuperseded?.();
  }

  #openInstallSnapshot(): InstallSnapshot | null {
    const { id, clock, logger, random, transport, config, installSnapshot: parts } = this.#options;
    if (parts === undefined) return null;
    const { minElectionTimeoutMs, minInflightBytes } = raftCoreConfig(config.core);
    return new InstallSnapshot({
      id,
      clock,
      logger,
      // The label seeds the generator: changing it changes every recorded simulator seed.
      random: random.fork('installation'),
      parts,
      stateMissing: () => this.#applier.stateMissing,
      term: () => this.#core!.term,
      send: (message) => transport.send(message),
      retryMs: minElectionTimeoutMs,
      pieceBytesMin: minInflightBytes,
      failed: (error) => this.#fail(error),
    });
  }

  /** Only a snapshot has the effects of an entry that was lost after a replica applied it (R41). */
  #reachedLostEntry(): void {
    const index = this.#applier.appliedIndex + 1;
    if (this.#installSnapshot === null || this.#core!.members.length === 1)
      throw new MqError(
        'LOG_CORRUPTED',
        `the state cannot be rebuilt from the log: entry ${index} is lost, and this broker group has ` +
          'no other replica to send a snapshot. Copy its messages with "raftmq restore topic --from-archive", or restore a backup.',
      );
    this.#options.logger.warn({ index }, 'a lost log entry must be replaced by a snapshot');
    this.#resignation.reason = 'no usable state';
  }

  #openLogRepair(): LogRepair | null {
    const { clock, logger, transport, config, logRepair: parts } = this.#options;
    if (parts === undefined) return null;
    const { minElectionTimeoutMs, minInflightBytes } = raftCoreConfig(config.core);
    return new LogRepair({
      parts,
      core: () => this.#core!,
      appliedIndex: () => this.#applier.appliedIndex,
      mayDiscardLog: async (source) =>
        this.#options.installSnapshot?.inbox.mayDiscardLog?.(source) ?? true,
      transport,
      clock,
      logger,
      timeoutMs: minElectionTimeoutMs,
      partBytes: minInflightBytes,
      repaired: () => {
        this.#applier.repaired();
        this.#input({ kind: 'log-repaired' });
      },
      failed: (error) => this.#fail(error),
    });
  }

  /** The entry point to the core. Inputs that arise during a step are queued and run after it. */
  #input(input: Input, nowMs = this.#clock.monotonicMs()): void {
    if (!this.#takesPart()) return;
    if (this.#stepping) return this.#inputs.push(input);
    this.#stepping = true;
    // Replication must not use up the time of the class of work that ran before it.
    schedulerOf(this.#clock).leave();
    try {
      this.#noticeStall(nowMs);
      this.#step(input, nowMs);
      for (let next = this.#inputs.shift(); next !== undefined; next = this.#inputs.shift()) {
        if (!this.#running()) break;
        this.#step(next, this.#clock.monotonicMs());
      }
    } catch (error) {
      this.#fail(error);
    } finally {
      this.#stepping = false;
    }
    this.#armTick(nowMs);
  }

  #running(): boolean {
    return this.#state === 'running';
  }

  #isStopped(): boolean {
    return this.#state === 'stopping' || this.#state === 'stopped';
  }

  /** Whether the core runs. While it must not, the replica only repairs its log and those of peers. */
  #takesPart(): boolean {
    return this.#running() && this.#repair?.isBlocking !== true;
  }

  /** The lease may have expired while the event loop was blocked, so tick the core first (R31). */
  #noticeStall(nowMs: number): void {
    const gapMs = nowMs - this.#lastTurnAtMs;
    this.#lastTurnAtMs = nowMs;
    if (gapMs <= this.#stallMs) return;
    this.probe.stalls++;
    this.#history.stalled(nowMs);
    this.probe.stallMaxMs = Math.max(this.probe.stallMaxMs, gapMs);
    this.#options.logger.warn({ gapMs: Math.round(gapMs) }, 'event loop blocked');
    this.#step({ kind: 'tick' }, nowMs);
  }

  #step(input: Input, nowMs: number): void {
    const core = this.#core!;
    if (input.kind === 'message') this.#adoptGroupTime(core, input.message);
    const effects: Effects = core.step(input, nowMs, this.#clock.wallMs());
    this.#history.stepped(input, core, nowMs);
    this.#committedThrough = effects.committedThrough;
    const { appends, sendNow, reads } = effects;
    if (appends.length > 0) this.#checkApplied(appends[0]!.index, core.role === 'leader');
    if (appends.length > 0) this.#applier.appended(appends[0]!);
    this.#recovery.stepped(effects, core);
    if (effects.roleChanged) this.#publishRole(core);
    this.#disk.execute(effects, core.term);
    this.#members.update(core, effects.roleChanged);
    if (sendNow.length > 0) this.#send(sendNow);
    for (const result of reads) this.#reads.responded(result);
    this.#apply();
    this.#early?.stepped(core);
    this.#slaveAcks.stepped(core, nowMs);
    this.#soleFlush?.stepped(core);
    this.#soleWatch.stepped(core);
    this.#commits.stepped(core, this.#queue.size > 0, nowMs);
    this.#installSnapshot?.stepped(core, effects);
    if (reads.length > 0) this.#reads.applied(this.#applier.appliedIndex);
  }

  /**
   * Adopts group time from the leader or, on a candidate that has not heard one, from voters (R29).
   */
  #adoptGroupTime(core: RaftCore, message: Message): void {
    let known: boolean;
    if (message.kind === 'vote-response') known = core.knowsTime;
    else if (message.kind === 'append-request' || message.kind === 'append-part')
      known = message.term < core.term;
    else return;
    if (known || message.wallMs === 0) return;
    this.#options.time?.observe(
      message.wallMs,
      message.kind === 'vote-response' ? 0 : message.term,
    );
  }

  /**
   * Applied entries are committed and are never replaced, unless a majority lost acknowledged
   * entries in a power loss with ASYNC_FLUSH. The local state then derives from a log that no
   * longer exists. A follower whose log ends before the applied index may receive the same entries
   * again; a leader must not append there.
   */
  #checkApplied(index: number, leads: boolean): void {
    const { tablesIndex = 0 } = this.#options.stateMachine;
    const appliedIndex = Math.max(this.#applier.appliedIndex, leads ? tablesIndex : 0);
    if (index > appliedIndex || (!leads && index > this.#log.lastIndex)) return;
    throw new MqError(
      'LOG_CORRUPTED',
      `entry ${index} is being overwritten, but this replica has already applied entries ` +
        `through ${appliedIndex}: a majority lost acknowledged entries. Remove the state ` +
        'directory of this replica to rebuild it from the log or from a snapshot of the ' +
        'leader.',
    );
  }

  #send(messages: readonly Message[]): void {
    // A response that waited for a sync may acknowledge entries that the repair has discarded.
    if (this.#repair?.isBlocking === true) return;
    for (const message of messages) {
      if (this.#recovery.holds(message)) continue;
      this.#transport.send(message);
      this.probe.messagesSent++;
    }
  }

  #apply(): void {
    if (this.#applyScheduled || this.#applier.appliedIndex >= this.#committedThrough) return;
    const done = this.#applier.run(this.#committedThrough);
    this.#reads.applied(this.#applier.appliedIndex);
    if (!this.#role.writable) this.#publishRole(this.#core!);
    if (!done) {
      this.#applyScheduled = true;
      this.#atTurnEnd(() => {
        this.#applyScheduled = false;
        this.#guarded(() => this.#apply());
      });
    }
    this.#scheduleTurnEnd();
  }

  /** Runs work outside `#input`. An exception is fatal to the driver. */
  #guarded(work: () => void): void {
    if (!this.#running()) return;
    try {
      work();
    } catch (error) {
      this.#fail(error);
    }
  }

  #scheduleTurnEnd(): void {
    if (this.#turnEndScheduled || !this.#takesPart()) return;
    if (this.#queue.size === 0 && !this.#reads.gathering) return;
    this.#turnEndScheduled = true;
    this.#atTurnEnd(this.#turnEnd);
  }

  readonly #turnEnd = (): void => {
    this.#turnEndScheduled = false;
    const nowMs = this.#clock.monotonicMs();
    const readId = this.#reads.startRound(nowMs);
    if (readId !== null) this.#input({ kind: 'read', id: readId }, nowMs);
    if (!this.#takesPart()) return;
    this.#guarded(() => {
      this.#noticeStall(nowMs);
      while (this.#running() && this.#maySeal(nowMs))
        if (!this.#seal(nowMs)) return this.#scheduleTurnEnd();
    });
    this.#armTick(nowMs);
  };

  /** The target catches up before it takes over, so it gets what `beforeTransfer` proposes. */
  #startTransfer(target: NodeId | null): void {
    this.#guarded(() => {
      const nowMs = this.#clock.monotonicMs();
      if (this.#options.beforeTransfer?.() === true)
        while (this.#running() && this.#maySeal(nowMs, true)) this.#seal(nowMs);
    });
    this.#input({ kind: 'transfer', target });
  }

  /**
   * Checks the lease at the time that the step will use, so nothing is sealed without a quorum.
   * @param isUrgent whether the proposals must not wait for others to share their entry
   */
  #maySeal(nowMs: number, isUrgent = false): boolean {
    const core = this.#core!;
    return (
      this.#queue.size > 0 &&
      this.#role.writable &&
      core.canPropose &&
      this.#disk.appendsInFlight <
        (isUrgent || this.#queue.fillsEntry
          ? UNSYNCED_ENTRIES_MAX
          : this.#config.maxUnsyncedEntries) &&
      this.#tailHasCapacity() &&
      core.leaseValid(nowMs)
    );
  }

  #tailHasCapacity(): boolean {
    const { maxUncommittedBytes, maxUncommittedEntries } = this.#config;
    const { appliedIndex, appliedEndPosition } = this.#applier;
    return (
      this.#log.endPosition - appliedEndPosition < maxUncommittedBytes &&
      this.#log.lastIndex - appliedIndex < maxUncommittedEntries
    );
  }

  /** @returns false if a large proposal needs another turn */
  #seal(nowMs: number): boolean {
    const log = this.#log;
    const next = {
      index: log.lastIndex + 1,
      term: this.#core!.term,
      position: log.endPosition,
      storeTimestampMs: Math.max(log.lastStoreTimestampMs, this.#clock.wallMs()),
    };
    const context = this.#queue.stage(next, this.#clock, this.#config.applySliceMs);
    if (context === null) return false;
    const { entry, proposals } = this.#queue.seal(context);
    this.#waiting.add(entry, proposals, nowMs);
    this.#early?.sealed(entry, proposals, nowMs);
    const probe = this.probe;
    probe.sealedEntries++;
    probe.sealedBytes += entry.frame.length;
    probe.sealedRecords += entry.recordCount;
    probe.sealedProposals += proposals.length;
    if (entry.recordCount > probe.maxBatchRecords) probe.maxBatchRecords = entry.recordCount;
    this.#input({ kind: 'propose', entry }, nowMs);
    return true;
  }

  /** Notifies the state machine when role, term, leader or writability changed. */
  #publishRole(core: RaftCore): void {
    const before = this.#role;
    const { role, term, leaderId, noopIndex } = core;
    const writable = noopIndex !== null && this.#applier.appliedIndex >= noopIndex;
    if (
      role === before.role &&
      term === before.term &&
      leaderId === before.leaderId &&
      writable === before.writable
    ) {
      return;
    }
    const now: RoleStatus = { role, term, leaderId, writable };
    this.#role = now;
    countRole(this.probe, before, now);
    if (role === 'leader') this.#options.time?.advanceTo(this.#log.lastStoreTimestampMs);
    if (role !== before.role) this.#recovery.roleChanged(core);
    this.#options.logger.info({ ...now }, 'role changed');
    if (before.role === 'leader' && (role !== 'leader' || term !== before.term)) {
      // An unchanged term means that check quorum failed (R30). The queued proposals were not
      // sealed, so they cannot commit.
      const reason = term === before.term ? 'no-quorum' : 'not-leader';
      countRejected(this.probe, reason, this.#queue.rejectAll(reason));
      this.#transfer.succeed();
    }
    this.#options.stateMachine.roleChanged(now);
  }

  /**
   * Sets the timer for the core's next deadline or the next timeout check. An earlier timer is
   * kept, because a spurious tick costs less than resetting the timer on every step.
   */
  #armTick(nowMs: number): void {
    if (!this.#takesPart()) return;
    const waits =
      this.#waiting.size > 0 ||
      this.#queue.size > 0 ||
      this.#reads.waiting > 0 ||
      this.#slaveAcks.isWaiting ||
      this.#transfer.waiting;
    // Wake often enough that an idle event loop is not mistaken for a blocked one.
    const checkAtMs = nowMs + (waits ? this.#config.tickMs : this.#stallMs / 2);
    const dueMs = Math.min(checkAtMs, this.#core!.deadlineMs);
    if (dueMs >= this.#tickAtMs) return;
    this.#cancelTick();
    this.#tickAtMs = dueMs;
    const delayMs = Math.max(TIMER_MS_MIN, Math.ceil(dueMs - nowMs));
    this.#cancelTick = this.#clock.setTimer(delayMs, this.#tick);
  }

  readonly #tick = (): void => {
    this.#tickAtMs = Infinity;
    if (this.#acceptsOneCopy === this.#needsTwoCopies) {
      this.#acceptsOneCopy = !this.#acceptsOneCopy;
      this.#input({ kind: 'accept-one-copy', acceptsOneCopy: this.#acceptsOneCopy });
    }
    this.#input({ kind: 'tick' });
    const nowMs = this.#clock.monotonicMs();
    const successor = this.#repair?.successor ?? null;
    if (this.#resignation.reason !== 'no usable state')
      this.#resignation.reason =
        successor === null ? null : 'damaged entries that others have deleted';
    if (this.#running() && this.#resignation.isDue(this.#core!, nowMs)) {
      // Other replicas may lack a state too, so each gets its turn (R41).
      const lacksState = this.#resignation.reason === 'no usable state';
      this.#startTransfer(lacksState ? nextVoter(this.#core!) : successor);
    }
    if (this.#running() && this.#slowDisk.isDue(this.#core!.storeLagMs, nowMs)) {
      this.probe.slowDiskTransfers++;
      this.#startTransfer(null);
    }
    this.#guarded(() => this.#expire(nowMs));
    this.#scheduleTurnEnd();
    this.#armTick(nowMs);
  };

  #expire(nowMs: number): void {
    countRejected(this.probe, 'overloaded', this.#queue.expire(nowMs));
    const sealedBeforeMs = nowMs - this.#config.proposalTimeoutMs;
    countRejected(this.probe, 'unknown', this.#waiting.expire(sealedBeforeMs));
    this.#reads.expire(nowMs);
    this.#expireTransfer(
      'leadership transfer timed out: the target did not take over in time',
      'HA_NOT_AVAILABLE',
    );
  }

  #expireTransfer(message: string, code: 'HA_NOT_AVAILABLE' | 'PRECONDITION_FAILED'): void {
    if (this.#role.role === 'leader' && this.#core!.transferTarget === null) {
      this.#transfer.fail(message, code);
    }
  }

  /** Stops immediately, without responding to peers or proposers (fail-stop, R25). */
  #fail(error: unknown): void {
    if (!this.#running()) return;
    this.#state = 'dead';
    this.#cancelTick();
    this.#disk.halt();
    this.#repair?.stop();
    this.#inputs.clear();
    this.#options.onFatal(error);
  }
}

/**
 * If the log has a higher term than the hard state, the entry reached the disk and the hard state
 * did not. No vote of that term can have been sent, so starting in it without a vote is safe.
 */
function withLogTerm(saved: HardState, log: LogStorage): HardState {
  const lastTerm = log.termAt(log.lastIndex);
  return lastTerm > saved.term ? { term: lastTerm, votedFor: null } : saved;
}
