/*
 * Each user's share of a table or pool that all users fill. See ADR 0074.
 *
 * A part of the table is reserved for Super users. Of the rest, a Normal user may hold most of what
 * the others do not hold. One user alone can therefore use 91% of a table, but cannot fill it.
 */
import { MqError } from '../errors.js';
import { counter, gauge, samplesBy } from '../observability/metric-kinds.js';
import { type ProbedMetric } from '../observability/metrics.js';

const RESERVED_FRACTION = 1 / 32;
/** The part of the capacity available to a user that it must leave to other users. */
const LEFT_FRACTION = 1 / 16;

/** The name of a Normal user; null for a caller to whom only the table's own limit applies. */
export type ShareUser = string | null;

/** A table with a limit, which it enforces itself. */
export interface SharedTable {
  /** The value of the metric label `table`. */
  readonly name: string;
  /** What the table counts, in the plural. */
  readonly unit: string;
  /** What a user at its share can do. */
  readonly remedy: string;
  readonly limit: () => number;
  /** The amount that all callers hold together. */
  readonly used: () => number;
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

  constructor(table: SharedTable) {
    this.table = table;
  }

  /**
   * Call this before the table grows by `amount`. A user can always keep what it holds.
   * @throws MqError TOO_MANY_REQUESTS if the user would exceed its share
   */
  check(user: ShareUser, amount = 1): void {
    if (user === null || amount <= 0) return;
    const entry = this.#users.get(user);
    if (entry !== undefined) entry.wanted = amount;
    const held = entry?.held ?? 0;
    const share = this.#share(held);
    if (held + amount <= share) return;
    this.refused++;
    const { unit, limit, remedy } = this.table;
    throw new MqError(
      'TOO_MANY_REQUESTS',
      `share exceeded: user ${user} has ${held} ${unit} and needs ${amount} more, but its share of the limit of ${limit()} is now ${share}; ${remedy}`,
    );
  }

  /** Records that a user holds `amount` more, or less if it is negative. */
  add(user: ShareUser, amount: number): void {
    if (user === null || amount === 0) return;
    const entry = this.#users.get(user);
    if (entry === undefined) this.#users.set(user, { held: amount, wanted: 1 });
    else if ((entry.held += amount) === 0) this.#users.delete(user);
  }

  /** The users whose last request would be refused now, those that hold most first. */
  usersAtShare(): { readonly user: string; readonly held: number }[] {
    this.table.expire?.();
    return [...this.#users]
      .filter(([, { held, wanted }]) => held + wanted > this.#share(held))
      .map(([user, { held }]) => ({ user, held }))
      .sort((a, b) => b.held - a.held);
  }

  #share(held: number): number {
    const limit = this.table.limit();
    const others = this.table.used() - held;
    const available = Math.max(0, limit - Math.floor(limit * RESERVED_FRACTION) - others);
    return available - Math.floor(available * LEFT_FRACTION);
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
