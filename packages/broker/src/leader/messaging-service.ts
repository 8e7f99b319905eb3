/*
 * The services of the leader of a broker group. They turn client calls into Raft proposals, and read
 * the replicated state in ../state. Some, such as the consumer table, also run on followers.
 *
 * - send/: the send path and deduplication
 * - timers/: delayed messages
 * - transactions/: half messages and the transaction check
 * - consumers/: the table of the members of each consumer group, with their locks and positions
 * - offsets/: where a group or a member continues in a queue
 * - dead-letters/: the copies of failed messages
 * - subscriptions/: what the members subscribe to, and the messages that they pass to each other
 * - receive/: what a member may read, and the calls that read and acknowledge
 * - remedies/: an operator's commands for a blocked group
 * - lanes/: opening and closing canary lanes
 * - retention/: retention by age, size and disk usage, and purge
 * - metadata/: topics and consumer groups
 * - placement/, reassignment/: FIFO message groups across broker groups
 * - lite/: lite topic subscriptions
 * - query/: message queries and traces
 * - copies/: exact copies of stored messages, for the mirror, restores and migrations
 *
 * Invariant: these services change the replicated state only through proposals. Whatever they keep
 * in memory may be lost in a failover.
 *
 * Callers: api/ and cluster/. node/ creates the service.
 */

import { randomBytes } from 'node:crypto';
import {
  assert,
  defaultsOf,
  Listeners,
  MqError,
  type Clock,
  type Logger,
  type UserShares,
  type GroupMs,
} from '@raftmq/base';
import { type ArchiveReader, type ConsumeQueueStore } from '@raftmq/broker-store';
import { UNKNOWN_HOST, type StoredHost, type ClockCorrections } from '@raftmq/protocol';
import { type RoleStatus } from '@raftmq/raft';
import { CombinedLog, type LocalLog } from '../state/combined-log.js';
import { DeliveryQueues } from '../state/lite/delivery-queues.js';
import { LiteService } from './lite/lite-service.js';
import { PollRegistry } from './receive/poll-registry.js';
import { type BrokerStateMachine, type StateListener } from '../state/state-machine.js';
import { type ApplyEffects } from '../state/tables/tables.js';
import { timerSettings, type TimerSettings } from './timers/settings.js';
import { type MessagingServiceSettings } from './settings.js';
import { TimerService } from './timers/timer-service.js';
import { ReceiveDeduplicator } from './receive/receive-deduplicator.js';
import { ConsumerCalls } from './receive/consumer-calls.js';
import { ConsumerTable } from './consumers/consumer-table.js';
import { QueueSnapshots } from './copies/queue-snapshots.js';
import { RecordAppender } from './copies/record-appender.js';
import { RecordReader } from './copies/record-reader.js';
import { DeadLetterResend } from './dead-letters/resend.js';
import { EarlyRetries } from './remedies/early-retries.js';
import { Skips } from './remedies/skips.js';
import { LaneLimits } from './lanes/lane-limits.js';
import { Lanes } from './lanes/lanes.js';
import { FailedCopies } from './dead-letters/failed-copies.js';
import { DeadLetters } from './dead-letters/dead-letters.js';
import { GroupOffsets } from './offsets/group-offsets.js';
import { ConsumerOutcomes } from './common/consumer-outcomes.js';
import { Leadership, notLeading } from './common/leadership.js';
import { NextOffsets, RecordsProposer, type Proposer } from './common/proposals.js';
import { offsetByTimestamp } from './offsets/offset-by-time.js';
import { SendDeduplicator } from './send/send-deduplicator.js';
import { createMessagingProbe, type MessagingProbe } from './common/probe.js';
import { PullCalls } from './receive/pull-calls.js';
import { ReadRules } from './receive/read-rules.js';
import { Puller } from './receive/puller.js';
import { QueueSelector } from './send/queue-selector.js';
import { QueueDivision } from './receive/queue-division.js';
import { LockKeeper } from './receive/lock-keeper.js';
import { RetryTopicDrainer } from './receive/retry-topic-drainer.js';
import { AckBatcher } from './receive/ack-batch.js';
import { ReceiptCalls } from './receive/receipt-calls.js';
import { ReceiptSecret } from './common/receipt-secret.js';
import { Receiver } from './receive/receiver.js';
import { LeaseRenewer } from './receive/lease-renewer.js';
import { topicAgePolicy, type AgePolicy } from './retention/age-policy.js';
import { TopicRetention } from './retention/topic-retention.js';
import { TrimmedQueues } from '../state/trimmed-queues.js';
import { Overlaps, type OverlapsOptions } from './subscriptions/overlaps.js';
import { SubscriptionWatch } from './subscriptions/subscription-watch.js';
import { Sends } from './send/sends.js';
import { FenceManager } from './reassignment/fence-manager.js';
import { GroupReassignment } from './reassignment/group-reassignment.js';
import { Placement, PLACEMENT_RECORD_KINDS } from './placement/placement.js';
import { type ClusterDeletions } from './metadata/cluster-deletions.js';
import { ClusterMetadata } from './metadata/cluster-metadata.js';
import { GroupTime } from './metadata/group-time.js';
import { GroupFormat } from './metadata/group-format.js';
import { TopicsAndGroups } from './metadata/topics-and-groups.js';
import { Transactions } from './transactions/transactions.js';
import { ClientManagedOffsets } from './offsets/client-managed-offsets.js';
import { PullCursors } from './offsets/pull-cursors.js';
import { ReplicaReads } from './receive/replica-reads.js';
import { LiteShares } from './lite/lite-shares.js';
import { TimeLimitedLog } from './common/time-limited-log.js';

