import {
  counter,
  MqError,
  TokenBucket,
  UserShares,
  type Clock,
  type ProbedMetric,
  type ShareUser,
} from '@raftmq/base';
import { finding, type HealthFinding } from '@raftmq/protocol';
import { raftDriverConfig } from '@raftmq/raft';
import { type QuotaTable, type Tenant } from './tenants.js';

const WRITES_PER_SECOND = 1_000;
/** Covers the acknowledgments of messages that the previous leader delivered. */
const BURST = 100_000;
const WRITES_PER_DELIVERY = 4;
/** Deliveries raise the balance up to this. */
const BALANCE_MAX = 10_000_000;
/** About the size of an acknowledgment in the log. */
const BYTES_PER_WRITE = 64;
const REPORTED_MS = 60_000;

/**
 * Limits the log writes that carry no message, such as acknowledgments, for each Normal user whose
 * quota has a rate. Deliveries pay for them, so that only a client that repeats them is limited.
 */
export class WriteBudget {
  /** The requests that can write to the log, including sends, whether or not there is a quota. */
  readonly inFlight: UserShares;
  readonly #table: QuotaTable;
  readonly #clock: Clock;
  readonly #accounts = new WeakMap<Tenant, TokenBucket>();
  /** Separate, so that other writes cannot delay the record of a filter. */
  readonly #recordAccounts = new WeakMap<Tenant, TokenBucket>();
  #refused = 0;
  #lastRefusal = { user: '', atMs: -Infinity };

  constructor(table: QuotaTable, clock: Clock) {
    const { maxQueuedProposals } = raftDriverConfig();
    this.#table = table;
    this.#clock = clock;
    this.inFlight = new UserShares({
      name: 'writes',
      unit: 'write requests in flight',
      remedy: 'send fewer requests at once',
      limit: () => maxQueuedProposals,
      isTransient: true,
    });
  }

  /**
   * Charges `count` writes in full, if any of the budget is left. Call it at the leader.
   * @throws MqError TOO_MANY_REQUESTS
   */
  admit(user: ShareUser, count = 1): void {
    if (this.#charge(user, count)) return;
    throw new MqError(
      'TOO_MANY_REQUESTS',
      `quota exceeded: the limit for user ${user} is ${WRITES_PER_SECOND} acknowledgments, commits and other changes per second, plus ${WRITES_PER_DELIVERY} for each delivered message; repeat them less often`,
    );
  }

  /**
   * Charges the size of a log entry whose request has been admitted as one write.
   * @throws MqError TOO_MANY_REQUESTS
   */
  admitSize(user: ShareUser, sizeBytes: number): void {
    if (sizeBytes >= BYTES_PER_WRITE) this.admit(user, Math.floor(sizeBytes / BYTES_PER_WRITE));
  }

  /**
   * Charges a metadata record by its size.
   * @param isForced charges it even if nothing is left
   * @returns false if it must be written later
   */
  admitsRecord(user: ShareUser, sizeBytes: number, isForced = false): boolean {
    const count = 1 + Math.floor(sizeBytes / BYTES_PER_WRITE);
    return this.#charge(user, count, this.#recordAccounts, isForced);
  }

  delivered(user: ShareUser, messages: number): void {
    this.#accountOf(user)?.credit(
      this.#clock.monotonicMs(),
      messages * WRITES_PER_DELIVERY,
      BALANCE_MAX,
    );
  }

  /** Names the last user that exceeded its budget, for a minute. */
  *findings(): Iterable<HealthFinding> {
    const { user, atMs } = this.#lastRefusal;
    if (this.#clock.monotonicMs() >= atMs + REPORTED_MS) return;
    yield finding(
      'share-reached',
      { user, table: 'write_budget', held: BURST, limit: BURST },
      `user ${user} has used up its write budget`,
      'repeat acknowledgments, commits and changes of subscriptions less often',
    );
  }

  metric(): ProbedMetric {
    return counter(
      'raftmq_quota_limited_writes_total',
      "Acknowledgments, commits and other changes that exceeded their user's write budget.",
      () => this.#refused,
    );
  }

  #charge(user: ShareUser, count: number, accounts = this.#accounts, isForced = false): boolean {
    const account = this.#accountOf(user, accounts);
    if (account === null) return true;
    const nowMs = this.#clock.monotonicMs();
    const isAdmitted = isForced || account.tokens(nowMs) >= 1;
    if (isAdmitted) account.charge(nowMs, count);
    else {
      this.#refused++;
      this.#lastRefusal = { user: user!, atMs: nowMs };
    }
    return isAdmitted;
  }

  #accountOf(user: ShareUser, accounts = this.#accounts): TokenBucket | null {
    const tenant = user === null ? null : this.#table.user.find(user);
    if (tenant === null || !hasRate(tenant)) return null;
    if (!accounts.has(tenant))
      accounts.set(tenant, new TokenBucket(WRITES_PER_SECOND, BURST, this.#clock.monotonicMs()));
    return accounts.get(tenant)!;
  }
}

function hasRate({ limits }: Tenant): boolean {
  const sends = Math.min(limits.sendMessagesPerSecond, limits.sendBytesPerSecond);
  return Math.min(sends, limits.consumeMessagesPerSecond, limits.consumeBytesPerSecond) < Infinity;
}
