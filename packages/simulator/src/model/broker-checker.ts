import { type MqError } from '@raftmq/base';
import { type DeliveredMessage, type DeliveryName, type SendResult } from '@raftmq/broker/internal';
import {
  retryTopic,
  storedMessageId,
  storedPhysicalOffset,
  storedQueueId,
  storedQueueOffset,
  storedTopic,
} from '@raftmq/protocol';
import { ListenerLedger } from './listener-ledger.js';
import { LogOracle } from './log-oracle.js';
import { type LoggedMessage } from './logged-message.js';
import { SendHistory } from './send-history.js';

/** A delivery as its consumer got it. */
export interface SeenDelivery {
  readonly messageId: string;
  readonly topic: string;
  readonly topicEpoch: number;
  /** The queue id; on a LITE topic, the id of the lite topic. */
  readonly queueId: number;
  readonly queueOffset: number;
  readonly attempt: number;
  readonly receiptHandle: string;
  /** Distinguishes it from deliveries after an offset reset. */
  readonly epoch: number;
}

interface CheckerOptions {
  readonly violate: (invariant: string, message: string) => never;
  readonly wants: (group: string, message: LoggedMessage) => boolean;
  /** Whether the group may pass a message that it wants, because a copy waits for another member. */
  readonly wasDeferred?: (group: string, message: LoggedMessage) => boolean;
  /** See {@link OracleOptions.renewalMissed}. */
  readonly renewalMissed?: (group: string, message: LoggedMessage) => void;
  /** Retention deletes nothing, so a group must consume all messages again after a reset. */
  readonly keepsLog?: boolean;
  /** Shared by the checkers of broker groups that have one administrator. */
  readonly resetGroups?: Set<string> | undefined;
  /** Called when a write is acknowledged: the entry must be durable. */
  readonly stored: (index: number) => void;
}

/** What is known when a call for a group's offset begins. */
interface OffsetQuery {
  readonly topicEpoch: number;
  readonly epoch: number;
  /** The last offset returned. This call must not return less. */
  readonly before: OffsetKnown | null;
}

/** An offset returned to a group. Each reset starts a new epoch. */
interface OffsetKnown {
  /** The last committed entry when this offset was first returned. */
  readonly index: number;
  /** Distinguishes the topic from a recreated topic of the same name. */
  readonly topicEpoch: number;
  readonly epoch: number;
  readonly offset: number;
}

/** Checks each response of the messaging service against the committed log, as it is sent. */
export class BrokerChecker {
  readonly oracle: LogOracle;
  readonly listeners: ListenerLedger;
  readonly sends = new SendHistory();
  readonly #options: CheckerOptions;
  /** Groups whose offsets were reset. */
  readonly resetGroups: Set<string>;
  resetsInFlight = 0;
  /** By group, topic and queue. */
  readonly #offsetsRead = new Map<string, OffsetKnown>();
  receivedCount = 0;
  /** The part of `receivedCount` that remoting consumers pulled. */
  remotingReceivedCount = 0;
  /** The part of `receivedCount` that remoting consumers popped. */
  poppedCount = 0;
  /** Times that a member began to select fewer messages than another member of its group. */
  overlapCount = 0;
  ackedCount = 0;
  redeliveredCount = 0;
  deadLetteredCount = 0;

  constructor(options: CheckerOptions) {
    this.#options = options;
    this.resetGroups = options.resetGroups ?? new Set();
    const wants = (group: string, message: LoggedMessage): boolean =>
      options.wants(group, message) &&
      this.oracle.deletedAt(message) === Infinity &&
      this.oracle.lanes.isOwed(group, message) &&
      options.wasDeferred?.(group, message) !== true;
    this.oracle = new LogOracle({
      ...options,
      wants,
      wasReset: (name) => {
        if (options.keepsLog === true) this.listeners.wasReset(name);
      },
      groupDeleted: (group) => this.listeners.groupDeleted(group),
      moving: (name, offset, cause) => {
        const isReset = cause === 'reset-offsets' && this.resetGroups.has(name.group);
        const isStart = cause === 'open-queues' && this.oracle.groups.get(name.group)!.startsAtLast;
        this.listeners.moving(name, offset, isReset || isStart);
      },
    });
    this.listeners = new ListenerLedger(this.oracle, { ...options, wants });
  }

