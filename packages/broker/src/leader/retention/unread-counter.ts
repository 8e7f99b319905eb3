import { Slicer, type Steps, type SchedulingClock } from '@raftmq/base';
import { type CountUnread } from '../../state/commands/unread.js';
import { type LiteTopicRow } from '../../state/lite/lite-rows.js';
import { type Tables, type TopicRow } from '../../state/tables/tables.js';
import { type ReadableQueues } from '../../state/trimmed-queues.js';
import { countLiteMessages, liteOffsets } from '../lite/lite-counts.js';
import { getOrInsert } from '../common/maps.js';

interface UnreadCounterOptions {
  readonly tables: Tables;
  readonly consumeQueues: ReadableQueues;
  readonly clock: SchedulingClock;
}

/** Has the state machine count the unread messages that a trim deletes, in the entry of that trim (ADR 0050). */
export class UnreadCounter {
  readonly #options: UnreadCounterOptions;

  constructor(options: UnreadCounterOptions) {
    this.#options = options;
  }

  /** The commands that count the messages below these offsets, by queue id, before their deletion. */
  async commandsFor(topic: TopicRow, offsets: readonly number[]): Promise<CountUnread[]> {
    const command = this.#command(topic, offsets);
    if (command === null) return [];
    if (topic.config.type !== 'LITE') return [command];
    const steps = this.#liteCounts(topic, offsets);
    return [{ ...command, liteCounts: await new Slicer(this.#options.clock).run(steps) }];
  }

  #command(topic: TopicRow, offsets: readonly number[]): CountUnread | null {
    const { deletedUnread } = this.#options.tables;
    const places = offsets
      .map((offset, queueId) => ({ queueId, offset }))
      .filter(({ queueId, offset }) => offset > deletedUnread.countedEnd(topic, queueId));
    if (places.length === 0) return null;
    const { config, epoch: topicEpoch } = topic;
    return { kind: 'count-unread', topic: config.name, topicEpoch, places, liteCounts: [] };
  }

  *#liteCounts(topic: TopicRow, endOffsets: readonly number[]): Steps<CountUnread['liteCounts']> {
    const { tables, consumeQueues } = this.#options;
    const { name } = topic.config;
    const readers = tables.readersOf(name);
    const fromOffsets = endOffsets.map((_, id) =>
      Math.max(topic.queues[id]?.startOffset ?? 0, tables.deletedUnread.countedEnd(topic, id)),
    );
    const starts = new Map<string, [LiteTopicRow, number][]>();
    for (const lite of tables.lite.topicsOf(name)) {
      yield;
      const fromOffset = Math.max(lite.firstOffset, fromOffsets[lite.queueId] ?? 0);
      const endOffset = Math.min(lite.endOffset, endOffsets[lite.queueId] ?? 0);
      if (fromOffset >= endOffset) continue;
      for (const [group, offset] of liteOffsets(lite, readers)) {
        if (offset >= endOffset) continue;
        getOrInsert(starts, group, () => []).push([lite, Math.max(offset, fromOffset)]);
      }
    }
    const counts = [];
    for (const [group, own] of starts) {
      const found = yield* countLiteMessages(consumeQueues, own, endOffsets);
      counts.push({ group, count: found.reduce((total, { messages }) => total + messages, 0) });
    }
    return counts;
  }
}
