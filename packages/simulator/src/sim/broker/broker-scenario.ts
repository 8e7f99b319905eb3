import { defaultsOf, type Prng } from '@raftmq/base';
import {
  messagingServiceSettings,
  stateSettings,
  type GroupConfig,
  type TopicConfig,
  type StateSettings,
} from '@raftmq/broker/internal';
import { parseMessageFilter, READ_WRITE, tagFilter, type MessageFilter } from '@raftmq/protocol';
import { drawScenario, type Scenario } from '../cluster/scenario.js';
import { type BrokerSetup } from './broker-application.js';

/** A consumer group of the simulation, and how its consumers behave. */
export interface SimGroup {
  readonly config: GroupConfig;
  readonly topic: string;
  /** null = every message. */
  readonly tags: readonly string[] | null;
  /** A tag or SQL92 filter that accepts `tags`. */
  readonly filter: MessageFilter;
  /** Set for a member of a group with a lane, while it is deployed with fewer tags. */
  readonly isNarrowed?: true;
  /** The number of gRPC members. */
  readonly consumers: number;
  /** If set, only this member keeps `filter`, and the others change theirs. */
  readonly steadyMember?: string;
  /** The broker groups that have served a read of the steady member so far. */
  readonly steadyServedBy?: Set<string>;
  /** What an operator has deployed, if the group is or has a lane. */
  readonly deployment?: Deployment;
  /** Absent if the group has no remoting members. */
  readonly remoting?: {
    readonly members: number;
    /** The members lock their queues and consume in order. */
    readonly orderly: boolean;
    /** The members' `maxReconsumeTimes`. */
    readonly retriesMax: number;
    /** The fraction of the members' runs that have `clientRebalance=false`. Absent = none. */
    readonly serverSideFraction?: number;
  };
}

/** The members follow each change when they next start or poll. */
export interface Deployment {
  isStopped: boolean;
  /** null for that of the group. */
  subscription: Pick<SimGroup, 'topic' | 'tags' | 'filter' | 'isNarrowed'> | null;
  /** The members that may still send a request. */
  readonly running: Set<object>;
}

/** How the remoting clients of a scenario behave. */
interface RemotingScenario {
  /** The simulated length of one second in the Java client's timers and the broker's locks. */
  readonly secondMs: number;
  readonly producers: number;
  /** See `UnknownClients`. */
  readonly hasUnknownClients: boolean;
  /** Set if `slaveReadEnable` is on. */
  readonly slaveReadLagBytes?: number;
  readonly routePollMs: number;
  /** Mean time between two restarts of a consumer; Infinity = never. */
  readonly restartEveryMs: number;
  /** Flow control: a consumer stops pulling from a queue while it has cached more messages. */
  readonly cachedMessagesMax: number;
  /** The usual maximum time that a listener takes for a message. */
  readonly listenerMs: number;
  /** Orderly consumers lose their network, and their listeners take up to 30 s meanwhile. */
  readonly cutsOffOrderly: boolean;
  /** The fraction of messages for which a listener always fails. */
  readonly poisonFraction: number;
  /** The clocks of remoting producers are behind by this, so that their messages look old. Absent = 0. */
  readonly bornAgoMs?: number;
  /** Mean time between two switches of a group's consume mode. Absent = no mode is ever set. */
  readonly switchEveryMs?: number;
}

