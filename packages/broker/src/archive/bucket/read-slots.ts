/** One object gets at most this fraction of the slots, and of the places in the queue. */
const OBJECT_FRACTION = 1 / 4;

interface Usage {
  reading: number;
  waiting: number;
}

/** Limits the reads in flight, so that the reads of a hanging object leave slots for the others. */
export class ReadSlots {
  readonly #maxReads: number;
  readonly #maxWaiting: number;
  readonly #objects = new Map<string, Usage>();
  readonly #waiting: { readonly usage: Usage; readonly start: () => void }[] = [];
  #reading = 0;

  constructor(limits: { readonly maxReads: number; readonly maxWaitingReads: number }) {
    this.#maxReads = limits.maxReads;
    this.#maxWaiting = limits.maxWaitingReads;
  }

  /** Calls `read` when a slot is free. Rejects at once if too many reads are waiting. */
  async run<T>(path: string, read: () => Promise<T>): Promise<T> {
    const usage = this.#objects.get(path) ?? { reading: 0, waiting: 0 };
    const mustWait = !this.#hasSlot(usage);
    const isFull =
      this.#waiting.length >= this.#maxWaiting ||
      usage.waiting >= this.#maxWaiting * OBJECT_FRACTION;
    if (mustWait && isFull)
      throw new Error(`${this.#waiting.length} reads are already waiting. Try again.`);
    this.#objects.set(path, usage);
    if (mustWait) {
      usage.waiting++;
      await new Promise<void>((start) => this.#waiting.push({ usage, start }));
    } else this.#count(usage, 1);
    try {
      return await read();
    } finally {
      this.#count(usage, -1);
      if (usage.reading + usage.waiting === 0) this.#objects.delete(path);
      this.#startNext();
    }
  }

  #hasSlot({ reading }: Usage): boolean {
    return this.#reading < this.#maxReads && reading < this.#maxReads * OBJECT_FRACTION;
  }

  #count(usage: Usage, change: number): void {
    usage.reading += change;
    this.#reading += change;
  }

  #startNext(): void {
    const i = this.#waiting.findIndex(({ usage }) => this.#hasSlot(usage));
    if (i < 0) return;
    const { usage, start } = this.#waiting.splice(i, 1)[0]!;
    usage.waiting--;
    this.#count(usage, 1);
    start();
  }
}
