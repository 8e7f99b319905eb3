/** Maximum read-ahead buffers, shared by all queues. */
const STRETCHES_MAX = 64;

interface Stretch {
  readonly queue: object;
  /** Position of the first byte, within the concatenated entries of the queue. */
  readonly position: number;
  readonly bytes: Buffer;
}

/** Caches read-ahead from ConsumeQueue files, which a consumer with a backlog requests next. */
export class ReadAhead {
  /** Oldest first. */
  #stretches: Stretch[] = [];

  /** Returns a view of the range, or null unless one buffer contains all of it. */
  find(queue: object, position: number, sizeBytes: number): Buffer | null {
    for (let i = this.#stretches.length - 1; i >= 0; i--) {
      const stretch = this.#stretches[i]!;
      if (stretch.queue !== queue) continue;
      const at = position - stretch.position;
      if (at >= 0 && at + sizeBytes <= stretch.bytes.length)
        return stretch.bytes.subarray(at, at + sizeBytes);
    }
    return null;
  }

  keep(queue: object, position: number, bytes: Buffer): void {
    if (this.#stretches.push({ queue, position, bytes }) > STRETCHES_MAX) this.#stretches.shift();
  }

  /** Invalidates the buffers of a queue whose offsets will get different entries. */
  forget(queue: object): void {
    this.#stretches = this.#stretches.filter((stretch) => stretch.queue !== queue);
  }
}
