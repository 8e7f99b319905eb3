/*
 * Transactional messages on the leader: half messages, commit and rollback (decisions.ts), the
 * transaction check (checker.ts), and parking of half messages that no producer decides.
 *
 * Invariants: consumers never see a half message before its commit. The first decision is final,
 * and a committed message enters its queue exactly once. Repeated sends and decisions are
 * idempotent while the outcome is retained.
 *
 * Callers: the send path and the client and admin APIs. The replicated side is
 * state/commands/transactions.ts.
 */

import { assert, isMqError, MqError, Slicer, UserShares, type ShareUser } from '@raftmq/base';
import {
  encodeStoredMessage,
  prepareStoredMessage,
  protocolLimits,
  propertyName,
  storedPhysicalOffset,
  sysFlag,
  transactionSource,
  type PreparedMessage,
} from '@raftmq/protocol';
import {
  type SentMessage,
  type StoredHalf,
  type TopicConfig,
  type TransactionFilter,
  type TransactionState,
  type TransactionStatus,
} from '../../messaging.js';
import { type PutHalfResult } from '../../state/commands/index.js';
import {
  decodeOutcome,
  halfKey,
  outcomeCode,
  type HalfMessage,
  type HalfRow,
  type TransactionOutcome,
} from '../../state/tables/half-table.js';
import {
  messageIdOf,
  outcomeKey,
  outcomeKeyPrefix,
  transactionIdOf,
} from '../../state/tables/transaction-ids.js';
import { type ProposedRecord, type Proposer } from '../common/proposals.js';
import { requireSlave } from '../common/slave-confirmation.js';
import { checkSendSize, type SendSlices } from '../send/sends.js';
import { TransactionChecker } from './checker.js';
import { Decisions } from './decisions.js';
import { OutcomeCleaner } from './outcome-cleaner.js';
import { createTransactionProbe, type TransactionProbe } from './probe.js';
import { type ProducerLink } from './producers.js';
import { type TransactionSettings } from './settings.js';
import { type QueueSelector } from '../send/queue-selector.js';
import { type LeaderContext } from '../common/context.js';

export interface TransactionsOptions extends Omit<LeaderContext, 'settings'> {
  readonly replication: Pick<Proposer, 'awaitSlave'>;
  readonly settings: TransactionSettings;
  readonly queueSelector: QueueSelector;
}

const OUTCOMES_PER_ID_MAX = 100;
/** Transactions resumed by one command. */
const RESUME_MAX = 1_000;
const PARKED_REMEDY =
  'commit or roll back the parked ones ("raftmq transaction list --state parked"), or raise the setting maxParkedTransactions';

/** The entry point for transactional messages on the leader. */
export class Transactions {
  readonly probe: TransactionProbe = createTransactionProbe();
  readonly userShares = new UserShares({
    name: 'transactions',
    unit: 'pending transactions',
    remedy:
      'commit or roll back some of them ("raftmq transaction list"), or raise the setting maxPendingTransactions',
    limit: () => this.#options.settings.maxPendingTransactions,
    used: () => this.#options.tables.halves.pendingCount + this.#arriving,
  });
  /** Any pending transaction may be parked, so one limit covers both when a transaction begins. */
  readonly openShares = new UserShares({
    name: 'open_transactions',
    unit: 'pending or parked transactions',
    remedy: PARKED_REMEDY,
    limit: () => this.#openMax,
    used: () => this.#options.tables.halves.openCount + this.#arriving,
  });
  /** The open transactions that count toward a user's shares, by number. */
  readonly #held = new Map<number, { readonly user: string; readonly isPending: boolean }>();
  readonly #options: TransactionsOptions;
  readonly #decisions: Decisions;
  readonly #checker: TransactionChecker;
  readonly #outcomes: OutcomeCleaner;
  /** Half messages that were proposed and are not applied yet. */
  #arriving = 0;

  constructor(options: TransactionsOptions) {
    this.#options = options;
    const { probe } = this;
    this.#decisions = new Decisions({ ...options, probe });
    this.#checker = new TransactionChecker({ ...options, probe, decisions: this.#decisions });
    this.#outcomes = new OutcomeCleaner(options);
  }

  /** Sets the link through which transaction checks reach producers. */
  connect(producers: ProducerLink): void {
    this.#checker.producers = producers;
  }

  /** Called when leadership begins. */
  start(): void {
    this.#checker.start();
    this.#outcomes.task.start();
    void this.#eachRow((row) => this.#hold(row.number, row.user));
  }

