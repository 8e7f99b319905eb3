/** A row takes 200 to 700 bytes. */
export const MAX_LIST_ROWS = 40_000;
export const MAX_LIST_LOADS = 8;

/** The owner of a list, which the budget sets to null to free its rows. */
interface Holder {
  list: unknown;
}

/**
 * Limits the memory of the whole lists of all users together. Beyond the limit on rows, the oldest
 * lists are dropped, but never the newest. Beyond the limit on loads, a load waits for its turn.
 */
export class ListBudget {
  /** The rows of each list, oldest first. */
  readonly #lists = new Map<Holder, number>();
  readonly #waiting: (() => void)[] = [];
  #loads = 0;

  get rows(): number {
    return [...this.#lists.values()].reduce((all, rows) => all + rows, 0);
  }

  async load<T>(work: () => Promise<T>): Promise<T> {
    if (this.#loads < MAX_LIST_LOADS) this.#loads++;
    else await new Promise<void>((resolve) => this.#waiting.push(resolve));
    try {
      return await work();
    } finally {
      const next = this.#waiting.shift();
      if (next === undefined) this.#loads--;
      else next();
    }
  }

  add(holder: Holder, rows: number): void {
    for (const oldest of this.#lists.keys()) {
      if (this.rows + rows <= MAX_LIST_ROWS) break;
      oldest.list = null;
      this.remove(oldest);
    }
    this.#lists.set(holder, rows);
  }

  remove(holder: Holder): void {
    this.#lists.delete(holder);
  }
}
