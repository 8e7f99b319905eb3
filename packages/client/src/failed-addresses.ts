import { clientLimits } from './options.js';

/**
 * Remembers the addresses that failed recently, for failover. This is not a load balancer: callers
 * choose the order of the addresses, and isolated addresses only move to the end.
 */
export class FailedAddresses {
  /** The monotonic time at which the isolation of each address ends. */
  readonly #isolated = new Map<string, number>();

  /** Moves the isolated addresses to the end, and otherwise keeps the order. */
  preferred(addresses: readonly string[]): readonly string[] {
    if (this.#isolated.size === 0) return addresses;
    const now = performance.now();
    const healthy = addresses.filter((address) => (this.#isolated.get(address) ?? 0) <= now);
    if (healthy.length === addresses.length) return addresses;
    return [...healthy, ...addresses.filter((address) => !healthy.includes(address))];
  }

  isIsolated(address: string): boolean {
    return (this.#isolated.get(address) ?? 0) > performance.now();
  }

  /** Records a failure: the address is tried last for `clientLimits.isolationMs`. */
  isolate(address: string): void {
    this.#isolated.set(address, performance.now() + clientLimits.isolationMs);
  }

  /** Records a response, which ends the isolation. */
  restore(address: string): void {
    this.#isolated.delete(address);
  }
}
