import { errorText, isMqError, silentLogger, type Clock, type Disk, type Prng } from '@raftmq/base';
import { type CommitLog, InstallInbox, SavedStateSource } from '@raftmq/broker-store';
import {
  BootManifest,
  GroupClock,
  FileHardStateStore,
  type PeerRegistry,
  RaftDriver,
  type Entry,
  type Membership,
  type NodeId,
  type RoleStatus,
} from '@raftmq/raft';
import { type Application, type ApplicationHost } from './application.js';
import { SimClock, type ClockSkew } from '../clock.js';
import { SimDisk, type DiskCopy, type DiskError } from '../disk.js';
import { DurableView } from './durable-view.js';
import { type Life } from '../event-heap.js';
import { type CommittedHistory, type Invariant, type WatchedNode } from './invariants.js';
import { LogChain } from './log-chain.js';
import { type SimNetwork } from '../network.js';
import { HastyHardStateStore, HastyLog, withoutLinkWindow, type Mutation } from './mutations.js';
import { Power } from './power.js';
import { type Scenario } from './scenario.js';
import { Seat } from './seat.js';
import { WatchedLog } from './watched-log.js';
import { WatchedMachine } from './watched-machine.js';
import { type World } from '../world.js';

const IDLE: RoleStatus = { role: 'follower', term: 0, leaderId: null, writable: false };

/** What all nodes of a run share. */
interface NodeSurroundings {
  readonly world: World;
  readonly network: SimNetwork;
  readonly scenario: Scenario;
  readonly mutation: Mutation | null;
  readonly committed: CommittedHistory;
  readonly invariants: () => readonly Invariant[];
  /** An entry was applied for the first time anywhere, with one result per record. */
  readonly onCommitted: (entry: Entry, results: readonly unknown[]) => void;
  /** Whether the whole state is summed up right after the entry with this index; the same on all nodes. */
  readonly digestAt: (index: number) => boolean;
  /** A node became leader. */
  readonly onElected: (node: SimNode) => void;
  /** Whether the machine may lose what it acknowledged and its disk does not have (ASYNC_FLUSH). */
  readonly mayForget: () => boolean;
  /** A process ended, and with it everyone who waited for it. */
  readonly onDeath: (node: SimNode) => void;
}

/** One machine: a disk that lasts, and at most one process at a time, made of the production parts. */
export class SimNode<A extends Application = Application> implements WatchedNode {
  readonly id: NodeId;
  readonly disk: SimDisk;
  readonly durable: DurableView;
  readonly chain = new LogChain();
  readonly skew: ClockSkew;
  readonly seat: Seat;
  role: RoleStatus = IDLE;
  readonly #around: NodeSurroundings;
  readonly #random: Prng;
  readonly #diskErrors: Prng;
  readonly #host: ApplicationHost<A>;
  readonly #directory: string;
  #life: Life | null = null;
  #driver: RaftDriver | null = null;
  #log: CommitLog | null = null;
  #application: A | null = null;
  #clocks: readonly [group: Clock, machine: Clock] | null = null;
  #firstLogIndex = 1;
  #manifest: BootManifest | null = null;
  #peerRegistry: PeerRegistry | null = null;
  #takesPart = false;
  readonly #power = new Power();
  #diskErrorPlanned = false;
  #stopping = false;
  #keepUp = false;
  #source: SavedStateSource | null = null;
  /** It stops to start anew, with another replica's state. */
  #isRestarting = false;
  #installs = 0;
  /** As of the end of the last process. */
  #hadState = true;
  hasFollowed = false;

