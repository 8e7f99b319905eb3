import { TokenBucket } from '@raftmq/base';
import { ConnectionError } from './frames/protocol.js';

/** Ends a connection whose peer repeats an action too often that costs this end more than the peer. */
export class FloodLimit {
  readonly #what: string;
  readonly #bucket: TokenBucket;
  /** Advances with the ticks of the connection, so that no frame reads a clock. */
  #nowMs = 0;

  constructor(what: string, burst: number, perSecond: number) {
    this.#what = what;
    this.#bucket = new TokenBucket(perSecond, burst, 0);
  }

  /** @throws ConnectionError ENHANCE_YOUR_CALM if the limit is reached */
  spend(): void {
    if (this.#bucket.tokens(this.#nowMs) < 1)
      throw new ConnectionError('ENHANCE_YOUR_CALM', `too many ${this.#what}`);
    this.#bucket.charge(this.#nowMs, 1);
  }

  recover(elapsedMs: number): void {
    this.#nowMs += elapsedMs;
  }

  /** Allows `count` more actions, up to the burst. */
  add(count: number): void {
    this.#bucket.credit(this.#nowMs, count, this.#bucket.burst);
  }
}
