import { MqError } from '@raftmq/base';
import * as tags from '../generated/tags.js';
import { consumeLimits } from '../model/limits.js';
import { type Resource } from '../model/message.js';
import { NO_STATUS, OK_STATUS, readStatus, type Status, writeStatus } from './status.js';
import { commonStatus } from './send-response.js';
import { NO_RESOURCE, readResource, writeResource } from './shared.js';
import { WireReader, WireWriter } from './wire.js';

/** One message to acknowledge. */
export interface AckEntry {
  readonly messageId: string;
  readonly receiptHandle: string;
  readonly liteTopic: string | null;
}

/** An AckMessageRequest. */
interface AckRequest {
  readonly group: Resource;
  readonly topic: Resource;
  readonly entries: readonly AckEntry[];
}

/** Outcome of one entry. */
interface AckResult {
  readonly messageId: string;
  readonly receiptHandle: string;
  readonly status: Status;
}

/** An AckMessageResponse. */
interface AckResponse {
  readonly status: Status;
  readonly entries: readonly AckResult[];
}

/**
 * Decodes an AckMessageRequest.
 *
 * @throws MqError BAD_REQUEST on malformed bytes; PAYLOAD_TOO_LARGE beyond 1024 entries;
 *   ILLEGAL_… or INVALID_RECEIPT_HANDLE for a string that is not UTF-8
 */
export function decodeAckMessageRequest(frame: Buffer): AckRequest {
  const reader = new WireReader(frame);
  let group = NO_RESOURCE;
  let topic = NO_RESOURCE;
  const entries: AckEntry[] = [];
  for (let tag = reader.tag(); tag !== 0; tag = reader.tag()) {
    if (tag === tags.AckMessageRequest.entries) {
      if (entries.length === consumeLimits.ackEntriesMax) {
        throw new MqError(
          'PAYLOAD_TOO_LARGE',
          `one call may acknowledge ${entries.length} messages at most; send the rest in another call`,
        );
      }
      entries.push(readAckEntry(reader));
    } else if (tag === tags.AckMessageRequest.group)
      group = readResource(reader, 'ILLEGAL_CONSUMER_GROUP');
    else if (tag === tags.AckMessageRequest.topic) topic = readResource(reader, 'ILLEGAL_TOPIC');
    else reader.skip(tag);
  }
  return { group, topic, entries };
}

function readAckEntry(reader: WireReader): AckEntry {
  const outer = reader.enter();
  let messageId = '';
  let receiptHandle = '';
  let liteTopic: string | null = null;
  for (let tag = reader.tag(); tag !== 0; tag = reader.tag()) {
    if (tag === tags.AckMessageEntry.messageId) messageId = reader.text('ILLEGAL_MESSAGE_ID');
    else if (tag === tags.AckMessageEntry.receiptHandle)
      receiptHandle = reader.text('INVALID_RECEIPT_HANDLE');
    else if (tag === tags.AckMessageEntry.liteTopic) liteTopic = reader.text('ILLEGAL_TOPIC');
    else reader.skip(tag);
  }
  reader.leave(outer);
  return { messageId, receiptHandle, liteTopic };
}

/** Encodes an AckMessageRequest. */
export function encodeAckMessageRequest(request: AckRequest): Buffer {
  const writer = new WireWriter(96 + request.entries.length * 160);
  for (let i = request.entries.length - 1; i >= 0; i--) {
    const entry = request.entries[i]!;
    const mark = writer.size;
    if (entry.liteTopic !== null)
      writer.presentText(tags.AckMessageEntry.liteTopic, entry.liteTopic);
    writer.text(tags.AckMessageEntry.receiptHandle, entry.receiptHandle);
    writer.text(tags.AckMessageEntry.messageId, entry.messageId);
    writer.message(tags.AckMessageRequest.entries, mark);
  }
  writeResource(writer, tags.AckMessageRequest.topic, request.topic);
  writeResource(writer, tags.AckMessageRequest.group, request.group);
  return writer.finish();
}

/**
 * Encodes an AckMessageResponse, with the common status of its entries.
 *
 * @param entries of the request, in its order
 * @param outcomes one per entry; null = acknowledged
 */
export function encodeAckMessageResponse(
  entries: readonly AckEntry[],
  outcomes: readonly (Status | null)[],
): Buffer {
  const writer = new WireWriter(32 + entries.length * 176);
  let allOk = entries.length > 0;
  for (let i = entries.length - 1; i >= 0; i--) {
    const mark = writer.size;
    const outcome = outcomes[i] ?? OK_STATUS;
    allOk &&= outcome === OK_STATUS;
    writeStatus(writer, tags.AckMessageResultEntry.status, outcome);
    writer.text(tags.AckMessageResultEntry.receiptHandle, entries[i]!.receiptHandle);
    writer.text(tags.AckMessageResultEntry.messageId, entries[i]!.messageId);
    writer.message(tags.AckMessageResponse.entries, mark);
  }
  writeStatus(
    writer,
    tags.AckMessageResponse.status,
    allOk ? OK_STATUS : commonStatus(outcomes.map((outcome) => outcome ?? OK_STATUS)),
  );
  return writer.finish();
}

/** Decodes an AckMessageResponse. @throws MqError BAD_REQUEST on malformed bytes */
export function decodeAckMessageResponse(frame: Buffer): AckResponse {
  const reader = new WireReader(frame);
  let status = NO_STATUS;
  const entries: AckResult[] = [];
  for (let tag = reader.tag(); tag !== 0; tag = reader.tag()) {
    if (tag === tags.AckMessageResponse.status) status = readStatus(reader);
    else if (tag === tags.AckMessageResponse.entries) entries.push(readAckResult(reader));
    else reader.skip(tag);
  }
  return { status, entries };
}

function readAckResult(reader: WireReader): AckResult {
  const outer = reader.enter();
  let messageId = '';
  let receiptHandle = '';
  let status = NO_STATUS;
  for (let tag = reader.tag(); tag !== 0; tag = reader.tag()) {
    if (tag === tags.AckMessageResultEntry.messageId) messageId = reader.text();
    else if (tag === tags.AckMessageResultEntry.receiptHandle) receiptHandle = reader.text();
    else if (tag === tags.AckMessageResultEntry.status) status = readStatus(reader);
    else reader.skip(tag);
  }
  reader.leave(outer);
  return { messageId, receiptHandle, status };
}
