/* Each IP address's share of a pool whose callers are anonymous. */

/** Called when an address is refused because it holds `held` of a pool of the size `limit`. */
export type ShareWatcher = (
  pool: 'connections' | 'request_bytes' | 'health_watches',
  address: string,
  held: number,
  limit: number,
) => void;

const addressOf = (peer: string): string => peer.slice(0, peer.lastIndexOf(':'));

/** Counts what each address holds. The pool enforces its own limit. */
export class AddressShares {
  readonly #share: number;
  readonly #refused: (address: string, held: number) => void;
  readonly #held = new Map<string, number>();

  /** @param share the most that one address may hold */
  constructor(share: number, refused: (address: string, held: number) => void) {
    this.#share = share;
    this.#refused = refused;
  }

  /**
   * @param peer `host:port`
   * @returns false, without taking anything, if the address would exceed its share
   */
  take(peer: string, amount: number): boolean {
    const address = addressOf(peer);
    const held = this.#held.get(address) ?? 0;
    const fits = held + amount <= this.#share;
    if (fits) this.#held.set(address, held + amount);
    else this.#refused(address, held);
    return fits;
  }

  free(peer: string, amount: number): void {
    const address = addressOf(peer);
    const held = (this.#held.get(address) ?? 0) - amount;
    if (held > 0) this.#held.set(address, held);
    else this.#held.delete(address);
  }
}
