/*
 * The fast path of SendMessage: from request bytes to record plans, and on to response bytes.
 *
 * Invariant: if `readPlainSend` accepts a request, the general path (`decodeSendMessageRequest`,
 * `validateSendContent`, `prepareStoredMessage`, `writeStoredMessage`, `encodeSendOkResponse`)
 * accepts it too, and writes the same records and the same response. This file reports no errors:
 * it leaves every invalid or unusual request to the general path.
 */

import { isMqError, varintSizeBytes, writeVarint } from '@raftmq/base';
import * as tags from '../generated/tags.js';
import { bodyMatchesDigest } from '../model/body-digest.js';
import { type SendLimits } from '../model/limits.js';
import {
  bodyEncoding,
  type BodyDigest,
  type DecodedMessage,
  type Resource,
} from '../model/message.js';
import { messageType } from '../model/topic.js';
import {
  isOrdinaryName,
  isSameRange,
  kindsOf,
  pieceKind,
  PLAIN_LIST_MAX,
  PlainSend,
  RecordPlans,
  textKind,
  type RangeSink,
} from '../stored/plain-records.js';
import { UNKNOWN_HOST } from '../stored/stored-host.js';
import { decodeSendMessageRequest, readDigest } from './send-request.js';
import { readResource } from './shared.js';
import { okStatusBytes } from './status.js';
import { WireReader } from './wire.js';

const { NOT_PRINTABLE, SPACE, BAR, COLON } = textKind;

/** A valid SendMessageRequest with only normal messages. */
export class PlainGrpcSend extends PlainSend {
  /** The topic of all messages, as the client spelled it. Its name is not checked. */
  readonly topic: Resource;
  readonly chosenQueueId = undefined;
  protected readonly bornHost = UNKNOWN_HOST;

  constructor(plans: RecordPlans, request: Buffer, topic: Resource) {
    super(plans, request, request);
    this.topic = topic;
  }

  messages(): readonly DecodedMessage[] {
    // A plain message has its own born host and timestamp, so the defaults are not used.
    return decodeSendMessageRequest(this.texts, { peer: '', nowMs: 0 }).messages;
  }

  /** The SendMessageResponse for messages that were stored at consecutive offsets. */
  response(firstQueueOffset: number): Buffer {
    responseSize.begin(firstQueueOffset);
    this.eachId(responseSize);
    responseWriter.begin(firstQueueOffset, responseSize.sizeBytes);
    this.eachId(responseWriter);
    return responseWriter.response;
  }
}

/**
 * Reads and validates a SendMessageRequest, except for its topic.
 *
 * @returns null unless all messages are valid, have no message group, delivery time, lite topic,
 *   priority, transaction or compression, and have only printable ASCII in their texts
 */
export function readPlainSend(request: Buffer, limits: SendLimits): PlainGrpcSend | null {
  try {
    return planner.read(request, limits);
  } catch (error) {
    if (isMqError(error)) return null;
    throw error;
  }
}

/** Indexes into the ranges of a {@link Planner}. A user property has two ranges. */
const ID_AT = 0;
const TAG_AT = 2;
const TRACE_AT = 4;
const HOST_AT = 6;
const KEYS_AT = 8;
const USERS_AT = KEYS_AT + 2 * PLAIN_LIST_MAX;

/** Makes the plans of a request. One instance serves all requests. */
class Planner {
  readonly #plans = new RecordPlans();
  #topic: Resource | null = null;
  #topicStart = 0;
  #topicEnd = 0;
  /** The byte ranges of the current message's texts, as pairs of start and end. */
  readonly #ranges = new Int32Array(USERS_AT + 4 * PLAIN_LIST_MAX);
  #keyCount = 0;
  #userCount = 0;
  #bornMs = NaN;
  #digest: BodyDigest | null = null;

