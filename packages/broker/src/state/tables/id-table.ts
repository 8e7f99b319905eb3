import { assert } from '@raftmq/base';

/** Words of one slot, which fills half a cache line and never straddles two. */
const SLOT_WORDS = 8;
const HIGH = 0;
const LOW = 1;
/** The number of the previous entry in the same chain. */
const EARLIER = 2;
const STAMP = 3;
const EXTRA = 4;
const VALUE_LOW = 5;
const VALUE_HIGH = 6;

/** The search limit per chain. Chains rarely exceed five entries unless hashes are crafted. */
const CHAIN_MAX = 64;
/** Bounds one batch of links. In a new table, each link can cause two page faults. */
const UNLINKED_MAX = 1_024;

/**
 * A hash table of the most recent entries, in typed arrays: a ring buffer of numbered slots, with
 * hash chains through it by the low bits of a 64-bit hash.
 *
 *   heads   hash -> number of the newest entry of its chain
 *   slots   number mod capacity -> high, low, number of the earlier one, stamp, extra, value
 *   marks   hash -> an 8-bit Bloom filter of its chain. It ends nearly all lookups of new hashes,
 *           and takes a twentieth of the memory, so it stays in the CPU cache.
 *
 * Entries are never removed. A new entry overwrites the oldest, and the entry numbers show where a
 * chain reaches an overwritten slot. An insertion therefore costs three writes.
 *
 * The next lookup links new entries into their chains in one batch, so that the cache misses
 * overlap. A follower performs no lookups, and links {@link UNLINKED_MAX} entries at a time.
 *
 * Source: the hash chains of LZ77 compressors, such as zlib's deflate.
 */
export class IdTable {
  readonly #slots: Uint32Array;
  readonly #heads: Uint32Array;
  readonly #marks: Uint8Array;
  readonly #slotMask: number;
  readonly #headMask: number;
  /** The number of the next entry, modulo 2^32. The number 0 means "none". */
  #next = 1;
  #size = 0;
  /** The number of newest entries that are not linked into a chain yet. */
  #unlinked = 0;

  /** @param capacity a power of two */
  constructor(capacity: number) {
    assert(capacity > 0 && capacity <= 2 ** 26, 'the capacity of a table is in bounds');
    assert((capacity & (capacity - 1)) === 0, 'the capacity of a table is a power of two');
    this.#slots = new Uint32Array(capacity * SLOT_WORDS);
    // Twice as many chains as entries, so that a lookup of a new hash meets few collisions.
    this.#heads = new Uint32Array(capacity * 2);
    this.#marks = new Uint8Array(capacity * 2);
    this.#slotMask = capacity - 1;
    this.#headMask = capacity * 2 - 1;
  }

  get capacity(): number {
    return this.#slotMask + 1;
  }

  /** Entries held. */
  get size(): number {
    return this.#size;
  }

  get sizeBytes(): number {
    return this.#slots.byteLength + this.#heads.byteLength + this.#marks.byteLength;
  }

  /** The next {@link add} overwrites the oldest entry. */
  get isFull(): boolean {
    return this.#size > this.#slotMask;
  }

  /** Stamp of the newest entry; only when there is one. */
  get newestStamp(): number {
    return this.#slots[this.#slotOf(this.#next - 1) + STAMP]!;
  }

  /** Stamp of the oldest entry; only when there is one. */
  get oldestStamp(): number {
    return this.#slots[this.#slotOf(this.#next - this.#size) + STAMP]!;
  }

