import { errorText, type Logger, MqError } from '@raftmq/base';
import {
  decodeStatusResponse,
  encodeEndTransactionRequest,
  type OrphanedTransaction,
  type Resource,
  transactionResolution,
  transactionSource,
} from '@raftmq/protocol';
import { type ClientCore } from '../client-core.js';
import { MessageView } from '../consumer/message-view.js';
import { messagingPath } from '../messaging-rpc.js';
import { type BrokerTarget } from '../route-cache.js';
import { backoffMs } from '../settings.js';
import { isOk, statusToError } from '../status-error.js';
import { type SendReceipt } from './message.js';

/** The outcome of a local transaction. After `unknown`, the broker checks again later. */
export type TransactionResolution = 'commit' | 'rollback' | 'unknown';

/**
 * Resolves a transaction that stayed undecided because its producer crashed or its decision was
 * lost. The broker may ask any producer of the topic, so look the outcome up in shared state, such
 * as the database of the local transaction.
 */
export interface TransactionChecker {
  /** Returns the outcome for this message. If it throws, the broker checks again later. */
  check(message: MessageView): Promise<TransactionResolution> | TransactionResolution;
}

/** Options of `Producer.beginTransaction`. */
export interface TransactionOptions {
  /**
   * Milliseconds until the first transaction check, at most one hour. Default: set by the broker.
   */
  readonly recoveryMs?: number;
}

/** Transient failures. Retrying is safe, because a decision is idempotent. */
const RETRYABLE: ReadonlySet<string> = new Set([
  'TOO_MANY_REQUESTS',
  'HA_NOT_AVAILABLE',
  'INTERNAL_ERROR',
  'REQUEST_TIMEOUT',
]);

/**
 * A transaction with one message. Send the message with `Producer.send(message, transaction)`, run
 * the local transaction, then call `commit` or `rollback`. Without a decision, the broker calls the
 * {@link TransactionChecker} of a producer of the topic.
 */
export class Transaction {
  /** Milliseconds until the first transaction check, or null for the broker's default. */
  readonly recoveryMs: number | null;
  readonly #ender: TransactionEnder;
  #taken = false;
  #receipt: SendReceipt | null = null;

  /** @internal */
  constructor(ender: TransactionEnder, options: TransactionOptions) {
    this.#ender = ender;
    this.recoveryMs = options.recoveryMs ?? null;
  }

  /**
   * Commits the transaction, which makes the message visible to consumers.
   * @throws MqError `INVALID_TRANSACTION_ID` if it was already rolled back, for example by a
   * checker; `REQUEST_TIMEOUT` if the outcome is unknown, in which case it is safe to commit again
   */
  commit(): Promise<void> {
    return this.#end(transactionResolution.COMMIT);
  }

  /**
   * Rolls the transaction back, so the message is never delivered.
   * @throws MqError `INVALID_TRANSACTION_ID` if it was already committed, or `REQUEST_TIMEOUT`
   */
  rollback(): Promise<void> {
    return this.#end(transactionResolution.ROLLBACK);
  }

  /**
   * Reserves the transaction for one message.
   * @throws MqError PRECONDITION_FAILED for a second message
   * @internal
   */
  take(): void {
    if (this.#taken) {
      throw new MqError(
        'PRECONDITION_FAILED',
        'a transaction can have only one message; begin a new transaction',
      );
    }
    this.#taken = true;
  }

  /**
   * Records that the half message was stored.
   * @internal
   */
  stored(receipt: SendReceipt): void {
    this.#receipt = receipt;
  }

  async #end(resolution: number): Promise<void> {
    const receipt = this.#receipt;
    if (receipt === null) {
      throw new MqError(
        'PRECONDITION_FAILED',
        'the message of the transaction was not sent, or not stored: there is nothing to commit or roll back',
      );
    }
    await this.#ender.end(receipt, resolution);
  }
}

