import { MqError, type CancelSignal } from '@raftmq/base';
import {
  type LiteStart,
  type MessageFilter,
  type MessageType,
  type PublishMessage,
  type RetryPolicy,
  type BrokerGroupState,
  type TopicType,
} from '@raftmq/protocol';
import { type RoleStatus } from '@raftmq/raft';

export { type PublishMessage, type BrokerGroupState, type TopicType } from '@raftmq/protocol';

/** Bits of {@link TopicConfig.permission}. */
export { READ_WRITE, READABLE, WRITABLE } from '@raftmq/protocol';

/** The failure of a topic whose permission does not allow the operation. */
export function notAllowed(name: string, operation: 'readable' | 'writable'): MqError {
  return new MqError(
    'FORBIDDEN',
    `topic ${name} has no ${operation} queue; change its permission to use it`,
  );
}

/** A topic of this broker group; rows of the replicated state. Names are full names (`namespace%name` with a namespace). */
export interface TopicConfig {
  readonly name: string;
  readonly type: TopicType;
  readonly queues: number;
  /** {@link READABLE}, {@link WRITABLE}, or both. */
  readonly permission: number;
}

/** Where one replica answers clients. */
export interface ReplicaAddress {
  readonly nodeId: number;
  readonly host: string;
  readonly port: number;
}

/** Another broker group of the cluster, as it was last heard of. */
export interface KnownBrokerGroup {
  readonly name: string;
  /** Ascending by id. */
  readonly replicas: readonly ReplicaAddress[];
}

/** A topic as the whole cluster knows it. */
export interface ClusterTopic {
  /** `queues` is their number on each broker group that has any. */
  readonly topic: TopicConfig;
  /** Ascending names of the broker groups that have its queues; null = all, new ones too. */
  readonly brokerGroups: readonly string[] | null;
}

/** What a change of a topic is for the other broker groups. */
export interface TopicReach {
  /** Its queues are on this one only, and where they are already. */
  readonly here?: boolean;
  /** Made by its first use: one that somebody made elsewhere wins. */
  readonly onDemand?: boolean;
}

/** A consumer group; a row of the replicated state. */
export interface GroupConfig {
  readonly name: string;
  /** Ordered consumption. */
  readonly fifo: boolean;
  /** Deliveries before the dead-letter queue, the first one counted: 1 + retries. */
  readonly maxAttempts: number;
  /** Left out: RocketMQ's list of waits. */
  readonly retryPolicy?: RetryPolicy;
  /** Where the group begins in a topic that it reads for the first time. Left out: at its first message. */
  readonly consumeFrom?: ConsumeFrom;
  /** false = paused: nothing is handed out, polls are held. Left out: true. */
  readonly consumeEnabled?: boolean;
}

/** `last`: behind what is there when the group comes; `timestamp`: at the first message stored then or later. */
export type ConsumeFrom =
  | { readonly kind: 'first' }
  | { readonly kind: 'last' }
  | { readonly kind: 'timestamp'; readonly timestampMs: number };

/** One queue of a topic, as one consumer group sees it. */
export interface GroupQueue {
  readonly group: string;
  readonly topic: string;
  readonly queueId: number;
}

export interface PullRequest extends GroupQueue {
  /** Of the first message wanted. */
  readonly offset: number;
  readonly batchSize: number;
  /** Longest time to hold the call when there is nothing; 0 answers at once. */
  readonly pollingMs: number;
  readonly filter: MessageFilter;
  /** Aborted when the caller is gone. */
  readonly signal: CancelSignal;
}

export interface PullResult {
  /** Stored messages, classic layout, ascending; views, valid until the answer is encoded. Empty: nothing in time. */
  readonly records: readonly Buffer[];
  /** Where the next pull goes on: behind the last message looked at. */
  readonly nextOffset: number;
  /** The offset asked for is not in the queue; `nextOffset` is the nearest one that is. */
  readonly misplaced: 'before' | 'behind' | null;
}

