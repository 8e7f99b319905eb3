import { Slicer, type SchedulingClock, type GroupMs } from '@raftmq/base';
import {
  decodeStoredMessage,
  encodeOffsetMessageId,
  isStoredMessage,
  propertyName,
  parseStoredHost,
  storedMessageId,
  storedPhysicalOffset,
  type StoredMessage,
} from '@raftmq/protocol';
import { type ArchivedRecord, type ConsumeQueueStore } from '@raftmq/broker-store';
import { ENTRY_HEADER_SIZE_BYTES, entryType, type Entry } from '@raftmq/raft';
import { decodeCommand, isCommandOfKind } from '../../state/commands/index.js';
import { type PutTimer } from '../../state/commands/timers.js';
import { type PutHalf } from '../../state/commands/transactions.js';
import { decodeOutcome, type TransactionOutcome } from '../../state/tables/half-table.js';
import { outcomeKey } from '../../state/tables/transaction-ids.js';
import { type Tables } from '../../state/tables/tables.js';
import { timersOfCommand } from './pending-timers.js';
import { type CombinedLog } from '../../state/combined-log.js';

/**
 * The state of a message found in the log.
 * - `VISIBLE`: it is in its queue.
 * - `HIDDEN`: its ConsumeQueue does not point to it, as after its topic was deleted.
 * - `TIMER`: a pending delayed message.
 * - `HALF`: a half message whose transaction is open.
 * - `TIMER_OVER`, `HALF_OVER`: no longer pending. A message that was delivered or committed is also
 *   found a second time, as `VISIBLE`.
 */
type FoundState = 'VISIBLE' | 'HIDDEN' | 'TIMER' | 'TIMER_OVER' | 'HALF' | 'HALF_OVER';

interface StoredRecord extends Omit<ArchivedRecord, 'entryPosition'> {
  /** Absent if the record is archived. */
  readonly entry?: Entry;
}

/** A stored message as queries find it. */
export interface FoundMessage {
  readonly state: FoundState;
  /** `body` is a view. Queue, offset and position are meaningless in delayed and half messages. */
  readonly message: StoredMessage;
  /** The position of the record; for a delayed or half message, of the command that holds it. */
  readonly position: number;
  readonly sizeBytes: number;
  /** RocketMQ's offset message id: the store host and `position`. */
  readonly offsetMessageId: string;
  /** Delivery time of a timer; 0 for other messages. */
  readonly dueMs: GroupMs;
  /** The transaction's outcome while it is retained; null for other messages. */
  readonly outcome: TransactionOutcome | null;
  /** The message or the command, and the store time of its entry. */
  readonly stored: StoredRecord;
}

/** Whether the user of a query may read a record. */
export type ReadTest = (record: Buffer) => boolean;

export const READS_ALL: ReadTest = () => true;

export interface MessageSource {
  readonly tables: Pick<Tables, 'cold' | 'halves' | 'timers'>;
  readonly consumeQueues: Pick<ConsumeQueueStore, 'read'>;
  readonly log: CombinedLog;
  readonly clock: SchedulingClock;
}

/**
 * The message at exactly `position`; null if there is none or it was deleted.
 * @throws MqError ARCHIVE_UNAVAILABLE
 */
export async function readFoundMessage(
  source: MessageSource,
  position: number,
): Promise<FoundMessage | null> {
  const entry = await source.log.entryAt(position);
  if (entry === null) {
    const archived = await source.log.archiveOf(position)?.recordAt(position);
    return archived ? foundIn(source, archived) : null;
  }
  for (const at of recordsOf(entry))
    if (entry.position + at === position) return foundIn(source, storedAt(entry, at));
  return null;
}

/** A message in the stored layout, read only. A delayed or half message has no placement. */
export function recordOf({ stored }: FoundMessage): Buffer {
  return messageAt(stored.record, 0);
}

/** The record at `at`, or the message in the `put-timer` or `put-half` command there. */
function messageAt(frame: Buffer, at: number): Buffer {
  const sizeBytes = frame.readUInt32BE(at);
  if (isStoredMessage(frame, at)) return frame.subarray(at, at + sizeBytes);
  const command = decodeCommand(frame, at, sizeBytes) as PutTimer | PutHalf;
  return command.kind === 'put-timer' ? command.record : command.message;
}

/**
 * Resolves a message index hit for a message id: the message at `position`, or the delayed and half
 * messages with that id in the entry that starts at `position`.
 */
