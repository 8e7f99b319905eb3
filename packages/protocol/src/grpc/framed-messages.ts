/*
 * The fast path from stored records to a ReceiveMessage or PullMessage response: many messages,
 * each with its gRPC prefix, in one Buffer.
 *
 * Invariant: the bytes equal those of `delivered-message.ts`, which also encodes every unusual
 * message for this file. Like `WireWriter`, the functions write backward: they take the offset after
 * their field, and return the offset of its first byte.
 */

import { readInt32, readInt64, readUInt32, varintSizeBytes, writeVarint } from '@raftmq/base';
import { bodyEncoding, digestType } from '../model/message.js';
import { storedBodyStart } from '../stored/stored-fields.js';
import { sysFlag } from '../stored/stored-message.js';
import {
  type BodyDigestName,
  bodyDigest,
  deliveredType,
  type Delivery,
  encodePullMessagePart,
  encodeReceiveMessagePart,
  type PropertyRanges,
  scanProperties,
  slot,
} from './delivered-message.js';

/** A leased message, or the record of a pulled one. */
export type ResponseMessage = Delivery | Buffer;

const PREFIX_BYTES = 5;
/** What a message usually needs beyond its record, topic and handle, and what it needs at most. */
const USUAL_EXTRA_BYTES = 80;
const EXTRA_BYTES_MAX = 288;
const USER_PROPERTY_EXTRA_BYTES_MAX = 12;
/** Up to this size, a loop copies faster than a native call. */
const LOOP_BYTES_MAX = 64;
const SPACE = 0x20;

/** Offsets in a record with two IPv4 hosts; see `stored-message.ts`. */
const stored = {
  QUEUE_ID: 12,
  QUEUE_OFFSET: 20,
  SYS_FLAG: 36,
  BORN_TIMESTAMP: 40,
  BORN_HOST: 48,
  STORE_TIMESTAMP: 56,
  STORE_HOST: 64,
  BODY: 88,
} as const;

/** The tags of varint fields and length-delimited fields are these plus 8 times the number. */
const VARINT = 0;
const LENGTH = 2;

/** The record of a message. */
export function recordOfMessage(message: ResponseMessage): Buffer {
  return ArrayBuffer.isView(message) ? message : message.record;
}

/**
 * Encodes one response part for each message, with the five-byte prefix of gRPC.
 *
 * @param topicResource see `encodeReceiveMessagePart`
 */
export function encodeFramedMessages(
  messages: readonly ResponseMessage[],
  topicResource: Buffer,
  digest: BodyDigestName,
): Buffer {
  let at = 2 * EXTRA_BYTES_MAX;
  for (const message of messages) at += baseBytes(message, topicResource) + USUAL_EXTRA_BYTES;
  let out: Buffer = Buffer.allocUnsafe(at);
  for (let i = messages.length - 1; i >= 0; i--) {
    const message = messages[i]!;
    const delivery = ArrayBuffer.isView(message) ? null : message;
    const record = recordOfMessage(message);
    const ranges = scanProperties(record);
    let part: Buffer | null = null;
    if (!isUsual(record, ranges, delivery))
      part =
        delivery === null
          ? encodePullMessagePart(record, topicResource, digest)
          : encodeReceiveMessagePart(delivery, topicResource, digest);
    const neededBytes =
      PREFIX_BYTES + (part?.length ?? baseBytes(message, topicResource) + extraBytesMax(ranges));
    if (neededBytes > at) {
      const moreBytes = Math.max(neededBytes, out.length);
      out = Buffer.concat([Buffer.allocUnsafe(moreBytes), out]);
      at += moreBytes;
    }
    const end = at;
    at =
      part === null
        ? writePart(out, at, record, ranges, delivery, topicResource, digest)
        : copy(out, at, part, 0, part.length);
    for (let size = end - at, left = PREFIX_BYTES; left > 0; left--, size >>>= 8) out[--at] = size;
  }
  return out.subarray(at);
}

function baseBytes(message: ResponseMessage, topicResource: Buffer): number {
  const handleBytes = ArrayBuffer.isView(message) ? 0 : message.receiptHandle.length;
  return recordOfMessage(message).length + topicResource.length + handleBytes;
}