/** Everything one seed decides about a broker group and its clients. */
export interface BrokerScenario {
  readonly cluster: Scenario;
  /** The minimum election timeout, which is the unit of all other times. */
  readonly unitMs: number;
  readonly setup: BrokerSetup;
  readonly topics: readonly TopicConfig[];
  readonly groups: readonly SimGroup[];
  /** The lane of one of `groups`. The broker creates its consumer group. */
  readonly lane?: SimGroup;
  /** The fraction of messages that have one of a few keys. Absent = none. */
  readonly keyFraction?: number;
  /** Whether an operator steps and corrects the clocks. */
  readonly hasClockSteps?: true;
  readonly producers: number;
  /** The calls that a producer makes at once to a NORMAL topic. Absent = one. */
  readonly concurrentSends?: number;
  readonly messagesPerSendMax: number;
  readonly bodyBytesMax: number;
  readonly tagNames: readonly string[];
  /** The probability that a response is lost. */
  readonly responseLoss: number;
  readonly clientLatencyMs: number;
  readonly clientTimeoutMs: number;
  readonly resendMax: number;
  /** The maximum delay of a delayed message. */
  readonly delayMaxMs: number;
  readonly recallProbability: number;
  /**
   * The probability that a producer leaves a transaction undecided, forcing a transaction check.
   */
  readonly orphanProbability: number;
  /** The probability that a decision is followed by the opposite decision. */
  readonly contraryProbability: number;
  /** Mean pause between two resets of a group's offsets; Infinity = never. */
  readonly resetEveryMs: number;
  /** Mean time between two deletions of a topic, which is then recreated; Infinity = never. */
  readonly recreateTopicEveryMs: number;
  /** Mean time between two changes of a group's settings; Infinity = never. */
  readonly groupChangeEveryMs: number;
  /** The probability that a receive call asks for automatic lease renewal. */
  readonly autoRenewProbability: number;
  /** The lite topics of the LITE topic. */
  readonly liteNames: readonly string[];
  /** The probability that a consumer reads its offset, and then pulls or skips ahead. */
  readonly offsetProbability: number;
  readonly receiveBatchMax: number;
  readonly invisibleMaxMs: number;
  readonly pollingMaxMs: number;
  /** The probabilities of what a consumer does with a message instead of acknowledging it. */
  readonly nackProbability: number;
  readonly forgetProbability: number;
  readonly deadLetterProbability: number;
  readonly extendProbability: number;
  readonly consumerThinkMs: number;
  /** Fraction of consumers that work like the push consumers of SDKs. */
  readonly pushFraction: number;
  /** Every node computes a digest of its whole state after this many entries. */
  readonly digestEvery: number;
  /** Mean time between two failed reads of a state store or a ConsumeQueue; Infinity = never. */
  readonly readFaultEveryMs: number;
  /** Absent if all clients use gRPC. */
  readonly remoting?: RemotingScenario;
}

const HOUR_MS = 3_600_000;

