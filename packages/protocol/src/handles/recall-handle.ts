import { createHmac, timingSafeEqual } from 'node:crypto';
import { assert, type GroupMs } from '@raftmq/base';

/**
 * A recall handle is the base64url text of the words `v1 TOPIC BROKER_GROUP DUE_MS MESSAGE_ID TOKEN`
 * (docs/internals/formats/recall-handle.md). The first five are RocketMQ's format, which the Java
 * remoting client parses. The token is the base64url text of these big-endian bytes.
 *
 *   size field
 *      1 format version (1)
 *      1 length of the broker group name, then the name
 *      8 due time, Unix milliseconds
 *      8 timer id
 *      1 length of the message id, then the id in UTF-8
 *     16 tag: HMAC-SHA256(secret, "recall", 0, all bytes before, 0, topic), cut
 *
 * It uses the same secret as receipt handles; the prefix "recall" keeps the two kinds apart.
 */
const VERSION = 1;
const TAG_SIZE_BYTES = 16;
const FIXED_SIZE_BYTES = 1 + 1 + 8 + 8 + 1 + TAG_SIZE_BYTES;
const TEXT_SIZE_BYTES_MAX = 255;
/** A longer text is not a handle: the topic, the broker group and the message id have 255 bytes at most. */
const HANDLE_LENGTH_MAX = 2_560;
const FIRST_WORD = 'v1';

/** The content of a verified handle. */
export interface RecallHandle {
  readonly dueMs: GroupMs;
  readonly timerId: number;
  readonly messageId: string;
}

/** The content of an unverified handle. */
interface ClaimedRecall extends RecallHandle {
  readonly brokerGroup: string;
}

/** Creates and verifies the recall handles of one broker group. The secret is replicated. */
export class RecallHandles {
  readonly #secret: Buffer;
  readonly #brokerGroup: Buffer;

  /**
   * @param secret the one of the receipt handles; kept
   * @param brokerGroup name of the broker group, at most 255 bytes (asserted)
   */
  constructor(secret: Buffer, brokerGroup: string) {
    this.#secret = secret;
    this.#brokerGroup = Buffer.from(brokerGroup);
    assert(
      this.#brokerGroup.length <= TEXT_SIZE_BYTES_MAX,
      'a broker group name has at most 255 bytes',
    );
  }

  /**
   * The handle of one waiting message. Costs one HMAC, a few microseconds.
   *
   * @param topic full name of the topic
   * @param timer its message id has at most 255 bytes (asserted)
   */
  make(topic: string, timer: RecallHandle): string {
    const group = this.#brokerGroup;
    const idSizeBytes = Buffer.byteLength(timer.messageId);
    assert(idSizeBytes <= TEXT_SIZE_BYTES_MAX, 'a message id has at most 255 bytes');
    const bytes = Buffer.allocUnsafe(FIXED_SIZE_BYTES + group.length + idSizeBytes);
    bytes[0] = VERSION;
    bytes[1] = group.length;
    let at = 2 + group.copy(bytes, 2);
    at = bytes.writeBigUInt64BE(BigInt(timer.dueMs), at);
    at = bytes.writeBigUInt64BE(BigInt(timer.timerId), at);
    bytes[at++] = idSizeBytes;
    at += bytes.write(timer.messageId, at);
    this.#tag(bytes.subarray(0, at), topic).copy(bytes, at);
    return this.#wrap(topic, timer, bytes);
  }

  /**
   * Reads a handle that a client sent.
   *
   * @returns null for anything that this broker group did not make for this topic
   */
  parse(text: string, topic: string): RecallHandle | null {
    const bytes = tokenOf(text);
    const claimed = bytes === null ? null : read(bytes);
    if (bytes === null || claimed === null) return null;
    const tagAt = bytes.length - TAG_SIZE_BYTES;
    const tag = this.#tag(bytes.subarray(0, tagAt), topic);
    if (!timingSafeEqual(tag, bytes.subarray(tagAt))) return null;
    if (!bytes.subarray(2, 2 + bytes[1]!).equals(this.#brokerGroup)) return null;
    const { dueMs, timerId, messageId } = claimed;
    const isIssued = text === this.#wrap(topic, claimed, bytes);
    return isIssued ? { dueMs, timerId, messageId } : null;
  }

  #wrap(topic: string, { dueMs, messageId }: RecallHandle, token: Buffer): string {
    const words = `${FIRST_WORD} ${topic} ${this.#brokerGroup.toString()} ${dueMs} ${messageId} ${token.toString('base64url')}`;
    return Buffer.from(words).toString('base64url');
  }

  /** Topic names have no NUL, so the parts cannot run into each other. */
  #tag(bytes: Buffer, topic: string): Buffer {
    return createHmac('sha256', this.#secret)
      .update('recall\0')
      .update(bytes)
      .update(`\0${topic}`)
      .digest()
      .subarray(0, TAG_SIZE_BYTES);
  }
}

/**
 * Reads what a handle claims, without checking that it is genuine: to find the broker group that can check it.
 *
 * @returns null when the text has not the shape of a handle
 */
export function peekRecallHandle(text: string): ClaimedRecall | null {
  const bytes = tokenOf(text);
  return bytes === null ? null : read(bytes);
}

/** The bytes of a handle's last word. */
function tokenOf(text: string): Buffer | null {
  const words = decode(text);
  return words && decode(words.toString('utf8', words.lastIndexOf(' ') + 1));
}

function decode(text: string): Buffer | null {
  if (text.length > HANDLE_LENGTH_MAX || !/^[A-Za-z0-9_-]+$/.test(text)) return null;
  const bytes = Buffer.from(text, 'base64url');
  // Only the canonical encoding is valid: the unused bits of the last character must be zero.
  return bytes.toString('base64url') === text ? bytes : null;
}

function read(bytes: Buffer): ClaimedRecall | null {
  if (bytes.length < FIXED_SIZE_BYTES || bytes[0] !== VERSION) return null;
  const groupEnd = 2 + bytes[1]!;
  const idLengthAt = groupEnd + 16;
  if (bytes.length < FIXED_SIZE_BYTES + bytes[1]!) return null;
  if (bytes.length !== FIXED_SIZE_BYTES + bytes[1]! + bytes[idLengthAt]!) return null;
  const dueMs = Number(bytes.readBigUInt64BE(groupEnd));
  const timerId = Number(bytes.readBigUInt64BE(groupEnd + 8));
  if (!Number.isSafeInteger(dueMs) || !Number.isSafeInteger(timerId)) return null;
  return {
    brokerGroup: bytes.toString('utf8', 2, groupEnd),
    dueMs,
    timerId,
    messageId: bytes.toString('utf8', idLengthAt + 1, bytes.length - TAG_SIZE_BYTES),
  };
}
