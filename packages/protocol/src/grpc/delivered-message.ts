import { hash } from 'node:crypto';
import { crc32OfRange } from '@raftmq/base';
import * as tags from '../generated/tags.js';
import { bodyEncoding, digestType, type Resource } from '../model/message.js';
import { messageType, type MessageType } from '../model/topic.js';
import { splitFullName } from '../model/names.js';
import {
  KEY_SEPARATOR,
  type PropertyCursor,
  propertyName,
  propertyNameHash,
  reservedPropertyNames,
} from '../stored/properties.js';
import { recordWithBody } from '../stored/compressed-body.js';
import { encodeResource } from './shared.js';
import {
  storedBody,
  storedBodyCrc,
  storedBornHost,
  storedBornTimestampMs,
  storedProperties,
  storedQueueId,
  storedQueueOffset,
  storedStoreHost,
  storedStoreTimestampMs,
  storedSysFlag,
  storedTopic,
} from '../stored/stored-fields.js';
import { sysFlag } from '../stored/stored-message.js';
import { WireWriter } from './wire.js';

/** One delivery of a stored message. */
export interface Delivery {
  /** The record in the stored layout, with a body that the client can decompress; read only. */
  readonly record: Buffer;
  /** ASCII. Empty if the message is not leased; the delivery fields are then omitted. */
  readonly receiptHandle: string;
  /** From 1. */
  readonly deliveryAttempt: number;
  readonly invisibleMs: number;
}

/**
 * The checksum with which a consumer verifies a body. CRC32 is written as the Java SDK expects it:
 * in upper-case hexadecimal without leading zeros.
 */
export type BodyDigestName = 'MD5' | 'CRC32' | 'STORED_CRC32';

/** The slots of the system properties. */
export const slot = {
  TAG: 0,
  KEYS: 1,
  MESSAGE_ID: 2,
  GROUP: 3,
  TRACE: 4,
  BORN_HOST: 5,
  TIMER: 6,
  DLQ_TOPIC: 7,
  DLQ_ID: 8,
  LITE: 9,
  PRIORITY: 10,
  EXACT_KEYS: 11,
  DELAY: 12,
  HIDDEN: 13,
} as const;
const SLOT_COUNT = 14;

/** A property that is not simply a user property. */
export interface KnownName {
  readonly name: Buffer;
  readonly hash: number;
  readonly slot: number;
  /** Also delivered as a user property. */
  readonly visible: boolean;
}

const slotByName: ReadonlyMap<string, number> = new Map<string, number>([
  [propertyName.TAGS, slot.TAG],
  [propertyName.KEYS, slot.KEYS],
  [propertyName.UNIQ_KEY, slot.MESSAGE_ID],
  [propertyName.SHARDING_KEY, slot.GROUP],
  [propertyName.TRACE_CONTEXT, slot.TRACE],
  [propertyName.BORN_HOST, slot.BORN_HOST],
  [propertyName.TIMER_DELIVER_MS, slot.TIMER],
  [propertyName.TIMER_OUT_MS, slot.TIMER],
  [propertyName.DLQ_ORIGIN_TOPIC, slot.DLQ_TOPIC],
  [propertyName.DLQ_ORIGIN_MESSAGE_ID, slot.DLQ_ID],
  [propertyName.LITE_TOPIC, slot.LITE],
  [propertyName.PRIORITY, slot.PRIORITY],
  [propertyName.EXACT_KEYS, slot.EXACT_KEYS],
  [propertyName.DELAY_LEVEL, slot.DELAY],
  [propertyName.TIMER_DELAY_MS, slot.DELAY],
  [propertyName.TIMER_DELAY_SEC, slot.DELAY],
]);

/** Every reserved name, and every name with a slot. */
export const knownNames: readonly KnownName[] = Array.from(
  new Set([...reservedPropertyNames, ...slotByName.keys()]),
  (text) => ({
    name: Buffer.from(text),
    hash: propertyNameHash(text),
    slot: slotByName.get(text) ?? slot.HIDDEN,
    visible: !reservedPropertyNames.has(text),
  }),
);

/** Colliding names share a list. */
const knownByHash = new Map<number, KnownName[]>();
for (const known of knownNames)
  knownByHash.set(known.hash, [...(knownByHash.get(known.hash) ?? []), known]);

/**
 * The properties of the current record, as byte ranges. Encoding is synchronous, so all records
 * share one instance and no garbage is created.
 */
