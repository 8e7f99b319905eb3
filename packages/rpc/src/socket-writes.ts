import { type Socket } from 'node:net';
import { type Page } from '@raftmq/base';

/**
 * Writes chunks with one system call, and releases the pages that they are views of once the socket
 * has written all of them. After a failed write, the pages are not reused.
 *
 * @param chunks at least one
 * @param ended called when the write has completed or failed
 */
export function writeChunks(
  socket: Socket,
  chunks: readonly Buffer[],
  pages: readonly Page[],
  ended?: () => void,
): void {
  const last = chunks.length - 1;
  if (last > 0) socket.cork();
  for (let i = 0; i < last; i++) socket.write(chunks[i]!);
  if (pages.length === 0) socket.write(chunks[last]!, ended);
  else
    socket.write(chunks[last]!, (error) => {
      // A destroyed socket reports some canceled writes as successful.
      if (!error && !socket.destroyed) for (const page of pages) page.release();
      ended?.();
    });
  if (last > 0) socket.uncork();
}