/** Sends commits and rollbacks, for the application and in response to transaction checks. */
export class TransactionEnder {
  readonly #core: ClientCore;
  readonly #attemptsMax: number;
  readonly #checker: TransactionChecker | null;
  readonly #checksMax: number;
  readonly #logger: Logger;
  #checking = 0;

  /** @param checksMax the maximum number of concurrent transaction checks */
  constructor(
    core: ClientCore,
    attemptsMax: number,
    checker: TransactionChecker | null,
    checksMax: number,
  ) {
    this.#core = core;
    this.#attemptsMax = attemptsMax;
    this.#checker = checker;
    this.#checksMax = checksMax;
    this.#logger = core.options.logger;
  }

  /** @throws MqError PRECONDITION_FAILED without a checker */
  begin(options: TransactionOptions): Transaction {
    this.#core.checkRunning();
    if (this.#checker === null) {
      throw new MqError(
        'PRECONDITION_FAILED',
        'transactions need a checker: set the producer option checker',
      );
    }
    return new Transaction(this, options);
  }

  async end(receipt: SendReceipt, resolution: number): Promise<void> {
    this.#core.checkRunning();
    const { topic, messageId, transactionId, brokerName } = receipt;
    const { writable, readable } = await this.#core.routes.get(topic);
    const brokers = [...writable, ...readable];
    // Any broker forwards the decision; trying the one that has the message first saves a hop.
    const own = brokers.find((broker) => broker.name === brokerName);
    const addresses = new Set([own, ...brokers].flatMap((broker) => broker?.addresses ?? []));
    await this.#send(
      [...addresses],
      this.#core.resource(topic),
      messageId,
      transactionId,
      resolution,
      transactionSource.CLIENT,
    );
  }

  /** Handles a transaction check. A check beyond the limit is dropped; the broker repeats it. */
  onCheck(orphan: OrphanedTransaction, broker: BrokerTarget): void {
    const { transactionId } = orphan;
    if (this.#checker === null || this.#checking >= this.#checksMax) {
      const reason = this.#checker === null ? 'no checker' : 'too many concurrent checks';
      this.#logger.warn({ transactionId, why: reason }, 'transaction check dropped');
      return;
    }
    this.#checking++;
    this.#respond(this.#checker, orphan, broker)
      .catch((error: unknown) => {
        this.#logger.warn(
          { transactionId, error: errorText(error) },
          'transaction check failed; the broker will check again',
        );
      })
      .finally(() => this.#checking--);
  }

  async #respond(
    checker: TransactionChecker,
    { message, transactionId }: OrphanedTransaction,
    broker: BrokerTarget,
  ): Promise<void> {
    const resolution = await checker.check(new MessageView(message, broker));
    if (resolution === 'unknown') return;
    await this.#send(
      broker.addresses,
      message.topic,
      message.messageId,
      transactionId,
      resolution === 'commit' ? transactionResolution.COMMIT : transactionResolution.ROLLBACK,
      transactionSource.SERVER_CHECK,
    );
  }

  async #send(
    addresses: readonly string[],
    topic: Resource,
    messageId: string,
    transactionId: string,
    resolution: number,
    source: number,
  ): Promise<void> {
    const { rpc } = this.#core;
    const request = encodeEndTransactionRequest({
      topic,
      messageId,
      transactionId,
      resolution,
      source,
      traceContext: '',
    });
    for (let attempt = 1; ; attempt++) {
      const failure = await rpc.unary(addresses, messagingPath.endTransaction, request).then(
        (response) => {
          const status = decodeStatusResponse(response);
          return isOk(status) ? null : statusToError(status);
        },
        (error: unknown) => error as MqError,
      );
      if (failure === null) return;
      const again = RETRYABLE.has(failure.code) && attempt < this.#attemptsMax;
      if (!again || !this.#core.running) throw failure;
      const pauseMs = backoffMs(this.#core.settings, attempt);
      await new Promise((resolve) => setTimeout(resolve, pauseMs));
    }
  }
}
