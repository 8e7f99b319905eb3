/* What the routes for stored messages, dead letters, delayed messages and transactions share. */
import { type FoundMessage } from '@raftmq/client';
import { type TInteger, type TOptional, type TString, Type } from '@sinclair/typebox';
import { isUtf8 } from 'node:buffer';

/** A message body in JSON. */
export interface EncodedBody {
  /** The body as text; null if it is not valid UTF-8. */
  readonly body: string | null;
  /** The body in Base64; null if `body` is set. */
  readonly bodyBase64: string | null;
}

/** A stored message. */
export interface StoredMessage
  extends Omit<FoundMessage, 'body' | 'queueId' | 'queueOffset' | 'dueTimestamp'>, EncodedBody {
  /** The queue within the broker group; null for a delayed or half message. */
  readonly queueId: number | null;
  /** The offset within the queue; null for a delayed or half message. */
  readonly queueOffset: number | null;
  /** The delivery time of a delayed message in Unix milliseconds; otherwise null. */
  readonly dueTimestamp: number | null;
}

/** The largest body that a broker returns, after decompression. */
export const MAX_BODY_BYTES = 16 * 1024 * 1024;

/** @param isComplete false if the body is truncated, which may have split its last character */
export function encodeBody(bytes: Buffer, isComplete = true): EncodedBody {
  const cuts = isComplete ? [0] : [0, 1, 2, 3];
  const text = cuts.map((cut) => bytes.subarray(0, bytes.length - cut)).find((one) => isUtf8(one));
  return text === undefined
    ? { body: null, bodyBase64: bytes.toString('base64') }
    : { body: text.toString(), bodyBase64: null };
}

export function storedMessage(message: FoundMessage): StoredMessage {
  const isQueued = message.state === 'VISIBLE' || message.state === 'HIDDEN';
  return {
    ...message,
    ...encodeBody(message.body, message.bodyComplete),
    queueId: isQueued ? message.queueId : null,
    queueOffset: isQueued ? message.queueOffset : null,
    dueTimestamp: message.dueTimestamp || null,
  };
}

export const optionalText = (description: string): TOptional<TString> =>
  Type.Optional(Type.String({ description }));

export const optionalTime = (description: string): TOptional<TInteger> =>
  Type.Optional(Type.Integer({ minimum: 0, description: `${description}, in Unix milliseconds.` }));

export const pageLimit = (maximum: number, byDefault: number): TOptional<TInteger> =>
  Type.Optional(
    Type.Integer({
      minimum: 1,
      maximum,
      default: byDefault,
      description: 'The most entries to return.',
    }),
  );

export const pageCursor = optionalText(
  'The `nextCursor` of the previous page. Repeat the other parameters.',
);