/** The tag and length of a key are never longer than the key and its separator. */
function extraBytesMax(ranges: PropertyRanges): number {
  const keysBytes = ranges.has(slot.KEYS) ? ranges.ends[slot.KEYS]! - ranges.starts[slot.KEYS]! : 0;
  return EXTRA_BYTES_MAX + ranges.userCount * USER_PROPERTY_EXTRA_BYTES_MAX + keysBytes;
}

/** IPv4 hosts, no negative number, and no property that needs to be converted. */
function isUsual(record: Buffer, ranges: PropertyRanges, delivery: Delivery | null): boolean {
  const signs =
    record[stored.QUEUE_ID]! |
    record[stored.QUEUE_OFFSET]! |
    record[stored.BORN_TIMESTAMP]! |
    record[stored.STORE_TIMESTAMP]!;
  return (
    storedBodyStart(record) === stored.BODY &&
    signs < 0x80 &&
    !ranges.has(slot.TIMER) &&
    !ranges.has(slot.PRIORITY) &&
    !ranges.has(slot.DLQ_TOPIC) &&
    !ranges.has(slot.EXACT_KEYS) &&
    (delivery === null || (delivery.receiptHandle !== '' && delivery.invisibleMs >= 0))
  );
}

function writePart(
  out: Buffer,
  end: number,
  record: Buffer,
  ranges: PropertyRanges,
  delivery: Delivery | null,
  topicResource: Buffer,
  digest: BodyDigestName,
): number {
  const body = record.subarray(stored.BODY, stored.BODY + readInt32(record, stored.BODY - 4));
  out.set(body, end - body.length);
  const systemEnd = writeHead(out, end - body.length, 4, end);
  let at = writeSlot(out, systemEnd, 21, record, ranges, slot.LITE);
  at = writeSlot(out, at, 18, record, ranges, slot.TRACE);
  at = writeSlot(out, at, 17, record, ranges, slot.GROUP);
  if (delivery !== null) {
    at = writeInt(out, at, 16, delivery.deliveryAttempt);
    at = writeTime(out, at, 15, delivery.invisibleMs);
  }
  at = writeInt(out, at, 14, readInt64(record, stored.QUEUE_OFFSET));
  const queueId = readInt32(record, stored.QUEUE_ID);
  if (queueId !== 0) at = writeInt(out, at, 13, queueId);
  if (delivery !== null) at = writeAscii(out, at, 12, delivery.receiptHandle);
  at = writeHost(out, at, 10, record, stored.STORE_HOST);
  at = writeTime(out, at, 9, readInt64(record, stored.STORE_TIMESTAMP));
  at = writeSenderFields(out, at, record, ranges, digest, body);
  at = writeHead(out, at, 3, systemEnd);
  const { user } = ranges;
  for (let i = (ranges.userCount - 1) * 4; i >= 0; i -= 4) {
    const valueAt = writeRange(out, at, 2, record, user[i + 2]!, user[i + 3]!);
    at = writeHead(out, writeRange(out, valueAt, 1, record, user[i]!, user[i + 1]!), 2, at);
  }
  at = writeRange(out, at, 1, topicResource, 0, topicResource.length);
  return writeHead(out, at, 2, end);
}

/** The system properties 8 down to 1. */
function writeSenderFields(
  out: Buffer,
  end: number,
  record: Buffer,
  ranges: PropertyRanges,
  digest: BodyDigestName,
  body: Buffer,
): number {
  let at = ranges.has(slot.BORN_HOST)
    ? writeSlot(out, end, 8, record, ranges, slot.BORN_HOST)
    : writeHost(out, end, 8, record, stored.BORN_HOST);
  at = writeTime(out, at, 7, readInt64(record, stored.BORN_TIMESTAMP));
  const flags = readInt32(record, stored.SYS_FLAG);
  at = writeInt(out, at, 6, deliveredType(flags));
  const isPlain = (flags & sysFlag.COMPRESSED) === 0;
  const digestEnd = writeInt(out, at, 5, isPlain ? bodyEncoding.IDENTITY : bodyEncoding.GZIP);
  const checksum = bodyDigest(digest, record, body);
  if (typeof checksum === 'string') at = writeAscii(out, digestEnd, 2, checksum);
  else at = writeHead(out, writeHex(out, digestEnd, checksum), 2, digestEnd);
  at = writeHead(out, writeInt(out, at, 1, digestType[digest]), 4, digestEnd);
  at = writeSlot(out, at, 3, record, ranges, slot.MESSAGE_ID);
  if (ranges.has(slot.KEYS)) {
    const start = ranges.starts[slot.KEYS]!;
    for (let keyEnd = ranges.ends[slot.KEYS]!, i = keyEnd - 1; i >= start - 1; i--) {
      if (i >= start && record[i] !== SPACE) continue;
      if (keyEnd > i + 1) at = writeRange(out, at, 2, record, i + 1, keyEnd);
      keyEnd = i;
    }
  }
  return writeSlot(out, at, 1, record, ranges, slot.TAG);
}

