/*
 * The fast path of SendMessage: from request bytes to record bytes, with no string or object for a
 * message.
 *
 * Invariant: if `readPlainSend` accepts a request, the general path (`decodeSendMessageRequest`,
 * `validateSendContent`, `prepareStoredMessage`, `writeStoredMessage`, `encodeSendOkResponse`)
 * accepts it too, and writes the same records and the same response. This file reports no errors:
 * it leaves every invalid or unusual request to the general path.
 */

import { crc32OfRange, isMqError, varintSizeBytes, writeVarint } from '@raftmq/base';
import { bodyMatchesDigest } from '../model/body-digest.js';
import { type SendLimits } from '../model/limits.js';
import { bodyEncoding, type BodyDigest, type Resource } from '../model/message.js';
import { messageType } from '../model/topic.js';
import { NAME_END, propertyName, VALUE_END } from '../stored/properties.js';
import { type StoredHost } from '../stored/stored-host.js';
import {
  FIXED_SIZE_BYTES,
  STORED_MESSAGE_MAGIC,
  sysFlag,
  type StoredPlacement,
} from '../stored/stored-message.js';
import { readDigest } from './send-request.js';
import { readResource } from './shared.js';
import { okStatusBytes } from './status.js';
import { WireReader } from './wire.js';

/*
 * Reading a request makes a plan of each record. A plan is a head, followed by the pieces of the
 * properties in stored order. A piece is a prefix and a byte range of the request.
 */
const BODY_START = 0;
const BODY_END = 1;
const BORN_HIGH = 2;
const BORN_LOW = 3;
const PROPERTIES_SIZE = 4;
const PIECE_COUNT = 5;
const HEAD_WORDS = 6;
const PIECE_WORDS = 3;
/** The first piece is the message id. */
const ID_START = HEAD_WORDS + 1;
const ID_END = HEAD_WORDS + 2;

/** A message with more keys, or with more user properties, takes the general path. */
const LIST_MAX = 32;
const PLAN_WORDS_MAX = HEAD_WORDS + PIECE_WORDS * (4 + 3 * LIST_MAX);
const SLAB_WORDS = 16 * 1024;

/** What precedes a piece. Each prefix also ends the previous property. */
const PREFIXES: Buffer[] = [];
const prefix = (text: string): number => PREFIXES.push(Buffer.from(text)) - 1;
const ID = prefix(propertyName.UNIQ_KEY + NAME_END);
const TAG = prefix(VALUE_END + propertyName.TAGS + NAME_END);
const FIRST_KEY = prefix(VALUE_END + propertyName.KEYS + NAME_END);
const NEXT_KEY = prefix(' ');
const TRACE = prefix(VALUE_END + propertyName.TRACE_CONTEXT + NAME_END);
const HOST = prefix(VALUE_END + propertyName.BORN_HOST + NAME_END);
const USER_NAME = prefix(VALUE_END);
const USER_VALUE = prefix(NAME_END);

/** Bits for the kinds of characters that a text contains. */
const NOT_PRINTABLE = 1;
const SPACE = 2;
const BAR = 4;
const COLON = 8;
const LOWER_CASE = 16;
const UNDERSCORE = 0x5f;
const KINDS = Uint8Array.from({ length: 256 }, (_, byte) => {
  if (byte < 0x20 || byte > 0x7e) return NOT_PRINTABLE;
  const text = String.fromCharCode(byte);
  return /[a-z]/.test(text) ? LOWER_CASE : ({ ' ': SPACE, '|': BAR, ':': COLON }[text] ?? 0);
});

/** Up to this size, a loop copies a body faster than `TypedArray.set`, which needs a new view. */
const LOOP_BYTES_MAX = 192;
const TWO_32 = 0x1_0000_0000;

/** What all records of a request have in common, besides their placement. */
export interface PlainTarget {
  /** The full name of the topic: at most 127 ASCII characters. */
  readonly topic: string;
  readonly storeHost: StoredHost;
  /** See `PrepareOptions.sender`. */
  readonly sender: number;
}

/** Receives byte ranges; the end is exclusive. */
export interface RangeSink {
  range(bytes: Buffer, start: number, end: number): void;
}

/** A valid SendMessageRequest with only normal messages. It keeps a view of the request. */
export class PlainSend {
  readonly request: Buffer;
  /** The topic of all messages, as the client spelled it. Its name is not checked. */
  readonly topic: Resource;
  readonly count: number;
  readonly bodiesSizeBytes: number;
  readonly #propertiesSizeBytes: number;
  readonly #plans: Int32Array;
  readonly #firstPlan: number;

