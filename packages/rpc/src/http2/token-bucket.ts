import { ConnectionError } from './frames/protocol.js';

/**
 * Rate-limits an action that costs this end more than the peer: a burst of `countMax`, refilled by
 * `perSecond`.
 */
export class TokenBucket {
  readonly #what: string;
  readonly #countMax: number;
  readonly #perSecond: number;
  #left: number;

  constructor(what: string, countMax: number, perSecond: number) {
    this.#what = what;
    this.#countMax = countMax;
    this.#perSecond = perSecond;
    this.#left = countMax;
  }

  /** @throws ConnectionError ENHANCE_YOUR_CALM if the bucket is empty */
  spend(): void {
    if (this.#left < 1) throw new ConnectionError('ENHANCE_YOUR_CALM', `too many ${this.#what}`);
    this.#left--;
  }

  /** Adds the tokens for the elapsed time. */
  recover(elapsedMs: number): void {
    this.add((elapsedMs * this.#perSecond) / 1000);
  }

  /** Adds tokens, up to the burst size. */
  add(count: number): void {
    this.#left = Math.min(this.#countMax, this.#left + count);
  }

  /** Refills the bucket. */
  restore(): void {
    this.#left = this.#countMax;
  }
}
