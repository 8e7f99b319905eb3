import { hash } from 'node:crypto';
import { crc32 } from 'node:zlib';
import { type Steps } from '@raftmq/base';
import { encodeNow } from './deliveries/group-deliveries.js';
import { type Tables } from './tables/tables.js';

/**
 * The state digest: a hash of all rows as of one entry. Replicas at the same applied index must
 * have the same digest, so a difference reveals divergence.
 */
export interface StateDigest {
  readonly appliedIndex: number;
  /** Lower-case hex. */
  readonly hex: string;
}

const HASH_SIZE_BYTES = 32;
/** A map rehashes all its keys at once when it grows, so the hashes are kept in many maps. */
const SHARDS = 64;

/**
 * Computes the state digest. Hashes every row with SHA-256 and adds the hashes bytewise, so the
 * order of the rows does not matter. Entries may be applied between the steps: the rows they change
 * are hashed again at the end, all as of one entry.
 */
export function* digestSteps(tables: Tables, appliedIndex: () => number): Steps<StateDigest> {
  const changes = tables.watch();
  const shards = Array.from({ length: SHARDS }, () => new Map<string, string>());
  const shardOf = (key: string): Map<string, string> => shards[crc32(key) % SHARDS]!;
  try {
    for (const row of tables.rows()) {
      shardOf(row.key).set(row.key, yield* hashOf(row.key, encodeNow(row)));
      yield;
    }
  } finally {
    tables.unwatch(changes);
  }
  const index = appliedIndex();
  const again = [...changes].map(([key, row]) => [key, row && encodeNow(row)] as const);
  for (const [key, steps] of again) {
    if (steps === null) shardOf(key).delete(key);
    else shardOf(key).set(key, yield* hashOf(key, steps));
    yield;
  }
  return { appliedIndex: index, hex: yield* sumOf(shards) };
}

function* hashOf(key: string, steps: Steps<Buffer>): Steps<string> {
  return hash('sha256', Buffer.concat([Buffer.from(`${key}\0`), yield* steps]), 'binary');
}

function* sumOf(shards: readonly ReadonlyMap<string, string>[]): Steps<string> {
  const sum = Buffer.alloc(HASH_SIZE_BYTES);
  for (const shard of shards) {
    for (const each of shard.values()) {
      for (let i = 0; i < HASH_SIZE_BYTES; i++) sum[i] = sum[i]! + each.charCodeAt(i);
      yield;
    }
  }
  return sum.toString('hex');
}
