import { type WallMs } from '@raftmq/base';
import * as tags from '../generated/tags.js';
import { bodyEncoding, type BodyDigest, type Resource } from '../model/message.js';
import { readStatus, type Status } from './status.js';
import { NO_RESOURCE, readResource } from './shared.js';
import { WireReader, WireWriter } from './wire.js';

/** A message as a consumer receives it. */
export interface ReceivedMessage {
  readonly topic: Resource;
  /** A view of the response's frame. */
  readonly body: Buffer;
  /** Name, value, name, value … */
  readonly userProperties: readonly string[];
  readonly messageId: string;
  readonly tag: string | null;
  readonly keys: readonly string[];
  readonly bodyDigest: BodyDigest | null;
  /** The body is gzip-compressed. */
  readonly gzip: boolean;
  /** Wire number of MessageType. */
  readonly messageType: number;
  readonly bornTimestampMs: number;
  readonly bornHost: string;
  readonly storeTimestampMs: number | null;
  readonly storeHost: string;
  readonly deliveryTimestampMs: number | null;
  readonly receiptHandle: string;
  readonly queueId: number;
  readonly queueOffset: number;
  readonly invisibleMs: number | null;
  /** From 1; 0 when the server does not say. */
  readonly deliveryAttempt: number;
  readonly messageGroup: string | null;
  readonly traceContext: string | null;
  readonly deadLetter: { readonly topic: string; readonly messageId: string } | null;
  readonly liteTopic: string | null;
  readonly priority: number | null;
}

/** One part of a ReceiveMessage response. In a known part, exactly one field is not null. */
interface ReceivePart {
  readonly status: Status | null;
  readonly message: ReceivedMessage | null;
  /** When the server sent the response, in Unix milliseconds. */
  readonly deliveryTimestampMs: number | null;
}

/** Encodes the last part of every ReceiveMessage response: the time at which it was sent. */
export function encodeReceiveDeliveryTimestamp(nowMs: WallMs): Buffer {
  const writer = new WireWriter(24);
  writer.timeMs(tags.ReceiveMessageResponse.deliveryTimestamp, nowMs);
  return writer.finish();
}

/**
 * Decodes one ReceiveMessageResponse.
 *
 * @param frame the part; a message's body is a view of it
 * @throws MqError BAD_REQUEST on malformed bytes
 */
export function decodeReceiveMessageResponse(frame: Buffer): ReceivePart {
  const reader = new WireReader(frame);
  let status: Status | null = null;
  let message: ReceivedMessage | null = null;
  let deliveryTimestampMs: number | null = null;
  for (let tag = reader.tag(); tag !== 0; tag = reader.tag()) {
    if (tag === tags.ReceiveMessageResponse.message) message = new ReceivedFields().read(reader);
    else if (tag === tags.ReceiveMessageResponse.status) status = readStatus(reader);
    else if (tag === tags.ReceiveMessageResponse.deliveryTimestamp)
      deliveryTimestampMs = reader.timeMs();
    else reader.skip(tag);
  }
  return { status, message, deliveryTimestampMs };
}

/**
 * Reads only the receipt handle from a ReceiveMessageResponse; null if the part has no message.
 *
 * @throws MqError BAD_REQUEST on malformed bytes
 */
export function readReceiptHandle(frame: Buffer): string | null {
  const reader = new WireReader(frame);
  if (!reader.seek(tags.ReceiveMessageResponse.message)) return null;
  reader.enter();
  if (!reader.seek(tags.Message.systemProperties)) return null;
  reader.enter();
  return reader.seek(tags.SystemProperties.receiptHandle) ? reader.text() : null;
}

/** A transaction check: the broker asks a producer about a transaction that was never ended. */
export interface OrphanedTransaction {
  readonly message: ReceivedMessage;
  readonly transactionId: string;
}

/**
 * Reads the RecoverOrphanedTransactionCommand out of a TelemetryCommand; null when it is another command.
 *
 * @param frame the TelemetryCommand; the message's body is a view of it
 * @throws MqError BAD_REQUEST on malformed bytes
 */
