import { writeInt32 } from '@raftmq/base';
import { type EarlyRefusal } from '../call.js';
import { dataFrame, headersFrame, resetFrame } from '../http2/frames/control-frames.js';
import { errorCode } from '../http2/frames/protocol.js';
import { type HeaderField } from '../http2/hpack/header-field.js';
import { MESSAGE_PREFIX_BYTES } from '../http2/message-encoding.js';
import { RESPONSE_OK, RESPONSE_START } from './response-blocks.js';

/** Where a frame has its stream id. */
const STREAM_ID_AT = 5;

/** Collects the gRPC calls of an {@link EarlyRefusal}, and has their whole response prebuilt. */
export class RefusedCalls {
  readonly refusal: EarlyRefusal<string, Buffer>;
  /** What a response takes of the flow-control windows. */
  readonly dataBytes: number;
  readonly #credentials: readonly (readonly [name: string, value: string])[];
  readonly #streamIds: number[] = [];
  readonly #frames: Buffer;
  readonly #streamIdsAt: number[] = [];

  constructor(refusal: EarlyRefusal<string, Buffer>) {
    this.refusal = refusal;
    this.#credentials = Object.entries(refusal.credentials);
    const message = Buffer.concat([Buffer.alloc(MESSAGE_PREFIX_BYTES), refusal.response]);
    message.writeUInt32BE(refusal.response.length, 1);
    this.dataBytes = message.length;
    const frames = [
      headersFrame(0, false, RESPONSE_START),
      dataFrame(0, message),
      headersFrame(0, true, RESPONSE_OK),
      // The caller need not send the rest (RFC 9113, 8.1).
      resetFrame(0, errorCode.NO_ERROR),
    ];
    this.#frames = Buffer.concat(frames);
    for (let i = 0, at = 0; i < frames.length; at += frames[i++]!.length)
      this.#streamIdsAt.push(at + STREAM_ID_AT);
  }

  /** @returns whether the call is refused */
  add(streamId: number, path: string, fields: readonly HeaderField[]): boolean {
    if (path !== this.refusal.like) return false;
    for (const [name, value] of this.#credentials)
      if (fields.find((field) => field.name === name)?.value !== value) return false;
    this.#streamIds.push(streamId);
    return true;
  }

  /** The responses to the calls since the last call of this method; null if there were none. */
  takeResponses(): Buffer | null {
    const streamIds = this.#streamIds;
    if (streamIds.length === 0) return null;
    const { length } = this.#frames;
    const frames = Buffer.allocUnsafe(length * streamIds.length).fill(this.#frames);
    for (let i = 0; i < streamIds.length; i++)
      for (const at of this.#streamIdsAt) writeInt32(frames, streamIds[i]!, i * length + at);
    this.refusal.refused(streamIds.length);
    streamIds.length = 0;
    return frames;
  }
}
