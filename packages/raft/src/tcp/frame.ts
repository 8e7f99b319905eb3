import { crc32OfRange, MqError, readInt64 } from '@raftmq/base';

/**
 * The wire format between replicas. A frame has a head and, for entries and snapshot data, a body.
 *
 *   offset size field
 *        0    2 magic 0x524d ("RM")
 *        2    1 kind, see `frameKind`
 *        3    1 reserved, 0
 *        4    4 controlSizeBytes
 *        8    4 bodySizeBytes
 *       12    4 CRC-32 checksum of the 12 bytes above and the control part
 *       16      control part: the fields of the kind; a newer version may append fields
 *        .      body: entries in their disk format, or snapshot data; both have own checksums
 *
 * All numbers are big-endian. `docs/internals/formats/raft-wire.md` describes the control parts.
 */
export const FRAME_PREFIX_SIZE_BYTES = 16;
export const FRAME_MAGIC = 0x524d;
/** Bounds the bytes that a receiver buffers before it can verify the checksum. */
export const CONTROL_SIZE_BYTES_MAX = 4096;

export const frameKind = {
  hello: 1,
  response: 2,
  /** The last frame; carries the reason for closing the connection. */
  goodbye: 3,
  /** A keepalive. */
  alive: 4,
  /** Updates the sender's hello after an admission or an address change. */
  replicaState: 5,
  /** See `reports.ts`. */
  reportRequest: 6,
  report: 7,
  'vote-request': 16,
  'vote-response': 17,
  'append-request': 18,
  'append-response': 19,
  'timeout-now': 20,
  admission: 21,
  'state-request': 22,
  'state-block': 23,
  'append-part': 24,
  'repair-request': 25,
  'repair-response': 26,
  'witness-request': 27,
  'witness-response': 28,
} as const;

/** Bytes sent unchanged after a head: an entry frame, or snapshot data. */
export interface BodyPart {
  readonly frame: Buffer;
}

/** Allocates a frame head. The caller writes the control part from offset 16 and then seals it. */
export function newFrame(kind: number, controlSizeBytes: number, bodySizeBytes: number): Buffer {
  const frame = Buffer.allocUnsafe(FRAME_PREFIX_SIZE_BYTES + controlSizeBytes);
  frame.writeUInt16BE(FRAME_MAGIC, 0);
  frame[2] = kind;
  frame[3] = 0;
  frame.writeUInt32BE(controlSizeBytes, 4);
  frame.writeUInt32BE(bodySizeBytes, 8);
  return frame;
}

/** Writes the checksum, which makes the head ready to send. */
export function sealFrame(frame: Buffer): Buffer {
  frame.writeUInt32BE(headChecksum(frame, frame.length), 12);
  return frame;
}

/** Computes the checksum of a head of `sizeBytes`, excluding the checksum field. */
export function headChecksum(head: Buffer, sizeBytes: number): number {
  return crc32OfRange(head, FRAME_PREFIX_SIZE_BYTES, sizeBytes, crc32OfRange(head, 0, 12));
}

/**
 * Reads the fields of a control part sequentially. Every method throws MqError BAD_REQUEST if the
 * part is too short or a number is outside 0 to 2^53-1, so that no invalid value reaches the core.
 * Trailing bytes come from a newer version and are ignored.
 */
export class ControlReader {
  readonly #control: Buffer;
  #at = 0;

  constructor(control: Buffer) {
    this.#control = control;
  }

  byte(): number {
    return this.#control[this.#advance(1)]!;
  }

  uint16(): number {
    return this.#control.readUInt16BE(this.#advance(2));
  }

  uint32(): number {
    return this.#control.readUInt32BE(this.#advance(4));
  }

  /** Whether all bytes have been read. */
  get ended(): boolean {
    return this.#at === this.#control.length;
  }

  /** Reads an 8-byte integer. */
  number(): number {
    const at = this.#advance(8);
    if (this.#control[at]! > 0 || this.#control[at + 1]! > 0x1f)
      throw malformed('a number beyond 2^53');
    return readInt64(this.#control, at);
  }

  /** Reads a timestamp, which must be a finite double. */
  double(): number {
    const value = this.#control.readDoubleBE(this.#advance(8));
    if (!Number.isFinite(value)) throw malformed('a time that is not finite');
    return value;
  }

  /** Reads a string with a 2-byte length prefix. */
  text(): string {
    const size = this.uint16();
    const at = this.#advance(size);
    return this.#control.toString('utf8', at, at + size);
  }

  #advance(sizeBytes: number): number {
    const at = this.#at;
    if (this.#control.length - at < sizeBytes) throw malformed('it ends early');
    this.#at = at + sizeBytes;
    return at;
  }
}

/** Returns the encoded size of a text field. */
export function textSizeBytes(text: string): number {
  return 2 + Buffer.byteLength(text);
}

/** Writes a text field and returns the offset after it. */
export function writeText(into: Buffer, text: string, at: number): number {
  const size = into.write(text, at + 2);
  into.writeUInt16BE(size, at);
  return at + 2 + size;
}

/** Creates the error for a malformed frame. */
export function malformed(what: string): MqError {
  return new MqError('BAD_REQUEST', `not a raft frame: ${what}`);
}
