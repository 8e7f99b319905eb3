import { type DeliveryName } from '@raftmq/broker/internal';
import { deadLetterTopic, retryTopic } from '@raftmq/protocol';
import { LockLedger } from './lock-ledger.js';
import { type LogOracle } from './log-oracle.js';
import { type LoggedMessage } from './logged-message.js';
import { type Violate } from './timer-ledger.js';

interface ListenerLedgerOptions {
  readonly violate: Violate;
  readonly wants: (group: string, message: LoggedMessage) => boolean;
}

/**
 * The reference model of consumers that keep their own offsets. The log has no lease and no
 * acknowledgment for them, so they report what their listeners finish. They may get a message
 * any number of times, but the group's offset must never pass a message that no member finished.
 */
export class ListenerLedger {
  readonly locks: LockLedger;
  readonly #oracle: LogOracle;
  readonly #options: ListenerLedgerOptions;
  /** By group: the messages that were consumed, sent back, or skipped on purpose. */
  readonly #finished = new Map<string, Set<LoggedMessage>>();
  /** By group: the messages that must be finished again, because of an offset reset. */
  readonly #rewound = new Map<string, Set<LoggedMessage>>();
  /** By group: the messages that were finished in a lost history. Later ones may be in progress. */
  readonly #onceFinished = new Map<string, Set<LoggedMessage>>();

  constructor(oracle: LogOracle, options: ListenerLedgerOptions) {
    this.#oracle = oracle;
    this.#options = options;
    this.locks = new LockLedger(options.violate);
  }

  /** Starts to check a group. */
  add(group: string): void {
    this.#finished.set(group, new Set());
    this.#rewound.set(group, new Set());
    this.#onceFinished.set(group, new Set());
  }

  /** A listener consumed the message, or the broker accepted it back. */
  finished(group: string, message: LoggedMessage): void {
    this.#finished.get(group)!.add(message);
    this.#rewound.get(group)!.delete(message);
  }

  /** An operator has just reset the group's offset in a queue. */
  wasReset({ group, topic, queueId }: DeliveryName): void {
    const { committedOffset } = this.#oracle.delivery(group, topic, queueId)!;
    for (const message of this.#oracle.topics.get(topic)!.queues[queueId]?.slice(committedOffset) ??
      [])
      this.#rewound.get(group)?.add(message);
  }

  /**
   * Called before the group's offset in a queue is set or deleted.
   * @param maySkip whether an operator asked to skip the messages below `offset`
   */
  moving(name: DeliveryName, offset: number, maySkip: boolean): void {
    const { group, topic, queueId } = name;
    if (!this.#finished.has(group)) return;
    const model = this.#oracle.delivery(group, topic, queueId);
    for (const message of this.#oracle.topics.get(topic)?.queues[queueId] ?? []) {
      const { messageId, queueOffset } = message;
      const isPassed = queueOffset < offset;
      if (model?.isConsumed(queueOffset) === true || (isPassed && maySkip))
        this.finished(group, message);
      if (!isPassed || !this.#options.wants(group, message)) continue;
      const what = `${group} moves to offset ${offset} of ${topic}/${queueId}, but no member has consumed ${messageId} at offset ${queueOffset}`;
      if (!this.#isFinished(group, message)) this.#options.violate('no-skip', what);
      if (this.#rewound.get(group)!.has(message))
        this.#options.violate('reset-holds', `${what} since the offset reset`);
    }
  }

  /** A new group of this name need not follow the resets of the deleted group. */
  groupDeleted(group: string): void {
    this.#rewound.get(group)?.clear();
    this.locks.beginEpoch();
  }

  /** Called before the log loses its end, which may have acknowledgments and offset resets. */
  beforeRewind(): void {
    this.locks.beginEpoch();
    const all = [...this.#oracle.topics.values()].flatMap(({ queues }) => queues.flat());
    for (const [group, messages] of this.#onceFinished)
      for (const message of all) if (this.#isFinished(group, message)) messages.add(message);
    for (const messages of this.#rewound.values()) messages.clear();
  }

  /** An orderly listener starts: all earlier messages of the queue and message group are finished. */
  checkOrder(group: string, message: LoggedMessage): void {
    const { topic, topicEpoch, queueId, queueOffset } = message;
    const model = this.#oracle.topics.get(topic);
    if (model?.epoch !== topicEpoch || this.#isLost(message)) return;
    const waits = (other: LoggedMessage): boolean =>
      this.#options.wants(group, other) &&
      !this.#isFinished(group, other) &&
      !this.#onceFinished.get(group)!.has(other);
    const earlier = model.queues[queueId]!.slice(0, queueOffset).find(waits);
    if (earlier !== undefined)
      this.#options.violate(
        'order-per-queue',
        `${group} consumes ${message.messageId} at offset ${queueOffset} of ${topic}/${queueId} before ${earlier.messageId} at offset ${earlier.queueOffset}`,
      );
    // A message that was finished before is a duplicate, or follows an offset reset.
    if (!this.#isFinished(group, message)) this.#oracle.checkFirstOfItsGroup(group, message, waits);
  }

  /** Checks a successful send-back: the log has a retry or, after the last retry, a dead letter. */
  checkSentBack(group: string, failed: LoggedMessage, retries: number, isLast: boolean): void {
    const topic = isLast ? deadLetterTopic(group) : retryTopic(group);
    const afterIndex = this.#isLost(failed) ? 0 : failed.index;
    const copies = [
      ...this.#oracle.timers.of(failed.messageId),
      ...this.#oracle.places(failed.messageId),
    ];
    if (
      copies.some(
        (copy) => copy.topic === topic && copy.retries === retries && copy.index > afterIndex,
      )
    )
      return;
    this.#options.violate(
      'retry-ends',
      `${group} sent ${failed.messageId} back for retry ${retries}, but ${topic} has no such copy`,
    );
  }

  /** Whether the rest of a queue was consumed. A stale commit can move an offset back before it. */
  hasFinishedFrom(group: string, { topic, queueId, queueOffset }: LoggedMessage): boolean {
    if (!this.#finished.has(group)) return false;
    const rest = this.#oracle.topics.get(topic)!.queues[queueId]!.slice(queueOffset);
    return rest.every((one) => !this.#options.wants(group, one) || this.#isFinished(group, one));
  }

  #isLost(message: LoggedMessage): boolean {
    return !this.#oracle.places(message.messageId).includes(message);
  }

  #isFinished(group: string, message: LoggedMessage): boolean {
    const { topic, queueId, queueOffset } = message;
    return (
      this.#finished.get(group)!.has(message) ||
      this.#oracle.delivery(group, topic, queueId)?.isConsumed(queueOffset) === true
    );
  }
}
