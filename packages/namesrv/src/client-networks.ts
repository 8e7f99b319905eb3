import { BoundedMap, tryParseHostPort, type Clock } from '@raftmq/base';
import { type Network } from './route-table.js';

const HOSTS_MAX = 10_000;

/**
 * Remembers which addresses the remoting clients of each host were given. A broker needs that for
 * tools, and cannot tell it from their requests (ADR 0083). The oldest hosts are forgotten first.
 */
export class ClientNetworks {
  readonly #clock: Clock;
  readonly #hosts = new BoundedMap<string, { network: Network; atMs: number }>(HOSTS_MAX);

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  /** @param peer `host:port` of the client */
  note(peer: string, network: Network): void {
    const host = tryParseHostPort(peer)?.host;
    if (host === undefined) return;
    this.#hosts.delete(host);
    this.#hosts.set(host, { network, atMs: this.#clock.monotonicMs() });
  }

  /** The response to `GetClientNetwork`. */
  of(host: string): { internal: boolean; ageMs: number } {
    const known = this.#hosts.get(host);
    const ageMs = known === undefined ? -1 : Math.round(this.#clock.monotonicMs() - known.atMs);
    return { internal: known?.network === 'internal', ageMs };
  }
}
