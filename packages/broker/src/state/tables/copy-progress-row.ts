import { BinaryWriter, openRow, ROWS, rowVersion } from '@raftmq/broker-store/schema';

/** How far a tool has copied one source into a topic. It is deleted with the topic. */
export class CopyProgressRow {
  readonly key: string;
  changed = false;
  /** From 1, in the order of creation within the topic. */
  readonly id: number;
  /** The name of the copy, and its source. The tool chooses both. */
  readonly name: string;
  readonly source: string;
  /** The number of appends, for compare-and-set. */
  version = 0;
  nextOffset = 0;
  /** The number of messages appended to queues. */
  count = 0;
  note = '';

  constructor(topic: string, id: number, name: string, source: string) {
    this.key = ROWS.key('cursor', topic, String(id));
    this.id = id;
    this.name = name;
    this.source = source;
  }

  static decode(key: string, row: Buffer): CopyProgressRow {
    const [topic, id] = ROWS.pathOf('cursor', key)!;
    const reader = openRow(row, key);
    const progress = new CopyProgressRow(topic, Number(id), reader.text(), reader.text());
    progress.version = reader.varint();
    progress.nextOffset = reader.varint();
    progress.count = reader.varint();
    progress.note = reader.text();
    reader.finish();
    return progress;
  }

  encode(): Buffer {
    const writer = new BinaryWriter();
    writer.byte(rowVersion);
    writer.text(this.name);
    writer.text(this.source);
    writer.varint(this.version);
    writer.varint(this.nextOffset);
    writer.varint(this.count);
    writer.text(this.note);
    return writer.finish();
  }
}

/** The key of a row in `TopicRow.copies`. */
export function copyProgressName(name: string, source: string): string {
  return `${name.length}/${name}${source}`;
}
