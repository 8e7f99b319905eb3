import { errorText, silentLogger, type Disk, type Prng } from '@raftmq/base';
import {
  FailoverCheck,
  GroupRecovery,
  HANGING_MS,
  MemberReports,
  replicaReport,
  RetentionGuard,
} from '@raftmq/broker/internal';
import {
  type CommitLog,
  InstallInbox,
  markSuperseded,
  SavedStateSource,
  setAsideSuperseded,
} from '@raftmq/broker-store';
import {
  BootManifest,
  canRecoverLog,
  GroupClock,
  FileHardStateStore,
  namedMembers,
  type PeerRegistry,
  RaftDriver,
  slaveOf,
  type Entry,
  type Membership,
  type NodeId,
  type RoleStatus,
} from '@raftmq/raft';
import { type Application, type ApplicationHost } from './application.js';
import { SimClock, type ClockSkew } from '../clock.js';
import { SimDisk, type DiskCopy, type DiskError } from '../disk.js';
import { DurableView } from './durable-view.js';
import { type SimProcess } from '../event-heap.js';
import { type CommittedHistory, type Invariant, type WatchedNode } from './invariants.js';
import { LogChain } from './log-chain.js';
import { type SimNetwork } from '../network.js';
import {
  EarlyAckHardStateStore,
  EarlyAckLog,
  withoutLinkWindow,
  type Mutation,
} from './mutations.js';
import { PowerLossTracker } from './power-loss-tracker.js';
import { damagesLogs, type Scenario } from './scenario.js';
import { NodeConfig } from './node-config.js';
import { WatchedLog } from './watched-log.js';
import { WatchedMachine } from './watched-machine.js';
import { type World } from '../world.js';

/** As `maxReadyLagEntries`, for the few entries of a simulation. */
const LAG_ENTRIES_MAX = 20;
const IDLE: RoleStatus = { role: 'follower', term: 0, leaderId: null, writable: false };

/** How much of its log a node verifies at a time, in scenarios that damage logs. */
export const SCRUB_BYTES = 16 * 1024;

/** What all nodes of a run share. */
interface NodeContext {
  readonly world: World;
  readonly network: SimNetwork;
  readonly scenario: Scenario;
  readonly mutation: Mutation | null;
  readonly committed: CommittedHistory;
  readonly invariants: () => readonly Invariant[];
  /** An entry was applied for the first time anywhere, with one result per record. */
  readonly onCommitted: (entry: Entry, results: readonly unknown[]) => void;
  /** Whether to compute a state digest after this index. The same on all nodes. */
  readonly digestAt: (index: number) => boolean;
  /** A node became leader. */
  readonly onElected: (node: SimNode) => void;
  /** Whether the machine may lose acknowledged, unsynced writes (ASYNC_FLUSH). */
  readonly mayLoseWrites: () => boolean;
  /** A process exited; its pending calls will get no response. */
  readonly onDeath: (node: SimNode) => void;
  /** See `RaftDriverOptions.onSuperseded`. Not called where a node sets its data aside itself. */
  readonly onSuperseded: (node: SimNode) => void;
  /** The chain checksum of a deleted entry. Default: that of the committed entry at its index. */
  readonly checksumOf?: (index: number, term: number) => number;
  /** See `GroupRecoveryOptions.listing`. Default: there is no NameServer. */
  readonly listing?: () => { term: number; nodeIds: NodeId[] } | null;
  /** See `GroupRecoveryOptions.reserveTerm`. Default: there is no NameServer. */
  readonly reserveTerm?: (term: number) => number | null;
}

