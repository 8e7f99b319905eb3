import { type Clock } from '@raftmq/base';
import { type ClientConnection } from '@raftmq/rpc';

/** How long a refusal is held, so that a client that retries at once sends ten times a second. */
export const REFUSAL_DELAY_MS = 100;
/** Waits that end within the same slot share one timer. */
const SLOT_MS = 10;
/** The broker stops reading from a connection that has this many refusals, or bytes, held. */
const HELD_MAX = 256;
const HELD_BYTES_MAX = 4 * 1024 * 1024;

interface Held {
  count: number;
  sizeBytes: number;
  isPaused: boolean;
}

/** Slows down clients that exceed a quota, by delaying responses and pausing reads. */
export class Throttle {
  /** How often the reads of a connection were paused. */
  pauses = 0;
  readonly #clock: Clock;
  readonly #slots = new Map<number, Promise<void>>();
  readonly #held = new WeakMap<ClientConnection, Held>();

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  /** Resolves after `delayMs`, rounded up to the end of a slot. */
  sleep(delayMs: number): Promise<void> {
    const nowMs = this.#clock.monotonicMs();
    const slot = Math.ceil((nowMs + delayMs) / SLOT_MS);
    let ended = this.#slots.get(slot);
    if (ended === undefined) {
      ended = new Promise((resolve) =>
        this.#clock.setTimer(slot * SLOT_MS - nowMs, () => {
          this.#slots.delete(slot);
          resolve();
        }),
      );
      this.#slots.set(slot, ended);
    }
    return ended;
  }

  /**
   * Delays a refusal. That alone does not slow down a client that sends without waiting for
   * responses, so its connection is paused while too many of its refusals are held.
   * @param sizeBytes the size of the request, which stays in memory until the response
   */
  delay<T>(connection: ClientConnection, sizeBytes: number, refusal: T): Promise<T> {
    const held = this.#held.get(connection) ?? { count: 0, sizeBytes: 0, isPaused: false };
    this.#held.set(connection, held);
    this.#count(connection, held, 1, sizeBytes);
    return this.sleep(REFUSAL_DELAY_MS).then(() => {
      this.#count(connection, held, -1, -sizeBytes);
      return refusal;
    });
  }

  #count(connection: ClientConnection, held: Held, count: number, sizeBytes: number): void {
    held.count += count;
    held.sizeBytes += sizeBytes;
    const isFull = held.count >= HELD_MAX || held.sizeBytes >= HELD_BYTES_MAX;
    if (isFull === held.isPaused) return;
    held.isPaused = isFull;
    if (isFull) this.pauses++;
    connection.pauseReads(isFull);
  }
}
