import * as tags from '../generated/tags.js';
import { type Resource } from '../model/message.js';
import { NO_STATUS, readStatus, type Status, writeStatus } from './status.js';
import { NO_RESOURCE, readResource, writeResource } from './shared.js';
import { WireReader, WireWriter } from './wire.js';

/** A RecallMessageRequest. */
export interface RecallRequest {
  readonly topic: Resource;
  readonly recallHandle: string;
}

/** A RecallMessageResponse. */
export interface RecallResponse {
  readonly status: Status;
  /** '' unless the message was recalled. */
  readonly messageId: string;
}

/** @throws MqError BAD_REQUEST on malformed bytes; the field's code for a text that is not UTF-8 */
export function decodeRecallMessageRequest(frame: Buffer): RecallRequest {
  const reader = new WireReader(frame);
  let topic = NO_RESOURCE;
  let recallHandle = '';
  for (let tag = reader.tag(); tag !== 0; tag = reader.tag()) {
    if (tag === tags.RecallMessageRequest.topic) topic = readResource(reader, 'ILLEGAL_TOPIC');
    else if (tag === tags.RecallMessageRequest.recallHandle)
      recallHandle = reader.text('RECALL_FAILED');
    else reader.skip(tag);
  }
  return { topic, recallHandle };
}

/** Encodes a RecallMessageRequest. */
export function encodeRecallMessageRequest(request: RecallRequest): Buffer {
  const writer = new WireWriter(192);
  writer.text(tags.RecallMessageRequest.recallHandle, request.recallHandle);
  writeResource(writer, tags.RecallMessageRequest.topic, request.topic);
  return writer.finish();
}

/** Encodes a RecallMessageResponse. */
export function encodeRecallMessageResponse(response: RecallResponse): Buffer {
  const writer = new WireWriter(96);
  writer.text(tags.RecallMessageResponse.messageId, response.messageId);
  writeStatus(writer, tags.RecallMessageResponse.status, response.status);
  return writer.finish();
}

/** Decodes a RecallMessageResponse. @throws MqError BAD_REQUEST on malformed bytes */
export function decodeRecallMessageResponse(frame: Buffer): RecallResponse {
  const reader = new WireReader(frame);
  let status = NO_STATUS;
  let messageId = '';
  for (let tag = reader.tag(); tag !== 0; tag = reader.tag()) {
    if (tag === tags.RecallMessageResponse.status) status = readStatus(reader);
    else if (tag === tags.RecallMessageResponse.messageId) messageId = reader.text();
    else reader.skip(tag);
  }
  return { status, messageId };
}
