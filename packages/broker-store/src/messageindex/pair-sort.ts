import { type Steps } from '@raftmq/base';

/** A pair is three consecutive words: upper half, lower half, relative position. */
export const PAIR_WORDS = 3;

const HASH_BYTES = 8;
const BUCKETS = 256;
/** Ranges of up to this many words are insertion sorted. */
const SMALL_WORDS = 32 * PAIR_WORDS;
const STEP_WORDS = 8192 * PAIR_WORDS;

/**
 * Returns a copy of the pairs, stably sorted by hash, with a most-significant-digit radix sort.
 * After the first byte of the hash, a bucket fits the processor's cache; after the second, it has
 * about four pairs. The time is linear for any input, also with many equal hashes.
 */
export function* sortedPairs(pairs: Uint32Array): Steps<Uint32Array> {
  const sorted = new Uint32Array(pairs.length);
  const ends = yield* distribute(pairs, sorted, 0);
  const largest = ends.reduce((max, end, i) => Math.max(max, end - (ends[i - 1] ?? 0)), 0);
  yield* sortBuckets(sorted, ends, 1, new Uint32Array(largest));
  return sorted;
}

/** Sorts each bucket, whose hashes are equal before byte `byte`. */
function* sortBuckets(
  pairs: Uint32Array,
  ends: Uint32Array,
  byte: number,
  scratch: Uint32Array,
): Steps<void> {
  let next = sortSmallBuckets(pairs, ends, 0);
  for (; next < BUCKETS; next = sortSmallBuckets(pairs, ends, next + 1)) {
    const bucket = pairs.subarray(ends[next - 1] ?? 0, ends[next]);
    if (isOneHash(bucket)) continue;
    scratch.set(bucket);
    const innerEnds = yield* distribute(scratch.subarray(0, bucket.length), bucket, byte);
    if (byte + 1 < HASH_BYTES) yield* sortBuckets(bucket, innerEnds, byte + 1, scratch);
    yield;
  }
}

/** Sorts the buckets from `first` on, up to the first large one, whose number it returns. */
function sortSmallBuckets(pairs: Uint32Array, ends: Uint32Array, first: number): number {
  const from = first === 0 ? 0 : ends[first - 1]!;
  let end = from;
  let next = first;
  while (next < BUCKETS && ends[next]! - end <= SMALL_WORDS) end = ends[next++]!;
  // The buckets are in order, so no pair moves beyond its own bucket.
  for (let i = from + PAIR_WORDS; i < end; i += PAIR_WORDS) {
    const high = pairs[i]!;
    const low = pairs[i + 1]!;
    const relative = pairs[i + 2]!;
    let at = i;
    for (; at > from; at -= PAIR_WORDS) {
      const highBefore = pairs[at - 3]!;
      const lowBefore = pairs[at - 2]!;
      if (highBefore < high || (highBefore === high && lowBefore <= low)) break;
      pairs[at] = highBefore;
      pairs[at + 1] = lowBefore;
      pairs[at + 2] = pairs[at - 1]!;
    }
    pairs[at] = high;
    pairs[at + 1] = low;
    pairs[at + 2] = relative;
  }
  return next;
}

function isOneHash(pairs: Uint32Array): boolean {
  for (let at = PAIR_WORDS; at < pairs.length; at += PAIR_WORDS)
    if (pairs[at] !== pairs[0] || pairs[at + 1] !== pairs[1]) return false;
  return true;
}

/**
 * Copies the pairs to `target`, stably ordered by byte `byte` of the hash (0 is the highest).
 * @returns the end of each bucket in `target`, in words
 */
function* distribute(source: Uint32Array, target: Uint32Array, byte: number): Steps<Uint32Array> {
  const places = new Uint32Array(BUCKETS);
  for (let from = 0; from < source.length; from += STEP_WORDS) {
    if (from > 0) yield;
    countWords(source.subarray(from, from + STEP_WORDS), byte, places);
  }
  sizesToStarts(places);
  for (let from = 0; from < source.length; from += STEP_WORDS) {
    if (from > 0) yield;
    scatter(source.subarray(from, from + STEP_WORDS), byte, places, target);
  }
  return places;
}

function bucketOf(pairs: Uint32Array, at: number, byte: number): number {
  return (pairs[at + (byte >> 2)]! >>> (24 - 8 * (byte & 3))) & (BUCKETS - 1);
}

function countWords(pairs: Uint32Array, byte: number, sizes: Uint32Array): void {
  for (let at = 0; at < pairs.length; at += PAIR_WORDS)
    sizes[bucketOf(pairs, at, byte)]! += PAIR_WORDS;
}

function sizesToStarts(places: Uint32Array): void {
  for (let bucket = 0, start = 0; bucket < BUCKETS; bucket++) {
    const size = places[bucket]!;
    places[bucket] = start;
    start += size;
  }
}

function scatter(pairs: Uint32Array, byte: number, places: Uint32Array, target: Uint32Array): void {
  for (let at = 0; at < pairs.length; at += PAIR_WORDS) {
    const bucket = bucketOf(pairs, at, byte);
    const to = places[bucket]!;
    places[bucket] = to + PAIR_WORDS;
    target[to] = pairs[at]!;
    target[to + 1] = pairs[at + 1]!;
    target[to + 2] = pairs[at + 2]!;
  }
}