export function decodeRecoverOrphanedTransaction(frame: Buffer): OrphanedTransaction | null {
  const found = readMessageCommand(
    frame,
    tags.TelemetryCommand.recoverOrphanedTransactionCommand,
    tags.RecoverOrphanedTransactionCommand.message,
    tags.RecoverOrphanedTransactionCommand.transactionId,
  );
  return found === null ? null : { message: found.message, transactionId: found.text };
}

/** A message that a consumer is asked to process as a test, outside of any delivery. */
export interface MessageTrial {
  readonly message: ReceivedMessage;
  /** Repeated in the consumer's response. */
  readonly nonce: string;
}

/** Reads the VerifyMessageCommand out of a TelemetryCommand; as {@link decodeRecoverOrphanedTransaction}. */
export function decodeVerifyMessage(frame: Buffer): MessageTrial | null {
  const found = readMessageCommand(
    frame,
    tags.TelemetryCommand.verifyMessageCommand,
    tags.VerifyMessageCommand.message,
    tags.VerifyMessageCommand.nonce,
  );
  return found === null ? null : { message: found.message, nonce: found.text };
}

/** Reads a command that consists of a message and a text; null when the frame holds another one. */
function readMessageCommand(
  frame: Buffer,
  commandTag: number,
  messageTag: number,
  textTag: number,
): { readonly message: ReceivedMessage; readonly text: string } | null {
  const reader = new WireReader(frame);
  let message: ReceivedMessage | null = null;
  let text = '';
  for (let tag = reader.tag(); tag !== 0; tag = reader.tag()) {
    if (tag !== commandTag) {
      reader.skip(tag);
      continue;
    }
    const outer = reader.enter();
    for (let inner = reader.tag(); inner !== 0; inner = reader.tag()) {
      if (inner === messageTag) message = new ReceivedFields().read(reader);
      else if (inner === textTag) text = reader.text();
      else reader.skip(inner);
    }
    reader.leave(outer);
  }
  return message === null ? null : { message, text };
}

/** One part of a PullMessage response. In a known part, exactly one field is not null. */
interface PullPart {
  readonly status: Status | null;
  /** Without receipt handle: a pulled message is not leased. */
  readonly message: ReceivedMessage | null;
  readonly nextOffset: number | null;
}

/** Decodes one PullMessageResponse; as {@link decodeReceiveMessageResponse}. */
export function decodePullMessageResponse(frame: Buffer): PullPart {
  const reader = new WireReader(frame);
  let status: Status | null = null;
  let message: ReceivedMessage | null = null;
  let nextOffset: number | null = null;
  for (let tag = reader.tag(); tag !== 0; tag = reader.tag()) {
    if (tag === tags.PullMessageResponse.message) message = new ReceivedFields().read(reader);
    else if (tag === tags.PullMessageResponse.status) status = readStatus(reader);
    else if (tag === tags.PullMessageResponse.nextOffset) nextOffset = reader.int64();
    else reader.skip(tag);
  }
  return { status, message, nextOffset };
}

const EMPTY = Buffer.alloc(0);

/** A mutable {@link ReceivedMessage}: filled field by field, then returned without copying. */
class ReceivedFields implements ReceivedMessage {
  topic: Resource = NO_RESOURCE;
  body: Buffer = EMPTY;
  userProperties: string[] = [];
  messageId = '';
  tag: string | null = null;
  keys: string[] = [];
  bodyDigest: BodyDigest | null = null;
  gzip = false;
  messageType = 0;
  bornTimestampMs = 0;
  bornHost = '';
  storeTimestampMs: number | null = null;
  storeHost = '';
  deliveryTimestampMs: number | null = null;
  receiptHandle = '';
  queueId = 0;
  queueOffset = 0;
  invisibleMs: number | null = null;
  deliveryAttempt = 0;
  messageGroup: string | null = null;
  traceContext: string | null = null;
  deadLetter: { readonly topic: string; readonly messageId: string } | null = null;
  liteTopic: string | null = null;
  priority: number | null = null;

