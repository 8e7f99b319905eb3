import { type MqError } from '@raftmq/base';
import {
  type GroupOptions,
  type RetryPolicy,
  type TopicAttributes,
  type TopicType,
} from '@raftmq/protocol';

/** One replica of a broker group. */
export interface ReplicaInfo {
  /** The ID of the replica within its broker group. */
  readonly nodeId: number;
  /** The gRPC address as `host:port`; empty if unknown. */
  readonly grpcAddress: string;
  /** The address for the remoting protocol; empty if unknown. */
  readonly remotingAddress: string;
  /** The address of the metrics endpoint; empty if unknown. */
  readonly metricsAddress: string;
  /** `master` or `slave` in a master-slave pair; otherwise empty or absent. */
  readonly pairRole?: string;
  /** The gRPC address that other brokers use; empty or absent if it is `grpcAddress`, or unknown. */
  readonly internalAddress?: string;
  /** Milliseconds since the replica last registered at the NameServer; absent if it is not registered, or you use `endpoints`. */
  readonly ageMs?: number;
  /** The address in `endpoints` at which the replica has responded, if that is not `grpcAddress`. */
  readonly reachedAt?: string;
}

/** A broker group, as the NameServer or one of its replicas describes it. */
export interface BrokerGroupInfo {
  /** The name of the cluster. */
  readonly cluster: string;
  /** The name of the broker group, such as `broker-a`. */
  readonly name: string;
  /** The current Raft term. */
  readonly term: number;
  /** The node ID of the leader, or -1 if no leader is known. */
  readonly leaderId: number;
  /** The known replicas. */
  readonly replicas: readonly ReplicaInfo[];
  /** Set if no replica is registered or reachable, and only the cluster's metadata names the broker group. */
  readonly isDown?: true;
}

/**
 * The definition of a topic. In a response, an optional attribute is absent if it has its default.
 * In a request, an absent one keeps its value, except that a change of `queues` resets `minReadQueues`.
 */
export interface TopicInfo extends Partial<TopicAttributes> {
  /** The name of the topic. */
  readonly name: string;
  /** The type of message that the topic accepts, such as `NORMAL` or `FIFO`. */
  readonly type: TopicType;
  /** The number of queues on each broker group, from 1 to 1024. */
  readonly queues: number;
  /** RocketMQ's permission bits: 4 is read, 2 is write, 6 is both, and 0 is neither. */
  readonly permission: number;
}

/** The resource usage of one replica's process during a measurement. */
export interface ReplicaUse {
  /** The broker group of the replica. */
  readonly brokerGroup: string;
  /** The node ID of the replica. */
  readonly nodeId: number;
  /** Whether the replica was the leader at the end of the measurement. */
  readonly leads: boolean;
  /** The CPU time of all threads, in milliseconds. */
  readonly cpuMs: number;
  /** The longest time that the event loop was blocked, in milliseconds. */
  readonly longestPauseMs: number;
}

/** A topic on one broker group. */
export interface TopicStatus {
  /** The broker group. */
  readonly brokerGroup: string;
  /** The configuration on this broker group. */
  readonly topic: TopicInfo;
  /** The queues, ordered by ID. */
  readonly queues: readonly {
    /** The number of the queue, from 0. */
    readonly queueId: number;
    /** The offset of the oldest retained message. */
    readonly minOffset: number;
    /** The offset that the next message gets. */
    readonly maxOffset: number;
  }[];
}

/** The definition of a consumer group. In a response, an optional attribute is absent if it has its default. */
export interface ConsumerGroupInfo extends Partial<GroupOptions> {
  /** The name of the consumer group. */
  readonly name: string;
  /** Whether the messages of each message group are consumed in order. */
  readonly fifo: boolean;
  /** Maximum deliveries, including the first, before a message is dead-lettered; 1 to 10000. */
  readonly maxAttempts: number;
  /** The backoff between deliveries. Default: RocketMQ's list of delays. */
  readonly retryPolicy?: RetryPolicy;
  /** Where the group starts in a topic that it has not read yet. Default: `first`. */
  readonly consumeFrom?:
    | { readonly kind: 'first' | 'last' }
    | { readonly kind: 'timestamp'; readonly timestampMs: number };
  /** False pauses delivery to the group. Default: true. */
  readonly consumeEnabled?: boolean;
  /** The members share all lite topics of a LITE topic, without subscribing. Default: false. */
  readonly liteWildcard?: boolean;
}

