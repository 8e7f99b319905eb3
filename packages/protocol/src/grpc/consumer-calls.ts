import * as tags from '../generated/tags.js';
import { type Resource } from '../model/message.js';
import { NO_STATUS, readStatus, type Status, writeStatus } from './status.js';
import { NO_RESOURCE, readResource, writeResource } from './shared.js';
import { WireReader, WireWriter } from './wire.js';

/** A ChangeInvisibleDurationRequest. */
export interface ChangeInvisibleRequest {
  readonly group: Resource;
  readonly topic: Resource;
  readonly receiptHandle: string;
  /** Not checked; 0 when absent. */
  readonly invisibleMs: number;
  readonly messageId: string;
  readonly liteTopic: string | null;
  /** The attempt does not count. */
  readonly suspend: boolean;
}

/** A ChangeInvisibleDurationResponse. */
interface ChangeInvisibleResponse {
  readonly status: Status;
  readonly receiptHandle: string;
}

/** A ForwardMessageToDeadLetterQueueRequest. */
export interface ForwardToDeadLetterRequest {
  readonly group: Resource;
  readonly topic: Resource;
  readonly receiptHandle: string;
  readonly messageId: string;
  /** Informational. */
  readonly deliveryAttempt: number;
  /** Informational. */
  readonly maxDeliveryAttempts: number;
  readonly liteTopic: string | null;
}

/** @throws MqError BAD_REQUEST on malformed bytes; the field's code for a text that is not UTF-8 */
export function decodeChangeInvisibleDurationRequest(frame: Buffer): ChangeInvisibleRequest {
  const reader = new WireReader(frame);
  let group = NO_RESOURCE;
  let topic = NO_RESOURCE;
  let receiptHandle = '';
  let invisibleMs = 0;
  let messageId = '';
  let liteTopic: string | null = null;
  let suspend = false;
  for (let tag = reader.tag(); tag !== 0; tag = reader.tag()) {
    if (tag === tags.ChangeInvisibleDurationRequest.group)
      group = readResource(reader, 'ILLEGAL_CONSUMER_GROUP');
    else if (tag === tags.ChangeInvisibleDurationRequest.topic)
      topic = readResource(reader, 'ILLEGAL_TOPIC');
    else if (tag === tags.ChangeInvisibleDurationRequest.receiptHandle)
      receiptHandle = reader.text('INVALID_RECEIPT_HANDLE');
    else if (tag === tags.ChangeInvisibleDurationRequest.invisibleDuration)
      invisibleMs = reader.timeMs();
    else if (tag === tags.ChangeInvisibleDurationRequest.messageId)
      messageId = reader.text('ILLEGAL_MESSAGE_ID');
    else if (tag === tags.ChangeInvisibleDurationRequest.liteTopic)
      liteTopic = reader.text('ILLEGAL_TOPIC');
    else if (tag === tags.ChangeInvisibleDurationRequest.suspend) suspend = reader.bool();
    else reader.skip(tag);
  }
  return { group, topic, receiptHandle, invisibleMs, messageId, liteTopic, suspend };
}

/** Encodes a ChangeInvisibleDurationRequest. */
export function encodeChangeInvisibleDurationRequest(request: ChangeInvisibleRequest): Buffer {
  const writer = new WireWriter(256);
  writer.bool(tags.ChangeInvisibleDurationRequest.suspend, request.suspend);
  if (request.liteTopic !== null)
    writer.presentText(tags.ChangeInvisibleDurationRequest.liteTopic, request.liteTopic);
  writer.text(tags.ChangeInvisibleDurationRequest.messageId, request.messageId);
  writer.timeMs(tags.ChangeInvisibleDurationRequest.invisibleDuration, request.invisibleMs);
  writer.text(tags.ChangeInvisibleDurationRequest.receiptHandle, request.receiptHandle);
  writeResource(writer, tags.ChangeInvisibleDurationRequest.topic, request.topic);
  writeResource(writer, tags.ChangeInvisibleDurationRequest.group, request.group);
  return writer.finish();
}

