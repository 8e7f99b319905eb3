import { Meter, TokenBucket } from '@raftmq/base';

/** The window over which `raftmq quota list` shows the current use. */
const WINDOWS = [{ spanMs: 10_000, stepMs: 1_000 }];

/** The limits on messages and bytes per second in one direction, with a burst of one second, and their use. */
export class Rate {
  readonly messages: TokenBucket;
  readonly bytes: TokenBucket;
  readonly #meter = new Meter(WINDOWS);

  constructor(messagesPerSecond: number, bytesPerSecond: number, nowMs: number) {
    this.messages = new TokenBucket(messagesPerSecond, messagesPerSecond, nowMs);
    this.bytes = new TokenBucket(bytesPerSecond, bytesPerSecond, nowMs);
  }

  charge(nowMs: number, messages: number, sizeBytes: number, debtSecondsMax: number): void {
    this.messages.charge(nowMs, messages, debtSecondsMax);
    this.bytes.charge(nowMs, sizeBytes, debtSecondsMax);
    this.#meter.add(nowMs, messages, sizeBytes);
  }

  /** Whether a new `Rate` would admit the same requests. */
  isFull(nowMs: number): boolean {
    return [this.messages, this.bytes].every((one) => one.tokens(nowMs) === one.burst);
  }

  /** Messages and bytes per second, averaged over the last ten seconds. */
  use(nowMs: number): { readonly messages: number; readonly bytes: number } {
    const { messages, sizeBytes, seconds } = this.#meter.within(WINDOWS[0]!, nowMs);
    return { messages: messages / seconds, bytes: sizeBytes / seconds };
  }
}
