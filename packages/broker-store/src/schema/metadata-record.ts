import { type BinaryReader, type BinaryWriter } from './binary.js';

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

/** The largest value that other broker groups accept. */
export const VALUE_BYTES_MAX = 64 * 1024;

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

/** The version of the last deletion of a record's key; null if none is known. */
export function lastDeletionOf(record: MetadataRecord | undefined): MetadataVersion | null {
  return (record?.value === null ? record.version : record?.deletion) ?? null;
}

export function writeVersion(
  writer: BinaryWriter,
  { counter, brokerGroup }: MetadataVersion,
): void {
  writer.varint(counter);
  writer.text(brokerGroup);
}

export function readVersion(reader: BinaryReader): MetadataVersion {
  return { counter: reader.varint(), brokerGroup: reader.text() };
}

/** Key, version, deletion, value: shared by the command and the row. */
export function writeRecord(writer: BinaryWriter, record: MetadataRecord): void {
  const { key, version, deletion, value } = record;
  writer.text(key);
  writeVersion(writer, version);
  writer.flag(deletion !== null);
  if (deletion !== null) writeVersion(writer, deletion);
  writer.flag(value !== null);
  if (value !== null) writer.bytes(value);
}

export function readRecord(reader: BinaryReader): MetadataRecord {
  const key = reader.text();
  const version = readVersion(reader);
  const deletion = reader.flag() ? readVersion(reader) : null;
  return { key, version, deletion, value: reader.flag() ? reader.bytes() : null };
}
