import { createPrng } from '@raftmq/base';
import { type QueueSlice } from '@raftmq/broker-store';

/** The ConsumeQueue entries per block. Blocks are aligned to multiples of this number. */
export const BLOCK_ENTRIES = 1_024;
/** 32 MiB of hashes. */
const BLOCKS_MAX = 8_192;

/** One queue of a topic of type LITE. */
interface ParentQueue {
  readonly topic: string;
  readonly queueId: number;
}

/** The lite topic hashes of the entries that a block had when it was read. */
interface HashBlock {
  readonly key: string;
  readonly fromOffset: number;
  readonly hashes: Int32Array;
}

/**
 * Caches the hashes in the ConsumeQueues of LITE topics, so that all lite topics of a queue share
 * one read of it. An entry never changes while its topic exists, but it may have expired.
 *
 * A full cache evicts a random block. Readers scan the same range repeatedly, so evicting the
 * least recently used block would miss every time once that range exceeds the cache.
 */
export class LiteHashCache {
  readonly #blocksMax: number;
  readonly #random = createPrng(1);
  /** Indexes into `#blocks`, by key. */
  readonly #slots = new Map<string, number>();
  #blocks: HashBlock[] = [];

  constructor(blocksMax = BLOCKS_MAX) {
    this.#blocksMax = blocksMax;
  }

  /** The number of cached blocks. */
  get size(): number {
    return this.#blocks.length;
  }

  /** Returns the block that has the hash at `offset`, or null. */
  get(queue: ParentQueue, offset: number): HashBlock | null {
    const slot = this.#slots.get(keyOf(queue, offset));
    if (slot === undefined) return null;
    const block = this.#blocks[slot]!;
    const at = offset - block.fromOffset;
    return at >= 0 && at < block.hashes.length ? block : null;
  }

  /** Adds or replaces a block. The entries must not cross a block boundary. */
  put(queue: ParentQueue, { fromOffset, tagHashes }: QueueSlice): HashBlock {
    const key = keyOf(queue, fromOffset);
    let slot = this.#slots.get(key) ?? this.#blocks.length;
    if (slot === this.#blocksMax) {
      slot = this.#random.integer(0, slot - 1);
      this.#slots.delete(this.#blocks[slot]!.key);
    }
    this.#slots.set(key, slot);
    return (this.#blocks[slot] = { key, fromOffset, hashes: new Int32Array(tagHashes) });
  }

  /** Drops the blocks of a deleted topic, because a recreated topic reuses its offsets. */
  dropTopic(topic: string): void {
    const prefix = `${topic}/`;
    const kept = this.#blocks.filter(({ key }) => !key.startsWith(prefix));
    if (kept.length === this.size) return;
    this.clear();
    for (const block of kept) this.#slots.set(block.key, this.#blocks.push(block) - 1);
  }

  clear(): void {
    this.#slots.clear();
    this.#blocks = [];
  }
}

function keyOf({ topic, queueId }: ParentQueue, offset: number): string {
  return `${topic}/${queueId}/${Math.floor(offset / BLOCK_ENTRIES)}`;
}
