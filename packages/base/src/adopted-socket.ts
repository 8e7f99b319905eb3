import { Socket, type OnReadOpts, type SocketConstructorOpts } from 'node:net';

/** The private field of an accepted socket that holds its native handle. */
interface WithHandle {
  _handle: object | null;
}

/**
 * Takes over an accepted socket so that reads reuse one buffer. Node.js otherwise allocates 64 KiB
 * off the heap for each read, which at 100 MB/s causes several full garbage collections per second.
 *
 * Node.js offers this (`onread`) only for outgoing sockets, so the private handle is moved to a new
 * socket. If there is no such handle, the caller reads as usual.
 * @param accepted a paused socket; unusable after a successful call
 * @param buffer the read buffer, or a function that returns it before each read
 * @param received called with the number of bytes read; returning false pauses reading
 * @returns the new socket; null if there is no handle or `accepted` has buffered data
 */
export function adoptSocket(
  accepted: Socket,
  buffer: Buffer | (() => Buffer),
  received: (sizeBytes: number) => boolean,
): Socket | null {
  if (accepted.readableLength > 0) return null;
  const owner = accepted as unknown as WithHandle;
  const handle = owner._handle;
  if (typeof handle !== 'object' || handle === null) return null;
  owner._handle = null;
  const onread: OnReadOpts = { buffer, callback: (sizeBytes) => received(sizeBytes) };
  // `handle` is missing from the declared option types.
  const options = { handle, onread };
  return new Socket(options as SocketConstructorOpts);
}
