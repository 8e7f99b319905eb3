import { type Steps } from '@raftmq/base';
import { type CommitLogReader, type ConsumeQueueStore } from '@raftmq/broker-store';
import { passesFilter, type MessageFilter } from '@raftmq/protocol';

export interface FilteredBacklogSource {
  readonly consumeQueues: Pick<ConsumeQueueStore, 'read' | 'countTags'>;
  readonly log: Pick<CommitLogReader, 'cachedRecord'>;
}

/** Messages of one queue that a group has not been given yet. */
export interface QueueRun {
  readonly topic: string;
  /** Tells the topic from an earlier one of the same name. */
  readonly topicEpoch: number;
  readonly queueId: number;
  readonly fromOffset: number;
  readonly endOffset: number;
}

/** How many messages of a run pass a filter. */
export interface Matches {
  readonly messages: number;
  /** Some were looked at, and the rest taken to be like them. */
  readonly isEstimate: boolean;
}

/** Messages of a block: a block is counted once for each filter. */
const BLOCK = 1_024;
/** Blocks, or records, that one queue is given at least. */
const LOOKS_MIN = 16;
/** Looks between two steps. */
const STEP = 8;
/** Records that a filter on properties looks at in one queue. */
const RECORDS_MAX = 256;
/** About what the counts of all blocks may take; then all are forgotten. */
const KEPT_BYTES_MAX = 16 * 1024 * 1024;
const BLOCK_KEPT_BYTES = 40;

/** What one answer may cost: blocks of the queue index, or records, 10 to 20 µs each. */
export class Looks {
  #left = 4_096;

