import { MqError } from '../errors.js';
import { UserShares, type SharedTable, type ShareUser } from './user-shares.js';

/**
 * A limited amount that has no table of its own to count it, such as bytes of memory. It enforces
 * the limit for all callers, and the share for Normal users.
 */
export class SharedPool {
  readonly userShares: UserShares;
  #used = 0;

  constructor(table: Omit<SharedTable, 'used'>) {
    this.userShares = new UserShares({ ...table, used: () => this.#used });
  }

  /** The amount that all callers hold together. */
  get used(): number {
    return this.#used;
  }

  /**
   * Counts a refusal.
   * @returns a TOO_MANY_REQUESTS error; null if the user may take `amount` more
   */
  refusal(user: ShareUser, amount: number): MqError | null {
    const { userShares } = this;
    if (!userShares.allows(user, amount)) return userShares.refuse(user, amount);
    const { limit, unit, remedy, isTransient = false } = userShares.table;
    if (amount <= 0 || this.#used + amount <= limit()) return null;
    userShares.refused++;
    return new MqError(
      'TOO_MANY_REQUESTS',
      `there are ${this.#used} ${unit} here and ${amount} more are needed, but the limit is ${limit()}; ${remedy}`,
      { isTransient },
    );
  }

  /** @throws MqError see {@link refusal} */
  check(user: ShareUser, amount: number): void {
    const refusal = this.refusal(user, amount);
    if (refusal !== null) throw refusal;
  }

  /** {@link check}, then {@link add}. */
  take(user: ShareUser, amount: number): void {
    this.check(user, amount);
    this.add(user, amount);
  }

  /** Records that a user holds `amount` more, also beyond the limits, or less if it is negative. */
  add(user: ShareUser, amount: number): void {
    this.#used += amount;
    this.userShares.add(user, amount);
  }
}