  #eachRow(visit: (row: HalfRow) => void): Promise<void> {
    const { tables, clock } = this.#options;
    return new Slicer(clock).each(tables.halves.rows(), visit);
  }

  /** A row may have changed or ended since it was selected. */
  async #rowsWhere(isWanted: (row: HalfRow) => boolean): Promise<HalfRow[]> {
    const rows: HalfRow[] = [];
    await this.#eachRow((row) => {
      if (isWanted(row)) rows.push(row);
    });
    this.#options.leadership.requireLeader();
    return rows;
  }

  stop(): void {
    this.#checker.stop();
    this.#outcomes.task.stop();
    for (const number of this.#held.keys()) this.#release(number);
  }

  /** Called by the state machine with the half message rows that changed. */
  applied(rows: readonly HalfRow[]): void {
    for (const row of rows) {
      this.#hold(row.number, this.#held.get(row.number)?.user ?? row.user);
      this.#checker.changed(row);
    }
  }

  /**
   * Stores half messages in one entry. Duplicates of open or ended transactions are not stored.
   * @returns the identifiers of each message, in order
   * @throws MqError TOO_MANY_REQUESTS if too many transactions are open
   */
  async send(
    topic: TopicConfig,
    messages: readonly SentMessage[],
    clientId: string,
    user: ShareUser = null,
    slices?: SendSlices,
  ): Promise<readonly StoredHalf[]> {
    this.#options.leadership.requireLeader();
    assert(messages.length > 0, 'a send call has messages');
    const { tables } = this.#options;
    const prepare = (message: SentMessage) => {
      const transactionId = transactionIdOf(message, clientId);
      const prepared = this.#prepare(topic.name, message, transactionId);
      const record = this.#putHalf(prepared, message, clientId, user);
      return { transactionId, prepared, record, key: outcomeKey(topic.name, transactionId) };
    };
    const all = slices ? await slices.slicer.map(messages, prepare) : messages.map(prepare);
    slices?.check();
    checkSendSize(
      all.map(({ prepared }) => prepared),
      protocolLimits.pendingSendSizeBytesMax,
    );
    const halves = all.map(({ transactionId }) => ({ transactionId, number: 0, position: 0 }));
    const keys = all.map(({ key }) => key);
    let stored: Promise<void> = Promise.resolve();
    // A duplicate send must not reopen an ended transaction, so the lookup and the proposal happen
    // in the same event loop turn.
    await tables.cold.getNow(keys, (rows) => {
      const places: number[] = [];
      for (let i = 0; i < messages.length; i++) {
        const known = tables.halves.find(topic.name, halves[i]!.transactionId);
        if (known !== undefined) halves[i]!.number = known.number;
        else if (rows[i] === null) places.push(i);
      }
      this.probe.halvesRepeated += messages.length - places.length;
      const records = places.map((i) => all[i]!.record);
      if (places.length > 0) stored = this.#store(records, places, user, halves);
    });
    await stored;
    for (const half of halves) {
      if (half.position !== 0 || half.number === 0) continue;
      const original = await tables.cold.get(halfKey(half.number));
      if (original !== null) half.position = storedPhysicalOffset(original);
    }
    return halves;
  }

  /**
   * Commits or rolls back. The first decision is final; repeating it succeeds without effect.
   * @param source a number of TransactionSource
   * @returns the size of the body that this call made visible, or 0
   * @throws MqError INVALID_TRANSACTION_ID for an unknown id, or after the opposite decision
   */
  async end(
    topic: string,
    transactionId: string,
    commit: boolean,
    source: number,
  ): Promise<number> {
    const sizeBytes = await this.#decisions.end(topic, transactionId, commit, source);
    await requireSlave(this.#options.replication, commit ? 'commit' : 'rollback');
    return sizeBytes;
  }

  /** The open transaction whose half message has this number; null if it has ended. */
  byNumber(number: number): TransactionStatus | null {
    this.#options.leadership.requireLeader();
    const row = this.#options.tables.halves.get(number);
    return row === undefined ? null : statusOfRow(row);
  }

  /** Everything that is known of a transaction, or of those that a message id began, in any topic. */
  async find(id: string): Promise<readonly TransactionStatus[]> {
    this.#options.leadership.requireLeader();
    const { cold } = this.#options.tables;
    const prefix = outcomeKeyPrefix(id);
    // List the open transactions first, so that none is missed if it ends during the search.
    const open = await this.#rowsWhere((row) => matchesId(id, row));
    const over = await cold.range(prefix, `${prefix}~`, OUTCOMES_PER_ID_MAX);
    const found = over
      .map(({ value }) => decodeOutcome(value))
      .filter((outcome) => matchesId(id, outcome))
      .map(statusOfOutcome);
    for (const row of open) {
      const decided =
        row.removed &&
        found.some(
          ({ topic, transactionId }) => topic === row.topic && transactionId === row.transactionId,
        );
      if (!decided) found.push(statusOfRow(row));
    }
    return found;
  }

  /** The message of an open transaction, stored layout; null when it is over. */
  message(topic: string, transactionId: string): Promise<Buffer | null> {
    this.#options.leadership.requireLeader();
    const { cold, halves } = this.#options.tables;
    const row = halves.find(topic, transactionId);
    return row === undefined ? Promise.resolve(null) : cold.get(halfKey(row.number));
  }

  /** Open transactions, oldest first. */
  list(filter: TransactionFilter): readonly TransactionStatus[] {
    this.#options.leadership.requireLeader();
    const found: TransactionStatus[] = [];
    for (const row of this.#options.tables.halves.rows()) {
      if (filter.topic !== null && row.topic !== filter.topic) continue;
      if (filter.state !== null && row.parked !== (filter.state === 'parked')) continue;
      if (found.length >= filter.countMax) break;
      found.push(statusOfRow(row));
    }
    return found;
  }

  /**
   * Resumes transaction checks for parked transactions: one, those of a topic, or all.
   * @returns how many were resumed
   */
  async resume(topic: string | null, transactionId: string | null): Promise<number> {
    this.#options.leadership.requireLeader();
    const { tables, proposer, settings } = this.#options;
    const isWanted = (row: HalfRow): boolean =>
      row.parked &&
      row.topic === (topic ?? row.topic) &&
      (transactionId === null || matchesId(transactionId, row));
    const rows =
      tables.halves.openCount <= RESUME_MAX
        ? [...tables.halves.rows()].filter(isWanted)
        : await this.#rowsWhere(isWanted);
    const numbers = rows.map(({ number }) => number);
    const capacity = settings.maxPendingTransactions - tables.halves.pendingCount - this.#arriving;
    if (numbers.length > 0 && capacity <= 0) throw this.#tooMany();
    let resumed = 0;
    for (let at = 0; at < Math.min(numbers.length, capacity); at += RESUME_MAX) {
      const some = numbers.slice(at, Math.min(at + RESUME_MAX, capacity));
      resumed += (await proposer.command({
        kind: 'resume-halves',
        firstCheckAfterMs: 0,
        numbers: some,
      })) as number;
    }
    this.probe.resumed += resumed;
    return resumed;
  }

  /** Gauge: the number of pending half messages by topic. */
  async pendingByTopic(): Promise<ReadonlyMap<string, number>> {
    const counts = new Map<string, number>();
    await this.#eachRow(({ topic, parked }) => {
      if (!parked) counts.set(topic, (counts.get(topic) ?? 0) + 1);
    });
    return counts;
  }

  get parkedCount(): number {
    return this.#options.tables.halves.parkedCount;
  }

  /** Whether the pending and parked transactions together leave no capacity for another one. */
  get isFull(): boolean {
    return this.#options.tables.halves.openCount >= this.#openMax;
  }

  get #openMax(): number {
    const { settings } = this.#options;
    return settings.maxPendingTransactions + settings.maxParkedTransactions;
  }

  /** @param places the indexes of the messages to store; their numbers are written to `halves` */
  async #store(
    records: readonly ProposedRecord[],
    places: readonly number[],
    user: ShareUser,
    halves: readonly { readonly transactionId: string; number: number; position: number }[],
  ): Promise<void> {
    const { tables, proposer, settings } = this.#options;
    this.#options.leadership.requireLeader();
    const open = tables.halves.pendingCount + this.#arriving;
    if (open + places.length > settings.maxPendingTransactions) {
      this.probe.halvesRefused += places.length;
      throw this.#tooMany();
    }
    if (tables.halves.openCount + this.#arriving + places.length > this.#openMax) {
      this.probe.halvesRefused += places.length;
      throw new MqError(
        'TOO_MANY_REQUESTS',
        `${open} transactions are pending and ${this.parkedCount} are parked, and the limit for both is ${this.#openMax}; ${PARKED_REMEDY}`,
      );
    }
    this.userShares.check(user, places.length);
    this.openShares.check(user, places.length);
    this.#arriving += places.length;
    this.#charge(user, places.length, true);
    let results: readonly unknown[];
    try {
      results = await proposer.propose(records);
    } finally {
      this.#arriving -= places.length;
      this.#charge(user, -places.length, true);
    }
    for (let k = 0; k < places.length; k++) {
      const result = results[k] as PutHalfResult | MqError;
      if (isMqError(result)) throw result;
      const half = halves[places[k]!]!;
      half.number = result.number;
      half.position = result.position;
      if (result.again) this.probe.halvesRepeated++;
      else {
        this.#hold(result.number, user);
        this.probe.halvesStored++;
        this.probe.storedRate.add(this.#options.clock.wallMs(), 1);
      }
    }
  }

  /** Counts a transaction toward the user's shares, according to its current state. */
  #hold(number: number, user: ShareUser): void {
    if (user === null) return;
    this.#release(number);
    const { tables, leadership } = this.#options;
    const row = tables.halves.get(number);
    if (row === undefined || !leadership.serves) return;
    this.#held.set(number, { user, isPending: !row.parked });
    this.#charge(user, 1, !row.parked);
  }

  #release(number: number): void {
    const held = this.#held.get(number);
    if (held !== undefined) this.#charge(held.user, -1, held.isPending);
    this.#held.delete(number);
  }

  #charge(user: ShareUser, count: number, isPending: boolean): void {
    this.openShares.add(user, count);
    if (isPending) this.userShares.add(user, count);
  }

  #prepare(topic: string, message: SentMessage, transactionId: string): PreparedMessage {
    const storeHost = this.#options.storeHost();
    const brokerProperties = [propertyName.TRANSACTION_PREPARED, 'true'];
    brokerProperties.push(propertyName.TRANSACTION_ID, transactionId);
    return prepareStoredMessage(withoutTransactionId(message), topic, {
      storeHost,
      brokerProperties,
      sysFlag: sysFlag.TRANSACTION_PREPARED,
    });
  }

  #putHalf(
    prepared: PreparedMessage,
    message: SentMessage,
    clientId: string,
    user: ShareUser,
  ): ProposedRecord {
    const { settings } = this.#options;
    // A duration of 0 means that the message does not specify one.
    const recoveryMs = message.transactionRecoveryMs ?? 0;
    return {
      command: {
        kind: 'put-half',
        clientId,
        recoveryMs,
        firstCheckAfterMs: recoveryMs > 0 ? recoveryMs : settings.transactionCheckFirstMs,
        message: encodeStoredMessage(prepared),
        ...(user ? { user } : null),
      },
    };
  }

  #tooMany(): MqError {
    const max = this.#options.settings.maxPendingTransactions;
    return new MqError(
      'TOO_MANY_REQUESTS',
      `${max} transactions are pending, which is the limit (setting maxPendingTransactions); list them with "raftmq transaction list", and commit or roll back some of them`,
    );
  }
}

