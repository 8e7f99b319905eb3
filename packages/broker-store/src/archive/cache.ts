/** The approximate memory of an item without its contents. */
const ITEM_BYTES = 400;

interface Item<T> {
  readonly owner: Map<number, Item<T>>;
  readonly key: number;
  readonly value: T;
  readonly sizeBytes: number;
  isUsed: boolean;
}

/** A memory limit that many caches share. It evicts with the CLOCK algorithm. */
export class CacheBudget {
  sizeBytes = 0;
  readonly #bytesMax: number;
  readonly #items = new Set<Item<unknown>>();

  constructor(bytesMax: number) {
    this.#bytesMax = bytesMax;
  }

  add(added: Item<unknown>): void {
    this.sizeBytes += added.sizeBytes;
    if (this.sizeBytes > this.#bytesMax) this.#evict();
    this.#items.add(added);
  }

  delete(item: Item<unknown>): void {
    this.#items.delete(item);
    item.owner.delete(item.key);
    this.sizeBytes -= item.sizeBytes;
  }

  /** Frees a little more than necessary, because each iteration starts by skipping deleted items. */
  #evict(): void {
    for (const item of this.#items) {
      if (this.sizeBytes <= this.#bytesMax * 0.98) return;
      if (item.isUsed) {
        item.isUsed = false;
        this.#items.delete(item);
        this.#items.add(item);
      } else this.delete(item);
    }
  }
}

/** Values by number, which the budget can evict. */
export class Cache<T> {
  readonly #budget: CacheBudget;
  readonly #items = new Map<number, Item<T>>();

  constructor(budget: CacheBudget) {
    this.#budget = budget;
  }

  get(key: number): T | undefined {
    const item = this.#items.get(key);
    if (item !== undefined) item.isUsed = true;
    return item?.value;
  }

  set(key: number, value: T, contentBytes: number): T {
    this.delete(key);
    const sizeBytes = contentBytes + ITEM_BYTES;
    const item = { owner: this.#items, key, value, sizeBytes, isUsed: false };
    this.#budget.add(item);
    this.#items.set(key, item);
    return value;
  }

  delete(key: number): void {
    const item = this.#items.get(key);
    if (item !== undefined) this.#budget.delete(item);
  }

  clear(): void {
    for (const item of this.#items.values()) this.#budget.delete(item);
  }
}
