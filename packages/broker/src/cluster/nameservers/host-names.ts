import { lookup } from 'node:dns/promises';
import { isIP } from 'node:net';
import { BoundedMap, within, type Clock, type HostPort } from '@raftmq/base';

const NAMES_MAX = 1_024;
const CACHE_MS = 30_000;
const WAIT_MS = 500;

/** Caches the IP addresses that host names have for this broker. */
export class HostNames {
  readonly #clock: Clock;
  readonly #known = new BoundedMap<string, { addresses: readonly string[]; atMs: number }>(
    NAMES_MAX,
  );
  /** One at a time: it occupies a thread that disk operations share, and clients choose the names. */
  #lookup: Promise<void> | null = null;

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  /**
   * Replaces each name with its IP addresses. A name that is not resolved in time has those that it
   * had before, or none. Never rejects.
   */
  async resolve<T extends HostPort>(endpoints: readonly T[]): Promise<T[]> {
    const endMs = this.#clock.monotonicMs() + WAIT_MS;
    for (const { host } of endpoints) await this.#refresh(host, endMs);
    return endpoints.flatMap((one) =>
      isIP(one.host) !== 0
        ? one
        : (this.#known.get(one.host)?.addresses ?? []).map((host) => ({ ...one, host })),
    );
  }

  async #refresh(name: string, endMs: number): Promise<void> {
    const clock = this.#clock;
    if (isIP(name) !== 0) return;
    while (clock.monotonicMs() - (this.#known.get(name)?.atMs ?? -Infinity) > CACHE_MS) {
      const leftMs = endMs - clock.monotonicMs();
      if (leftMs <= 0) return;
      await within(clock, leftMs, (this.#lookup ??= this.#lookUp(name)));
    }
  }

  async #lookUp(name: string): Promise<void> {
    const addresses = await lookup(name, { all: true }).then(
      (found) => found.map(({ address }) => address),
      () => this.#known.get(name)?.addresses ?? [],
    );
    this.#known.set(name, { addresses, atMs: this.#clock.monotonicMs() });
    this.#lookup = null;
  }
}
