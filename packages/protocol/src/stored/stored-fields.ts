import {
  assert,
  isSafeInt64,
  readInt32,
  readInt64,
  readUInt16,
  readUInt32,
  type GroupMs,
} from '@raftmq/base';
import { type PublishMessage } from '../model/message.js';
import {
  KEY_SEPARATOR,
  PropertyCursor,
  propertyName,
  propertyNameHash,
  reservedPropertyNames,
} from './properties.js';
import { parseTtlMs, TTL_PROPERTY } from '../model/message-ttl.js';
import { isChecksum } from './record-checksum.js';
import { formatStoredHost } from './stored-host.js';
import { STORED_MESSAGE_MAGIC, sysFlag } from './stored-message.js';

/*
 * Reads single fields of a stored message without decoding the rest. `record` starts with the
 * record and may be longer. It comes from a log entry with a verified checksum, so its structure is
 * asserted instead of validated.
 */

/** Whether a record with at least 8 bytes is a message, and not a command. */
export function isStoredMessage(record: Buffer, at = 0): boolean {
  return readUInt32(record, at + 4) === STORED_MESSAGE_MAGIC;
}

/** Size of the record, whatever its kind. */
export function storedSizeBytes(record: Buffer, at = 0): number {
  return readUInt32(record, at);
}

export function storedQueueId(record: Buffer): number {
  return readInt32(record, 12);
}

export function storedQueueOffset(record: Buffer): number {
  return readInt64(record, 20);
}

/** Whether the queue offset is possible. Call it first for bytes that a client may have written. */
export function hasValidQueueOffset(record: Buffer): boolean {
  return isSafeInt64(record, 20) && storedQueueOffset(record) >= 0;
}

/** Byte position in the commit log. */
export function storedPhysicalOffset(record: Buffer, at = 0): number {
  return readInt64(record, at + 28);
}

/** Bits of {@link sysFlag}. */
export function storedSysFlag(record: Buffer): number {
  return readInt32(record, 36);
}

/** Unix milliseconds. */
export function storedBornTimestampMs(record: Buffer): number {
  return readInt64(record, 40);
}

/** Unix milliseconds. */
export function storedStoreTimestampMs(record: Buffer, at = 0): GroupMs {
  return readInt64(record, at + 48 + bornHostSize(record, at));
}

export function storedReconsumeTimes(record: Buffer): number {
  return readInt32(record, bodyLengthAt(record) - 12);
}

/**
 * The hash of the producer's client id; 0 = unknown. A committed transactional message has its
 * prepared transaction offset in this field instead.
 */
export function storedSender(record: Buffer): number {
  const at = bodyLengthAt(record) - 8;
  return isChecksum(readInt32(record, at)) ? readUInt32(record, at + 4) : readInt64(record, at);
}

/** CRC32 of the body, without its top bit. */
export function storedBodyCrc(record: Buffer): number {
  return readUInt32(record, 8);
}

/** First byte of the body. */
export function storedBodyStart(record: Buffer): number {
  return bodyLengthAt(record) + 4;
}

export function storedBodySizeBytes(record: Buffer): number {
  return readInt32(record, bodyLengthAt(record));
}

/** A view of the body. */
export function storedBody(record: Buffer): Buffer {
  const at = bodyLengthAt(record);
  return record.subarray(at + 4, at + 4 + readInt32(record, at));
}

/** Full topic name as stored. */
export function storedTopic(record: Buffer): string {
  const at = topicLengthAt(record);
  return record.toString('latin1', at + 1, at + 1 + record[at]!);
}

/** `ip:port` of the broker that stored the message. */
export function storedStoreHost(record: Buffer): string {
  return formatStoredHost(
    record,
    56 + bornHostSize(record),
    (storedSysFlag(record) & sysFlag.STORE_HOST_IPV6) !== 0,
  );
}

/** `ip:port` from the fixed fields. Any other born host is stored in the property `__BORNHOST`. */
export function storedBornHost(record: Buffer): string {
  return formatStoredHost(record, 48, (storedSysFlag(record) & sysFlag.BORN_HOST_IPV6) !== 0);
}

