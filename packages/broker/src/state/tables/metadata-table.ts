import { type BinaryReader, BinaryWriter, openRow, rowVersion } from '@raftmq/broker-store/schema';
import { type RowTracker as LiteRowTracker } from '../lite/lite-table.js';
import { IdHash, nameSalt } from './id-table.js';

/**
 * The version of a metadata record: a Lamport clock, with the broker group's name as tiebreaker.
 */
export interface MetadataVersion {
  readonly counter: number;
  readonly brokerGroup: string;
}

/**
 * One record of the cluster's shared metadata. Of two records with the same key, the newer version
 * wins regardless of arrival order (last writer wins). Broker groups therefore need no common
 * leader, and converge once they have exchanged all records.
 */
export interface MetadataRecord {
  /** Kind and name: `topic/orders`. */
  readonly key: string;
  readonly version: MetadataVersion;
  /**
   * The last deletion of this key before this record, or null. A topic or group from before that
   * deletion is a different object with the same name.
   */
  readonly deletion: MetadataVersion | null;
  /** null for a tombstone. Fields added by a newer RaftMQ are preserved and forwarded. */
  readonly value: Buffer | null;
}

/**
 * The local work needed to match a record from another broker group: none, a create, update or
 * delete, or a deletion followed by a creation.
 */
export const pendingWork = { NONE: 0, CHANGE: 1, RECREATE: 2 } as const;
export type PendingWork = (typeof pendingWork)[keyof typeof pendingWork];

/** The number of buckets whose checksums broker groups compare to find differing records. */
export const METADATA_BUCKETS = 256;
/** The limit on tombstones. Beyond it, all broker groups discard the oldest quarter. */
export const DELETIONS_MAX = 20_000;

/** The largest value that other broker groups accept. */
export const VALUE_BYTES_MAX = 64 * 1024;

/** Record kinds that need reconciliation: the local topic or group must match the record. */
const followedKinds: ReadonlySet<string> = new Set(['topic', 'group']);

function kindOf(key: string): string {
  return key.slice(0, key.indexOf('/'));
}

/** The seed is fixed, because broker groups compare checksums of these hashes. */
const recordHash = new IdHash(Buffer.from('metadata'));

/** Whether `a` replaces `b`. */
export function isNewer(a: MetadataVersion | null, b: MetadataVersion | null): boolean {
  if (a === null || b === null) return a !== null;
  return a.counter === b.counter ? a.brokerGroup > b.brokerGroup : a.counter > b.counter;
}

export function isSameVersion(a: MetadataVersion | null, b: MetadataVersion | null): boolean {
  return a?.counter === b?.counter && a?.brokerGroup === b?.brokerGroup;
}

/**
 * Ends the tiebreaker of a deletion that retains a consumer group's offsets. As part of the version,
 * the mark reaches other broker groups with the tombstone, and with a record that has replaced it.
 */
const RETAINS_OFFSETS = '/offsets';

export function deletionVersion(
  { counter, brokerGroup }: MetadataVersion,
  retainOffsets: boolean,
): MetadataVersion {
  return { counter, brokerGroup: brokerGroup + (retainOffsets ? RETAINS_OFFSETS : '') };
}

export function retainsOffsets(deletion: MetadataVersion | null): boolean {
  return deletion?.brokerGroup.endsWith(RETAINS_OFFSETS) === true;
}

/** The callbacks through which the table reports its row changes. */
export type RowTracker = Pick<LiteRowTracker, 'changed' | 'dropped'>;

interface Row {
  readonly key: string;
  changed: boolean;
  encode(): Buffer;
}

/** A record as this broker group keeps it. */
export class MetadataRow implements Row {
  readonly key: string;
  changed = false;
  readonly record: MetadataRecord;
  readonly pending: PendingWork;
  /** The index of the entry that wrote the record. */
  readonly index: number;
  /** Depends only on the key. */
  readonly bucket: number;
  /** The two halves of the record's share of its bucket's checksum, as signed integers. */
  readonly hashHigh: number;
  readonly hashLow: number;

