/* The values of the records about broker groups, and about the placement of topics on them (ADR 0021). */

import { type BrokerGroupState } from '@raftmq/protocol';
import { type BinaryReader } from './binary.js';
import { binaryCodec } from './kinds.js';
import { readVersion, writeVersion, type MetadataVersion } from './metadata-record.js';
import { readList, readTexts, writeList, writeTexts } from './value-codecs.js';

/** An address of one replica: its internal or its advertised one. */
export interface ReplicaAddress {
  readonly nodeId: number;
  readonly host: string;
  readonly port: number;
}

export const replicasCodec = binaryCodec<readonly ReplicaAddress[]>(
  (writer, replicas) =>
    writeList(writer, replicas, ({ nodeId, host, port }) => {
      writer.varint(nodeId);
      writer.text(host);
      writer.varint(port);
    }),
  (reader) =>
    readList(reader, 3, () => ({
      nodeId: reader.varint(),
      host: reader.text(),
      port: reader.varint(),
    })),
);

/** A state is stored as its index in this list. An unknown one counts as the first. */
const STATES: readonly BrokerGroupState[] = ['active', 'decommissioning', 'left'];

export const brokerGroupStateCodec = binaryCodec<BrokerGroupState>(
  (writer, state) => writer.byte(STATES.indexOf(state)),
  (reader) => STATES[reader.byte()] ?? 'active',
);

/** The values of `diskRetention`, beginning with the one that deletes the least. Records store the index. */
export const DISK_RETENTIONS = ['off', 'consumed', 'all'] as const;

/** The retention settings of a replica, or those that apply to its broker group. */
export interface RetentionLimits {
  readonly retentionMs: number;
  /** 0 = no limit. */
  readonly retentionBytes: number;
  readonly diskRetention: (typeof DISK_RETENTIONS)[number];
}

export const replicaRetentionCodec = binaryCodec<RetentionLimits>(
  (writer, { retentionMs, retentionBytes, diskRetention }) => {
    writer.varint(retentionMs);
    writer.varint(retentionBytes);
    writer.byte(DISK_RETENTIONS.indexOf(diskRetention));
  },
  (reader) => ({
    retentionMs: reader.varint(),
    retentionBytes: reader.varint(),
    diskRetention: DISK_RETENTIONS[reader.byte()] ?? 'off',
  }),
);

/**
 * The value of a `placement` record: the broker groups that a topic's message groups are hashed
 * over, sorted by name. Each version of the record is one move.
 */
export interface PlacementLists {
  /** The owners before the first move. */
  readonly first: readonly string[];
  readonly wanted: readonly string[];
}

export const placementCodec = binaryCodec<PlacementLists>(
  (writer, { first, wanted }) => {
    writeTexts(writer, first);
    writeTexts(writer, wanted);
  },
  (reader) => ({ first: readOwners(reader), wanted: readOwners(reader) }),
);

/**
 * A broker group's guarantee for one move: at or after the offsets in `ends`, it stores no message
 * of a message group that the move assigns to another broker group.
 */
export interface Fence {
  readonly move: MetadataVersion;
  readonly owners: readonly string[];
  /** End offsets by queue id; a missing entry means 0. */
  readonly ends: readonly number[];
}

/** The value of a `fences` record. Only its broker group writes it. */
export interface Fences {
  /** The topic epoch that the end offsets refer to; 0 if the broker group did not have the topic. */
  readonly topicEpoch: number;
  /** Whether older fences were dropped from the list. */
  readonly isTruncated: boolean;
  /** Oldest first. */
  readonly list: readonly Fence[];
}

const moveCodec = binaryCodec(writeVersion, readVersion);

export const fencesCodec = binaryCodec<Fences>(
  (writer, { topicEpoch, isTruncated, list }) => {
    writer.varint(topicEpoch);
    writer.flag(isTruncated);
    writeList(writer, list, ({ move, owners, ends }) => {
      writer.bytes(moveCodec.encode(move));
      writeTexts(writer, owners);
      writeList(writer, ends, (end) => writer.varint(end));
    });
  },
  (reader) => ({
    topicEpoch: reader.varint(),
    isTruncated: reader.flag(),
    list: readList(reader, 3, () => ({
      move: moveCodec.decode(reader.bytes(), 'the move of a fence'),
      owners: readOwners(reader),
      ends: readList(reader, 1, () => reader.varint()),
    })),
  }),
);

/** The size of a mark in {@link Finished.lite}. */
export const LITE_MARK_BYTES = 6;

/** The value of a `finished` record. */
export interface Finished {
  /** The newest move before whose fence the consumer group has consumed everything. */
  readonly move: MetadataVersion;
  /** For a LITE topic: the marks that leave the record's index when divided by `parts` (ADR 0070). */
  readonly lite?: { readonly parts: number; readonly marks: ReadonlySet<number> };
}

export const finishedCodec = binaryCodec<Finished>(
  (writer, { move, lite }) => {
    writeVersion(writer, move);
    if (lite === undefined) return;
    const list = Buffer.alloc(lite.marks.size * LITE_MARK_BYTES);
    let at = 0;
    for (const mark of lite.marks) at = list.writeUIntBE(mark, at, LITE_MARK_BYTES);
    writer.byte(lite.parts - 1);
    writer.rest(list);
  },
  (reader) => {
    const move = readVersion(reader);
    if (reader.remainingBytes === 0) return { move };
    const parts = reader.byte() + 1;
    const list = reader.rest();
    const marks = new Set<number>();
    for (let at = 0; at + LITE_MARK_BYTES <= list.length; at += LITE_MARK_BYTES)
      marks.add(list.readUIntBE(at, LITE_MARK_BYTES));
    return { move, lite: { parts, marks } };
  },
);

function readOwners(reader: BinaryReader): readonly string[] {
  const names = readTexts(reader);
  return names.length > 0 ? names : reader.fail('names no broker group');
}
