import { unpooledCopy } from '@raftmq/base';
import {
  BinaryWriter,
  deletionVersion,
  endingDeletion,
  isNewer,
  isSameVersion,
  lastDeletionOf,
  METADATA,
  type MetadataKind,
  type MetadataPath,
  type MetadataRecord,
  type MetadataValue,
  type MetadataVersion,
  openRow,
  ownerKey,
  type PendingWork,
  pendingWork,
  retainsOffsets,
  ROWS,
  rowVersion,
} from '@raftmq/broker-store/schema';
import { type RowTracker as LiteRowTracker } from '../lite/lite-table.js';
import { IdHash, nameSalt } from './id-table.js';

/** The number of buckets whose checksums broker groups compare to find differing records. */
export const METADATA_BUCKETS = 256;
/** The limit on tombstones. Beyond it, all broker groups discard the oldest quarter. */
export const DELETIONS_MAX = 20_000;

/** Record kinds that need reconciliation: the local topic or group must match the record. */
const followedKinds: ReadonlySet<MetadataKind | null> = new Set(['topic', 'group'] as const);

/** The seed is fixed, because broker groups compare checksums of these hashes. */
const recordHash = new IdHash(Buffer.from('metadata'));

/** The callbacks through which the table reports its row changes. */
export type RowTracker = Pick<LiteRowTracker, 'changed' | 'dropped'>;

interface Row {
  readonly key: string;
  changed: boolean;
  encode(): Buffer;
}

/** A record as this broker group keeps it. */
export class MetadataRow<Kind extends MetadataKind = MetadataKind> implements Row {
  readonly key: string;
  changed = false;
  readonly record: MetadataRecord;
  /** null for a kind of a newer version. */
  readonly kind: Kind | null;
  readonly pending: PendingWork;
  /** The index of the entry that wrote the record. */
  readonly index: number;
  /** Depends only on the key. */
  readonly bucket: number;
  /** The two halves of the record's share of its bucket's checksum, as signed integers. */
  readonly hashHigh: number;
  readonly hashLow: number;
  #value: MetadataValue<Kind> | undefined;

  constructor(record: MetadataRecord, pending: PendingWork, index: number) {
    const { key, version, deletion, value } = record;
    const salt = nameSalt(key);
    recordHash.ofText(salt, `${version.counter}\n${version.brokerGroup}\n${key}`);
    this.bucket = (salt >>> 0) % METADATA_BUCKETS;
    this.hashHigh = recordHash.high | 0;
    this.hashLow = recordHash.low | 0;
    this.key = ROWS.key('metadata', key);
    this.record = { key, version, deletion, value: value && unpooledCopy(value) };
    this.kind = (METADATA.parse(key)?.kind ?? null) as Kind | null;
    this.pending = pending;
    this.index = index;
  }

  /** The parts of the record's key. */
  get path(): MetadataPath<Kind> {
    return METADATA.pathOf(this.kind!, this.record.key)!;
  }

  /**
   * The value of a record that is no tombstone. It is decoded once, and shared by all readers.
   * @throws MqError LOG_CORRUPTED
   */
  get value(): MetadataValue<Kind> {
    const { key, value } = this.record;
    return (this.#value ??= METADATA.decode(this.kind!, value!, key));
  }

  encode(): Buffer {
    return ROWS.encode('metadata', this);
  }
}

/**
 * The cluster-wide metadata: topics, consumer groups, and other records that belong to no single
 * broker group. The table stays closed until all replicas of this broker group support it. It
 * changes only during apply.
 */
export class MetadataTable implements Row {
  readonly key = ROWS.key('shared/metadata');
  changed = false;
  readonly #tracker: RowTracker;
  /** By the key of the record. */
  readonly #rows = new Map<string, MetadataRow>();
  readonly #kinds = new Map<MetadataKind | null, Set<MetadataRow>>();
  /** The records that have a value, by the key of each of their owners. */
  readonly #owned = new Map<string, Set<MetadataRow>>();
  /** With the deletion that has made each obsolete. */
  readonly #obsolete = new Map<MetadataRow, MetadataVersion>();
  readonly #buckets = Array.from({ length: METADATA_BUCKETS }, () => new Set<MetadataRow>());
  readonly #checksums = new Uint32Array(METADATA_BUCKETS * 2);
  readonly #pending = new Set<MetadataRow>();
  readonly #tombstones = new Set<MetadataRow>();
  readonly #watchers = new Map<MetadataKind | null, (...path: string[]) => void>();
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