/** Walks over the properties. */
export function storedProperties(record: Buffer): PropertyCursor {
  const at = propertiesLengthAt(record);
  return new PropertyCursor(record, at + 2, at + 2 + readUInt16(record, at));
}

/** All properties, as they are stored. */
export function storedPropertiesText(record: Buffer): string {
  const at = propertiesLengthAt(record);
  return record.toString('utf8', at + 2, at + 2 + readUInt16(record, at));
}

/** The value of one property, the last of equal names; null without it, or when it is empty. */
export function storedProperty(record: Buffer, name: string): string | null {
  return findProperty(record, Buffer.from(name), propertyNameHash(name));
}

const tagName = Buffer.from(propertyName.TAGS);
const tagNameHash = propertyNameHash(propertyName.TAGS);
const idName = Buffer.from(propertyName.UNIQ_KEY);
const liteName = Buffer.from(propertyName.LITE_TOPIC);
const liteNameHash = propertyNameHash(propertyName.LITE_TOPIC);
const queueName = Buffer.from(propertyName.CHOSEN_QUEUE);
const queueNameHash = propertyNameHash(propertyName.CHOSEN_QUEUE);
const ttlName = Buffer.from(TTL_PROPERTY);
const ttlNameHash = propertyNameHash(TTL_PROPERTY);
const idNameHash = propertyNameHash(propertyName.UNIQ_KEY);

/** The message's tag, null without one. */
export function storedTag(record: Buffer): string | null {
  return findProperty(record, tagName, tagNameHash);
}

/** Name of the message's lite topic, null without one. */
export function storedLiteTopic(record: Buffer): string | null {
  return findProperty(record, liteName, liteNameHash);
}

/** The queue that the producer chose for a delayed or half message; null = any. */
export function storedChosenQueue(record: Buffer): number | null {
  const text = findProperty(record, queueName, queueNameHash);
  return text === null ? null : Math.max(0, Number(text) | 0);
}

/** When the message expires, in Unix milliseconds; Infinity if it has no time to live (TTL). */
export function storedExpiryMs(record: Buffer): GroupMs {
  if (!mayHaveTtl(record, propertiesLengthAt(record))) return Infinity;
  const ttl = findProperty(record, ttlName, ttlNameHash);
  const ttlMs = ttl === null ? null : parseTtlMs(ttl);
  return ttlMs === null ? Infinity : storedStoreTimestampMs(record) + ttlMs;
}

/**
 * Whether the record has the property `MSG_REGION`.
 * @param lengthAt its {@link propertiesLengthAt}
 */
export function hasStoredRegion(record: Buffer, lengthAt: number): boolean {
  return mayHaveRegion(record, lengthAt) && storedProperty(record, propertyName.REGION) !== null;
}

const mayHaveTtl = propertyPreCheck(TTL_PROPERTY);
const mayHaveRegion = propertyPreCheck(propertyName.REGION);

/**
 * A fast test for a property that is looked up in every delivery, and is often absent. It reads
 * about every tenth byte of the properties (Horspool, 1980), and may also accept another name.
 */
function propertyPreCheck(name: string): (record: Buffer, lengthAt: number) => boolean {
  const bytes = Buffer.from(name);
  const skips = new Uint8Array(256).fill(bytes.length);
  bytes.forEach((byte, i) => (skips[byte] = bytes.length - 1 - i));
  return (record, lengthAt) => {
    const from = lengthAt + 2;
    const end = from + readUInt16(record, from - 2);
    for (let at = from + bytes.length - 1; at < end;) {
      const skip = skips[record[at]!]!;
      if (skip === 0 && record[at + 1] === 1) return true;
      at += skip || 1;
    }
    return false;
  };
}

/** The client's message id, null when the record has none. */
export function storedMessageId(record: Buffer): string | null {
  return findProperty(record, idName, idNameHash);
}

function findProperty(record: Buffer, name: Buffer, hash: number): string | null {
  const cursor = storedProperties(record);
  let start = 0;
  let end = 0;
  while (cursor.next()) {
    if (!cursor.nameIs(name, hash) || cursor.valueStart === cursor.valueEnd) continue;
    start = cursor.valueStart;
    end = cursor.valueEnd;
  }
  return end === 0 ? null : record.toString('utf8', start, end);
}