  constructor(request: Buffer, topic: Resource, count: number, planner: Planner) {
    this.request = request;
    this.topic = topic;
    this.count = count;
    this.bodiesSizeBytes = planner.bodiesSizeBytes;
    this.#propertiesSizeBytes = planner.propertiesSizeBytes;
    this.#plans = planner.slab;
    this.#firstPlan = planner.first;
  }

  /** The exact number of bytes that {@link write} fills. */
  sizeBytes({ topic, storeHost }: PlainTarget): number {
    const fixedBytes = FIXED_SIZE_BYTES + storeHost.bytes.length - 8 + topic.length;
    return this.count * fixedBytes + this.bodiesSizeBytes + this.#propertiesSizeBytes;
  }

  /** Passes each message id to `sink`, in order. */
  eachId(sink: RangeSink): void {
    const { request } = this;
    const plans = this.#plans;
    for (let i = 0, plan = this.#firstPlan; i < this.count; i++, plan = nextPlan(plans, plan))
      sink.range(request, plans[plan + ID_START]!, plans[plan + ID_END]!);
  }

  /**
   * Writes the records to `frame` at `at`.
   * @param first the placement of the first record; the others follow it
   * @returns the offset after the last record
   */
  write(frame: Buffer, at: number, target: PlainTarget, first: StoredPlacement): number {
    const { request } = this;
    const plans = this.#plans;
    const { topic, storeHost, sender } = target;
    const source = viewOf(request);
    const view = viewOf(frame);
    const host = storeHost.bytes;
    const framePosition = first.physicalOffset - at;
    for (let i = 0, plan = this.#firstPlan; i < this.count; i++, plan = nextPlan(plans, plan)) {
      const bodyStart = plans[plan + BODY_START]!;
      const bodyEnd = plans[plan + BODY_END]!;
      view.setInt32(at + 4, STORED_MESSAGE_MAGIC);
      view.setInt32(at + 8, crc32OfRange(request, bodyStart, bodyEnd) & 0x7fff_ffff);
      view.setInt32(at + 12, first.queueId);
      view.setInt32(at + 16, 0);
      setInt64(view, at + 20, first.queueOffset + i);
      setInt64(view, at + 28, framePosition + at);
      view.setInt32(at + 36, storeHost.ipv6 ? sysFlag.STORE_HOST_IPV6 : 0);
      view.setInt32(at + 40, plans[plan + BORN_HIGH]!);
      view.setInt32(at + 44, plans[plan + BORN_LOW]!);
      // The born host is a property.
      setInt64(view, at + 48, 0);
      setInt64(view, at + 56, first.storeTimestampMs);
      let to = at + 64;
      for (let j = 0; j < host.length; j++) frame[to++] = host[j]!;
      view.setInt32(to, 0);
      setInt64(view, to + 4, sender);
      view.setInt32(to + 12, bodyEnd - bodyStart);
      to += 16;
      if (bodyEnd - bodyStart > LOOP_BYTES_MAX) to += request.copy(frame, to, bodyStart, bodyEnd);
      else to = copyRange(source, bodyStart, bodyEnd, view, to);
      frame[to++] = topic.length;
      for (let j = 0; j < topic.length; j++) frame[to++] = topic.charCodeAt(j);
      view.setUint16(to, plans[plan + PROPERTIES_SIZE]!);
      to += 2;
      const end = nextPlan(plans, plan);
      for (let piece = plan + HEAD_WORDS; piece < end; piece += PIECE_WORDS) {
        const text = PREFIXES[plans[piece]!]!;
        for (let j = 0; j < text.length; j++) frame[to++] = text[j]!;
        to = copyRange(source, plans[piece + 1]!, plans[piece + 2]!, view, to);
      }
      frame[to++] = VALUE_END.charCodeAt(0);
      view.setInt32(at, to - at);
      at = to;
    }
    return at;
  }

  /** The SendMessageResponse for messages that were stored at consecutive offsets. */
  response(firstQueueOffset: number): Buffer {
    const { request } = this;
    const plans = this.#plans;
    let sizeBytes = STATUS_FIELD.length;
    for (let i = 0, plan = this.#firstPlan; i < this.count; i++, plan = nextPlan(plans, plan)) {
      const idBytes = plans[plan + ID_END]! - plans[plan + ID_START]!;
      sizeBytes += fieldSizeBytes(entrySizeBytes(idBytes, firstQueueOffset + i));
    }
    const response = Buffer.allocUnsafe(sizeBytes);
    let at = writeStatusField(response, 0);
    for (let i = 0, plan = this.#firstPlan; i < this.count; i++, plan = nextPlan(plans, plan)) {
      const start = plans[plan + ID_START]!;
      const idBytes = plans[plan + ID_END]! - start;
      const offset = firstQueueOffset + i;
      response[at] = 18;
      at = writeVarint(response, entrySizeBytes(idBytes, offset), at + 1);
      at = writeStatusField(response, at);
      // Field 2 is the message id, and field 3, the transaction id, repeats it.
      const second = at + fieldSizeBytes(idBytes);
      response[at] = 18;
      response[second] = 26;
      const firstId = writeVarint(response, idBytes, at + 1);
      at = writeVarint(response, idBytes, second + 1);
      for (let j = 0; j < idBytes; j++)
        response[firstId + j] = response[at++] = request[start + j]!;
      if (offset === 0) continue;
      response[at] = 32;
      at = writeVarint(response, offset, at + 1);
    }
    return response;
  }
}

/**
 * Reads and validates a SendMessageRequest, except for its topic.
 *
 * @returns null unless all messages are valid, have no message group, delivery time, lite topic,
 *   priority, transaction or compression, and have only printable ASCII in their texts
 */
export function readPlainSend(request: Buffer, limits: SendLimits): PlainSend | null {
  try {
    return planner.read(request, limits);
  } catch (error) {
    if (isMqError(error)) return null;
    throw error;
  }
}

/** Makes the plans of a request. One instance serves all requests. */
class Planner {
  /** Holds the plans of many requests, and is replaced when it is full. */
  slab = new Int32Array(SLAB_WORDS);
  #used = 0;
  /** The first plan of the current request, and the end of its last one. */
  first = 0;
  #at = 0;
  #topic: Resource | null = null;
  #topicStart = 0;
  #topicEnd = 0;
  bodiesSizeBytes = 0;
  propertiesSizeBytes = 0;
  /** The byte ranges of the current message's texts, as pairs of start and end. */
  readonly #ranges = new Int32Array(2 * (4 + 3 * LIST_MAX));
  #keyCount = 0;
  #userCount = 0;
  #bornMs = NaN;
  #digest: BodyDigest | null = null;