/** One simulated machine: a disk, and at most one process that runs the production code. */
export class SimNode<A extends Application = Application> implements WatchedNode {
  readonly id: NodeId;
  readonly disk: SimDisk;
  readonly durable: DurableView;
  readonly chain = new LogChain();
  readonly skew: ClockSkew;
  readonly nodeConfig: NodeConfig;
  role: RoleStatus = IDLE;
  readonly #shared: NodeContext;
  readonly #random: Prng;
  readonly #diskErrors: Prng;
  readonly #host: ApplicationHost<A>;
  readonly #directory: string;
  #simProcess: SimProcess | null = null;
  #driver: RaftDriver | null = null;
  #recovery: GroupRecovery | null = null;
  #failover: FailoverCheck | null = null;
  #log: CommitLog | null = null;
  #application: A | null = null;
  #cutoffMs: ((maxAgeMs: number) => number) | null = null;
  #firstLogIndex = 1;
  #manifest: BootManifest | null = null;
  #peerRegistry: PeerRegistry | null = null;
  #takesPart = false;
  readonly #power = new PowerLossTracker();
  #diskErrorPlanned = false;
  #stopping = false;
  /** Events that the last pause has postponed run then, also after {@link keepUp}. */
  lastPauseEndMs = -Infinity;
  #keepUp = false;
  #source: SavedStateSource | null = null;
  /** The process is stopping in order to restart from an installed snapshot. */
  #isRestarting = false;
  #installs = 0;
  /** As of the end of the last process. */
  #hadState = true;
  hasFollowed = false;
  /** The last log that a clean stop has begun to close. It can no longer be read. */
  closedLog: CommitLog | null = null;
  /** Its slave was promoted, and it still has the data of the lost history. */
  isReplaced = false;
  /** The first entry that is intact on disk, but that a restart would truncate with a damaged batch. */
  #atRiskFromIndex = Infinity;
  #isRejoining = false;
  /**
   * In scenarios that damage logs: see `CommittedHistory.appended`. The checks
   * read these entries, so that only the code under test finds the damage.
   */
  readonly #appended: Map<string, Entry> | null;
  /** The entries of the log, in such scenarios. */
  #held: Entry[] = [];
  #damagedThroughIndex = 0;

  constructor(id: NodeId, shared: NodeContext, host: ApplicationHost<A>, random: Prng) {
    const { world, scenario } = shared;
    this.id = id;
    this.nodeConfig = new NodeConfig(id, scenario, shared.mutation);
    this.#shared = shared;
    this.#appended = damagesLogs(scenario) ? shared.committed.appended : null;
    this.#host = host;
    this.#random = random;
    this.#diskErrors = random.fork('disk errors');
    this.#directory = `/n${id}`;
    this.disk = new SimDisk(world, random.fork('disk'), scenario.disk);
    this.durable = new DurableView(
      this.disk,
      `${this.#directory}/commitlog`,
      `${this.#directory}/raft`,
      scenario.flushDiskType,
    );
    this.disk.onError = (simProcess, label, error) => {
      if (label.includes('/archive')) return;
      // The previous local snapshot stays, and the write starts again with a new file.
      if (/\/install(\/snapshot|$)/.test(label)) return;
      if (label.includes('/install/incoming') && 'code' in error && error.code === 'ENOSPC') {
        // Outside the archive, this is the only disk error that a process may survive.
        this.#diskErrorPlanned = false;
        return;
      }
      // A process that kept running could acknowledge data that is not on its disk.
      world.schedule(scenario.core.minElectionTimeoutMs!, simProcess, 'alive', () => {
        world.violate('stops-on-disk-error', `n${id} keeps running after a disk error`);
      });
    };
    const { wallSkewMaxMs } = scenario;
    this.skew = {
      rate: 0.99 + random.next() * 0.02,
      wallOffsetMs: random.integer(-wallSkewMaxMs, wallSkewMaxMs),
    };
  }

  /** The process that runs, null when none does. */
  get simProcess(): SimProcess | null {
    return this.#simProcess;
  }

  /** The driver once the process has started up. */
  get driver(): RaftDriver | null {
    return this.#driver;
  }

  /** What responds to `raftmq raft recover`; null unless the node is {@link serving}. */
  get recovery(): GroupRecovery | null {
    return this.serving ? this.#recovery : null;
  }

  /** That of the last process. */
  get failover(): FailoverCheck | null {
    return this.#failover;
  }

  /** What runs on the driver, null while there is none. */
  get application(): A | null {
    return this.#application;
  }

  /** The log of the process that runs. */
  get log(): CommitLog | null {
    return this.#log;
  }

  get membership(): Membership | null {
    return this.#log?.membership ?? null;
  }

  /** First log index of the process that ran last; 1 while nothing was compacted. */
  get firstLogIndex(): number {
    return this.#firstLogIndex;
  }

  /** Whether the node has a state from which its log continues. */
  get hasState(): boolean {
    const log = this.#log;
    const application = this.#application;
    if (log === null || application === null) return this.#hadState;
    return application.appliedIndex + 1 >= log.firstIndex;
  }

