import { UserShares, type ShareUser } from '@raftmq/base';

/** Call it once, when the proposal has ended. */
export type SettleCharge = (isStored: boolean) => void;

interface Bucket {
  readonly held: Map<string, number>;
  inFlight: number;
}

/**
 * Shares of a replicated table that has too many rows to remember the owner of each. The rows are
 * divided into buckets. In each bucket, a user holds what it has added, but never more than the
 * bucket still has. That is exact for a bucket of one user, and otherwise an upper bound.
 */
export class BucketShares<Key> {
  readonly userShares: UserShares;
  readonly #sizeOf: (key: Key) => number;
  #buckets = new Map<Key, Bucket>();
  #inFlight = 0;

  /** @param sizeOf the number of stored rows in a bucket */
  constructor(
    table: UserShares['table'] & { readonly used: () => number },
    sizeOf: (key: Key) => number,
  ) {
    this.userShares = new UserShares({ ...table, used: () => table.used() + this.#inFlight });
    this.#sizeOf = sizeOf;
  }

  has(key: Key): boolean {
    return this.#buckets.has(key);
  }

  /** Counts rows that are about to be proposed. Check the share first. */
  charge(user: ShareUser, key: Key, count: number): SettleCharge {
    if (user === null || count <= 0) return () => undefined;
    const buckets = this.#buckets;
    const bucket = buckets.get(key) ?? { held: new Map<string, number>(), inFlight: 0 };
    buckets.set(key, bucket);
    bucket.inFlight += count;
    this.#inFlight += count;
    this.#add(bucket, user, count);
    return (isStored) => {
      if (buckets !== this.#buckets) return;
      bucket.inFlight -= count;
      this.#inFlight -= count;
      if (!isStored) this.#add(bucket, user, -count);
      this.shrunk(key);
    };
  }

  /** Call it after rows of a bucket were removed. */
  shrunk(key: Key): void {
    const bucket = this.#buckets.get(key);
    if (bucket === undefined) return;
    const size = this.#sizeOf(key) + bucket.inFlight;
    for (const [user, held] of bucket.held) if (held > size) this.#add(bucket, user, size - held);
    if (bucket.held.size === 0 && bucket.inFlight === 0) this.#buckets.delete(key);
  }

  /** Forgets all users, when leadership ends. */
  clear(): void {
    this.#buckets = new Map();
    this.#inFlight = 0;
    this.userShares.clear();
  }

  #add({ held }: Bucket, user: string, count: number): void {
    const before = held.get(user) ?? 0;
    const after = Math.max(0, before + count);
    if (after === 0) held.delete(user);
    else held.set(user, after);
    this.userShares.add(user, after - before);
  }
}

/** Runs `propose`, and settles the charges with its outcome. */
export async function whileCharged<T>(
  charges: readonly SettleCharge[],
  propose: () => Promise<T>,
): Promise<T> {
  let isStored = false;
  try {
    const result = await propose();
    isStored = true;
    return result;
  } finally {
    for (const settle of charges) settle(isStored);
  }
}
