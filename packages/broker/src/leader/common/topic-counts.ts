import { Histogram } from '@raftmq/base';

/** The limit on the series of one metric. */
export const SERIES_MAX = 20_000;
/** A histogram takes about ten series. */
const HISTOGRAMS_MAX = SERIES_MAX / 10;
/** RocketMQ's buckets for the time until a delayed message is due, or a transaction is committed. */
export const DELAY_BOUNDS_SECONDS = [60, 600, 3_600, 43_200, 86_400, 259_200];
export const COMMIT_BOUNDS_SECONDS = [5, 60, 600, 3_600, 43_200, 86_400];

export interface TopicCount {
  readonly topic: string;
  /** A consumer group, a message type, or ''. */
  readonly label: string;
  messages: number;
  sizeBytes: number;
  /** Null without bounds, and beyond the limit. */
  readonly values: Histogram | null;
}

/** Counts messages by topic and one more label. Beyond the limit, both are ''. */
export class TopicCounts {
  total = 0;
  readonly #topics = new Map<string, Map<string, TopicCount>>();
  readonly #bounds: readonly number[] | undefined;
  #size = 0;

  /** @param bounds the buckets of a histogram for each count */
  constructor(bounds?: readonly number[]) {
    this.#bounds = bounds;
  }

  /** @returns the histogram of the count */
  add(topic: string, label: string, messages: number, sizeBytes = 0): Histogram | null {
    if (messages === 0) return null;
    const count =
      this.#topics.get(topic)?.get(label) ??
      (this.#size < SERIES_MAX ? this.#open(topic, label) : this.#open('', ''));
    count.messages += messages;
    count.sizeBytes += sizeBytes;
    this.total += messages;
    return count.values;
  }

  /** Drops the counts of what was deleted, and returns the others. */
  keep(exists: (count: TopicCount) => boolean): TopicCount[] {
    const kept: TopicCount[] = [];
    for (const [topic, labels] of this.#topics) {
      for (const count of labels.values()) {
        if (topic === '' || exists(count)) kept.push(count);
        else labels.delete(count.label);
      }
      if (labels.size === 0) this.#topics.delete(topic);
    }
    this.#size = kept.length;
    return kept;
  }

  #open(topic: string, label: string): TopicCount {
    if (!this.#topics.has(topic)) this.#topics.set(topic, new Map());
    const labels = this.#topics.get(topic)!;
    if (!labels.has(label)) {
      const values =
        this.#bounds && this.#size < HISTOGRAMS_MAX ? new Histogram(this.#bounds) : null;
      labels.set(label, { topic, label, messages: 0, sizeBytes: 0, values });
      this.#size++;
    }
    return labels.get(label)!;
  }
}
