/*
 * Pauses the reads of a client's socket, to slow the client down. The server's read loop asks this
 * module before it resumes a socket, and before it chooses the size of a read.
 */

import { type Socket } from 'node:net';

/** A socket counts as throttled for this long after its last pause. */
const THROTTLED_MS = 1_000;

/** When each socket was last resumed, in monotonic milliseconds; Infinity while it is paused. */
const resumedAtMs = new WeakMap<Socket, number>();

/** Implements `ClientConnection.pauseReads`. */
export function pauseReads(socket: Socket, isPaused: boolean): void {
  resumedAtMs.set(socket, isPaused ? Infinity : performance.now());
  if (isPaused) socket.pause();
  else socket.resume();
}

/** Resumes a socket that was stopped for another reason, unless its reads are paused. */
export function resumeUnlessPaused(socket: Socket): void {
  if (resumedAtMs.get(socket) !== Infinity) socket.resume();
}

/** Whether the socket is paused or recently was. Its requests have then piled up in the kernel. */
export function isThrottled(socket: Socket): boolean {
  const atMs = resumedAtMs.get(socket);
  return atMs !== undefined && performance.now() - atMs < THROTTLED_MS;
}