  /** A promotion has lost the end of the log. See {@link LogOracle.rewind}. */
  rewind(kept: Parameters<LogOracle['rewind']>[0]): void {
    const { oracle, sends } = this;
    this.listeners.beforeRewind();
    oracle.rewind(kept);
    for (const [where, { index }] of this.#offsetsRead)
      if (index > oracle.lastIndex) this.#offsetsRead.delete(where);
    const isLost = (id: string): boolean =>
      oracle.places(id).length + oracle.timers.of(id).length === 0;
    sends.lost([...sends.messageIds].filter(isLost));
  }

  /** Checks a send response. `before` holds the offsets acknowledged when the call started. */
  sent(
    topic: string,
    messageIds: readonly string[],
    result: SendResult,
    before: ReadonlyMap<string, number>,
  ): void {
    const { queueId, firstQueueOffset, outcomes } = result;
    if (outcomes !== null) {
      const offsets = outcomes.map(({ offset }) => offset);
      return this.#sentAgain(topic, messageIds, offsets);
    }
    const [first] = messageIds.map((id, i) => {
      const offset = firstQueueOffset + i;
      const logged = this.oracle.placeOf(id, topic, queueId, offset);
      if (logged === null) {
        this.#violate(
          'ack-in-log',
          `the send of ${id} returned offset ${offset} of ${topic}/${queueId}, where the log has ${this.oracle.message(topic, queueId, offset)?.messageId ?? 'nothing'}`,
        );
      }
      this.#options.stored(logged.index);
      return logged;
    });
    const acked = before.get(this.sends.queueKey(first!)) ?? -1;
    if (this.sends.known(messageIds[0]!)!.attempts === 1 && firstQueueOffset <= acked) {
      this.#violate(
        'offset-continuity',
        `${messageIds[0]} got offset ${firstQueueOffset} of ${topic}/${queueId}, but ${acked} was acknowledged before it was sent`,
      );
    }
    this.sends.acked(first!, messageIds);
  }

  /**
   * Checks that a message is stored in the queue that its producer chose, if that queue existed
   * from the entry `atIndex` until now.
   */
  sentToChosenQueue(
    name: string,
    messageId: string,
    chosen: { readonly queueId: number; readonly atIndex: number },
    storedIn: number,
  ): void {
    const topic = this.oracle.topics.get(name);
    if (topic === undefined || topic.resizedAt > chosen.atIndex) return;
    if (chosen.queueId < topic.queueCount && storedIn !== chosen.queueId)
      this.#violate(
        'chosen-queue',
        `${messageId} was sent to queue ${chosen.queueId} of ${name}, but is stored in queue ${storedIn}`,
      );
  }

  /** Checks the response to a send with deduplicated messages, which may be in any queue. */
  #sentAgain(topic: string, messageIds: readonly string[], offsets: readonly number[]): void {
    messageIds.forEach((id, i) => {
      const logged = this.oracle.placeOf(id, topic, null, offsets[i]!);
      if (logged === null) {
        this.#violate(
          'ack-in-log',
          `the retried send of ${id} returned offset ${offsets[i]} of ${topic}, but the message is not there`,
        );
      }
      this.#options.stored(logged.index);
    });
    this.sends.ackedTimed(messageIds);
  }

  /** Checks the response to a send of delayed messages. */
  sentTimed(topic: string, messageIds: readonly string[]): void {
    for (const id of messageIds) {
      const waits = this.oracle.timers.of(id).length > 0;
      if (!waits && this.oracle.places(id).length === 0)
        this.#violate('ack-in-log', `the delayed message ${id} was acknowledged but is not stored`);
    }
    this.sends.ackedTimed(messageIds);
  }

  /** Checks a recall response: the message must never be delivered. */
  recalled(messageId: string): void {
    const timers = this.oracle.timers.of(messageId);
    if (timers.some((timer) => timer.state === 'recalled')) return;
    this.#violate(
      'recall',
      `${messageId} counts as recalled, but its timers are ${timers.map((timer) => timer.state).join(', ') || 'none'}`,
    );
  }

  /** Checks the response to a send of half messages. */
  sentHalves(topic: string, messageIds: readonly string[]): void {
    for (const id of messageIds) {
      if (this.oracle.transactions.of(topic, id).length === 0)
        this.#violate('ack-in-log', `the half message ${id} was acknowledged but is not stored`);
    }
    this.sends.ackedTimed(messageIds);
  }

  /**
   * Checks the response to a commit or rollback: the decision must be in the log.
   * @param number the half message that the request named, if the protocol names one
   */
  decided(topic: string, messageId: string, commit: boolean, number?: number): void {
    const expected = commit ? 'committed' : 'rolled-back';
    const states = this.oracle.transactions
      .of(topic, messageId)
      .filter((half) => (number ?? half.number) === half.number)
      .map((half) => half.state);
    if (states.at(-1) === expected) return;
    this.#violate(
      'one-decision',
      `transaction ${messageId} was reported as ${expected}, but is ${states.join(', ') || 'unknown'}`,
    );
  }

  /** Checks a returned consumer offset: it never decreases, except by a reset. */
  offsetRead(name: DeliveryName, offset: number | null, asked = this.offsetQueried(name)): void {
    const { group, topic, queueId } = name;
    const topicEpoch = this.oracle.topics.get(topic)?.epoch ?? 0;
    // The topic was deleted after the response was produced.
    if (topicEpoch !== asked.topicEpoch) return;
    const { before } = asked;
    const where = `${group}/${topic}/${queueId}`;
    const end = this.oracle.topics.get(topic)?.queues[queueId]?.length ?? 0;
    const epoch = this.oracle.placedAt(name);
    const same = before?.topicEpoch === topicEpoch && before.epoch === epoch;
    if (same && before.offset > (offset ?? 0))
      this.#violate(
        'offset-no-regress',
        `${where} was at ${before.offset}, and is at ${offset ?? 'nothing'} now`,
      );
    if (offset !== null && offset > end)
      this.#violate('offset-no-regress', `${where} is at ${offset}, and the queue ends at ${end}`);
    // After a reset during the call, the response may be from before it.
    if (epoch !== asked.epoch) return;
    const known = this.#offsetsRead.get(where);
    const still = known?.topicEpoch === topicEpoch && known.epoch === epoch;
    const highest = Math.max(still ? known.offset : 0, offset ?? 0);
    const index = still && known.offset === highest ? known.index : this.oracle.lastIndex;
    this.#offsetsRead.set(where, { topicEpoch, epoch, offset: highest, index });
  }

  /** A call for the group's offset begins. */
  offsetQueried(name: DeliveryName): OffsetQuery {
    const { group, topic, queueId } = name;
    const topicEpoch = this.oracle.topics.get(topic)?.epoch ?? 0;
    const before = this.#offsetsRead.get(`${group}/${topic}/${queueId}`) ?? null;
    return { topicEpoch, epoch: this.oracle.placedAt(name), before };
  }

  /** Checks a pull: it returns exactly the logged messages that match the filter, in order. */
  pulled(
    name: DeliveryName,
    fromOffset: number,
    records: readonly Buffer[],
    nextOffset: number,
  ): void {
    const { group, topic, queueId } = name;
    const offsets = new Map(
      records.map((record) => [storedQueueOffset(record), storedMessageId(record)]),
    );
    for (const [offset, id] of offsets) {
      const logged = this.oracle.placeOf(id ?? '', topic, queueId, offset);
      if (logged === null)
        this.#violate(
          'no-uncommitted-read',
          `a pull of ${topic}/${queueId} has ${id} at ${offset}`,
        );
      // The topic was deleted while the messages were read.
      if (logged.topicEpoch !== this.oracle.topics.get(topic)?.epoch) return;
    }
    const queue = this.oracle.topics.get(topic)?.queues[queueId] ?? [];
    if (records.length > 0 && nextOffset > queue.length)
      this.#violate('no-uncommitted-read', `a pull of ${topic}/${queueId} ends at ${nextOffset}`);
    for (const logged of queue.slice(fromOffset, nextOffset)) {
      const wanted = this.#options.wants(group, logged) ? logged.messageId : undefined;
      const actual = offsets.get(logged.queueOffset);
      if (actual === undefined && this.oracle.deletedAt(logged) < Infinity) continue;
      if (actual !== wanted && records.length > 0)
        this.#violate(
          'no-uncommitted-read',
          `a pull of ${topic}/${queueId} by ${group} has ${actual ?? 'nothing'} at ${logged.queueOffset}, not ${wanted ?? 'nothing'}`,
        );
    }
  }

  /**
   * Checks a delivery by lease, which the log must have granted to this consumer alone.
   * @param sinceIndex the last entry that the broker had applied when the call began
   */
  received(group: string, message: DeliveredMessage, sinceIndex = 0): SeenDelivery {
    const { record, receiptHandle } = message;
    const logged = this.#delivered(group, record, sinceIndex);
    const { messageId, topic, topicEpoch, queueOffset } = logged;
    // The count of a message from the retry topic includes its deliveries to remoting members.
    const attempt = message.deliveryAttempt - (topic === retryTopic(group) ? logged.retries : 0);
    const queueId = this.oracle.deliveryQueueOf(logged);
    if (!this.oracle.delivered(group, logged, attempt)) {
      this.#violate(
        'one-live-receipt',
        `${group} received ${messageId} (delivery ${attempt}) without its own lease in the log`,
      );
    }
    if (attempt > 1) this.redeliveredCount++;
    const epoch = this.oracle.placedAt({ group, topic, queueId });
    return { messageId, topic, topicEpoch, queueId, queueOffset, attempt, receiptHandle, epoch };
  }

  /** Like {@link received}, for a remoting consumer. It takes no lease, so duplicates are allowed. */
  pulledByRemoting(group: string, record: Buffer, sinceIndex: number): LoggedMessage {
    this.remotingReceivedCount++;
    return this.#delivered(group, record, sinceIndex);
  }

  /** The checks of every delivery, with either protocol. */
  #delivered(group: string, record: Buffer, sinceIndex: number): LoggedMessage {
    const messageId = storedMessageId(record) ?? '';
    const topic = storedTopic(record);
    const queueId = storedQueueId(record);
    const offset = storedQueueOffset(record);
    const logged = this.oracle
      .places(messageId)
      .find(({ position }) => position === storedPhysicalOffset(record));
    const what = `${group} received ${messageId} as offset ${offset} of ${topic}/${queueId}`;
    if (logged?.topic !== topic || logged.queueId !== queueId || logged.queueOffset !== offset) {
      const stored = this.oracle.message(topic, queueId, offset)?.messageId ?? 'nothing';
      this.#violate('no-uncommitted-read', `${what}, where the log has ${stored}`);
    }
    if (!this.#options.wants(group, logged))
      this.#violate('filter', `${what}, which does not match its filter`);
    this.oracle.lanes.delivered(group, logged, sinceIndex, what);
    // A retry belongs to the group that existed when the message was sent back.
    const isRetry = topic === retryTopic(group);
    const timer = this.oracle.timers
      .of(messageId)
      .findLast(
        (one) =>
          one.topic === topic && one.retries === logged.retries && one.endIndex === logged.index,
      );
    for (const { kind, name, index } of this.oracle.deletions) {
      const isOlder =
        kind === 'topic'
          ? name === topic && logged.index < index
          : name === group && isRetry && (timer ?? logged).index < index;
      if (isOlder && index <= sinceIndex)
        this.#violate('deleted-is-gone', `${what}, but entry ${index} deleted its ${kind}`);
    }
    const model = this.oracle.groups.get(group);
    if (model?.startsAtLast === true && logged.index < model.epoch && !this.resetGroups.has(group))
      this.#violate(
        'start-position',
        `${what}, which is older than the group, although the group consumes from the last offset`,
      );
    this.receivedCount++;
    return logged;
  }

  /** Checks the responses to an ack call; null = success. */
  acked(
    group: string,
    deliveries: readonly SeenDelivery[],
    responses: readonly (MqError | null)[],
  ): void {
    deliveries.forEach((delivery, i) => {
      if (responses[i] !== null) return;
      this.ackedCount++;
      this.#consumed(group, delivery);
    });
  }

  /** Checks the response to a move to the dead-letter queue. */
  deadLettered(group: string, delivery: SeenDelivery): void {
    this.deadLetteredCount++;
    this.#consumed(group, delivery);
  }

  /** In a FIFO group, a message of a batch counts as consumed only when all earlier ones are. */
  #consumed(group: string, delivery: SeenDelivery): void {
    const { topic, queueId, queueOffset, messageId } = delivery;
    const model = this.oracle.delivery(group, topic, queueId);
    if (this.oracle.placedAt({ group, topic, queueId }) > delivery.epoch) return;
    // The end of a close has deleted the lane's offsets.
    if (model === null && this.oracle.lanes.hasEnded(group)) return;
    // The message was deleted with its topic.
    if (this.oracle.topics.get(topic)?.epoch !== delivery.topicEpoch) return;
    if (this.oracle.groups.get(group)?.fifo === true) return;
    if (model?.isConsumed(queueOffset) === true) return;
    this.#violate(
      'acked-stays-acked',
      `the ack of ${messageId} by ${group} succeeded, but the log does not show it as consumed`,
    );
  }

  #violate(invariant: string, message: string): never {
    return this.#options.violate(invariant, message);
  }
}
