/*
 * What depends on changes of the user directory: requests that outlive their authorization
 * (streams, long polls, registrations), and requests that wait until the users are known. One timer
 * serves both, and runs only while there are any.
 */

import { InFlightMap, type CancelTimer, type Clock } from '@raftmq/base';
import { type AccessControl } from './access-control.js';
import { type CheckedRequest } from './auth-requests.js';
import { type Permission } from './permission.js';
import { type Refusal } from './refusal.js';

/** A request whose permissions are checked again after every change of its user. */
export interface Watch {
  readonly request: CheckedRequest;
  readonly permissions: readonly Permission[];
  /** Also ends when this replica no longer knows that its users are current. */
  readonly needsCurrentUsers: boolean;
  readonly revoked: (refusal: Refusal) => void;
}

interface Held {
  readonly request: CheckedRequest;
  readonly untilMs: number;
  readonly sizeBytes: number;
  readonly resume: () => void;
}

const TICK_MS = 50;
const HELD_MAX = 10_000;
const HELD_BYTES_MAX = 64 * 1024 * 1024;

export class Revocations {
  readonly #control: AccessControl;
  readonly #clock: Clock;
  readonly #watches = new InFlightMap<Watch, Watch>();
  #held: Held[] = [];
  #heldBytes = 0;
  #hasChanged = false;
  #wasReady = true;
  #cancelTick: CancelTimer | null = null;
  #isClosed = false;

  constructor(control: AccessControl, clock: Clock) {
    this.#control = control;
    this.#clock = clock;
    control.directory.watch(() => (this.#hasChanged = true));
  }

  /** The number of requests that wait for the users. */
  get held(): number {
    return this.#held.length;
  }

  /** @returns the function that ends the watch */
  watch(watch: Watch): () => void {
    // The user may have changed between the request's check and this call.
    if (watch.request.user !== this.#control.directory.find(watch.request.userName ?? ''))
      this.#hasChanged = true;
    this.#watches.set(watch, watch);
    this.#arm();
    return () => this.#watches.delete(watch);
  }

  /**
   * Waits until the users are known, or for `holdMs`. Requests resume in their order of arrival.
   *
   * @returns null if too many requests wait
   */
  hold(request: CheckedRequest, sizeBytes: number, holdMs: number): Promise<void> | null {
    const isFull = this.#held.length >= HELD_MAX || this.#heldBytes + sizeBytes > HELD_BYTES_MAX;
    if (isFull || this.#isClosed) return null;
    this.#heldBytes += sizeBytes;
    this.#arm();
    const untilMs = this.#clock.monotonicMs() + holdMs;
    return new Promise((resume) => this.#held.push({ request, untilMs, sizeBytes, resume }));
  }

  /** Stops holding requests, at shutdown. */
  close(): void {
    this.#isClosed = true;
    this.#cancelTick?.();
    this.#resume(() => true);
  }

  #arm(): void {
    if (!this.#isClosed) this.#cancelTick ??= this.#clock.setTimer(TICK_MS, () => this.#tick());
  }

  #tick(): void {
    this.#cancelTick = null;
    const { isReady } = this.#control;
    const nowMs = this.#clock.monotonicMs();
    this.#resume(({ request, untilMs }) => untilMs <= nowMs || this.#control.canDecide(request));
    const needsCheck = this.#hasChanged || isReady !== this.#wasReady;
    [this.#hasChanged, this.#wasReady] = [false, isReady];
    if (needsCheck) for (const watch of this.#watches.values()) this.#check(watch, isReady);
    if (this.#watches.size > 0 || this.#held.length > 0) this.#arm();
  }

  #check(watch: Watch, isReady: boolean): void {
    if ((!isReady && !watch.needsCurrentUsers) || this.#watches.get(watch) === undefined) return;
    const refusal = this.#control.checkPermissions(watch.request, watch.permissions);
    if (refusal === null) return;
    this.#watches.delete(watch);
    watch.revoked(refusal);
  }

  #resume(isDue: (held: Held) => boolean): void {
    this.#held = this.#held.filter((held) => {
      if (!isDue(held)) return true;
      this.#heldBytes -= held.sizeBytes;
      held.resume();
      return false;
    });
  }
}