/** Encodes a ChangeInvisibleDurationResponse. */
export function encodeChangeInvisibleDurationResponse(response: ChangeInvisibleResponse): Buffer {
  const writer = new WireWriter(160);
  writer.text(tags.ChangeInvisibleDurationResponse.receiptHandle, response.receiptHandle);
  writeStatus(writer, tags.ChangeInvisibleDurationResponse.status, response.status);
  return writer.finish();
}

/** Decodes a ChangeInvisibleDurationResponse. @throws MqError BAD_REQUEST on malformed bytes */
export function decodeChangeInvisibleDurationResponse(frame: Buffer): ChangeInvisibleResponse {
  const reader = new WireReader(frame);
  let status = NO_STATUS;
  let receiptHandle = '';
  for (let tag = reader.tag(); tag !== 0; tag = reader.tag()) {
    if (tag === tags.ChangeInvisibleDurationResponse.status) status = readStatus(reader);
    else if (tag === tags.ChangeInvisibleDurationResponse.receiptHandle)
      receiptHandle = reader.text();
    else reader.skip(tag);
  }
  return { status, receiptHandle };
}

/** @throws MqError BAD_REQUEST on malformed bytes; the field's code for a text that is not UTF-8 */
export function decodeForwardToDeadLetterRequest(frame: Buffer): ForwardToDeadLetterRequest {
  const reader = new WireReader(frame);
  let group = NO_RESOURCE;
  let topic = NO_RESOURCE;
  let receiptHandle = '';
  let messageId = '';
  let deliveryAttempt = 0;
  let maxDeliveryAttempts = 0;
  let liteTopic: string | null = null;
  for (let tag = reader.tag(); tag !== 0; tag = reader.tag()) {
    if (tag === tags.ForwardMessageToDeadLetterQueueRequest.group)
      group = readResource(reader, 'ILLEGAL_CONSUMER_GROUP');
    else if (tag === tags.ForwardMessageToDeadLetterQueueRequest.topic)
      topic = readResource(reader, 'ILLEGAL_TOPIC');
    else if (tag === tags.ForwardMessageToDeadLetterQueueRequest.receiptHandle)
      receiptHandle = reader.text('INVALID_RECEIPT_HANDLE');
    else if (tag === tags.ForwardMessageToDeadLetterQueueRequest.messageId)
      messageId = reader.text('ILLEGAL_MESSAGE_ID');
    else if (tag === tags.ForwardMessageToDeadLetterQueueRequest.deliveryAttempt)
      deliveryAttempt = reader.int32();
    else if (tag === tags.ForwardMessageToDeadLetterQueueRequest.maxDeliveryAttempts)
      maxDeliveryAttempts = reader.int32();
    else if (tag === tags.ForwardMessageToDeadLetterQueueRequest.liteTopic)
      liteTopic = reader.text('ILLEGAL_TOPIC');
    else reader.skip(tag);
  }
  return {
    group,
    topic,
    receiptHandle,
    messageId,
    deliveryAttempt,
    maxDeliveryAttempts,
    liteTopic,
  };
}

/** Encodes a ForwardMessageToDeadLetterQueueRequest. Its response has nothing but a status. */
export function encodeForwardToDeadLetterRequest(request: ForwardToDeadLetterRequest): Buffer {
  const writer = new WireWriter(256);
  if (request.liteTopic !== null)
    writer.presentText(tags.ForwardMessageToDeadLetterQueueRequest.liteTopic, request.liteTopic);
  writer.int(
    tags.ForwardMessageToDeadLetterQueueRequest.maxDeliveryAttempts,
    request.maxDeliveryAttempts,
  );
  writer.int(tags.ForwardMessageToDeadLetterQueueRequest.deliveryAttempt, request.deliveryAttempt);
  writer.text(tags.ForwardMessageToDeadLetterQueueRequest.messageId, request.messageId);
  writer.text(tags.ForwardMessageToDeadLetterQueueRequest.receiptHandle, request.receiptHandle);
  writeResource(writer, tags.ForwardMessageToDeadLetterQueueRequest.topic, request.topic);
  writeResource(writer, tags.ForwardMessageToDeadLetterQueueRequest.group, request.group);
  return writer.finish();
}
