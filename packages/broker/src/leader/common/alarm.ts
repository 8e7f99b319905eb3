import { type CancelTimer, type SchedulingClock } from '@raftmq/base';
import { DueQueue, type DueItem } from '../../state/common/due-queue.js';

/** The minimum interval between two runs. Items that are due in between fire together. */
const RING_INTERVAL_MS = 10;
/** The maximum number of items that fire before yielding to the event loop. */
const ITEMS_PER_RING_MAX = 16;

/**
 * Multiplexes many deadlines onto one timer, on the monotonic clock. Items never fire early. They
 * may fire up to 10 ms late if others fired just before, and later if many are due at once. An item
 * that has fired is removed until it is set again.
 */
export class Alarm<T extends DueItem> {
  readonly #clock: SchedulingClock;
  readonly #fire: (item: T) => void;
  readonly #items = new DueQueue<T>();
  #armedForMs = Infinity;
  #rangAtMs = -Infinity;
  #cancel: CancelTimer = () => undefined;

  constructor(clock: SchedulingClock, fire: (item: T) => void) {
    this.#clock = clock;
    this.#fire = fire;
  }

  get size(): number {
    return this.#items.size;
  }

  /** Schedules or reschedules an item; Infinity removes it. */
  set(item: T, dueMs: number): void {
    if (dueMs === Infinity) return this.#items.remove(item);
    this.#items.move(item, dueMs);
    this.#arm();
  }

  clear(item: T): void {
    this.#items.remove(item);
  }

  /** Removes all items and cancels the timer. */
  stop(): void {
    this.#cancel();
    this.#armedForMs = Infinity;
    this.#items.clear();
  }

  #arm(): void {
    const dueMs = this.#items.peek()?.dueMs ?? Infinity;
    if (dueMs >= this.#armedForMs) return;
    this.#cancel();
    this.#armedForMs = dueMs;
    const atMs = Math.max(dueMs, this.#rangAtMs + RING_INTERVAL_MS);
    const delayMs = Math.max(1, Math.ceil(atMs - this.#clock.monotonicMs()));
    this.#cancel = this.#clock.setTimer(delayMs, () => this.#ring());
  }

  #ring(): void {
    this.#armedForMs = Infinity;
    const nowMs = this.#clock.monotonicMs();
    this.#rangAtMs = nowMs;
    for (let fired = 0; (this.#items.peek()?.dueMs ?? Infinity) <= nowMs; fired++) {
      if (fired === ITEMS_PER_RING_MAX) {
        this.#rangAtMs = -Infinity;
        this.#armedForMs = Infinity;
        break;
      }
      this.#fire(this.#items.pop()!);
    }
    this.#arm();
  }
}
