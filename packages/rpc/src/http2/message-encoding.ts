import { constants } from 'node:buffer';
import { gunzip, inflate } from 'node:zlib';
import { RingQueue } from '@raftmq/base';

/** The prefix of each message: the compressed flag (1 byte) and the size (4). */
export const MESSAGE_PREFIX_BYTES = 5;

/** The supported message compressions, by gRPC's names. */
export type MessageEncoding = 'gzip' | 'deflate';

/** The value of `grpc-accept-encoding`. */
export const ACCEPTED_ENCODINGS = 'identity,deflate,gzip';

/** The encoding that a `grpc-encoding` names; null = none, undefined = one that we do not know. */
export function encodingOf(value: string): MessageEncoding | null | undefined {
  if (value === 'identity') return null;
  return value === 'gzip' || value === 'deflate' ? value : undefined;
}

/** A message that waits for decompression. */
interface CompressedMessage {
  readonly encoding: MessageEncoding;
  readonly bytes: Buffer;
  /** The limit on the decompressed size. */
  readonly sizeBytesMax: number;
  /** Called before decompression starts: whether the call still needs the message. */
  readonly isWanted: () => boolean;
  /** Gets the bytes, or null and why not. Called exactly once. */
  readonly done: (decompressed: Buffer | null, refusal: DecompressRefusal | null) => void;
}

/** The result is too large, the data is corrupt, or the call no longer needs the message. */
type DecompressRefusal = 'size' | 'format' | 'unwanted';

const waiting = new RingQueue<CompressedMessage>();
let busy = false;

/**
 * Decompresses a message in the thread pool, one at a time per process: 100 KB can expand to 100
 * MB, and all calls of a connection could send such a message at once.
 */
export function decompress(message: CompressedMessage): void {
  waiting.push(message);
  if (!busy) decompressNext();
}

function decompressNext(): void {
  const next = waiting.shift();
  busy = next !== undefined;
  if (next === undefined) return;
  const finish = (decompressed: Buffer | null, refusal: DecompressRefusal | null): void => {
    // Scheduled first, because `done` may throw.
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
