import { MqError, type WallMs } from '@raftmq/base';
import { checkProperty } from '../fields/property-checks.js';
import { bodyMatchesDigest } from '../model/body-digest.js';
import { reservedPropertyNames } from '../stored/properties.js';
import { type SendRequest } from './send-request.js';
import { deliveryDelayMs } from '../model/delivery-time.js';
import { protocolLimits, type SendLimits } from '../model/limits.js';
import { type DecodedMessage } from '../model/message.js';
import {
  messageType,
  messageTypeName,
  topicAccepts,
  type MessageType,
  type TopicType,
} from '../model/topic.js';
import {
  checkTopicName,
  isBlank,
  isGroupTopic,
  measureText,
  splitFullName,
  topicNotFound,
} from '../model/names.js';

/**
 * Runs all checks of a SendMessageRequest that do not need the topic, in RocketMQ's order. The
 * first failure rejects the whole request. Stricter than RocketMQ, so that whatever is stored can
 * be delivered: digests are verified, and strings must not contain control characters.
 * {@link validateSendTopic} does the rest.
 *
 * @param nowMs Unix milliseconds
 * @throws MqError with the code of the first check that fails
 */
export function validateSendContent(request: SendRequest, limits: SendLimits, nowMs: WallMs): void {
  const messages = request.messages;
  if (messages.length === 0)
    throw new MqError('MESSAGE_CORRUPTED', 'the request holds no message; send at least one');
  checkTopicName(request.topicName);
  if (request.mixedTopics) {
    throw new MqError(
      'MESSAGE_CORRUPTED',
      'all messages of one call must name the same topic; send them in calls of their own',
    );
  }
  for (let i = 0; i < messages.length; i++) checkMessage(messages[i]!, limits, nowMs);
}

/**
 * Whether the topic exists and takes messages of these types. Dead-letter and retry topics take all.
 *
 * @param topicName with or without its namespace
 * @param messages those without a type go to any topic
 * @throws MqError TOPIC_NOT_FOUND, MESSAGE_PROPERTY_CONFLICT_WITH_TYPE
 */
export function validateSendTopic(
  topicName: string,
  messages: readonly { readonly messageType?: MessageType }[],
  topicType: TopicType | null,
): void {
  if (topicType === null) throw topicNotFound(topicName);
  if (isGroupTopic(topicName)) return;
  for (let i = 0; i < messages.length; i++) {
    const type = messages[i]!.messageType;
    if (type === undefined || topicAccepts(topicType, type)) continue;
    throw new MqError(
      'MESSAGE_PROPERTY_CONFLICT_WITH_TYPE',
      `the message is of type ${messageTypeName(type)}, but topic "${splitFullName(topicName).name}" takes ${topicType}; send it to a topic of its type`,
    );
  }
}

function checkMessage(message: DecodedMessage, limits: SendLimits, nowMs: WallMs): void {
  checkBody(message.body, limits.bodySizeBytesMax);
  checkProperties(message, limits);
  checkIdentity(message, limits);
  checkTimes(message, limits, nowMs);
  checkGroup(message, limits);
  if (message.bodyDigest !== null && !bodyMatchesDigest(message.body, message.bodyDigest)) {
    throw new MqError(
      'MESSAGE_CORRUPTED',
      'the body does not match its digest, or the kind of digest is not known; send it again',
    );
  }
}

/** @throws MqError MESSAGE_BODY_EMPTY, MESSAGE_BODY_TOO_LARGE */
export function checkBody(body: Buffer, maxBytes: number): void {
  const size = body.length;
  if (size === 0) throw new MqError('MESSAGE_BODY_EMPTY', 'message body cannot be empty');
  if (size > maxBytes) {
    throw new MqError(
      'MESSAGE_BODY_TOO_LARGE',
      `message body cannot exceed the max ${maxBytes}; it has ${size} bytes (setting maxMessageBytes)`,
    );
  }
}

function checkProperties(message: DecodedMessage, limits: SendLimits): void {
  const { userProperties, tag, keys } = message;
  // The decoder keeps no more than the protocol's own limit, whatever the limits here say.
  const incomplete = message.userPropertyCount * 2 !== userProperties.length;
  if (incomplete || message.userPropertyCount > limits.userPropertiesMax) {
    throw new MqError(
      'MESSAGE_PROPERTIES_TOO_LARGE',
      `the message has ${message.userPropertyCount} user properties; at most ${Math.min(limits.userPropertiesMax, protocolLimits.userPropertiesMax)} are allowed`,
    );
  }
  let total = 0;
  for (let i = 0; i < userProperties.length; i += 2)
    total += propertySize(userProperties[i]!, userProperties[i + 1]!);
  if (tag !== null) {
    const size = measureText(tag);
    if (size < 0 || isBlank(tag) || tag.includes('|')) {
      throw new MqError(
        'ILLEGAL_MESSAGE_TAG',
        `the tag ${JSON.stringify(tag)} must not be blank, nor contain "|" or control characters`,
      );
    }
    total += size;
  }
  for (let i = 0; i < keys.length; i++) {
    const size = measureText(keys[i]!);
    if (size < 0 || isBlank(keys[i]!)) {
      throw new MqError(
        'ILLEGAL_MESSAGE_KEY',
        `the key ${JSON.stringify(keys[i])} must not be blank, nor contain control characters`,
      );
    }
    total += size;
  }
  if (total > limits.propertiesSizeBytesMax) {
    throw new MqError(
      'MESSAGE_PROPERTIES_TOO_LARGE',
      `user properties, tag and keys have ${total} bytes together; the limit is ${limits.propertiesSizeBytesMax}`,
    );
  }
}

