import { HttpError } from '../errors.js';

const WINDOW_MS = 60_000;
const MAX_FAILURES_PER_ADDRESS = 10;
/** Higher than the limit of an address, so that one address cannot lock a user out. */
const MAX_FAILURES_PER_USER = 50;
const MAX_COUNTERS = 20_000;

/** Limits password guessing. All counters are reset once a minute. */
export class LoginLimiter {
  readonly #now: () => number;
  #counters = new Map<string, number>();
  #resetAtMs = 0;

  constructor(now: () => number = () => performance.now()) {
    this.#now = now;
  }

  /** @throws HttpError `TOO_MANY_LOGINS` at a limit, also if the password would be right */
  check(address: string, user: string): void {
    const nowMs = this.#now();
    if (nowMs >= this.#resetAtMs) {
      this.#counters = new Map();
      this.#resetAtMs = nowMs + WINDOW_MS;
    }
    const [byAddress, byUser] = keysOf(address, user).map((key) => this.#counters.get(key) ?? 0);
    const isFull = this.#counters.size >= MAX_COUNTERS;
    if (!isFull && byAddress! < MAX_FAILURES_PER_ADDRESS && byUser! < MAX_FAILURES_PER_USER) return;
    const seconds = Math.ceil((this.#resetAtMs - nowMs) / 1000);
    throw new HttpError(429, 'TOO_MANY_LOGINS', `too many failed logins; retry in ${seconds} s`);
  }

  /**
   * Counts an attempt as failed before its outcome is known, so that parallel guesses count too.
   * @returns a function that takes the attempt back
   */
  count(address: string, user: string): () => void {
    const counters = this.#counters;
    const add = (amount: number): void => {
      for (const key of keysOf(address, user)) {
        const total = (counters.get(key) ?? 0) + amount;
        if (total === 0) counters.delete(key);
        else counters.set(key, total);
      }
    };
    add(1);
    return () => add(-1);
  }
}

const keysOf = (address: string, user: string): string[] => [
  `address ${address}`,
  `user ${user.slice(0, 256)}`,
];
