/** The map is copied after this many deletions, plus `DELETIONS_PER_ENTRY` per live entry. */
const DELETIONS_MIN = 256;
const DELETIONS_PER_ENTRY = 8;

/**
 * A map for entries that live for milliseconds, such as the calls on a connection.
 *
 * V8 reallocates the table of a `Map` every few deletions, in the same generation, and discarded
 * tables keep their entries. Once a `Map` is in the old generation, every entry therefore survives
 * minor collections (findings/v8-old-map-keeps-deleted.sh). This class copies its map periodically
 * to keep it in the young generation.
 */
export class InFlightMap<K, V> {
  #entries = new Map<K, V>();
  #deletions = 0;

  get size(): number {
    return this.#entries.size;
  }

  get(key: K): V | undefined {
    return this.#entries.get(key);
  }

  set(key: K, value: V): void {
    this.#entries.set(key, value);
  }

  delete(key: K): void {
    this.#entries.delete(key);
    if (++this.#deletions < DELETIONS_MIN + DELETIONS_PER_ENTRY * this.size) return;
    this.#deletions = 0;
    this.#entries = new Map(this.#entries);
  }

  clear(): void {
    this.#entries.clear();
  }

  /** A snapshot of the values, oldest first. */
  values(): V[] {
    return [...this.#entries.values()];
  }
}
