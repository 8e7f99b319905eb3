/**
 * Backpressure for a push consumer: counts the messages that are received but not yet settled. A
 * poll reserves capacity first, so the limits are exceeded by at most one poll per queue.
 */
export class MessageCache {
  readonly #messagesMax: number;
  readonly #bytesMax: number;
  #messages = 0;
  #bytes = 0;
  #waiting: (() => void)[] = [];

  constructor(messagesMax: number, bytesMax: number) {
    this.#messagesMax = messagesMax;
    this.#bytesMax = bytesMax;
  }

  get messages(): number {
    return this.#messages;
  }

  /** The number of messages that may be received now. If it is 0, wait for `changed`. */
  get capacity(): number {
    return this.#bytes >= this.#bytesMax ? 0 : Math.max(0, this.#messagesMax - this.#messages);
  }

  /** Reserves capacity for a poll. `settle` releases the reservation. */
  reserve(messages: number): void {
    this.#messages += messages;
  }

  /** Replaces the reservation of a poll with the messages and body bytes that it returned. */
  settle(reserved: number, messages: number, bytes: number): void {
    this.#messages += messages - reserved;
    this.#bytes += bytes;
    if (messages < reserved) this.#wake();
  }

  remove(bytes: number): void {
    this.#messages--;
    this.#bytes -= bytes;
    this.#wake();
  }

  /** Resolves when capacity is next released, or on `wakeAll`. */
  changed(): Promise<void> {
    return new Promise((resolve) => this.#waiting.push(resolve));
  }

  wakeAll(): void {
    this.#wake();
  }

  #wake(): void {
    const waiting = this.#waiting;
    this.#waiting = [];
    for (const wake of waiting) wake();
  }
}
