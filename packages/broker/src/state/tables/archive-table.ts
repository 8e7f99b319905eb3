import { type ArchiveCatalog, type ArchiveFileInfo, type ArchivePart } from '@raftmq/broker-store';
import { BinaryWriter, openRow, ROWS, rowVersion } from '@raftmq/broker-store/schema';
import { isAfterLoss, membershipAfter, type Entry } from '@raftmq/raft';
import { BucketTable } from './bucket-table.js';
import { type RowTracker } from './metadata-table.js';
import { type Row } from './table-rows.js';

const PARTS: readonly ArchivePart[] = ['data', 'index'];

function withDamage(file: ArchiveFileInfo, parts: readonly ArchivePart[]): ArchiveFileInfo {
  const { damagedObjects: _, ...intact } = file;
  return parts.length === 0 ? intact : { ...intact, damagedObjects: parts };
}

class FileRow implements Row {
  readonly key: string;
  changed = false;
  file: ArchiveFileInfo;

  constructor(file: ArchiveFileInfo) {
    this.key = ROWS.key('archive-file', file.name);
    this.file = file;
  }

  encode(): Buffer {
    return ROWS.encode('archive-file', this.file);
  }
}

/** Exists only once the position is above 0. */
class StartRow implements Row {
  readonly key = ROWS.key('archive/start');
  changed = false;
  position = 0;

  encode(): Buffer {
    const writer = new BinaryWriter();
    writer.byte(rowVersion);
    writer.varint(this.position);
    return writer.finish();
  }
}

/** The catalog of archive files. */
export class ArchiveTable {
  /** Called during apply, after each change. They must only schedule work. */
  readonly watchers = new Set<() => void>();
  readonly bucket: BucketTable;
  readonly #tracker: RowTracker;
  readonly #start = new StartRow();
  readonly #files = new Map<string, FileRow>();
  readonly #damaged = new Map<string, ArchiveFileInfo>();
  #catalog: ArchiveCatalog | null = null;

  constructor(tracker: RowTracker) {
    this.#tracker = tracker;
    this.bucket = new BucketTable(tracker);
  }

  /** The same immutable object until the next change. */
  get catalog(): ArchiveCatalog {
    if (this.#catalog !== null) return this.#catalog;
    const files = Array.from(this.#files.values(), ({ file }) => file);
    files.sort((a, b) => a.fromPosition - b.fromPosition);
    const startPosition = this.#start.position;
    const endPosition = files.at(-1)?.endPosition ?? startPosition;
    return (this.#catalog = { startPosition, endPosition, files });
  }

  file(name: string): ArchiveFileInfo | undefined {
    return this.#files.get(name)?.file;
  }

  /** The listed files that have `damagedObjects`, by name. */
  get damaged(): ReadonlyMap<string, ArchiveFileInfo> {
    return this.#damaged;
  }

  /** Records the health of one object of a listed file. */
  markObject(file: ArchiveFileInfo, part: ArchivePart, isDamaged: boolean): void {
    const wasDamaged = (one: ArchivePart): boolean => file.damagedObjects?.includes(one) === true;
    if (wasDamaged(part) === isDamaged) return;
    const parts = PARTS.filter((one) => (one === part ? isDamaged : wasDamaged(one)));
    this.replace([], withDamage(file, parts), 0);
  }

  /** The caller has checked that the resulting files have no gaps. */
  replace(remove: readonly string[], add: ArchiveFileInfo | null, startPosition: number): void {
    for (const name of remove) {
      if (name === add?.name) continue;
      this.#tracker.dropped(this.#files.get(name)!);
      this.#files.delete(name);
      this.#damaged.delete(name);
    }
    if (add !== null) {
      const row = this.#files.get(add.name) ?? new FileRow(add);
      row.file = row.file.location === add.location ? add : withDamage(add, []);
      this.#list(row);
      this.#tracker.changed(row);
    }
    if (startPosition > this.#start.position) {
      this.#start.position = startPosition;
      this.#tracker.changed(this.#start);
    }
    this.#catalog = null;
    for (const watcher of this.watchers) watcher();
  }

  #list(row: FileRow): void {
    const { file } = row;
    this.#files.set(file.name, row);
    if (file.damagedObjects === undefined) this.#damaged.delete(file.name);
    else this.#damaged.set(file.name, file);
  }

  /**
   * Applies an entry that has no records. A restore appends a membership without members. The
   * objects belong to the original, which may still run, so all listed locations become foreign.
   */
  apply(entry: Entry): void {
    const isRestore = isAfterLoss(entry) && membershipAfter(null, entry)?.members.length === 0;
    if (!isRestore || (this.bucket.owner === '' && this.bucket.obsolete.size === 0)) return;
    this.bucket.clear();
    this.#catalog = null;
  }

  *rows(): Iterable<Row> {
    if (this.#start.position > 0) yield this.#start;
    yield* this.#files.values();
    yield* this.bucket.rows();
  }

  /** Loads one of the rows that {@link rows} yields. */
  load(key: string, bytes: Buffer): void {
    this.#catalog = null;
    if (ROWS.pathOf('archive-file', key) !== null)
      return this.#list(new FileRow(ROWS.decode('archive-file', bytes, key)));
    if (key !== this.#start.key) return this.bucket.load(key, bytes);
    const reader = openRow(bytes, key);
    this.#start.position = reader.varint();
    reader.finish();
  }
}
