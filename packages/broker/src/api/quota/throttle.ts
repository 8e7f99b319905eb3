import { type Clock } from '@raftmq/base';
import { type ClientConnection } from '@raftmq/rpc';

/** How long a refusal is held, so that a client that retries at once sends ten times a second. */
export const REFUSAL_DELAY_MS = 100;
/** Waits that end within the same slot share one timer. */
const SLOT_MS = 10;
/** After a burst of this many refusals, a connection is read at 500 refusals per second. */
const BURST_REFUSALS = 1_024;
const REFUSAL_COST_MS = 2;
/** The broker also stops reading while the refused requests of a connection hold this much. */
const HELD_BYTES_MAX = 4 * 1024 * 1024;

/** The refusals of one connection, as a leaky bucket. */
interface Refused {
  /** The monotonic time at which the bucket is empty. */
  repaidAtMs: number;
  heldBytes: number;
  isPaused: boolean;
}

/** Slows down clients that exceed a quota, by delaying responses and pausing reads. */
export class Throttle {
  /** How often the reads of a connection were paused. */
  pauses = 0;
  readonly #clock: Clock;
  readonly #slots = new Map<number, Promise<void>>();
  readonly #refused = new WeakMap<ClientConnection, Refused>();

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
   * responses, so its connection is paused while it is refused too often.
   * @param sizeBytes the size of the request, which stays in memory until the response
   */
  delay<T>(connection: ClientConnection, sizeBytes: number, refusal: T): Promise<T> {
    const refused = this.#refused.get(connection) ?? {
      repaidAtMs: 0,
      heldBytes: 0,
      isPaused: false,
    };
    this.#refused.set(connection, refused);
    refused.repaidAtMs = Math.max(refused.repaidAtMs, this.#clock.monotonicMs()) + REFUSAL_COST_MS;
    refused.heldBytes += sizeBytes;
    if (!refused.isPaused && this.#waitMs(refused) > 0) void this.#pause(connection, refused);
    return this.sleep(REFUSAL_DELAY_MS).then(() => {
      refused.heldBytes -= sizeBytes;
      return refusal;
    });
  }

  /** Pauses the reads of a connection until its refusals are within their limits again. */
  async #pause(connection: ClientConnection, refused: Refused): Promise<void> {
    refused.isPaused = true;
    this.pauses++;
    connection.pauseReads(true);
    // The rest of the data that was already read can add further refusals.
    for (let waitMs; (waitMs = this.#waitMs(refused)) > 0 && !connection.signal.aborted;)
      await this.sleep(Math.min(waitMs, REFUSAL_DELAY_MS));
    refused.isPaused = false;
    connection.pauseReads(false);
  }

  #waitMs({ repaidAtMs, heldBytes }: Refused): number {
    if (heldBytes >= HELD_BYTES_MAX) return SLOT_MS;
    return repaidAtMs - BURST_REFUSALS * REFUSAL_COST_MS - this.#clock.monotonicMs();
  }
}
