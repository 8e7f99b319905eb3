import { type GroupMs } from '@raftmq/base';
import { isLocation } from '@raftmq/broker-store';
import { BinaryWriter, openRow, ROWS, rowVersion } from '@raftmq/broker-store/schema';
import { type RowTracker } from './metadata-table.js';
import { type Row } from './table-rows.js';

/** Exists only while there is an owner. */
class OwnerRow implements Row {
  readonly key = ROWS.key('archive/bucket');
  changed = false;
  owner = '';
  upload = '';

  encode(): Buffer {
    const writer = new BinaryWriter();
    writer.byte(rowVersion);
    writer.text(this.owner);
    writer.text(this.upload);
    return writer.finish();
  }
}

class ObsoleteRow implements Row {
  readonly key: string;
  readonly sinceMs: GroupMs;
  changed = false;

  constructor(location: string, sinceMs: GroupMs) {
    this.key = ROWS.key('archive-obsolete', location);
    this.sinceMs = sinceMs;
  }

  encode(): Buffer {
    const writer = new BinaryWriter();
    writer.byte(rowVersion);
    writer.varint(this.sinceMs);
    return writer.finish();
  }
}

/**
 * The locations in the bucket that the catalog does not list. A location is first the upload, then
 * possibly listed, and then obsolete. It never goes back, so even a deposed leader may delete an
 * obsolete location. A foreign location, which a restore leaves in the catalog, is never obsolete.
 */
export class BucketTable {
  readonly #tracker: RowTracker;
  #obsolete = new Map<string, ObsoleteRow>();
  /** Whether `#obsolete` is ordered by time. Rows are loaded in the order of their keys. */
  #isSorted = true;
  #row = new OwnerRow();

  constructor(tracker: RowTracker) {
    this.#tracker = tracker;
  }

  /** The folder of every location that this broker group has written; '' before the first upload. */
  get owner(): string {
    return this.#row.owner;
  }

  /** The only location that the catalog accepts next, or ''. */
  get upload(): string {
    return this.#row.upload;
  }

  /** The locations to delete. */
  get obsolete(): ReadonlyMap<string, { readonly sinceMs: number }> {
    return this.#obsolete;
  }

  /** False for '' and for a foreign location. */
  owns(location: string): boolean {
    return this.owner !== '' && location.split('/').at(-2) === this.owner;
  }

  /** Up to `countMax` locations that were obsolete at `timeMs`, oldest first. It visits no others. */
  obsoleteAt(timeMs: GroupMs, countMax: number): string[] {
    if (!this.#isSorted)
      this.#obsolete = new Map([...this.#obsolete].sort(([, a], [, b]) => a.sinceMs - b.sinceMs));
    this.#isSorted = true;
    const locations: string[] = [];
    for (const [location, { sinceMs }] of this.#obsolete)
      if (sinceMs > timeMs || locations.push(location) >= countMax) break;
    return locations;
  }

  /** Abandons the previous upload. `location` may be ''. */
  startUpload(owner: string, location: string, nowMs: GroupMs): void {
    this.release(this.upload, nowMs);
    this.#row.owner = owner;
    this.#row.upload = location;
    this.#tracker.changed(this.#row);
  }

  completeUpload(): void {
    this.#row.upload = '';
    this.#tracker.changed(this.#row);
  }

  /** Makes a location obsolete, if this broker group {@link owns} it. */
  release(location: string, nowMs: GroupMs): void {
    if (!this.owns(location)) return;
    const row = new ObsoleteRow(location, nowMs);
    this.#obsolete.set(location, row);
    this.#tracker.changed(row);
  }

  forget(locations: Iterable<string>): void {
    for (const location of locations) {
      const row = this.#obsolete.get(location);
      if (row !== undefined) this.#tracker.dropped(row);
      this.#obsolete.delete(location);
    }
  }

  /** Forgets the owner and all of its locations. */
  clear(): void {
    this.forget(this.#obsolete.keys());
    this.#tracker.dropped(this.#row);
    this.#row = new OwnerRow();
  }

  *rows(): Iterable<Row> {
    if (this.owner !== '') yield this.#row;
    yield* this.#obsolete.values();
  }

  /** Loads one of the rows that {@link rows} yields. */
  load(key: string, bytes: Buffer): void {
    const reader = openRow(bytes, key);
    const [location] = ROWS.pathOf('archive-obsolete', key) ?? [];
    if (location === undefined)
      [this.#row.owner, this.#row.upload] = [reader.text(), reader.text()];
    else {
      if (!isLocation(location)) reader.fail('names no location in S3');
      this.#obsolete.set(location, new ObsoleteRow(location, reader.varint()));
      this.#isSorted = false;
    }
    reader.finish();
  }
}