  read(request: Buffer, limits: SendLimits): PlainGrpcSend | null {
    const reader = new WireReader(request);
    const plans = this.#plans;
    plans.beginRequest();
    this.#topic = null;
    let keys = 0;
    for (let tag = reader.tag(); tag !== 0; tag = reader.tag()) {
      if (tag !== tags.SendMessageRequest.messages || plans.count === limits.messagesPerSendMax)
        return null;
      if (!this.#readMessage(reader, request, limits)) return null;
      if ((keys += this.#keyCount) > limits.keysPerSendMax) return null;
    }
    if (this.#topic === null || plans.bodiesSizeBytes > limits.sendBodiesSizeBytesMax) return null;
    return new PlainGrpcSend(plans, request, this.#topic);
  }

  #readMessage(reader: WireReader, request: Buffer, limits: SendLimits): boolean {
    for (let i = 0; i < KEYS_AT; i++) this.#ranges[i] = 0;
    this.#keyCount = this.#userCount = 0;
    this.#bornMs = NaN;
    this.#digest = null;
    let hasTopic = false;
    let bodyStart = 0;
    let bodyEnd = 0;
    const outer = reader.enter();
    for (let tag = reader.tag(); tag !== 0; tag = reader.tag()) {
      let isPlain = true;
      if (tag === tags.Message.topic) isPlain = hasTopic = this.#readTopic(reader, request);
      else if (tag === tags.Message.userProperties)
        isPlain = this.#readUserProperty(reader, request);
      else if (tag === tags.Message.systemProperties)
        isPlain = this.#readSystemProperties(reader, request);
      else if (tag === tags.Message.body) {
        bodyStart = reader.skipBytes();
        bodyEnd = reader.position;
      } else isPlain = false;
      if (!isPlain) return false;
    }
    reader.leave(outer);
    if (!hasTopic || !this.#isWithin(limits, bodyEnd - bodyStart)) return false;
    const digest = this.#digest as BodyDigest | null;
    if (digest !== null && !bodyMatchesDigest(request.subarray(bodyStart, bodyEnd), digest))
      return false;
    // The stored size includes the names, so a message near the limit takes the general path.
    return this.#plan(bodyStart, bodyEnd) <= limits.propertiesSizeBytesMax;
  }

  /** Whether the current message has all required parts, and none exceeds its limit. */
  #isWithin(limits: SendLimits, bodyBytes: number): boolean {
    const idBytes = this.#sizeBytes(ID_AT);
    const hostBytes = this.#sizeBytes(HOST_AT);
    return (
      this.#bornMs >= 0 &&
      Math.min(bodyBytes, idBytes, hostBytes) > 0 &&
      bodyBytes <= limits.bodySizeBytesMax &&
      idBytes <= limits.messageIdSizeBytesMax &&
      hostBytes <= limits.bornHostSizeBytesMax &&
      this.#sizeBytes(TRACE_AT) <= limits.traceContextSizeBytesMax &&
      this.#userCount <= limits.userPropertiesMax
    );
  }

  /** @returns the stored size of the properties */
  #plan(bodyStart: number, bodyEnd: number): number {
    this.#plans.beginRecord(bodyStart, bodyEnd, this.#bornMs);
    this.#piece(pieceKind.ID, ID_AT);
    if (this.#sizeBytes(TAG_AT) > 0) this.#piece(pieceKind.TAG, TAG_AT);
    for (let i = 0; i < this.#keyCount; i++)
      this.#piece(i === 0 ? pieceKind.FIRST_KEY : pieceKind.NEXT_KEY, KEYS_AT + 2 * i);
    if (this.#sizeBytes(TRACE_AT) > 0) this.#piece(pieceKind.TRACE, TRACE_AT);
    this.#piece(pieceKind.HOST, HOST_AT);
    for (let at = USERS_AT; at < USERS_AT + 4 * this.#userCount; at += 4) {
      this.#piece(pieceKind.USER_NAME, at);
      this.#piece(pieceKind.USER_VALUE, at + 2);
    }
    return this.#plans.endRecord();
  }

  #piece(kind: number, rangeAt: number): void {
    this.#plans.piece(kind, this.#ranges[rangeAt]!, this.#ranges[rangeAt + 1]!);
  }

  #sizeBytes(rangeAt: number): number {
    return this.#ranges[rangeAt + 1]! - this.#ranges[rangeAt]!;
  }

  #readTopic(reader: WireReader, request: Buffer): boolean {
    const start = reader.position;
    if (this.#topic !== null) {
      reader.skipBytes();
      return isSameRange(request, start, reader.position, this.#topicStart, this.#topicEnd);
    }
    this.#topic = readResource(reader, 'ILLEGAL_TOPIC');
    this.#topicStart = start;
    this.#topicEnd = reader.position;
    return true;
  }

  #readUserProperty(reader: WireReader, request: Buffer): boolean {
    if (this.#userCount === PLAIN_LIST_MAX) return false;
    const ranges = this.#ranges;
    const at = USERS_AT + 4 * this.#userCount++;
    const outer = reader.enter();
    if (reader.tag() !== tags.MapEntry.key) return false;
    const start = (ranges[at] = reader.skipBytes());
    const end = (ranges[at + 1] = reader.position);
    if (!isOrdinaryName(request, start, end) || reader.tag() !== tags.MapEntry.value) return false;
    if (!this.#readText(reader, request, at + 2, 0) || !reader.done) return false;
    reader.leave(outer);
    for (let other = USERS_AT; other < at; other += 4)
      if (isSameRange(request, start, end, ranges[other]!, ranges[other + 1]!)) return false;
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
      case tags.SystemProperties.tag:
        return this.#readText(reader, request, TAG_AT, BAR);
      case tags.SystemProperties.keys: {
        if (this.#keyCount === PLAIN_LIST_MAX) return false;
        const at = KEYS_AT + 2 * this.#keyCount++;
        return this.#readText(reader, request, at, SPACE) && this.#sizeBytes(at) > 0;
      }
      case tags.SystemProperties.messageId:
        return this.#readText(reader, request, ID_AT, 0);
      case tags.SystemProperties.bodyDigest:
        this.#digest = readDigest(reader);
        return true;
      case tags.SystemProperties.bodyEncoding:
        return reader.int32() !== bodyEncoding.GZIP;
      case tags.SystemProperties.messageType:
        return reader.int32() !== messageType.TRANSACTION;
      case tags.SystemProperties.bornTimestamp:
        this.#bornMs = reader.timeMs();
        return true;
      case tags.SystemProperties.bornHost:
        // An address with a port is stored in the fixed part of the record.
        return this.#readText(reader, request, HOST_AT, COLON);
      case tags.SystemProperties.queueId:
        // The broker selects the queue.
        reader.skip(tag);
        return true;
      case tags.SystemProperties.messageGroup:
        // An empty message group is none.
        return reader.skipBytes() === reader.position;
      case tags.SystemProperties.traceContext:
        return this.#readText(reader, request, TRACE_AT, 0);
      default:
        return false;
    }
  }

  /**
   * Notes the range of a text at `rangeAt`.
   * @returns whether the text is printable, and has no character of the `excluded` kinds
   */
  #readText(reader: WireReader, request: Buffer, rangeAt: number, excluded: number): boolean {
    const start = (this.#ranges[rangeAt] = reader.skipBytes());
    const end = (this.#ranges[rangeAt + 1] = reader.position);
    return (kindsOf(request, start, end) & (NOT_PRINTABLE | excluded)) === 0;
  }
}

/** The status OK. It has the same tag in a response and in each of its entries. */
const STATUS_FIELD = Buffer.from([
  tags.SendMessageResponse.status,
  okStatusBytes.length,
  ...okStatusBytes,
]);

/** Adds up the size of a response from its message ids. */
class ResponseSize implements RangeSink {
  sizeBytes = 0;
  #offset = 0;

  begin(firstQueueOffset: number): void {
    this.sizeBytes = STATUS_FIELD.length;
    this.#offset = firstQueueOffset;
  }

  range(_: Buffer, start: number, end: number): void {
    this.sizeBytes += fieldSizeBytes(entrySizeBytes(end - start, this.#offset++));
  }
}

/** Writes a response from its message ids. */
class ResponseWriter implements RangeSink {
  response = STATUS_FIELD;
  #at = 0;
  #offset = 0;

  begin(firstQueueOffset: number, sizeBytes: number): void {
    this.response = Buffer.allocUnsafe(sizeBytes);
    this.#at = writeStatusField(this.response, 0);
    this.#offset = firstQueueOffset;
  }

  range(request: Buffer, start: number, end: number): void {
    const { response } = this;
    const idBytes = end - start;
    const offset = this.#offset++;
    response[this.#at] = tags.SendMessageResponse.entries;
    let at = writeVarint(response, entrySizeBytes(idBytes, offset), this.#at + 1);
    at = writeStatusField(response, at);
    // The transaction id repeats the message id.
    const second = at + fieldSizeBytes(idBytes);
    response[at] = tags.SendResultEntry.messageId;
    response[second] = tags.SendResultEntry.transactionId;
    const firstId = writeVarint(response, idBytes, at + 1);
    at = writeVarint(response, idBytes, second + 1);
    for (let j = 0; j < idBytes; j++) response[firstId + j] = response[at++] = request[start + j]!;
    if (offset > 0) response[at] = tags.SendResultEntry.offset;
    this.#at = offset > 0 ? writeVarint(response, offset, at + 1) : at;
  }
}

const planner = new Planner();
const responseSize = new ResponseSize();
const responseWriter = new ResponseWriter();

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
