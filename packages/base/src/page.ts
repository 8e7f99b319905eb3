/*
 * Pooled memory for responses. A new Buffer of many kilobytes costs more than the read that fills it,
 * and stays in memory until a garbage collection (docs/internals/adr/0087-read-path.md).
 *
 * Invariant: a page is released only by its last user, which for a socket is the callback of a
 * completed write. If in doubt, do not release it: the garbage collector then frees its memory.
 */

import { assert } from './assert.js';

/** Node's own Buffer pool serves smaller sizes. */
const POOLED_BYTES_MIN = 4 * 1024;
const POOLED_BYTES_MAX = 4 * 1024 * 1024;
/** The default of `pagePool.idleBytesMax`. */
export const IDLE_PAGE_BYTES_MAX = 12 * 1024 * 1024;
const EMPTY = Buffer.alloc(0);

/** The memory of released pages, in sizes that are powers of two. One pool serves the process. */
class PagePool {
  /** Beyond this size, the memory that has been idle longest is left to the garbage collector. */
  idleBytesMax = IDLE_PAGE_BYTES_MAX;
  /** In the order of release. */
  readonly #idle: Buffer[] = [];
  /** Plain counters for metrics. */
  idleBytes = 0;
  allocatedBytes = 0;

  /** Returns at least `sizeBytes`, and less than twice as much. */
  take(sizeBytes: number): Buffer {
    if (!isPooled(sizeBytes)) return Buffer.allocUnsafe(sizeBytes);
    const pageBytes = 1 << (32 - Math.clz32(sizeBytes - 1));
    const i = this.#idle.findLastIndex(({ length }) => length === pageBytes);
    if (i >= 0) {
      this.idleBytes -= pageBytes;
      return this.#idle.splice(i, 1)[0]!;
    }
    this.allocatedBytes += pageBytes;
    return Buffer.allocUnsafeSlow(pageBytes);
  }

  give(memory: Buffer): void {
    if (!isPooled(memory.length)) return;
    this.#idle.push(memory);
    this.idleBytes += memory.length;
    while (this.idleBytes > this.idleBytesMax) this.idleBytes -= this.#idle.shift()!.length;
  }
}

function isPooled(sizeBytes: number): boolean {
  return sizeBytes >= POOLED_BYTES_MIN && sizeBytes <= POOLED_BYTES_MAX;
}

export const pagePool = new PagePool();

/** Provides the memory that a read or an encoder fills. */
export interface Allocator {
  /** The result has the bytes of an earlier user, so all that is passed on must be overwritten. */
  allocate(sizeBytes: number): Buffer;
}

/** Allocates Buffers that stay valid for as long as they are referenced. */
export const heapAllocator: Allocator = { allocate: (sizeBytes) => Buffer.allocUnsafe(sizeBytes) };

/** The memory of one response: consecutive parts of a pooled Buffer, valid until {@link release}. */
export class Page implements Allocator {
  readonly #expectedBytes: number;
  #memory: Buffer = EMPTY;
  #usedBytes = 0;
  #isReleased = false;

  /** @param expectedBytes the total of all allocations. The first allocation takes the memory. */
  constructor(expectedBytes = 0) {
    this.#expectedBytes = expectedBytes;
  }

  /** The memory that this page holds. */
  get sizeBytes(): number {
    return this.#memory.length;
  }

  /** What does not fit into the page gets a Buffer of its own. */
  allocate(sizeBytes: number): Buffer {
    assert(!this.#isReleased, 'a released page is not used');
    if (this.#memory === EMPTY)
      this.#memory = pagePool.take(Math.max(sizeBytes, this.#expectedBytes));
    const at = this.#usedBytes;
    if (at + sizeBytes > this.#memory.length) return Buffer.allocUnsafe(sizeBytes);
    return this.#memory.subarray(at, (this.#usedBytes += sizeBytes));
  }

  /**
   * Merges the views that are adjacent in this page, without copying them.
   * @returns null if one of them is not in this page
   */
  join(views: readonly Buffer[]): Buffer[] | null {
    const { buffer } = this.#memory;
    const joined: Buffer[] = [];
    for (let i = 0; i < views.length;) {
      const from = views[i]!.byteOffset;
      let end = from;
      for (; i < views.length && views[i]!.byteOffset === end; end += views[i++]!.length)
        if (views[i]!.buffer !== buffer) return null;
      joined.push(Buffer.from(buffer, from, end - from));
    }
    return joined;
  }

  /** Returns the memory to the pool. Later calls do nothing. */
  release(): void {
    pagePool.give(this.#memory);
    this.#memory = EMPTY;
    this.#isReleased = true;
  }
}

const SLAB_BYTES = 1024 * 1024;

/**
 * Memory for many Buffers that end together, and then is used again. V8 lets 64 MiB of dead Buffers
 * accumulate, and malloc keeps their memory even after that.
 */
export class Arena implements Allocator {
  readonly #slabs: Buffer[] = [];
  #slab = 0;
  #usedBytes = 0;

  /** The result is valid until {@link reset}. A large one gets a Buffer of its own. */
  allocate(sizeBytes: number): Buffer {
    if (sizeBytes > SLAB_BYTES / 4) return Buffer.allocUnsafe(sizeBytes);
    if (this.#usedBytes + sizeBytes > SLAB_BYTES) {
      this.#slab++;
      this.#usedBytes = 0;
    }
    const slab = (this.#slabs[this.#slab] ??= Buffer.allocUnsafeSlow(SLAB_BYTES));
    return slab.subarray(this.#usedBytes, (this.#usedBytes += sizeBytes));
  }

  reset(): void {
    this.#slab = 0;
    this.#usedBytes = 0;
  }
}

/** Like `Buffer.concat`, into the memory of `target`. */
export function concatBytes(parts: readonly Buffer[], target: Allocator): Buffer {
  const bytes = target.allocate(parts.reduce((total, { length }) => total + length, 0));
  for (let i = 0, at = 0; i < parts.length; at += parts[i++]!.length) bytes.set(parts[i]!, at);
  return bytes;
}
