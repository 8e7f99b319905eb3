import { type Slicer } from '@raftmq/base';
import { type TierBytes } from '../../../leader/retention/tier-bytes.js';
import { TopicSizes } from '../../../leader/retention/topic-sizes.js';
import { type TopicRow } from '../../../state/tables/tables.js';
import { type ReadableQueues } from '../../../state/trimmed-queues.js';
import { nullIfUnavailable } from '../../../state/combined-log.js';

/** The time that one list may spend on topics without a size, and on topics that changed. */
const FIRST_BUDGET_MS = 500;
const REFRESH_BUDGET_MS = 10;
/** A topic with more messages is measured at most once per `REFRESH_INTERVAL_MS`. */
const SMALL_MESSAGES = 4_096;
const REFRESH_INTERVAL_MS = 60_000;

interface TopicSize {
  readonly messages: number;
  /** -1 = not measured yet, or an archive file is unavailable. */
  readonly sizeBytes: number;
  readonly sizeEstimated: boolean;
}

interface Measurement extends TopicSize {
  /** The total of the end offsets, which tells whether messages arrived since. */
  readonly written: number;
  readonly atMs: number;
}

/** What one list has left for measuring. */
export class SizeBudget {
  firstMs = FIRST_BUDGET_MS;
  refreshMs = REFRESH_BUDGET_MS;
}

/**
 * The sizes of topics for lists. Measuring reads the ConsumeQueue files, so a topic that did not
 * change is not measured again, and beyond the budget its last average message size is used.
 */
export class TopicSizeCache {
  readonly #sizes: TopicSizes;
  readonly #tiers: Pick<TierBytes, 'archivedSizeOf'>;
  readonly #measured = new WeakMap<TopicRow, Measurement>();

  constructor(queues: ReadableQueues, tiers: Pick<TierBytes, 'archivedSizeOf'>) {
    this.#tiers = tiers;
    this.#sizes = new TopicSizes(queues);
  }

  async of(topic: TopicRow, budget: SizeBudget, slicer: Slicer): Promise<TopicSize> {
    let messages = 0;
    let written = 0;
    if (topic.queues.length > 0) {
      for (const [queueId, start] of this.#sizes.starts(topic).entries()) {
        const end = topic.queues[queueId]?.endOffset ?? start;
        messages += end - start;
        written += end;
      }
    }
    if (messages === 0) return { messages, sizeBytes: 0, sizeEstimated: false };
    const last = this.#measured.get(topic);
    if (last?.written === written && last.messages === messages) return last;
    const atMs = performance.now();
    if (last === undefined) {
      if (budget.firstMs <= 0) return { messages, sizeBytes: -1, sizeEstimated: true };
    } else if (
      budget.refreshMs <= 0 ||
      (last.messages > SMALL_MESSAGES && atMs < last.atMs + REFRESH_INTERVAL_MS)
    ) {
      const sizeBytes = Math.round((last.sizeBytes / last.messages) * messages);
      return { messages, sizeBytes, sizeEstimated: true };
    }
    const estimate = await this.#estimate(topic, slicer).catch(nullIfUnavailable);
    if (estimate === null) return { messages, sizeBytes: -1, sizeEstimated: true };
    const size = { ...estimate, messages, written, atMs };
    this.#measured.set(topic, size);
    budget[last === undefined ? 'firstMs' : 'refreshMs'] -= performance.now() - atMs;
    return size;
  }

  async #estimate(topic: TopicRow, slicer: Slicer): Promise<Omit<TopicSize, 'messages'>> {
    const sizeBytes = await this.#tiers.archivedSizeOf(topic);
    if (sizeBytes !== null) return { sizeBytes, sizeEstimated: true };
    return slicer.run(this.#sizes.estimate(topic));
  }
}