  constructor(record: MetadataRecord, pending: PendingWork, index: number) {
    const { key, version } = record;
    const salt = nameSalt(key);
    recordHash.ofText(salt, `${version.counter}\n${version.brokerGroup}\n${key}`);
    this.bucket = (salt >>> 0) % METADATA_BUCKETS;
    this.hashHigh = recordHash.high | 0;
    this.hashLow = recordHash.low | 0;
    this.key = `metadata/${key}`;
    this.record = record;
    this.pending = pending;
    this.index = index;
  }

  encode(): Buffer {
    const writer = new BinaryWriter();
    writer.byte(rowVersion);
    writer.byte(this.pending);
    writer.varint(this.index);
    writeRecord(writer, this.record);
    return writer.finish();
  }
}

/**
 * The cluster-wide metadata: topics, consumer groups, and other records that belong to no single
 * broker group. The table stays closed until all replicas of this broker group support it. It
 * changes only during apply.
 */
export class MetadataTable implements Row {
  readonly key = 'shared/metadata';
  changed = false;
  readonly #tracker: RowTracker;
  /** By key, for each kind. */
  readonly #kinds = new Map<string, Map<string, MetadataRow>>();
  readonly #buckets = Array.from({ length: METADATA_BUCKETS }, () => new Set<MetadataRow>());
  readonly #checksums = new Uint32Array(METADATA_BUCKETS * 2);
  readonly #pending = new Set<MetadataRow>();
  readonly #tombstones = new Set<MetadataRow>();
  readonly #watchers = new Map<string, (name: string) => void>();
  #brokerGroup = '';
  #joined = false;
  #clock = 0;
  #forgotten = 0;

  constructor(tracker: RowTracker) {
    this.#tracker = tracker;
  }

  get isOpen(): boolean {
    return this.#brokerGroup !== '';
  }

  /** Whether this broker group has caught up with the cluster's metadata and may serve clients. */
  get joined(): boolean {
    return this.#joined;
  }

  /** Name of this broker group; '' while closed. */
  get brokerGroup(): string {
    return this.#brokerGroup;
  }

  /** Tombstones up to this counter have been discarded. */
  get forgotten(): number {
    return this.#forgotten;
  }

  /** The number of tombstones. */
  get deletions(): number {
    return this.#tombstones.size;
  }

  /** A live view of the checksums, two numbers per bucket. Equal checksums imply equal records. */
  get checksums(): Readonly<Uint32Array> {
    return this.#checksums;
  }

  /** Records from other broker groups that are not yet reconciled locally. */
  get pending(): ReadonlySet<MetadataRow> {
    return this.#pending;
  }

  /** The Lamport clock: the highest version counter that this broker group has seen. */
  get clock(): number {
    return this.#clock;
  }

  row(key: string): MetadataRow | undefined {
    return this.#kinds.get(kindOf(key))?.get(key);
  }

  /** The value; null when there is none, or it was deleted. */
  value(key: string): Buffer | null {
    return this.row(key)?.record.value ?? null;
  }

  /** The version of the last deletion of this key; null if none is known. */
  lastDeletion(key: string): MetadataVersion | null {
    const record = this.row(key)?.record;
    return (record?.value === null ? record.version : record?.deletion) ?? null;
  }

