/** An element of a {@link Heap}. It can be in only one heap at a time. */
export interface HeapItem {
  /** Maintained by the heap; -1 while the item is in no heap. */
  heapIndex: number;
}

/**
 * A binary heap (priority queue) whose items store their index, so that removing any item costs
 * O(log n). The comparison is a subclass method because V8 runs that as fast as inline code, unlike
 * a function stored in a field.
 */
export abstract class Heap<T extends HeapItem> {
  readonly #items: T[] = [];

  /** Whether `a` comes out before `b`; false for equal ones. */
  protected abstract isBefore(a: T, b: T): boolean;

  get size(): number {
    return this.#items.length;
  }

  /** The first item, or undefined when empty. */
  peek(): T | undefined {
    return this.#items[0];
  }

  push(item: T): void {
    this.#items.push(item);
    this.#up(item, this.#items.length - 1);
  }

  pop(): T | undefined {
    const first = this.#items[0];
    if (first !== undefined) this.remove(first);
    return first;
  }

  /** Takes `item` out; does nothing when it is in no heap. */
  remove(item: T): void {
    const at = item.heapIndex;
    if (at < 0) return;
    item.heapIndex = -1;
    const last = this.#items.pop()!;
    if (last !== item) this.#place(last, at);
  }

  clear(): void {
    for (const item of this.#items) item.heapIndex = -1;
    this.#items.length = 0;
  }

  /** Restores the order after the key of `item` changed. The item must be in this heap. */
  moved(item: T): void {
    this.#place(item, item.heapIndex);
  }

  /** In no particular order. */
  values(): Iterable<T> {
    return this.#items.values();
  }

  #place(item: T, at: number): void {
    this.#up(item, at);
    this.#down(item, item.heapIndex);
  }

  #up(item: T, at: number): void {
    const items = this.#items;
    while (at > 0) {
      const parentAt = (at - 1) >> 1;
      const parent = items[parentAt]!;
      if (!this.isBefore(item, parent)) break;
      items[at] = parent;
      parent.heapIndex = at;
      at = parentAt;
    }
    items[at] = item;
    item.heapIndex = at;
  }

  #down(item: T, at: number): void {
    const items = this.#items;
    for (;;) {
      let childAt = 2 * at + 1;
      if (childAt >= items.length) break;
      if (childAt + 1 < items.length && this.isBefore(items[childAt + 1]!, items[childAt]!))
        childAt++;
      const child = items[childAt]!;
      if (!this.isBefore(child, item)) break;
      items[at] = child;
      child.heapIndex = at;
      at = childAt;
    }
    items[at] = item;
    item.heapIndex = at;
  }
}