class PropertyRanges {
  /** Has the bit `1 << slot` for each property that is not empty. */
  present = 0;
  readonly starts = new Int32Array(SLOT_COUNT);
  /** Exclusive. */
  readonly ends = new Int32Array(SLOT_COUNT);
  /** nameStart, nameEnd, valueStart, valueEnd of each user property. */
  user: number[] = [];
  userCount = 0;

  scan(cursor: PropertyCursor): void {
    this.clear();
    while (cursor.next()) this.add(find(cursor), cursor.nameStart, cursor.nameEnd, cursor.valueEnd);
  }

  clear(): void {
    this.present = 0;
    // One message with thousands of properties must not retain memory forever.
    if (this.user.length > 4096 && this.userCount < 1024) this.user = [];
    this.userCount = 0;
  }

  /** @param nameEnd the offset of the separator before the value */
  add(known: KnownName | null, nameStart: number, nameEnd: number, valueEnd: number): void {
    const valueStart = nameEnd + 1;
    if (known !== null) {
      const bit = 1 << known.slot;
      this.present = valueEnd > valueStart ? this.present | bit : this.present & ~bit;
      this.starts[known.slot] = valueStart;
      this.ends[known.slot] = valueEnd;
      if (!known.visible) return;
    }
    const at = this.userCount++ * 4;
    this.user[at] = nameStart;
    this.user[at + 1] = nameEnd;
    this.user[at + 2] = valueStart;
    this.user[at + 3] = valueEnd;
  }

  has(index: number): boolean {
    return (this.present & (1 << index)) !== 0;
  }

  text(index: number, record: Buffer): string {
    return this.has(index) ? record.toString('utf8', this.starts[index], this.ends[index]) : '';
  }
}

function find(cursor: PropertyCursor): KnownName | null {
  const candidates = knownByHash.get(cursor.nameHash);
  if (candidates === undefined) return null;
  for (let i = 0; i < candidates.length; i++) {
    const known = candidates[i]!;
    if (cursor.nameIs(known.name, known.hash)) return known;
  }
  return null;
}

/** The properties of the record that was scanned last. */
export const ranges = new PropertyRanges();

/** The bytes of a topic's Resource as {@link encodeReceiveMessagePart} expects them. */
export function encodeTopicResource(topic: Resource): Buffer {
  return encodeResource(topic);
}

/**
 * Encodes a ReceiveMessageResponse with one message, copying bytes directly from the stored record.
 *
 * @param topicResource the topic as the consumer spelled it, from {@link encodeTopicResource}; null
 *   uses the record's topic, split into namespace and name
 * @param digest every official SDK can verify MD5; the stored CRC32 costs nothing, but only
 *   RaftMQ's client can verify it
 */
export function encodeReceiveMessagePart(
  delivery: Delivery,
  topicResource: Buffer | null,
  digest: BodyDigestName = 'MD5',
): Buffer {
  ranges.scan(storedProperties(delivery.record));
  const writer = new WireWriter(
    delivery.record.length + delivery.receiptHandle.length + 288 + ranges.userCount * 12,
  );
  writeMessage(writer, tags.ReceiveMessageResponse.message, delivery, topicResource, null, digest);
  return writer.finish();
}

/**
 * Encodes a PullMessageResponse with one message. A pulled message is not leased, so it has no
 * receipt handle, attempt or invisible time.
 */
export function encodePullMessagePart(
  record: Buffer,
  topicResource: Buffer | null,
  digest: BodyDigestName = 'MD5',
): Buffer {
  ranges.scan(storedProperties(record));
  const writer = new WireWriter(record.length + 288 + ranges.userCount * 12);
  const unleased: Delivery = { record, receiptHandle: '', deliveryAttempt: 0, invisibleMs: 0 };
  writeMessage(writer, tags.PullMessageResponse.message, unleased, topicResource, null, digest);
  return writer.finish();
}

/**
 * The most that a delivery, a transaction check or a verification adds to a pulled message: a receipt
 * handle or a transaction id, another topic name, and longer length prefixes.
 */
const DELIVERY_FIELDS_BYTES_MAX = 768;

/** The most bytes that a gRPC response with this record has beside the body. */
export function responseFieldsBytesMax(record: Buffer): number {
  const withoutBody = recordWithBody(record, Buffer.alloc(0), null);
  return encodePullMessagePart(withoutBody, null).length + DELIVERY_FIELDS_BYTES_MAX;
}

