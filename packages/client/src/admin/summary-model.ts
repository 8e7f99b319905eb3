import { type DeliveryOutcomes, type GroupDiagnosis, type OpenMessage } from './group-diagnosis.js';
import { type Lane } from './lane-model.js';
import {
  type ConsumerGroupInfo,
  type ConsumerGroupStatus,
  type MissingBrokerGroup,
  type SubscriptionConflict,
  type TopicInfo,
} from './model.js';

/** The orders of a list of topics. `rate` is the send rate, and `lag` is the largest lag. */
export const TOPIC_SORTS = ['name', 'messages', 'size', 'rate', 'lag'] as const;
/**
 * The orders of a list of consumer groups. `delay` is the lag in time, `rate` is the delivery rate,
 * and `state` is the severity of the diagnosis.
 */
export const GROUP_SORTS = [
  'name',
  'lag',
  'delay',
  'rate',
  'members',
  'dead-letters',
  'state',
] as const;

/** Accepts figures that a broker has already computed. */
export interface FreshnessOptions {
  /**
   * How old the figures may be in milliseconds, at most 35,000. Set it when you poll, so that all
   * callers share one computation. Default: 0.
   */
  readonly maxAgeMs?: number | undefined;
}

/** Filters, sorts and pages a list. */
export interface SummaryOptions<Sort extends string> extends FreshnessOptions {
  /** Lists only names that contain this text, in any case. */
  readonly filter?: string | undefined;
  /** The order. Equal rows are ordered by name. Default: `name`. */
  readonly sort?: Sort | undefined;
  /** Whether the largest value comes first. Default: true, except when sorting by name. */
  readonly descending?: boolean | undefined;
  /** Returns the rows in any order, which is faster for a long list. Default: false. */
  readonly unsorted?: boolean | undefined;
  /** The number of rows to skip. Default: 0. */
  readonly offset?: number | undefined;
  /** Maximum number of rows. Default: all. */
  readonly limit?: number | undefined;
}

/** Options of `AdminClient.topics.summarize`. */
export interface SummarizeTopicsOptions extends SummaryOptions<(typeof TOPIC_SORTS)[number]> {
  /** Whether to include system, retry and dead-letter topics. Default: true. */
  readonly system?: boolean | undefined;
}

/** Options of `AdminClient.consumerGroups.summarize`. */
export interface SummarizeGroupsOptions extends SummaryOptions<(typeof GROUP_SORTS)[number]> {
  /** Lists only the groups that read this topic, with their figures in this topic. */
  readonly topic?: string | undefined;
  /** Lists only the groups whose diagnosis is a warning or an error. Default: false. */
  readonly unhealthy?: boolean | undefined;
}

/** Options of `AdminClient.consumerGroups.inspect`. */
export interface InspectGroupOptions {
  /** Maximum number of `openMessages`, from 0 to 1,000. Default: 100. */
  readonly limit?: number | undefined;
  /**
   * How long a message may stay unacknowledged before that is a problem, in milliseconds. Default:
   * what the group has asked for, or usually takes.
   */
  readonly stalledAfterMs?: number | undefined;
}

/** A result that may lack some broker groups. */
export interface PartialResult {
  /** The broker groups that did not respond. If there are any, all totals are too low. */
  readonly missing: readonly MissingBrokerGroup[];
}

/** One page of a list. */
export interface SummaryPage<Row> extends PartialResult {
  /** The rows of the page. */
  readonly items: readonly Row[];
  /** The number of rows on all pages. */
  readonly total: number;
}

/** A topic over all broker groups. Rates are per second, over the last 10 to 20 seconds. */
export interface TopicSummary extends Omit<TopicInfo, 'queues'> {
  /** The number of queues on all broker groups together. */
  readonly queues: number;
  /** The broker groups that have the topic. */
  readonly brokerGroups: readonly string[];
  /** The number of stored messages. */
  readonly messages: number;
  /** Their size in bytes, for one replica; null if a broker has not measured it yet. */
  readonly sizeBytes: number | null;
  /** Whether `sizeBytes` is an estimate. */
  readonly sizeEstimated: boolean;
  /** Messages sent per second. */
  readonly inRate: number;
  /** Body bytes sent per second. */
  readonly inBytesRate: number;
  /** Messages delivered per second, to all consumer groups together. */
  readonly outRate: number;
  /** The number of consumer groups that have read the topic, and that you may list. */
  readonly consumerGroups: number;
  /** The largest lag of these groups, in messages. */
  readonly maxLag: number;
}

/** The result of `AdminClient.topics.inspect`. */
export interface TopicDetail extends PartialResult {
  /** The totals. */
  readonly summary: TopicSummary;
  /** The configuration. */
  readonly config: TopicInfo;
  /** The retention limits. */
  readonly retention: {
    /** Maximum age of a message in milliseconds; 0 means `defaultRetentionMs`. */
    readonly retentionMs: number;
    /** Maximum size of the topic on each broker group in bytes; 0 means no limit. */
    readonly retentionBytes: number;
  };
  /** The brokers' setting `retentionMs`; the smallest if the broker groups differ. */
  readonly defaultRetentionMs: number;
  /** The estimated space of the retained messages, counting one replica of each broker group. */
  readonly tiers: {
    /** Bytes in the commit log. */
    readonly logBytes: number;
    /** Compressed bytes in local archive files, with their indexes and traces. */
    readonly archiveBytes: number;
    /** Compressed bytes in S3. */
    readonly s3Bytes: number;
  };
  /** The queues of all broker groups. */
  readonly queues: readonly {
    /** The broker group. */
    readonly brokerGroup: string;
    /** The number of the queue. */
    readonly queueId: number;
    /** The offset of the oldest retained message. */
    readonly minOffset: number;
    /** The offset that the next message gets. */
    readonly maxOffset: number;
    /** Whether the queue accepts no messages, and is removed once it is consumed. */
    readonly leaving: boolean;
  }[];
}

