import { BinaryReader, BinaryWriter } from '@raftmq/broker-store/schema';
import { type BrokerGroupState, type TopicConfig } from '../../messaging.js';
import {
  type MetadataRecord,
  type MetadataTable,
  type MetadataVersion,
} from '../../state/tables/metadata-table.js';

/**
 * The value of a topic's placement record (see {@link placementKey}): the broker groups that its
 * message groups are hashed over, sorted by name. Each version of the record is one move.
 */
export interface PlacementLists {
  /** The owners before the first move. */
  readonly first: readonly string[];
  readonly wanted: readonly string[];
}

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

/** The value of `fences/<topic>/<broker group>`. Only that broker group writes the record. */
export interface Fences {
  /**
   * The topic epoch that the end offsets refer to; 0 if the broker group did not have the topic.
   */
  readonly topicEpoch: number;
  /** Whether older fences were dropped from the list. */
  readonly isTruncated: boolean;
  /** Oldest first. */
  readonly list: readonly Fence[];
}

/** Replaces the consumer group name in {@link finishedKey}: the record applies to all groups. */
export const ALL_GROUPS = '*';

/** The kind of placement records. It is part of their stored keys, so it cannot be renamed. */
export const PLACEMENT_KIND = 'placement';
export const placementKey = (topic: string): string => `${PLACEMENT_KIND}/${topic}`;

/** The topic in a {@link placementKey}; null for a key of another kind. */
export function placementTopicOf(key: string): string | null {
  return key.startsWith(`${PLACEMENT_KIND}/`) ? key.slice(PLACEMENT_KIND.length + 1) : null;
}

export const fencesKey = (topic: string, brokerGroup: string): string =>
  `fences/${topic}/${brokerGroup}`;
/**
 * The key of the record that holds the newest move whose fence the consumer group has reached at
 * the broker group, which means that it has consumed every message before the fence.
 */
export const finishedKey = (topic: string, brokerGroup: string, group: string): string =>
  `finished/${topic}/${brokerGroup}/${group}`;
export const brokerGroupStateKey = (brokerGroup: string): string => `broker-state/${brokerGroup}`;
/** The record is one byte, and 1 means drained. Only that broker group writes it. */
export const drainedKey = (brokerGroup: string): string => `drained/${brokerGroup}`;

/** Remoting producers choose the queue of an ordered message among the writable ones. */
export function ignoresDrain({ type }: TopicConfig): boolean {
  return type === 'FIFO' || type === 'LITE';
}

/** See `api/common/drain.ts`. */
export function isDrainedIn(table: MetadataTable, brokerGroup: string): boolean {
  return table.value(drainedKey(brokerGroup))?.[0] === 1;
}

/** A state is stored as its index in this list. */
const brokerGroupStates: readonly BrokerGroupState[] = ['active', 'decommissioning', 'left'];

/**
 * Creates a record whose version is newer than every version in the table.
 * @param deletion the last deletion of the topic that the record refers to, so that the record does
 *   not apply to a topic that is recreated later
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

export function encodePlacement({ first, wanted }: PlacementLists): Buffer {
  const writer = new BinaryWriter();
  writeNames(writer, first);
  writeNames(writer, wanted);
  return writer.finish();
}

export function decodePlacement(value: Buffer): PlacementLists {
  const reader = readerOf(value);
  return { first: readNames(reader), wanted: readNames(reader) };
}

export function encodeFences({ topicEpoch, isTruncated, list }: Fences): Buffer {
  const writer = new BinaryWriter();
  writer.varint(topicEpoch);
  writer.flag(isTruncated);
  writer.varint(list.length);
  for (const { move, owners, ends } of list) {
    writer.bytes(encodeMove(move));
    writeNames(writer, owners);
    writer.varint(ends.length);
    for (const end of ends) writer.varint(end);
  }
  return writer.finish();
}

export function decodeFences(value: Buffer): Fences {
  const reader = readerOf(value);
  return {
    topicEpoch: reader.varint(),
    isTruncated: reader.flag(),
    list: Array.from({ length: reader.count(3) }, () => ({
      move: decodeMove(reader.bytes()),
      owners: readNames(reader),
      ends: Array.from({ length: reader.count(1) }, () => reader.varint()),
    })),
  };
}

export function encodeMove({ counter, brokerGroup }: MetadataVersion): Buffer {
  const writer = new BinaryWriter();
  writer.varint(counter);
  writer.text(brokerGroup);
  return writer.finish();
}

export function decodeMove(value: Buffer): MetadataVersion {
  const reader = readerOf(value);
  return { counter: reader.varint(), brokerGroup: reader.text() };
}

export function encodeBrokerGroupState(brokerGroupState: BrokerGroupState): Buffer {
  return Buffer.of(brokerGroupStates.indexOf(brokerGroupState));
}

/** The replicated state of a broker group; `active` if it has no record. */
export function brokerGroupStateIn(table: MetadataTable, brokerGroup: string): BrokerGroupState {
  return brokerGroupStates[table.value(brokerGroupStateKey(brokerGroup))?.[0] ?? 0] ?? 'active';
}

/**
 * Validates a placement, fence or finished record. Other kinds are ignored.
 * @throws MqError LOG_CORRUPTED if the value cannot be decoded
 */
export function checkPlacementRecord(key: string, value: Buffer): void {
  if (placementTopicOf(key) !== null) decodePlacement(value);
  else if (key.startsWith('fences/')) decodeFences(value);
  else if (key.startsWith('finished/')) decodeMove(value);
}

function readerOf(value: Buffer): BinaryReader {
  return new BinaryReader(value, 0, value.length, 'placement record');
}

function writeNames(writer: BinaryWriter, names: readonly string[]): void {
  writer.varint(names.length);
  for (const name of names) writer.text(name);
}

function readNames(reader: BinaryReader): readonly string[] {
  const names = Array.from({ length: reader.count(1) }, () => reader.text());
  return names.length > 0 ? names : reader.fail('names no broker group');
}
