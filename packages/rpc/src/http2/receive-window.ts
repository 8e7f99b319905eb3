/**
 * The flow-control window of a connection or a stream. A WINDOW_UPDATE is sent when half of the
 * window is consumed, so that a continuous sender never stalls and few such frames are needed.
 */
export class ReceiveWindow {
  readonly #sizeBytes: number;
  #leftBytes: number;
  #unreturnedBytes = 0;

  /** @param firstBytes the size that the peer assumes until it has received our SETTINGS */
  constructor(sizeBytes: number, firstBytes = sizeBytes) {
    this.#sizeBytes = sizeBytes;
    this.#leftBytes = firstBytes;
  }

  /**
   * Accounts for received bytes.
   *
   * @returns false, without counting them, if they exceed the window
   */
  take(sizeBytes: number): boolean {
    if (sizeBytes > this.#leftBytes) return false;
    this.#leftBytes -= sizeBytes;
    return true;
  }

  /**
   * Records that received bytes have been consumed.
   *
   * @returns the increment for a WINDOW_UPDATE; 0 = send none yet
   */
  consumed(sizeBytes: number): number {
    this.#unreturnedBytes += sizeBytes;
    if (2 * this.#unreturnedBytes < this.#sizeBytes) return 0;
    const returnedBytes = this.#unreturnedBytes;
    this.#leftBytes += returnedBytes;
    this.#unreturnedBytes = 0;
    return returnedBytes;
  }
}
