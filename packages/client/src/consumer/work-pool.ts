import { RingQueue } from '@raftmq/base';

/** The result of an attempt: done, or retry after a delay and before the item's successors. */
export type WorkOutcome = 'done' | { readonly againInMs: number };

/** The items of one key. */
interface SerialQueue<T> {
  readonly key: string;
  readonly waiting: RingQueue<T>;
  /** The item that is being processed or waits for a retry. */
  head: T | null;
  running: boolean;
  timer: NodeJS.Timeout | null;
}

/**
 * Processes at most `concurrency` items at a time. Items with the same key are processed
 * sequentially, each until it is done; an item that waits for a retry blocks only its own key. The
 * pool is unbounded, so the caller must limit it.
 */
export class WorkPool<T> {
  readonly #concurrency: number;
  readonly #work: (item: T) => Promise<WorkOutcome>;
  readonly #queues = new Map<string, SerialQueue<T>>();
  readonly #ready = new RingQueue<SerialQueue<T>>();
  #running = 0;
  #stopped = false;
  #idle: (() => void)[] = [];

  /** @param work must not reject */
  constructor(concurrency: number, work: (item: T) => Promise<WorkOutcome>) {
    this.#concurrency = concurrency;
    this.#work = work;
  }

  push(key: string, item: T): void {
    let queue = this.#queues.get(key);
    if (queue === undefined) {
      queue = { key, waiting: new RingQueue<T>(), head: null, running: false, timer: null };
      this.#queues.set(key, queue);
    }
    queue.waiting.push(item);
    if (queue.head === null && queue.waiting.size === 1) this.#ready.push(queue);
    this.#pump();
  }

  /**
   * Starts no more work.
   * @returns the items that were not started or were waiting for a retry, key by key
   */
  stop(): readonly T[] {
    this.#stopped = true;
    const left: T[] = [];
    for (const queue of this.#queues.values()) {
      if (queue.timer !== null) clearTimeout(queue.timer);
      queue.timer = null;
      if (queue.head !== null && !queue.running) left.push(queue.head);
      for (let item = queue.waiting.shift(); item !== undefined; item = queue.waiting.shift())
        left.push(item);
    }
    return left;
  }

  /** Resolves when no item is being processed. */
  idle(): Promise<void> {
    return this.#running === 0
      ? Promise.resolve()
      : new Promise((resolve) => this.#idle.push(resolve));
  }

  #pump(): void {
    while (this.#running < this.#concurrency && !this.#stopped) {
      const queue = this.#ready.shift();
      if (queue === undefined) return;
      queue.head ??= queue.waiting.shift() ?? null;
      if (queue.head !== null) void this.#run(queue, queue.head);
    }
  }

  async #run(queue: SerialQueue<T>, item: T): Promise<void> {
    this.#running++;
    queue.running = true;
    const outcome = await this.#work(item);
    queue.running = false;
    this.#running--;
    if (this.#running === 0) {
      const idle = this.#idle;
      this.#idle = [];
      for (const wake of idle) wake();
    }
    if (outcome === 'done') {
      queue.head = null;
      if (queue.waiting.size > 0) this.#ready.push(queue);
      else this.#queues.delete(queue.key);
    } else if (!this.#stopped) {
      queue.timer = setTimeout(() => {
        queue.timer = null;
        this.#ready.push(queue);
        this.#pump();
      }, outcome.againInMs);
    }
    this.#pump();
  }
}
