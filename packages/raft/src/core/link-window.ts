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
  #measuring = false;
  #measuredSentBytes = 0;
  #measuredAheadBytes = 0;
  #measurementStartMs = 0;
  /** The lowest round-trip time seen on this connection. */
  #minRoundTripMs = Infinity;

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
    return this.#sentBytes - this.#arrivedBytes < this.#limitBytes;
  }

  /** Larger entries are split into parts. */
  get requestBytesMax(): number {
    return Math.ceil(this.#limitBytes / REQUESTS);
  }

  /** Whether a measurement is in flight. A second measurement would add no information. */
  get isMeasuring(): boolean {
    return this.#measuring;
  }

  sent(sizeBytes: number): void {
    this.#sentBytes += sizeBytes;
  }

  /** Starts timing an empty request that is being sent. */
  startMeasurement(nowMs: number): void {
    if (this.#measuring) return;
    this.#measuring = true;
    this.#measuredSentBytes = this.#sentBytes;
    this.#measuredAheadBytes = this.#sentBytes - this.#arrivedBytes;
    this.#measurementStartMs = nowMs;
  }

  /**
   * Handles a response.
   * @param sentBytes the echoed total
   */
  responded(sentBytes: number, nowMs: number): void {
    // The response may belong to a request sent on an earlier connection.
    this.#arrivedBytes = Math.max(this.#arrivedBytes, Math.min(sentBytes, this.#sentBytes));
    if (!this.#measuring || sentBytes < this.#measuredSentBytes) return;
    this.#measuring = false;
    this.#adjustLimit(this.#measuredAheadBytes, Math.max(1, nowMs - this.#measurementStartMs));
  }

  /**
   * Resets the window for a new connection: nothing is in transit and old measurements are void.
   */
  reset(): void {
    this.#arrivedBytes = this.#sentBytes;
    this.#limitBytes = this.#options.minBytes;
    this.#minRoundTripMs = Infinity;
    this.#measuring = false;
  }

  #adjustLimit(aheadBytes: number, tookMs: number): void {
    const { minBytes, maxBytes, targetMs } = this.#options;
    this.#minRoundTripMs = Math.min(this.#minRoundTripMs, tookMs);
    const allowedMs = this.#minRoundTripMs + targetMs;
    const carriesBytes = (aheadBytes * allowedMs) / tookMs;
    // A fast response with few bytes ahead gives only a lower bound on the capacity.
    if (tookMs <= allowedMs && carriesBytes <= this.#limitBytes) return;
    const limitBytes = Math.min(carriesBytes, 2 * this.#limitBytes, maxBytes);
    this.#limitBytes = Math.max(minBytes, limitBytes);
  }
}