/** Draws a broker group, its clients and its faults. */
export function drawBrokerScenario(seed: number, random: Prng): BrokerScenario {
  const base = drawScenario(seed, random.fork('cluster'));
  const unitMs = base.core.minElectionTimeoutMs!;
  const topics: TopicConfig[] = [
    {
      name: 'normal',
      type: random.pick(['NORMAL', 'NORMAL', 'PRIORITY']),
      queues: random.integer(1, 4),
      permission: READ_WRITE,
    },
    { name: 'fifo', type: 'FIFO', queues: random.integer(1, 3), permission: READ_WRITE },
    { name: 'tx', type: 'TRANSACTION', queues: random.integer(1, 2), permission: READ_WRITE },
    { name: 'delay', type: 'DELAY', queues: random.integer(1, 2), permission: READ_WRITE },
  ];
  const withLite = random.withProbability(0.3);
  if (withLite)
    topics.push({
      name: 'lite',
      type: 'LITE',
      queues: random.integer(1, 2),
      permission: READ_WRITE,
    });
  // No resets with independent retention: only some logs would still have the old messages.
  const resets = base.ownRetention ? Infinity : 1;
  const maxAttempts = random.pick([2, 4, 16]);
  const group = (name: string, topic: string, fifo: boolean, tags: string[] | null): SimGroup => ({
    // RocketMQ's default retry delays would outlast the run.
    config: { name, fifo, maxAttempts, retryPolicy: { kind: 'list', waitsMs: [unitMs] } },
    topic,
    tags,
    filter: random.withProbability(0.5) ? tagFilter(tags) : sqlFilter(tags),
    consumers: random.integer(1, 3),
  });
  return withEnoughThroughput({
    cluster: clusterOf(base, unitMs, random),
    unitMs,
    setup: {
      messaging: {
        ...defaultsOf(messagingServiceSettings),
        autoCreateGroup: false,
        groupMaxAttempts: maxAttempts,
        maxOpenMessages: random.pick([32, 1000]),
        maxPollersPerQueue: 64,
        maxPollers: 256,
        queueLockWaitMs: Math.round(unitMs),
        transactionCheckFirstMs: Math.round(unitMs * random.pick([0.5, 5])),
        transactionCheckIntervalMs: Math.round(unitMs * random.pick([1, 5])),
        transactionCheckMax: random.pick([1, 3, 15]),
        transactionOutcomeMs: 86_400_000,
      },
      state: {
        ...defaultsOf(stateSettings),
        checkpointIntervalMs: Math.round(unitMs * random.pick([0.5, 2, 10])),
        checkpointLogBytes: random.pick([8192, 1_048_576]),
        maxCheckpointRows: random.pick([16, 16_384]),
        // Deduplication must survive clock jumps.
        sendDedupWindowMs: 24 * 3_600_000,
        stateFlushIntervalMs: Math.round(unitMs * random.pick([1, 5, 1000])),
        ...(base.ownRetention ? savedOften(unitMs) : {}),
      },
      timers: { maxLoadedTimers: random.pick([2, 64, 20_000]) },
      queueFileEntries: random.pick([4, 16, 1000]),
      openQueueFilesMax: random.pick([2, 128]),
      queueJournal: queueJournalOf(random.fork('queue journal')),
    },
    topics,
    groups: [
      group('everyone', 'normal', false, null),
      group('picky', 'normal', false, ['a']),
      group('ordered', 'fifo', true, null),
      group('settled', 'tx', false, null),
      group('delayed', 'delay', false, null),
      ...(random.withProbability(0.5) ? [group('ordered-picky', 'fifo', true, ['a', 'b'])] : []),
      ...(withLite ? [group('lite', 'lite', random.withProbability(0.5), null)] : []),
    ],
    producers: random.integer(1, 3),
    messagesPerSendMax: random.pick([1, 3, 8]),
    bodyBytesMax: random.pick([10, 300]),
    tagNames: ['a', 'b', 'c'],
    responseLoss: random.pick([0, 0.05, 0.3]),
    clientLatencyMs: unitMs * random.pick([0.001, 0.01, 0.05]),
    clientTimeoutMs: unitMs * random.pick([1, 3, 10]),
    delayMaxMs: unitMs * random.pick([0.5, 5, 30]),
    recallProbability: random.pick([0, 0.1, 0.3]),
    orphanProbability: random.pick([0, 0.2, 0.8]),
    contraryProbability: random.pick([0, 0.2]),
    resetEveryMs: (random.withProbability(0.4) ? unitMs * random.pick([3, 10]) : Infinity) * resets,
    recreateTopicEveryMs: random.withProbability(0.3) ? unitMs * random.pick([3, 10]) : Infinity,
    groupChangeEveryMs: random.withProbability(0.3) ? unitMs * random.pick([2, 5]) : Infinity,
    autoRenewProbability: random.pick([0, 0, 0.2, 0.7]),
    liteNames: Array.from({ length: random.integer(1, 8) }, (_, i) => `l${i}`),
    offsetProbability: random.pick([0, 0.05]),
    resendMax: random.pick([0, 2, 5]),
    receiveBatchMax: random.pick([1, 4, 16]),
    invisibleMaxMs: unitMs * random.pick([0.5, 2, 8]),
    pollingMaxMs: unitMs * random.pick([0, 2, 6]),
    nackProbability: random.pick([0, 0.1, 0.4]),
    forgetProbability: random.pick([0, 0.05, 0.2]),
    deadLetterProbability: random.pick([0, 0.05]),
    extendProbability: random.pick([0, 0.1]),
    consumerThinkMs: unitMs * random.pick([0, 0.05, 0.3]),
    pushFraction: random.fork('push').pick([0, 0.5, 1]),
    digestEvery: random.pick([1, 7, 50]),
    readFaultEveryMs:
      base.faults.length === 0 || base.leaderStays
        ? Infinity
        : unitMs * random.fork('read faults').pick([1, 4, ...Array<number>(6).fill(Infinity)]),
  });
}

/** The clients of a scenario make a few dozen calls at once. */
const CALLS_IN_FLIGHT = 50;