/** The dependencies of the messaging service. */
export interface MessagingServiceOptions {
  readonly state: BrokerStateMachine;
  readonly proposer: Proposer;
  readonly consumeQueues: ConsumeQueueStore;
  readonly log: LocalLog & { readonly lastStoreTimestampMs: GroupMs };
  /** Without it, only the log is read. */
  readonly archive?: ArchiveReader;
  readonly clock: Clock<GroupMs>;
  readonly logger: Logger;
  readonly settings: MessagingServiceSettings;
  /** Whether sends are refused for lack of disk space; never when left out. */
  readonly isDiskFull?: () => boolean;
  /** Whether a disk is above `criticalPercent`; never when left out. */
  readonly isDiskCritical?: () => boolean;
  /** When left out, only the limits of topics apply. */
  readonly agePolicy?: () => AgePolicy;
  /** See `TopicLimitOptions`; no limit when left out. */
  readonly nameserverMaxTopics?: () => number;
  /** See `TopicsAndGroups.routesUpdated`; resolves at once when left out. */
  readonly routesUpdated?: () => Promise<void>;
  /** See `TopicsAndGroupsOptions`; nothing is refused when left out. */
  readonly metadataRefusal?: () => MqError | null;
  /** See `TopicsAndGroupsOptions`; a deletion concerns only this broker group when left out. */
  readonly clusterDeletions?: () => ClusterDeletions | null;
  /** See `OverlapsOptions`; every record is admitted when left out. */
  readonly admitsRecord?: OverlapsOptions['admitsRecord'];
  /** See `GroupReassignmentOptions`. */
  readonly queuesFoundMs?: number;
  /** The limit on members of consumer groups; none when left out. */
  readonly maxClients?: number;
  /** Defaults when left out. */
  readonly timerSettings?: Partial<TimerSettings>;
  /** Name of the broker group; part of every receipt handle. */
  readonly brokerGroup: string;
  /** Address written into stored messages; unknown when left out. */
  readonly storeHost?: () => StoredHost;
  /**
   * A Raft read barrier: resolves when a majority has confirmed this replica's leadership and all
   * earlier commits are applied. May be omitted for a single replica.
   */
  readonly confirmLeading?: () => Promise<unknown>;
  /** For the secret of receipt handles; the system's generator when left out. */
  readonly randomBytes?: (sizeBytes: number) => Buffer;
}

/**
 * The leader's operations, independent of any wire protocol. It creates the individual services and
 * notifies them of leadership changes and applied entries; the services handle the calls.
 *
 * A write goes through the Raft log and settles when it is committed and applied. It rejects with
 * MqError TOO_MANY_REQUESTS at a limit, HA_NOT_AVAILABLE if it is known to have failed because
 * leadership was lost, or REQUEST_TIMEOUT if the outcome is unknown. On any replica but a writable
 * leader it rejects with HA_NOT_AVAILABLE, and the caller forwards the request.
 */
