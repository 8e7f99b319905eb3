import { createHmac, randomBytes } from 'node:crypto';
import { type ClientCredentials } from '@raftmq/client';
import { Caller, type ClusterAddress } from '../caller.js';
import { ListBudget } from '../list-budget.js';

const MAX_CALLERS = 50;
const IDLE_MS = 15 * 60_000;

/**
 * The open connections, one {@link Caller} per user and password. At the limit, the least recently
 * used one is closed; its user's next request connects again.
 */
export class Callers {
  readonly anonymous: Caller;
  readonly listBudget = new ListBudget();
  readonly #cluster: ClusterAddress;
  readonly #secret = randomBytes(32);
  readonly #byKey = new Map<string, { readonly caller: Caller; readonly usedAtMs: number }>();

  constructor(cluster: ClusterAddress) {
    this.#cluster = cluster;
    this.anonymous = new Caller(cluster, '', null, this.listBudget);
  }

  get size(): number {
    return this.#byKey.size;
  }

  /** Whether the credentials were accepted before, or are being checked. */
  has(credentials: ClientCredentials): boolean {
    return this.#byKey.has(this.#keyOf(credentials));
  }

  of(credentials: ClientCredentials): Caller {
    const key = this.#keyOf(credentials);
    const caller =
      this.#byKey.get(key)?.caller ?? new Caller(this.#cluster, key, credentials, this.listBudget);
    this.#byKey.delete(key);
    this.#byKey.set(key, { caller, usedAtMs: performance.now() });
    if (this.#byKey.size > MAX_CALLERS) this.drop(this.#byKey.values().next().value!.caller);
    return caller;
  }

  drop(caller: Caller): void {
    if (this.#byKey.get(caller.key)?.caller !== caller) return;
    this.#byKey.delete(caller.key);
    caller.close();
  }

  /** Drops the lists of all callers, after a change. */
  forgetLists(): void {
    this.anonymous.lists.forget();
    for (const { caller } of this.#byKey.values()) caller.lists.forget();
  }

  /** Closes the connections that have not been used for this long. */
  sweep(idleMs = IDLE_MS): void {
    for (const { caller, usedAtMs } of this.#byKey.values())
      if (performance.now() - usedAtMs >= idleMs) this.drop(caller);
  }

  close(): void {
    this.sweep(0);
    this.anonymous.close();
  }

  #keyOf({ accessKey, secretKey }: ClientCredentials): string {
    const both = JSON.stringify([accessKey, secretKey]);
    return createHmac('sha256', this.#secret).update(both).digest('base64');
  }
}