/** Removes a user-supplied `__transactionId__` property, because the broker sets its own. */
function withoutTransactionId(message: SentMessage): SentMessage {
  const { userProperties } = message;
  const kept: string[] = [];
  for (let i = 0; i < userProperties.length; i += 2) {
    if (userProperties[i] === propertyName.TRANSACTION_ID) continue;
    kept.push(userProperties[i]!, userProperties[i + 1]!);
  }
  return kept.length === userProperties.length ? message : { ...message, userProperties: kept };
}

/** Whether `id` is the transaction's id or the id of its message. */
function matchesId(id: string, { transactionId }: HalfMessage): boolean {
  return transactionId === id || messageIdOf(transactionId) === id;
}

function statusOfRow(row: HalfRow): TransactionStatus {
  return {
    transactionId: row.transactionId,
    topic: row.topic,
    state: row.parked ? 'parked' : 'pending',
    clientId: row.clientId,
    bodySizeBytes: row.bodySizeBytes,
    storedAtMs: row.storedAtMs,
    checks: row.checks,
    nextCheckAtMs: row.parked ? null : row.nextCheckMs,
    parkedAtMs: row.parked ? row.parkedAtMs : null,
    decidedAtMs: null,
    decidedByCheck: false,
  };
}

const outcomeState: Readonly<Record<number, TransactionState>> = {
  [outcomeCode.COMMITTED]: 'committed',
  [outcomeCode.ROLLED_BACK]: 'rolled-back',
};

function statusOfOutcome(outcome: TransactionOutcome): TransactionStatus {
  return {
    transactionId: outcome.transactionId,
    topic: outcome.topic,
    state: outcomeState[outcome.outcome]!,
    clientId: outcome.clientId,
    bodySizeBytes: outcome.bodySizeBytes,
    storedAtMs: outcome.storedAtMs,
    checks: outcome.checks,
    nextCheckAtMs: null,
    parkedAtMs: null,
    decidedAtMs: outcome.decidedAtMs,
    decidedByCheck: outcome.source === transactionSource.SERVER_CHECK,
  };
}