/** A consumer group on one broker group. */
export interface ConsumerGroupStatus {
  /** The broker group. */
  readonly brokerGroup: string;
  /** The configuration of the consumer group. */
  readonly group: ConsumerGroupInfo;
  /** The progress in each queue. Only `describe` fills it. */
  readonly progress: readonly {
    /** The topic of the queue. */
    readonly topic: string;
    /** The number of the queue. */
    readonly queueId: number;
    /** All messages below this offset are acknowledged. */
    readonly committedOffset: number;
    /** The offset that the next message gets. */
    readonly maxOffset: number;
    /** The number of messages that are delivered but not yet acknowledged. */
    readonly inFlight: number;
    /** The number of unacknowledged messages that match the group's filter. */
    readonly lag: number;
    /** Whether `lag` was estimated from samples. */
    readonly lagEstimated: boolean;
    /**
     * If none of the newest messages (at most 1,000) has a subscribed tag, their number; otherwise
     * 0.
     */
    readonly refused: number;
  }[];
  /** The subscription conflicts that the leader knows of. Only `describe` fills it. */
  readonly conflicts: readonly SubscriptionConflict[];
}

/**
 * A topic to which the members of a consumer group subscribe differently. A message then waits for
 * a member that selects it.
 */
export interface SubscriptionConflict {
  /** The topic. */
  readonly topic: string;
  /** The different subscriptions: at least two, with the most common first. */
  readonly choices: readonly {
    /** False if these members do not subscribe to the topic. */
    readonly subscribed: boolean;
    /** `*`, `TAG a || b` or `SQL a > 5`. */
    readonly filter: string;
    /** The number of members with this subscription. */
    readonly clientCount: number;
    /** A sample of these members. */
    readonly clientIds: readonly string[];
  }[];
}

/** The Raft role of a replica; `unknown` if the replica did not respond. */
export type ReplicaRole = 'leader' | 'follower' | 'candidate' | 'pre-candidate' | 'unknown';

/** The Raft status of one replica. If it did not respond or refused, the indexes are -1. */
export interface RaftReplicaStatus {
  /** The node ID. */
  readonly id: number;
  /** The Raft role. */
  readonly role: ReplicaRole;
  /** Whether the replica responded, if only with a refusal. */
  readonly up: boolean;
  /** Set if the replica does not respond to this client, but is connected to the leader. */
  readonly connected?: true;
  /** Set if the replica runs, but refuses this client: the reason. Its role is then `unknown`. */
  readonly refusal?: string;
  /** The index of its last log entry. */
  readonly lastIndex: number;
  /** The highest index that it knows to be committed. */
  readonly commitIndex: number;
  /** The highest index that it has applied. */
  readonly appliedIndex: number;
  /** A hash of the state at `appliedIndex`. Replicas at the same index have the same digest. */
  readonly digest: string;
  /**
   * Set while the replica's vote is restricted: `log-unverified` if a power loss may have cut off
   * the end of its log, or `lost-disk` if its data directory is new to the group.
   */
  readonly recovery?: string;
  /** Set while the replica is being added: it receives the log, but does not vote yet. */
  readonly learner?: true;
  /** Set in a master-slave pair. */
  readonly pairRole?: 'master' | 'slave';
  /** Set for an old master that has not yet rejoined as the slave; its indexes are obsolete. */
  readonly superseded?: true;
  /** The floating IP address of the broker group, if this replica holds it. */
  readonly heldAddress?: string;
  /** Set while the replica installs a snapshot: the bytes received so far. */
  readonly installedBytes?: number;
  /** Set while the replica cannot serve some older messages: the archive files that it lacks. */
  readonly missingArchiveFiles?: number;
}

/** The Raft status of one broker group. */
export interface RaftGroupStatus {
  /** The name of the broker group. */
  readonly group: string;
  /** The highest term that a replica reported. */
  readonly term: number;
  /** The node ID of the leader, or -1 if no leader is known. */
  readonly leader: number;
  /** Set for a master-slave pair: whether the master waits for its slave. */
  readonly pairMode?: 'sync' | 'async';
  /** The replicas, ordered by node ID. */
  readonly replicas: readonly RaftReplicaStatus[];
  /** Set if the broker group has a witness. */
  readonly witness?: RaftWitnessStatus;
}

/** The witness of a broker group, as its replicas see it. */
export interface RaftWitnessStatus {
  /** The node ID of the witness. */
  readonly id: number;
  /** Its Raft port, as `host:port`. */
  readonly address: string;
  /** `active`: the leader counts on its vote. `connected`: it runs, but is not admitted yet, or no leader can tell. */
  readonly state: 'active' | 'connected' | 'down';
  /** The node ID of the only replica that has the newest messages; -1 if both have them, or no replica can tell. */
  readonly soleId: number;
}

/** The state of a transaction. A `parked` transaction is no longer checked. */
export type TransactionState = 'pending' | 'parked' | 'committed' | 'rolled-back';

