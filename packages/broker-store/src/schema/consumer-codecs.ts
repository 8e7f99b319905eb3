/* The values of the records about running consumers. */

import { type GroupMs } from '@raftmq/base';
import { type BinaryReader, type BinaryWriter } from './binary.js';
import { binaryCodec } from './kinds.js';
import { readList, writeList } from './value-codecs.js';

/** A filter with which members of a consumer group read a topic. */
export interface StoredSubscription {
  readonly topic: string;
  /** The key of the filter; in a truncated record, a digest of the topic's filters. */
  readonly key: string;
  readonly sinceMs: GroupMs;
  /** Infinity while it has members. */
  readonly endedAtMs: GroupMs;
  readonly isBlocking: boolean;
}

/** The value of a `subscriptions` record (ADR 0069). */
export interface StoredSubscriptions {
  /** `active`: the members differ, or did recently. `truncated`: likewise, but the filters did not fit. */
  readonly state: 'active' | 'agreed' | 'truncated';
  readonly entries: readonly StoredSubscription[];
}

/** A state is stored as its index in this list. */
const STATES = [undefined, 'active', 'agreed', 'truncated'] as const;

/** One item of {@link StoredSubscriptions.entries}. */
export function writeSubscription(writer: BinaryWriter, entry: StoredSubscription): void {
  writer.text(entry.topic);
  writer.text(entry.key);
  writer.varint(Math.floor(entry.sinceMs));
  writer.varint(entry.endedAtMs === Infinity ? 0 : Math.ceil(entry.endedAtMs));
  writer.flag(entry.isBlocking);
}

export const subscriptionsCodec = binaryCodec<StoredSubscriptions>(
  (writer, { state, entries }) => {
    writer.byte(STATES.indexOf(state));
    for (const entry of entries) writeSubscription(writer, entry);
  },
  (reader) => {
    const state = STATES[reader.byte()] ?? reader.fail('has an unknown state');
    const entries: StoredSubscription[] = [];
    while (reader.remainingBytes > 0)
      entries.push({
        topic: reader.text(),
        key: reader.text(),
        sinceMs: reader.varint(),
        endedAtMs: reader.varint() || Infinity,
        isBlocking: reader.flag(),
      });
    return { state, entries };
  },
);

type ByQueue = readonly (readonly [queueId: number, value: number])[];

/** A consumer that must be corrected. One without a name and queues means that others did not fit. */
export interface StaleConsumer {
  /** Its client ID, or else its address. */
  readonly name: string;
  readonly hasClientId: boolean;
  readonly isBroadcasting: boolean;
  /** -1 stands for every negative offset. */
  readonly nextOffsets: ByQueue;
}

/** A consumer that has passed a divergence, with the time of that divergence in each queue. */
export type VerifiedConsumer = readonly [clientId: string, divergences: ByQueue];

/** The value of a `cursors` record (ADR 0081). */
export interface StoredTopicCursors {
  readonly changedAtMs: GroupMs;
  readonly topicEpoch: number;
  readonly startsAtFirst: boolean;
  readonly resetOffsets: ByQueue;
  readonly verified: readonly VerifiedConsumer[];
  readonly stale: readonly StaleConsumer[];
}

const CURSORS_VERSION = 1;

function writeByQueue(writer: BinaryWriter, values: ByQueue, bias = 0): void {
  writeList(writer, values, ([queueId, value]) => {
    writer.varint(queueId);
    // A client may pull at any offset.
    writer.varint(Math.min(Math.max(0, value + bias), Number.MAX_SAFE_INTEGER));
  });
}

function readByQueue(reader: BinaryReader, bias = 0): ByQueue {
  return readList(reader, 2, () => [reader.varint(), reader.varint() - bias] as const);
}

/** One item of {@link StoredTopicCursors.verified}. */
export function writeVerifiedConsumer(
  writer: BinaryWriter,
  [clientId, queues]: VerifiedConsumer,
): void {
  writer.text(clientId);
  writeByQueue(writer, queues);
}

/** One item of {@link StoredTopicCursors.stale}. */
export function writeStaleConsumer(writer: BinaryWriter, consumer: StaleConsumer): void {
  writer.text(consumer.name);
  writer.flag(consumer.hasClientId);
  writer.flag(consumer.isBroadcasting);
  writeByQueue(writer, consumer.nextOffsets, 1);
}

/** Only its writer needs such a record, so one of another version is decoded as null. */
export const cursorsCodec = binaryCodec<StoredTopicCursors | null>(
  (writer, value) => {
    const { changedAtMs, topicEpoch, startsAtFirst, resetOffsets, verified, stale } = value!;
    writer.byte(CURSORS_VERSION);
    writer.varint(Math.floor(changedAtMs));
    writer.varint(topicEpoch);
    writer.flag(startsAtFirst);
    writeByQueue(writer, resetOffsets);
    for (const consumer of verified) writeVerifiedConsumer(writer, consumer);
    writer.text('');
    for (const consumer of stale) writeStaleConsumer(writer, consumer);
  },
  (reader) => {
    if (reader.byte() !== CURSORS_VERSION) return null;
    const head = {
      changedAtMs: reader.varint(),
      topicEpoch: reader.varint(),
      startsAtFirst: reader.flag(),
      resetOffsets: readByQueue(reader),
    };
    const verified: VerifiedConsumer[] = [];
    for (let name = reader.text(); name !== ''; name = reader.text())
      verified.push([name, readByQueue(reader)]);
    const stale: StaleConsumer[] = [];
    while (reader.remainingBytes > 0)
      stale.push({
        name: reader.text(),
        hasClientId: reader.flag(),
        isBroadcasting: reader.flag(),
        nextOffsets: readByQueue(reader, 1),
      });
    return { ...head, verified, stale };
  },
);