export class MessagingService implements StateListener {
  readonly probe: MessagingProbe;
  readonly outcomes: ConsumerOutcomes;
  readonly metadata: TopicsAndGroups;
  readonly sends: Sends;
  readonly recentSends: BrokerStateMachine['recentSends'];
  readonly polls: PollRegistry;
  readonly userShares: readonly UserShares[];
  /** The queues and the records of the log and the archive together. */
  readonly queues: TrimmedQueues;
  readonly log: CombinedLog;
  readonly timeLimitedLog: TimeLimitedLog;
  readonly retention: TopicRetention;
  readonly timers: TimerService;
  /** The metadata shared with the other broker groups. */
  readonly cluster: ClusterMetadata;
  readonly format: GroupFormat;
  readonly groupTime: GroupTime;
  readonly placement: Placement;
  readonly fences: FenceManager;
  readonly moves: GroupReassignment;
  readonly transactions: Transactions;
  readonly consumers: ConsumerCalls;
  readonly pulls: PullCalls;
  readonly receipts: ReceiptCalls;
  readonly readRules: ReadRules;
  readonly clientManagedOffsets: ClientManagedOffsets;
  readonly cursors: PullCursors;
  readonly groupOffsets: GroupOffsets;
  /** Also runs on followers. */
  readonly replicaReads: ReplicaReads;
  readonly division: QueueDivision;
  readonly lockKeeper: LockKeeper;
  /** Followers also track the members that are connected to them. */
  readonly consumerTable: ConsumerTable;
  readonly subscriptions: SubscriptionWatch;
  readonly overlaps: Overlaps;
  readonly lite: LiteService;
  readonly failedCopies: FailedCopies;
  /** Lists and resends dead letters for operators. */
  readonly deadLetterResend: DeadLetterResend;
  readonly skips: Skips;
  readonly earlyRetries: EarlyRetries;
  readonly lanes: Lanes;
  readonly laneLimits: LaneLimits;
  /** Reads and appends messages exactly as they are stored. */
  readonly records: {
    readonly snapshots: QueueSnapshots;
    readonly reader: RecordReader;
    readonly appender: RecordAppender;
  };
  readonly #replication: Pick<Proposer, 'lacksReplicas'>;
  readonly #leadership: Leadership;
  readonly #offsets: NextOffsets;
  readonly #queueSelector: QueueSelector;
  readonly #receiver: Receiver;
  readonly #liteShares: LiteShares;
  /** What runs during a term as the leader, in the order of its start. */
  readonly #termServices: readonly { start?(): void; stop?(): void }[];
  /** Called on every replica, in a microtask, after consumer groups were updated. */
  readonly onGroups = new Listeners<[groups: readonly string[]]>();