  read(reader: WireReader): this {
    const outer = reader.enter();
    for (let tag = reader.tag(); tag !== 0; tag = reader.tag()) {
      if (tag === tags.Message.systemProperties) this.#readSystem(reader);
      else if (tag === tags.Message.body) this.body = reader.bytes();
      else if (tag === tags.Message.topic) this.topic = readResource(reader, 'BAD_REQUEST');
      else if (tag === tags.Message.userProperties) this.userProperties.push(...readPair(reader));
      else reader.skip(tag);
    }
    reader.leave(outer);
    return this;
  }

  #readSystem(reader: WireReader): void {
    const outer = reader.enter();
    for (let tag = reader.tag(); tag !== 0; tag = reader.tag()) {
      if (tag <= tags.SystemProperties.bornHost) this.#readSenderField(reader, tag);
      else if (tag <= tags.SystemProperties.deliveryAttempt) this.#readStoreField(reader, tag);
      else this.#readRareField(reader, tag);
    }
    reader.leave(outer);
  }

  #readSenderField(reader: WireReader, tag: number): void {
    if (tag === tags.SystemProperties.tag) this.tag = reader.cachedText();
    else if (tag === tags.SystemProperties.keys) this.keys.push(reader.text());
    else if (tag === tags.SystemProperties.messageId) this.messageId = reader.text();
    else if (tag === tags.SystemProperties.bodyDigest) this.bodyDigest = readDigestFields(reader);
    else if (tag === tags.SystemProperties.bodyEncoding)
      this.gzip = reader.int32() === bodyEncoding.GZIP;
    else if (tag === tags.SystemProperties.messageType) this.messageType = reader.int32();
    else if (tag === tags.SystemProperties.bornTimestamp) this.bornTimestampMs = reader.timeMs();
    else if (tag === tags.SystemProperties.bornHost) this.bornHost = reader.cachedText();
    else reader.skip(tag);
  }

  #readStoreField(reader: WireReader, tag: number): void {
    if (tag === tags.SystemProperties.storeTimestamp) this.storeTimestampMs = reader.timeMs();
    else if (tag === tags.SystemProperties.storeHost) this.storeHost = reader.cachedText();
    else if (tag === tags.SystemProperties.deliveryTimestamp)
      this.deliveryTimestampMs = reader.timeMs();
    else if (tag === tags.SystemProperties.receiptHandle) this.receiptHandle = reader.text();
    else if (tag === tags.SystemProperties.queueId) this.queueId = reader.int32();
    else if (tag === tags.SystemProperties.queueOffset) this.queueOffset = reader.int64();
    else if (tag === tags.SystemProperties.invisibleDuration) this.invisibleMs = reader.timeMs();
    else if (tag === tags.SystemProperties.deliveryAttempt) this.deliveryAttempt = reader.int32();
    else reader.skip(tag);
  }

  #readRareField(reader: WireReader, tag: number): void {
    if (tag === tags.SystemProperties.messageGroup) this.messageGroup = reader.text();
    else if (tag === tags.SystemProperties.traceContext) this.traceContext = reader.text();
    else if (tag === tags.SystemProperties.deadLetterQueue) {
      const [topic, messageId] = readPair(reader);
      this.deadLetter = { topic, messageId };
    } else if (tag === tags.SystemProperties.liteTopic) this.liteTopic = reader.text();
    else if (tag === tags.SystemProperties.priority) this.priority = reader.int32();
    else reader.skip(tag);
  }
}

/** Reads a map entry, or a DeadLetterQueue, which has the same tags. */
function readPair(reader: WireReader): [string, string] {
  const outer = reader.enter();
  let first = '';
  let second = '';
  for (let tag = reader.tag(); tag !== 0; tag = reader.tag()) {
    if (tag === tags.MapEntry.key) first = reader.text();
    else if (tag === tags.MapEntry.value) second = reader.text();
    else reader.skip(tag);
  }
  reader.leave(outer);
  return [first, second];
}

function readDigestFields(reader: WireReader): BodyDigest {
  const outer = reader.enter();
  let type = 0;
  let checksum = '';
  for (let tag = reader.tag(); tag !== 0; tag = reader.tag()) {
    if (tag === tags.Digest.type) type = reader.int32();
    else if (tag === tags.Digest.checksum) checksum = reader.text();
    else reader.skip(tag);
  }
  reader.leave(outer);
  return { type, checksum };
}
