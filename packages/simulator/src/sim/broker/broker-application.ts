import { assert, atOnce, type Clock, type Prng, type GroupMs } from '@raftmq/base';
import {
  FileConsumeQueueStore,
  KvStateStore,
  ReadFailure,
  type ArchiveStore,
  type CommitLog,
  type JournalLimits,
  type LocalSnapshot,
  type PortableState,
  SavedStateSource,
  type StateStore,
} from '@raftmq/broker-store';
import {
  archivedAt,
  Checkpoints,
  startGroupClock,
  MessagingService,
  openBrokerState,
  RecentSends,
  SnapshotWriter,
  type BrokerStateMachine,
  type MetadataSync,
  type MessagingServiceSettings,
  type ProducerLink,
  type RemotingServices,
  type RetentionInputs,
  type StateSettings,
  type StorageFaults,
  type TimerSettings,
} from '@raftmq/broker/internal';
import { type DamagedRange, type Proposal, type StateMachine } from '@raftmq/raft';
import { type CallContext, type RemotingHandler } from '@raftmq/rpc';
import {
  type Application,
  type ApplicationContext,
  type ApplicationHost,
  type Proposer,
} from '../cluster/application.js';
import { mutateStateMachine, mutateStore } from './broker-mutations.js';
import { type Mutation } from '../cluster/mutations.js';
import { NO_FAULTS, type FailingReads } from './failing-reads.js';
import { SimKv } from './sim-kv.js';

/** The configuration shared by all replicas of the simulated broker group. */
export interface BrokerSetup {
  /** While it is full, the broker makes no copies of messages. Absent = never. */
  readonly disk?: { isFull: boolean };
  readonly messaging: MessagingServiceSettings;
  readonly state: StateSettings;
  readonly timers: Partial<TimerSettings>;
  readonly queueFileEntries: number;
  readonly openQueueFilesMax: number;
  readonly queueJournal: {
    /** A machine uses the journal from this start on (the first is 1), as after an upgrade. */
    readonly fromStart: number;
    readonly limits: JournalLimits;
  };
}

/** Connects a broker group to the other broker groups of its cluster. */
export interface Neighbors {
  readonly brokerGroup: string;
  /** Creates the metadata synchronization for one process. */
  sync(application: BrokerApplication, context: ApplicationContext): MetadataSync;
}

/** What the remoting API of a process is built on. */
export interface RemotingParts {
  readonly messaging: MessagingService;
  readonly tables: BrokerStateMachine['tables'];
  readonly context: ApplicationContext;
  /** Reaches the gRPC producers. */
  readonly producers: ProducerLink;
}

/** The remoting API of a process. */
export interface RemotingServer {
  readonly handler: RemotingHandler;
  /** Handles an encoded call from another replica. */
  peerCall(request: Buffer, context: CallContext): Promise<Buffer>;
  /** Resets offsets as the admin API does, which also notifies the remoting members. */
  readonly resets: RemotingServices['resets'];
  stop(): void;
}

/** What the archive of a process is built on. */
export interface ArchiveParts extends Pick<
  Parts,
  'state' | 'checkpoints' | 'snapshots' | 'consumeQueues'
> {
  readonly context: ApplicationContext;
}

/** The archive of a process, with its loops. */
export interface OpenedArchive {
  readonly store: ArchiveStore;
  /** Null if only purges trim. */
  readonly retention: { readonly inputs: RetentionInputs } | null;
  /** Called after the driver is created. */
  attach(application: BrokerApplication): void;
  start(): void;
  stop(): void;
  close(): Promise<void>;
}

/** The broker state of one machine that outlives its processes, other than the log. */
export class BrokerHost implements ApplicationHost<BrokerApplication> {
  readonly setup: BrokerSetup;
  readonly mutation: Mutation | null;
  readonly producers: ProducerLink;
  /** Null when the cluster has only this broker group. */
  readonly neighbors: Neighbors | null;
  /** Null if all clients use gRPC. */
  openRemoting: ((parts: RemotingParts) => RemotingServer) | null = null;
  /** Null if nothing is archived. */
  openArchive: ((parts: ArchiveParts) => Promise<OpenedArchive>) | null = null;
  allowDiskLoss = (): boolean => true;
  allowLogLoss?: NonNullable<ApplicationHost['allowLogLoss']>;
  /** Null if no read fails in this run. */
  failingReads: FailingReads | null = null;
  /** Called if a start finds no state from which the log continues. */
  onStateLost = (_message: string): void => undefined;
  readonly rebuildsState = true;
  /** The number of processes that have opened the ConsumeQueues. */
  starts = 0;
  readonly #random: Prng;
  #kv: SimKv | null = null;

  constructor(
    setup: BrokerSetup,
    producers: ProducerLink,
    random: Prng,
    mutation: Mutation | null,
    neighbors: Neighbors | null,
  ) {
    this.setup = setup;
    this.neighbors = neighbors;
    this.producers = producers;
    this.mutation = mutation;
    this.#random = random;
  }