export async function readById(
  source: MessageSource,
  position: number,
  messageId: string,
): Promise<readonly FoundMessage[]> {
  const entry = await source.log.entryAt(position);
  if (entry === null) return readArchivedById(source, position, messageId);
  const found: FoundMessage[] = [];
  const slicer = new Slicer(source.clock);
  for (const at of recordsOf(entry)) {
    const waits = entry.position === position && containsPendingMessage(entry.frame, at);
    if (!waits && (entry.position + at !== position || !isStoredMessage(entry.frame, at))) continue;
    if (slicer.isDue) await slicer.pause();
    // Compare first: finding the state of a delayed message reads the timers.
    if (storedMessageId(messageAt(entry.frame, at)) !== messageId) continue;
    const one = await foundIn(source, storedAt(entry, at));
    if (one !== null) found.push(one);
  }
  return found;
}

async function readArchivedById(
  source: MessageSource,
  position: number,
  messageId: string,
): Promise<readonly FoundMessage[]> {
  const archive = source.log.archiveOf(position);
  if (archive === null) return [];
  const message = await archive.recordAt(position);
  const range = { fromPosition: position, endPosition: position + 1 };
  const found: FoundMessage[] = [];
  const slicer = new Slicer(source.clock);
  for await (const stored of message === null ? archive.commands(null, range) : [message]) {
    const { record } = stored;
    if (slicer.isDue) await slicer.pause();
    if (!isStoredMessage(record, 0) && !containsPendingMessage(record, 0)) continue;
    if (storedMessageId(messageAt(record, 0)) !== messageId) continue;
    const one = await foundIn(source, stored);
    if (one !== null) found.push(one);
  }
  return found;
}

function storedAt(entry: Entry, at: number): StoredRecord {
  const { frame, position, storeTimestampMs } = entry;
  const record = frame.subarray(at, at + frame.readUInt32BE(at));
  return { record, position: position + at, storeTimestampMs, entry };
}

async function foundIn(source: MessageSource, stored: StoredRecord): Promise<FoundMessage | null> {
  const { record, position } = stored;
  const sizeBytes = record.length;
  const found = (message: StoredMessage): Omit<FoundMessage, 'state'> => {
    const offsetMessageId = encodeOffsetMessageId(parseStoredHost(message.storeHost), position);
    return { message, position, sizeBytes, offsetMessageId, dueMs: 0, outcome: null, stored };
  };
  if (isStoredMessage(record, 0)) {
    if (storedPhysicalOffset(record) !== position) return null;
    const message = decodeStoredMessage(record);
    const { topic, queueId, queueOffset } = message;
    const slice = source.consumeQueues.read(topic, queueId, queueOffset, 1);
    const visible = slice.count === 1 && slice.positions[0] === position;
    return { ...found(message), state: visible ? 'VISIBLE' : 'HIDDEN' };
  }
  if (!containsPendingMessage(record, 0)) return null;
  const command = decodeCommand(record, 0, sizeBytes);

  if (command.kind === 'put-timer') {
    const { dueMs, record } = command;
    const message = decodeStoredMessage(record);
    const { done } = await timersOfCommand(source, dueMs, record).next();
    return { ...found(message), state: done === true ? 'TIMER_OVER' : 'TIMER', dueMs };
  }
  if (command.kind !== 'put-half') return null;
  const message = decodeStoredMessage(command.message);
  const { topic, messageId, properties } = message;
  const { halves, cold } = source.tables;
  const id = properties.get(propertyName.TRANSACTION_ID) ?? messageId;
  if (halves.find(topic, id) !== undefined) return { ...found(message), state: 'HALF' };
  const row = await cold.get(outcomeKey(topic, id));
  const outcome = row === null ? null : decodeOutcome(row);
  return { ...found(message), state: 'HALF_OVER', outcome };
}

function containsPendingMessage(frame: Buffer, at: number): boolean {
  return isCommandOfKind(frame, at, 'put-timer', 'put-half');
}

/**
 * The start of each record in an entry's frame. Walks from the first record, because a position
 * supplied by a client cannot be trusted to be a record boundary.
 */
function* recordsOf({ frame, type, recordCount }: Entry): Iterable<number> {
  if (type !== entryType.records) return;
  let at = ENTRY_HEADER_SIZE_BYTES;
  for (let left = recordCount; left > 0; left--) {
    yield at;
    at += frame.readUInt32BE(at);
  }
}
