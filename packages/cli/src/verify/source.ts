/* The source of a verification: a RaftMQ cluster, Apache RocketMQ or a backup. */
import { type TopicType } from '@raftmq/protocol';
import { type QueueName } from '../copy/queue-mapping.js';
import { type Origin, type SourceQueue } from '../copy/topic-copy.js';

/** A queue that holds the offsets from `minOffset` up to, but not including, `maxOffset`. */
export interface QueueRange extends QueueName {
  readonly minOffset: number;
  readonly maxOffset: number;
}

export interface SourceRange extends SourceQueue, QueueRange {
  /** The number of messages that the source is known to have deleted before they were copied. */
  readonly lost: number;
}

/** Returns the offset below which a consumer group needs no more messages of a queue. */
export type Consumed = (queue: QueueName) => number;

export interface SourceTopic {
  /** Null if the copy may have any type. */
  readonly type: TopicType | null;
  readonly queues: readonly SourceRange[];
  /** The consumer groups whose offsets the target must respect. */
  readonly consumers: ReadonlyMap<string, Consumed>;
  /** Whether the copy of a message group or lite topic may be in another queue than its original. */
  readonly movesMessageGroups: boolean;
  /** Yields the records of `queues`. Offsets ascend within each queue; queues may alternate. */
  records(): AsyncIterable<{ readonly queue: QueueName; readonly records: readonly Buffer[] }>;
  /** Yields the delayed messages and retries that are not due yet. */
  timers?(): AsyncIterable<readonly { readonly origin: Origin; readonly record: Buffer }[]>;
  /** Whether a record needs a copy. Default: all do. */
  isSelected?(queue: QueueName, record: Buffer): boolean;
  /** Whether the copier skips a record because its time to live has ended. Default: it skips none. */
  hasExpired?(queue: QueueName, record: Buffer): boolean;
  /** Whether the caller reports these absent offsets itself. Default: they are a finding. */
  isKnownGap?(queue: QueueName, fromOffset: number, endOffset: number): boolean;
  /** Whether a queue that is not among `queues` was removed on purpose. Default: no. */
  wasRemoved?(queue: SourceQueue): boolean;
  /** Whether the target may have messages from elsewhere. Default: false. */
  readonly allowsOthers?: boolean;
}

export function queueKey({ brokerGroup, queueId }: QueueName): string {
  return `${brokerGroup}/${queueId}`;
}

export function originKey(origin: Origin): string {
  return `${queueKey(origin)}/${origin.generation}/${origin.offset}`;
}
