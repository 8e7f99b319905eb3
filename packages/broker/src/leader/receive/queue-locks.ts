import { type MqError, type SchedulingClock } from '@raftmq/base';
import { type GroupRow, type TopicRow } from '../../state/tables/tables.js';
import { type Access } from './read-rules.js';
import { type Selection, type TakenBefore } from './selection.js';
import { creditAfterAck } from './suspects.js';
import { type ReceiveCall } from './waiting-calls.js';
import { isArchiveUnavailable } from '../../state/combined-log.js';

/** The leader's scan state for one (group, topic, queue). It is not replicated. */
export interface QueueLock {
  readonly queueId: number;
  /** The queue is a lite topic. */
  readonly lite: boolean;
  /** Whether a delivery from this queue is in flight. */
  locked: boolean;
  /** The delivery, while it is not yet proposed. New calls can join it and take later messages. */
  open: OpenDelivery | null;
  /** The delivery epoch of the last scan; see `deliveryEpoch`. */
  epoch: number;
  /** New messages below this offset were scanned, and none matches the group's filter. */
  scanFrom: number;
  /** Deliveries so far. */
  deliveries: number;
  /** See `SelectRequest.suspectCredit`. */
  suspectCredit: number;
  /** Set while the next messages are in an archive file that cannot be read. */
  backoff: Backoff | null;
}

interface Backoff {
  readonly error: MqError;
  readonly waitMs: number;
  /** Scans skip the queue until this time of the monotonic clock. */
  readonly untilMs: number;
}

/** One reader can have 100,000 lite topics, so those wait longer. */
const BACKOFF_MS = { first: 100, max: 3_200, liteMax: 25_600 };

/** The messages that the calls of a pending proposal take from a queue. */
interface OpenDelivery extends TakenBefore {
  readonly calls: PlannedCall[];
  readonly again: Set<number>;
}

/** A call and what it takes, queue by queue. */
export interface PlannedCall {
  readonly call: ReceiveCall;
  readonly plans: readonly QueuePlan[];
}

/** What a call takes from one queue, which is locked for it. */
export interface QueuePlan {
  readonly lock: QueueLock;
  readonly topic: TopicRow;
  readonly group: GroupRow;
  /** The delivery epoch for which the selection is valid; see `deliveryEpoch`. */
  readonly epoch: number;
  /** Whether later calls may join this delivery. False for FIFO queues and lite topics. */
  readonly shareable: boolean;
  access: Access;
  selection: Selection;
}

/** All queues of a topic as one group sees them. */
export interface GroupQueues {
  readonly queues: QueueLock[];
  /** The locks of the lite topics being scanned, by queue id. */
  readonly lite: Map<number, QueueLock>;
  /** The queue at which the next receive call starts its scan. */
  rotation: number;
}

/** The locks of every group and topic. */
export class QueueLocks {
  readonly #groups = new Map<string, Map<string, GroupQueues>>();

  /** @param count number of queues of the topic; may have grown since the last call */
  of(group: string, topic: string, count: number): GroupQueues {
    let topics = this.#groups.get(group);
    if (topics === undefined) this.#groups.set(group, (topics = new Map<string, GroupQueues>()));
    let own = topics.get(topic);
    if (own === undefined) topics.set(topic, (own = { queues: [], lite: new Map(), rotation: 0 }));
    for (let queueId = own.queues.length; queueId < count; queueId++) {
      own.queues.push(newLock(queueId, false));
    }
    return own;
  }

  redeliveryAcked(group: string, topic: string, queueId: number): void {
    const lock = this.#groups.get(group)?.get(topic)?.queues[queueId];
    if (lock !== undefined) lock.suspectCredit = creditAfterAck(lock.suspectCredit);
  }

  /** An in-flight delivery keeps its own lock object, which is no longer referenced here. */
  forgetTopic(topic: string): void {
    for (const topics of this.#groups.values()) topics.delete(topic);
  }

  forgetGroup(group: string): void {
    this.#groups.delete(group);
  }

  clear(): void {
    this.#groups.clear();
  }
}

export function newLock(queueId: number, lite: boolean): QueueLock {
  return {
    queueId,
    lite,
    locked: false,
    open: null,
    epoch: 0,
    scanFrom: 0,
    deliveries: 0,
    suspectCredit: 0,
    backoff: null,
  };
}

/** Has scans skip the queue for a while. @throws `error`, unless it is ARCHIVE_UNAVAILABLE */
export function backOff(lock: QueueLock, error: unknown, clock: SchedulingClock): void {
  if (!isArchiveUnavailable(error)) throw error;
  const maxMs = lock.lite ? BACKOFF_MS.liteMax : BACKOFF_MS.max;
  const waitMs =
    lock.backoff === null ? BACKOFF_MS.first : Math.min(2 * lock.backoff.waitMs, maxMs);
  // Rounded, so that one scan retries many queues.
  const untilMs = (Math.round(clock.monotonicMs() / waitMs) + 1) * waitMs;
  lock.backoff = { error, waitMs, untilMs };
}
