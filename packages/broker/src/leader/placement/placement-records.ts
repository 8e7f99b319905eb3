import { type BrokerGroupState } from '../../messaging.js';
import { BinaryReader, BinaryWriter } from '../../state/common/binary.js';
import {
  type MetadataRecord,
  type MetadataTable,
  type MetadataVersion,
} from '../../state/tables/metadata-table.js';

/** `homes/<topic>`: the broker groups that message groups are hashed over, ascending. Each version of it is a move. */
export interface PlacementLists {
  /** Before the first move. */
  readonly first: readonly string[];
  readonly wanted: readonly string[];
}

/** The promise of a broker group: behind `ends` it stores nothing of message groups that this move gives to others. */
export interface Fence {
  readonly move: MetadataVersion;
  readonly owners: readonly string[];
  /** By queue id; missing = 0. */
  readonly ends: readonly number[];
}

/** `fences/<topic>/<broker group>`, written by that broker group alone. */
export interface Fences {
  /** Of the topic that the ends are about; 0 = it had none. */
  readonly topicEpoch: number;
  /** Older ones were dropped. */
  readonly isCut: boolean;
  /** Oldest first. */
  readonly list: readonly Fence[];
}

/** In the place of a consumer group: nothing is left for any. */
export const EVERYBODY = '*';

export const placementKey = (topic: string): string => `homes/${topic}`;
export const fencesKey = (topic: string, brokerGroup: string): string =>
  `fences/${topic}/${brokerGroup}`;
/** Its value is the newest move before whose fence the consumer group has finished everything at that broker group. */
export const finishedKey = (topic: string, brokerGroup: string, group: string): string =>
  `finished/${topic}/${brokerGroup}/${group}`;
export const brokerGroupStateKey = (brokerGroup: string): string => `standing/${brokerGroup}`;

const brokerGroupStates: readonly BrokerGroupState[] = ['active', 'retiring', 'left'];

/**
 * A record that is newer than all that the table has.
 * @param deletion that of the topic which it is about: it says nothing about a later one of that name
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

export function encodeFences({ topicEpoch, isCut, list }: Fences): Buffer {
  const writer = new BinaryWriter();
  writer.varint(topicEpoch);
  writer.flag(isCut);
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
    isCut: reader.flag(),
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

/** What the cluster knows of a broker group. */
export function brokerGroupStateIn(table: MetadataTable, brokerGroup: string): BrokerGroupState {
  return brokerGroupStates[table.value(brokerGroupStateKey(brokerGroup))?.[0] ?? 0] ?? 'active';
}

/** @throws MqError LOG_CORRUPTED for a record of one of these kinds that cannot be read */
export function checkPlacementRecord(key: string, value: Buffer): void {
  if (key.startsWith('homes/')) decodePlacement(value);
  else if (key.startsWith('fences/')) decodeFences(value);
  else if (key.startsWith('finished/')) decodeMove(value);
}

function readerOf(value: Buffer): BinaryReader {
  return new BinaryReader(value, 0, value.length, 'record about homes of message groups');
}

function writeNames(writer: BinaryWriter, names: readonly string[]): void {
  writer.varint(names.length);
  for (const name of names) writer.text(name);
}

function readNames(reader: BinaryReader): readonly string[] {
  const names = Array.from({ length: reader.count(1) }, () => reader.text());
  return names.length > 0 ? names : reader.fail('names no broker group');
}
