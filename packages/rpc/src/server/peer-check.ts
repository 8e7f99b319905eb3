/**
 * A peer from which bytes have arrived within this time is alive. That also limits the PINGs to half
 * of `IDLE_FRAMES_PER_SECOND`, and a busy connection needs none.
 */
const RECENT_MS = 100;
/** A peer that sends nothing for this long after the PING is silent. */
const TIMEOUT_MS = 1_000;

/**
 * Finds out whether the peer of a connection is alive now. A socket accepts writes long after its
 * peer has stopped, so this needs a round trip. All callers of one moment share it.
 */
export class PeerCheck {
  readonly #sendPing: () => void;
  #receivedAtMs = 0;
  /** The check since the last received bytes. It stays after its timeout, so later callers do not wait. */
  #check: { readonly isAlive: Promise<boolean>; readonly end: () => void } | null = null;

  constructor(sendPing: () => void) {
    this.#sendPing = sendPing;
  }

  /** Any bytes count, because the acknowledgment of the PING can wait behind large requests. */
  received(nowMs: number): void {
    this.#receivedAtMs = nowMs;
    this.#check?.end();
    this.#check = null;
  }

  /** @returns true without a promise if the peer has just sent something */
  isAlive(nowMs: number): true | Promise<boolean> {
    if (nowMs - this.#receivedAtMs <= RECENT_MS) return true;
    if (this.#check === null) {
      let end!: () => void;
      const isAlive = new Promise<boolean>((resolve) => {
        const timer = setTimeout(resolve, TIMEOUT_MS, false).unref();
        end = () => {
          clearTimeout(timer);
          resolve(true);
        };
      });
      this.#check = { isAlive, end };
      this.#sendPing();
    }
    return this.#check.isAlive;
  }
}
