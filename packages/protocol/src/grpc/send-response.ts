import * as tags from '../generated/tags.js';
import { statusCode } from '../model/codes.js';
import {
  NO_STATUS,
  OK_STATUS,
  readStatus,
  type Status,
  statusWithName,
  writeStatus,
} from './status.js';
import { WireReader, WireWriter } from './wire.js';

/** Outcome of one message of a SendMessage call. */
export interface SendResultEntry {
  readonly status: Status;
  readonly messageId: string;
  /** The official clients expect the message id here, for every kind of message. */
  readonly transactionId: string;
  readonly offset: number;
  /** Empty unless the message waits for its delivery time. */
  readonly recallHandle: string;
}

/** A SendMessageResponse. */
export interface SendResponse {
  readonly status: Status;
  readonly entries: readonly SendResultEntry[];
}

const OK_ENTRY_SIZE_BYTES = 40;

/**
 * Encodes the response for messages that were all stored at consecutive offsets of one queue.
 *
 * @param messages in the order of the request
 * @param firstQueueOffset offset of the first; the others follow
 */
export function encodeSendOkResponse(
  messages: readonly { readonly messageId: string }[],
  firstQueueOffset: number,
): Buffer {
  const writer = new WireWriter(
    16 + messages.length * (OK_ENTRY_SIZE_BYTES + 2 * (messages[0]?.messageId.length ?? 0)),
  );
  for (let i = messages.length - 1; i >= 0; i--) {
    const mark = writer.size;
    const messageId = messages[i]!.messageId;
    writer.int(tags.SendResultEntry.offset, firstQueueOffset + i);
    writer.text(tags.SendResultEntry.transactionId, messageId);
    writer.text(tags.SendResultEntry.messageId, messageId);
    writeStatus(writer, tags.SendResultEntry.status, OK_STATUS);
    writer.message(tags.SendMessageResponse.entries, mark);
  }
  writeStatus(writer, tags.SendMessageResponse.status, OK_STATUS);
  return writer.finish();
}

/** Encodes any SendMessageResponse, such as one with mixed outcomes or with delayed messages. */
export function encodeSendMessageResponse(response: SendResponse): Buffer {
  const writer = new WireWriter(64 + response.entries.length * 160);
  for (let i = response.entries.length - 1; i >= 0; i--) {
    const entry = response.entries[i]!;
    const mark = writer.size;
    writer.text(tags.SendResultEntry.recallHandle, entry.recallHandle);
    writer.int(tags.SendResultEntry.offset, entry.offset);
    writer.text(tags.SendResultEntry.transactionId, entry.transactionId);
    writer.text(tags.SendResultEntry.messageId, entry.messageId);
    writeStatus(writer, tags.SendResultEntry.status, entry.status);
    writer.message(tags.SendMessageResponse.entries, mark);
  }
  writeStatus(writer, tags.SendMessageResponse.status, response.status);
  return writer.finish();
}

/**
 * The overall status of several outcomes: their common code, MULTIPLE_RESULTS if they differ, or
 * INTERNAL_SERVER_ERROR if there are none.
 */
export function commonStatus(statuses: readonly Status[]): Status {
  const first = statuses[0];
  if (first === undefined) return statusWithName(statusCode.INTERNAL_SERVER_ERROR);
  for (let i = 1; i < statuses.length; i++) {
    if (statuses[i]!.code !== first.code) return statusWithName(statusCode.MULTIPLE_RESULTS);
  }
  return first;
}

/** Decodes a SendMessageResponse. @throws MqError BAD_REQUEST on malformed bytes */
export function decodeSendMessageResponse(bytes: Buffer): SendResponse {
  const reader = new WireReader(bytes);
  let status = NO_STATUS;
  const entries: SendResultEntry[] = [];
  for (let tag = reader.tag(); tag !== 0; tag = reader.tag()) {
    if (tag === tags.SendMessageResponse.status) status = readStatus(reader);
    else if (tag === tags.SendMessageResponse.entries) entries.push(readEntry(reader));
    else reader.skip(tag);
  }
  return { status, entries };
}

function readEntry(reader: WireReader): SendResultEntry {
  const outer = reader.enter();
  let status = NO_STATUS;
  let messageId = '';
  let transactionId = '';
  let offset = 0;
  let recallHandle = '';
  for (let tag = reader.tag(); tag !== 0; tag = reader.tag()) {
    if (tag === tags.SendResultEntry.status) status = readStatus(reader);
    else if (tag === tags.SendResultEntry.messageId) messageId = reader.text();
    else if (tag === tags.SendResultEntry.transactionId) transactionId = reader.text();
    else if (tag === tags.SendResultEntry.offset) offset = reader.int64();
    else if (tag === tags.SendResultEntry.recallHandle) recallHandle = reader.text();
    else reader.skip(tag);
  }
  reader.leave(outer);
  return { status, messageId, transactionId, offset, recallHandle };
}
