import { CopyProgressRow, copyProgressName } from '../tables/copy-progress-row.js';
import { type CommandKind } from './command-kind.js';

/**
 * Creates or advances the progress of a copy. The copies precede this command in the same entry.
 * The leader has compared the version, because the copies cannot be taken back here.
 */
export interface AdvanceCopy {
  readonly kind: 'advance-copy';
  readonly topic: string;
  readonly name: string;
  readonly source: string;
  readonly nextOffset: number;
  /** The number of messages that this entry appends to queues. */
  readonly count: number;
  readonly note: string;
}

export const advanceCopyKind: CommandKind<AdvanceCopy> = {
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
    kind: 'advance-copy',
    topic: reader.text(),
    name: reader.text(),
    source: reader.text(),
    nextOffset: reader.varint(),
    count: reader.varint(),
    note: reader.text(),
  }),
  /** Returns the progress, or null if the topic does not exist. */
  apply: ({ tables }, { topic, name, source, nextOffset, count, note }) => {
    const copies = tables.topics.get(topic)?.copies;
    if (copies === undefined) return null;
    let progress = copies.get(copyProgressName(name, source));
    if (progress === undefined) {
      progress = new CopyProgressRow(topic, copies.size + 1, name, source);
      copies.set(copyProgressName(name, source), progress);
      tables.unsaved.cancelDeletion(progress.key);
    }
    progress.version++;
    progress.nextOffset = nextOffset;
    progress.count += count;
    progress.note = note;
    tables.changed(progress);
    return progress;
  },
};
