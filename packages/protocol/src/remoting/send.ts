import { hash } from 'node:crypto';
import { MqError, readInt32, readUInt16, readUInt32 } from '@raftmq/base';
import { type Frame } from '@raftmq/rpc';
import { SEND_FLAGS } from '../fields/message-fields.js';
import { CHECKED_PROPERTIES, checkProperty } from '../fields/property-checks.js';
import { checkFlags, refusalsOf } from '../fields/rules.js';
import { checkBody } from '../grpc/validate-send.js';
import { protocolLimits, largeMessageLimits } from '../model/limits.js';
import { type PublishMessage } from '../model/message.js';
import { isGroupTopic } from '../model/names.js';
import { KEY_SEPARATOR, NAME_END, propertyName, VALUE_END } from '../stored/properties.js';
import { sysFlag } from '../stored/stored-message.js';
import { requestCode } from './codes.js';
import { Values } from './values.js';

/** The header of a remoting send, from the long (V1) or the short (V2) field names. */
export interface SendHeader {
  readonly producerGroup: string;
  readonly topic: string;
  /** The number of queues, if this send creates the topic. */
  readonly queues: number;
  /** Negative: any. */
  readonly queueId: number;
  readonly sysFlag: number;
  readonly bornTimestampMs: number;
  readonly flag: number;
  readonly properties: string;
  readonly retries: number;
  /** Negative: use the consumer group's limit. */
  readonly retriesMax: number;
  readonly isBatch: boolean;
}

/** The region of every broker. Clients record message traces only if a response names one. */
export const REGION = 'DefaultRegion';
/** Starts the ID of a message that its producer sent in a batch without one. No client's IDs start like this. */
export const GENERATED_ID_PREFIX = 'FFFFFFFFFFFF';

/** The queue that the producer chose; undefined if any queue will do. */
export function chosenQueueOf({ queueId }: SendHeader): number | undefined {
  return queueId < 0 ? undefined : queueId;
}

/** One message of a send; `body` is a view of the request. */
export interface SendPart {
  readonly flag: number;
  readonly body: Buffer;
  readonly properties: Map<string, string>;
}

/** A consumer may return a message that was stored while the limit was higher. */
const RETRY_BYTES_MAX = largeMessageLimits.bodyBytesMax + largeMessageLimits.retryGrowthBytes;
/** The bytes of a batch outside its bodies. This also limits the message ids in the response. */
const BATCH_FIELDS_BYTES_MAX = 4 * 1024 * 1024;
const INT32_MAX = 0x7fff_ffff;
/** The head of a message in a batch: size, two unused numbers, flag, body size. */
const PART_HEAD_BYTES = 20;

function hasLongNames(code: number): boolean {
  return code === requestCode.SEND_MESSAGE || code === requestCode.SEND_REPLY_MESSAGE;
}

/** The `topic` that {@link decodeSendHeader} returns, unchecked; '' if there is none. */
export function sentTopic({ code, fields }: Pick<Frame, 'code' | 'fields'>): string {
  return fields[hasLongNames(code) ? 'topic' : 'b'] ?? '';
}

/** The `properties` that {@link decodeSendHeader} returns. */
export function sentProperties({ code, fields }: Pick<Frame, 'code' | 'fields'>): string {
  return fields[hasLongNames(code) ? 'properties' : 'i'] ?? '';
}

/** @throws MqError BAD_REQUEST, ILLEGAL_TOPIC */
export function decodeSendHeader({ code, fields }: Pick<Frame, 'code' | 'fields'>): SendHeader {
  const values = new Values(fields);
  const long = hasLongNames(code);
  const properties = values.text(long ? 'properties' : 'i', '');
  return {
    producerGroup: values.label(long ? 'producerGroup' : 'a', '') || groupIn(properties),
    topic: values.topic(long ? 'topic' : 'b'),
    queues: values.integer(long ? 'defaultTopicQueueNums' : 'd', 4),
    queueId: values.integer(long ? 'queueId' : 'e'),
    sysFlag: values.integer(long ? 'sysFlag' : 'f') | 0,
    bornTimestampMs: values.between(long ? 'bornTimestamp' : 'g', 0, Number.MAX_SAFE_INTEGER),
    flag: values.integer(long ? 'flag' : 'h') | 0,
    properties,
    retries: values.between(long ? 'reconsumeTimes' : 'j', 0, INT32_MAX, 0),
    retriesMax: values.integer(long ? 'maxReconsumeTimes' : 'l', -1),
    isBatch: code === requestCode.SEND_BATCH_MESSAGE || values.flag(long ? 'batch' : 'm'),
  };
}

/** The producer group of a send whose header names none. RocketMQ reads only this property. */
function groupIn(properties: string): string {
  const name = propertyName.PRODUCER_GROUP;
  return new Values({ [name]: parseProperties(properties).get(name) }).label(name, '');
}

/**
 * Parses properties as remoting clients do: empty names and values are dropped, and the last
 * duplicate wins.
 */
