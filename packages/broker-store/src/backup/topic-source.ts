/* What `raftmq restore topic` reads: backup-topic.ts from a backup, archived-topic.ts from bare files. */
import { errorText } from '@raftmq/base';
import {
  checkStoredMessage,
  isStoredMessage,
  storedSizeBytes,
  storedTopic,
  type TopicAttributes,
  type TopicType,
  type ClockCorrections,
} from '@raftmq/protocol';
import { ENTRY_HEADER_SIZE_BYTES, entryType, type Entry } from '@raftmq/raft';
import { eachRecord, type DataBlock } from '../archive/data-format.js';
import { RECORD_BYTES_MIN } from '../archive/layout.js';
import { damaged, decoded } from './manifest.js';
import { type Records } from './position-merge.js';

/** The fields of a topic's row that a restore needs. */
export interface TopicRow {
  /** Index of the entry that created the topic. Earlier messages belong to a deleted namesake. */
  readonly epoch: number;
  readonly type: TopicType;
  readonly queues: number;
  readonly permission: number;
  /** The numbers of queues that a FIFO or MIXED topic has had, including the current one. */
  readonly queueCounts: readonly number[];
}

/** The offsets of a queue. The log of the backup may start later than `startOffset`. */
export interface QueueRow {
  readonly startOffset: number;
  readonly endOffset: number;
}

/** The messages of a topic that are outside its queues and timers. */
export interface Unfinished {
  readonly openTransactions: number;
  /** Numbers of messages by consumer group. */
  readonly retries: ReadonlyMap<string, number>;
  readonly deadLetters: ReadonlyMap<string, number>;
}

/** The part of a topic that one broker group had. Methods throw MqError BACKUP_DAMAGED. */
export interface TopicSource {
  /** A SHA-256 digest in hexadecimal, which is equal for sources with the same messages. */
  readonly id: string;
  /** About the number of bytes that {@link stored} reads. */
  readonly sizeBytes: number;
  readonly row: TopicRow;
  /** The queues that have had messages, by ID. */
  readonly queues: ReadonlyMap<number, QueueRow>;
  /** null if they are unknown. */
  readonly attributes: TopicAttributes | null;
  /** For the times in its records and timers, which are group time. null if they are unknown. */
  readonly clockCorrections: ClockCorrections | null;
  /** The broker groups that had queues of the topic, as far as they are known. */
  readonly brokerGroups: readonly string[];
  /** Whether message groups of the topic may have moved between broker groups. */
  readonly wasReassigned: boolean;
  /** The messages that `accept-loss` had given up. Known after a complete pass of {@link stored}. */
  readonly acceptedLossCount?: number;
  /** Yields the messages in the topic's queues, in store order. */
  stored(progress: (readBytes: number) => void): Records;
  /** Whether exactly these offsets are absent from {@link stored}, and the source reports that itself. */
  isKnownGap?(queueId: number, fromOffset: number, endOffset: number): boolean;
  /** Yields the delayed messages that were not yet due, in the order of their due times. */
  delayed(): AsyncGenerator<readonly { dueMs: number; record: Buffer }[], void>;
  /** Counts the topic's open transactions, pending retries and dead letters. */
  unfinished(progress: (readBytes: number) => void): Promise<Unfinished>;
}

/**
 * The stored messages of some topics in a log entry, as views of its frame.
 * @throws MqError BACKUP_DAMAGED
 */
export function messagesOf(
  { type, frame, recordCount, index }: Entry,
  path: string,
  isWanted: (topic: string) => boolean,
): Buffer[] {
  if (type !== entryType.records) return [];
  const messages = decoded(path, () => {
    const records: Buffer[] = [];
    for (let at = ENTRY_HEADER_SIZE_BYTES; records.length < recordCount;) {
      const sizeBytes = storedSizeBytes(frame, at);
      if (sizeBytes < RECORD_BYTES_MIN || at + sizeBytes > frame.length)
        throw new Error(`a record of entry ${index} has an invalid size`);
      records.push(frame.subarray(at, (at += sizeBytes)));
    }
    return records.filter((record) => isStoredMessage(record));
  });
  return messages.filter((record) => isMessageOf(record, path, isWanted));
}

/**
 * The stored messages in a block of an archive file.
 * @throws MqError BACKUP_DAMAGED
 */
export async function messagesIn(block: DataBlock, path: string): Promise<Buffer[]> {
  const records: Buffer[] = [];
  await eachRecord(block, (bytes, at) => {
    const record = bytes.subarray(at, at + storedSizeBytes(bytes, at));
    checkStoredMessage(record);
    if (storedTopic(record) !== block.topic)
      throw new Error(`the block at offset ${block.at} has a message of another topic`);
    records.push(record);
  }).catch((error: unknown) => {
    throw damaged(path, errorText(error));
  });
  return records;
}

/**
 * Whether a message belongs to a wanted topic. Only then is all of it validated.
 * @throws MqError BACKUP_DAMAGED
 */
export function isMessageOf(
  record: Buffer,
  path: string,
  isWanted: (topic: string) => boolean,
): boolean {
  return decoded(path, () => {
    if (!isWanted(storedTopic(record))) return false;
    checkStoredMessage(record);
    return true;
  });
}