/**
 * Each retry of a call adds an entry. If the leader sends one entry per request, and cannot replicate
 * the calls in flight within their timeout, the backlog never ends. Such a leader sends batches
 * instead, as it does by default.
 */
function withEnoughThroughput(scenario: BrokerScenario): BrokerScenario {
  const { cluster, clientTimeoutMs } = scenario;
  const { core, network } = cluster;
  const roundTrips = clientTimeoutMs / (2 * (network.latencyMinMs + network.latencyMeanMs));
  if (roundTrips * core.maxInflightAppends! >= CALLS_IN_FLIGHT) return scenario;
  const maxAppendBytes = Math.max(2048, core.maxAppendBytes!);
  return { ...scenario, cluster: { ...cluster, core: { ...core, maxAppendBytes } } };
}

/** Send calls share a run only if they wait for the same log entry, and the entry has space. */
export function withSharedRuns(scenario: BrokerScenario): BrokerScenario {
  const { cluster, topics, unitMs } = scenario;
  const driver = { ...cluster.driver, maxUnsyncedEntries: 1, maxBatchRecords: 64 };
  return {
    ...scenario,
    cluster: { ...cluster, driver, thinkMs: unitMs * 0.3 },
    topics: topics.map((one) => (one.type === 'PRIORITY' ? { ...one, type: 'NORMAL' } : one)),
    concurrentSends: 4,
    messagesPerSendMax: 2,
    clientLatencyMs: unitMs * 0.001,
  };
}

/** A log can be compacted only up to the saved state, so save often. */
export function savedOften(unitMs: number): Partial<StateSettings> {
  return { checkpointIntervalMs: unitMs / 2, stateFlushIntervalMs: unitMs / 2 };
}

const SQL_FILTER_TYPE = 2;

/** An SQL92 expression that accepts these tags; null = every message. */
export function sqlOf(tags: readonly string[] | null): string {
  const list = tags?.map((tag) => `'${tag}'`).join(', ');
  return list === undefined ? 'TRUE' : `TAGS IN (${list})`;
}

export function sqlFilter(tags: readonly string[] | null): MessageFilter {
  return parseMessageFilter(SQL_FILTER_TYPE, sqlOf(tags));
}

/** Adapts a Raft scenario to the broker workload, with larger records and slower clients. */
function clusterOf(base: Scenario, unitMs: number, random: Prng): Scenario {
  return {
    ...base,
    // If acknowledged messages could be lost, no client guarantee could be checked.
    logUnverified: 'minority',
    core: {
      ...base.core,
      maxUncommittedBytes: Math.max(65_536, base.core.maxUncommittedBytes!),
    },
    driver: {
      ...base.driver,
      maxBatchBytes: random.pick([2048, 16_384, 65_536]),
      maxQueuedProposals: random.pick([8, 1000]),
      maxQueuedProposalBytes: random.pick([16_384, 1_048_576]),
      maxUncommittedBytes: random.pick([65_536, 1_048_576]),
    },
    segmentSizeBytes: random.pick([16_384, 65_536, 262_144]) / (base.ownRetention ? 16 : 1),
    cacheBytes: random.pick([2048, 65_536, 1_048_576]),
    safetyMs: unitMs * random.pick([10, 20, 30]),
    livenessMs: base.livenessMs + unitMs * 60,
    thinkMs: unitMs * random.pick([0.1, 0.3, 1]),
    compactEveryMs: Math.min(
      random.withProbability(0.3) ? unitMs * 4 : Infinity,
      base.ownRetention ? base.compactEveryMs : Infinity,
    ),
    wallSkewMaxMs: unitMs * random.pick([0, 0.5]),
    wallJumpsMs: random.withProbability(0.7)
      ? [-unitMs, unitMs, unitMs * 3]
      : [-HOUR_MS, -unitMs, unitMs, HOUR_MS],
  };
}

function queueJournalOf(random: Prng): BrokerSetup['queueJournal'] {
  return {
    fromStart: random.pick([1, 1, 2, Infinity]),
    limits: {
      queueEntries: random.pick([3, 20, 1024]),
      totalEntries: random.pick([10, 1_000_000]),
      slackBytes: random.pick([0, 1_000_000]),
    },
  };
}