  read(request: Buffer, limits: SendLimits): PlainSend | null {
    const reader = new WireReader(request);
    this.first = this.#at = this.#used;
    this.#topic = null;
    this.bodiesSizeBytes = this.propertiesSizeBytes = 0;
    let count = 0;
    let keys = 0;
    for (let tag = reader.tag(); tag !== 0; tag = reader.tag()) {
      if (tag !== 10 || ++count > limits.messagesPerSendMax) return null;
      if (this.#at + PLAN_WORDS_MAX > this.slab.length) this.#replaceSlab();
      if (!this.#readMessage(reader, request, limits)) return null;
      if ((keys += this.#keyCount) > limits.keysPerSendMax) return null;
    }
    if (this.#topic === null || this.bodiesSizeBytes > limits.sendBodiesSizeBytesMax) return null;
    this.#used = this.#at;
    return new PlainSend(request, this.#topic, count, this);
  }

  #replaceSlab(): void {
    const plans = this.slab.subarray(this.first, this.#at);
    this.slab = new Int32Array(Math.max(SLAB_WORDS, 2 * plans.length));
    this.slab.set(plans);
    this.#used = this.first = 0;
    this.#at = plans.length;
  }

  #readMessage(reader: WireReader, request: Buffer, limits: SendLimits): boolean {
    const ranges = this.#ranges;
    for (let i = 0; i < KEYS_AT; i++) ranges[i] = 0;
    this.#keyCount = this.#userCount = 0;
    this.#bornMs = NaN;
    this.#digest = null;
    let hasTopic = false;
    let bodyStart = 0;
    let bodyEnd = 0;
    const outer = reader.enter();
    for (let tag = reader.tag(); tag !== 0; tag = reader.tag()) {
      let isPlain = true;
      if (tag === 10) isPlain = hasTopic = this.#readTopic(reader, request);
      else if (tag === 18) isPlain = this.#readUserProperty(reader, request);
      else if (tag === 26) isPlain = this.#readSystemProperties(reader, request);
      else if (tag === 34) {
        bodyStart = reader.skipBytes();
        bodyEnd = reader.position;
      } else isPlain = false;
      if (!isPlain) return false;
    }
    reader.leave(outer);
    const bodyBytes = bodyEnd - bodyStart;
    if (!hasTopic || bodyBytes === 0 || bodyBytes > limits.bodySizeBytesMax) return false;
    const digest = this.#digest as BodyDigest | null;
    if (digest !== null && !bodyMatchesDigest(request.subarray(bodyStart, bodyEnd), digest))
      return false;
    this.bodiesSizeBytes += bodyBytes;
    this.slab[this.#at + BODY_START] = bodyStart;
    this.slab[this.#at + BODY_END] = bodyEnd;
    return this.#planProperties(limits);
  }

  #planProperties(limits: SendLimits): boolean {
    const slab = this.slab;
    const plan = this.#at;
    const bornMs = this.#bornMs;
    this.#at += HEAD_WORDS;
    const idBytes = this.#piece(ID, ID_AT);
    let sizeBytes = idBytes + this.#optionalPiece(TAG, TAG_AT);
    for (let i = 0; i < this.#keyCount; i++)
      sizeBytes += this.#piece(i === 0 ? FIRST_KEY : NEXT_KEY, KEYS_AT + 2 * i);
    const traceBytes = this.#optionalPiece(TRACE, TRACE_AT);
    const hostBytes = this.#optionalPiece(HOST, HOST_AT);
    sizeBytes += traceBytes + hostBytes + VALUE_END.length;
    for (let at = USERS_AT; at < USERS_AT + 4 * this.#userCount; at += 4)
      sizeBytes += this.#piece(USER_NAME, at) + this.#piece(USER_VALUE, at + 2);
    slab[plan + BORN_HIGH] = Math.floor(bornMs / TWO_32);
    slab[plan + BORN_LOW] = bornMs;
    slab[plan + PROPERTIES_SIZE] = sizeBytes;
    slab[plan + PIECE_COUNT] = (this.#at - plan - HEAD_WORDS) / PIECE_WORDS;
    this.propertiesSizeBytes += sizeBytes;
    // The sizes include the prefixes, so a message near a limit takes the general path.
    return (
      bornMs >= 0 &&
      idBytes > PREFIXES[ID]!.length &&
      idBytes <= limits.messageIdSizeBytesMax &&
      hostBytes > 0 &&
      hostBytes <= limits.bornHostSizeBytesMax &&
      traceBytes <= limits.traceContextSizeBytesMax &&
      sizeBytes <= limits.propertiesSizeBytesMax &&
      this.#userCount <= limits.userPropertiesMax
    );
  }

  /** Adds the text at `rangeAt` to the plan, and returns its stored size. */
  #piece(kind: number, rangeAt: number): number {
    const slab = this.slab;
    const start = (slab[this.#at + 1] = this.#ranges[rangeAt]!);
    const end = (slab[this.#at + 2] = this.#ranges[rangeAt + 1]!);
    slab[this.#at] = kind;
    this.#at += PIECE_WORDS;
    return PREFIXES[kind]!.length + end - start;
  }

  #optionalPiece(kind: number, rangeAt: number): number {
    return this.#ranges[rangeAt] === this.#ranges[rangeAt + 1] ? 0 : this.#piece(kind, rangeAt);
  }

  #readTopic(reader: WireReader, request: Buffer): boolean {
    const start = reader.position;
    if (this.#topic !== null) {
      reader.skipBytes();
      return isSame(request, start, reader.position, this.#topicStart, this.#topicEnd);
    }
    this.#topic = readResource(reader, 'ILLEGAL_TOPIC');
    this.#topicStart = start;
    this.#topicEnd = reader.position;
    return true;
  }

  #readUserProperty(reader: WireReader, request: Buffer): boolean {
    if (this.#userCount === LIST_MAX) return false;
    const ranges = this.#ranges;
    const at = USERS_AT + 4 * this.#userCount++;
    const outer = reader.enter();
    if (reader.tag() !== 10) return false;
    // Names that are reserved, or have a meaning to the broker, are in upper case or start with "_".
    const kinds = this.#readText(reader, request, at);
    if ((kinds & (NOT_PRINTABLE | LOWER_CASE)) !== LOWER_CASE) return false;
    if (request[ranges[at]!] === UNDERSCORE) return false;
    if (reader.tag() !== 18 || this.#readText(reader, request, at + 2) & NOT_PRINTABLE)
      return false;
    if (!reader.done) return false;
    reader.leave(outer);
    for (let other = USERS_AT; other < at; other += 4)
      if (isSame(request, ranges[at]!, ranges[at + 1]!, ranges[other]!, ranges[other + 1]!))
        return false;
    return true;
  }

  #readSystemProperties(reader: WireReader, request: Buffer): boolean {
    const outer = reader.enter();
    for (let tag = reader.tag(); tag !== 0; tag = reader.tag())
      if (!this.#readSystemProperty(reader, request, tag)) return false;
    reader.leave(outer);
    return true;
  }

  #readSystemProperty(reader: WireReader, request: Buffer, tag: number): boolean {
    switch (tag) {
      case 10:
        return (this.#readText(reader, request, TAG_AT) & (NOT_PRINTABLE | BAR)) === 0;
      case 18: {
        if (this.#keyCount === LIST_MAX) return false;
        const at = KEYS_AT + 2 * this.#keyCount++;
        const kinds = this.#readText(reader, request, at);
        return (kinds & (NOT_PRINTABLE | SPACE)) === 0 && this.#ranges[at] !== reader.position;
      }
      case 26:
        return (this.#readText(reader, request, ID_AT) & NOT_PRINTABLE) === 0;
      case 34:
        this.#digest = readDigest(reader);
        return true;
      case 40:
        return reader.int32() !== bodyEncoding.GZIP;
      case 48:
        return reader.int32() !== messageType.TRANSACTION;
      case 58:
        this.#bornMs = reader.timeMs();
        return true;
      case 66:
        // An address with a port is stored in the fixed part of the record.
        return (this.#readText(reader, request, HOST_AT) & (NOT_PRINTABLE | COLON)) === 0;
      case 104:
        // The broker selects the queue.
        reader.skip(tag);
        return true;
      case 138:
        // An empty message group is none.
        return reader.skipBytes() === reader.position;
      case 146:
        return (this.#readText(reader, request, TRACE_AT) & NOT_PRINTABLE) === 0;
      default:
        return false;
    }
  }

  /**
   * Notes the range of a text at `rangeAt`.
   * @returns the kinds of its characters. A leading space counts as not printable, which excludes
   *   blank texts.
   */
  #readText(reader: WireReader, request: Buffer, rangeAt: number): number {
    const start = (this.#ranges[rangeAt] = reader.skipBytes());
    const end = (this.#ranges[rangeAt + 1] = reader.position);
    let kinds = end > start && request[start] === 0x20 ? NOT_PRINTABLE : 0;
    for (let at = start; at < end; at++) kinds |= KINDS[request[at]!]!;
    return kinds;
  }
}

/** Indexes into the ranges of a {@link Planner}. A user property has two ranges. */
const ID_AT = 0;
const TAG_AT = 2;
const TRACE_AT = 4;
const HOST_AT = 6;
const KEYS_AT = 8;
const USERS_AT = KEYS_AT + 2 * LIST_MAX;

const planner = new Planner();

function nextPlan(plans: Int32Array, plan: number): number {
  return plan + HEAD_WORDS + PIECE_WORDS * plans[plan + PIECE_COUNT]!;
}

function isSame(bytes: Buffer, a: number, aEnd: number, b: number, bEnd: number): boolean {
  if (aEnd - a !== bEnd - b) return false;
  while (a < aEnd) if (bytes[a++] !== bytes[b++]) return false;
  return true;
}

function viewOf(bytes: Buffer): DataView {
  return new DataView(bytes.buffer, bytes.byteOffset, bytes.length);
}

function copyRange(from: DataView, start: number, end: number, to: DataView, at: number): number {
  for (; start + 4 <= end; start += 4, at += 4) to.setInt32(at, from.getInt32(start, true), true);
  while (start < end) to.setUint8(at++, from.getUint8(start++));
  return at;
}

function setInt64(view: DataView, at: number, value: number): void {
  view.setInt32(at, Math.floor(value / TWO_32));
  view.setInt32(at + 4, value);
}

/** The status OK as field 1. */
const STATUS_FIELD = Buffer.from([10, okStatusBytes.length, ...okStatusBytes]);

function writeStatusField(target: Buffer, at: number): number {
  for (let i = 0; i < STATUS_FIELD.length; i++) target[at++] = STATUS_FIELD[i]!;
  return at;
}

/** The size of a length-delimited field with a number below 16. */
function fieldSizeBytes(contentBytes: number): number {
  return 1 + varintSizeBytes(contentBytes) + contentBytes;
}

function entrySizeBytes(idBytes: number, offset: number): number {
  const offsetBytes = offset === 0 ? 0 : 1 + varintSizeBytes(offset);
  return STATUS_FIELD.length + 2 * fieldSizeBytes(idBytes) + offsetBytes;
}
