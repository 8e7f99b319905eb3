import { MqError } from '@raftmq/base';
import { type AdminCalls, type BrokerGroupResponse } from './admin-calls.js';
import { type MissingBrokerGroup, type TransactionInfo, type TransactionState } from './model.js';

/** Options of {@link TransactionsApi.list}. */
export interface ListTransactionsOptions {
  /** Lists the transactions of this topic only. Default: all topics. */
  readonly topic?: string | undefined;
  /** Lists the transactions in this state only. Default: both states. */
  readonly state?: 'pending' | 'parked' | undefined;
  /** Maximum number per broker group, from 1 to 10,000. Default: 100. */
  readonly limit?: number | undefined;
}

/** Options of {@link TransactionsApi.resume}. */
export interface ResumeTransactionsOptions {
  /** Resumes the transactions of this topic only. Default: all topics. */
  readonly topic?: string | undefined;
  /** Resumes this transaction only. Default: all parked transactions. */
  readonly transactionId?: string | undefined;
}

/** Identifies a transaction. Every {@link TransactionInfo} has these fields. */
export type TransactionRef = Pick<TransactionInfo, 'brokerGroup' | 'topic' | 'transactionId'>;

const NOT_FOUND = { notFound: 'INVALID_TRANSACTION_ID', isOptional: true } as const;

/** Inspects and decides transactions. Available as `AdminClient.transactions`. */
export class TransactionsApi {
  readonly #calls: AdminCalls;

  /** @internal */
  constructor(calls: AdminCalls) {
    this.#calls = calls;
  }

  /** Lists undecided transactions. */
  async list(options: ListTransactionsOptions = {}): Promise<{
    /** Oldest first. */
    readonly transactions: readonly TransactionInfo[];
    /** Whether a broker group has reached `limit`, and so may have more. */
    readonly more: boolean;
    /** The broker groups that did not respond. */
    readonly missing: readonly MissingBrokerGroup[];
  }> {
    const { topic, state, limit = 100 } = options;
    const request = { topic, state, countMax: limit };
    const { responses, missing } = await this.#calls.gather('ListTransactions', request, NOT_FOUND);
    const more = responses.some(({ response }) => response.transactions.length >= limit);
    return { transactions: transactionsOf(responses), more, missing };
  }

  /**
   * Returns an undecided or recently decided transaction. There are several entries if, for
   * example, the producer retried the send at another broker group.
   * @throws MqError `INVALID_TRANSACTION_ID` if no broker group has the transaction;
   * `HA_NOT_AVAILABLE` if a broker group is down
   */
  async describe(transactionId: string): Promise<readonly TransactionInfo[]> {
    const found = transactionsOf(
      await this.#calls.broadcast('GetTransaction', { transactionId }, NOT_FOUND),
    );
    if (found.length > 0) return found;
    throw new MqError(
      'INVALID_TRANSACTION_ID',
      `no transaction ${JSON.stringify(transactionId)} is known; outcomes are kept for a while only (broker setting transactionOutcomeMs)`,
    );
  }

  /**
   * Resumes the transaction checks of parked transactions.
   * @returns the number of transactions resumed
   */
  async resume({ topic, transactionId }: ResumeTransactionsOptions = {}): Promise<number> {
    const responses = await this.#calls.broadcast(
      'ResumeTransactions',
      { topic, transactionId },
      NOT_FOUND,
    );
    return responses.reduce((sum, { response }) => sum + response.count, 0);
  }

  /**
   * Commits a transaction on behalf of its producer. The call is idempotent.
   * @throws MqError `INVALID_TRANSACTION_ID` if the transaction was rolled back
   */
  async commit({ brokerGroup, topic, transactionId }: TransactionRef): Promise<void> {
    await this.#calls.call(brokerGroup, 'DecideTransaction', {
      topic,
      transactionId,
      commit: true,
    });
  }

  /**
   * Rolls a transaction back on behalf of its producer. The call is idempotent.
   * @throws MqError `INVALID_TRANSACTION_ID` if the transaction was committed
   */
  async rollback({ brokerGroup, topic, transactionId }: TransactionRef): Promise<void> {
    await this.#calls.call(brokerGroup, 'DecideTransaction', {
      topic,
      transactionId,
      commit: false,
    });
  }
}

function transactionsOf(
  responses: readonly BrokerGroupResponse<'GetTransaction' | 'ListTransactions'>[],
): readonly TransactionInfo[] {
  const found = responses.flatMap(({ brokerGroup, response }) =>
    response.transactions.map(({ keys, keysRead, ...entry }) => ({
      brokerGroup,
      ...entry,
      keys: keysRead ? keys.split(' ').filter(Boolean) : (entry.message?.keys ?? null),
      state: entry.state as TransactionState,
      nextCheckAtMs: entry.nextCheckAtMs === 0 ? null : entry.nextCheckAtMs,
      parkedAtMs: entry.parkedAtMs === 0 ? null : entry.parkedAtMs,
      decidedAtMs: entry.decidedAtMs === 0 ? null : entry.decidedAtMs,
    })),
  );
  return found.sort((a, b) => a.storedAtMs - b.storedAtMs);
}
