import { type Logger, openFilesLimit } from '@raftmq/base';

/** Descriptors reserved for files and outgoing connections; at most half of the limit. */
const RESERVED_MAX = 2_048;

/**
 * Caps the connection limit so that file descriptors remain for the process's own work: a process
 * that cannot open a file has to exit.
 */
export function connectionsWithinFileLimit(wanted: number, logger: Logger): number {
  const openFilesMax = openFilesLimit();
  const maxConnections = Math.max(Math.floor(openFilesMax / 2), openFilesMax - RESERVED_MAX);
  if (maxConnections >= wanted) return wanted;
  logger.info(
    { maxConnections, openFilesMax },
    'maxConnections reduced to fit the limit of open files; raise "ulimit -n" to allow more',
  );
  return maxConnections;
}
