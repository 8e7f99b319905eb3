import { type GroupMs } from '@raftmq/base';
import { type TopicRow } from '../../../state/tables/tables.js';

/** See `GroupSummary.recent_dead_letters`. */
export const RECENT_DEAD_LETTERS_MS = 600_000;

/** Resolves to null if the message is deleted or unavailable. */
type StoredAtMs = (topic: string, offset: number) => Promise<GroupMs | null>;

/**
 * Finds the recent part of a dead-letter queue from the store times, so the result is the same for
 * both protocols and after a leader change. A queue without new dead letters is not read again.
 */
export class RecentDeadLetters {
  readonly #storedAtMs: StoredAtMs;
  /** The last result, with the store time at that offset; -Infinity at the end of the queue. */
  readonly #starts = new WeakMap<TopicRow, { readonly offset: number; readonly atMs: GroupMs }>();

  constructor(storedAtMs: StoredAtMs) {
    this.#storedAtMs = storedAtMs;
  }

  /** The first offset in the range that is recent; `endOffset` if there is none. */
  async startOf(
    topic: TopicRow,
    fromOffset: number,
    endOffset: number,
    nowMs: GroupMs,
  ): Promise<number> {
    const fromMs = nowMs - RECENT_DEAD_LETTERS_MS;
    const last = this.#starts.get(topic);
    let low = Math.min(Math.max(fromOffset, last?.offset ?? 0), endOffset);
    if (last !== undefined && last.atMs >= fromMs) return low;
    let high = { offset: endOffset, atMs: -Infinity };
    // Usually even the newest one is old, so the search begins there.
    for (
      let offset = endOffset - 1;
      low < high.offset;
      offset = Math.floor((low + high.offset) / 2)
    ) {
      const atMs = (await this.#storedAtMs(topic.config.name, offset)) ?? -Infinity;
      if (atMs < fromMs) low = offset + 1;
      else high = { offset, atMs };
    }
    this.#starts.set(topic, high);
    return low;
  }
}
