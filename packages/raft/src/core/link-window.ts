import { assert } from '@raftmq/base';

export interface LinkWindowOptions {
  /** The limit in the beginning, and however slow the link is. */
  readonly minBytes: number;
  readonly maxBytes: number;
  /** How long what is sent may take on top of what the way alone takes. */
  readonly targetMs: number;
}

/** A request takes at most this share of the limit, so that the window empties in steps. */
const REQUESTS = 4;

/**
 * How many entry bytes may be on their way to one follower: as many as its link carries within a set time. More would not
 * arrive any sooner, and heartbeats would wait behind them until the leader is taken for dead (R17).
 *
 * Each request carries the number of all entry bytes sent so far, and its answer gives it back. What has not arrived is
 * one thing; what is not durable yet is another, which {@link Progress} counts. The link is measured by requests without
 * entries, as no disk delays their answers: what was ahead of one, and how long it took, is what the link carries.
 *
 *   full and quick   the limit doubles, until it is what the link can do
 *   too slow         it falls at once to what would have been in time
 */
export class LinkWindow {
  readonly #options: LinkWindowOptions;
  #limitBytes: number;
  #sentBytes = 0;
  #arrivedBytes = 0;
  /** The request without entries that is timed: bytes sent before it, and those of them that had not arrived. */
  #asked = false;
  #askedBytes = 0;
  #askedAheadBytes = 0;
  #askedAtMs = 0;
  /** What an answer took at least on this connection: the way itself, there and back. */
  #wayMs = Infinity;
  /** Taken for granted until it answers: nothing large is sent before. */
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

  /** All entry bytes ever sent, those that never arrived included. */
  get sentBytes(): number {
    return this.#sentBytes;
  }

  get hasCapacity(): boolean {
    return !this.#takesParts || this.#sentBytes - this.#arrivedBytes < this.#limitBytes;
  }

  /** Larger entries travel in parts; Infinity for a follower that cannot put them together. */
  get requestBytesMax(): number {
    return this.#takesParts ? Math.ceil(this.#limitBytes / REQUESTS) : Infinity;
  }

  /** A request is being timed: another one would tell nothing more. */
  get isAsked(): boolean {
    return this.#asked;
  }

  sent(sizeBytes: number): void {
    this.#sentBytes += sizeBytes;
  }

  /** A request without entries leaves. */
  asked(nowMs: number): void {
    if (this.#asked) return;
    this.#asked = true;
    this.#askedBytes = this.#sentBytes;
    this.#askedAheadBytes = this.#sentBytes - this.#arrivedBytes;
    this.#askedAtMs = nowMs;
  }

  /**
   * An answer came.
   * @param sentBytes what its request carried; null = the follower's version does not say, nor does it take parts
   */
  responded(sentBytes: number | null, nowMs: number): void {
    this.#takesParts = sentBytes !== null;
    if (sentBytes === null) return;
    // An answer may also be one to what an earlier connection carried.
    this.#arrivedBytes = Math.max(this.#arrivedBytes, Math.min(sentBytes, this.#sentBytes));
    if (!this.#asked || sentBytes < this.#askedBytes) return;
    this.#asked = false;
    this.#learn(this.#askedAheadBytes, Math.max(1, nowMs - this.#askedAtMs));
  }

  /** Another connection: nothing is on its way, and what the last one could do says nothing. */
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
    // Little that arrived soon says only what the link carries at least.
    if (tookMs <= allowedMs && carriesBytes <= this.#limitBytes) return;
    const limitBytes = Math.min(carriesBytes, 2 * this.#limitBytes, maxBytes);
    this.#limitBytes = Math.max(minBytes, limitBytes);
  }
}
