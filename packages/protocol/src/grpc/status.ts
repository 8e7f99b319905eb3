import { clientMessageOf, isMqError } from '@raftmq/base';
import * as tags from '../generated/tags.js';
import { type ClientLanguage } from '../model/language.js';
import { statusCode, statusCodeName } from '../model/codes.js';
import { grpcSdk } from '../sdk/behaviors.js';
import { type WireReader, WireWriter } from './wire.js';

/** A `Status` of the protocol. `code` may be a number that this version does not know. */
export interface Status {
  readonly code: number;
  readonly message: string;
}

/** The status of a response that has none. */
export const NO_STATUS: Status = { code: 0, message: '' };

/** Success. */
export const OK_STATUS: Status = { code: statusCode.OK, message: 'OK' };

/**
 * The Status that a client sees for a thrown value. An MqError has the text of `clientMessageOf`.
 * Anything else becomes INTERNAL_SERVER_ERROR without internal details; the caller logs and counts it.
 *
 * @param language from {@link parseClientLanguage}; selects a code that this SDK understands
 */
export function statusOf(error: unknown, language: ClientLanguage): Status {
  if (isMqError(error)) {
    const code = error.status;
    const message = clientMessageOf(error);
    // A retry succeeds after a repair or at the next leader. INTERNAL_SERVER_ERROR would not say so: it
    // is also the final response to a recall that came too late.
    if (error.code === 'LOG_CORRUPTED' || error.code === 'DISK_FAILED')
      return { code: statusCode.INTERNAL_ERROR, message };
    const substitute = grpcSdk.panicsOnNewStatusCodes({ language }) ? olderCodes.get(code) : null;
    return { code: substitute ?? code, message };
  }
  return {
    code: statusCode.INTERNAL_SERVER_ERROR,
    message: 'the broker failed in an unexpected way; see the broker log',
  };
}

/** The Status of a code by number, its name as text. */
export function statusWithName(code: number): Status {
  return { code, message: statusCodeName(code) ?? String(code) };
}

/** For each of the newer codes, the nearest code that every SDK knows. */
const olderCodes: ReadonlyMap<number, number> = new Map([
  [statusCode.ILLEGAL_OFFSET, statusCode.BAD_REQUEST],
  [statusCode.ILLEGAL_LITE_TOPIC, statusCode.BAD_REQUEST],
  [statusCode.INVALID_CLIENT_PROPERTIES, statusCode.BAD_REQUEST],
  [statusCode.OFFSET_NOT_FOUND, statusCode.NOT_FOUND],
  [statusCode.MESSAGE_BODY_EMPTY, statusCode.BAD_REQUEST],
  [statusCode.LITE_TOPIC_QUOTA_EXCEEDED, statusCode.TOO_MANY_REQUESTS],
  [statusCode.LITE_SUBSCRIPTION_QUOTA_EXCEEDED, statusCode.TOO_MANY_REQUESTS],
]);

/** Writes a Status. */
export function writeStatus(writer: WireWriter, tag: number, status: Status): void {
  if (status === OK_STATUS) {
    writer.bytes(tag, okStatusBytes);
    return;
  }
  const mark = writer.size;
  writer.text(tags.Status.message, status.message);
  writer.int(tags.Status.code, status.code);
  writer.message(tag, mark);
}

/** Reads a Status. */
export function readStatus(reader: WireReader): Status {
  const outer = reader.enter();
  let code = 0;
  let message = '';
  for (let tag = reader.tag(); tag !== 0; tag = reader.tag()) {
    if (tag === tags.Status.code) code = reader.int32();
    else if (tag === tags.Status.message) message = reader.cachedText();
    else reader.skip(tag);
  }
  reader.leave(outer);
  return code === statusCode.OK && message === OK_STATUS.message ? OK_STATUS : { code, message };
}

/**
 * Encodes a response that has only a status. This is valid for every RPC, because `status` is field
 * 1 of every response.
 *
 * @returns a new Buffer, except for {@link OK_STATUS}, whose shared Buffer must not be modified
 */
export function encodeStatusResponse(status: Status): Buffer {
  return status === OK_STATUS ? okResponseBytes : encodeStatus(status);
}

function encodeStatus(status: Status): Buffer {
  const writer = new WireWriter(status.message.length + 16);
  const mark = writer.size;
  writer.text(tags.Status.message, status.message);
  writer.int(tags.Status.code, status.code);
  writer.message(tags.SendMessageResponse.status, mark);
  return writer.finish();
}

const okResponseBytes = encodeStatus(OK_STATUS);
/** The content of the Status OK. */
export const okStatusBytes = okResponseBytes.subarray(2);

/**
 * Reads the status code of an encoded response without decoding the rest. The Status is field 1 of
 * every response of the messaging service, and the code is field 1 of the Status.
 *
 * @returns null if the bytes do not start with a status, as in most parts of a stream
 */
export function peekStatusCode(response: Buffer): number | null {
  if (response.length < 2 || response[0] !== tags.SendMessageResponse.status) return null;
  let at = 1;
  while (at < response.length && response[at]! >= 0x80) at++;
  at++;
  if (response[at] !== tags.Status.code) return null;
  let code = 0;
  let factor = 1;
  for (let i = at + 1; i < response.length && i < at + 6; i++) {
    const byte = response[i]!;
    code += (byte & 0x7f) * factor;
    if (byte < 0x80) return code;
    factor *= 0x80;
  }
  return null;
}
