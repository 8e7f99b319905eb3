import { isMqError } from '@raftmq/base';
import { type Command } from '@raftmq/broker/internal';
import { decodeStoredMessage, propertyName, storedProperty } from '@raftmq/protocol';
import { type LedgerEntry, type Violate } from './timer-ledger.js';

/** A half message of the log. */
export interface LoggedHalf {
  readonly number: number;
  readonly messageId: string;
  readonly topic: string;
  state: 'open' | 'committed' | 'rolled-back' | 'gone';
  parked: boolean;
  /** The number of transaction checks sent to producers. */
  checks: number;
}

type CommandOf<K extends Command['kind']> = Extract<Command, { readonly kind: K }>;

/** The reference model of transactions: each is decided once, and is visible at most once. */
export class TransactionLedger {
  readonly #violate: Violate;
  readonly #byNumber = new Map<number, LoggedHalf>();
  /** All half messages by topic and id, under both the message id and the transaction id. */
  readonly #byKey = new Map<string, LoggedHalf[]>();
  #open = 0;

  constructor(violate: Violate) {
    this.#violate = violate;
  }

  /** Transactions without a decision. */
  get open(): number {
    return this.#open;
  }

  /** Every half message of a message id or a transaction id, in the order of the log. */
  of(topic: string, messageId: string): readonly LoggedHalf[] {
    return this.#byKey.get(`${topic}/${messageId}`) ?? [];
  }

  put(entry: LedgerEntry, command: CommandOf<'put-half'>, result: unknown): void {
    if (isMqError(result)) return;
    const { number, again } = result as { readonly number: number; readonly again: boolean };
    const { messageId, topic } = decodeStoredMessage(command.message);
    const transactionId = storedProperty(command.message, propertyName.TRANSACTION_ID)!;
    const known = this.of(topic, transactionId);
    const open = known.find((half) => half.state === 'open');
    const where = `entry ${entry.index}: half message ${messageId} of ${topic}`;
    if (again !== (open !== undefined) || (again && open?.number !== number)) {
      this.#violate(
        'transaction-once',
        `${where} is number ${number}${again ? ', again' : ''}, and ${open === undefined ? 'was not' : `was ${open.number}`} there`,
      );
    }
    if (again) return;
    if (known.length > 0)
      this.#violate(
        'transaction-once',
        `${where} starts again after it was ${known.map((half) => half.state).join(', ')}`,
      );
    const half: LoggedHalf = { number, messageId, topic, state: 'open', parked: false, checks: 0 };
    this.#byNumber.set(number, half);
    for (const id of [messageId, transactionId])
      this.#byKey.set(`${topic}/${id}`, [...this.of(topic, id), half]);
    this.#open++;
  }

  end(entry: LedgerEntry, command: CommandOf<'end-transaction'>, result: unknown): void {
    const half = this.#byNumber.get(command.number);
    const open = half?.state === 'open';
    const where = `entry ${entry.index}: transaction ${half?.messageId ?? command.number}`;
    if ((result === 'ended') !== open)
      this.#violate(
        'one-decision',
        `${where} counts as ${String(result)}, and is ${half?.state ?? 'unknown'}`,
      );
    if (half === undefined) return;
    const visible = command.commit && entry.takeMessage(half.topic, half.messageId);
    if (visible && !open)
      this.#violate('one-decision', `${where} becomes visible after it was ${half.state}`);
    if (!open) return;
    if (command.commit && !visible && entry.topicEpoch(half.topic) !== null)
      this.#violate('transaction-visible', `${where} is committed, but its message is not stored`);
    half.state = command.commit ? 'committed' : 'rolled-back';
    this.#open--;
  }

  counted({ checks }: CommandOf<'count-checks'>): void {
    for (const { number, checksBefore } of checks) {
      const half = this.#byNumber.get(number);
      if (half?.state === 'open' && !half.parked && half.checks === checksBefore) half.checks++;
    }
  }

  parked(entry: LedgerEntry, { number }: CommandOf<'park-half'>): void {
    const half = this.#byNumber.get(number);
    if (half?.state !== 'open') return;
    if (half.parked)
      this.#violate(
        'transaction-parked',
        `entry ${entry.index}: ${half.messageId} is parked twice`,
      );
    half.parked = true;
  }

  resumed({ numbers }: CommandOf<'resume-halves'>): void {
    for (const number of numbers) {
      const half = this.#byNumber.get(number);
      if (half?.state !== 'open') continue;
      half.parked = false;
      half.checks = 0;
    }
  }

  /** Deleting a topic discards its open transactions. */
  topicDeleted(topic: string): void {
    for (const half of this.#byNumber.values()) {
      if (half.topic !== topic || half.state !== 'open') continue;
      half.state = 'gone';
      this.#open--;
    }
  }
}
