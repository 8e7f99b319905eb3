import { assert, MqError } from '@raftmq/base';
import {
  CONTROL_SIZE_BYTES_MAX,
  FRAME_MAGIC,
  FRAME_PREFIX_SIZE_BYTES,
  headChecksum,
  malformed,
} from './frame.js';

/**
 * Handles a complete frame. `control` is a view that is reused after the call; the callee owns
 * `body`. If it throws, the decoder must not be used again.
 */
export type TakeFrame = (kind: number, control: Buffer, body: Buffer) => void;

const NO_BODY = Buffer.alloc(0);

/**
 * Splits a byte stream into frames, regardless of chunk boundaries:
 *
 *   prefix (16) ──► control part, checksum verified ──► body ──► prefix …
 *
 * The head is collected in one small, reused Buffer. Each body gets its own Buffer, allocated after
 * the head's checksum has validated the size. Body bytes are copied at most once.
 */
export class FrameDecoder {
  readonly #take: TakeFrame;
  readonly #head = Buffer.allocUnsafe(FRAME_PREFIX_SIZE_BYTES + CONTROL_SIZE_BYTES_MAX);
  #headFill = 0;
  /** Size of the head; includes the control part once the prefix has been read. */
  #headSize = FRAME_PREFIX_SIZE_BYTES;
  #body: Buffer | null = null;
  #bodyFill = 0;
  /** A frame with a larger body is refused. */
  bodySizeBytesMax = 0;
  #ended = false;

  constructor(take: TakeFrame) {
    this.#take = take;
  }

  /** Discards all further input, including the rest of the current chunk. */
  end(): void {
    this.#ended = true;
    this.#body = null;
  }

  /**
   * @param chunk is not retained
   * @throws MqError BAD_REQUEST for a malformed or oversized frame, or any error of the handler
   */
  push(chunk: Buffer): void {
    let at = 0;
    while (at < chunk.length && !this.#ended) {
      at = this.#body === null ? this.#fillHead(chunk, at) : this.#fillBody(chunk, at, this.#body);
    }
  }

  /** The unfilled rest of the current body, or null. After reading into it, call {@link filled}. */
  get bodySpace(): Buffer | null {
    return this.#body?.subarray(this.#bodyFill) ?? null;
  }

  /**
   * Records that `sizeBytes` were read into the start of {@link bodySpace}.
   * @throws any error of the frame handler
   */
  filled(sizeBytes: number): void {
    const body = this.#body;
    if (body === null) return;
    this.#bodyFill += sizeBytes;
    assert(this.#bodyFill <= body.length, 'a body is filled to its size');
    if (this.#bodyFill === body.length) this.#emit(body);
  }

  #fillHead(chunk: Buffer, at: number): number {
    const end = Math.min(chunk.length, at + this.#headSize - this.#headFill);
    this.#headFill += chunk.copy(this.#head, this.#headFill, at, end);
    if (this.#headFill < this.#headSize) return end;
    if (this.#headSize === FRAME_PREFIX_SIZE_BYTES && !this.#readPrefix()) return end;
    this.#headDone();
    return end;
  }

  /** @returns whether the head is complete already, having no control part */
  #readPrefix(): boolean {
    const head = this.#head;
    if (head.readUInt16BE(0) !== FRAME_MAGIC) throw malformed('wrong magic number');
    const controlSize = head.readUInt32BE(4);
    if (controlSize > CONTROL_SIZE_BYTES_MAX) throw malformed('its control part is too large');
    const bodySize = head.readUInt32BE(8);
    if (bodySize > this.bodySizeBytesMax) {
      throw new MqError(
        'BAD_REQUEST',
        `a frame with a body of ${bodySize} bytes is over the limit of ${this.bodySizeBytesMax}`,
      );
    }
    this.#headSize += controlSize;
    return controlSize === 0;
  }

  #headDone(): void {
    const head = this.#head;
    if (headChecksum(head, this.#headSize) !== head.readUInt32BE(12))
      throw malformed('its head is damaged');
    const bodySize = head.readUInt32BE(8);
    if (bodySize === 0) return this.#emit(NO_BODY);
    this.#body = Buffer.allocUnsafe(bodySize);
    this.#bodyFill = 0;
  }

  #fillBody(chunk: Buffer, at: number, body: Buffer): number {
    const end = Math.min(chunk.length, at + body.length - this.#bodyFill);
    this.filled(chunk.copy(body, this.#bodyFill, at, end));
    return end;
  }

  #emit(body: Buffer): void {
    const control = this.#head.subarray(FRAME_PREFIX_SIZE_BYTES, this.#headSize);
    const kind = this.#head[2]!;
    this.#headFill = 0;
    this.#headSize = FRAME_PREFIX_SIZE_BYTES;
    this.#body = null;
    this.#take(kind, control, body);
  }
}