export function parseProperties(text: string): Map<string, string> {
  const properties = new Map<string, string>();
  for (let from = 0, at = text.indexOf(NAME_END); at >= 0; at = text.indexOf(NAME_END, from)) {
    let end = text.indexOf(VALUE_END, from);
    for (; end >= 0 && end < at; end = text.indexOf(VALUE_END, from)) from = end + 1;
    if (end < 0) end = text.length;
    if (at > from && at < end - 1) properties.set(text.slice(from, at), text.slice(at + 1, end));
    from = end + 1;
  }
  return properties;
}

/** The inverse of {@link parseProperties}. */
export function formatProperties(properties: ReadonlyMap<string, string>): string {
  return Array.from(properties, ([name, value]) => name + NAME_END + value + VALUE_END).join('');
}

/** One message of the body of a batch. */
export function encodeSendPart({ flag, body, properties }: SendPart): Buffer {
  const text = Buffer.from(formatProperties(properties));
  const part = Buffer.concat([Buffer.alloc(PART_HEAD_BYTES), body, Buffer.alloc(2), text]);
  part.writeUInt32BE(part.length);
  part.writeInt32BE(flag, 12);
  part.writeUInt32BE(body.length, 16);
  part.writeUInt16BE(text.length, PART_HEAD_BYTES + body.length);
  return part;
}

/**
 * Splits a send into its messages, at least one. The limit on the body also limits their number.
 *
 * @throws MqError MESSAGE_CORRUPTED, MESSAGE_BODY_EMPTY, MESSAGE_BODY_TOO_LARGE
 */
export function decodeSendParts(
  header: SendHeader,
  body: Buffer,
  maxBytes = largeMessageLimits.bodyBytesMax,
): SendPart[] {
  checkSendBody(header, body, maxBytes);
  if (!header.isBatch)
    return [{ flag: header.flag, body, properties: parseProperties(header.properties) }];
  const parts: SendPart[] = [];
  for (let at = 0; at < body.length;) {
    const bodyAt = at + PART_HEAD_BYTES;
    const end = partEnd(body, at, parts.length);
    const bodyEnd = bodyAt + readUInt32(body, bodyAt - 4);
    const properties = parseProperties(body.toString('utf8', bodyEnd + 2, end));
    parts.push({
      flag: readInt32(body, at + 12),
      body: body.subarray(bodyAt, bodyEnd),
      properties,
    });
    at = end;
  }
  return parts;
}

/** A chunk ends with the message that reaches this size. */
const CHUNK_BYTES = 1024;

/**
 * Checks the framing of a batch without decoding its messages.
 *
 * @returns their number, the size of their bodies, and the end offsets of small chunks of `body`,
 *   each of which is a valid batch
 * @throws as {@link decodeSendParts}
 */
export function scanBatch(
  header: SendHeader,
  body: Buffer,
  maxBytes = largeMessageLimits.bodyBytesMax,
): { count: number; bodiesSizeBytes: number; chunkEnds: number[] } {
  checkSendBody(header, body, maxBytes);
  const chunkEnds: number[] = [];
  let count = 0;
  let bodiesSizeBytes = 0;
  for (let at = 0, chunkAt = 0; at < body.length; count++) {
    const end = partEnd(body, at, count);
    bodiesSizeBytes += readUInt32(body, at + PART_HEAD_BYTES - 4);
    if (end - bodiesSizeBytes > BATCH_FIELDS_BYTES_MAX)
      throw new MqError(
        'MESSAGE_BODY_TOO_LARGE',
        `the headers and properties of the batch exceed ${BATCH_FIELDS_BYTES_MAX} bytes at message ${count + 1}; send smaller batches`,
      );
    if (end - chunkAt >= CHUNK_BYTES || end === body.length) chunkEnds.push((chunkAt = end));
    at = end;
  }
  return { count, bodiesSizeBytes, chunkEnds };
}

function checkSendBody(header: SendHeader, body: Buffer, maxBytes: number): void {
  checkBody(body, isGroupTopic(header.topic) ? RETRY_BYTES_MAX : maxBytes);
}

/** The end of message `i` of a batch, which starts at `at`. */
function partEnd(body: Buffer, at: number, i: number): number {
  const bodyAt = at + PART_HEAD_BYTES;
  const bodyEnd = bodyAt > body.length ? Infinity : bodyAt + readUInt32(body, bodyAt - 4);
  const end = bodyEnd + 2 > body.length ? Infinity : bodyEnd + 2 + readUInt16(body, bodyEnd);
  if (end > body.length || bodyEnd === bodyAt)
    throw new MqError(
      'MESSAGE_CORRUPTED',
      `message ${i + 1} of the batch is cut off, or has no body`,
    );
  return end;
}

const REFUSED_FLAGS = refusalsOf(SEND_FLAGS);
/** A send with none of these bits in `sysFlag` has no refused flag. */
export const REFUSED_FLAG_BITS = REFUSED_FLAGS.reduce((all, { bits }) => all | bits!, 0);

