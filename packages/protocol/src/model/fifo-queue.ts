import { assert } from '@raftmq/base';

/** Java's String.hashCode: over UTF-16 units, a signed 32-bit number. Tags are indexed by it. */
export function javaStringHashCode(text: string): number {
  let hash = 0;
  for (let i = 0; i < text.length; i++) hash = (Math.imul(hash, 31) + text.charCodeAt(i)) | 0;
  return hash;
}

const LCG_MULTIPLIER = 2862933555777941757n;
const TWO_31 = 0x8000_0000;

/**
 * Jump consistent hash of a 64-bit key over `buckets` buckets: growing from n to n + 1 buckets moves 1/(n+1) of the keys.
 *
 * @param key taken modulo 2^64
 * @param buckets at least 1 (asserted)
 * @returns a bucket from 0 to buckets - 1
 * Source: Lamping and Veach, "A Fast, Minimal Memory, Consistent Hash Algorithm"; same numbers as Guava's consistentHash.
 */
export function jumpConsistentHash(key: bigint, buckets: number): number {
  assert(Number.isInteger(buckets), 'the number of buckets is an integer');
  assert(buckets >= 1, 'there is at least one bucket');
  let state = BigInt.asUintN(64, key);
  let candidate = 0;
  for (;;) {
    state = BigInt.asUintN(64, state * LCG_MULTIPLIER + 1n);
    const next = Math.floor((candidate + 1) / ((Number(state >> 33n) + 1) / TWO_31));
    if (next < 0 || next >= buckets) return candidate;
    candidate = next;
  }
}

/**
 * The queue of a FIFO message group. It is the same on every broker and for every producer, as long
 * as the number of queues does not change.
 *
 * @param messageGroup not empty
 * @param queueCount the number of writable queues of the topic, at least 1
 * @returns an index into the writable queues, in ascending order of their ids
 */
export function fifoQueueId(messageGroup: string, queueCount: number): number {
  if (queueCount === 1) return 0;
  return jumpConsistentHash(BigInt(javaStringHashCode(messageGroup)), queueCount);
}

/** Spreads the bits of a 32-bit number. Source: MurmurHash3's finalizer. */
function mix(value: number): number {
  value = Math.imul(value ^ (value >>> 16), 0x85ebca6b);
  value = Math.imul(value ^ (value >>> 13), 0xc2b2ae35);
  return (value ^ (value >>> 16)) >>> 0;
}

/**
 * The broker group that owns a message group. The order of `brokerGroups` does not matter. An added
 * broker group takes over its part, and nothing moves between the others.
 * Source: rendezvous hashing (Thaler and Ravishankar, "A Name-Based Mapping Scheme for
 * Rendezvous").
 *
 * @param brokerGroups names, at least one
 */
export function fifoBrokerGroup(messageGroup: string, brokerGroups: readonly string[]): string {
  let owner = brokerGroups[0]!;
  if (brokerGroups.length === 1) return owner;
  const hash = javaStringHashCode(messageGroup);
  let highest = -1;
  for (const name of brokerGroups) {
    const weight = mix(hash ^ mix(javaStringHashCode(name)));
    if (weight < highest || (weight === highest && name > owner)) continue;
    owner = name;
    highest = weight;
  }
  return owner;
}
