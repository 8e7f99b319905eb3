/**
 * A table of recent rows, each of which belongs to a source. When it is full, a source that has at
 * least an average number of rows loses its oldest one, so that a noisy source displaces only its own
 * rows.
 */
export class FairTable<Key, Row> {
  /** Rows that were displaced. */
  dropped = 0;
  readonly #rowsMax: number;
  readonly #sources = new Map<string, Map<Key, Row>>();
  #size = 0;

  constructor(rowsMax: number) {
    this.#rowsMax = rowsMax;
  }

  /** Returns a row, and creates it if necessary. */
  open(source: string, key: Key, create: () => Row): Row {
    let row = this.#sources.get(source)?.get(key);
    if (row !== undefined) return row;
    if (this.#size >= this.#rowsMax) this.#displace(source);
    const rows = this.#sources.get(source) ?? new Map<Key, Row>();
    this.#sources.set(source, rows.set(key, (row = create())));
    this.#size++;
    return row;
  }

  *rows(): Iterable<Row> {
    for (const rows of this.#sources.values()) yield* rows.values();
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
