/** The keepalive state of a connection: decides when to send a PING and when the peer is dead. */
export class Keepalive {
  readonly #silenceMs: number;
  readonly #timeoutMs: number;
  #hasReceived = false;
  #lastReceivedMs: number;
  #pingSentMs: number | null = null;
  /** The previous check found the PING's acknowledgment overdue. */
  #late = false;

  /**
   * @param silenceMs the silence after which a keepalive PING is sent
   * @param timeoutMs how long the peer may take to respond
   */
  constructor(silenceMs: number, timeoutMs: number, nowMs: number) {
    this.#silenceMs = silenceMs;
    this.#timeoutMs = timeoutMs;
    this.#lastReceivedMs = nowMs;
  }

  /** Records that bytes arrived. Does not read the clock; the next check does. */
  noteActivity(): void {
    this.#hasReceived = true;
  }

  /** @param mayPing false if no keepalive PING may be sent now */
  check(nowMs: number, mayPing: boolean): 'well' | 'ask' | 'dead' {
    if (this.#hasReceived) {
      this.#hasReceived = false;
      this.#lastReceivedMs = nowMs;
      this.#pingSentMs = null;
      this.#late = false;
    } else if (this.#pingSentMs !== null) {
      // This process may have been paused with the acknowledgment unread, so wait for one more
      // check.
      if (this.#late) return 'dead';
      this.#late = nowMs - this.#pingSentMs > this.#timeoutMs;
    } else if (mayPing && nowMs - this.#lastReceivedMs > this.#silenceMs) {
      this.#pingSentMs = nowMs;
      return 'ask';
    }
    return 'well';
  }
}
