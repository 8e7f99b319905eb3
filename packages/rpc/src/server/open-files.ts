import { readFileSync } from 'node:fs';
import { type Logger } from '@raftmq/base';

/** For files, and connections to other servers; half of a small limit. */
const RESERVED_MAX = 2_048;

/** So many of `wanted` connections as leave the process descriptors for its own work: one that cannot open a file has to end. */
export function affordableConnections(wanted: number, logger: Logger): number {
  const openFilesMax = openFilesLimit();
  const maxConnections = Math.max(Math.floor(openFilesMax / 2), openFilesMax - RESERVED_MAX);
  if (maxConnections >= wanted) return wanted;
  logger.info(
    { maxConnections, openFilesMax },
    'the limit of open files allows fewer connections than maxConnections; raise "ulimit -n" for more',
  );
  return maxConnections;
}

/** Only Linux tells. */
function openFilesLimit(): number {
  try {
    return Number(
      /^Max open files +(\d+)/m.exec(readFileSync('/proc/self/limits', 'latin1'))?.[1] ?? Infinity,
    );
  } catch {
    return Infinity;
  }
}
