import { type Steps } from '@raftmq/base';
import { type CommitLogReader, type ConsumeQueueStore } from '@raftmq/broker-store';
import { askInSteps, passesFilter, type MessageFilter, type Question } from '@raftmq/protocol';
import { isArchiveUnavailable } from '../../state/combined-log.js';
import { firstWhere } from '../../state/search.js';

export interface FilteredBacklogSource {
  readonly consumeQueues: Pick<ConsumeQueueStore, 'read' | 'countTags'>;
  readonly log: Pick<CommitLogReader, 'cachedRecord'>;
}

/** Messages of one queue that a group has not been given yet. */
export interface QueueRun {
  readonly topic: string;
  /** Distinguishes the topic from a deleted one with the same name. */
  readonly topicEpoch: number;
  readonly queueId: number;
  readonly fromOffset: number;
  readonly endOffset: number;
}

/** How many messages of a run pass a filter. */
export interface Matches {
  readonly messages: number;
  /** The count is extrapolated from a sample. */
  readonly isEstimate: boolean;
}

/** Messages of a block: a block is counted once for each filter. */
const BLOCK = 1_024;
/** The minimum number of blocks or records examined per queue. */
const SAMPLES_MIN = 16;
/** Records that a filter on properties looks at in one queue. */
const RECORDS_MAX = 256;
/** The approximate size limit of the cached block counts; beyond it the cache is cleared. */
const KEPT_BYTES_MAX = 16 * 1024 * 1024;
const BLOCK_KEPT_BYTES = 40;

/** The read budget of one query: ConsumeQueue blocks or records, 10 to 20 µs each. */
export class ReadBudget {
  #left = 4_096;

  /** Grants a queue part of the budget, leaving some for the following queues. */
  grant(wanted: number): number {
    const given = Math.min(wanted, Math.max(SAMPLES_MIN, Math.ceil(this.#left / 4)));
    this.#left = Math.max(0, this.#left - given);
    return given;
  }
}

/** The cached counts of one queue for one filter. */
class CachedCounts {
  /** Matches by block number, only for blocks that were counted completely. */
  readonly blocks = new Map<number, number>();
  fromOffset = 0;
  endOffset = 0;
  last: Matches = { messages: 0, isEstimate: false };
}

/**
 * Counts the messages that match a filter, for consumer lag. Tags are counted exactly from the
 * ConsumeQueue and cached per block, so a query pays only for new messages. Beyond the budget it
 * samples evenly spaced blocks, and later queries fill in the rest. SQL filters need the messages
 * themselves and are estimated from a sample of those in memory.
 */
export class FilteredBacklog {
  readonly #source: FilteredBacklogSource;
  /** By filter, then by topic and queue: the key of a filter may be long. */
  #known = new Map<string, Map<string, CachedCounts>>();
  #keptBytes = 0;

  constructor(source: FilteredBacklogSource) {
    this.#source = source;
  }

  /** @param filters at least one; a message counts when one of them lets it pass */
  *count(run: QueueRun, filters: readonly MessageFilter[], budget: ReadBudget): Steps<Matches> {
    const known = this.#knownOf(run, filters);
    const { fromOffset, endOffset } = run;
    const hashes = tagHashesOf(filters);
    const isSame = fromOffset === known.fromOffset && endOffset === known.endOffset;
    // An estimate by tags improves with each query.
    if (isSame && (hashes === null || !known.last.isEstimate)) return known.last;
    let found: Matches;
    try {
      found =
        hashes === null
          ? yield* this.#sample(run, filters, budget)
          : yield* this.#countTags(run, hashes, known.blocks, budget);
    } catch (error) {
      if (!isArchiveUnavailable(error)) throw error;
      found = { messages: endOffset - fromOffset, isEstimate: true };
    }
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
    budget: ReadBudget,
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
    const sampled = budget.grant(missing.length);
    let found = 0;
    for (let i = 0; i < sampled; i++) {
      const block = missing[sampleIndex(i, sampled, missing.length)]!;
      const tagged = count(block * BLOCK, (block + 1) * BLOCK);
      blocks.set(block, tagged);
      this.#keptBytes += BLOCK_KEPT_BYTES;
      found += tagged;
      yield;
    }
    if (sampled === missing.length) return { messages: messages + found, isEstimate: false };
    const estimate = Math.round((found / sampled) * missing.length);
    return { messages: messages + estimate, isEstimate: true };
  }

  /** Samples evenly among the newest messages, which are in memory; never reads from disk. */
  *#sample(run: QueueRun, filters: readonly MessageFilter[], budget: ReadBudget): Steps<Matches> {
    const { fromOffset, endOffset } = run;
    const all = endOffset - fromOffset;
    const first = firstWhere(fromOffset, endOffset, (at) => this.#recordAt(run, at) !== null);
    const available = endOffset - first;
    const sampled = budget.grant(Math.min(available, RECORDS_MAX));
    const passes: Question<boolean> = (record, evaluation) =>
      filters.some((filter) => passesFilter(filter, record, evaluation));
    let seen = 0;
    let found = 0;
    for (let i = 0; i < sampled; i++) {
      const record = this.#recordAt(run, first + sampleIndex(i, sampled, available));
      if (record !== null) seen++;
      if (record !== null && (yield* askInSteps(record, passes))) found++;
      yield;
    }
    if (seen === 0) return { messages: all, isEstimate: all > 0 };
    return { messages: Math.round((found / seen) * all), isEstimate: seen < all };
  }

  #recordAt({ topic, queueId }: QueueRun, offset: number): Buffer | null {
    const slice = this.#source.consumeQueues.read(topic, queueId, offset, 1);
    if (slice.count === 0 || slice.fromOffset !== offset) return null;
    return this.#source.log.cachedRecord(slice.positions[0]!, slice.sizesBytes[0]!);
  }

  #knownOf(run: QueueRun, filters: readonly MessageFilter[]): CachedCounts {
    if (this.#keptBytes > KEPT_BYTES_MAX) {
      this.#known = new Map();
      this.#keptBytes = 0;
    }
    const filter = filters.map(({ key }) => key).join('\n');
    let queues = this.#known.get(filter);
    if (queues === undefined) {
      this.#known.set(filter, (queues = new Map<string, CachedCounts>()));
      this.#keptBytes += 2 * filter.length;
    }
    const queue = `${run.topic}/${run.topicEpoch}/${run.queueId}`;
    let known = queues.get(queue);
    if (known === undefined) {
      queues.set(queue, (known = new CachedCounts()));
      this.#keptBytes += 2 * queue.length + 8 * BLOCK_KEPT_BYTES;
    }
    return known;
  }
}

/** The hashes of all tags that any filter accepts; null if a filter is not a tag list. */
export function tagHashesOf(filters: readonly MessageFilter[]): ReadonlySet<number> | null {
  const hashes = new Set<number>();
  for (const { tagHashes, sql } of filters) {
    if (tagHashes === null || sql !== null) return null;
    for (const hash of tagHashes) hashes.add(hash);
  }
  return hashes;
}

/** The index of sample `i` of `count` that are spread evenly over `size`. */
function sampleIndex(i: number, count: number, size: number): number {
  return Math.floor(((i + 0.5) * size) / count);
}
