import { MqError, type Steps, type WallMs } from '@raftmq/base';
import { CHECK_IMMUNITY_PROPERTY, parseCheckImmunityMs } from '../fields/property-checks.js';
import * as tags from '../generated/tags.js';
import { protocolLimits } from '../model/limits.js';
import {
  bodyEncoding,
  digestType,
  type BodyDigest,
  type DecodedMessage,
  type Resource,
} from '../model/message.js';
import { messageType, type MessageType } from '../model/topic.js';
import { isBlank } from '../model/names.js';
import { NO_RESOURCE, readResource } from './shared.js';
import { WireReader } from './wire.js';

/** A SendMessageRequest. */
export interface SendRequest {
  /** Topic of the first message, as the client spelled it. */
  readonly topic: Resource;
  /** Name of that topic, without its namespace. */
  readonly topicName: string;
  /** Namespace of that topic, '' without one. */
  readonly namespace: string;
  /** Not all messages name the same topic: {@link validateSendContent} refuses that. */
  readonly mixedTopics: boolean;
  readonly messages: readonly DecodedMessage[];
}

/** What the broker knows about a call, for what its messages leave out. */
interface SendContext {
  /** Address of the caller: the born host of messages without one. */
  readonly peer: string;
  /** Unix milliseconds: the born timestamp of messages without one. */
  readonly nowMs: WallMs;
}

/** Twice the fields of the largest valid message, whose keys have one byte each. */
const FIELDS_MAX = 2 * protocolLimits.propertiesSizeBytesMax;

const NOTHING: readonly string[] = [];

/**
 * Decodes a SendMessageRequest. Checks only the wire format, the size limits and that strings are
 * UTF-8; {@link validateSendContent} does the rest.
 *
 * @param frame the request; the bodies are views of it
 * @throws MqError BAD_REQUEST for malformed bytes; ILLEGAL_… for a string that is not UTF-8;
 *   PAYLOAD_TOO_LARGE for more than 8192 messages, or more than 32 MiB of bodies
 */
export function decodeSendMessageRequest(frame: Buffer, context: SendContext): SendRequest {
  const reader = new WireReader(frame);
  const fields = new MessageFields(frame);
  const messages: DecodedMessage[] = [];
  while (reader.seek(tags.SendMessageRequest.messages))
    addMessage(reader, fields, messages, context);
  return requestOf(fields, messages);
}

/** Like {@link decodeSendMessageRequest}, with one step for each message. */
export function* decodeSendSteps(frame: Buffer, context: SendContext): Steps<SendRequest> {
  const reader = new WireReader(frame);
  const fields = new MessageFields(frame);
  const messages: DecodedMessage[] = [];
  while (reader.seek(tags.SendMessageRequest.messages)) {
    addMessage(reader, fields, messages, context);
    yield;
  }
  return requestOf(fields, messages);
}

/**
 * The number of messages in a request, up to the limit for one call, without decoding them.
 *
 * @throws MqError BAD_REQUEST
 */
export function countSentMessages(frame: Buffer): number {
  const reader = new WireReader(frame);
  const tag = tags.SendMessageRequest.messages;
  let count = 0;
  for (; count < protocolLimits.messagesPerSendMax && reader.seek(tag); count++) reader.skip(tag);
  return count;
}

/**
 * The bytes of a request outside its bodies. Counting ends soon after `bytesMax`.
 *
 * @throws MqError BAD_REQUEST
 */
export function sentFieldsBytes(frame: Buffer, bytesMax: number): number {
  const reader = new WireReader(frame);
  let bodiesBytes = 0;
  while (
    reader.position - bodiesBytes <= bytesMax &&
    reader.seek(tags.SendMessageRequest.messages)
  ) {
    const outer = reader.enter();
    for (let tag = reader.tag(); tag !== 0; tag = reader.tag()) {
      const from = reader.position;
      if (from - bodiesBytes > bytesMax) return from - bodiesBytes;
      reader.skip(tag);
      if (tag === tags.Message.body) bodiesBytes += reader.position - from;
    }
    reader.leave(outer);
  }
  return reader.position - bodiesBytes;
}