/**
 * Encodes the TelemetryCommand of a transaction check, which asks a producer for the outcome. The
 * message has all fields except those of a delivery.
 *
 * @param record the half message, in the stored layout
 * @param recoveryMs the orphaned transaction recovery duration, or null if the producer set none
 */
export function encodeRecoverOrphanedTransaction(
  record: Buffer,
  transactionId: string,
  recoveryMs: number | null,
): Buffer {
  ranges.scan(storedProperties(record));
  const writer = new WireWriter(record.length + 320 + ranges.userCount * 12);
  const mark = writer.size;
  writer.text(tags.RecoverOrphanedTransactionCommand.transactionId, transactionId);
  const unleased: Delivery = { record, receiptHandle: '', deliveryAttempt: 0, invisibleMs: 0 };
  writeMessage(writer, tags.RecoverOrphanedTransactionCommand.message, unleased, null, recoveryMs);
  writer.message(tags.TelemetryCommand.recoverOrphanedTransactionCommand, mark);
  return writer.finish();
}

/**
 * Encodes the TelemetryCommand that makes a consumer process a stored message as a test. The
 * message has all fields except those of a delivery.
 *
 * @param nonce is repeated in the consumer's response
 */
export function encodeVerifyMessage(record: Buffer, nonce: string): Buffer {
  ranges.scan(storedProperties(record));
  const writer = new WireWriter(record.length + 320 + nonce.length + ranges.userCount * 12);
  const mark = writer.size;
  const unleased: Delivery = { record, receiptHandle: '', deliveryAttempt: 0, invisibleMs: 0 };
  writeMessage(writer, tags.VerifyMessageCommand.message, unleased, null, null);
  writer.text(tags.VerifyMessageCommand.nonce, nonce);
  writer.message(tags.TelemetryCommand.verifyMessageCommand, mark);
  return writer.finish();
}

/** Writes a Message; the ranges of its record are scanned. */
function writeMessage(
  writer: WireWriter,
  tag: number,
  delivery: Delivery,
  topicResource: Buffer | null,
  recoveryMs: number | null,
  digest: BodyDigestName = 'MD5',
): void {
  const record = delivery.record;
  const mark = writer.size;
  const body = storedBody(record);
  writer.range(tags.Message.body, body, 0, body.length);
  const systemMark = writer.size;
  writeDeliveryFields(writer, delivery, recoveryMs);
  writeStoreFields(writer, record, delivery.receiptHandle);
  writeSenderFields(writer, record, digest, body);
  writer.message(tags.Message.systemProperties, systemMark);
  writeUserProperties(writer, record);
  writer.bytes(
    tags.Message.topic,
    topicResource ?? encodeResource(splitFullName(storedTopic(record))),
  );
  writer.message(tag, mark);
}

/** Fields 22 down to 15: what is rare, and what belongs to this delivery. */
function writeDeliveryFields(
  writer: WireWriter,
  delivery: Delivery,
  recoveryMs: number | null,
): void {
  const record = delivery.record;
  if (ranges.has(slot.PRIORITY))
    writer.presentInt(
      tags.SystemProperties.priority,
      Number(ranges.text(slot.PRIORITY, record)) | 0,
    );
  writeSlot(writer, tags.SystemProperties.liteTopic, slot.LITE, record);
  if (ranges.has(slot.DLQ_TOPIC)) {
    const mark = writer.size;
    writeSlot(writer, tags.DeadLetterQueue.messageId, slot.DLQ_ID, record);
    writeSlot(writer, tags.DeadLetterQueue.topic, slot.DLQ_TOPIC, record);
    writer.message(tags.SystemProperties.deadLetterQueue, mark);
  }
  if (recoveryMs !== null)
    writer.timeMs(tags.SystemProperties.orphanedTransactionRecoveryDuration, recoveryMs);
  writeSlot(writer, tags.SystemProperties.traceContext, slot.TRACE, record);
  writeSlot(writer, tags.SystemProperties.messageGroup, slot.GROUP, record);
  if (delivery.receiptHandle === '') return;
  writer.presentInt(tags.SystemProperties.deliveryAttempt, delivery.deliveryAttempt);
  writer.timeMs(tags.SystemProperties.invisibleDuration, delivery.invisibleMs);
}