/** What a client asks of its lite topics. Names are checked by the caller. */
export interface LiteSubscriptionChange {
  readonly topic: string;
  readonly group: string;
  readonly clientId: string;
  /** Wire number of LiteSubscriptionAction. */
  readonly action: number;
  readonly names: readonly string[];
  readonly start: LiteStart | null;
}

/** A place in a queue by name. */
export type OffsetQuery =
  | { readonly kind: 'beginning' }
  | { readonly kind: 'end' }
  | { readonly kind: 'timestamp'; readonly timestampMs: number };

/** Where a reset puts a group: as {@link OffsetQuery}, or at an offset. */
export type ResetTarget = OffsetQuery | { readonly kind: 'offset'; readonly offset: number };

/** What a reset did to one queue. */
export interface ResetQueue {
  readonly queueId: number;
  /** Committed offset before; 0 where the group had never been. */
  readonly before: number;
  readonly after: number;
}

/** A message as a door hands it over. */
export interface SentMessage extends PublishMessage {
  /** Its topic has to take this type. Left out: any topic will do. */
  readonly messageType?: MessageType;
  /** When it shall be delivered, Unix milliseconds; may lie in the past. Null or left out: at once. */
  readonly deliveryTimestampMs?: number | null;
  /** Instead of a time: it waits for so long from now on. Left out: 0. */
  readonly delayMs?: number;
  /** The queue that its sender chose, the same for all of a call; the last one, if the topic has fewer. Left out: any. */
  readonly chosenQueueId?: number | undefined;
  /** Of a transactional message: time until producers are asked for the first time; null or left out: as the settings say. */
  readonly transactionRecoveryMs?: number | null;
}

/** What became of the messages of one call. */
export interface SendResult {
  /** Of the first message. */
  readonly queueId: number;
  /** Of the first message; the others follow without a gap, unless there are outcomes. */
  readonly firstQueueOffset: number;
  /** One for each message, in order; null = this call stored all of them in one queue, one behind the other. */
  readonly outcomes: readonly SendOutcome[] | null;
}

/** What became of one message. */
export interface SendOutcome {
  /** In its queue; of a transactional message, its number. 0 for one that waits for its time, or was not stored. */
  readonly offset: number;
  /** '' unless the message waits for its time. */
  readonly recallHandle: string;
  /** Of a transactional message. */
  readonly transactionId?: string;
  /** Consumers get one message more because of this call: it had not been stored before, and waits for no decision. */
  readonly isNew: boolean;
  /** Why it was not stored; null when it was. */
  readonly error: unknown;
}

export interface ReceiveRequest {
  readonly group: string;
  readonly topic: string;
  /** One queue, or null for all queues of the topic. */
  readonly queueId: number | null;
  readonly batchSize: number;
  readonly invisibleMs: number;
  /** The lease is prolonged while the client lives. */
  readonly autoRenew: boolean;
  readonly clientId: string;
  /** Longest time to hold the call when there is nothing; 0 answers at once. */
  readonly pollingMs: number;
  readonly filter: MessageFilter;
  readonly attemptId: string | null;
  /**
   * How long ago the call came to the first replica; 0 when absent. Of two calls of one attempt the younger one has someone
   * who listens, also when the older one, held back on its way, comes after it.
   */
  readonly ageMs?: number;
  /** The caller is a classic member, which is in the member list under its own name and reads `%RETRY%group` itself. */
  readonly isRemoting?: true;
  /** Aborted when the caller is gone: what it would have got stays visible. */
  readonly signal: CancelSignal;
}

export interface DeliveredMessage {
  /** The stored message, classic layout; a view, valid until the answer is encoded. */
  readonly record: Buffer;
  readonly receiptHandle: string;
  /** From 1. */
  readonly deliveryAttempt: number;
  readonly invisibleMs: number;
  /** Of a classic retry that failed in another topic of the group than the one asked for. */
  readonly topic?: string;
}

export interface AckTarget {
  readonly messageId: string;
  readonly receiptHandle: string;
}

