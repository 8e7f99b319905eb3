import { assert } from '@raftmq/base';

export interface LinkWindowOptions {
  /** The initial limit, and the minimum however slow the link is. */
  readonly minBytes: number;
  readonly maxBytes: number;
  /** The acceptable queueing delay, in addition to the round-trip time. */
  readonly targetMs: number;
}

/** One request uses at most 1/REQUESTS of the limit, so that the window drains gradually. */
const REQUESTS = 4;

/**
 * Congestion control for one follower: limits the entry bytes in transit to what the link delivers
 * within a target time. More bytes would not arrive sooner, and heartbeats would queue behind them
 * until the follower considers the leader dead (R17).
 *
 * Each request carries the total entry bytes sent so far, and the response echoes that total. This
 * class tracks bytes that have not arrived; {@link Progress} tracks entries that are not yet
 * durable. Throughput is measured with empty requests, whose responses do not wait for the disk: it
 * is the bytes queued ahead of the request, divided by the response time.
 *
 *   window full, response fast   the limit at most doubles, up to the link's capacity
 *   response too slow            the limit drops at once to what would have arrived in time
 */
export class LinkWindow {
  readonly #options: LinkWindowOptions;
  #limitBytes: number;
  #sentBytes = 0;
  #arrivedBytes = 0;
  /** The timed empty request: the bytes sent before it, and how many of them were in transit. */
  #asked = false;
  #askedBytes = 0;
  #askedAheadBytes = 0;
  #askedAtMs = 0;
  /** The lowest round-trip time seen on this connection. */
  #wayMs = Infinity;
  /** Assumed until the follower responds; nothing large is sent before then. */
  #takesParts = true;

  constructor(options: LinkWindowOptions) {
    assert(options.minBytes > 0, 'something may always be sent');
    assert(options.targetMs > 0, 'sending takes time');
    this.#options = options;
    this.#limitBytes = options.minBytes;
  }

  get limitBytes(): number {
    return this.#limitBytes;
  }

  /** Total entry bytes sent, including bytes that never arrived. */
  get sentBytes(): number {
    return this.#sentBytes;
  }

  get hasCapacity(): boolean {
    return !this.#takesParts || this.#sentBytes - this.#arrivedBytes < this.#limitBytes;
  }

  /** Larger entries are split into parts. Infinity if the follower cannot reassemble parts. */
  get requestBytesMax(): number {
    return this.#takesParts ? Math.ceil(this.#limitBytes / REQUESTS) : Infinity;
  }

  /** Whether a measurement is in flight. A second measurement would add no information. */
  get isAsked(): boolean {
    return this.#asked;
  }

  sent(sizeBytes: number): void {
    this.#sentBytes += sizeBytes;
  }

  /** Starts timing an empty request that is being sent. */
  asked(nowMs: number): void {
    if (this.#asked) return;
    this.#asked = true;
    this.#askedBytes = this.#sentBytes;
    this.#askedAheadBytes = this.#sentBytes - this.#arrivedBytes;
    this.#askedAtMs = nowMs;
  }

  /**
   * Handles a response.
   * @param sentBytes the echoed total; null from an older follower, which also does not accept
   *   parts
   */
  responded(sentBytes: number | null, nowMs: number): void {
    this.#takesParts = sentBytes !== null;
    if (sentBytes === null) return;
    // The response may belong to a request sent on an earlier connection.
    this.#arrivedBytes = Math.max(this.#arrivedBytes, Math.min(sentBytes, this.#sentBytes));
    if (!this.#asked || sentBytes < this.#askedBytes) return;
    this.#asked = false;
    this.#learn(this.#askedAheadBytes, Math.max(1, nowMs - this.#askedAtMs));
  }

  /**
   * Resets the window for a new connection: nothing is in transit and old measurements are void.
   */
  reset(): void {
    this.#arrivedBytes = this.#sentBytes;
    this.#limitBytes = this.#options.minBytes;
    this.#wayMs = Infinity;
    this.#asked = false;
    this.#takesParts = true;
  }

  #learn(aheadBytes: number, tookMs: number): void {
    const { minBytes, maxBytes, targetMs } = this.#options;
    this.#wayMs = Math.min(this.#wayMs, tookMs);
    const allowedMs = this.#wayMs + targetMs;
    const carriesBytes = (aheadBytes * allowedMs) / tookMs;
    // A fast response with few bytes ahead gives only a lower bound on the capacity.
    if (tookMs <= allowedMs && carriesBytes <= this.#limitBytes) return;
    const limitBytes = Math.min(carriesBytes, 2 * this.#limitBytes, maxBytes);
    this.#limitBytes = Math.max(minBytes, limitBytes);
  }
}
