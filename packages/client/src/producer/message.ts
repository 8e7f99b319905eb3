import { MqError } from '@raftmq/base';
import {
  measureText,
  messageType,
  type MessageType,
  type OutgoingMessage,
  TTL_PROPERTY,
} from '@raftmq/protocol';
import { deliveryTimeMs, type DelayLevels, type DeliveryTimeInput } from './delivery-time.js';

/** The TTL property has at most nine digits. */
const TTL_MS_MAX = 999_999_999;

/** A message to send. */
export interface MessageInput extends DeliveryTimeInput {
  /** The topic to send to. */
  readonly topic: string;
  /** The non-empty payload. A string is sent as UTF-8. Do not modify a Buffer during the send. */
  readonly body: Buffer | string;
  /** A tag that consumers can filter by. */
  readonly tag?: string;
  /** Keys by which the message can be looked up, such as an order ID. */
  readonly keys?: readonly string[];
  /** User properties, which SQL92 filters can refer to. */
  readonly properties?: Readonly<Record<string, string>>;
  /**
   * Time to live in whole milliseconds, from 1 to 999,999,999. A message that has been stored for
   * this long is no longer delivered. RaftMQ brokers only.
   */
  readonly ttlMs?: number;
  /** Makes this a FIFO message. The messages of one group are delivered in send order. */
  readonly messageGroup?: string;
  /** The lite topic, within a topic of type LITE. */
  readonly liteTopic?: string;
  /** The priority, for a topic of type PRIORITY. */
  readonly priority?: number;
  /** A W3C trace context. */
  readonly traceContext?: string;
  /**
   * For tools that copy messages: the fields to preserve. `gzip` means that `body` is compressed.
   */
  readonly original?: Pick<OutgoingMessage, 'messageId' | 'bornTimestampMs' | 'bornHost' | 'gzip'>;
}

/** Confirms that a message was stored. */
export interface SendReceipt {
  /** The message ID, which the producer generated. */
  readonly messageId: string;
  /** The ID of the transaction, for a transactional message. */
  readonly transactionId: string;
  /** The topic of the message. */
  readonly topic: string;
  /** The offset in the queue; -1 for a delayed message or if the server does not report it. */
  readonly queueOffset: number;
  /** The broker group that has stored the message. */
  readonly brokerName: string;
  /** The handle for `Producer.recall`; empty unless the message is delayed. */
  readonly recallHandle: string;
}

/**
 * Validates a message and converts it to the protocol's format.
 * @throws MqError MESSAGE_BODY_EMPTY, MESSAGE_BODY_TOO_LARGE, ILLEGAL_DELIVERY_TIME, BAD_REQUEST
 * for `ttlMs`, or the code of the field that has a control character or a lone surrogate
 */
export function toOutgoing(
  input: MessageInput,
  messageId: string,
  bornHost: string,
  bodySizeBytesMax: number,
  levels: DelayLevels,
): OutgoingMessage {
  const body = typeof input.body === 'string' ? Buffer.from(input.body, 'utf8') : input.body;
  if (body.length === 0) {
    throw new MqError(
      'MESSAGE_BODY_EMPTY',
      'the message body is empty; RocketMQ does not allow empty bodies',
    );
  }
  if (body.length > bodySizeBytesMax) {
    throw new MqError(
      'MESSAGE_BODY_TOO_LARGE',
      `the body has ${body.length} bytes; the server accepts at most ${bodySizeBytesMax}`,
    );
  }
  if (input.topic === '') throw new MqError('ILLEGAL_TOPIC', 'the topic is empty');
  const keys = input.keys ?? [];
  const userProperties = propertiesOf(input);
  checkText(input.tag, 'ILLEGAL_MESSAGE_TAG', 'tag');
  checkText(input.messageGroup, 'ILLEGAL_MESSAGE_GROUP', 'message group');
  checkText(input.traceContext, 'BAD_REQUEST', 'trace context');
  checkText(input.liteTopic, 'ILLEGAL_TOPIC', 'lite topic');
  for (const key of keys) checkText(key, 'ILLEGAL_MESSAGE_KEY', 'key');
  for (const part of userProperties) checkText(part, 'ILLEGAL_MESSAGE_PROPERTY_KEY', 'property');
  const nowMs = Date.now();
  const deliveryTimestampMs = deliveryTimeMs(input, levels, nowMs);
  const { original } = input;
  return {
    messageId: original?.messageId ?? messageId,
    body,
    tag: input.tag ?? null,
    keys,
    userProperties,
    messageGroup: input.messageGroup ?? null,
    traceContext: input.traceContext ?? null,
    bornTimestampMs: original?.bornTimestampMs ?? nowMs,
    bornHost: original?.bornHost ?? bornHost,
    gzip: original?.gzip ?? false,
    messageType: typeOf(input, deliveryTimestampMs !== null),
    deliveryTimestampMs,
    liteTopic: input.liteTopic ?? null,
    priority: input.priority ?? null,
  };
}

function typeOf(input: MessageInput, timed: boolean): MessageType {
  if (timed) return messageType.DELAY;
  if (input.messageGroup !== undefined) return messageType.FIFO;
  if (input.liteTopic !== undefined) return messageType.LITE;
  if (input.priority !== undefined) return messageType.PRIORITY;
  return messageType.NORMAL;
}

function propertiesOf({ properties, ttlMs }: MessageInput): readonly string[] {
  if (ttlMs === undefined) return flatten(properties);
  if (!Number.isSafeInteger(ttlMs) || ttlMs < 1 || ttlMs > TTL_MS_MAX) {
    throw new MqError(
      'BAD_REQUEST',
      `ttlMs is ${ttlMs}; use whole milliseconds from 1 to ${TTL_MS_MAX}`,
    );
  }
  return flatten({ ...properties, [TTL_PROPERTY]: `${ttlMs}ms` });
}

function flatten(properties: Readonly<Record<string, string>> | undefined): readonly string[] {
  if (properties === undefined) return [];
  const flat: string[] = [];
  for (const name of Object.keys(properties)) flat.push(name, properties[name]!);
  return flat;
}

function checkText(text: string | undefined, code: MqError['code'], what: string): void {
  if (text !== undefined && measureText(text) < 0) {
    throw new MqError(
      code,
      `the ${what} is not well-formed text: it has a control character or half of a surrogate pair`,
    );
  }
}