function addMessage(
  reader: WireReader,
  fields: MessageFields,
  messages: DecodedMessage[],
  context: SendContext,
): void {
  if (messages.length === protocolLimits.messagesPerSendMax) {
    throw new MqError(
      'PAYLOAD_TOO_LARGE',
      `one call may hold ${messages.length} messages at most; send the rest in another call`,
    );
  }
  reader.resetFieldCount();
  fields.clear();
  fields.readMessage(reader);
  messages.push(fields.build(context));
}

function requestOf(fields: MessageFields, messages: DecodedMessage[]): SendRequest {
  const sizeBytesMax = protocolLimits.sendBodiesSizeBytesMax;
  if (fields.bodiesSizeBytes > sizeBytesMax) {
    throw new MqError(
      'PAYLOAD_TOO_LARGE',
      `the bodies of one call have ${fields.bodiesSizeBytes} bytes together; the limit is ${sizeBytesMax}: send fewer messages per call`,
    );
  }
  const topic = fields.topic ?? NO_RESOURCE;
  const { name: topicName, namespace } = topic;
  return { topic, topicName, namespace, mixedTopics: fields.mixedTopics, messages };
}

/**
 * The `topic` that {@link decodeSendMessageRequest} returns, without decoding the messages.
 *
 * @throws MqError BAD_REQUEST, ILLEGAL_TOPIC
 */
export function peekSendTopic(frame: Buffer): Resource {
  const reader = new WireReader(frame);
  if (!reader.seek(tags.SendMessageRequest.messages)) return NO_RESOURCE;
  reader.enter();
  return reader.seek(tags.Message.topic) ? readResource(reader, 'ILLEGAL_TOPIC') : NO_RESOURCE;
}

/** Copies a request with only the messages whose index `wanted` accepts, in their order. */
export function partOfSendRequest(frame: Buffer, wanted: (i: number) => boolean): Buffer {
  const reader = new WireReader(frame);
  const parts: Buffer[] = [];
  let count = 0;
  for (let from = 0, tag = reader.tag(); tag !== 0; from = reader.position, tag = reader.tag()) {
    reader.skip(tag);
    if (tag === tags.SendMessageRequest.messages && wanted(count++))
      parts.push(frame.subarray(from, reader.position));
  }
  return Buffer.concat(parts);
}

/** Collects the fields of each message in turn; one instance per request. */
class MessageFields {
  topic: Resource | null = null;
  mixedTopics = false;
  bodiesSizeBytes = 0;

  readonly #frame: Buffer;
  /** The byte range of the first message's Resource. Identical bytes are not decoded again. */
  #topicStart = 0;
  #topicEnd = 0;
  #hasTopic = false;
  #fieldCount = 0;
  #body: Buffer;
  #messageId = '';
  #tag: string | null = null;
  #keys: string[] | null = null;
  #properties: string[] | null = null;
  #propertyCount = 0;
  #digest: BodyDigest | null = null;
  #encoding = 0;
  #wireType = 0;
  #bornTimestampMs: number | null = null;
  #bornHost = '';
  #deliveryTimestampMs: number | null = null;
  #messageGroup: string | null = null;
  #traceContext: string | null = null;
  #transactionRecoveryMs: number | null = null;
  #liteTopic: string | null = null;
  #priority: number | null = null;

  constructor(frame: Buffer) {
    this.#frame = frame;
    this.#body = EMPTY;
  }

  clear(): void {
    this.#hasTopic = false;
    this.#fieldCount = 0;
    this.#body = EMPTY;
    this.#messageId = '';
    this.#tag = null;
    this.#keys = null;
    this.#properties = null;
    this.#propertyCount = 0;
    this.#digest = null;
    this.#encoding = 0;
    this.#wireType = 0;
    this.#bornTimestampMs = null;
    this.#bornHost = '';
    this.#deliveryTimestampMs = null;
    this.#messageGroup = null;
    this.#traceContext = null;
    this.#transactionRecoveryMs = null;
    this.#liteTopic = null;
    this.#priority = null;
  }

