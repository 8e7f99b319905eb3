import { assert, MqError, type WallMs } from '@raftmq/base';
import {
  encodeReason,
  storedProperty,
  propertyName,
  sysFlag,
  transactionSource,
  storedChosenQueue,
} from '@raftmq/protocol';
import { type EndTransactionResult } from '../../state/commands/index.js';
import {
  decodeOutcome,
  halfKey,
  outcomeCode,
  type HalfRow,
  type TransactionOutcome,
} from '../../state/tables/half-table.js';
import { outcomeKey } from '../../state/tables/transaction-ids.js';
import { type ProposedRecord, OpenProposals } from '../common/proposals.js';
import { type TransactionProbe } from './probe.js';
import { type QueueSelector } from '../send/queue-selector.js';
import { type LeaderContext } from '../common/context.js';

export interface DecisionsOptions extends Omit<LeaderContext, 'settings' | 'probe'> {
  readonly probe: TransactionProbe;
  readonly queueSelector: QueueSelector;
}

/** A decision that was proposed and is not applied yet. */
interface Deciding {
  readonly commit: boolean;
  /** Resolves to the number of body bytes that became visible to consumers. */
  readonly done: Promise<number>;
}

/**
 * Commits or rolls back each transaction exactly once.
 *
 * A commit writes the message and the command that ends the transaction in one entry. A message in
 * the log cannot be withdrawn, so a second decision must never be proposed while the first may
 * still be applied.
 */
export class Decisions {
  readonly #options: DecisionsOptions;
  /** By number of the half message. */
  readonly #running: OpenProposals<number, Deciding>;

  constructor(options: DecisionsOptions) {
    this.#options = options;
    this.#running = new OpenProposals(options.state);
  }

  /** Whether a decision for the half message is in flight. */
  runningFor(row: HalfRow): boolean {
    return this.#running.get(row.number) !== undefined;
  }

  /** @see Transactions.end */
  async end(topic: string, id: string, commit: boolean, source: number): Promise<number> {
    for (;;) {
      this.#options.leadership.requireLeader();
      const row = this.#options.tables.halves.find(topic, id);
      if (row === undefined) return this.#finished(topic, id, commit);
      const first = this.#running.get(row.number);
      if (first === undefined) return this.#decide(row, commit, source);
      if (this.#running.isUnknown(row.number)) throw stillUnknown(id);
      if (first.commit === commit) {
        await first.done;
        return 0;
      }
      // Wait for the opposite decision to settle, then check the state again.
      await first.done.catch(() => undefined);
    }
  }

  /** The outcome of an ended transaction; null if none is stored. */
  async outcome(topic: string, id: string): Promise<TransactionOutcome | null> {
    const row = await this.#options.tables.cold.get(outcomeKey(topic, id));
    return row === null ? null : decodeOutcome(row);
  }

  async #finished(topic: string, id: string, commit: boolean): Promise<number> {
    const outcome = await this.outcome(topic, id);
    const wanted = commit ? outcomeCode.COMMITTED : outcomeCode.ROLLED_BACK;
    if (outcome?.outcome === wanted) return 0;
    this.#options.probe.decisionsRefused++;
    if (outcome === null) throw unknownTransaction(id);
    const decidedAtMs = this.#options.tables.clock.corrections.toWallMs(outcome.decidedAtMs);
    throw conflictingDecision(outcome, decidedAtMs);
  }

  #decide(row: HalfRow, commit: boolean, source: number): Promise<number> {
    const done = this.#propose(row, commit, source);
    this.#running.add([[row.number, { commit, done }]], done);
    return done;
  }

  async #propose(row: HalfRow, commit: boolean, source: number): Promise<number> {
    const { proposer, probe, clock, tables } = this.#options;
    const { number } = row;
    const topicBefore = tables.topics.get(row.topic);
    const records: ProposedRecord[] = [];
    if (commit) records.push(await this.#message(row));
    records.push({ command: { kind: 'end-transaction', number, commit, source } });
    const results = await proposer.propose(records);
    if ((results.at(-1) as EndTransactionResult) === 'gone') {
      const topic = tables.topics.get(row.topic);
      const wasDeleted = topic === undefined || topic !== topicBefore;
      assert(wasDeleted, 'only the deletion of its topic ends a transaction before its decision');
      throw unknownTransaction(row.transactionId);
    }
    if (source === transactionSource.SERVER_CHECK) probe.decidedByCheck++;
    const waits = (commit ? probe.committed : probe.rolledBack).add(row.topic, '', 1);
    waits?.add(Math.max(0, clock.wallMs() - row.storedAtMs) / 1_000);
    return commit ? row.bodySizeBytes : 0;
  }

  /** Creates the record that copies the half message to its queue. */
  async #message(row: HalfRow): Promise<ProposedRecord> {
    const { tables, queueSelector, leadership } = this.#options;
    const { term } = this.#running;
    const copy = await tables.cold.get(halfKey(row.number));
    const topic = tables.topics.get(row.topic);
    // During the read, the topic may have been deleted or the term may have changed. A new term
    // does not know about this decision.
    leadership.requireLeader();
    if (term !== this.#running.term) throw otherTerm();
    if (copy === null || topic === undefined || row.removed) {
      throw unknownTransaction(row.transactionId);
    }
    const chosen = storedChosenQueue(copy);
    const messageGroup = chosen !== null ? null : storedProperty(copy, propertyName.SHARDING_KEY);
    const queueId = queueSelector.next(topic.config, messageGroup, chosen);
    const transactionFlag = sysFlag.TRANSACTION_COMMIT;
    const preparedTransactionOffset = row.number;
    return { copy, queueId, messageGroup, transactionFlag, preparedTransactionOffset };
  }
}

function unknownTransaction(id: string): MqError {
  return new MqError(
    'INVALID_TRANSACTION_ID',
    encodeReason(
      'unknown-transaction',
      `${id} is known in this topic: it never started, was deleted with its topic, or its outcome has expired`,
    ),
  );
}

function conflictingDecision(outcome: TransactionOutcome, decidedAtMs: WallMs): MqError {
  const description = {
    [outcomeCode.COMMITTED]: 'committed',
    [outcomeCode.ROLLED_BACK]: 'rolled back',
  }[outcome.outcome];
  const when = new Date(decidedAtMs).toISOString();
  return new MqError(
    'INVALID_TRANSACTION_ID',
    `transaction ${outcome.transactionId} was ${description} at ${when}; the first decision stands`,
  );
}

function otherTerm(): MqError {
  return new MqError(
    'HA_NOT_AVAILABLE',
    'the leader changed during the request; commit or roll back again',
  );
}

function stillUnknown(id: string): MqError {
  return new MqError(
    'REQUEST_TIMEOUT',
    `an earlier decision about transaction ${id} has no known outcome yet; try again shortly`,
  );
}
