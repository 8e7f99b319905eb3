import {
  MqError,
  type CancelSignal,
  type Page,
  type ShareUser,
  type GroupMs,
  type WallMs,
} from '@raftmq/base';
import { type ReplicaAddress } from '@raftmq/broker-store/schema';
import {
  encodeReason,
  type LiteStart,
  type MessageFilter,
  type MessageType,
  type PublishMessage,
} from '@raftmq/protocol';

export {
  type ClusterTopic,
  type ConsumeFrom,
  type GroupConfig,
  type ReplicaAddress,
  type TopicConfig,
} from '@raftmq/broker-store/schema';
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

/** Another broker group of the cluster, as it was last heard of. */
export interface KnownBrokerGroup {
  readonly name: string;
  /** At their internal addresses, ascending by id. */
  readonly replicas: readonly ReplicaAddress[];
}

/** How a topic change applies to the other broker groups. */
export interface TopicScope {
  /** The user for whose share a new topic counts. */
  readonly user?: ShareUser;
  /** Create queues only at this broker group; existing queues elsewhere are kept. */
  readonly here?: boolean;
  /** Auto-created: a topic of the same name that was created elsewhere takes precedence. */
  readonly onDemand?: boolean;
}

/** One queue of a topic, as one consumer group sees it. */
export interface GroupQueue {
  readonly group: string;
  readonly topic: string;
  readonly queueId: number;
}

export interface PullRequest extends GroupQueue {
  /** The user for whose share a waiting poll counts. */
  readonly user?: ShareUser;
  /** The offset of the first message to read. */
  readonly offset: number;
  readonly batchSize: number;
  /** The long polling time; 0 responds immediately. */
  readonly pollingMs: number;
  readonly filter: MessageFilter;
  /** Aborted when the caller is gone. */
  readonly signal: CancelSignal;
  /** Message groups that moved into the queue wait until their earlier messages are consumed. */
  readonly isOrdered?: true;
  readonly isBroadcasting?: boolean;
  /** What a follower has already read for this pull. If the leader agrees, it reads nothing. */
  readonly followerRead?: FollowerRead | undefined;
  /** Set if the caller shares its group's queues, and so must not skip other members' messages. */
  readonly member?: PullMember | undefined;
}

/** A remoting consumer that does not broadcast. */
export interface PullMember {
  /** '' until its heartbeat. */
  readonly clientId: string;
  readonly isPush: boolean;
  /** The client's own filter is not known yet. It applies that filter to the response. */
  readonly isFilterAssumed: boolean;
  /** Whether it consumes each queue in order; null if unknown. */
  isOrderly: boolean | null;
}

/** The messages that a follower has read from its own disk, from the offset of the pull on. */
export interface FollowerRead {
  /** Distinguishes the topic from a deleted one of the same name. */
  readonly topicEpoch: number;
  readonly nextOffset: number;
  readonly count: number;
  readonly sizeBytes: number;
}

export interface PullResult {
  /** The consumer's offset is no longer valid, and it must continue at `nextOffset`. */
  readonly isMoved?: boolean;
  /** Stored records by ascending offset; empty on timeout. Valid until `page` is released. */
  readonly records: readonly Buffer[];
  /** The memory of the records. Their last user releases it. */
  readonly page?: Page | undefined;
  /** The offset for the next pull: after the last message examined. */
  readonly nextOffset: number;
  /** The offset asked for is not in the queue; `nextOffset` is the nearest one that is. */
  readonly misplaced: 'before' | 'behind' | null;
  /** The follower's messages are the result, and `records` is empty. */
  readonly isFollowerRead?: true;
}

/** A change of a client's lite topic subscriptions. The caller validates the names. */
export interface LiteSubscriptionChange {
  /** The user for whose shares the change counts. */
  readonly user?: ShareUser;
  readonly topic: string;
  readonly group: string;
  readonly clientId: string;
  /** Wire number of LiteSubscriptionAction. */
  readonly action: number;
  readonly names: readonly string[];
  readonly start: LiteStart | null;
  /** Called before a change of `user` is written. It throws to refuse the change. */
  readonly admitWrite?: () => void;
}

