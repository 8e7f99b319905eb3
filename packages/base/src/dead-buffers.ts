import { type V8Heap } from './v8-tuning.js';

const V8_STEP_BYTES = 64 * 1024 * 1024;

/**
 * Collects garbage whenever the buffers of a thread have grown by a step. V8 itself waits for
 * 64 MiB of them, which is too much within a small memory limit (ADR 0086).
 */
export class DeadBuffers {
  readonly #heap: Pick<V8Heap, 'statistics' | 'collect'>;
  readonly #stepBytes: number;
  /** The least since the last collection, which frees buffers only a moment after it returns. */
  #leastBytes = Infinity;

  constructor(heap: Pick<V8Heap, 'statistics' | 'collect'>, stepBytes: number) {
    this.#heap = heap;
    this.#stepBytes = stepBytes;
  }

  /** Call it often. */
  check(): void {
    if (this.#stepBytes >= V8_STEP_BYTES) return;
    const { buffersBytes } = this.#heap.statistics();
    this.#leastBytes = Math.min(this.#leastBytes, buffersBytes);
    if (buffersBytes - this.#leastBytes < this.#stepBytes) return;
    this.#heap.collect();
    this.#leastBytes = buffersBytes;
  }
}