  /** Whether it also has the log through that state, which a snapshot install copies last. */
  get canServe(): boolean {
    return this.hasState && (this.#application?.appliedIndex ?? 0) <= this.chain.lastIndex;
  }

  /** See {@link ApplicationHost.rebuildsState}. */
  get rebuildsState(): boolean {
    return this.#host.rebuildsState ?? false;
  }

  /** See {@link ApplicationHost.allowDiskLoss}. */
  allowDiskLoss(): boolean {
    return this.#host.allowDiskLoss?.() ?? true;
  }

  /** See {@link ApplicationHost.allowLogLoss}. */
  allowLogLoss(entries: readonly Entry[], isReplicated: (entry: Entry) => boolean): boolean {
    return this.#host.allowLogLoss?.(entries, isReplicated) ?? entries.every(isReplicated);
  }

  /** Whether its log has an intact copy of an entry of the current history. */
  holds(entry: Entry): boolean {
    const { durable } = this;
    const isDropped = entry.index < (this.#log?.firstIndex ?? 0) || durable.isRemoving(entry);
    if (this.isReplaced || isDropped) return false;
    return durable.holds(entry) && durable.holds(entry, true);
  }

  /** Whether that copy also survives a restart, so that a fault can rely on it. */
  keeps(entry: Entry): boolean {
    return entry.index < this.#atRiskFromIndex && this.holds(entry);
  }

  /** Damage in the last batch makes the next start truncate the log at this entry. */
  mayTruncateFrom(index: number): void {
    this.#atRiskFromIndex = Math.min(this.#atRiskFromIndex, index);
  }

  /** Serves the snapshots of the process that runs. */
  get stateSource(): SavedStateSource | null {
    return this.#source;
  }

  /** Whether the network has a connection to the peer. */
  reaches(peer: NodeId): boolean {
    return this.#shared.network.carries(this.id, peer);
  }

  /** The number of snapshot installs. */
  get installs(): number {
    return this.#installs;
  }

  isPast(index: number): boolean {
    return index < (this.#log?.firstIndex ?? this.#firstLogIndex);
  }

  /** Entries up to this index survive a power loss. */
  get durableIndex(): number {
    const log = this.#log!;
    const driver = this.#driver!;
    const written = driver.status().durableIndex;
    if (!this.#acknowledgesUnsynced || log.durablePosition >= log.endPosition) return written;
    return Math.min(written, log.indexAt(log.durablePosition) - 1);
  }

  /** See {@link PowerLossTracker.hasLostEntries}. */
  get hasLostEntries(): boolean {
    return this.#power.hasLostEntries(this.chain, this.#shared.committed);
  }

  mayHaveLost(index: number): boolean {
    return this.#power.mayHaveLost(index) || this.mayBeDamaged(index);
  }

  mayBeDamaged(index: number): boolean {
    return index <= this.#damagedThroughIndex;
  }

  damagedThrough(index: number): void {
    this.#damagedThroughIndex = Math.max(this.#damagedThroughIndex, index);
  }

  /** The entries that the log should have. Only for scenarios that damage logs. */
  heldEntries(): readonly Entry[] {
    return this.#held.filter(({ index }) => !this.isPast(index));
  }

  get #acknowledgesUnsynced(): boolean {
    return this.#shared.scenario.flushDiskType === 'ASYNC_FLUSH';
  }

  /** Running, and not shutting down. */
  get serving(): boolean {
    return this.#driver !== null && !this.#stopping;
  }

  read(fromIndex: number, throughIndex: number): readonly Entry[] {
    const log = this.#log!;
    const entries: Entry[] = [];
    if (this.#appended !== null) {
      for (let index = Math.max(fromIndex, log.firstIndex); index <= throughIndex; index++)
        entries.push(this.#appended.get(`${index}/${log.termAt(index)}`)!);
      return entries;
    }
    for (let index = Math.max(fromIndex, log.firstIndex); index <= throughIndex;) {
      entries.push(...log.read(index, throughIndex, 1024 * 1024));
      index = entries[entries.length - 1]!.index + 1;
    }
    return entries;
  }

  /** Whether the node votes and counts toward quorums. While it is down, the last known value. */
  get takesPart(): boolean {
    if (!this.nodeConfig.needsPeerRegistry) return true;
    return (
      this.nodeConfig.isReplicaStateSaved && (this.#peerRegistry?.participates ?? this.#takesPart)
    );
  }

  get invariants(): readonly Invariant[] {
    return this.isReplaced ? [] : this.#shared.invariants();
  }

  /** Starts a process, unless one is running. Startup takes some virtual time. */
  boot(): void {
    if (this.#simProcess !== null || this.nodeConfig.isEmpty) return;
    const simProcess: SimProcess = { node: this.id, alive: true, pausedUntilMs: 0 };
    this.#simProcess = simProcess;
    this.#stopping = false;
    this.#shared.world.note(this.id, 'boot');
    this.#start(simProcess).catch((error: unknown) => {
      if (simProcess.alive) this.#failed('restart', error);
    });
  }

  /** From now on the process runs, and is started again should it end. */
  keepUp(): void {
    this.#keepUp = true;
    if (this.#simProcess !== null) this.#simProcess.pausedUntilMs = 0;
    this.boot();
  }

  /** kill -9: the page cache stays. */
  kill(): void {
    this.#die('kill', true);
  }

  /** The machine loses power; see {@link Scenario.logUnverified}. */
  powerLoss(): void {
    if (this.#acknowledgesUnsynced) {
      if (!this.#shared.mayLoseWrites()) return this.kill();
      this.#power.cut(this.chain);
    }
    if (this.#simProcess !== null) this.#die('power loss', false);
    this.disk.powerLoss();
    this.#host.powerLoss();
  }

  /** SIGSTOP for a while. */
  pause(lengthMs: number): void {
    if (this.#simProcess === null) return;
    this.#shared.world.note(this.id, `pause ${lengthMs.toFixed(0)} ms`);
    this.#simProcess.pausedUntilMs = Math.max(
      this.#simProcess.pausedUntilMs,
      this.#shared.world.nowMs + lengthMs,
    );
    this.lastPauseEndMs = this.#simProcess.pausedUntilMs;
  }

  /** SIGTERM: stops serving, stops the driver, closes the state and the log, and exits. */
  stopCleanly(): void {
    const simProcess = this.#simProcess;
    const driver = this.#driver;
    const log = this.#log;
    const application = this.#application;
    if (simProcess === null || driver === null || log === null || application === null) return;
    if (this.#stopping) return;
    this.#stopping = true;
    this.#shared.world.note(this.id, 'clean stop');
    const stopped = async (): Promise<void> => {
      application.stopServing();
      await driver.stop();
      await application.close();
      this.closedLog = log;
      await log.close();
      await this.#peerRegistry?.close();
      this.#manifest?.flushed();
      await this.#manifest?.close();
      if (simProcess.alive) this.#die('stopped', true);
    };
    stopped().catch((error: unknown) => {
      if (!simProcess.alive) return;
      // A failed read ends the last checkpoint, and the process exits without it.
      if (application.handles?.(error) === true) this.#die('stopped', true);
      else this.#failed('clean-stop', error);
    });
  }

  /** The next operation of the kind fails; the process must not survive it. */
  planDiskError(error: DiskError): void {
    if (this.#simProcess === null) return;
    this.#diskErrorPlanned = true;
    this.disk.failNext(error);
  }

  /** Replaces the data directory with an old copy, or with an empty one. */
  restore(copy: DiskCopy): void {
    this.kill();
    // Overwrite in place only if a newer copy marker exists; otherwise the copy is undetectable.
    const isOlder = [...this.disk.copy().keys()].some(
      (path) => /trail-/.test(path) && !copy.has(path),
    );
    const over =
      isOlder && !this.nodeConfig.isEmpty && this.#diskErrors.withProbability(0.5)
        ? /\/raft\//
        : null;
    this.#shared.world.note(
      this.id,
      `restored from an old copy${over === null ? '' : ', overwriting files in place'}`,
    );
    this.#power.copied(this.chain);
    this.disk.restore(copy, over);
    // The saved state is ahead of the restored log.
    this.wipeState();
  }

  /** Gives the machine an empty disk. In a group that began with one replica, it then joins. */
  replaceDisk(): void {
    const { nodeConfig } = this;
    const { isEmpty } = nodeConfig;
    nodeConfig.isEmpty = true;
    this.restore(new Map());
    this.disk.directory.removeUnder(this.#directory);
    this.disk.directory.syncAll();
    nodeConfig.isEmpty = isEmpty;
    nodeConfig.join = this.#shared.scenario.changesReplicas;
    this.isReplaced = false;
  }

  /** Someone removes the saved state while no process runs. */
  wipeState(): void {
    if (this.#simProcess !== null) return;
    this.#shared.world.note(this.id, 'loses its state');
    this.#hadState = false;
    this.#host.wipeState();
  }

  /**
   * Compacts the log through `index`, in whole segments.
   * @param force also delete entries that a follower needs after its snapshot transfer
   */
  compact(index: number, force = false): void {
    if (this.#log === null || this.#source === null || this.#stopping) return;
    const keepFromIndex = force ? Infinity : this.#source.keepFromIndex;
    const wantedIndex = Math.min(index, keepFromIndex - 1);
    const throughIndex = this.#application!.compactableThrough?.(wantedIndex) ?? wantedIndex;
    const { retentionMs } = this.#shared.scenario;
    const done =
      retentionMs === undefined
        ? this.#log.compactThrough(throughIndex)
        : this.#expire(this.#log, throughIndex, retentionMs);
    done.catch((error: unknown) => this.#failed('compaction', error));
  }

  async #expire(log: CommitLog, throughIndex: number, maxAgeMs: number): Promise<void> {
    const { lastIndex, lastStoreTimestampMs } = log.oldestSegment;
    if (lastStoreTimestampMs >= this.#cutoffMs!(maxAgeMs) || lastIndex > throughIndex) return;
    const { firstIndex } = log;
    await log.compactThrough(lastIndex);
    if (log.firstIndex === firstIndex) return;
    for (const invariant of this.invariants) invariant.expired?.(this, log.firstIndex - 1);
  }

  async #start(simProcess: SimProcess): Promise<void> {
    const { world, scenario, network, mutation, listing, reserveTerm = () => 0 } = this.#shared;
    const machineClock = new SimClock(
      world,
      simProcess,
      this.skew,
      this.#random.integer(0, 1_000_000),
    );
    const disk = this.disk.attach(simProcess);
    const logger = silentLogger;
    const groupClock = new GroupClock(machineClock, logger);
    const clock = mutation === 'time-jumps' ? machineClock : groupClock;
    this.hasFollowed = false;
    const isSyncPair = scenario.pair === 'synchronous';
    const setsDataAside = isSyncPair || scenario.recoveries !== undefined;
    if (setsDataAside) await this.#setAside(disk);
    const manifest = await this.#openManifest(disk);
    const installDirectory = `${this.#directory}/install`;
    const inbox = await InstallInbox.open({ disk, directory: installDirectory, logger });
    const log = await inbox.openLog({
      disk,
      directory: `${this.#directory}/commitlog`,
      config: {
        segmentSizeBytes: scenario.segmentSizeBytes,
        flushDiskType: scenario.flushDiskType,
        flushIntervalMs: scenario.flushIntervalMs,
        flushBytes: scenario.flushBytes,
        cacheBytes: scenario.cacheBytes,
        retentionMs: 72 * 3_600_000,
        retentionBytes: 0,
      },
      // A cached block would hide the damage of its index file.
      indexBlocksMax: scenario.faults.includes('index-damage') ? 1 : undefined,
      // The log reports a rebuilt header or index file only in this way.
      logger: { ...logger, warn: (_, text) => text.startsWith('damaged') && this.#foundDamage() },
      clock,
      onFailure: (error) => this.#failed('no-crash', error),
      peers: {
        hasPeers: (membership, hasLostEnd) => {
          const members = namedMembers(membership);
          if (members === null) return this.nodeConfig.voters.length > 1;
          return canRecoverLog(this.id, members, hasLostEnd);
        },
        mayAwaitOperator: scenario.nodeCount === 1,
        tailLost: (last) => manifest.markLogUnverified(last),
      },
    });
    const guard = new RetentionGuard(log.lastStoreTimestampMs, machineClock);
    this.#cutoffMs = (maxAgeMs) => guard.read(clock.wallMs()).cutoffMs(maxAgeMs);
    const hardState = new FileHardStateStore({
      disk,
      directory: `${this.#directory}/raft`,
      logger,
    });
    const peerRegistry = this.nodeConfig.needsPeerRegistry
      ? await this.nodeConfig.openPeerRegistry({
          disk,
          directory: `${this.#directory}/raft`,
          log,
          onSoleCopy: () => manifest.markLastWriteLost(),
          hasBegun: () => this.#shared.committed.lastIndex > 0,
          onFailure: (error) => this.#failed('no-crash', error),
        })
      : null;
    this.#opened(log);
    this.#manifest = manifest;
    this.#peerRegistry = peerRegistry;
    const application = await this.#host.open({
      simProcess,
      clock,
      groupClock,
      disk,
      machineDisk: this.disk,
      log,
      inbox,
      directory: this.#directory,
      logger,
      onFatal: (error) => this.#failed('no-crash', error),
      restart: (how) => {
        this.#isRestarting = how === 'stop';
        if (how === 'stop') return this.stopCleanly();
        this.kill();
        world.schedule(0, null, 'start again', () => this.boot());
      },
    });
    this.#application = application;
    this.#source = new SavedStateSource(application.portableState, log, () => application.save());
    const machine = new WatchedMachine(application, this.#shared.digestAt, {
      installed: (index, digest) => this.#snapshotInstalled(index, digest),
      applied: (entry, results, digest) => this.#applied(entry, results, digest),
      roleChanged: (status) => this.#roleChanged(status),
    });
    // As in the broker, a master waits for its slave if it may have lost entries, or been replaced.
    const mayLackEntries = damagesLogs(scenario) && manifest.logUnverified;
    const isHeld =
      this.isReplaced ||
      ((isSyncPair || mayLackEntries) && slaveOf(log.membership?.members) !== null);
    const transport = network.transport(simProcess, (stopsVoting) =>
      recovery.reporter(stopsVoting),
    );
    const driver = new RaftDriver({
      id: this.id,
      voters: this.nodeConfig.voters,
      config: {
        ...scenario.driver,
        core: mutation === 'links-overfilled' ? withoutLinkWindow(scenario.core) : scenario.core,
      },
      log: new WatchedLog(
        mutation === 'ack-before-sync' ? new EarlyAckLog(log) : log,
        (entries) => this.#appending(entries),
        (last) => this.#replaced(last),
      ),
      flush: this.#acknowledgesUnsynced ? () => log.makeDurable() : undefined,
      hardState: mutation === 'vote-not-synced' ? new EarlyAckHardStateStore(hardState) : hardState,
      time: groupClock,
      beforeTransfer: () => application.beforeTransfer?.() ?? false,
      ...(peerRegistry === null
        ? {}
        : { replicaState: this.nodeConfig.replicaState(peerRegistry) }),
      ...(mutation === 'power-loss-ignored' ? {} : { logVerification: manifest }),
      installSnapshot: {
        source: this.#source,
        inbox,
        received: () => {
          this.#installs++;
          this.#restartProcess();
        },
      },
      logRepair: {
        log,
        markLogUnverified: () => {
          this.damagedThrough(log.lastIndex);
          return manifest.markLogUnverified(null);
        },
        reopen: () => this.#restartProcess(),
        archivedAt: (range) => application.archivedAt?.(range, log) ?? null,
      },
      isHeld,
      onSuperseded: () => (setsDataAside ? this.#rejoin(disk) : this.#shared.onSuperseded(this)),
      transport,
      stateMachine: machine,
      clock,
      random: this.#random.fork(`election ${world.nowMs}`),
      logger,
      onFatal: (error) => this.#failed('no-crash', error),
      atTurnEnd: (run) => void world.schedule(0, simProcess, 'turn end', run),
    });
    const facts = () => ({
      address: this.nodeConfig.address,
      lastStoredAtMs: Math.round(log.lastStoreTimestampMs),
      missingArchiveFiles: 0,
      isHeld,
      isDiskHanging: this.disk.waitMs >= HANGING_MS,
      isDiskFull: this.disk.isNearlyFull,
      isStopping: false,
    });
    const reports = new MemberReports({
      own: () => replicaReport({ driver, log, facts }),
      transport,
      leaseMs: driver.leaseMs,
      clock: machineClock,
    });
    const recovery: GroupRecovery = new GroupRecovery({
      brokerGroup: 'simulated',
      driver,
      log,
      reports,
      listing: async () => (listing === undefined ? { term: 0, nodeIds: [] } : listing()),
      reserveTerm: async (term) => reserveTerm(term),
      reopen: () => this.#restartProcess(),
      onFatal: (error) => this.#failed('no-crash', error),
      clock: machineClock,
      logger,
    });
    this.#driver = driver;
    this.#recovery = recovery;
    this.#failover = new FailoverCheck({
      driver,
      reports,
      lagEntriesMax: LAG_ENTRIES_MAX,
      clock: machineClock,
    });
    if (scenario.checksFailover === true) this.#failover.task.start();
    application.attach(driver);
    await driver.start();
    if (this.#stopping) return;
    application.started();
    if (this.#appended !== null) this.#scrub(simProcess, log, 0);
  }

  /** Has the next start set the data aside, as the broker does after a promotion or a recovery. */
  #rejoin(disk: Disk): void {
    if (this.#isRejoining) return;
    this.#isRejoining = true;
    markSuperseded(disk, this.#directory, this.id).then(
      () => this.#restartProcess(),
      (error: unknown) => this.#failed('no-crash', error),
    );
  }

  /** The simulated state store is not in files, so an empty directory stands for it. */
  async #setAside(disk: Disk): Promise<void> {
    const state = `${this.#directory}/state`;
    this.#isRejoining = false;
    const rejoins = await setAsideSuperseded(disk, this.#directory, silentLogger);
    if (rejoins && this.nodeConfig.voters.length <= 1) this.nodeConfig.join = true;
    if (await disk.exists(state)) return;
    this.#host.wipeState();
    this.#power.copied(this.chain);
    this.chain.rebuild(0, 0, []);
    this.isReplaced = false;
    await disk.makeDirectory(state);
  }

  #foundDamage(): void {
    if (this.#appended !== null) return;
    const message = `n${this.id} finds damage in its log after a mere crash`;
    this.#shared.world.violate('no-false-damage', message);
  }

  #opened(log: CommitLog): void {
    const { world, committed, checksumOf } = this.#shared;
    if (log.isIncomplete) this.#foundDamage();
    if (this.isReplaced) {
      this.#log = log;
      return;
    }
    // The checks keep what they know of the last process until the log is repaired.
    if (!log.isIncomplete) for (const invariant of this.invariants) invariant.opened?.(this, log);
    this.#log = log;
    this.#atRiskFromIndex = Infinity;
    if (log.isIncomplete) return world.note(this.id, 'repairs its log before it takes part');
    const entries = this.read(log.firstIndex, log.lastIndex);
    if (this.#appended !== null) this.#held = [...entries];
    const baseIndex = log.firstIndex - 1;
    const base = checksumOf?.(baseIndex, log.termAt(baseIndex)) ?? committed.checksumAt(baseIndex);
    this.chain.rebuild(baseIndex, base, entries);
    this.#power.seen();
    for (const invariant of this.invariants) invariant.booted?.(this);
  }

  /** Verifies the log again and again, as the broker's scrub does. */
  #scrub(simProcess: SimProcess, log: CommitLog, fromPosition: number): void {
    const { world, scenario } = this.#shared;
    world.schedule(scenario.core.minElectionTimeoutMs! / 2, simProcess, 'scrub', () => {
      if (this.#stopping) return;
      const verify = async (): Promise<number> => {
        let at = Math.max(fromPosition, log.firstPosition);
        const end = at + SCRUB_BYTES;
        while (!this.#stopping && at < Math.min(end, log.durablePosition)) {
          if (scenario.faults.includes('index-damage')) await log.restoreFiles(at);
          at = await log.verify(at, SCRUB_BYTES);
        }
        return at;
      };
      verify().then(
        (next) => this.#scrub(simProcess, log, next < log.durablePosition ? next : 0),
        (error: unknown) => this.#failed('no-crash', error),
      );
    });
  }

  /** Restarts the process cleanly, to install a snapshot or to open a repaired log. */
  #restartProcess(): void {
    this.#isRestarting = true;
    this.stopCleanly();
  }

  #snapshotInstalled(index: number, digest: string): void {
    this.#shared.world.note(this.id, `installed a snapshot at entry ${index}`);
    for (const invariant of this.invariants) invariant.installed?.(this, index, digest);
  }

  #openManifest(disk: Disk): Promise<BootManifest> {
    return BootManifest.open({
      disk,
      directory: `${this.#directory}/raft`,
      logger: silentLogger,
      isKnown: this.chain.lastIndex > 0,
      bootId: this.#power.bootId,
      unsynced: this.#acknowledgesUnsynced,
      mark: (path, text) => this.disk.writeAtOnce(path, text),
    });
  }

  #applied(entry: Entry, results: readonly unknown[], digest: string): void {
    this.#peerRegistry?.advanceCopyMarker();
    if (this.isReplaced) return;
    const first = entry.index === this.#shared.committed.lastIndex + 1;
    for (const invariant of this.invariants) invariant.applied?.(this, entry, digest);
    if (first) this.#shared.onCommitted(entry, results);
  }

  #roleChanged(status: RoleStatus): void {
    const elected = status.role === 'leader' && this.role.role !== 'leader';
    this.role = status;
    this.hasFollowed ||= status.leaderId !== null && status.leaderId !== this.id;
    this.#shared.world.note(
      this.id,
      `${status.role} term=${status.term} leader=${status.leaderId ?? '-'}${status.writable ? ' writable' : ''}`,
    );
    for (const invariant of this.invariants) invariant.roleChanged?.(this, status);
    if (elected) this.#shared.onElected(this);
  }

  #appending(entries: readonly Entry[]): void {
    const first = entries[0]!;
    const last = entries[entries.length - 1]!;
    if (first.index <= this.chain.lastIndex) {
      this.#shared.world.note(
        this.id,
        `truncates ${first.index}..${this.chain.lastIndex}, appends through ${last.index} term=${last.term}`,
      );
    }
    const invariants = this.#shared.invariants();
    for (const invariant of invariants) invariant.appending?.(this, entries);
    if (this.#appended !== null) {
      while ((this.#held.at(-1)?.index ?? 0) >= first.index) this.#held.pop();
      this.#held.push(...entries);
    }
    for (const entry of entries) {
      this.#appended?.set(`${entry.index}/${entry.term}`, entry);
      const checksum = this.chain.append(entry);
      for (const invariant of invariants) invariant.appended?.(this, entry, checksum);
    }
  }

  #replaced(last: Entry): void {
    const staleBytes = this.durable.bytesAfter(last);
    if (staleBytes === 0) return;
    this.#broken('tail-truncated', `${staleBytes} replaced bytes follow entry ${last.index}`);
  }

  /** Handles a fatal error: an injected disk error, or else a violation of `invariant`. */
  #failed(invariant: string, error: unknown): void {
    if (this.#application?.handles?.(error) === true) return;
    if (!this.#diskErrorPlanned) return this.#broken(invariant, error);
    this.#manifest?.diskFailed(error);
    if (this.#shared.mutation === 'disk-errors-ignored') return;
    this.#shared.world.note(this.id, `exits on a disk error: ${errorText(error)}`);
    this.#shared.world.schedule(0, null, 'disk error', () => this.#endAfterDiskError());
  }

  /**
   * After a failed sync, the page cache may hold bytes that are not on disk. The next process sees
   * them, unless the machine restarts or the pages are evicted.
   */
  #endAfterDiskError(): void {
    if (this.#diskErrors.withProbability(0.3)) return this.powerLoss();
    this.kill();
    // With ASYNC_FLUSH, acknowledged data may exist only in the page cache, so do not evict.
    if (!this.#acknowledgesUnsynced && this.#diskErrors.withProbability(0.3))
      this.disk.evictForgotten();
  }

  #broken(invariant: string, error: unknown): void {
    const detail =
      typeof error === 'object' && error !== null && 'stack' in error
        ? String(error.stack)
        : errorText(error);
    this.#shared.world.report(invariant, `n${this.id}: ${detail}`);
  }

  #die(reason: string, noticed: boolean): void {
    if (this.#simProcess === null) return;
    this.#shared.world.note(this.id, reason);
    this.#hadState = this.hasState;
    this.#simProcess.alive = false;
    this.#simProcess = null;
    this.#driver = null;
    this.#application = null;
    this.#firstLogIndex = this.#log?.firstIndex ?? this.#firstLogIndex;
    this.#log = null;
    this.#source = null;
    this.#manifest = null;
    this.#takesPart = this.takesPart;
    this.#peerRegistry = null;
    this.#stopping = false;
    this.#diskErrorPlanned = false;
    this.role = IDLE;
    this.#shared.network.nodeDown(this.id, noticed);
    this.disk.processDied();
    this.#shared.onDeath(this);
    for (const invariant of this.invariants) invariant.died?.(this);
    const isRestarting = this.#isRestarting && reason === 'stopped';
    this.#isRestarting = false;
    if (this.#keepUp || isRestarting)
      this.#shared.world.schedule(0, null, 'start again', () => this.boot());
  }
}