  /**
   * Adds an entry.
   * @param stamp an unsigned 32-bit number
   * @param extra an unsigned 32-bit number
   * @param value a non-negative safe integer
   */
  add(high: number, low: number, stamp: number, extra: number, value: number): void {
    const number = this.#next;
    const slots = this.#slots;
    const at = this.#slotOf(number);
    slots[at + HIGH] = high;
    slots[at + LOW] = low;
    slots[at + STAMP] = stamp;
    slots[at + EXTRA] = extra;
    slots[at + VALUE_LOW] = value;
    slots[at + VALUE_HIGH] = value / 0x1_0000_0000;
    this.#next = (number + 1) >>> 0;
    if (this.#size <= this.#slotMask) this.#size++;
    if (this.#unlinked < this.#size) this.#unlinked++;
    if (this.#unlinked === UNLINKED_MAX) this.link();
    // When the number wraps around, 0 is skipped: its slot holds an unreachable entry.
    if (this.#next !== 0) return;
    this.link();
    this.#next = 1;
  }

  /** Number of the newest entry with this hash, 0 without one. Valid until the next `add`. */
  newest(high: number, low: number): number {
    if (this.#unlinked > 0) this.link();
    const chain = low & this.#headMask;
    if ((this.#marks[chain]! & markOf(high)) === 0) return 0;
    return this.#walk(this.#heads[chain]!, high, low);
  }

  /** Number of the next older entry with the hash of the entry `number`, 0 without one. */
  earlier(number: number): number {
    const at = this.#slotOf(number);
    const slots = this.#slots;
    return this.#walk(slots[at + EARLIER]!, slots[at + HIGH]!, slots[at + LOW]!);
  }

  stamp(number: number): number {
    return this.#slots[this.#slotOf(number) + STAMP]!;
  }

  extra(number: number): number {
    return this.#slots[this.#slotOf(number) + EXTRA]!;
  }

  value(number: number): number {
    const at = this.#slotOf(number);
    return this.#slots[at + VALUE_HIGH]! * 0x1_0000_0000 + this.#slots[at + VALUE_LOW]!;
  }

  /** Adds every entry to `target`, oldest first. */
  copyTo(target: IdTable): void {
    for (let left = this.#size; left > 0; left--) {
      const number = (this.#next - left) >>> 0;
      const at = this.#slotOf(number);
      const high = this.#slots[at + HIGH]!;
      const low = this.#slots[at + LOW]!;
      target.add(high, low, this.stamp(number), this.extra(number), this.value(number));
    }
  }

  #slotOf(number: number): number {
    return (number & this.#slotMask) * SLOT_WORDS;
  }

  /** Links the new entries now, instead of in the next lookup. */
  link(): void {
    const slots = this.#slots;
    const heads = this.#heads;
    const marks = this.#marks;
    for (let left = this.#unlinked; left > 0; left--) {
      const number = (this.#next - left) >>> 0;
      const at = this.#slotOf(number);
      const chain = slots[at + LOW]! & this.#headMask;
      const newest = heads[chain]!;
      const isEmpty = newest === 0 || (this.#next - newest) >>> 0 > this.#size;
      marks[chain] = (marks[chain]! & (Number(isEmpty) - 1)) | markOf(slots[at + HIGH]!);
      slots[at + EARLIER] = newest;
      heads[chain] = number;
    }
    this.#unlinked = 0;
  }

  #walk(number: number, high: number, low: number): number {
    const slots = this.#slots;
    for (let steps = 0; steps < CHAIN_MAX; steps++) {
      // The newest entry has age 1. An entry older than the table's size was overwritten.
      const age = (this.#next - number) >>> 0;
      if (number === 0 || age > this.#size) return 0;
      const at = this.#slotOf(number);
      if (slots[at + HIGH] === high && slots[at + LOW] === low) return number;
      number = slots[at + EARLIER]!;
    }
    return 0;
  }
}

function markOf(high: number): number {
  return 1 << (high & 7);
}

/**
 * Seeded 64-bit hashes of short strings, without allocation: two 32-bit halves that consume four
 * bytes at a time. A string and its UTF-8 bytes have the same hash.
 *
 * No stored data depends on this function, but broker groups compare checksums built from it, so it
 * must not change.
 */
export class IdHash {
  /** Upper half of the last hash, unsigned. */
  high = 0;
  /** Lower half of the last hash, unsigned. */
  low = 0;
  readonly #seedA: number;
  readonly #seedB: number;

  /** @param seed at least 8 bytes */
  constructor(seed: Buffer) {
    this.#seedA = seed.readInt32LE(0);
    this.#seedB = seed.readInt32LE(4);
  }

  /** @param salt separates equal strings from different namespaces, such as topics */
  ofText(salt: number, text: string): void {
    const size = text.length;
    let a = this.#seedA ^ salt;
    let b = this.#seedB + salt;
    let all = 0;
    let i = 0;
    for (; i + 4 <= size; i += 4) {
      const c0 = text.charCodeAt(i);
      const c1 = text.charCodeAt(i + 1);
      const c2 = text.charCodeAt(i + 2);
      const c3 = text.charCodeAt(i + 3);
      all |= c0 | c1 | c2 | c3;
      const word = c0 | (c1 << 8) | (c2 << 16) | (c3 << 24);
      a = Math.imul(a ^ word, 0x9e3779b1);
      a = (a << 13) | (a >>> 19);
      b = Math.imul(b ^ word, 0x85ebca77);
      b = (b << 17) | (b >>> 15);
    }
    let last = 0;
    for (let shift = 0; i < size; i++, shift += 8) {
      const c = text.charCodeAt(i);
      all |= c;
      last |= c << shift;
    }
    if (all > 127) {
      const bytes = Buffer.from(text);
      return this.ofBytes(salt, bytes, 0, bytes.length);
    }
    this.#finish(a, b, last, size);
  }

  /** Hashes `bytes[start, end)`. */
  ofBytes(salt: number, bytes: Buffer, start: number, end: number): void {
    let a = this.#seedA ^ salt;
    let b = this.#seedB + salt;
    let i = start;
    for (; i + 4 <= end; i += 4) {
      const word = bytes[i]! | (bytes[i + 1]! << 8) | (bytes[i + 2]! << 16) | (bytes[i + 3]! << 24);
      a = Math.imul(a ^ word, 0x9e3779b1);
      a = (a << 13) | (a >>> 19);
      b = Math.imul(b ^ word, 0x85ebca77);
      b = (b << 17) | (b >>> 15);
    }
    let last = 0;
    for (let shift = 0; i < end; i++, shift += 8) last |= bytes[i]! << shift;
    this.#finish(a, b, last, end - start);
  }

  /** Hashes another hash, so that the result depends on the seed. */
  ofHash(salt: number, high: number, low: number): void {
    const a = Math.imul(this.#seedA ^ salt ^ high, 0x9e3779b1);
    const b = Math.imul((this.#seedB + salt) ^ high, 0x85ebca77);
    this.#finish((a << 13) | (a >>> 19), (b << 17) | (b >>> 15), low, 8);
  }

  #finish(a: number, b: number, last: number, size: number): void {
    a = Math.imul(a ^ last, 0x9e3779b1) ^ size;
    b = Math.imul(b ^ last, 0x85ebca77) + size;
    a = Math.imul(a ^ (a >>> 16), 0x85ebca6b);
    b = Math.imul(b ^ (b >>> 15), 0x2c1b3c6d);
    a ^= b ^ (a >>> 13);
    b ^= Math.imul(a, 0xc2b2ae35) ^ (b >>> 12);
    this.high = (a ^ (a >>> 16)) >>> 0;
    this.low = (b ^ (b >>> 15)) >>> 0;
  }
}

/** Derives a salt for {@link IdHash} from a name. The result is the same in every process. */
export function nameSalt(name: string): number {
  let salt = 0x811c9dc5;
  for (let i = 0; i < name.length; i++) salt = Math.imul(salt ^ name.charCodeAt(i), 0x01000193);
  return salt ^ (salt >>> 15);
}