/**
 * What the group's leader does for clients, a part for each job. Every method that changes something goes through the log
 * and settles when the change is committed and applied; it rejects with MqError: TOO_MANY_REQUESTS at a limit,
 * HA_NOT_AVAILABLE when leadership is lost before the outcome is known to have failed, REQUEST_TIMEOUT when it stays unknown.
 * On a replica that is not a writable leader every such method rejects with HA_NOT_AVAILABLE: callers forward instead.
 */
export interface Messaging {
  readonly role: RoleStatus;
  readonly metadata: Metadata;
  readonly sends: SendMessaging;
  readonly timers: TimerMessaging;
  readonly transactions: TransactionMessaging;
  readonly consumers: ConsumerMessaging;
  readonly receipts: ReceiptMessaging;
}

/** Topics and consumer groups. Any replica can be asked; one that does not lead may be behind. */
export interface Metadata {
  topic(name: string): TopicConfig | null;
  topics(): Iterable<TopicConfig>;
  /**
   * Queues of a topic for consumers. Those from `TopicConfig.queues` on are on their way out: they take nothing new, and go when
   * every consumer group of the topic has finished them, or retention has taken what they held.
   */
  readQueues(name: string): number;
  /** Topics that have, or had, such queues. */
  topicsWithFewerQueues(): Iterable<string>;
  group(name: string): GroupConfig | null;
  groups(): Iterable<GroupConfig>;
  /** What the cluster knows of a topic, with or without queues here; null = nothing. */
  clusterTopic(name: string): ClusterTopic | null;
  /** The broker groups that message groups of a topic are hashed over; null = all that have it. */
  owners(topic: string): readonly string[] | null;
  brokerGroupState(brokerGroup: string): BrokerGroupState;
  /** Broker groups of the cluster, also those that are down; none before this one has met any. */
  brokerGroups(): readonly KnownBrokerGroup[];
  /** One that is gone for good. @throws MqError BAD_REQUEST when it is not known */
  forgetBrokerGroup(name: string): Promise<void>;
  putTopic(topic: TopicConfig, reach?: TopicReach): Promise<void>;
  deleteTopic(name: string): Promise<void>;
  putGroup(group: GroupConfig): Promise<void>;
  deleteGroup(name: string): Promise<void>;
}

/** Takes messages in. */
export interface SendMessaging {
  /**
   * Stores the messages of one call. Those that belong into one queue, by message group, lite topic or priority, get there
   * in their order, in one entry; those with a delivery time wait for it; transactional ones wait for a decision, all of a
   * call or none. A message that was stored lately is not stored again: its place is the answer.
   * @param clientId who will be asked about transactional messages first
   * @throws MqError when nothing was stored, for one reason; TOPIC_NOT_FOUND, FORBIDDEN, MESSAGE_PROPERTY_CONFLICT_WITH_TYPE
   *   and LITE_TOPIC_QUOTA_EXCEEDED among others
   */
  send(topic: string, messages: readonly SentMessage[], clientId?: string): Promise<SendResult>;
}

/** Messages that wait for their time. */
export interface TimerMessaging {
  /**
   * Takes back a message that waits for its time.
   * @returns its message id; rejects with RECALL_FAILED for what is no handle, or was delivered
   */
  recall(topic: string, handle: string): Promise<string>;
}

