import { randomBytes } from 'node:crypto';
import { assert } from '@raftmq/base';
import { encodeSendMessageRequest, messageType, type OutgoingMessage } from '@raftmq/protocol';

/** The maximum number of request buffers kept for reuse. */
const SPARE_MAX = 256;

/** The size of the stamp at the start of a body: run ID and send time. */
export const STAMP_BYTES = 16;

/** What a message can carry besides its body. */
export const MESSAGE_FIELDS = ['tag', 'key', 'property'] as const;
export type MessageField = (typeof MESSAGE_FIELDS)[number];

/** Stands for the 8 digits that differ in every message. No topic name can contain it. */
const DIGITS = '########';

/** The last 8 digits of message IDs and keys. All templates share it, so that no ID repeats. */
let counter = randomBytes(4).readUInt32BE();

interface TemplateOptions {
  /** Default: none. */
  readonly fields?: readonly MessageField[];
  /** The first 8 bytes of every stamp. Default: random. */
  readonly runId?: Buffer;
}

/**
 * A SendMessageRequest that is encoded once and reused with new message IDs, keys and stamps. This
 * keeps the client's CPU use low, which matters because it often shares a machine with the brokers.
 *
 *   body: 8 bytes run id | 8 bytes send time (double, big-endian, milliseconds) | random bytes
 *
 * Bodies shorter than the stamp carry none.
 */
export class SendTemplate {
  readonly runId: Buffer;
  readonly messages: number;
  readonly #bytes: Buffer;
  /** The position of the last 8 digits of each message ID. */
  readonly #idAt: readonly number[];
  /** The same for each key; empty if the messages have none. */
  readonly #keyAt: readonly number[];
  readonly #bodyAt: readonly number[];
  readonly #stamped: boolean;
  /** Request buffers that are free for reuse. */
  readonly #spare: Buffer[] = [];

  constructor(
    topic: string,
    messages: number,
    sizeBytes: number,
    idPrefix: string,
    { fields = [], runId = randomBytes(8) }: TemplateOptions = {},
  ) {
    this.runId = runId;
    this.messages = messages;
    this.#stamped = sizeBytes >= STAMP_BYTES;
    const body = randomBytes(sizeBytes);
    if (this.#stamped) this.runId.copy(body);
    const outgoing = new Array<OutgoingMessage>(messages).fill(
      messageOf(idPrefix + DIGITS, body, fields),
    );
    this.#bytes = encodeSendMessageRequest({ namespace: '', name: topic }, outgoing);
    const idAt: number[] = [];
    const keyAt: number[] = [];
    const bodyAt: number[] = [];
    let from = 0;
    for (let i = 0; i < messages; i++) {
      if (fields.includes('key')) keyAt.push(this.#bytes.indexOf(DIGITS, from, 'latin1'));
      const id = this.#bytes.indexOf(idPrefix + DIGITS, from, 'latin1');
      const at = this.#bytes.indexOf(body, id);
      assert(id >= 0, 'the encoded request holds every message id');
      assert(at >= 0, 'the encoded request holds every body behind its id');
      idAt.push(id + idPrefix.length);
      bodyAt.push(at);
      from = at + body.length;
    }
    this.#idAt = idAt;
    this.#keyAt = keyAt;
    this.#bodyAt = bodyAt;
  }

  /**
   * Returns a request with new message IDs, stamped with `sendTimeMs`. The caller owns the buffer
   * until it recycles it.
   */
  next(sendTimeMs: number): Buffer {
    const request = this.#spare.pop() ?? Buffer.from(this.#bytes);
    for (let i = 0; i < this.messages; i++) {
      counter = (counter + 1) >>> 0;
      writeHex(request, counter, this.#idAt[i]!);
      if (this.#keyAt.length > 0) writeHex(request, counter, this.#keyAt[i]!);
      if (this.#stamped) request.writeDoubleBE(sendTimeMs, this.#bodyAt[i]! + 8);
    }
    return request;
  }

  /** Returns a buffer to the pool. Call it only after the response has arrived. */
  recycle(request: Buffer): void {
    if (this.#spare.length < SPARE_MAX) this.#spare.push(request);
  }
}

const HEX_DIGITS = Buffer.from('0123456789ABCDEF', 'latin1');

/** Writes 8 upper-case hex digits. */
function writeHex(target: Buffer, value: number, at: number): void {
  for (let i = 7; i >= 0; i--) {
    target[at + i] = HEX_DIGITS[value & 15]!;
    value >>>= 4;
  }
}

function messageOf(
  messageId: string,
  body: Buffer,
  fields: readonly MessageField[],
): OutgoingMessage {
  return {
    messageId,
    body,
    tag: fields.includes('tag') ? 'TagA' : null,
    keys: fields.includes('key') ? [`order-${DIGITS}`] : [],
    userProperties: fields.includes('property') ? ['region', 'eu-west-1'] : [],
    messageGroup: null,
    traceContext: null,
    bornTimestampMs: Date.now(),
    bornHost: 'raftmq-bench',
    gzip: false,
    messageType: messageType.NORMAL,
    deliveryTimestampMs: null,
    liteTopic: null,
    priority: null,
  };
}
