/*
 * Each user's share of a table or pool that all users fill. See ADR 0040.
 *
 * A part of the table is reserved for Super users. Of the rest, a Normal user may hold most of what
 * the others do not hold. One user alone can therefore use 91% of a table, but cannot fill it.
 */
import { MqError } from '../errors.js';
import { counter, gauge, samplesBy } from '../observability/metric-kinds.js';
import { type ProbedMetric } from '../observability/metrics.js';
import { type ShareName } from './share-names.js';

const RESERVED_FRACTION = 1 / 32;
/** The part of the capacity available to a user that it must leave to other users. */
const LEFT_FRACTION = 1 / 16;

/** The name of a Normal user; null for a caller to whom only the table's own limit applies. */
export type ShareUser = string | null;

/** A table with a limit, which it enforces itself. */
export interface SharedTable {
  /** The value of the metric label `table`. */
  readonly name: ShareName;
  /** What the table counts, in the plural. */
  readonly unit: string;
  /** What a user at its share can do. */
  readonly remedy: string;
  readonly limit: () => number;
  /** The amount that all callers hold together. Default: what Normal users hold. */
  readonly used?: () => number;
  /** The least that is reserved, and that is left to other users, if the fractions round to 0. */
  readonly minSpare?: number;
  /** Whether it counts requests in flight; see `MqError.isTransient`. Default: false. */
  readonly isTransient?: boolean;
  /** Removes expired entries before a report, if the table does so only on demand. */
  readonly expire?: () => void;
}

/** Counts what each user holds in one table. It has an entry only for users that hold something. */
export class UserShares {
  readonly table: SharedTable;
  /** The number of refused requests. */
  refused = 0;
  /** `wanted` is the amount of the user's last request. */
  readonly #users = new Map<string, { held: number; wanted: number }>();
  #total = 0;

  constructor(table: SharedTable) {
    this.table = table;
  }

  /**
   * Call this before the table grows by `amount`. A user can always keep what it holds.
   * @throws MqError TOO_MANY_REQUESTS if the user would exceed its share
   */
  check(user: ShareUser, amount = 1): void {
    if (!this.allows(user, amount)) throw this.refuse(user, amount);
  }

  /** {@link check}, then {@link add}. */
  take(user: ShareUser, amount = 1): void {
    this.check(user, amount);
    this.add(user, amount);
  }

  /** Whether {@link check} would pass. */
  allows(user: ShareUser, amount = 1): boolean {
    if (user === null || amount <= 0) return true;
    const entry = this.#users.get(user);
    if (entry !== undefined) entry.wanted = amount;
    const held = entry?.held ?? 0;
    return held + amount <= this.#share(held);
  }

  heldBy(user: ShareUser): number {
    return user === null ? 0 : (this.#users.get(user)?.held ?? 0);
  }

  /** Counts a refusal, and returns its error. */
  refuse(user: ShareUser, amount = 1): MqError {
    const held = this.heldBy(user);
    const share = this.#share(held);
    this.refused++;
    const { unit, limit, remedy, isTransient = false } = this.table;
    return new MqError(
      'TOO_MANY_REQUESTS',
      `share exceeded: user ${user} has ${held} ${unit} and needs ${amount} more, but its share of the limit of ${limit()} is now ${share}; ${remedy}`,
      { isTransient },
    );
  }

  /** Records that a user holds `amount` more, or less if it is negative. */
  add(user: ShareUser, amount: number): void {
    if (user === null || amount === 0) return;
    this.#total += amount;
    const entry = this.#users.get(user);
    if (entry === undefined) this.#users.set(user, { held: amount, wanted: 1 });
    else if ((entry.held += amount) === 0) this.#users.delete(user);
  }

  /** Forgets what all users hold. */
  clear(): void {
    this.#users.clear();
    this.#total = 0;
  }

  /** The users whose last request would be refused now, those that hold most first. */
  usersAtShare(): { readonly user: string; readonly held: number }[] {
    if (this.#atShare().length === 0) return [];
    this.table.expire?.();
    return this.#atShare();
  }

  #atShare(): { readonly user: string; readonly held: number }[] {
    return [...this.#users]
      .filter(([, { held, wanted }]) => held + wanted > this.#share(held))
      .map(([user, { held }]) => ({ user, held }))
      .sort((a, b) => b.held - a.held);
  }

  #share(held: number): number {
    const limit = this.table.limit();
    if (limit === Infinity) return limit;
    const others = (this.table.used?.() ?? this.#total) - held;
    const available = Math.max(0, limit - this.#spare(limit, RESERVED_FRACTION) - others);
    return available - this.#spare(available, LEFT_FRACTION);
  }

  #spare(amount: number, fraction: number): number {
    const { minSpare = 0 } = this.table;
    return Math.max(Math.floor(amount * fraction), amount > minSpare ? minSpare : 0);
  }
}

/** The metrics of all tables of a process. They need no login, so they name no user. */
export function shareMetrics(all: readonly UserShares[]): ProbedMetric[] {
  const byTable = (read: (shares: UserShares) => number) => () =>
    samplesBy(
      'table',
      all.map((shares) => [shares.table.name, read(shares)] as const),
    );
  return [
    counter(
      'raftmq_share_refused_total',
      'Requests refused because their user was at its share of a table.',
      byTable(({ refused }) => refused),
      ['table'],
    ),
    gauge(
      'raftmq_share_limited_users',
      'Users that are at their share of a table.',
      byTable((shares) => shares.usersAtShare().length),
      ['table'],
    ),
  ];
}