/** Fields 14 down to 9. */
function writeStoreFields(writer: WireWriter, record: Buffer, receiptHandle: string): void {
  writer.presentInt(tags.SystemProperties.queueOffset, storedQueueOffset(record));
  writer.int(tags.SystemProperties.queueId, storedQueueId(record));
  writer.text(tags.SystemProperties.receiptHandle, receiptHandle);
  const dueMs = ranges.has(slot.TIMER) ? Number(ranges.text(slot.TIMER, record)) : NaN;
  if (Number.isSafeInteger(dueMs)) writer.timeMs(tags.SystemProperties.deliveryTimestamp, dueMs);
  writer.text(tags.SystemProperties.storeHost, storedStoreHost(record));
  writer.timeMs(tags.SystemProperties.storeTimestamp, storedStoreTimestampMs(record));
}

/** Fields 8 down to 1. */
function writeSenderFields(
  writer: WireWriter,
  record: Buffer,
  digest: BodyDigestName,
  body: Buffer,
): void {
  if (ranges.has(slot.BORN_HOST))
    writeSlot(writer, tags.SystemProperties.bornHost, slot.BORN_HOST, record);
  else writer.text(tags.SystemProperties.bornHost, storedBornHost(record));
  writer.timeMs(tags.SystemProperties.bornTimestamp, storedBornTimestampMs(record));
  const flags = storedSysFlag(record);
  writer.int(tags.SystemProperties.messageType, deliveredType(flags));
  writer.int(
    tags.SystemProperties.bodyEncoding,
    (flags & sysFlag.COMPRESSED) === 0 ? bodyEncoding.IDENTITY : bodyEncoding.GZIP,
  );
  const digestMark = writer.size;
  const checksum = bodyDigest(digest, record, body);
  if (typeof checksum === 'string') writer.text(tags.Digest.checksum, checksum);
  else writer.hexText(tags.Digest.checksum, checksum);
  writer.int(tags.Digest.type, digestType[digest]);
  writer.message(tags.SystemProperties.bodyDigest, digestMark);
  writeSlot(writer, tags.SystemProperties.messageId, slot.MESSAGE_ID, record);
  if (ranges.has(slot.EXACT_KEYS))
    writeKeys(writer, record, slot.EXACT_KEYS, KEY_SEPARATOR.charCodeAt(0));
  else if (ranges.has(slot.KEYS)) writeKeys(writer, record, slot.KEYS, 0x20);
  writeSlot(writer, tags.SystemProperties.tag, slot.TAG, record);
}

/** The digest of a record's body: an MD5 in upper-case hexadecimal, or a CRC as a number. */
export function bodyDigest(digest: BodyDigestName, record: Buffer, body: Buffer): string | number {
  if (digest === 'MD5') return hash('md5', body, 'hex').toUpperCase();
  // The stored CRC lacks the top bit of the CRC32.
  return digest === 'CRC32' ? crc32OfRange(body, 0, body.length) : storedBodyCrc(record);
}

/**
 * The type of the record that was scanned last. As in RocketMQ, a committed transactional message
 * has the type it would have otherwise.
 */
export function deliveredType(flags: number): MessageType {
  if ((flags & sysFlag.TRANSACTION_MASK) === sysFlag.TRANSACTION_PREPARED)
    return messageType.TRANSACTION;
  if (ranges.has(slot.TIMER) || ranges.has(slot.DELAY)) return messageType.DELAY;
  if (ranges.has(slot.GROUP)) return messageType.FIFO;
  if (ranges.has(slot.LITE)) return messageType.LITE;
  return ranges.has(slot.PRIORITY) ? messageType.PRIORITY : messageType.NORMAL;
}

function writeSlot(writer: WireWriter, tag: number, index: number, record: Buffer): void {
  if (ranges.has(index)) writer.range(tag, record, ranges.starts[index]!, ranges.ends[index]!);
}

/** Writes the parts between separators, the last one first; empty ones do not count. */
function writeKeys(writer: WireWriter, record: Buffer, index: number, separator: number): void {
  const start = ranges.starts[index]!;
  let end = ranges.ends[index]!;
  for (let at = end - 1; at >= start - 1; at--) {
    if (at >= start && record[at] !== separator) continue;
    if (end > at + 1) writer.range(tags.SystemProperties.keys, record, at + 1, end);
    end = at;
  }
}

function writeUserProperties(writer: WireWriter, record: Buffer): void {
  const user = ranges.user;
  for (let at = (ranges.userCount - 1) * 4; at >= 0; at -= 4) {
    const mark = writer.size;
    writer.range(tags.MapEntry.value, record, user[at + 2]!, user[at + 3]!);
    writer.range(tags.MapEntry.key, record, user[at]!, user[at + 1]!);
    writer.message(tags.Message.userProperties, mark);
  }
}