function bornHostSize(record: Buffer, at = 0): number {
  return (record[at + 39]! & sysFlag.BORN_HOST_IPV6) === 0 ? 8 : 20;
}

function bodyLengthAt(record: Buffer): number {
  return 68 + bornHostSize(record) + ((record[39]! & sysFlag.STORE_HOST_IPV6) === 0 ? 8 : 20);
}

function topicLengthAt(record: Buffer): number {
  const at = bodyLengthAt(record);
  const topicAt = at + 4 + readInt32(record, at);
  assert(topicAt < record.length, 'the body ends inside the record');
  return topicAt;
}

/** The offset of the properties' length field. The properties follow it and end the record. */
export function propertiesLengthAt(record: Buffer): number {
  const topicAt = topicLengthAt(record);
  const at = topicAt + 1 + record[topicAt]!;
  assert(at + 2 + readUInt16(record, at) <= record.length, 'the properties end inside the record');
  return at;
}

/** A fully decoded stored message: the producer's fields and the broker's. */
export interface StoredMessage extends PublishMessage {
  readonly topic: string;
  readonly queueId: number;
  readonly queueOffset: number;
  readonly physicalOffset: number;
  readonly sysFlag: number;
  readonly storeTimestampMs: GroupMs;
  /** `ip:port`. */
  readonly storeHost: string;
  readonly reconsumeTimes: number;
  /** Every property as stored, the reserved ones included. */
  readonly properties: ReadonlyMap<string, string>;
}

/**
 * Reads a whole record. For rare calls: dead letters, tools, queries.
 *
 * @returns the message; `body` is a view of `record`
 */
export function decodeStoredMessage(record: Buffer): StoredMessage {
  const properties = new Map<string, string>();
  const cursor = storedProperties(record);
  while (cursor.next()) {
    const name = record.toString('utf8', cursor.nameStart, cursor.nameEnd);
    properties.set(name, record.toString('utf8', cursor.valueStart, cursor.valueEnd));
  }
  const userProperties: string[] = [];
  for (const [name, value] of properties) {
    if (
      reservedPropertyNames.has(name) ||
      name === propertyName.SHARDING_KEY ||
      name === propertyName.TRACE_CONTEXT
    )
      continue;
    userProperties.push(name, value);
  }
  const flags = storedSysFlag(record);
  return {
    messageId: properties.get(propertyName.UNIQ_KEY) ?? '',
    body: storedBody(record),
    tag: properties.get(propertyName.TAGS) ?? null,
    keys: splitKeys(properties.get(propertyName.KEYS), properties.get(propertyName.EXACT_KEYS)),
    userProperties,
    messageGroup: properties.get(propertyName.SHARDING_KEY) ?? null,
    traceContext: properties.get(propertyName.TRACE_CONTEXT) ?? null,
    liteTopic: properties.get(propertyName.LITE_TOPIC) ?? null,
    priority: priorityOf(properties.get(propertyName.PRIORITY)),
    bornTimestampMs: storedBornTimestampMs(record),
    bornHost: properties.get(propertyName.BORN_HOST) ?? storedBornHost(record),
    gzip: (flags & sysFlag.COMPRESSED) !== 0,
    compression: flags & sysFlag.COMPRESSION_MASK,
    flag: readInt32(record, 16),
    topic: storedTopic(record),
    queueId: storedQueueId(record),
    queueOffset: storedQueueOffset(record),
    physicalOffset: storedPhysicalOffset(record),
    sysFlag: flags,
    storeTimestampMs: storedStoreTimestampMs(record),
    storeHost: storedStoreHost(record),
    reconsumeTimes: storedReconsumeTimes(record),
    properties,
  };
}

/** The list of keys out of the properties `KEYS` and `__RAFTMQ_KEYS`. */
function splitKeys(keys: string | undefined, exact: string | undefined): string[] {
  return (exact?.split(KEY_SEPARATOR) ?? keys?.split(' ') ?? []).filter((key) => key !== '');
}

function priorityOf(text: string | undefined): number | null {
  return text === undefined ? null : Number(text) | 0;
}
