import { type ResponseWatch } from '../call.js';

/**
 * Watched responses that were written but that the client has not confirmed. A socket accepts
 * writes even when its peer is gone, so only an acknowledged PING proves that the responses before
 * it arrived. Most connections have no watched responses and send no such PING.
 *
 *   written ─► `#fresh` ─ PING sent ─► `#awaitingAck` ─ PING acknowledged ─► forgotten
 */
export class UnconfirmedResponses {
  #fresh = new Map<number, ResponseWatch>();
  #awaitingAck = new Map<number, ResponseWatch>();

  written(streamId: number, watch: ResponseWatch): void {
    this.#fresh.set(streamId, watch);
  }

  /**
   * Called periodically.
   *
   * @returns whether to send a PING now
   */
  ask(): boolean {
    if (this.#fresh.size === 0 || this.#awaitingAck.size > 0) return false;
    [this.#fresh, this.#awaitingAck] = [this.#awaitingAck, this.#fresh];
    return true;
  }

  /** The PING was acknowledged. */
  pingAcknowledged(): void {
    this.#awaitingAck.clear();
  }

  /** The client canceled the call while its response was in flight. */
  canceled(streamId: number): void {
    const watch = this.#fresh.get(streamId) ?? this.#awaitingAck.get(streamId);
    if (watch === undefined) return;
    this.#fresh.delete(streamId);
    this.#awaitingAck.delete(streamId);
    watch('cut off');
  }

  /** The connection closed before the client confirmed the responses. */
  lost(reason: 'broken' | 'hung up'): void {
    const watches = [...this.#awaitingAck.values(), ...this.#fresh.values()];
    this.#awaitingAck.clear();
    this.#fresh.clear();
    for (const watch of watches) watch(reason);
  }
}
