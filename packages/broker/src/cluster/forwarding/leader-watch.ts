import { PeriodicTask, type Clock } from '@raftmq/base';
import { type RoleStatus } from '@raftmq/raft';

interface Waiter {
  readonly untilMs: number;
  readonly resolve: () => void;
}

const POLL_INTERVAL_MS = 10;

/**
 * Lets many requests wait for a leader change on one timer, which runs only while any are waiting.
 * A change that is not reported through `check` is detected within 10 ms.
 */
export class LeaderWatch {
  readonly #clock: Clock;
  readonly #role: () => RoleStatus;
  #waiters: Waiter[] = [];
  readonly #polls: PeriodicTask;
  #seen: string;

  constructor(options: { readonly clock: Clock; readonly role: () => RoleStatus }) {
    this.#clock = options.clock;
    this.#role = options.role;
    this.#seen = this.#print();
    this.#polls = new PeriodicTask({ ...options, intervalMs: Infinity, run: () => this.#poll() });
    this.#polls.start();
  }

  /** Requests that wait now. */
  get waiting(): number {
    return this.#waiters.length;
  }

  /**
   * Resolves at the next change of role, term, leader or writability, or when the monotonic clock
   * reaches `untilMs`.
   */
  changed(untilMs: number): Promise<void> {
    if (this.#waiters.length === 0) this.#seen = this.#print();
    const promise = new Promise<void>((resolve) => this.#waiters.push({ untilMs, resolve }));
    this.#polls.wake(POLL_INTERVAL_MS);
    return promise;
  }

  /** Wakes the waiters if the role has changed. */
  check(): void {
    const now = this.#print();
    if (now === this.#seen) return;
    this.#seen = now;
    this.#wake(() => true);
  }

  /** Wakes all waiters, which then see the shutdown themselves. */
  close(): void {
    this.#wake(() => true);
  }

  #print(): string {
    const role = this.#role();
    return `${role.term}/${role.leaderId}/${role.role}/${role.writable}`;
  }

  #poll(): void {
    this.check();
    const nowMs = this.#clock.monotonicMs();
    this.#wake((waiter) => nowMs >= waiter.untilMs);
    if (this.#waiters.length > 0) this.#polls.wake(POLL_INTERVAL_MS);
  }

  #wake(due: (waiter: Waiter) => boolean): void {
    const kept: Waiter[] = [];
    for (const waiter of this.#waiters) {
      if (due(waiter)) waiter.resolve();
      else kept.push(waiter);
    }
    this.#waiters = kept;
  }
}