  /** How many of the looks that a queue would need it gets: queues behind it have to have some, too. */
  share(wanted: number): number {
    const given = Math.min(wanted, Math.max(LOOKS_MIN, Math.ceil(this.#left / 4)));
    this.#left = Math.max(0, this.#left - given);
    return given;
  }
}

/** What is known of one queue under one filter. */
class Known {
  /** Matches by number of the block; only of blocks that lay in a run as a whole. */
  readonly blocks = new Map<number, number>();
  fromOffset = 0;
  endOffset = 0;
  last: Matches = { messages: 0, isEstimate: false };
}

/**
 * Counts messages that pass a filter, for the lag of consumer groups. Tags are counted in the queue index, exactly: what
 * was counted is remembered by blocks, so that an answer costs what is new since the last one. Where more is new than one
 * answer may cost, evenly spaced blocks stand for the others, and the answers after it count on. A filter on properties
 * has to see the messages themselves: some of those that are still in memory stand for all.
 */
export class FilteredBacklog {
  readonly #source: FilteredBacklogSource;
  /** By filter, then by topic and queue: the key of a filter may be long. */
  #known = new Map<string, Map<string, Known>>();
  #keptBytes = 0;

  constructor(source: FilteredBacklogSource) {
    this.#source = source;
  }

  /** @param filters at least one; a message counts when one of them lets it pass */
  *count(run: QueueRun, filters: readonly MessageFilter[], looks: Looks): Steps<Matches> {
    const known = this.#knownOf(run, filters);
    const { fromOffset, endOffset } = run;
    const hashes = tagHashesOf(filters);
    const isSame = fromOffset === known.fromOffset && endOffset === known.endOffset;
    // An estimate by tags gets better with each look.
    if (isSame && (hashes === null || !known.last.isEstimate)) return known.last;
    const found =
      hashes === null
        ? yield* this.#sample(run, filters, looks)
        : yield* this.#countTags(run, hashes, known.blocks, looks);
    known.fromOffset = fromOffset;
    known.endOffset = endOffset;
    known.last = found;
    // The ends of the run were counted, if nothing else.
    yield;
    return found;
  }

  *#countTags(
    run: QueueRun,
    hashes: ReadonlySet<number>,
    blocks: Map<number, number>,
    looks: Looks,
  ): Steps<Matches> {
    const { topic, queueId, fromOffset, endOffset } = run;
    const count = (from: number, end: number): number =>
      this.#source.consumeQueues.countTags(topic, queueId, from, end, hashes);
    const firstBlock = Math.ceil(fromOffset / BLOCK);
    const endBlock = Math.floor(endOffset / BLOCK);
    if (endBlock <= firstBlock) {
      return { messages: count(fromOffset, endOffset), isEstimate: false };
    }
    let messages = count(fromOffset, firstBlock * BLOCK) + count(endBlock * BLOCK, endOffset);
    const missing: number[] = [];
    for (let block = firstBlock; block < endBlock; block++) {
      const known = blocks.get(block);
      if (known === undefined) missing.push(block);
      else messages += known;
    }
    const looked = looks.share(missing.length);
    let found = 0;
    for (let i = 0; i < looked; i++) {
      const block = missing[spaced(i, looked, missing.length)]!;
      const tagged = count(block * BLOCK, (block + 1) * BLOCK);
      blocks.set(block, tagged);
      this.#keptBytes += BLOCK_KEPT_BYTES;
      found += tagged;
      if (i % STEP === STEP - 1) yield;
    }
    if (looked === missing.length) return { messages: messages + found, isEstimate: false };
    const estimate = Math.round((found / looked) * missing.length);
    return { messages: messages + estimate, isEstimate: true };
  }

  /** The newest messages are in memory: evenly spaced ones of them are asked, nothing is read from disk. */
  *#sample(run: QueueRun, filters: readonly MessageFilter[], looks: Looks): Steps<Matches> {
    const { fromOffset, endOffset } = run;
    const all = endOffset - fromOffset;
    let first = fromOffset;
    for (let high = endOffset; first < high;) {
      const middle = first + Math.floor((high - first) / 2);
      if (this.#recordAt(run, middle) === null) first = middle + 1;
      else high = middle;
    }
    const atHand = endOffset - first;
    const looked = looks.share(Math.min(atHand, RECORDS_MAX));
    let seen = 0;
    let found = 0;
    for (let i = 0; i < looked; i++) {
      const record = this.#recordAt(run, first + spaced(i, looked, atHand));
      if (record !== null) seen++;
      if (record !== null && filters.some((filter) => passesFilter(filter, record))) found++;
      if (i % STEP === STEP - 1) yield;
    }
    if (seen === 0) return { messages: all, isEstimate: all > 0 };
    return { messages: Math.round((found / seen) * all), isEstimate: seen < all };
  }

  #recordAt({ topic, queueId }: QueueRun, offset: number): Buffer | null {
    const slice = this.#source.consumeQueues.read(topic, queueId, offset, 1);
    if (slice.count === 0 || slice.fromOffset !== offset) return null;
    return this.#source.log.cachedRecord(slice.positions[0]!, slice.sizesBytes[0]!);
  }

  #knownOf(run: QueueRun, filters: readonly MessageFilter[]): Known {
    if (this.#keptBytes > KEPT_BYTES_MAX) {
      this.#known = new Map();
      this.#keptBytes = 0;
    }
    const filter = filters.map(({ key }) => key).join('\n');
    let queues = this.#known.get(filter);
    if (queues === undefined) {
      this.#known.set(filter, (queues = new Map<string, Known>()));
      this.#keptBytes += 2 * filter.length;
    }
    const queue = `${run.topic}/${run.topicEpoch}/${run.queueId}`;
    let known = queues.get(queue);
    if (known === undefined) {
      queues.set(queue, (known = new Known()));
      this.#keptBytes += 2 * queue.length + 8 * BLOCK_KEPT_BYTES;
    }
    return known;
  }
}

/** Hashes of all tags that one of the filters lets pass; null when one asks for more than tags. */
/** The tags that one of the filters wants; null = one asks for more than that. */
export function tagHashesOf(filters: readonly MessageFilter[]): ReadonlySet<number> | null {
  const hashes = new Set<number>();
  for (const { tagHashes } of filters) {
    if (tagHashes === null) return null;
    for (const hash of tagHashes) hashes.add(hash);
  }
  return hashes;
}

/** Place `i` of `count` that are spread evenly over `size`. */
function spaced(i: number, count: number, size: number): number {
  return Math.floor(((i + 0.5) * size) / count);
}