  open(context: ApplicationContext): Promise<BrokerApplication> {
    this.#kv ??= new SimKv(context.machineDisk, this.#random.fork('kv'));
    const secrets = this.#random.fork(`secrets ${context.clock.monotonicMs()}`);
    return BrokerApplication.open(this, context, this.#kv, secrets);
  }

  powerLoss(): void {
    this.#kv?.powerLoss();
    this.failingReads?.powerLoss();
  }

  wipeState(): void {
    this.#kv?.wipe();
  }
}

interface Parts {
  readonly consumeQueues: FileConsumeQueueStore;
  readonly stateStore: StateStore;
  readonly portableState: PortableState;
  readonly state: BrokerStateMachine;
  readonly checkpoints: Checkpoints;
  readonly snapshots: SnapshotWriter;
  readonly faults: StorageFaults | null;
  readonly archive: OpenedArchive | null;
}

/**
 * The production broker code between the Raft driver and the gRPC API, in one simulated process.
 */
export class BrokerApplication implements Application {
  readonly stateMachine: StateMachine;
  readonly messaging: MessagingService;
  readonly consumeQueues: FileConsumeQueueStore;
  /** Null when the cluster has only this broker group. */
  readonly sync: MetadataSync | null;
  /** Null if all clients use gRPC. */
  readonly remoting: RemotingServer | null;
  readonly clock: Clock<GroupMs>;
  readonly #parts: Parts;
  readonly #snapshot: LocalSnapshot;
  readonly #log: CommitLog;
  #proposer: Proposer | null = null;

  private constructor(
    host: BrokerHost,
    context: ApplicationContext,
    parts: Parts,
    randomBytes: (sizeBytes: number) => Buffer,
  ) {
    const { state, consumeQueues } = parts;
    this.#parts = parts;
    this.#snapshot = context.inbox.local;
    this.#log = context.log;
    parts.faults?.watchReplica({
      status: () => this.#proposer!.status(),
      completeIndex: () => (state.filling ? 0 : state.appliedIndex),
      abandonCheckpoints: () => parts.checkpoints.abandon(),
      reopen: () => context.restart('stop'),
    });
    this.consumeQueues = consumeQueues;
    this.stateMachine = mutateStateMachine(host.mutation, state);
    this.messaging = new MessagingService({
      state,
      proposer: this,
      confirmLeading: () => this.#proposer!.readIndex(),
      consumeQueues,
      log: context.log,
      ...(parts.archive !== null && { archive: parts.archive.store }),
      ...(parts.archive?.retention && { agePolicy: parts.archive.retention.inputs.agePolicy }),
      clock: context.clock,
      logger: context.logger,
      settings: host.setup.messaging,
      timerSettings: host.setup.timers,
      isDiskFull: () => host.setup.disk?.isFull === true,
      metadataRefusal: () => this.sync?.refusal() ?? null,
      clusterDeletions: () => this.sync?.deletions ?? null,
      // Order must not depend on this wait, which would leave time for few moves in a run.
      queuesFoundMs: 0,
      brokerGroup: host.neighbors?.brokerGroup ?? 'sim',
      randomBytes,
    });
    this.messaging.transactions.connect(host.producers);
    this.clock = context.clock;
    this.remoting =
      host.openRemoting?.({
        messaging: this.messaging,
        tables: state.tables,
        context,
        producers: host.producers,
      }) ?? null;
    const sync = host.neighbors?.sync(this, context) ?? null;
    this.sync = sync;
    if (sync === null) return;
    this.messaging.onGroups.add(() => sync.changed());
    state.onRoute.add(() => sync.changed());
  }