/** @throws MqError BAD_REQUEST for a refused flag; MESSAGE_PROPERTY_CONFLICT_WITH_TYPE for a property */
export function checkSendFields(header: SendHeader, parts: readonly SendPart[]): void {
  checkFlags(REFUSED_FLAGS, header.sysFlag);
  // A consumer must be able to return whatever it has received.
  if (isGroupTopic(header.topic)) return;
  for (const name of CHECKED_PROPERTIES)
    for (const { properties } of parts) {
      const value = properties.get(name);
      if (value !== undefined) checkProperty(name, value, 'MESSAGE_PROPERTY_CONFLICT_WITH_TYPE');
    }
}

/** The W3C trace context, most important first. */
const TRACE_NAMES = ['traceparent', 'tracestate', 'baggage'] as const;
/** The most that the copies of a trace context add to one batch. */
const TRACE_COPIES_BYTES_MAX = 4 * 1024 * 1024;
/** Left free in each message for the properties that the broker adds. */
const BROKER_PROPERTIES_BYTES = 512;

/**
 * Copies the trace context of a batch to its messages that have none. OpenTelemetry's Java agent
 * sets it only in the request header. A property that does not fit is left out, so that tracing
 * never fails a send.
 *
 * @param count the number of messages in the whole batch
 */
export function inheritTraceContext(
  batch: ReadonlyMap<string, string>,
  parts: readonly SendPart[],
  count: number,
): void {
  if (!batch.has(TRACE_NAMES[0])) return;
  const context = TRACE_NAMES.flatMap((name) => {
    const value = batch.get(name);
    return value === undefined ? [] : [{ name, value, sizeBytes: propertyBytes(name, value) }];
  });
  for (const { properties } of parts) {
    if (properties.has(TRACE_NAMES[0])) continue;
    let freeBytes = protocolLimits.storedPropertiesSizeBytesMax - BROKER_PROPERTIES_BYTES;
    for (const [name, value] of properties) freeBytes -= propertyBytes(name, value);
    freeBytes = Math.min(freeBytes, TRACE_COPIES_BYTES_MAX / count);
    for (const { name, value, sizeBytes } of context)
      if (!properties.has(name) && (freeBytes -= sizeBytes) >= 0) properties.set(name, value);
  }
}

function propertyBytes(name: string, value: string): number {
  return Buffer.byteLength(name) + Buffer.byteLength(value) + 2;
}

/** Not kept as user properties: message fields, and leftovers in a message that is sent again. */
const NOT_FORWARDED: ReadonlySet<string> = new Set([
  propertyName.UNIQ_KEY,
  propertyName.TAGS,
  propertyName.KEYS,
  propertyName.EXACT_KEYS,
  propertyName.BORN_HOST,
  propertyName.TRANSACTION_PREPARED,
  propertyName.TIMER_DELIVER_MS,
  propertyName.TIMER_OUT_MS,
  propertyName.CHOSEN_QUEUE,
  propertyName.LITE_TOPIC,
  'POP_CK',
  'WAIT',
]);

/** Keeps the empty keys between adjacent spaces, so that `KEYS` is stored as it was sent. */
function keysOf(properties: SendPart['properties']): string[] {
  const text = properties.get(propertyName.KEYS);
  if (text === undefined) return [];
  // A received gRPC message has its list of keys too, which is valid until `KEYS` is changed.
  const exact = properties.get(propertyName.EXACT_KEYS)?.split(KEY_SEPARATOR);
  return exact?.join(' ') === text ? exact : text.split(' ');
}

/**
 * Converts a remoting message for storing. Its `userProperties` may include reserved names.
 *
 * @param seed derives the id of a message without one; unique to a request, and the same on retries
 * @throws MqError ILLEGAL_MESSAGE_ID
 */
export function remotingMessage(
  { flag, body, properties }: SendPart,
  header: Pick<SendHeader, 'sysFlag' | 'bornTimestampMs' | 'retries' | 'isBatch'>,
  bornHost: string,
  seed: string,
): PublishMessage & { readonly userProperties: string[] } {
  const prefix = header.isBatch ? GENERATED_ID_PREFIX : '';
  const messageId =
    properties.get(propertyName.UNIQ_KEY) ??
    prefix + hash('md5', seed, 'hex').slice(prefix.length).toUpperCase();
  if (Buffer.byteLength(messageId) > protocolLimits.messageIdSizeBytesMax)
    throw new MqError(
      'ILLEGAL_MESSAGE_ID',
      `UNIQ_KEY has more than ${protocolLimits.messageIdSizeBytesMax} bytes`,
    );
  const userProperties: string[] = [];
  for (const [name, value] of properties)
    if (!NOT_FORWARDED.has(name)) userProperties.push(name, value);
  const isCompressed = (header.sysFlag & sysFlag.COMPRESSED) !== 0;
  return {
    messageId,
    body,
    tag: properties.get(propertyName.TAGS) ?? null,
    keys: keysOf(properties),
    userProperties,
    messageGroup: null,
    traceContext: null,
    bornTimestampMs: header.bornTimestampMs,
    bornHost,
    gzip: isCompressed,
    // Old clients set no compression type and mean zlib.
    compression: isCompressed
      ? header.sysFlag & sysFlag.COMPRESSION_MASK || sysFlag.COMPRESSION_ZLIB
      : 0,
    flag,
    retries: header.retries,
  };
}
