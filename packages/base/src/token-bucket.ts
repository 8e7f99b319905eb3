/**
 * A request is admitted while one token is left, and is then charged in full, so that a batch of
 * any size can pass. Later requests wait until the debt is repaid.
 */
export class TokenBucket {
  /** Time refills the bucket up to this. */
  readonly burst: number;
  /** Infinity = no limit. */
  readonly #perSecond: number;
  #tokens: number;
  #filledAtMs: number;

  constructor(perSecond: number, burst: number, nowMs: number) {
    this.#perSecond = perSecond;
    this.burst = this.#tokens = burst;
    this.#filledAtMs = nowMs;
  }

  /** Negative while the bucket is in debt. */
  tokens(nowMs: number): number {
    if (this.#tokens < this.burst) {
      const refill = ((nowMs - this.#filledAtMs) * this.#perSecond) / 1_000;
      this.#tokens = Math.min(this.burst, this.#tokens + refill);
    }
    this.#filledAtMs = nowMs;
    return this.#tokens;
  }

  /** The time until a request is admitted; 0 = now. */
  waitMs(nowMs: number): number {
    const tokens = this.tokens(nowMs);
    return tokens >= 1 ? 0 : ((1 - tokens) * 1_000) / this.#perSecond;
  }

  /** @param debtSecondsMax forgives any debt that would take longer to repay */
  charge(nowMs: number, cost: number, debtSecondsMax = Infinity): void {
    this.#tokens = Math.max(this.tokens(nowMs) - cost, -this.#perSecond * debtSecondsMax);
  }

  /** Adds tokens, also beyond the burst. */
  credit(nowMs: number, count: number, tokensMax: number): void {
    this.#tokens = Math.min(tokensMax, this.tokens(nowMs) + count);
  }
}