function writeSlot(
  out: Buffer,
  end: number,
  field: number,
  record: Buffer,
  ranges: PropertyRanges,
  index: number,
): number {
  if (!ranges.has(index)) return end;
  return writeRange(out, end, field, record, ranges.starts[index]!, ranges.ends[index]!);
}

function writeRange(
  out: Buffer,
  end: number,
  field: number,
  from: Buffer,
  fromAt: number,
  fromEnd: number,
): number {
  return writeHead(out, copy(out, end, from, fromAt, fromEnd), field, end);
}

function writeAscii(out: Buffer, end: number, field: number, text: string): number {
  const at = end - text.length;
  for (let i = 0; i < text.length; i++) out[at + i] = text.charCodeAt(i);
  return writeHead(out, at, field, end);
}

/** An IPv4 host as `1.2.3.4:10911`. */
function writeHost(out: Buffer, end: number, field: number, record: Buffer, from: number): number {
  let at = writeDecimal(out, end, readUInt32(record, from + 4));
  for (let i = 3; i >= 0; i--) {
    out[--at] = i === 3 ? 0x3a : 0x2e;
    at = writeDecimal(out, at, record[from + i]!);
  }
  return writeHead(out, at, field, end);
}

/** A Timestamp or Duration. */
function writeTime(out: Buffer, end: number, field: number, timeMs: number): number {
  const seconds = Math.floor(timeMs / 1000);
  const nanos = (timeMs - seconds * 1000) * 1_000_000;
  let at = nanos === 0 ? end : writeInt(out, end, 2, nanos);
  if (seconds !== 0) at = writeInt(out, at, 1, seconds);
  return writeHead(out, at, field, end);
}

function writeInt(out: Buffer, end: number, field: number, value: number): number {
  return writeTagged(out, end, 8 * field + VARINT, value);
}

/** The tag and length of the field whose content is `out[at, end)`. */
function writeHead(out: Buffer, at: number, field: number, end: number): number {
  return writeTagged(out, at, 8 * field + LENGTH, end - at);
}

/** A tag, then a number. Most take one byte each. */
function writeTagged(out: Buffer, end: number, tag: number, value: number): number {
  if (tag >= 0x80 || value >= 0x80) return writeNumber(out, writeNumber(out, end, value), tag);
  out[end - 1] = value;
  out[end - 2] = tag;
  return end - 2;
}

function writeNumber(out: Buffer, end: number, value: number): number {
  const at = end - varintSizeBytes(value);
  writeVarint(out, value, at);
  return at;
}

function writeDecimal(out: Buffer, at: number, value: number): number {
  do {
    const rest = (value / 10) | 0;
    out[--at] = 0x30 + value - 10 * rest;
    value = rest;
  } while (value !== 0);
  return at;
}

/** Upper case, without leading zeros. */
function writeHex(out: Buffer, at: number, value: number): number {
  do {
    const digit = value & 15;
    out[--at] = digit + (digit < 10 ? 0x30 : 0x37);
    value >>>= 4;
  } while (value !== 0);
  return at;
}

function copy(out: Buffer, end: number, from: Buffer, fromAt: number, fromEnd: number): number {
  const at = end - (fromEnd - fromAt);
  if (fromEnd - fromAt > LOOP_BYTES_MAX) from.copy(out, at, fromAt, fromEnd);
  else for (let i = fromAt, to = at; i < fromEnd; i++, to++) out[to] = from[i]!;
  return at;
}