/** A consumer group over all broker groups. Rates are per second, over the last 10 to 20 seconds. */
export interface ConsumerGroupSummary extends Pick<
  ConsumerGroupInfo,
  'name' | 'fifo' | 'maxAttempts'
> {
  /** Whether remoting members have locked its queues, and so consume in order even without `fifo`. */
  readonly orderly: boolean;
  /** The lane that it is, or else its lane that is not closed; null if there is none. */
  readonly lane: Lane | null;
  /** Whether delivery is paused. */
  readonly paused: boolean;
  /** The broker groups that have the consumer group. */
  readonly brokerGroups: readonly string[];
  /** The topics that it has read, without its retry topic. */
  readonly topics: readonly string[];
  /** The number of unacknowledged messages that match its filters. */
  readonly lag: number;
  /** Whether `lag` was estimated from samples. */
  readonly lagEstimated: boolean;
  /** The age of the oldest of these messages in milliseconds; 0 without lag, null if unknown. */
  readonly lagMs: number | null;
  /** The number of messages that its members hold. */
  readonly inFlight: number;
  /**
   * The number of messages that wait for another delivery. Those that a remoting consumer has sent
   * back are not part of `lag` until they are due.
   */
  readonly retrying: number;
  /** The deliveries of the last 50 to 60 seconds, at the current leaders. */
  readonly lastMinute: DeliveryOutcomes;
  /** The number of connected members, of both protocols. */
  readonly members: number;
  /** The number of dead letters that were not resent or discarded. */
  readonly deadLetters: number;
  /** The topics in which retention has deleted messages before the group acknowledged them. */
  readonly deletedUnread: readonly {
    /** The name of the topic. */
    readonly topic: string;
    /** The number of messages since the group was created. Its filter is not applied. */
    readonly count: number;
    /** When the last of them were deleted, in Unix milliseconds. */
    readonly lastAtMs: number;
  }[];
  /** Messages sent to its topics per second. */
  readonly inRate: number;
  /** Messages delivered to it per second, including retries. */
  readonly outRate: number;
  /** Whether the group keeps up, and if not, why. */
  readonly diagnosis: GroupDiagnosis;
}

/** The progress of a consumer group in one queue. */
export type QueueProgress = ConsumerGroupStatus['progress'][number] & {
  /** The broker group of the queue. */
  readonly brokerGroup: string;
  /** The age of the oldest unacknowledged message in milliseconds; null if unknown. */
  readonly lagMs: number | null;
  /** The client that last received that message; null if it was not delivered. */
  readonly clientId: string | null;
};

/** The result of `AdminClient.consumerGroups.inspect`. */
export interface ConsumerGroupDetail extends PartialResult {
  /** The totals and the diagnosis. */
  readonly summary: ConsumerGroupSummary;
  /** The configuration. */
  readonly config: ConsumerGroupInfo;
  /** The queues of all broker groups. */
  readonly queues: readonly QueueProgress[];
  /** The topics to which the members subscribe differently, by broker group. */
  readonly conflicts: readonly (SubscriptionConflict & { readonly brokerGroup: string })[];
  /**
   * The first in-flight and retrying messages of each queue, oldest first. Of a remoting pull
   * consumer, only the message at the committed offset is known.
   */
  readonly openMessages: readonly OpenMessage[];
}

/** Rates per second over the last 10 seconds, and totals over all consumer groups. */
export interface TrafficStats {
  /** Messages sent per second. */
  readonly inRate: number;
  /** Body bytes sent per second. */
  readonly inBytesRate: number;
  /** Messages delivered per second. */
  readonly outRate: number;
  /** Body bytes delivered per second. */
  readonly outBytesRate: number;
  /** The lag in messages. */
  readonly lag: number;
  /** The number of dead letters that were not resent or discarded. */
  readonly deadLetters: number;
}

/** The result of `AdminClient.cluster.stats`. */
export interface ClusterStats extends TrafficStats, PartialResult {
  /** The number of topics, without system, retry and dead-letter topics. */
  readonly topics: number;
  /** The number of consumer groups. */
  readonly consumerGroups: number;
  /** The part of each broker group that responded. */
  readonly brokerGroups: readonly (TrafficStats & { readonly brokerGroup: string })[];
}

/** Options of `AdminClient.cluster.history`. Set at most one; the default is the whole cluster. */
export interface HistoryOptions {
  /** A topic. */
  readonly topic?: string | undefined;
  /** A consumer group. */
  readonly consumerGroup?: string | undefined;
}

/** Rates and lag at one time, over all broker groups. */
export interface HistorySample {
  /** The time in Unix milliseconds. */
  readonly timeMs: number;
  /** Messages sent per second; for a consumer group, to the topics that it reads. */
  readonly inRate: number;
  /** Messages delivered per second. */
  readonly outRate: number;
  /**
   * Unacknowledged messages. For a topic, the total of the largest lag in each broker group; null
   * unless you may list all consumer groups.
   */
  readonly lag: number | null;
}

/** The result of `AdminClient.cluster.history`. */
export interface ClusterHistory {
  /** Oldest first. A time for which any broker group has no sample is left out. */
  readonly samples: readonly HistorySample[];
  /** The broker groups of which no replica responded. If there are any, `samples` is empty. */
  readonly missing: readonly MissingBrokerGroup[];
}