  constructor(id: NodeId, around: NodeSurroundings, host: ApplicationHost<A>, random: Prng) {
    const { world, scenario } = around;
    this.id = id;
    this.seat = new Seat(id, scenario, around.mutation);
    this.#around = around;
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
    this.disk.onError = (life, label, error) => {
      if (label.includes('/install/incoming') && error.message.startsWith('ENOSPC')) {
        // The one file that a process may do without.
        this.#diskErrorPlanned = false;
        return;
      }
      // A process that goes on would answer for what its disk does not have.
      world.schedule(scenario.core.minElectionTimeoutMs!, life, 'alive', () => {
        world.violate(
          'stops-on-disk-error',
          `n${id} goes on after an operation of its disk failed`,
        );
      });
    };
    const { wallSkewMaxMs } = scenario;
    this.skew = {
      rate: 0.99 + random.next() * 0.02,
      wallOffsetMs: random.integer(-wallSkewMaxMs, wallSkewMaxMs),
    };
  }

  /** The process that runs, null when none does. */
  get life(): Life | null {
    return this.#life;
  }

  /** The driver once the process has started up. */
  get driver(): RaftDriver | null {
    return this.#driver;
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

  /** It has a state that its log goes on from. */
  get hasState(): boolean {
    const [log, application] = [this.#log, this.#application];
    if (log === null || application === null) return this.#hadState;
    return application.appliedIndex + 1 >= log.firstIndex;
  }

  /** How often it took over the state of another replica. */
  get installs(): number {
    return this.#installs;
  }

  isPast(index: number): boolean {
    return index < (this.#log?.firstIndex ?? this.#firstLogIndex);
  }

  /** Entries through here survive a power cut. */
  get durableIndex(): number {
    const [log, driver] = [this.#log!, this.#driver!];
    const written = driver.status().durableIndex;
    if (!this.#acknowledgesUnsynced || log.durablePosition >= log.endPosition) return written;
    return Math.min(written, log.indexAt(log.durablePosition) - 1);
  }

  /** See {@link Power.hasForgotten}. */
  get hasForgotten(): boolean {
    return this.#power.hasForgotten(this.chain, this.#around.committed);
  }

  mayHaveForgotten(index: number): boolean {
    return this.#power.mayHaveForgotten(index);
  }

  get #acknowledgesUnsynced(): boolean {
    return this.#around.scenario.flushDiskType === 'ASYNC_FLUSH';
  }

  /** Up, and not on its way down. */
  get serving(): boolean {
    return this.#driver !== null && !this.#stopping;
  }

  read(fromIndex: number, throughIndex: number): readonly Entry[] {
    const log = this.#log!;
    const entries: Entry[] = [];
    for (let index = Math.max(fromIndex, log.firstIndex); index <= throughIndex;) {
      entries.push(...log.read(index, throughIndex, 1024 * 1024));
      index = entries[entries.length - 1]!.index + 1;
    }
    return entries;
  }

  /** It votes, and is counted; as of the end of the last process while none runs. */
  get takesPart(): boolean {
    return this.seat.isReplicaStateSaved && (this.#peerRegistry?.takesPart ?? this.#takesPart);
  }

  get invariants(): readonly Invariant[] {
    return this.#around.invariants();
  }

  /**
   * Starts a process, unless one runs. It serves some virtual time later.
   * @param repair its log is damaged: called when the process has refused it, before the next one starts
   */
  boot(repair?: () => void): void {
    if (this.#life !== null || this.seat.isEmpty) return;
    const life: Life = { node: this.id, alive: true, pausedUntilMs: 0 };
    this.#life = life;
    this.#stopping = false;
    this.#around.world.note(this.id, 'boot');
    this.#start(life).catch((error: unknown) => {
      if (!life.alive) return;
      if (repair === undefined || !isMqError(error) || error.code !== 'LOG_CORRUPTED')
        return this.#failed('restart', error);
      this.#die('refuses its damaged log', true);
      repair();
      this.boot();
    });
  }

  /** From now on the process runs, and is started again should it end. */
  keepUp(): void {
    this.#keepUp = true;
    if (this.#life !== null) this.#life.pausedUntilMs = 0;
    this.boot();
  }

  /** kill -9: the page cache stays. */
  kill(): void {
    this.#die('kill', true);
  }

  /** The machine loses power; see {@link Scenario.log-unverified}. */
  powerLoss(): void {
    if (this.#acknowledgesUnsynced) {
      if (!this.#around.mayForget()) return this.kill();
      this.#power.cut(this.chain);
    }
    if (this.#life !== null) this.#die('power cut', false);
    this.disk.powerLoss();
    this.#host.powerLoss();
  }

  /** SIGSTOP for a while. */
  pause(lengthMs: number): void {
    if (this.#life === null) return;
    this.#around.world.note(this.id, `pause ${lengthMs.toFixed(0)} ms`);
    this.#life.pausedUntilMs = Math.max(
      this.#life.pausedUntilMs,
      this.#around.world.nowMs + lengthMs,
    );
  }

  /** SIGTERM: serves nobody, stops the driver, closes state and log, exits. */
  stopCleanly(): void {
    const [life, driver, log, application] = [
      this.#life,
      this.#driver,
      this.#log,
      this.#application,
    ];
    if (life === null || driver === null || log === null || application === null) return;
    if (this.#stopping) return;
    this.#stopping = true;
    this.#around.world.note(this.id, 'clean stop');
    const stopped = async (): Promise<void> => {
      application.stopServing();
      await driver.stop();
      await application.close();
      await log.close();
      await this.#peerRegistry?.close();
      this.#manifest?.flushed();
      await this.#manifest?.close();
      if (life.alive) this.#die('stopped', true);
    };
    stopped().catch((error: unknown) => {
      if (life.alive) this.#failed('clean-stop', error);
    });
  }

  /** The next operation of the kind fails; the process must not survive it. */
  planDiskError(error: DiskError): void {
    if (this.#life === null) return;
    this.#diskErrorPlanned = true;
    this.disk.failNext(error);
  }

  /** Somebody puts an old copy of the data directory in its place, or an empty one. */
  restore(copy: DiskCopy): void {
    this.kill();
    // Where the trail has not gone on since, the copy is as good as new, and written over the files it looks like them.
    const isOlder = [...this.disk.copy().keys()].some(
      (path) => /trail-/.test(path) && !copy.has(path),
    );
    const over =
      isOlder && !this.seat.isEmpty && this.#diskErrors.withProbability(0.5) ? /\/raft\// : null;
    this.#around.world.note(
      this.id,
      `gets an old copy of its files${over === null ? '' : ', written over them'}`,
    );
    this.#power.copied(this.chain);
    this.disk.restore(copy, over);
    // It belongs to a later log.
    this.wipeState();
  }

  /** Someone removes the saved state while no process runs. */
  wipeState(): void {
    if (this.#life !== null) return;
    this.#around.world.note(this.id, 'loses its state');
    this.#hadState = false;
    this.#host.wipeState();
  }

  /**
   * Forgets log entries through `index`, as far as whole segments allow.
   * @param ruthless also those that others need next, who are just being given the state
   */
  compact(index: number, ruthless = false): void {
    if (this.#log === null || this.#source === null || this.#stopping) return;
    const keepFromIndex = ruthless ? Infinity : this.#source.keepFromIndex;
    const throughIndex = Math.min(index, keepFromIndex - 1);
    const { retentionMs } = this.#around.scenario;
    const done =
      retentionMs === undefined
        ? this.#log.compactThrough(throughIndex)
        : this.#expire(this.#log, throughIndex, retentionMs);
    done.catch((error: unknown) => this.#failed('compaction', error));
  }

  async #expire(log: CommitLog, throughIndex: number, maxAgeMs: number): Promise<void> {
    const [group, machine] = this.#clocks!;
    const reason = await log.retain({
      maxAgeMs,
      maxTotalBytes: 0,
      nowWallMs: group.wallMs(),
      machineWallMs: machine.wallMs(),
      nowMonotonicMs: group.monotonicMs(),
      keepFromIndex: throughIndex + 1,
      isNeeded: async () => false,
    });
    if (reason === null) return;
    for (const invariant of this.invariants) invariant.expired?.(this, log.firstIndex - 1);
  }

  async #start(life: Life): Promise<void> {
    const { world, scenario, network, mutation } = this.#around;
    const machineClock = new SimClock(world, life, this.skew, this.#random.integer(0, 1_000_000));
    const disk = this.disk.attach(life);
    const logger = silentLogger;
    const groupClock = new GroupClock(machineClock, logger);
    const clock = mutation === 'time-jumps' ? machineClock : groupClock;
    this.#clocks = [clock, machineClock];
    this.hasFollowed = false;
    const manifest = this.#acknowledgesUnsynced ? await this.#openManifest(disk) : null;
    const installDirectory = `${this.#directory}/install`;
    const inbox = await InstallInbox.open({
      disk,
      directory: installDirectory,
      logger,
      testOnlyAlwaysRestart: mutation === 'log-always-anew',
    });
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
      logger,
      clock,
      onFailure: (error) => this.#failed('no-crash', error),
    });
    const hardState = new FileHardStateStore({
      disk,
      directory: `${this.#directory}/raft`,
      logger,
    });
    const peerRegistry = this.seat.needsPeerRegistry
      ? await this.seat.openPeerRegistry({
          disk,
          directory: `${this.#directory}/raft`,
          log,
          hasBegun: () => this.#around.committed.lastIndex > 0,
          onFailure: (error) => this.#failed('no-crash', error),
        })
      : null;
    for (const invariant of this.invariants) invariant.opened?.(this, log);
    this.chain.rebuild(log, this.#around.committed.checksumAt(log.firstIndex - 1));
    this.#power.seen();
    for (const invariant of this.invariants) invariant.booted?.(this);
    this.#log = log;
    this.#manifest = manifest;
    this.#peerRegistry = peerRegistry;
    const application = await this.#host.open({
      life,
      clock,
      disk,
      machineDisk: this.disk,
      log,
      inbox,
      directory: this.#directory,
      logger,
      onFatal: (error) => this.#failed('no-crash', error),
    });
    this.#application = application;
    this.#source = new SavedStateSource(application.portableState, log, () => application.save());
    const machine = new WatchedMachine(application, this.#around.digestAt, {
      installed: (index, digest) => this.#tookOver(index, digest),
      applied: (entry, results, digest) => this.#applied(entry, results, digest),
      roleChanged: (status) => this.#roleChanged(status),
    });
    const driver = new RaftDriver({
      id: this.id,
      voters: this.seat.voters,
      config: {
        ...scenario.driver,
        core: mutation === 'links-overfilled' ? withoutLinkWindow(scenario.core) : scenario.core,
      },
      log: new WatchedLog(mutation === 'ack-before-sync' ? new HastyLog(log) : log, (entries) =>
        this.#appending(entries),
      ),
      hardState: mutation === 'vote-not-synced' ? new HastyHardStateStore(hardState) : hardState,
      time: groupClock,
      ...(peerRegistry === null ? {} : { replicaState: this.seat.replicaState(peerRegistry) }),
      ...(manifest === null || mutation === 'power-cuts-forgotten' ? {} : { memory: manifest }),
      installSnapshot: { source: this.#source, inbox, received: () => this.#restartProcess() },
      transport: network.transport(life),
      stateMachine: machine,
      clock,
      random: this.#random.fork(`election ${world.nowMs}`),
      logger,
      onFatal: (error) => this.#failed('no-crash', error),
      scheduler: { defer: (run) => void world.schedule(0, life, 'turn end', run) },
      testOnlyBugs: {
        commitsOldTerms: mutation === 'commit-old-term',
        changesMembersEarly: mutation === 'members-before-noop',
        countsLearners: mutation === 'learners-counted',
      },
    });
    this.#driver = driver;
    application.attach(driver);
    await driver.start();
    application.started();
  }

  /** Another replica's state waits in the inbox: as a process that is stopped cleanly and started again. */
  #restartProcess(): void {
    this.#installs++;
    this.#isRestarting = true;
    this.stopCleanly();
  }

  #tookOver(index: number, digest: string): void {
    this.#around.world.note(this.id, `has the state of entry ${index} from another node`);
    for (const invariant of this.invariants) invariant.installed?.(this, index, digest);
  }

  #openManifest(disk: Disk): Promise<BootManifest> {
    return BootManifest.open({
      disk,
      directory: `${this.#directory}/raft`,
      logger: silentLogger,
      isKnown: this.chain.lastIndex > 0,
      bootId: this.#power.bootId,
      unsynced: true,
      trustLog: false,
      mark: (path, text) => this.disk.writeAtOnce(path, text),
    });
  }

  #applied(entry: Entry, results: readonly unknown[], digest: string): void {
    this.#peerRegistry?.goneOn();
    const first = entry.index === this.#around.committed.lastIndex + 1;
    for (const invariant of this.invariants) invariant.applied?.(this, entry, digest);
    if (first) this.#around.onCommitted(entry, results);
  }

  #roleChanged(status: RoleStatus): void {
    const elected = status.role === 'leader' && this.role.role !== 'leader';
    this.role = status;
    this.hasFollowed ||= status.leaderId !== null && status.leaderId !== this.id;
    this.#around.world.note(
      this.id,
      `${status.role} term=${status.term} leader=${status.leaderId ?? '-'}${status.writable ? ' writable' : ''}`,
    );
    for (const invariant of this.invariants) invariant.roleChanged?.(this, status);
    if (elected) this.#around.onElected(this);
  }

  #appending(entries: readonly Entry[]): void {
    const [first, last] = [entries[0]!, entries[entries.length - 1]!];
    if (first.index <= this.chain.lastIndex) {
      this.#around.world.note(
        this.id,
        `truncates ${first.index}..${this.chain.lastIndex}, appends through ${last.index} term=${last.term}`,
      );
    }
    const invariants = this.#around.invariants();
    for (const invariant of invariants) invariant.appending?.(this, entries);
    for (const entry of entries) {
      const checksum = this.chain.append(entry);
      for (const invariant of invariants) invariant.appended?.(this, entry, checksum);
    }
  }

  /** The process cannot go on: because of a planned disk error, or because `invariant` does not hold. */
  #failed(invariant: string, error: unknown): void {
    if (!this.#diskErrorPlanned) return this.#broken(invariant, error);
    this.#manifest?.diskFailed(error);
    if (this.#around.mutation === 'disk-errors-ignored') return;
    this.#around.world.note(this.id, `dies of a disk error: ${errorText(error)}`);
    this.#around.world.schedule(0, null, 'disk error', () => this.#endAfterDiskError());
  }

  /**
   * The kernel may show bytes that the disk does not have. The next process finds them so, unless the machine is started
   * anew, or its memory was needed for something else.
   */
  #endAfterDiskError(): void {
    if (this.#diskErrors.withProbability(0.3)) return this.powerLoss();
    this.kill();
    // What was acknowledged before it was on disk is still there as long as the kernel shows it.
    if (!this.#acknowledgesUnsynced && this.#diskErrors.withProbability(0.3))
      this.disk.evictForgotten();
  }

  #broken(invariant: string, error: unknown): void {
    const detail =
      typeof error === 'object' && error !== null && 'stack' in error
        ? String(error.stack)
        : errorText(error);
    this.#around.world.report(invariant, `n${this.id}: ${detail}`);
  }

  #die(how: string, noticed: boolean): void {
    if (this.#life === null) return;
    this.#around.world.note(this.id, how);
    this.#hadState = this.hasState;
    this.#life.alive = false;
    this.#life = null;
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
    this.#around.network.nodeDown(this.id, noticed);
    this.disk.processDied();
    this.#around.onDeath(this);
    const isRestarting = this.#isRestarting && how === 'stopped';
    this.#isRestarting = false;
    if (this.#keepUp || isRestarting)
      this.#around.world.schedule(0, null, 'start again', () => this.boot());
  }
}
