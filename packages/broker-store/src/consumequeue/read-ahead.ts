/** Maximum read-ahead buffers, shared by all queues. */
const BUFFERS_MAX = 64;

interface ReadAheadBuffer {
  readonly queue: object;
  /** Position of the first byte, within the concatenated entries of the queue. */
  readonly position: number;
  readonly bytes: Buffer;
}

/** Caches read-ahead from ConsumeQueue files, which a consumer with a backlog requests next. */
export class ReadAhead {
  /** Oldest first. */
  #buffers: ReadAheadBuffer[] = [];

  /** Returns a view of the range, or null unless one buffer contains all of it. */
  find(queue: object, position: number, sizeBytes: number): Buffer | null {
    for (let i = this.#buffers.length - 1; i >= 0; i--) {
      const buffer = this.#buffers[i]!;
      if (buffer.queue !== queue) continue;
      const at = position - buffer.position;
      if (at >= 0 && at + sizeBytes <= buffer.bytes.length)
        return buffer.bytes.subarray(at, at + sizeBytes);
    }
    return null;
  }

  keep(queue: object, position: number, bytes: Buffer): void {
    if (this.#buffers.push({ queue, position, bytes }) > BUFFERS_MAX) this.#buffers.shift();
  }

  /** Invalidates the buffers of a queue whose offsets will get different entries. */
  forget(queue: object): void {
    this.#buffers = this.#buffers.filter((buffer) => buffer.queue !== queue);
  }
}
