import { type GroupMs } from '@raftmq/base';
import { BinaryWriter, openRow, ROWS, rowVersion } from '@raftmq/broker-store/schema';
import { type RowTracker } from './metadata-table.js';
import { type Row, type TopicRow } from './table-rows.js';

/** The messages of a topic that retention deleted before a consumer group acknowledged them. */
export interface DeletedUnread {
  readonly topic: string;
  readonly count: number;
  /** When the last of them were counted. */
  readonly lastAtMs: GroupMs;
}

/** The counts of one consumer group. */
class CountsRow implements Row {
  readonly key: string;
  changed = false;
  readonly topics = new Map<string, DeletedUnread>();

  constructor(group: string) {
    this.key = ROWS.key('unread', group);
  }

  sorted(): DeletedUnread[] {
    return [...this.topics.keys()].sort().map((topic) => this.topics.get(topic)!);
  }

  encode(): Buffer {
    const writer = new BinaryWriter();
    writer.byte(rowVersion);
    for (const { topic, count, lastAtMs } of this.sorted()) {
      writer.text(topic);
      writer.varint(count);
      writer.varint(lastAtMs);
    }
    return writer.finish();
  }
}

/** How far the deleted messages of one topic are counted. */
class CountedRow implements Row {
  readonly key: string;
  changed = false;
  /** By queue id, with holes. */
  readonly endOffsets: (number | undefined)[] = [];

  constructor(topic: string) {
    this.key = ROWS.key('counted', topic);
  }

  encode(): Buffer {
    const writer = new BinaryWriter();
    writer.byte(rowVersion);
    for (const offset of this.endOffsets) writer.varint(offset ?? 0);
    return writer.finish();
  }
}

/** The unread messages that retention has deleted. A count ends with its group or its topic. */
export class UnreadTable {
  readonly #tracker: RowTracker;
  readonly #groups = new Map<string, CountsRow>();
  readonly #topics = new Map<string, CountedRow>();

  constructor(tracker: RowTracker) {
    this.#tracker = tracker;
  }

  /** Sorted by topic. */
  of(group: string): DeletedUnread[] {
    return this.#groups.get(group)?.sorted() ?? [];
  }

  *all(): Iterable<readonly [group: string, deleted: DeletedUnread]> {
    for (const [group, { topics }] of this.#groups)
      for (const deleted of topics.values()) yield [group, deleted];
  }

  /** The offset below which the messages of a queue are counted or purged. */
  countedEnd({ config, queues }: TopicRow, queueId: number): number {
    const counted = this.#topics.get(config.name)?.endOffsets[queueId] ?? 0;
    return Math.max(counted, queues[queueId]?.startOffset ?? 0);
  }

  setCountedEnd(topic: string, queueId: number, endOffset: number): void {
    const row = this.#topics.get(topic) ?? new CountedRow(topic);
    this.#topics.set(topic, row);
    row.endOffsets[queueId] = endOffset;
    this.#tracker.changed(row);
  }

  add(group: string, topic: string, count: number, nowMs: GroupMs): void {
    if (count === 0) return;
    const row = this.#groups.get(group) ?? new CountsRow(group);
    this.#groups.set(group, row);
    const total = count + (row.topics.get(topic)?.count ?? 0);
    row.topics.set(topic, { topic, count: total, lastAtMs: nowMs });
    this.#tracker.changed(row);
  }

  dropGroup(group: string): void {
    const row = this.#groups.get(group);
    if (this.#groups.delete(group)) this.#tracker.dropped(row!);
  }

  dropTopic(topic: string): void {
    const counted = this.#topics.get(topic);
    if (!this.#topics.delete(topic)) return;
    this.#tracker.dropped(counted!);
    for (const [group, row] of this.#groups) {
      if (!row.topics.delete(topic)) continue;
      if (row.topics.size > 0) this.#tracker.changed(row);
      else this.dropGroup(group);
    }
  }

  *rows(): Iterable<Row> {
    yield* this.#groups.values();
    yield* this.#topics.values();
  }

  load(table: 'unread' | 'counted', name: string, bytes: Buffer): void {
    const reader = openRow(bytes, ROWS.key(table, name));
    if (table === 'counted') {
      const row = new CountedRow(name);
      while (reader.remainingBytes > 0) row.endOffsets.push(reader.varint());
      this.#topics.set(name, row);
      return;
    }
    const row = new CountsRow(name);
    while (reader.remainingBytes > 0) {
      const topic = reader.text();
      row.topics.set(topic, { topic, count: reader.varint(), lastAtMs: reader.varint() });
    }
    this.#groups.set(name, row);
  }
}