function propertySize(name: string, value: string): number {
  if (reservedPropertyNames.has(name)) {
    throw new MqError(
      'ILLEGAL_MESSAGE_PROPERTY_KEY',
      `the property name "${name}" is reserved; choose another one`,
    );
  }
  checkProperty(name, value, 'ILLEGAL_MESSAGE_PROPERTY_KEY');
  const nameSize = measureText(name);
  const valueSize = measureText(value);
  if (nameSize < 0 || valueSize < 0 || isBlank(name)) {
    throw new MqError(
      'ILLEGAL_MESSAGE_PROPERTY_KEY',
      `the property ${JSON.stringify(name)} must have a name, and no control characters in name or value`,
    );
  }
  return nameSize + valueSize;
}

function checkIdentity(message: DecodedMessage, limits: SendLimits): void {
  const idSize = measureText(message.messageId);
  if (idSize < 0 || idSize > limits.messageIdSizeBytesMax || isBlank(message.messageId)) {
    throw new MqError(
      'ILLEGAL_MESSAGE_ID',
      `the message id must not be blank, have control characters, nor exceed ${limits.messageIdSizeBytesMax} bytes`,
    );
  }
  const hostSize = measureText(message.bornHost);
  if (hostSize < 0 || hostSize > limits.bornHostSizeBytesMax) {
    throw new MqError(
      'BAD_REQUEST',
      `born_host must not have control characters, nor exceed ${limits.bornHostSizeBytesMax} bytes`,
    );
  }
  if (message.traceContext === null) return;
  const traceSize = measureText(message.traceContext);
  if (traceSize < 0 || traceSize > limits.traceContextSizeBytesMax) {
    throw new MqError(
      'BAD_REQUEST',
      `trace_context must not have control characters, nor exceed ${limits.traceContextSizeBytesMax} bytes`,
    );
  }
}

function checkTimes(message: DecodedMessage, limits: SendLimits, nowMs: WallMs): void {
  const transaction = message.messageType === messageType.TRANSACTION;
  const recoveryMs = message.transactionRecoveryMs;
  if (
    transaction &&
    recoveryMs !== null &&
    (recoveryMs < 0 || recoveryMs > limits.transactionRecoveryMsMax)
  ) {
    throw new MqError(
      'BAD_REQUEST',
      `orphaned_transaction_recovery_duration is ${recoveryMs} ms; it must be between 0 and ${limits.transactionRecoveryMsMax} ms`,
    );
  }
  const deliveryMs = message.deliveryTimestampMs;
  if (deliveryMs === null) return;
  const delayMs = deliveryDelayMs(message, deliveryMs, nowMs);
  if (delayMs > limits.delayMsMax) {
    throw new MqError(
      'ILLEGAL_DELIVERY_TIME',
      `the delivery time is ${delayMs} ms ahead; the limit is ${limits.delayMsMax} ms (${daysText(limits.delayMsMax)}): choose an earlier one`,
    );
  }
  if (transaction) {
    throw new MqError(
      'MESSAGE_PROPERTY_CONFLICT_WITH_TYPE',
      'a transactional message cannot have a delivery time; leave one of them out',
    );
  }
}

function daysText(durationMs: number): string {
  return `${Number((durationMs / 86_400_000).toFixed(3))} days`;
}

function checkGroup(message: DecodedMessage, limits: SendLimits): void {
  const group = message.messageGroup;
  if (group !== null) {
    const size = measureText(group);
    if (size < 0 || size >= limits.messageGroupSizeBytesEnd || isBlank(group)) {
      throw new MqError(
        'ILLEGAL_MESSAGE_GROUP',
        `the message group must not be blank, have control characters, nor reach ${limits.messageGroupSizeBytesEnd} bytes`,
      );
    }
    if (message.deliveryTimestampMs !== null) {
      throw new MqError(
        'MESSAGE_PROPERTY_CONFLICT_WITH_TYPE',
        'a message with a delivery time cannot have a message group; leave one of them out',
      );
    }
  }
  const lite = message.liteTopic;
  if (lite === null) return;
  checkLiteTopic(lite, limits);
}

/** @throws MqError ILLEGAL_LITE_TOPIC */
export function checkLiteTopic(
  name: string,
  limits: Pick<SendLimits, 'liteTopicSizeBytesMax'> = protocolLimits,
): void {
  const size = measureText(name);
  if (size >= 0 && size <= limits.liteTopicSizeBytesMax && !isBlank(name)) return;
  throw new MqError(
    'ILLEGAL_LITE_TOPIC',
    `the lite topic must not be blank, have control characters, nor exceed ${limits.liteTopicSizeBytesMax} bytes`,
  );
}
