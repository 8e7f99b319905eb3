/* The rows that a backup is read for, and so have readers outside the broker. */

import { checked, type GroupMs } from '@raftmq/base';
import { ClockCorrections } from '@raftmq/protocol';
import { FILE_INFO } from '../archive/file-info.js';
import { type ArchiveFileInfo, type ArchivePart } from '../archive/ports.js';
import { type BinaryReader, type BinaryWriter } from './binary.js';
import {
  readGroup,
  readTopic,
  writeGroup,
  writeTopic,
  type GroupConfig,
  type TopicConfig,
} from './definition-codecs.js';
import { binaryCodec, type Codec } from './kinds.js';
import {
  pendingWork,
  readRecord,
  writeRecord,
  type MetadataRecord,
  type PendingWork,
} from './metadata-record.js';
import { OffsetRanges } from './offset-ranges.js';
import { QueueChanges } from './queue-changes.js';
import { openRow, rowVersion } from './row-format.js';
import { readList, writeList } from './value-codecs.js';

/** A row starts with its version, and has no bytes after its fields. */
function rowCodec<Value>(
  write: (writer: BinaryWriter, value: Value) => void,
  read: (reader: BinaryReader) => Value,
): Codec<Value> {
  const versioned = (writer: BinaryWriter, value: Value): void => {
    writer.byte(rowVersion);
    write(writer, value);
  };
  return {
    ...binaryCodec(versioned, read),
    decode: (bytes, key) => {
      const reader = openRow(bytes, key);
      const value = read(reader);
      reader.finish();
      return value;
    },
  };
}

export interface StoredTopic {
  readonly config: TopicConfig;
  /** The index of the entry that created the topic. It distinguishes recreated topics. */
  readonly epoch: number;
  /** The store timestamp of that entry, or of the first `set-format` command if that is later. */
  readonly createdAtMs: GroupMs;
  /** For a dead-letter topic, the offsets of the dead letters that were resent or discarded. */
  readonly resolved: OffsetRanges;
  /** Those among {@link resolved} that were discarded. */
  readonly discarded: OffsetRanges;
  /** For a FIFO or MIXED topic, the history of its queue count. */
  readonly queueChanges: QueueChanges;
}

export const topicRowCodec = rowCodec<StoredTopic>(
  (writer, { epoch, config, resolved, queueChanges, discarded, createdAtMs }) => {
    writer.varint(epoch);
    writeTopic(writer, config);
    resolved.write(writer);
    queueChanges.write(writer);
    discarded.write(writer);
    writer.varint(createdAtMs);
  },
  (reader) => {
    const epoch = reader.varint();
    const config = readTopic(reader);
    const resolved = new OffsetRanges();
    const discarded = new OffsetRanges();
    const queueChanges = new QueueChanges();
    resolved.read(reader);
    queueChanges.read(reader);
    // A row that was saved before the first `set-format` command can end early.
    if (reader.remainingBytes > 0) discarded.read(reader);
    const createdAtMs = reader.remainingBytes > 0 ? reader.varint() : 0;
    return { epoch, config, resolved, queueChanges, discarded, createdAtMs };
  },
);

export const groupRowCodec = rowCodec<{ readonly config: GroupConfig; readonly epoch: number }>(
  (writer, { config, epoch }) => {
    writeGroup(writer, config);
    writer.varint(epoch);
  },
  (reader) => ({ config: readGroup(reader), epoch: reader.varint() }),
);

export interface StoredQueue {
  /** The offset that the next message gets. */
  readonly endOffset: number;
  /** Rolling checksums of its messages. */
  readonly checksumA: number;
  readonly checksumB: number;
  /** Messages below this offset were deleted by a purge or by per-topic retention. */
  readonly startOffset: number;
  /** The log position of the command that last advanced `startOffset`. */
  readonly trimPosition: number;
}

export const queueRowCodec = rowCodec<StoredQueue>(
  (writer, queue) => {
    writer.varint(queue.endOffset);
    writer.varint(queue.checksumA);
    writer.varint(queue.checksumB);
    if (queue.startOffset === 0) return;
    writer.varint(queue.startOffset);
    writer.varint(queue.trimPosition);
  },
  (reader) => ({
    endOffset: reader.varint(),
    checksumA: reader.varint(),
    checksumB: reader.varint(),
    ...(reader.remainingBytes > 0
      ? { startOffset: reader.varint(), trimPosition: reader.varint() }
      : { startOffset: 0, trimPosition: 0 }),
  }),
);

/** The first fields of a `delivery` row. The broker reads the leases that follow them. */
export interface DeliveryHead {
  readonly isOrdered: boolean;
  /** The index of the entry that last reset the group in this queue, or 0. */
  readonly epoch: number;
  /** Ordered: the committed offset. Concurrent: the next offset to deliver. */
  readonly offset: number;
  /** The number of leases of a concurrent delivery. Without any, all messages below `offset` are consumed. */
  readonly leaseCount: number;
}

export function readDeliveryHead(reader: BinaryReader): DeliveryHead {
  const head = { isOrdered: reader.flag(), epoch: reader.varint(), offset: reader.varint() };
  return { ...head, leaseCount: head.isOrdered ? 0 : reader.count(7) };
}

