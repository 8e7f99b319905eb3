import { MqError } from '@raftmq/base';
import { type ArchiveFileInfo, type ArchivePart } from '@raftmq/broker-store';
import { readFileInfo, writeFileInfo } from '@raftmq/broker-store/schema';
import { type ApplyContext, type CommandKind } from './command-kind.js';

type ArchiveContext = Pick<ApplyContext, 'term' | 'nowMs'> & {
  readonly tables: Pick<ApplyContext['tables'], 'archive'>;
};

/** Depends on no other table, so that a copy of the catalog can be advanced alone. */
interface ArchiveCommandKind<C> extends CommandKind<C> {
  apply(context: ArchiveContext, command: C): unknown;
}

/** Changes the catalog of archive files. Applying it touches no file. */
export interface ReplaceFiles {
  readonly kind: 'replace-files';
  /** The Raft term in which the leader planned the change. */
  readonly term: number;
  readonly remove: readonly string[];
  /** With the name of a removed file, it changes the location of that file to the current upload. */
  readonly add: ArchiveFileInfo | null;
  /** The new start of the catalog, if it is higher. All files before it must be in `remove`. */
  readonly dropBefore: number;
}

export const replaceFilesKind: ArchiveCommandKind<ReplaceFiles> = {
  number: 86,
  write: (writer, { term, remove, add, dropBefore }) => {
    writer.varint(term);
    writer.varint(remove.length);
    for (const name of remove) writer.text(name);
    writer.flag(add !== null);
    if (add !== null) writeFileInfo(writer, add);
    writer.varint(dropBefore);
  },
  read: (reader) => ({
    kind: 'replace-files',
    term: reader.varint(),
    remove: Array.from({ length: reader.count(1) }, () => reader.text()),
    add: reader.flag() ? readFileInfo(reader) : null,
    dropBefore: reader.varint(),
  }),
  apply: (context, command) => {
    if (!isCurrent(context, command))
      return new MqError('PRECONDITION_FAILED', 'the archive changed while a file was written');
    const { archive } = context.tables;
    for (const name of command.remove)
      archive.bucket.release(archive.file(name)!.location, context.nowMs);
    if (command.add?.location) archive.bucket.completeUpload();
    archive.replace(command.remove, command.add, command.dropBefore);
    return null;
  },
};

/** Records the objects in the bucket that the catalog does not list. It abandons the current upload. */
export interface TrackObjects {
  readonly kind: 'track-objects';
  /** Becomes `BucketTable.owner`, if there is none. */
  readonly owner: string;
  /** The location that the leader is about to write, or ''. */
  readonly upload: string;
  /** Obsolete locations whose objects the leader has deleted. */
  readonly deleted: readonly string[];
}

export const trackObjectsKind: ArchiveCommandKind<TrackObjects> = {
  number: 87,
  write: (writer, { owner, upload, deleted }) => {
    writer.text(owner);
    writer.text(upload);
    writer.varint(deleted.length);
    for (const location of deleted) writer.text(location);
  },
  read: (reader) => ({
    kind: 'track-objects',
    owner: reader.text(),
    upload: reader.text(),
    deleted: Array.from({ length: reader.count(1) }, () => reader.text()),
  }),
  apply: ({ tables, nowMs }, { owner, upload, deleted }) => {
    const { bucket } = tables.archive;
    if (bucket.owner !== '' && bucket.owner !== owner)
      return new MqError(
        'PRECONDITION_FAILED',
        'the broker group has another prefix in the bucket',
      );
    bucket.forget(deleted);
    bucket.startUpload(owner, upload, nowMs);
    return null;
  },
};

/** Records the health of an object in the bucket. No effect unless the file is at this location. */
export interface MarkObject {
  readonly kind: 'mark-object';
  readonly name: string;
  readonly location: string;
  readonly part: ArchivePart;
  /** True if it is missing or damaged; false after its whole checksum was verified. */
  readonly isDamaged: boolean;
}

export const markObjectKind: ArchiveCommandKind<MarkObject> = {
  number: 88,
  write: (writer, { name, location, part, isDamaged }) => {
    writer.text(name);
    writer.text(location);
    writer.flag(part === 'index');
    writer.flag(isDamaged);
  },
  read: (reader) => ({
    kind: 'mark-object',
    name: reader.text(),
    location: reader.text(),
    part: reader.flag() ? 'index' : 'data',
    isDamaged: reader.flag(),
  }),
  apply: ({ tables: { archive } }, { name, location, part, isDamaged }) => {
    const file = archive.file(name);
    if (file?.location === location) archive.markObject(file, part, isDamaged);
    return null;
  },
};

/** Whether all inputs are listed, and the resulting files cover at least as much without a gap. */
function isCurrent({ tables, term }: ArchiveContext, command: ReplaceFiles): boolean {
  const { remove, add, dropBefore } = command;
  const { files, startPosition, endPosition } = tables.archive.catalog;
  const removed = new Set(remove);
  const kept = files.filter(({ name }) => !removed.has(name));
  if (term !== command.term || kept.length !== files.length - remove.length) return false;
  if (add?.location && add.location !== tables.archive.bucket.upload) return false;
  if (kept.some(({ name }) => name === add?.name)) return false;
  if (add !== null) kept.push(add);
  let position = Math.max(startPosition, dropBefore);
  for (const file of kept.sort((a, b) => a.fromPosition - b.fromPosition)) {
    if (file.fromPosition !== position || file.endPosition <= position) return false;
    position = file.endPosition;
  }
  return position >= endPosition;
}
