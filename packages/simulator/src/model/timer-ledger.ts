import { type Command } from '@raftmq/broker/internal';
import { decodeStoredMessage, isGroupTopic } from '@raftmq/protocol';

/** A message that waits, or waited, for its delivery time. */
interface LoggedTimer {
  readonly id: number;
  readonly messageId: string;
  readonly topic: string;
  readonly dueMs: number;
  readonly topicEpoch: number | null;
  /** The entry that stored the timer. */
  readonly index: number;
  readonly retries: number;
  state: 'waiting' | 'fired' | 'recalled' | 'dropped';
  /** The entry that fired or recalled it. */
  endIndex?: number;
}

/** What a ledger needs to know of the entry that it reads. */
export interface LedgerEntry {
  readonly index: number;
  readonly storeTimestampMs: number;
  /**
   * Claims a message stored earlier in the same entry.
   * @returns whether there is such a message
   */
  takeMessage(topic: string, messageId: string): boolean;
  /** Distinguishes a topic from a recreated topic of the same name; null = no such topic. */
  topicEpoch(topic: string): number | null;
}

export type Violate = (invariant: string, message: string) => never;

/** The reference model of timers: each fires once and never early, unless it is recalled. */
export class TimerLedger {
  /** By id. */
  readonly timers = new Map<number, LoggedTimer>();
  readonly #byMessage = new Map<string, LoggedTimer[]>();
  readonly #violate: Violate;
  #waiting = 0;

  constructor(violate: Violate) {
    this.#violate = violate;
  }

  /** Timers that neither fired nor were recalled. */
  get waiting(): number {
    return this.#waiting;
  }

  /** Every timer of a message id, in the order of the log. */
  of(messageId: string): readonly LoggedTimer[] {
    return this.#byMessage.get(messageId) ?? [];
  }

  put(
    entry: LedgerEntry,
    command: Extract<Command, { readonly kind: 'put-timer' }>,
    result: unknown,
  ): void {
    if (typeof result !== 'number') return;
    const { messageId, topic, reconsumeTimes } = decodeStoredMessage(command.record);
    if (this.timers.has(result))
      this.#violate('timer-once', `${messageId} got timer id ${result}, which is already in use`);
    const { dueMs } = command;
    const topicEpoch = entry.topicEpoch(topic);
    const timer: LoggedTimer = {
      id: result,
      messageId,
      topic,
      dueMs,
      topicEpoch,
      index: entry.index,
      retries: reconsumeTimes,
      state: 'waiting',
    };
    this.timers.set(result, timer);
    this.#byMessage.set(messageId, [...this.of(messageId), timer]);
    this.#waiting++;
  }

  /** Each fired message must be earlier in the same entry, unless its topic was deleted. */
  fire(
    entry: LedgerEntry,
    names: readonly { readonly dueMs: number; readonly id: number }[],
  ): void {
    const timers = names.map((name) => this.#end(entry, name, 'fired'));
    const isVoid = ({ topic, topicEpoch }: LoggedTimer): boolean =>
      entry.topicEpoch(topic) !== topicEpoch;
    // The message may have been sent again to the recreated topic, so match live timers first.
    for (const timer of timers) if (!isVoid(timer)) this.#fired(entry, timer);
    for (const timer of timers) if (isVoid(timer)) this.#fired(entry, timer);
  }

  /** The timer of a retry is recalled only to release it, so the retry is earlier in the same entry. */
  recall(entry: LedgerEntry, name: { readonly dueMs: number; readonly id: number }): void {
    const { topic, topicEpoch, messageId } = this.#end(entry, name, 'recalled');
    if (!isGroupTopic(topic) || entry.topicEpoch(topic) !== topicEpoch) return;
    if (!entry.takeMessage(topic, messageId))
      this.#violate('timer-fires', `the retry of ${messageId} was released, but is in no queue`);
  }

  #fired(entry: LedgerEntry, timer: LoggedTimer): void {
    const { messageId, topic, dueMs } = timer;
    if (entry.storeTimestampMs < dueMs) {
      this.#violate(
        'timer-never-early',
        `${messageId} is due at ${dueMs} and fires at ${entry.storeTimestampMs}`,
      );
    }
    if (entry.takeMessage(topic, messageId)) return;
    if (entry.topicEpoch(topic) === timer.topicEpoch)
      this.#violate(
        'timer-fires',
        `the timer of ${messageId} fired, but the message is in no queue`,
      );
    timer.state = 'dropped';
  }

  #end(
    entry: LedgerEntry,
    name: { readonly dueMs: number; readonly id: number },
    state: 'fired' | 'recalled',
  ): LoggedTimer {
    const timer = this.timers.get(name.id);
    if (timer?.state !== 'waiting' || timer.dueMs !== name.dueMs) {
      this.#violate(
        'timer-once',
        `entry ${entry.index}: timer ${name.id} is ${state}, and was ${timer?.state ?? 'never put'} before`,
      );
    }
    timer.state = state;
    timer.endIndex = entry.index;
    this.#waiting--;
    return timer;
  }
}
