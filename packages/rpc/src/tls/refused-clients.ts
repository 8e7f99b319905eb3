import { BoundedMap } from '@raftmq/base';

/** A client address whose connections the TLS policy keeps refusing. */
export interface TlsRefusal {
  readonly host: string;
  /** The `reason` label of `raftmq_tls_connections_refused_total`. */
  readonly reason: string;
  /** What is wrong, and what to do. */
  readonly explanation: string;
}

/** A client keeps being refused if it was refused this often, and again recently. */
const REFUSALS_MIN = 5;
/** Remoting clients query their routes every 30 seconds. */
const RECENT_MS = 60_000;
/** A client may try the other servers for this long before it returns. */
const COUNTED_MS = 600_000;
const CLIENTS_MAX = 256;
const REPORTED_MAX = 5;

/** Counts the refusals of the latest client addresses, by reason. All times are monotonic. */
export class RefusedClients<Refusal extends { readonly host: string; readonly reason?: string }> {
  readonly #rows = new BoundedMap<string, { refusal: Refusal; count: number; lastMs: number }>(
    CLIENTS_MAX,
  );

  add(refusal: Refusal, nowMs: number): void {
    const key = `${refusal.host} ${refusal.reason}`;
    const row = this.#rows.get(key);
    const earlier = row !== undefined && nowMs - row.lastMs <= COUNTED_MS ? row.count : 0;
    this.#rows.renew(key, { refusal, count: earlier + 1, lastMs: nowMs });
  }

  /** The clients that keep being refused, those with most refusals first. */
  repeated(nowMs: number): Refusal[] {
    return [...this.#rows.values()]
      .filter(({ count, lastMs }) => count >= REFUSALS_MIN && nowMs - lastMs <= RECENT_MS)
      .sort((a, b) => b.count - a.count)
      .slice(0, REPORTED_MAX)
      .map(({ refusal }) => refusal);
  }
}
