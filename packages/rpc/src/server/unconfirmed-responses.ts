import { type ResponseWatch } from '../call.js';

/**
 * Answers that were written whole, and of which their client has given no sign yet: it may be gone without a word, and the
 * socket takes them all the same. A PING behind them is that sign once it is answered, one for all that left since the
 * last one. Only answers that are watched are here, so there is nothing to ask about for most connections.
 *
 *   written ─► `#fresh` ─ PING sent ─► `#asked` ─ PING answered ─► forgotten
 */
export class UnconfirmedResponses {
  #fresh = new Map<number, ResponseWatch>();
  #asked = new Map<number, ResponseWatch>();

  written(streamId: number, watch: ResponseWatch): void {
    this.#fresh.set(streamId, watch);
  }

  /** To be asked now and then. @returns whether a PING is to be sent now */
  ask(): boolean {
    if (this.#fresh.size === 0 || this.#asked.size > 0) return false;
    [this.#fresh, this.#asked] = [this.#asked, this.#fresh];
    return true;
  }

  /** The PING was answered. */
  heard(): void {
    this.#asked.clear();
  }

  /** The client gave the call up when its answer was on the way. */
  takenBack(streamId: number): void {
    const watch = this.#fresh.get(streamId) ?? this.#asked.get(streamId);
    if (watch === undefined) return;
    this.#fresh.delete(streamId);
    this.#asked.delete(streamId);
    watch('cut off');
  }

  /** The connection is gone without a sign. */
  lost(how: 'broken' | 'hung up'): void {
    const watches = [...this.#asked.values(), ...this.#fresh.values()];
    this.#asked.clear();
    this.#fresh.clear();
    for (const watch of watches) watch(how);
  }
}
