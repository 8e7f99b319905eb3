import { Meter } from '@raftmq/base';

/** The window over which `raftmq quota list` shows the current use. */
const WINDOWS = [{ spanMs: 10_000, stepMs: 1_000 }];

/**
 * A token bucket that holds the tokens of one second. A request is admitted while one token is
 * left, and is then charged in full, so that a batch of any size can pass. Later requests wait
 * until the debt is repaid.
 */
class Bucket {
  /** Tokens per second; Infinity = no limit. */
  readonly rate: number;
  #tokens: number;
  #filledAtMs: number;

  constructor(rate: number, nowMs: number) {
    this.rate = this.#tokens = rate;
    this.#filledAtMs = nowMs;
  }

  /** Negative while the bucket is in debt. */
  tokens(nowMs: number): number {
    if (this.#tokens < this.rate) {
      const refill = ((nowMs - this.#filledAtMs) * this.rate) / 1_000;
      this.#tokens = Math.min(this.rate, this.#tokens + refill);
    }
    this.#filledAtMs = nowMs;
    return this.#tokens;
  }

  /** The time until a request is admitted; 0 = now. */
  waitMs(nowMs: number): number {
    const tokens = this.tokens(nowMs);
    return tokens >= 1 ? 0 : ((1 - tokens) * 1_000) / this.rate;
  }

  /** @param debtSecondsMax forgives any debt that would take longer to repay */
  charge(nowMs: number, cost: number, debtSecondsMax: number): void {
    this.#tokens = Math.max(this.tokens(nowMs) - cost, -this.rate * debtSecondsMax);
  }
}

/** The limits on messages and bytes per second in one direction, and their current use. */
export class Rate {
  readonly messages: Bucket;
  readonly bytes: Bucket;
  readonly #meter = new Meter(WINDOWS);

  constructor(messagesPerSecond: number, bytesPerSecond: number, nowMs: number) {
    this.messages = new Bucket(messagesPerSecond, nowMs);
    this.bytes = new Bucket(bytesPerSecond, nowMs);
  }

  charge(nowMs: number, messages: number, sizeBytes: number, debtSecondsMax: number): void {
    this.messages.charge(nowMs, messages, debtSecondsMax);
    this.bytes.charge(nowMs, sizeBytes, debtSecondsMax);
    this.#meter.add(nowMs, messages, sizeBytes);
  }

  /** Whether a new `Rate` would admit the same requests. */
  isFull(nowMs: number): boolean {
    return [this.messages, this.bytes].every((one) => one.tokens(nowMs) === one.rate);
  }

  /** Messages and bytes per second, averaged over the last ten seconds. */
  use(nowMs: number): { readonly messages: number; readonly bytes: number } {
    const { messages, sizeBytes, seconds } = this.#meter.within(WINDOWS[0]!, nowMs);
    return { messages: messages / seconds, bytes: sizeBytes / seconds };
  }
}
