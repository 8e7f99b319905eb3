import { type MqError, RingQueue } from '@raftmq/base';
import { type OutgoingMessage } from '@raftmq/protocol';
import { type SendReceipt } from './message.js';

/** The messages of one `send` or `sendBatch` call. They are sent in one request, in order. */
export interface SendUnit {
  readonly messages: readonly OutgoingMessage[];
  readonly sizeBytes: number;
  /** May share a request with other units. */
  readonly joinable: boolean;
  readonly resolve: (receipts: readonly SendReceipt[]) => void;
  readonly reject: (error: MqError) => void;
}

/** The batching limits of a `BatchQueue`. */
export interface BatchLimits {
  readonly messagesMax: number;
  readonly bytesMax: number;
  /** Maximum number of requests in flight. */
  readonly inFlightMax: number;
  /** How long the first message waits for others; 0 means until the end of this event loop turn. */
  readonly lingerMs: number;
}

/**
 * The batching queue for one message group, or for a topic's messages without a message group. It
 * limits the requests in flight; with a limit of one, retries cannot reorder messages. It does no
 * I/O: the producer takes requests from it and reports their completion.
 */
export class BatchQueue {
  readonly topic: string;
  readonly key: string;
  readonly #limits: BatchLimits;
  readonly #waiting = new RingQueue<SendUnit>();
  #waitingMessages = 0;
  #waitingBytes = 0;
  #inFlight = 0;
  /** The monotonic time at which the oldest waiting unit arrived. */
  #oldestMs = 0;
  /** Whether the producer has scheduled a flush of this queue. */
  scheduled = false;
  /** The producer's timer for the end of the linger time. */
  lingerTimer: NodeJS.Timeout | null = null;

  constructor(key: string, topic: string, limits: BatchLimits) {
    this.key = key;
    this.topic = topic;
    this.#limits = limits;
  }

  /** Whether nothing is waiting or in flight. */
  get idle(): boolean {
    return this.#waiting.size === 0 && this.#inFlight === 0;
  }

  push(unit: SendUnit, nowMs: number): void {
    if (this.#waiting.size === 0) this.#oldestMs = nowMs;
    this.#waiting.push(unit);
    this.#waitingMessages += unit.messages.length;
    this.#waitingBytes += unit.sizeBytes;
  }

  /**
   * Milliseconds until the next request is due. Null means that none is due before a request
   * completes or a unit arrives.
   */
  dueInMs(nowMs: number): number | null {
    if (this.#waiting.size === 0 || this.#inFlight >= this.#limits.inFlightMax) return null;
    const full =
      this.#waitingMessages >= this.#limits.messagesMax ||
      this.#waitingBytes >= this.#limits.bytesMax ||
      this.#waiting.peek()?.joinable === false;
    return full ? 0 : Math.max(0, this.#oldestMs + this.#limits.lingerMs - nowMs);
  }

  /** Removes the units of the next request, at least one, and counts the request as in flight. */
  take(nowMs: number): readonly SendUnit[] {
    const units: SendUnit[] = [];
    let messages = 0;
    let bytes = 0;
    for (let unit = this.#waiting.peek(); unit !== undefined; unit = this.#waiting.peek()) {
      const fits =
        messages + unit.messages.length <= this.#limits.messagesMax &&
        bytes + unit.sizeBytes <= this.#limits.bytesMax;
      if (units.length > 0 && (!fits || !unit.joinable || !units[0]!.joinable)) break;
      units.push(unit);
      this.#waiting.shift();
      messages += unit.messages.length;
      bytes += unit.sizeBytes;
    }
    this.#waitingMessages -= messages;
    this.#waitingBytes -= bytes;
    this.#oldestMs = nowMs;
    if (units.length > 0) this.#inFlight++;
    return units;
  }

  /** Records that a request has completed. */
  settled(): void {
    this.#inFlight--;
  }

  /** Removes all waiting units, so that the caller can reject them. */
  drain(): readonly SendUnit[] {
    const units: SendUnit[] = [];
    for (let unit = this.#waiting.shift(); unit !== undefined; unit = this.#waiting.shift()) {
      units.push(unit);
    }
    this.#waitingMessages = 0;
    this.#waitingBytes = 0;
    return units;
  }
}
