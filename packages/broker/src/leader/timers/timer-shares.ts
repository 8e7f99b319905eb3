import { type ShareUser, type UserShares, type GroupMs } from '@raftmq/base';
import { type TimerEffects, type TimersRow } from '../../state/tables/timers-row.js';
import { BucketShares, whileCharged, type SettleCharge } from '../common/bucket-shares.js';

const HOUR_MS = 3_600_000;

/** Each user's pending delayed messages at this leader, with one bucket per hour of due time. */
export class TimerShares {
  readonly userShares: UserShares;
  readonly #timers: TimersRow;
  readonly #buckets: BucketShares<number>;
  /** The timers of each bucket, which are those that were stored after its first charge. */
  readonly #hours = new Map<number, { readonly afterId: number; pending: number }>();

  constructor(timers: TimersRow, limit: () => number) {
    this.#timers = timers;
    this.#buckets = new BucketShares(
      {
        name: 'delayed_messages',
        unit: 'pending delayed messages',
        remedy: 'recall some, wait until they are due, or raise the setting maxTimers',
        limit,
        used: () => timers.pending,
      },
      (hour) => this.#hours.get(hour)?.pending ?? 0,
    );
    this.userShares = this.#buckets.userShares;
  }

  /**
   * Counts the timers that `propose` stores. Check the share first.
   * @param messages those whose `dueMs` is null become no timer
   */
  charge<T>(
    user: ShareUser,
    messages: readonly { readonly dueMs: GroupMs | null }[],
    propose: () => Promise<T>,
  ): Promise<T> {
    if (user === null) return propose();
    const counts = new Map<number, number>();
    for (const { dueMs } of messages)
      if (dueMs) counts.set(hourOf(dueMs), (counts.get(hourOf(dueMs)) ?? 0) + 1);
    const charges = Array.from(counts, ([hour, count]): SettleCharge => {
      if (!this.#hours.has(hour))
        this.#hours.set(hour, { afterId: this.#timers.lastId, pending: 0 });
      const settle = this.#buckets.charge(user, hour, count);
      return (isStored) => {
        settle(isStored);
        this.#dropIfEmpty(hour);
      };
    });
    return whileCharged(charges, propose);
  }

  applied({ put, over, overDueMs }: TimerEffects): void {
    if (this.#hours.size === 0) return;
    for (const { id, dueMs } of put) this.#count(id, dueMs, 1);
    for (let i = 0; i < over.length; i++) this.#count(over[i]!, overDueMs[i]!, -1);
    for (const hour of new Set(overDueMs.map(hourOf))) {
      this.#buckets.shrunk(hour);
      this.#dropIfEmpty(hour);
    }
  }

  clear(): void {
    this.#buckets.clear();
    this.#hours.clear();
  }

  #count(id: number, dueMs: GroupMs, change: number): void {
    const hour = this.#hours.get(hourOf(dueMs));
    if (hour !== undefined && id > hour.afterId) hour.pending += change;
  }

  #dropIfEmpty(hour: number): void {
    if (!this.#buckets.has(hour)) this.#hours.delete(hour);
  }
}

function hourOf(dueMs: GroupMs): number {
  return Math.floor(dueMs / HOUR_MS);
}
