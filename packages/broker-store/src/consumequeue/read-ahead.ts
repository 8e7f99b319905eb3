/** Readers, of all queues together, that are served without a read of their own each time. */
const STRETCHES_MAX = 64;

interface Stretch {
  readonly queue: object;
  /** Of its first byte, among the bytes of all entries of the queue. */
  readonly position: number;
  readonly bytes: Buffer;
}

/** What was read from queue files lately, beyond what was asked for: a consumer with a backlog asks for that next. */
export class ReadAhead {
  /** Oldest first. */
  #stretches: Stretch[] = [];

  /** A view; null unless one stretch has all of these bytes. */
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

  /** Its offsets will have other entries. */
  forget(queue: object): void {
    this.#stretches = this.#stretches.filter((stretch) => stretch.queue !== queue);
  }
}