  static async open(
    host: BrokerHost,
    context: ApplicationContext,
    kv: SimKv,
    secrets: Prng,
  ): Promise<BrokerApplication> {
    const { setup, failingReads } = host;
    const { disk, directory, clock, log, inbox, logger, onFatal, simProcess } = context;
    if (failingReads !== null) await failingReads.open(context, () => kv.wipe());
    const faults = failingReads?.handler ?? null;
    const consumeQueues = await FileConsumeQueueStore.open({
      disk: failingReads?.disk(context) ?? disk,
      ...(faults !== null && { onReadFailure: faults.readFailed }),
      directory: `${directory}/queues`,
      entriesPerFile: setup.queueFileEntries,
      openFilesMax: setup.openQueueFilesMax,
      journalLimits: setup.queueJournal.limits,
    });
    if (++host.starts >= setup.queueJournal.fromStart) consumeQueues.useJournal();
    const engine = kv.attach(simProcess);
    const portableState = new KvStateStore(failingReads?.engine(engine) ?? engine);
    if (await inbox.install(log, portableState)) faults?.rebuilds('state');
    const stateStore = mutateStore(host.mutation, portableState);
    const randomBytes = (sizeBytes: number): Buffer =>
      Buffer.from(Array.from({ length: sizeBytes }, () => secrets.integer(0, 255)));
    const state = await openBrokerState({
      stateStore,
      consumeQueues,
      log,
      logger,
      recentSends:
        host.mutation === 'sends-forgotten' ? null : new RecentSends(setup.state, randomBytes(8)),
      sendDedupRebuildBytes: setup.state.sendDedupRebuildBytes,
      mayBeMissing: true,
      onFatal,
    });
    if (state.tablesIndex + 1 < log.firstIndex)
      host.onStateLost(`has no state, and its log begins at entry ${log.firstIndex}`);
    atOnce(startGroupClock(context.groupClock, state, log));
    const checkpoints = new Checkpoints({
      state,
      consumeQueues,
      stateStore,
      log,
      clock,
      logger,
      settings: setup.state,
      onFatal,
    });
    const snapshots = new SnapshotWriter({
      state,
      checkpoints,
      log,
      clock,
      logger,
      snapshot: inbox.local,
      stateSource: new SavedStateSource(portableState, log, () => checkpoints.save()),
      faults: faults ?? { record: NO_FAULTS, snapshotRepaired: () => undefined },
    });
    const stores = { state, checkpoints, snapshots, consumeQueues };
    const archive = host.openArchive && (await host.openArchive({ context, ...stores }));
    const parts = { ...stores, stateStore, portableState, faults, archive };
    return new BrokerApplication(host, context, parts, randomBytes);
  }

  get appliedIndex(): number {
    return this.#parts.state.tablesIndex;
  }

  get tables(): BrokerStateMachine['tables'] {
    return this.#parts.state.tables;
  }

  get archive(): OpenedArchive | null {
    return this.#parts.archive;
  }

  get portableState(): PortableState {
    return this.#parts.portableState;
  }

  save(): Promise<void> {
    return this.#parts.checkpoints.save();
  }

  get durableIndex(): number {
    return this.#parts.checkpoints.savedIndex;
  }

  /** The last entry in the local snapshot. */
  get snapshotIndex(): number {
    return this.#snapshot.index;
  }

  compactableThrough(index: number): number {
    void this.#parts.snapshots.saveThrough(index);
    return Math.min(index, this.#snapshot.index);
  }

  /**
   * Moves the start of each queue behind the compacted log. A broker trims a queue before it deletes
   * messages; the compaction of a run without an archive does not, so a queue lists them until the
   * next checkpoint.
   * @throws ReadFailure
   */
  followCompaction(): void {
    const { firstPosition } = this.#log;
    if (this.archive === null && firstPosition > 0)
      atOnce(this.consumeQueues.dropBelow(firstPosition));
  }

  digest(): string {
    return this.#parts.state.digest();
  }

  beforeTransfer(): boolean {
    return this.messaging.groupOffsets.deferred.propose();
  }

  attach(proposer: Proposer): void {
    this.#proposer = proposer;
    this.archive?.attach(this);
  }

  get hasProposals(): boolean {
    return this.#proposer!.hasProposals;
  }

  get isTransferring(): boolean {
    return this.#proposer!.isTransferring;
  }

  propose(proposal: Proposal): void {
    assert(this.#proposer !== null, 'the driver is attached before the first proposal');
    this.#proposer.propose(proposal);
  }

  extend(proposal: Proposal, moreBytes: number, moreRecords: number): boolean {
    return this.#proposer!.extend(proposal, moreBytes, moreRecords);
  }

  awaitSlave(): ReturnType<Proposer['awaitSlave']> {
    return this.#proposer!.awaitSlave();
  }

  handles(error: unknown): boolean {
    if (!(error instanceof ReadFailure)) return false;
    this.#parts.faults!.failed(error);
    return true;
  }

  archivedAt(range: DamagedRange, log: CommitLog): 'here' | 'peers' | null {
    const { archive, state } = this.#parts;
    return archive && archivedAt({ archive: archive.store, state }, log, range);
  }

  started(): void {
    this.#parts.faults?.start();
    this.#parts.checkpoints.start();
    this.#parts.snapshots.start();
    this.sync?.start();
    this.archive?.start();
  }

  stopServing(): void {
    // As a broker does, but without waiting: this is a stop whose `handoverTimeoutMs` has expired.
    void this.messaging.groupOffsets.deferred.close();
    this.archive?.stop();
    this.sync?.stop();
    this.remoting?.stop();
    this.messaging.stop();
  }

  async close(): Promise<void> {
    const { checkpoints, stateStore, consumeQueues } = this.#parts;
    if (this.archive !== null) await this.archive.close();
    await this.#parts.snapshots.close();
    await checkpoints.stop();
    await stateStore.close();
    await consumeQueues.close();
  }
}