/** Reads topics for consumer groups, and moves groups in them. */
export interface ConsumerMessaging {
  /** [] when nothing came in time. Creates the group with defaults on first use. */
  receive(request: ReceiveRequest): Promise<readonly DeliveredMessage[]>;
  /** Reads from an offset on, without a lease. Creates the group with defaults on first use. */
  pull(request: PullRequest): Promise<PullResult>;
  /** Sets which lite topics of a topic of type LITE a client takes from. Creates the group with defaults on first use. */
  syncLiteSubscription(change: LiteSubscriptionChange): Promise<void>;
  /** The client said goodbye or expired: what auto-renew held for it becomes visible after 1 s. */
  clientGone(clientId: string, group: string | null): void;
  /**
   * The client's connections broke. If this leader has not heard of it for so long either, what auto-renew held for it becomes
   * visible after 1 s.
   */
  clientLost(clientId: string, silenceMs: number): void;
  /** The client was heard of: its auto-renewed leases live on. */
  clientSeen(clientId: string): void;
  /**
   * Everything below `offset` is consumed: it counts as acknowledged, whoever holds it. Never moves a group back.
   * @returns the group's committed offset now: `offset`, or a later one that it had already
   * @throws MqError ILLEGAL_OFFSET beyond the queue
   */
  updateOffset(queue: GroupQueue, offset: number): Promise<number>;
  /**
   * The committed offset; null when the group has none in this queue. Never one from before the call: a leader that was
   * replaced, and does not know yet, has no answer.
   * @throws MqError as {@link queryOffset}
   */
  committedOffset(queue: GroupQueue): Promise<number | null>;
  /** As new as {@link committedOffset}. @throws MqError TOPIC_NOT_FOUND, FORBIDDEN for a queue that does not exist */
  queryOffset(topic: string, queueId: number, query: OffsetQuery): Promise<number>;
  /**
   * Puts a group somewhere else, also back: what it holds is dropped, and its receipt handles are void.
   * @param queueId one queue, or null for all of the topic
   * @param dryRun only says what would be done
   */
  resetOffset(
    group: string,
    topic: string,
    queueId: number | null,
    target: ResetTarget,
    dryRun: boolean,
  ): Promise<readonly ResetQueue[]>;
}

/** Answers about messages that were handed out, by their receipt handles. */
export interface ReceiptMessaging {
  /** One entry per target, in order: null = acknowledged. */
  ack(
    group: string,
    topic: string,
    targets: readonly AckTarget[],
  ): Promise<readonly (MqError | null)[]>;
  /** @returns the new receipt handle */
  changeInvisible(
    group: string,
    topic: string,
    target: AckTarget,
    invisibleMs: number,
    suspend: boolean,
  ): Promise<string>;
  /** @param cause left out: the attempts are used up */
  forwardToDeadLetterQueue(
    group: string,
    topic: string,
    target: AckTarget,
    cause?: { readonly reason: string; readonly attempts: number },
  ): Promise<void>;
}

export type TransactionState = 'pending' | 'parked' | 'committed' | 'rolled-back' | 'discarded';

/** A transaction as operators see it. */
export interface TransactionStatus {
  readonly transactionId: string;
  readonly topic: string;
  readonly state: TransactionState;
  /** Who sent the half message. */
  readonly clientId: string;
  readonly bodySizeBytes: number;
  readonly storedAtMs: number;
  /** Times that producers were asked. */
  readonly checks: number;
  /** null when it is over, or parked. */
  readonly nextCheckAtMs: number | null;
  readonly parkedAtMs: number | null;
  readonly decidedAtMs: number | null;
  /** Decided in answer to a check. */
  readonly decidedByCheck: boolean;
}

/** Which open transactions are meant. */
export interface TransactionFilter {
  /** null = of all topics. */
  readonly topic: string | null;
  /** null = both. */
  readonly state: 'pending' | 'parked' | null;
  readonly countMax: number;
}

/** Messages whose delivery waits for a decision of their producer. */
export interface TransactionMessaging {
  /**
   * Decides. The first decision stands: the same one again succeeds without effect.
   * @param source wire number of TransactionSource
   * @returns bytes of the body that became visible just now; 0 when none did
   * @throws MqError INVALID_TRANSACTION_ID for an id that is not known, or after the contrary decision
   */
  end(topic: string, transactionId: string, commit: boolean, source: number): Promise<number>;
  /** Everything that is known of a transaction, or of those that a message id began, in any topic. */
  find(id: string): Promise<readonly TransactionStatus[]>;
  /** The message of an open transaction, stored layout; null when it is over. */
  message(topic: string, transactionId: string): Promise<Buffer | null>;
  /** Open transactions, oldest first. */
  list(filter: TransactionFilter): readonly TransactionStatus[];
  /**
   * Asks producers again about parked transactions: one, or those of a topic, or all.
   * @returns how many
   */
  resume(topic: string | null, transactionId: string | null): Promise<number>;
}
