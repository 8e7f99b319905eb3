import { type BrokerGroupState, type CopyOrigin } from '@raftmq/protocol';
import { type adminProto } from '@raftmq/rpc';
import { type TopicInfo } from './model.js';

/** One broker group, as {@link CopiesApi.describe} reports it. */
export interface BrokerGroupQueues {
  /** The name of the broker group. */
  readonly brokerGroup: string;
  /** Whether the broker group is being decommissioned or has left. */
  readonly state: BrokerGroupState;
  /** Whether the broker group did not respond. Its lists are then empty. */
  readonly isDown: boolean;
  /** The gRPC addresses of its replicas. */
  readonly addresses: readonly string[];
  /** Ordered by name. */
  readonly topics: readonly TopicQueues[];
  /** With `withOffsets`: the index of the log entry that created each consumer group. */
  readonly groupCreatedIndexes: ReadonlyMap<string, number>;
}

/** A topic on one broker group, as of one moment. */
export interface TopicQueues {
  /** The configuration of the topic. */
  readonly topic: TopicInfo;
  /** Differs between broker groups, between clusters, and after the topic is recreated. */
  readonly generation: string;
  /** The index of the log entry that created the topic. */
  readonly createdIndex: number;
  /** By queue id, including queues that are being removed. */
  readonly queues: readonly {
    /** From 0. */
    readonly queueId: number;
    /** The offset of the oldest retained message. */
    readonly minOffset: number;
    /** The offset after the newest message. */
    readonly maxOffset: number;
  }[];
  /** The broker groups that message groups are hashed over; empty means all that have the topic. */
  readonly owners: readonly string[];
  /** The owners before the first reassignment; empty if there was none. */
  readonly firstOwners: readonly string[];
  /** The changes of the queue count of a FIFO or MIXED topic, oldest first. */
  readonly queueChanges: readonly {
    /** The smaller of the queue counts before and after the change. */
    readonly kept: number;
    /** The end offset of each queue at the change. */
    readonly ends: readonly number[];
  }[];
  /** The reassignments of message groups, oldest first. */
  readonly fences: readonly {
    /** Names the reassignment on all broker groups. A later one sorts after an earlier one. */
    readonly move: string;
    /** The broker groups that message groups are hashed over from then on. */
    readonly owners: readonly string[];
    /** The end offset of each queue at the reassignment. A missing entry means 0. */
    readonly ends: readonly number[];
  }[];
  /** The progress records of all copies into this topic. */
  readonly copies: readonly CopyProgress[];
  /** With `withOffsets`: the log position of each queue's newest message; -1 if it has none. */
  readonly lastPositions: readonly number[];
  /** The number of pending and parked transactions. */
  readonly openTransactions: number;
  /** With `withOffsets`: the consumer groups that read the topic. */
  readonly readers: readonly {
    /** The name of the consumer group. */
    readonly group: string;
    /** Increases when the offsets are reset, or the group is recreated. */
    readonly epoch: number;
    /** The committed offsets of the queues that the group has read. */
    readonly offsets: readonly QueueOffset[];
    /** The number of messages that are in flight or wait for a retry. */
    readonly unacknowledged: number;
    /** A lane that has a part of the messages from these offsets on; '' if there is none. */
    readonly lane: string;
  }[];
  /** With `withPullers`: the consumers that have asked for messages in the last minute. */
  readonly pullers: readonly adminProto.TopicPuller[];
}

/** An offset in one queue. */
export interface QueueOffset {
  /** From 0. */
  readonly queueId: number;
  /** The offset of the next message. */
  readonly offset: number;
}

/** How far one source has been copied into a topic. It is deleted with the topic. */
export interface CopyProgress extends adminProto.CopyCursor {}

/** Options of {@link CopiesApi.read}. */
export interface ReadRecordsOptions {
  /** The broker group that stores the queue. */
  readonly brokerGroup: string;
  /** The full topic name. */
  readonly topic: string;
  /** From 0. */
  readonly queueId: number;
  /** Reading starts at the larger of this offset and the queue's minimum offset. */
  readonly offset: number;
  /** Default and maximum: 4,096. Reading also stops after about 1 MiB. */
  readonly maxCount?: number | undefined;
}

/** Consecutive messages of a queue. */
export interface RecordPage {
  /** See {@link TopicQueues.generation}. */
  readonly generation: string;
  /** The offset of the oldest retained message. Above the requested offset, there is a gap. */
  readonly minOffset: number;
  /** The offset after the newest message. */
  readonly maxOffset: number;
  /** The offset of the first record. */
  readonly fromOffset: number;
  /** In RocketMQ's stored layout. Empty only at the end of the queue. */
  readonly records: readonly Buffer[];
  /** The log position of the message before `fromOffset`; -1 if it is not retained. */
  readonly previousPosition: number;
}

/** Options of {@link CopiesApi.append}. */
export interface AppendRecordsOptions extends Omit<CopyProgress, 'id' | 'count'> {
  /** The broker group that stores the copies. */
  readonly brokerGroup: string;
  /** The topic of the copies. It replaces the topic in each record. */
  readonly topic: string;
  /** The expected {@link TopicQueues.generation}. */
  readonly generation: string;
  /** The expected number of writable queues. */
  readonly queues: number;
  /** At most 4,096 records and 8 MiB, or one larger record. */
  readonly copies: readonly {
    /** One message in RocketMQ's stored layout. */
    readonly record: Buffer;
    /** A writable queue. Ignored for timers, and on LITE topics. */
    readonly queueId: number;
    /** The offset that the origin of the copy names. */
    readonly sourceOffset: number;
    /**
     * Stores the record as a timer with this delivery time, in Unix milliseconds. Without it, the
     * message is visible at once, whatever its properties say.
     */
    readonly dueMs?: number;
  }[];
  /** The message groups that the broker group is expected to own. */
  readonly messageGroups: readonly string[];
}

/** Identifies a delayed message or a retry that is not due yet. */
export interface TimerName {
  /** The delivery time in Unix milliseconds, without {@link PendingTimer.clockOffsetMs}. */
  readonly dueMs: number;
  /** Ascending in the order in which the broker group stored its timers. */
  readonly id: number;
}

/** A timer in {@link CopiesApi.listTimers}. */
export interface PendingTimer extends TimerName {
  /** The topic that receives the message. */
  readonly topic: string;
  /** Add it to `dueMs` for the delivery time. 0 unless the broker group's clock was corrected. */
  readonly clockOffsetMs: number;
  /** Null unless the timer is a copy. */
  readonly origin: CopyOrigin | null;
}
