import * as tags from '../generated/tags.js';
import { bodyEncoding, type PublishMessage, type Resource } from '../model/message.js';
import { type MessageType } from '../model/topic.js';
import { encodeResource } from './shared.js';
import { WireWriter } from './wire.js';

/** A message as a client sends it. */
export interface OutgoingMessage extends PublishMessage {
  readonly messageType: MessageType;
  /** Unix milliseconds, null = at once. */
  readonly deliveryTimestampMs: number | null;
  readonly liteTopic: string | null;
  readonly priority: number | null;
  /** Orphaned transaction recovery duration; left out or null = the server's own. */
  readonly transactionRecoveryMs?: number | null;
}

/**
 * Encodes a SendMessageRequest.
 *
 * @param messages their texts must be well-formed: see {@link measureText}
 * @returns a Buffer of its own; bodies were copied
 */
export function encodeSendMessageRequest(
  topic: Resource,
  messages: readonly OutgoingMessage[],
): Buffer {
  const topicBytes = encodeResource(topic);
  let hint = 64;
  for (let i = 0; i < messages.length; i++)
    hint += messages[i]!.body.length + topicBytes.length + 256;
  const writer = new WireWriter(hint);
  for (let i = messages.length - 1; i >= 0; i--) writeMessage(writer, topicBytes, messages[i]!);
  return writer.finish();
}

function writeMessage(writer: WireWriter, topicBytes: Buffer, message: OutgoingMessage): void {
  const mark = writer.size;
  writer.bytes(tags.Message.body, message.body);
  const systemMark = writer.size;
  if (message.priority !== null)
    writer.presentInt(tags.SystemProperties.priority, message.priority);
  if (message.liteTopic !== null) writer.text(tags.SystemProperties.liteTopic, message.liteTopic);
  const recoveryMs = message.transactionRecoveryMs ?? null;
  if (recoveryMs !== null)
    writer.timeMs(tags.SystemProperties.orphanedTransactionRecoveryDuration, recoveryMs);
  if (message.traceContext !== null)
    writer.text(tags.SystemProperties.traceContext, message.traceContext);
  if (message.messageGroup !== null)
    writer.text(tags.SystemProperties.messageGroup, message.messageGroup);
  if (message.deliveryTimestampMs !== null)
    writer.timeMs(tags.SystemProperties.deliveryTimestamp, message.deliveryTimestampMs);
  writer.text(tags.SystemProperties.bornHost, message.bornHost);
  writer.timeMs(tags.SystemProperties.bornTimestamp, message.bornTimestampMs);
  writer.int(tags.SystemProperties.messageType, message.messageType);
  writer.int(
    tags.SystemProperties.bodyEncoding,
    message.gzip ? bodyEncoding.GZIP : bodyEncoding.IDENTITY,
  );
  writer.text(tags.SystemProperties.messageId, message.messageId);
  for (let i = message.keys.length - 1; i >= 0; i--)
    writer.presentText(tags.SystemProperties.keys, message.keys[i]!);
  if (message.tag !== null) writer.text(tags.SystemProperties.tag, message.tag);
  writer.message(tags.Message.systemProperties, systemMark);
  const properties = message.userProperties;
  for (let i = properties.length - 2; i >= 0; i -= 2) {
    const propertyMark = writer.size;
    writer.presentText(tags.MapEntry.value, properties[i + 1]!);
    writer.presentText(tags.MapEntry.key, properties[i]!);
    writer.message(tags.Message.userProperties, propertyMark);
  }
  writer.bytes(tags.Message.topic, topicBytes);
  writer.message(tags.SendMessageRequest.messages, mark);
}