export interface StoredMetadata {
  readonly record: MetadataRecord;
  readonly pending: PendingWork;
  /** The index of the entry that wrote the record. */
  readonly index: number;
}

export const metadataRowCodec = rowCodec<StoredMetadata>(
  (writer, { pending, index, record }) => {
    writer.byte(pending);
    writer.varint(index);
    writeRecord(writer, record);
  },
  (reader) => {
    const pending = reader.byte();
    if (pending > pendingWork.RECREATE) reader.fail(`has pending work ${pending}`);
    return { pending: pending as PendingWork, index: reader.varint(), record: readRecord(reader) };
  },
);

export interface SharedValues {
  readonly formatVersion: number;
  readonly lastLeaseId: number;
  /** It signs receipt handles; null until it is set. */
  readonly secret: Buffer | null;
  /**
   * Set from a skipped tombstone until the last entry that may depend on the lost one: the position
   * of the tombstone, and the term of that entry.
   */
  readonly skipped: { readonly position: number; readonly throughTerm: number } | null;
}

/** The version byte of this row is the format version, so older builds refuse the state. */
export const sharedValuesCodec = binaryCodec<SharedValues>(
  (writer, { formatVersion, lastLeaseId, secret, skipped }) => {
    writer.byte(formatVersion);
    writer.varint(lastLeaseId);
    writer.bytes(secret ?? Buffer.alloc(0));
    if (skipped === null) return;
    writer.varint(skipped.position);
    writer.varint(skipped.throughTerm);
  },
  (reader) => {
    const formatVersion = reader.byte();
    const lastLeaseId = reader.varint();
    const secret = reader.bytes();
    const skipped =
      reader.remainingBytes > 0
        ? { position: reader.varint(), throughTerm: reader.varint() }
        : null;
    reader.finish();
    return { formatVersion, lastLeaseId, secret: secret.length === 0 ? null : secret, skipped };
  },
);

export const clockRowCodec = rowCodec<ClockCorrections>(
  (writer, { list }) =>
    writeList(writer, list, ({ groupMs, wallMs, index }) => {
      for (const number of [groupMs, wallMs, index]) writer.varint(number);
    }),
  (reader) =>
    readList(reader, 3, () => ({
      groupMs: reader.varint(),
      wallMs: reader.varint(),
      index: reader.varint(),
    })).reduce((all, next) => all.with(next), ClockCorrections.NONE),
);

/**
 * A point from which the log may differ from one that clients have seen. The offsets, positions and
 * lease ids after it may have been given out before, for messages that are lost. See ADR 0067.
 */
export interface Divergence {
  /** When a leader continued the log, in Unix milliseconds. It identifies the divergence. */
  readonly atMs: GroupMs;
  /** The log position at which that leader continued. */
  readonly position: number;
  readonly lastLeaseId: number;
}

export const divergencesCodec = rowCodec<{
  /** Entries were lost, and no leader has continued the log yet. */
  readonly isPending: boolean;
  /** Oldest first. */
  readonly list: readonly Divergence[];
}>(
  (writer, { isPending, list }) => {
    writer.flag(isPending);
    writeList(writer, list, ({ atMs, position, lastLeaseId }) => {
      for (const number of [atMs, position, lastLeaseId]) writer.varint(number);
    });
  },
  (reader) => ({
    isPending: reader.flag(),
    list: readList(reader, 3, () => ({
      atMs: reader.varint(),
      position: reader.varint(),
      lastLeaseId: reader.varint(),
    })),
  }),
);

/** Shared by the command and the row. Omits `damagedObjects`, which only the row has. */
export function writeFileInfo(writer: BinaryWriter, file: ArchiveFileInfo): void {
  const { fromPosition, endPosition, fromMs, throughMs, data, index } = file;
  writer.text(file.name);
  for (const value of [fromPosition, endPosition, fromMs, throughMs]) writer.varint(value);
  for (const { sizeBytes, checksum } of [data, index]) {
    writer.varint(sizeBytes);
    writer.varint(checksum);
  }
  writer.flag(file.hasLoss);
  writer.text(file.location);
}

export function readFileInfo(reader: BinaryReader): ArchiveFileInfo {
  const file = {
    name: reader.text(),
    fromPosition: reader.varint(),
    endPosition: reader.varint(),
    fromMs: reader.varint(),
    throughMs: reader.varint(),
    data: { sizeBytes: reader.varint(), checksum: reader.varint() },
    index: { sizeBytes: reader.varint(), checksum: reader.varint() },
    hasLoss: reader.flag(),
    location: reader.text(),
  };
  return checked(file, FILE_INFO, (problem) => reader.fail(`has an archive file whose ${problem}`));
}

const PARTS: readonly ArchivePart[] = ['data', 'index'];

export const archiveFileCodec = rowCodec<ArchiveFileInfo>(
  (writer, file) => {
    writeFileInfo(writer, file);
    for (const part of PARTS) writer.flag(file.damagedObjects?.includes(part) === true);
  },
  (reader) => {
    const file = readFileInfo(reader);
    const damagedObjects = PARTS.filter(() => reader.flag());
    return damagedObjects.length === 0 ? file : { ...file, damagedObjects };
  },
);
