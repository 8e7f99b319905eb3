/** The requests of one user and host that were refused for the same reason and resource. */
export interface RefusalRow {
  /** '' for an anonymous client. If authentication failed, the name that the client claimed. */
  readonly user: string;
  /** The IP address of the client. */
  readonly host: string;
  readonly reason: string;
  /** '' if the request needs no permission. */
  readonly resource: string;
  /** The missing action, such as `Pub`, or the limit of a quota. */
  readonly action: string;
  /** False in audit mode. */
  readonly enforced: boolean;
  readonly remedy: string;
  readonly firstMs: number;
  lastMs: number;
  count: number;
  /** Of the latest request. */
  method: string;
  clientId: string;
  /** Of the latest request, if it came over a remoting connection, whose requests have no client id. */
  connectionId: string;
}

const ROWS_MAX = 10_000;

/**
 * Who was refused since this node started. When the table is full, a source that has at least an
 * average number of rows loses its oldest one, so that a noisy client displaces only its own rows.
 */
export class RefusalTable {
  /** Rows that were displaced. */
  dropped = 0;
  readonly #sources = new Map<string, Map<string, RefusalRow>>();
  #size = 0;

  /** Returns a row, and creates it if necessary. */
  open(source: string, key: string, create: () => RefusalRow): RefusalRow {
    let row = this.#sources.get(source)?.get(key);
    if (row !== undefined) return row;
    if (this.#size >= ROWS_MAX) this.#displace(source);
    const rows = this.#sources.get(source) ?? new Map<string, RefusalRow>();
    this.#sources.set(source, rows.set(key, (row = create())));
    this.#size++;
    return row;
  }

  /** Omits `not_ready`, which says something about this node and nothing about the client. */
  *rows(): Iterable<RefusalRow> {
    for (const rows of this.#sources.values())
      for (const row of rows.values()) if (row.reason !== 'not_ready') yield row;
  }

  #displace(incoming: string): void {
    const average = this.#size / this.#sources.size;
    const isLarge = (source: string): boolean => (this.#sources.get(source)?.size ?? 0) >= average;
    for (const source of isLarge(incoming) ? [incoming] : this.#sources.keys()) {
      if (!isLarge(source)) continue;
      const rows = this.#sources.get(source)!;
      const [oldest] = rows.keys();
      rows.delete(oldest!);
      if (rows.size === 0) this.#sources.delete(source);
      this.#size--;
      this.dropped++;
      return;
    }
  }
}
