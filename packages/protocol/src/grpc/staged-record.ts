/*
 * The memory of `framed-messages.ts`: a copy of the current record from offset 0, and the response
 * behind it. With both in one DataView, short fields are searched and copied four bytes at a time.
 * Encoding is synchronous, so all responses share this memory.
 */

import { NAME_END } from '../stored/properties.js';
import { propertiesLengthAt } from '../stored/stored-fields.js';
import { type KnownName, knownNames, ranges } from './delivered-message.js';

/** The largest record that is staged. For a larger one, the additional copies cost too much. */
export const STAGED_RECORD_BYTES_MAX = 16 * 1024;
const MEMORY_BYTES = 128 * 1024;
export const WORD_BYTES = 4;

export const memory = Buffer.allocUnsafeSlow(MEMORY_BYTES);
export const view = new DataView(memory.buffer, memory.byteOffset, MEMORY_BYTES);

const NAME_END_BYTE = 1;
const VALUE_END_BYTE = 2;

/** A known name and its separator, as words. The last word may overlap the one before it. */
interface NamePattern {
  readonly known: KnownName;
  readonly sizeBytes: number;
  readonly words: Int32Array;
  /** The next pattern in the same bucket. */
  readonly next: NamePattern | null;
}

/** By the hash of their first word. */
const buckets = new Array<NamePattern | null>(256).fill(null);
for (const known of knownNames) {
  const bytes = Buffer.from(known.name.toString() + NAME_END);
  const words = Int32Array.from({ length: Math.ceil(bytes.length / WORD_BYTES) }, (_, i) =>
    bytes.readInt32LE(Math.min(i * WORD_BYTES, bytes.length - WORD_BYTES)),
  );
  const bucket = bucketOf(words[0]!);
  buckets[bucket] = { known, sizeBytes: bytes.length, words, next: buckets[bucket]! };
}

function bucketOf(word: number): number {
  return Math.imul(word, 0x9e37_79b1) >>> 24;
}

/** Copies a record into the memory, and sets `ranges` like `PropertyRanges.scan`. */
export function stageRecord(record: Buffer): void {
  memory.set(record);
  let at = propertiesLengthAt(record) + 2;
  const end = at + view.getUint16(at - 2);
  // This separator ends every search and comparison.
  memory[end] = VALUE_END_BYTE;
  ranges.clear();
  while (at < end) {
    const pattern = patternAt(at);
    const nameEnd = pattern === null ? endOfName(at) : at + pattern.sizeBytes - 1;
    const valueEnd = endOfValue(nameEnd);
    if (nameEnd > at && nameEnd < valueEnd)
      ranges.add(pattern === null ? null : pattern.known, at, nameEnd, valueEnd);
    at = valueEnd + 1;
  }
}

function patternAt(at: number): NamePattern | null {
  let pattern = buckets[bucketOf(view.getInt32(at, true))] as NamePattern | null;
  for (; pattern !== null; pattern = pattern.next) {
    const { words } = pattern;
    const lastAt = at + pattern.sizeBytes - WORD_BYTES;
    let same = 0;
    while (words[same] === view.getInt32(Math.min(at + same * WORD_BYTES, lastAt), true))
      if (++same === words.length) return pattern;
  }
  return null;
}

function endOfName(at: number): number {
  while (memory[at] !== NAME_END_BYTE && memory[at] !== VALUE_END_BYTE) at++;
  return at;
}

function endOfValue(at: number): number {
  for (; ; at += WORD_BYTES) {
    // A separator becomes a zero byte. The lowest bit of `zeros` is the top bit of the first one.
    const word = view.getInt32(at, true) ^ (VALUE_END_BYTE * 0x0101_0101);
    const zeros = (word - 0x0101_0101) & ~word & 0x8080_8080;
    if (zeros !== 0) return at + ((31 - Math.clz32(zeros & ~(zeros - 1))) >> 3);
  }
}