  *records(kind: string): Iterable<MetadataRecord> {
    for (const { record } of this.#kinds.get(kind)?.values() ?? []) yield record;
  }

  *inBucket(bucket: number): Iterable<MetadataRecord> {
    for (const { record } of this.#buckets[bucket]!) yield record;
  }

  /** Sets the only watcher of a kind. It runs during apply, and must not throw or change tables. */
  watchKind(kind: string, changed: (name: string) => void): void {
    this.#watchers.set(kind, changed);
  }

  /** Begins to keep records. */
  open(brokerGroup: string): void {
    this.#brokerGroup = brokerGroup;
    this.#tracker.changed(this);
  }

  join(): void {
    this.#joined = true;
    this.#tracker.changed(this);
  }

  /**
   * Records a local creation or update.
   * @param onDemand whether it was created on first use with defaults, and so loses against any
   *   explicit definition
   */
  put(key: string, value: Buffer, index: number, onDemand = false): void {
    if (!this.isOpen) return;
    const row = this.row(key);
    const before = row?.record;
    const same = before?.value?.equals(value) === true;
    if (same && (onDemand || before.version.counter > 0)) return;
    const version = this.#version(onDemand && before === undefined);
    const deletion = before?.value === null ? before.version : (before?.deletion ?? null);
    // The local topic or group may still be the instance that was deleted elsewhere.
    const isLeft = before?.value === null || row?.pending === pendingWork.RECREATE;
    const pending = isLeft ? leftover(row) : pendingWork.NONE;
    this.#set({ key, version, deletion, value }, pending, index);
  }

  /** Records a local deletion as a tombstone. See {@link retainsOffsets} for `retainOffsets`. */
  remove(key: string, index: number, retainOffsets = false): void {
    const before = this.row(key)?.record;
    if (!this.isOpen || before === undefined) return;
    if (before.value === null && (retainOffsets || !retainsOffsets(before.version))) return;
    const version = deletionVersion(this.#version(false), retainOffsets);
    this.#set({ key, version, deletion: before.deletion, value: null }, pendingWork.NONE, index);
    this.#forgetOld();
  }

  /**
   * Merges a record from another broker group if it is newer than the local version.
   * @returns whether the record was accepted
   */
  merge(record: MetadataRecord, index: number): boolean {
    const { key, version, deletion, value } = record;
    this.#advance(version.counter);
    const row = this.row(key);
    const before = row?.record;
    if (before !== undefined && !isNewer(version, before.version)) return false;
    if (before === undefined && value === null && version.counter <= this.#forgotten) return false;
    const isLive = before !== undefined && before.value !== null;
    const isAnother = isLive
      ? row!.pending === pendingWork.RECREATE || isNewer(deletion, before.version)
      : leftover(row) === pendingWork.RECREATE;
    const isSame = isLive && value !== null && before.value.equals(value) && !isAnother;
    const work = isAnother && value !== null ? pendingWork.RECREATE : pendingWork.CHANGE;
    const pending = isSame ? row!.pending : work;
    this.#set(record, followedKinds.has(kindOf(key)) ? pending : pendingWork.NONE, index);
    if (value === null) this.#forgetOld();
    return true;
  }

  /** Sets the work that remains for a record after a reconciliation step. */
  follow(key: string, left: PendingWork): void {
    const row = this.row(key);
    if (row === undefined || row.pending === left) return;
    this.#set(row.record, left, row.index);
  }

  /** Discards the tombstones up to a counter. */
  forget(throughCounter: number): void {
    if (throughCounter <= this.#forgotten) return;
    this.#forgotten = throughCounter;
    this.#advance(throughCounter);
    for (const row of this.#tombstones)
      if (row.record.version.counter <= throughCounter) this.#drop(row);
    this.#tracker.changed(this);
  }

  *rows(): Iterable<Row> {
    if (!this.isOpen) return;
    yield this;
    for (const rows of this.#kinds.values()) yield* rows.values();
  }

  encode(): Buffer {
    const writer = new BinaryWriter();
    writer.byte(rowVersion);
    writer.text(this.#brokerGroup);
    writer.flag(this.#joined);
    writer.varint(this.#clock);
    writer.varint(this.#forgotten);
    return writer.finish();
  }

  /** @returns whether the row belongs to this table */
  load(key: string, bytes: Buffer): boolean {
    if (key === this.key) {
      const reader = openRow(bytes, key);
      this.#brokerGroup = reader.text();
      this.#joined = reader.flag();
      this.#clock = reader.varint();
      this.#forgotten = reader.varint();
      reader.finish();
      return true;
    }
    if (!key.startsWith('metadata/')) return false;
    const reader = openRow(bytes, key);
    const pending = reader.byte();
    if (pending > pendingWork.RECREATE) reader.fail(`has pending work ${pending}`);
    const index = reader.varint();
    this.#add(new MetadataRow(readRecord(reader), pending as PendingWork, index));
    reader.finish();
    return true;
  }

  #version(onDemand: boolean): MetadataVersion {
    if (!onDemand) this.#advance(this.#clock + 1);
    return { counter: onDemand ? 0 : this.#clock, brokerGroup: this.#brokerGroup };
  }

  #advance(counter: number): void {
    if (counter <= this.#clock) return;
    this.#clock = counter;
    this.#tracker.changed(this);
  }

  #set(record: MetadataRecord, pending: PendingWork, index: number): void {
    const before = this.row(record.key);
    if (before !== undefined) this.#take(before);
    const row = new MetadataRow(record, pending, index);
    this.#add(row);
    this.#tracker.changed(row);
    const kind = kindOf(record.key);
    this.#watchers.get(kind)?.(record.key.slice(kind.length + 1));
  }

  #drop(row: MetadataRow): void {
    this.#take(row);
    this.#tracker.dropped(row);
  }

  #add(row: MetadataRow): void {
    const { key } = row.record;
    let rows = this.#kinds.get(kindOf(key));
    if (rows === undefined) this.#kinds.set(kindOf(key), (rows = new Map<string, MetadataRow>()));
    rows.set(key, row);
    if (row.record.value === null) this.#tombstones.add(row);
    if (row.pending !== pendingWork.NONE) this.#pending.add(row);
    this.#buckets[row.bucket]!.add(row);
    this.#updateChecksum(row, 1);
  }

  #take(row: MetadataRow): void {
    this.#kinds.get(kindOf(row.record.key))!.delete(row.record.key);
    if (row.record.value === null) this.#tombstones.delete(row);
    this.#pending.delete(row);
    this.#buckets[row.bucket]!.delete(row);
    this.#updateChecksum(row, -1);
  }

  #updateChecksum({ bucket, hashHigh, hashLow }: MetadataRow, sign: 1 | -1): void {
    this.#checksums[bucket * 2]! += sign * hashHigh;
    this.#checksums[bucket * 2 + 1]! += sign * hashLow;
  }

  #forgetOld(): void {
    if (this.deletions <= DELETIONS_MAX) return;
    const counters = new Float64Array(this.deletions);
    let at = 0;
    for (const { record } of this.#tombstones) counters[at++] = record.version.counter;
    counters.sort();
    this.forget(counters[DELETIONS_MAX >>> 2]!);
  }
}

/** The pending work that a new record inherits from a deletion that is not yet reconciled. */
function leftover(row: MetadataRow | undefined): PendingWork {
  return row === undefined || row.pending === pendingWork.NONE
    ? pendingWork.NONE
    : pendingWork.RECREATE;
}

/** Key, version, deletion, value: shared by the command and the row. */
export function writeRecord(writer: BinaryWriter, record: MetadataRecord): void {
  const { key, version, deletion, value } = record;
  writer.text(key);
  writer.varint(version.counter);
  writer.text(version.brokerGroup);
  writer.flag(deletion !== null);
  if (deletion !== null) {
    writer.varint(deletion.counter);
    writer.text(deletion.brokerGroup);
  }
  writer.flag(value !== null);
  if (value !== null) writer.bytes(value);
}

export function readRecord(reader: BinaryReader): MetadataRecord {
  const key = reader.text();
  const version = { counter: reader.varint(), brokerGroup: reader.text() };
  const deletion = reader.flag() ? { counter: reader.varint(), brokerGroup: reader.text() } : null;
  return { key, version, deletion, value: reader.flag() ? reader.bytes() : null };
}