  /** Registers the service as the state machine's listener. */
  constructor(options: MessagingServiceOptions) {
    const core = openCore(options, this);
    const groups = openGroups(core);
    const metadata = openMetadata(core, groups);
    const sending = openSending(core);
    const copying = openCopying(core, groups, metadata, sending);
    const consuming = openConsuming(core, groups, metadata, copying);
    const { shared } = core;

    this.probe = shared.probe;
    this.outcomes = shared.outcomes;
    this.queues = shared.consumeQueues;
    this.log = shared.log;
    this.placement = shared.placement;
    this.consumerTable = shared.consumerTable;
    this.timeLimitedLog = core.timeLimitedLog;
    this.polls = core.polls;
    this.recentSends = options.state.recentSends;
    this.#replication = options.proposer;
    this.#leadership = shared.leadership;
    this.#liteShares = shared.liteShares;
    this.#offsets = core.offsets;

    this.division = groups.division;
    this.lockKeeper = new LockKeeper({
      ...shared,
      division: groups.division,
      lastEntryAtMs: options.log.lastStoreTimestampMs,
    });
    this.subscriptions = groups.subscriptions;
    this.cursors = groups.cursors;
    this.groupOffsets = groups.groupOffsets;

    this.format = metadata.format;
    this.groupTime = metadata.groupTime;
    this.cluster = metadata.cluster;
    this.metadata = metadata.names;
    this.moves = metadata.moves;
    this.fences = metadata.fences;
    this.retention = metadata.retention;

    this.timers = sending.timers;
    this.transactions = sending.transactions;
    this.sends = sending.sends;
    this.records = sending.records;
    this.#queueSelector = sending.queueSelector;

    this.failedCopies = copying.copies;
    this.overlaps = copying.overlaps;
    this.deadLetterResend = copying.deadLetterResend;
    this.skips = copying.skips;
    this.earlyRetries = copying.earlyRetries;
    this.lanes = copying.lanes;
    this.laneLimits = new LaneLimits(shared.tables, this.lanes.definitions);
    this.readRules = copying.rules;

    this.lite = consuming.lite;
    this.consumers = consuming.consumers;
    this.clientManagedOffsets = consuming.clientManagedOffsets;
    this.replicaReads = consuming.replicaReads;
    this.pulls = consuming.pulls;
    this.receipts = consuming.receipts;
    this.#receiver = consuming.receiver;

    this.userShares = [
      this.polls.userShares,
      this.transactions.userShares,
      this.transactions.openShares,
      ...this.metadata.shares.userShares,
      this.timers.shares.userShares,
      ...this.#liteShares.userShares,
      this.consumerTable.memberShares,
      this.cursors.userShares,
      this.consumerTable.lockShares,
      ...this.laneLimits.userShares,
    ];
    this.#termServices = [
      this.consumerTable,
      consuming.attempts,
      consuming.renewals,
      this.lite,
      this.timers,
      this.retention.task,
      this.transactions,
      core.secret,
      this.overlaps,
      this.lanes,
      this.fences,
      this.moves,
      this.cursors,
      this.groupOffsets.deferred,
    ];
    options.state.setListener(this);
  }

  /** Converts between group time and the times that users see. */
  get clockCorrections(): ClockCorrections {
    return this.groupTime.corrections;
  }

  /** See `RaftDriver.lacksReplicas`. */
  get lacksReplicas(): boolean {
    return this.#replication.lacksReplicas === true;
  }

  get role(): RoleStatus {
    return this.#leadership.role;
  }

  /** Fails all long polls and cancels all timers. The Raft driver settles pending proposals. */
  stop(): void {
    this.#leadership.stop();
    this.#endTerm();
    this.consumerTable.close();
    this.polls.failAll(
      new MqError(
        'HA_NOT_AVAILABLE',
        'this replica is stopping; send the request to another replica',
      ),
    );
    this.polls.stop();
  }

  /** Called by the state machine. */
  roleChanged(status: RoleStatus): void {
    const change = this.#leadership.become(status);
    if (change === 'began') {
      this.#offsets.reset();
      this.#receiver.reset();
      for (const service of this.#termServices) service.start?.();
    } else if (change === 'ended') {
      this.#endTerm();
      this.polls.failAll(notLeading());
      this.#receiver.reset();
    }
  }

  /** Called by the state machine. Long polls are woken after the Raft driver has returned. */
  applied(effects: ApplyEffects): void {
    for (const group of effects.groupsDeleted) {
      this.metadata.shares.groupChanged(group);
      this.#receiver.locks.forgetGroup(group);
      this.consumerTable.forgetGroup(group);
      this.overlaps.groupDeleted(group);
      this.cursors.groupDeleted(group);
    }
    for (const topic of effects.topicsDeleted) {
      this.metadata.shares.topicChanged(topic);
      this.cursors.topicDeleted(topic);
      this.#offsets.forgetTopic(topic);
      this.#queueSelector.forgetTopic(topic);
      this.#receiver.locks.forgetTopic(topic);
      this.division.forgetTopic(topic);
      this.consumerTable.forgetTopic(topic);
      this.polls.failAll(new MqError('TOPIC_NOT_FOUND', `topic ${topic} was deleted`), topic);
    }
    const { groupsChanged } = effects;
    if (groupsChanged.length > 0) queueMicrotask(() => this.onGroups.emit(groupsChanged));
    if (!this.#leadership.role.writable) return;
    const { timers, halves } = effects;
    if (timers !== null) this.timers.applied(timers);
    if (halves.length > 0) this.transactions.applied(halves);
    this.polls.applied(effects);
    this.fences.applied(effects);
  }

  #endTerm(): void {
    for (const service of this.#termServices) service.stop?.();
    this.#liteShares.clear();
    this.metadata.shares.clear();
  }
}

type Core = ReturnType<typeof openCore>;
type Groups = ReturnType<typeof openGroups>;
type Metadata = ReturnType<typeof openMetadata>;
type Sending = ReturnType<typeof openSending>;
type Copying = ReturnType<typeof openCopying>;

/**
 * Creates what the services of all areas depend on.
 *
 * @param later The services that are created afterward. Only callbacks may read them.
 */
function openCore(
  options: MessagingServiceOptions,
  later: Pick<MessagingService, 'groupOffsets' | 'retention' | 'cursors'>,
) {
  const { state, clock, logger, settings, brokerGroup } = options;
  const { tables } = state;
  const log = new CombinedLog(options.log, options.archive);
  const offsets = new NextOffsets(tables);
  const proposer = new RecordsProposer(options.proposer, offsets, tables, {
    // The deferred commits share the command's entry, so this costs no sync.
    beforeCommand: () => void later.groupOffsets.deferred.propose(),
    afterCommand: (command, outcome) => {
      assert(!later.groupOffsets.deferred.hasWaiting, 'no command overtakes a deferred commit');
      later.retention.rewinds.proposed(command, outcome);
    },
  });
  const shared = {
    state,
    tables,
    consumeQueues: new TrimmedQueues(options.consumeQueues, tables, log),
    proposer,
    leadership: new Leadership(),
    log,
    clock,
    logger,
    settings,
    storeHost: options.storeHost ?? ((): StoredHost => UNKNOWN_HOST),
    brokerGroup,
    placement: new Placement(tables, clock),
    liteShares: new LiteShares(tables.lite, settings),
    consumerTable: new ConsumerTable({
      clock,
      maxClients: options.maxClients ?? Infinity,
      expiryMs: settings.clientExpiryMs,
      sweepCursors: (entry) => later.cursors.sweep(entry),
    }),
    probe: createMessagingProbe(),
    outcomes: new ConsumerOutcomes(tables, clock),
  };
  return {
    options,
    later,
    /** The options that most services take. */
    shared,
    offsets,
    timeLimitedLog: new TimeLimitedLog(log, clock),
    polls: new PollRegistry(clock, settings),
    secret: new ReceiptSecret({ ...shared, randomBytes: options.randomBytes ?? randomBytes }),
    confirmLeading: options.confirmLeading ?? (() => Promise.resolve()),
  };
}

/** Creates the services that track the queues, subscriptions and offsets of consumer groups. */
function openGroups({ shared, polls, later }: Core) {
  const division = new QueueDivision({ ...shared, polls });
  const subscriptions = new SubscriptionWatch({
    ...shared,
    groupExists: (group) => shared.tables.groups.has(group),
  });
  const cursors = new PullCursors({
    ...shared,
    polls,
    resetWithoutCommand: (command, outcome) => later.retention.rewinds.proposed(command, outcome),
  });
  const groupOffsets = new GroupOffsets({ ...shared, cursors });
  return { division, subscriptions, cursors, groupOffsets };
}

/** Creates the services that change metadata, and those that enforce it: reassignment and retention. */
function openMetadata({ options, shared, polls }: Core, { cursors }: Groups) {
  const format = new GroupFormat(shared);
  const groupTime = new GroupTime(shared);
  const cluster = new ClusterMetadata(shared);
  const names = new TopicsAndGroups({
    ...shared,
    cluster,
    nameserverMaxTopics: options.nameserverMaxTopics ?? (() => Infinity),
    routesUpdated: options.routesUpdated ?? (() => Promise.resolve()),
    metadataRefusal: options.metadataRefusal ?? (() => null),
    clusterDeletions: options.clusterDeletions ?? (() => null),
  });
  const moving = { ...shared, names, cluster };
  const moves = new GroupReassignment({ ...moving, cursors, queuesFoundMs: options.queuesFoundMs });
  const fences = new FenceManager({
    ...moving,
    wake: (topic) => polls.wake(topic, null),
    isOrderly: (group, topic) => shared.consumerTable.isOrderly(group, topic),
  });
  for (const kind of PLACEMENT_RECORD_KINDS)
    shared.tables.metadata.watchKind(kind, (...[name]) => {
      shared.placement.changed(kind, name);
      fences.changed(kind, name);
    });
  const retention = new TopicRetention({
    ...shared,
    cluster,
    agePolicy: options.agePolicy ?? (() => topicAgePolicy(shared.clock)),
    purged: (topic) => cursors.topicPurged(topic),
  });
  return { format, groupTime, cluster, names, moves, fences, retention };
}

/** Creates the services that store messages: sends, delayed messages, transactions and exact copies. */
function openSending(core: Core) {
  const { options, shared, polls, secret, confirmLeading } = core;
  const queueSelector = new QueueSelector(shared);
  const stored = {
    ...shared,
    recent: options.state.recentSends,
    log: core.timeLimitedLog,
    // A duplicate send must not restore a purged message.
    consumeQueues: shared.consumeQueues.withTrimmed,
    proposer: options.proposer,
    offsets: core.offsets,
  };
  const timers = new TimerService({
    ...stored,
    records: shared.proposer,
    onFatal: options.state.onFatal,
    isDiskCritical: options.isDiskCritical ?? (() => false),
    queueSelector,
    settings: { ...defaultsOf(timerSettings), ...options.timerSettings },
  });
  const sending = { ...shared, queueSelector, replication: options.proposer };
  const transactions = new Transactions(sending);
  const deduplicator = new SendDeduplicator(stored);
  const sends = new Sends({ ...sending, deduplicator, timers, transactions, secret });
  const records = {
    snapshots: new QueueSnapshots({ ...shared, polls, secret, confirmLeading }),
    reader: new RecordReader({ ...shared, timers }),
    appender: new RecordAppender({ ...stored, queueSelector, timers }),
  };
  return { queueSelector, timers, transactions, sends, records };
}

/** Creates the services that copy messages to the retry topic or dead-letter queue of a consumer group. */
function openCopying(
  { options, shared, polls, timeLimitedLog }: Core,
  { division, subscriptions, groupOffsets }: Groups,
  { names, cluster }: Metadata,
  { timers }: Sending,
) {
  const copies = new FailedCopies(shared);
  const copying = {
    ...shared,
    names,
    cluster,
    log: timeLimitedLog,
    copies,
    groupOffsets,
    watch: subscriptions,
    isDiskFull: options.isDiskFull ?? (() => false),
    endPolls: (group: string) => polls.timeOutGroup(group),
  };
  const overlaps = new Overlaps({
    ...copying,
    rebalance: (group) => division.notifyChange(group),
    admitsRecord: options.admitsRecord ?? (() => true),
  });
  const deadLetterResend = new DeadLetterResend({ ...copying, log: shared.log });
  const skips = new Skips({
    ...copying,
    filtersOf: (group, topic) => rules.filtersOf(group, topic),
    isPulled: ({ group, topic }) => shared.consumerTable.isOrderly(group, topic),
  });
  const earlyRetries = new EarlyRetries({ ...copying, timers });
  const lanes = new Lanes({ ...copying, overlaps, retries: earlyRetries });
  const rules: ReadRules = new ReadRules({
    ...shared,
    division,
    overlaps,
    subscriptions,
    lanes,
    skips,
  });
  return { copies, overlaps, deadLetterResend, skips, earlyRetries, lanes, rules };
}

/** Creates the services that deliver messages and handle acknowledgments. */
function openConsuming(
  { options, shared, polls, secret, timeLimitedLog, confirmLeading }: Core,
  { division, subscriptions, cursors, groupOffsets }: Groups,
  { names }: Metadata,
  { copies, overlaps, rules }: Copying,
) {
  const { tables, clock, consumeQueues, log } = shared;
  const delivering = {
    ...shared,
    log: timeLimitedLog,
    consumeQueues: new DeliveryQueues(consumeQueues, tables.lite),
  };
  const deadLetters = new DeadLetters({ ...delivering, copies });
  const renewals = new LeaseRenewer(shared);
  const attempts = new ReceiveDeduplicator(shared);
  const receiver = new Receiver({
    ...delivering,
    division,
    overlaps,
    rules,
    deadLetters,
    secret,
    polls,
    attempts,
    renewals,
  });
  const lite = new LiteService({
    ...shared,
    queues: consumeQueues,
    offsetByTime: (...query) => offsetByTimestamp({ consumeQueues, log }, ...query),
  });
  const pulling = { ...shared, polls, overlaps, rules };
  const consumers = new ConsumerCalls({
    ...shared,
    names,
    secret,
    receiver,
    puller: new Puller(pulling),
    subscriptions,
    division,
    retryDrainer: new RetryTopicDrainer({ ...shared, receiver }),
    groupOffsets,
    lite,
    renewals,
    confirmLeading,
  });
  const clientManagedOffsets = new ClientManagedOffsets({
    ...shared,
    cursors,
    names,
    division,
    groupOffsets,
    consumers,
  });
  const replicaReads = new ReplicaReads({
    ...shared,
    groupOffsets,
    rules,
    puller: new Puller({
      ...pulling,
      // The leader counts the messages.
      probe: createMessagingProbe(),
      outcomes: new ConsumerOutcomes(tables, clock),
      servesInAnyRole: true,
    }),
  });
  const batcher = new AckBatcher(options.proposer);
  const { locks } = receiver;
  const receipts = new ReceiptCalls({ ...shared, batcher, secret, deadLetters, locks });
  return {
    renewals,
    attempts,
    receiver,
    lite,
    consumers,
    clientManagedOffsets,
    pulls: new PullCalls({ offsets: clientManagedOffsets, consumers }),
    replicaReads,
    receipts,
  };
}
