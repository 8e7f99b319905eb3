/*
 * Limits how fast one IP address can try passwords for one user name. Above the rate, a signature is
 * not checked at all, because a response that depended on it would confirm a guess.
 *
 * Valid clients keep working: other addresses and names have their own budget, a connection that
 * has proven the password is exempt, and half of the budget is reserved for connections that have
 * not failed. Names that do not exist are treated alike, so the limit does not reveal them.
 */

import { hash } from 'node:crypto';
import { type Clock } from '@raftmq/base';
import { sourceIpOf } from './evaluate.js';
import { type User } from './user.js';

/** The origin of a request. One that a NameServer relays has no connection. */
interface Source {
  readonly address: string;
  readonly connection: object | null;
}

/** Five wrong passwords per second. */
const FAILURE_COST_MS = 200;
const BURST_FAILURES = 40;
/** A full table is cleared, which gives a guesser one more burst for this many requests. */
const FAILED_MAX = 65_536;

/** A digest, because the client chooses the length of the name. */
const keyOf = (origin: string, name: string): string =>
  hash('sha256', `${origin} ${name}`, 'base64');

export class PasswordThrottle {
  /** Checks that were refused. */
  refused = 0;
  readonly #clock: Pick<Clock, 'monotonicMs'>;
  /** By IP address and name: when the whole budget is available again. */
  readonly #repaidAtMs = new Map<string, number>();
  /** By `host:port` and name. */
  readonly #failed = new Set<string>();
  /** The passwords that each connection has proven, by user name. */
  readonly #proven = new WeakMap<object, Map<string, string>>();

  constructor(clock: Pick<Clock, 'monotonicMs'>) {
    this.#clock = clock;
  }

  /**
   * Whether a signature may be checked now.
   *
   * @param user the user with this name; null if there is none
   */
  admits({ address, connection }: Source, name: string, user: User | null): boolean {
    if (this.#failed.size === 0) return true;
    if (user !== null && this.provenPassword({ address, connection }, name) === user.password)
      return true;
    const repaidAtMs = this.#repaidAtMs.get(keyOf(sourceIpOf(address), name));
    if (repaidAtMs === undefined) return true;
    const burst = this.#failed.has(keyOf(address, name)) ? BURST_FAILURES / 2 : BURST_FAILURES;
    if (repaidAtMs - this.#clock.monotonicMs() < burst * FAILURE_COST_MS) return true;
    this.refused++;
    return false;
  }

  /** The password with which a connection has last authenticated as this user. */
  provenPassword({ connection }: Source, name: string): string | undefined {
    return connection === null ? undefined : this.#proven.get(connection)?.get(name);
  }

  succeeded({ connection }: Source, { name, password }: User): void {
    if (connection === null) return;
    const proven = this.#proven.get(connection);
    if (proven === undefined) this.#proven.set(connection, new Map([[name, password]]));
    else proven.set(name, password);
  }

  failed({ address }: Source, name: string): void {
    if (this.#failed.size >= FAILED_MAX) {
      this.#failed.clear();
      this.#repaidAtMs.clear();
    }
    this.#failed.add(keyOf(address, name));
    const key = keyOf(sourceIpOf(address), name);
    const nowMs = this.#clock.monotonicMs();
    const owedMs = Math.max(0, (this.#repaidAtMs.get(key) ?? nowMs) - nowMs);
    // An exempt connection can fail beyond the budget, which must not block others for longer.
    const cappedMs = Math.min(owedMs, BURST_FAILURES * FAILURE_COST_MS);
    this.#repaidAtMs.set(key, nowMs + cappedMs + FAILURE_COST_MS);
  }
}
