import { constants } from 'node:buffer';
import { gunzip, inflate } from 'node:zlib';
import { RingQueue } from '@raftmq/base';

/** In front of each message: whether it is packed (1 byte), and its size (4). */
export const MESSAGE_PREFIX_BYTES = 5;

/** How messages may be packed; gRPC's names. */
export type MessageEncoding = 'gzip' | 'deflate';

/** What a client may send, for the answer to one that sent something else. */
export const ACCEPTED_ENCODINGS = 'identity,deflate,gzip';

/** The encoding that a `grpc-encoding` names; null = none, undefined = one that we do not know. */
export function encodingOf(value: string): MessageEncoding | null | undefined {
  if (value === 'identity') return null;
  return value === 'gzip' || value === 'deflate' ? value : undefined;
}

/** A message to unpack, and who waits for it. */
interface CompressedMessage {
  readonly encoding: MessageEncoding;
  readonly bytes: Buffer;
  /** It is refused when there is more in it. */
  readonly sizeBytesMax: number;
  /** Asked when its turn comes: whether somebody still waits. */
  readonly isWanted: () => boolean;
  /** Gets the bytes, or null and why not. Called exactly once. */
  readonly done: (decompressed: Buffer | null, refusal: DecompressRefusal | null) => void;
}

/** Too much in it, no such format, or nobody waits any more. */
type DecompressRefusal = 'size' | 'format' | 'unwanted';

const waiting = new RingQueue<CompressedMessage>();
let busy = false;

/**
 * Unpacks a message on another thread. The process unpacks one at a time: a hundred kilobytes may hold a hundred
 * megabytes, and all calls of a connection could send such at once.
 */
export function decompress(packed: CompressedMessage): void {
  waiting.push(packed);
  if (!busy) decompressNext();
}

function decompressNext(): void {
  const next = waiting.shift();
  busy = next !== undefined;
  if (next === undefined) return;
  const finish = (decompressed: Buffer | null, refusal: DecompressRefusal | null): void => {
    // First: whoever gets the message may fail.
    setImmediate(decompressNext);
    next.done(decompressed, refusal);
  };
  if (!next.isWanted()) {
    finish(null, 'unwanted');
    return;
  }
  const work = next.encoding === 'gzip' ? gunzip : inflate;
  const maxOutputLength = Math.min(Math.max(1, next.sizeBytesMax), constants.MAX_LENGTH);
  work(next.bytes, { maxOutputLength }, (error, decompressed) => {
    if (error === null) finish(decompressed, null);
    else finish(null, isTooLarge(error) ? 'size' : 'format');
  });
}

function isTooLarge(error: NodeJS.ErrnoException): boolean {
  return error.code === 'ERR_BUFFER_TOO_LARGE';
}
