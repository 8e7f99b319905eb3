import { CursorRow, cursorName } from '../tables/cursor-row.js';
import { type CommandKind } from './command-kind.js';

/**
 * Creates or advances a copy cursor. The copies precede this command in the same entry. The leader
 * has compared the cursor's version, because the copies cannot be taken back here.
 */
export interface AdvanceCursor {
  readonly kind: 'advance-cursor';
  readonly topic: string;
  readonly name: string;
  readonly source: string;
  readonly nextOffset: number;
  /** The number of messages that this entry appends to queues. */
  readonly count: number;
  readonly note: string;
}

export const advanceCursorKind: CommandKind<AdvanceCursor> = {
  number: 55,
  write: (writer, command) => {
    writer.text(command.topic);
    writer.text(command.name);
    writer.text(command.source);
    writer.varint(command.nextOffset);
    writer.varint(command.count);
    writer.text(command.note);
  },
  read: (reader) => ({
    kind: 'advance-cursor',
    topic: reader.text(),
    name: reader.text(),
    source: reader.text(),
    nextOffset: reader.varint(),
    count: reader.varint(),
    note: reader.text(),
  }),
  /** Returns the cursor, or null if the topic does not exist. */
  apply: ({ tables }, { topic, name, source, nextOffset, count, note }) => {
    const cursors = tables.topics.get(topic)?.cursors;
    if (cursors === undefined) return null;
    let cursor = cursors.get(cursorName(name, source));
    if (cursor === undefined) {
      cursor = new CursorRow(topic, cursors.size + 1, name, source);
      cursors.set(cursorName(name, source), cursor);
      tables.unsaved.cancelDeletion(cursor.key);
    }
    cursor.version++;
    cursor.nextOffset = nextOffset;
    cursor.count += count;
    cursor.note = note;
    tables.changed(cursor);
    return cursor;
  },
};