  readMessage(reader: WireReader): void {
    const outer = reader.enter();
    for (let tag = reader.tag(); tag !== 0; tag = reader.tag()) {
      if (++this.#fieldCount > FIELDS_MAX) throw tooManyFields();
      switch (tag) {
        case tags.Message.topic:
          this.#readTopic(reader);
          break;
        case tags.Message.userProperties:
          this.#readProperty(reader);
          break;
        case tags.Message.systemProperties:
          this.#readSystemProperties(reader);
          break;
        case tags.Message.body:
          this.#body = reader.bytes();
          break;
        default:
          reader.skip(tag);
      }
    }
    reader.leave(outer);
    this.bodiesSizeBytes += this.#body.length;
    if (!this.#hasTopic) this.#compareTopic(NO_RESOURCE);
  }

  build(context: SendContext): DecodedMessage {
    return {
      messageId: this.#messageId,
      body: this.#body,
      tag: this.#tag,
      keys: this.#keys ?? NOTHING,
      userProperties: this.#properties ?? NOTHING,
      messageGroup: this.#messageGroup,
      traceContext: this.#traceContext,
      bornTimestampMs: this.#bornTimestampMs ?? context.nowMs,
      bornHost: isBlank(this.#bornHost) ? context.peer : this.#bornHost,
      gzip: this.#encoding === bodyEncoding.GZIP,
      messageType: this.#actualType(),
      userPropertyCount: this.#propertyCount,
      bodyDigest: this.#digest,
      bodyEncoding: this.#encoding,
      deliveryTimestampMs: this.#deliveryTimestampMs,
      liteTopic: this.#liteTopic,
      priority: this.#priority,
      transactionRecoveryMs: this.#transactionRecoveryMs ?? this.#checkImmunityMs(),
    };
  }

  /** An application can set this user property where its SDK has no option for the duration. */
  #checkImmunityMs(): number | null {
    if (this.#wireType !== messageType.TRANSACTION) return null;
    const properties = this.#properties ?? NOTHING;
    for (let i = 0; i < properties.length; i += 2)
      if (properties[i] === CHECK_IMMUNITY_PROPERTY) return parseCheckImmunityMs(properties[i + 1]);
    return null;
  }

  /** Only TRANSACTION is taken from `message_type`; the other types follow from the fields. */
  #actualType(): MessageType {
    if (this.#wireType === messageType.TRANSACTION) return messageType.TRANSACTION;
    if (this.#deliveryTimestampMs !== null) return messageType.DELAY;
    if (this.#messageGroup !== null) return messageType.FIFO;
    if (this.#liteTopic !== null) return messageType.LITE;
    return this.#priority !== null ? messageType.PRIORITY : messageType.NORMAL;
  }

  #readTopic(reader: WireReader): void {
    this.#hasTopic = true;
    const start = reader.position;
    if (this.topic !== null && this.#skipEqualTopic(reader, start)) return;
    this.#compareTopic(readResource(reader, 'ILLEGAL_TOPIC'));
    if (this.#topicEnd === 0) {
      this.#topicStart = start;
      this.#topicEnd = reader.position;
    }
  }

  /** Skips the bytes at `start` if they equal those of the first topic, including their length. */
  #skipEqualTopic(reader: WireReader, start: number): boolean {
    const frame = this.#frame;
    const size = this.#topicEnd - this.#topicStart;
    if (size === 0 || start + size > frame.length) return false;
    for (let i = 0; i < size; i++)
      if (frame[start + i] !== frame[this.#topicStart + i]) return false;
    reader.skip(tags.Message.topic);
    return true;
  }

  #compareTopic(topic: Resource): void {
    if (this.topic === null) this.topic = topic;
    else if (this.topic.name !== topic.name || this.topic.namespace !== topic.namespace)
      this.mixedTopics = true;
  }

  #readProperty(reader: WireReader): void {
    const outer = reader.enter();
    let name = '';
    let value = '';
    for (let tag = reader.tag(); tag !== 0; tag = reader.tag()) {
      if (tag === tags.MapEntry.key) name = reader.cachedText('ILLEGAL_MESSAGE_PROPERTY_KEY');
      else if (tag === tags.MapEntry.value) value = reader.text('ILLEGAL_MESSAGE_PROPERTY_KEY');
      else reader.skip(tag);
    }
    reader.leave(outer);
    const properties = (this.#properties ??= []);
    // The last duplicate key wins. Properties beyond the limit are dropped, because the message
    // will be rejected anyway.
    for (let i = 0; i < properties.length; i += 2) {
      if (properties[i] !== name) continue;
      properties[i + 1] = value;
      return;
    }
    this.#propertyCount++;
    if (this.#propertyCount <= protocolLimits.userPropertiesMax) properties.push(name, value);
  }

  #readSystemProperties(reader: WireReader): void {
    const outer = reader.enter();
    for (let tag = reader.tag(); tag !== 0; tag = reader.tag()) {
      if (++this.#fieldCount > FIELDS_MAX) throw tooManyFields();
      switch (tag) {
        case tags.SystemProperties.tag:
          this.#tag = textOrNull(reader.cachedText('ILLEGAL_MESSAGE_TAG'));
          break;
        case tags.SystemProperties.keys:
          (this.#keys ??= []).push(reader.text('ILLEGAL_MESSAGE_KEY'));
          break;
        case tags.SystemProperties.messageId:
          this.#messageId = reader.text('ILLEGAL_MESSAGE_ID');
          break;
        case tags.SystemProperties.bodyDigest:
          this.#digest = readDigest(reader);
          break;
        case tags.SystemProperties.bodyEncoding:
          this.#encoding = reader.int32();
          break;
        case tags.SystemProperties.messageType:
          this.#wireType = reader.int32();
          break;
        case tags.SystemProperties.bornTimestamp:
          this.#bornTimestampMs = reader.timeMs();
          break;
        case tags.SystemProperties.bornHost:
          this.#bornHost = reader.cachedText();
          break;
        case tags.SystemProperties.messageGroup:
          this.#messageGroup = textOrNull(reader.text('ILLEGAL_MESSAGE_GROUP'));
          break;
        default:
          this.#readRareSystemProperty(reader, tag);
      }
    }
    reader.leave(outer);
  }

  #readRareSystemProperty(reader: WireReader, tag: number): void {
    switch (tag) {
      case tags.SystemProperties.deliveryTimestamp:
        this.#deliveryTimestampMs = reader.timeMs();
        return;
      case tags.SystemProperties.traceContext:
        this.#traceContext = textOrNull(reader.text());
        return;
      case tags.SystemProperties.orphanedTransactionRecoveryDuration:
        this.#transactionRecoveryMs = reader.timeMs();
        return;
      case tags.SystemProperties.liteTopic:
        this.#liteTopic = textOrNull(reader.text('ILLEGAL_TOPIC'));
        return;
      case tags.SystemProperties.priority:
        this.#priority = reader.int32();
        return;
      default:
        // Ignores the fields that the broker sets: store fields, queue id and delivery attempt.
        reader.skip(tag);
    }
  }
}

const EMPTY = Buffer.alloc(0);

function tooManyFields(): MqError {
  return new MqError(
    'MESSAGE_PROPERTIES_TOO_LARGE',
    `a message has more than ${FIELDS_MAX} keys and properties; move data into the body`,
  );
}

function textOrNull(text: string): string | null {
  return text === '' ? null : text;
}

/** Reads a Digest. Returns null if it has neither a type nor a checksum. */
export function readDigest(reader: WireReader): BodyDigest | null {
  const outer = reader.enter();
  let type: number = digestType.UNSPECIFIED;
  let checksum = '';
  for (let tag = reader.tag(); tag !== 0; tag = reader.tag()) {
    if (tag === tags.Digest.type) type = reader.int32();
    else if (tag === tags.Digest.checksum) checksum = reader.text('MESSAGE_CORRUPTED');
    else reader.skip(tag);
  }
  reader.leave(outer);
  return type === digestType.UNSPECIFIED && checksum === '' ? null : { type, checksum };
}
