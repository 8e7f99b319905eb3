import { BinaryWriter, openRow, ROWS, rowVersion } from '@raftmq/broker-store/schema';
import { type GroupRow, type Row } from './table-rows.js';

/**
 * The consumer offsets of a group that was deleted without them. A new group with the same name
 * continues from these offsets.
 */
export class RetainedOffsetsRow implements Row {
  readonly key: string;
  readonly group: string;
  changed = false;
  /** The committed offsets, by topic and queue id. */
  readonly topics = new Map<string, Map<number, number>>();

  private constructor(group: string) {
    this.key = ROWS.key('retained', group);
    this.group = group;
  }

  /** Omits lite topics, whose offsets belong to subscriptions that end with the group. */
  static of({ config, deliveries }: GroupRow): RetainedOffsetsRow {
    const row = new RetainedOffsetsRow(config.name);
    for (const { topic, queueId, isLite, state } of deliveries.active())
      if (!isLite) row.#set(topic, queueId, state.committedOffset);
    return row;
  }

  static decode(group: string, bytes: Buffer): RetainedOffsetsRow {
    const row = new RetainedOffsetsRow(group);
    const reader = openRow(bytes, row.key);
    while (reader.remainingBytes > 0) row.#set(reader.text(), reader.varint(), reader.varint());
    return row;
  }

  /** Sorted, because the order of insertion differs on a replica that has restarted. */
  *offsets(): Iterable<readonly [topic: string, queueId: number, offset: number]> {
    for (const topic of [...this.topics.keys()].sort()) {
      for (const [queueId, offset] of [...this.topics.get(topic)!].sort(([a], [b]) => a - b))
        yield [topic, queueId, offset];
    }
  }

  encode(): Buffer {
    const writer = new BinaryWriter();
    writer.byte(rowVersion);
    for (const [topic, queueId, offset] of this.offsets()) {
      writer.text(topic);
      writer.varint(queueId);
      writer.varint(offset);
    }
    return writer.finish();
  }

  #set(topic: string, queueId: number, offset: number): void {
    const queues = this.topics.get(topic) ?? new Map<number, number>();
    this.topics.set(topic, queues.set(queueId, offset));
  }
}