  /** The number of records that outlive their owner, until the leader removes them. */
  get obsoleteCount(): number {
    return this.#obsolete.size;
  }

  /** The record that readers see: undefined if there is none, or it is deleted or obsolete. */
  find<Kind extends MetadataKind>(
    kind: Kind,
    ...path: MetadataPath<Kind>
  ): MetadataRow<Kind> | undefined {
    // Pulls ask for kinds that most clusters never use.
    if ((this.#kinds.get(kind)?.size ?? 0) === 0) return undefined;
    const row = this.#rows.get(METADATA.key(kind, ...path));
    return row !== undefined && this.#isCurrent(row) ? (row as MetadataRow<Kind>) : undefined;
  }

  /** The value of the record that {@link find} returns, or null. */
  get<Kind extends MetadataKind>(
    kind: Kind,
    ...path: MetadataPath<Kind>
  ): MetadataValue<Kind> | null {
    return this.find(kind, ...path)?.value ?? null;
  }

  /** All records of a kind that {@link find} returns. */
  *current<Kind extends MetadataKind>(kind: Kind): Iterable<MetadataRow<Kind>> {
    for (const row of this.#kinds.get(kind) ?? [])
      if (this.#isCurrent(row)) yield row as MetadataRow<Kind>;
  }

  /** Also returns a tombstone or an obsolete record. */
  row(key: string): MetadataRow | undefined {
    return this.#rows.get(key);
  }

  /** The bytes of a record, even if it is obsolete; null when there is none, or it was deleted. */
  value(key: string): Buffer | null {
    return this.row(key)?.record.value ?? null;
  }

  /** The version of the last deletion of this key; null if none is known. */
  lastDeletion(key: string): MetadataVersion | null {
    return lastDeletionOf(this.row(key)?.record);
  }

  /** Includes tombstones and obsolete records. */
  *records(kind: MetadataKind): Iterable<MetadataRecord> {
    for (const { record } of this.#kinds.get(kind) ?? []) yield record;
  }

  /** The sorted keys of an owner's records of one kind that are older than its last deletion. */
  keysBeforeDeletion(owner: string, kind: MetadataKind): string[] {
    const rows = [...(this.#owned.get(owner) ?? [])].filter((row) => row.kind === kind);
    const deletion = this.lastDeletion(owner);
    return rows
      .flatMap(({ record }) => (isNewer(deletion, record.version) ? record.key : []))
      .sort();
  }

  /**
   * A tombstone for each obsolete record. Every broker group computes the same one, and it loses
   * against any record that is written for a successor of the owner.
   * @param includesNewer also for the records that are newer than the deletion, which they do not name
   */
  *obsoleteTombstones(includesNewer: boolean): Iterable<MetadataRecord> {
    for (const [{ record }, deletion] of this.#obsolete) {
      if (!includesNewer && isNewer(record.version, deletion)) continue;
      const next = { ...record.version, brokerGroup: `${record.version.brokerGroup}+` };
      yield { ...record, version: isNewer(deletion, next) ? deletion : next, value: null };
    }
  }

  *inBucket(bucket: number): Iterable<MetadataRecord> {
    for (const { record } of this.#buckets[bucket]!) yield record;
  }

  /** Sets the only watcher of a kind. It runs during apply, and must not throw or change tables. */
  watchKind<Kind extends MetadataKind>(
    kind: Kind,
    changed: (...path: MetadataPath<Kind>) => void,
  ): void {
    this.#watchers.set(kind, changed as (...path: string[]) => void);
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
    const isFollowed = followedKinds.has(METADATA.parse(key)?.kind ?? null);
    this.#set(record, isFollowed ? pending : pendingWork.NONE, index);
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
    for (const rows of this.#kinds.values()) yield* rows;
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

  /** Loads one of the rows that {@link rows} yields. */
  load(key: string, bytes: Buffer): void {
    if (key !== this.key) {
      const { record, pending, index } = ROWS.decode('metadata', bytes, key);
      this.#add(new MetadataRow(record, pending, index));
      return this.#checkOwned(record.key);
    }
    const reader = openRow(bytes, key);
    this.#brokerGroup = reader.text();
    this.#joined = reader.flag();
    this.#clock = reader.varint();
    this.#forgotten = reader.varint();
    reader.finish();
  }

  #isCurrent(row: MetadataRow): boolean {
    return row.record.value !== null && !this.#obsolete.has(row);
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
    if (!isSameVersion(lastDeletionOf(before?.record), lastDeletionOf(record)))
      this.#checkOwned(record.key);
    this.#watchers.get(row.kind)?.(...row.path);
  }

  #drop(row: MetadataRow): void {
    this.#take(row);
    this.#checkOwned(row.record.key);
    this.#tracker.dropped(row);
  }

  #add(row: MetadataRow): void {
    this.#rows.set(row.record.key, row);
    addTo(this.#kinds, row.kind, row);
    for (const owner of ownerKeys(row.record)) addTo(this.#owned, owner, row);
    if (row.record.value === null) this.#tombstones.add(row);
    else this.#check(row);
    if (row.pending !== pendingWork.NONE) this.#pending.add(row);
    this.#buckets[row.bucket]!.add(row);
    this.#updateChecksum(row, 1);
  }

  #take(row: MetadataRow): void {
    this.#rows.delete(row.record.key);
    this.#kinds.get(row.kind)!.delete(row);
    for (const owner of ownerKeys(row.record)) {
      const owned = this.#owned.get(owner)!;
      if (owned.delete(row) && owned.size === 0) this.#owned.delete(owner);
    }
    this.#tombstones.delete(row);
    this.#obsolete.delete(row);
    this.#pending.delete(row);
    this.#buckets[row.bucket]!.delete(row);
    this.#updateChecksum(row, -1);
  }

  #checkOwned(owner: string): void {
    for (const row of this.#owned.get(owner) ?? []) this.#check(row);
  }

  #check(row: MetadataRow): void {
    const deletion = endingDeletion(row.record, (key) => this.lastDeletion(key));
    if (deletion === null) this.#obsolete.delete(row);
    else this.#obsolete.set(row, deletion);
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

/** A tombstone has no owners. */
function ownerKeys({ key, value }: MetadataRecord): string[] {
  const parsed = value === null ? null : METADATA.parse(key);
  return parsed === null
    ? []
    : METADATA.ownersOf(parsed).map(({ owner, name }) => ownerKey(owner, name));
}

function addTo<Key>(sets: Map<Key, Set<MetadataRow>>, key: Key, row: MetadataRow): void {
  sets.set(key, (sets.get(key) ?? new Set()).add(row));
}

/**
 * Creates a record whose version is newer than every version in the table.
 * @param deletion for a kind whose records name the last deletion of their topic
 */
export function newRecord(
  table: MetadataTable,
  key: string,
  value: Buffer | null,
  deletion: MetadataVersion | null = null,
): MetadataRecord {
  const version = { counter: table.clock + 1, brokerGroup: table.brokerGroup };
  return { key, version, deletion, value };
}

/** The pending work that a new record inherits from a deletion that is not yet reconciled. */
function leftover(row: MetadataRow | undefined): PendingWork {
  return row === undefined || row.pending === pendingWork.NONE
    ? pendingWork.NONE
    : pendingWork.RECREATE;
}