/** A transaction on one broker group. */
export interface TransactionInfo {
  /** The broker group that stores the half message. */
  readonly brokerGroup: string;
  /** The ID of the transaction, which is the ID of its message. */
  readonly transactionId: string;
  /** The topic of the message. */
  readonly topic: string;
  /** Whether and how the transaction is decided. */
  readonly state: TransactionState;
  /** The producer that sent the message. */
  readonly clientId: string;
  /** The size of the message body in bytes. */
  readonly bodySizeBytes: number;
  /** When the half message was stored, in Unix milliseconds. */
  readonly storedAtMs: number;
  /** The number of transaction checks so far. */
  readonly checks: number;
  /** When the next check is due, in Unix milliseconds; null if none is scheduled. */
  readonly nextCheckAtMs: number | null;
  /** When the transaction was parked, in Unix milliseconds; otherwise null. */
  readonly parkedAtMs: number | null;
  /** When the transaction was decided, in Unix milliseconds; otherwise null. */
  readonly decidedAtMs: number | null;
  /** Whether the decision was the response to a transaction check. */
  readonly decidedByCheck: boolean;
  /**
   * The keys of the message. Null for a decided transaction, and in a list beyond the first 500 messages
   * or 4 MiB of a broker group.
   */
  readonly keys: readonly string[] | null;
  /** The half message. Only `describe` returns it, and only for an undecided transaction. */
  readonly message: TransactionMessage | null;
}

/** The half message of a transaction. */
export interface TransactionMessage {
  /** The tag; may be empty. */
  readonly tag: string;
  /** The keys that the message was sent with. */
  readonly keys: readonly string[];
  /** The user properties. */
  readonly userProperties: Readonly<Record<string, string>>;
  /** The message group; may be empty. */
  readonly messageGroup: string;
  /** When the producer created the message, in Unix milliseconds. */
  readonly bornTimestampMs: number;
  /** The producer's host. */
  readonly bornHost: string;
  /** The body, as stored. */
  readonly body: Buffer;
}

/** The new position of an offset reset. `timestampMs` is in Unix milliseconds. */
export type ResetTarget =
  | { readonly kind: 'beginning' | 'end' }
  | { readonly kind: 'timestamp'; readonly timestampMs: number }
  | { readonly kind: 'offset'; readonly offset: number };

/** The effect of an offset reset on one queue. */
export interface ResetQueue {
  /** The broker group of the queue. */
  readonly brokerGroup: string;
  /** The number of the queue. */
  readonly queueId: number;
  /** The committed offset before the reset. */
  readonly before: number;
  /** The committed offset after the reset. */
  readonly after: number;
  /**
   * The ids of connected remoting members that the queue's broker group could not reach. They get
   * their new position with their next pull. Absent if there are none.
   */
  readonly unreachedClients?: readonly string[];
}

/** A dead letter without its body. */
export interface DeadLetterInfo {
  /** The broker group that stores the dead letter. */
  readonly brokerGroup: string;
  /** The offset in the consumer group's dead-letter queue on that broker group. */
  readonly queueOffset: number;
  /** The ID of the message. */
  readonly messageId: string;
  /** The topic from which the message was consumed. */
  readonly originTopic: string;
  /** The original queue, or -1 if it is unknown. */
  readonly originQueueId: number;
  /** The offset in the original queue. */
  readonly originQueueOffset: number;
  /** Why the message was dead-lettered. */
  readonly reason: string;
  /** The number of delivery attempts. */
  readonly attempts: number;
  /** The time of the first delivery in Unix milliseconds, or 0 if it is unknown. */
  readonly firstDeliveryMs: number;
  /** The time of the last delivery in Unix milliseconds, or 0 if it is unknown. */
  readonly lastDeliveryMs: number;
  /** When the dead letter was stored, in Unix milliseconds. */
  readonly storedMs: number;
  /** The tag; may be empty. */
  readonly tag: string;
  /** The keys that the message was sent with. */
  readonly keys: readonly string[];
  /** The user properties. */
  readonly properties: Readonly<Record<string, string>>;
  /** The size of the body in bytes. */
  readonly bodySizeBytes: number;
  /** Whether the dead letter has been resent. */
  readonly resent: boolean;
  /** Whether the dead letter has been discarded. */
  readonly discarded: boolean;
}

/** The result of resending one dead letter. */
export interface ResendOutcome {
  /** The offset of the dead letter. */
  readonly queueOffset: number;
  /** The failure, or null if the dead letter was resent by this or an earlier call. */
  readonly error: MqError | null;
  /** Whether this call resent the dead letter. */
  readonly sent: boolean;
}

/** A broker group whose part is missing from a result. */
export interface MissingBrokerGroup {
  /** The name of the broker group. */
  readonly brokerGroup: string;
  /** Why it did not respond. */
  readonly reason: string;
}

/** The result of a change to a topic, a consumer group, a setting, a quota, a user or an ACL. */
export interface MetadataChange {
  /**
   * One for each broker group that does not have the change yet, and for each part without effect.
   * For a user or an ACL, also one for each replica that has not confirmed the change.
   */
  readonly warnings: readonly string[];
}
