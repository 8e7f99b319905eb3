import { type Socket } from 'node:net';

/**
 * Peeks at the first bytes of an accepted connection, for protocol detection. The bytes are put
 * back, so a handler that takes over the socket in `shown` reads from the start. A connection that
 * sends nothing for `timeoutMs` is closed.
 */
export function showFirstBytes(
  socket: Socket,
  timeoutMs: number,
  shown: (bytes: Buffer) => void,
): void {
  const tooLate = (): void => void socket.destroy();
  socket.setTimeout(timeoutMs, tooLate);
  // Never removed: a reset while the socket changes owners must not become an uncaught error.
  socket.on('error', () => undefined);
  socket.once('data', (bytes) => {
    socket.setTimeout(0, tooLate);
    socket.pause();
    socket.unshift(bytes);
    shown(bytes);
  });
}
