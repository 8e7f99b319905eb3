/*
 * The fast path for the AckMessage request that the official SDKs make: one entry, with an ASCII
 * message id and receipt handle. Its response repeats the bytes of the entry.
 *
 * Invariant: the fields and the response equal those of `ack.ts`, which handles all other requests.
 */

import * as tags from '../generated/tags.js';
import { type Resource } from '../model/message.js';
import { readResource } from './shared.js';
import { OK_STATUS, writeStatus } from './status.js';
import { WireReader, WireWriter } from './wire.js';

/** An AckMessageRequest with one entry. */
interface PlainAck {
  readonly group: Resource;
  readonly topic: Resource;
  readonly receiptHandle: string;
  /** The AckMessageResponse if the message is acknowledged. */
  readonly success: Buffer;
}

/** The largest ASCII character, and the largest length that takes one byte. */
const SEVEN_BITS = 0x7f;
/** A tag and a length of one byte each. */
const HEAD_BYTES = 2;

const responseStatus = okStatusField(tags.AckMessageResponse.status);
const entryStatus = okStatusField(tags.AckMessageResultEntry.status);

function okStatusField(tag: number): Buffer {
  const writer = new WireWriter(16);
  writeStatus(writer, tag, OK_STATUS);
  return Buffer.from(writer.finish());
}

/**
 * @returns null if the request needs `decodeAckMessageRequest`
 * @throws MqError like `decodeAckMessageRequest`, for a malformed group or topic
 */
export function readPlainAck(frame: Buffer): PlainAck | null {
  const reader = new WireReader(frame);
  if (reader.tag() !== tags.AckMessageRequest.group) return null;
  const group = readResource(reader, 'ILLEGAL_CONSUMER_GROUP');
  if (reader.tag() !== tags.AckMessageRequest.topic) return null;
  const topic = readResource(reader, 'ILLEGAL_TOPIC');
  const entryAt = reader.position + HEAD_BYTES;
  const handleAt = findHandle(frame, entryAt);
  const success = handleAt < 0 ? null : successOf(frame, entryAt);
  if (success === null) return null;
  return { group, topic, receiptHandle: frame.toString('latin1', handleAt), success };
}

/** Where the handle starts; -1 unless the frame ends with one short entry of an id and a handle. */
function findHandle(frame: Buffer, entryAt: number): number {
  const end = frame.length;
  if (entryAt + HEAD_BYTES > end || end - entryAt + entryStatus.length > SEVEN_BITS) return -1;
  const idBytes = frame[entryAt + 1]!;
  const handleAt = entryAt + idBytes + 2 * HEAD_BYTES;
  const isPlain =
    idBytes > 0 &&
    handleAt < end &&
    frame[entryAt - 2] === tags.AckMessageRequest.entries &&
    frame[entryAt - 1] === end - entryAt &&
    frame[entryAt] === tags.AckMessageEntry.messageId &&
    frame[handleAt - 2] === tags.AckMessageEntry.receiptHandle &&
    frame[handleAt - 1] === end - handleAt;
  return isPlain ? handleAt : -1;
}

/** @returns null if the entry is not ASCII */
function successOf(frame: Buffer, entryAt: number): Buffer | null {
  const entryBytes = frame.length - entryAt + entryStatus.length;
  const response = Buffer.allocUnsafe(responseStatus.length + HEAD_BYTES + entryBytes);
  let at = 0;
  for (let i = 0; i < responseStatus.length; i++) response[at++] = responseStatus[i]!;
  response[at++] = tags.AckMessageResponse.entries;
  response[at++] = entryBytes;
  let bits = 0;
  for (let i = entryAt; i < frame.length; i++) bits |= response[at++] = frame[i]!;
  for (let i = 0; i < entryStatus.length; i++) response[at++] = entryStatus[i]!;
  return bits <= SEVEN_BITS ? response : null;
}