/** A place in a queue by name. */
export type OffsetQuery =
  | { readonly kind: 'beginning' }
  | { readonly kind: 'end' }
  | { readonly kind: 'timestamp'; readonly timestampMs: WallMs }
  | { readonly kind: 'group-time'; readonly timeMs: GroupMs };

/** Where a reset puts a group: as {@link OffsetQuery}, or at an offset. */
export type ResetTarget = (OffsetQuery | { readonly kind: 'offset'; readonly offset: number }) & {
  /** No queue moves beyond its committed offset. */
  readonly isBackwardOnly?: boolean;
};

/** What a reset did to one queue. */
export interface ResetQueue {
  readonly queueId: number;
  /** Committed offset before; 0 where the group had never been. */
  readonly before: number;
  readonly after: number;
}

/** A message as an API passes it to the leader. */
export interface SentMessage extends PublishMessage {
  /** Its topic has to take this type. Left out: any topic will do. */
  readonly messageType?: MessageType;
  /** Any topic will do despite `messageType`. Equal within a request. */
  readonly fitsAnyTopic?: true;
  /** The delivery time in Unix milliseconds; may be in the past. Default: immediately. */
  readonly deliveryTimestampMs?: WallMs | null;
  /** A delay from now, as an alternative to a delivery time. Default: 0. */
  readonly delayMs?: number;
  /**
   * The queue that the producer selected, equal within a request and capped at the last queue.
   * Default: any.
   */
  readonly chosenQueueId?: number | undefined;
  /** For a copy of a stored message: the record to store, which the other fields describe. */
  readonly record?: Buffer;
  /** For a half message: the time until the first transaction check. Default: from the settings. */
  readonly transactionRecoveryMs?: number | null;
}

/** The result of one send request. */
export interface SendResult {
  /** The queue of the first message. */
  readonly queueId: number;
  /** The offset of the first message; the others follow consecutively unless `outcomes` is set. */
  readonly firstQueueOffset: number;
  /** One per message, in order; null if this call stored all of them consecutively in one queue. */
  readonly outcomes: readonly SendOutcome[] | null;
  /** Set if a synchronous master has stored the messages, but its slave has not confirmed them. */
  readonly slaveFailure?: SlaveFailure;
}

/** Why a slave has not confirmed a send; the names are RocketMQ's send statuses. */
export type SlaveFailure = 'SLAVE_NOT_AVAILABLE' | 'FLUSH_SLAVE_TIMEOUT';

/** The text of the status for each {@link SlaveFailure}. */
export const SLAVE_FAILURE_TEXTS: Readonly<Record<SlaveFailure, string>> = {
  SLAVE_NOT_AVAILABLE: encodeReason(
    'slave-not-available',
    'one replica has stored the message, but no other is connected and up to date; see "raftmq raft status"',
  ),
  FLUSH_SLAVE_TIMEOUT:
    'FLUSH_SLAVE_TIMEOUT: the master has stored the message, but its slave did not confirm it within slaveTimeoutMs',
};

/** The result for one message. */
export interface SendOutcome {
  /** The queue offset, or a half message's sequence number. 0 if delayed or not stored. */
  readonly offset: number;
  /** The queue, if the call was split by message group, lite topic or priority. */
  readonly queueId?: number;
  /** '' unless the message waits for its time. */
  readonly recallHandle: string;
  /** Of a transactional message. */
  readonly transactionId?: string;
  /** The log position of a delayed or half message; 0 if its transaction has already ended. */
  readonly position?: number;
  /** The message is new to consumers: it is neither a duplicate nor a half message. */
  readonly isNew: boolean;
  /** Why it was not stored; null when it was. */
  readonly error: unknown;
}

/** The identifiers assigned to a half message. */
export interface StoredHalf {
  readonly transactionId: string;
  /** The half message's number; 0 if its transaction has already ended. */
  readonly number: number;
  /** The log position of the half message; 0 if its transaction has already ended. */
  readonly position: number;
}

