/** Entries that go between two copies: at least so many, and so many for each that is there. */
const DELETIONS_MIN = 256;
const DELETIONS_PER_ENTRY = 8;

/**
 * A map for what comes and goes within milliseconds, such as the calls on a connection.
 *
 * V8 gives a `Map` a new table every few deletions, in the generation of the one before, and the tables left behind keep their
 * entries. So once a `Map` was idle for long enough to become old, all that passes through it outlives minor collections
 * (findings/v8-old-map-keeps-deleted.sh). This one copies itself now and then, and the copy is young.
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

  /** Those that are there now, oldest first. */
  values(): V[] {
    return [...this.#entries.values()];
  }
}