export interface ReceiveRequest {
  /** The user for whose share a waiting poll counts. */
  readonly user?: ShareUser;
  readonly group: string;
  readonly topic: string;
  /** One queue, or null for all queues of the topic. */
  readonly queueId: number | null;
  readonly batchSize: number;
  readonly invisibleMs: number;
  /** The lease is renewed while the client is alive. */
  readonly autoRenew: boolean;
  readonly clientId: string;
  /** The long polling time; 0 responds immediately. */
  readonly pollingMs: number;
  readonly filter: MessageFilter;
  readonly attemptId: string | null;
  /**
   * The time since the call reached the first replica; default 0. Of two calls with the same
   * attempt id, the client is waiting for the newer one, even if the older one arrives later.
   */
  readonly ageMs?: number;
  /**
   * The caller is a remoting consumer, which is in the member list and reads `%RETRY%group` itself.
   */
  readonly isRemoting?: true;
  /** Default: the caller may have all retries. */
  readonly retryAccess?: RetryAccess | undefined;
  /** The caller is known to be an ordinary consumer, not a consumer of lite topics. */
  readonly isOrdinary?: boolean;
  /** The queues whose backlog a group skips if it is new to the topic and has no start position. */
  readonly startsAtEnd?: ((queueId: number) => boolean) | undefined;
  /** The client id of a remoting consumer, whose `clientId` names its connection. */
  readonly memberId?: string;
  /** The caller's SDK processes a batch sequentially, even if it spans several lite topics. */
  readonly isSequential?: boolean;
  /** Aborted when the caller disconnects; no messages are leased to it then. */
  readonly signal: CancelSignal;
}

export interface DeliveredMessage {
  /** The stored record; a view, valid until the response is encoded. */
  readonly record: Buffer;
  readonly receiptHandle: string;
  /** From 1. */
  readonly deliveryAttempt: number;
  readonly invisibleMs: number;
  /** Set for a remoting retry whose original topic differs from the requested one. */
  readonly topic?: string;
}

export interface AckTarget {
  readonly messageId: string;
  readonly receiptHandle: string;
}

/** Adapts the result of a pull to its client before the position is recorded. It may shorten it. */
export type PreparePull = (result: PullResult) => PullResult | Promise<PullResult>;

/** This many messages are prepared in one turn of the event loop, whatever their size. */
export const FEW_MESSAGES_MAX = 32;

/** Gets the outcome of a send without a promise, and never before the send has returned. */
export interface SendListener {
  /** If it throws, `failed` gets the error. */
  stored(result: SendResult): void;
  /** Must not throw. */
  failed(error: unknown): void;
}

export type TransactionState = 'pending' | 'parked' | 'committed' | 'rolled-back';

/** A transaction as operators see it. */
export interface TransactionStatus {
  readonly transactionId: string;
  readonly topic: string;
  readonly state: TransactionState;
  /** The producer of the half message. */
  readonly clientId: string;
  readonly bodySizeBytes: number;
  readonly storedAtMs: GroupMs;
  /** The number of transaction checks so far. */
  readonly checks: number;
  /** null when it is over, or parked. */
  readonly nextCheckAtMs: GroupMs | null;
  readonly parkedAtMs: GroupMs | null;
  readonly decidedAtMs: GroupMs | null;
  /** Decided in response to a transaction check. */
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

/** Which messages of its group's retry topic a caller may consume. */
export interface RetryAccess {
  /** The original topic of a retry. */
  originOf(record: Buffer): string;
  mayRead(origin: string): boolean;
  /** @throws MqError UNAUTHORIZED if the caller may not read this topic */
  require(origin: string): void;
  /**
   * Selects the leased retries that the caller may have, and releases the rest.
   * @throws MqError UNAUTHORIZED if all were released
   */
  permit(leased: readonly DeliveredMessage[]): readonly DeliveredMessage[];
}
