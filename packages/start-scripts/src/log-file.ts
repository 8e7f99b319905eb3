import { appendFileSync, mkdirSync, statSync } from 'node:fs';
import { dirname } from 'node:path';
import { errorText, replaceFileSync } from '@raftmq/base';

const MAX_LOG_BYTES = 64 * 1024 * 1024;

/**
 * Returns a function that appends to a log file, and never throws. A full file is renamed to
 * `PATH.1`, which replaces the previous one; if that fails, the file grows by another `maxBytes`.
 * Several processes may share the file.
 *
 * @param warn receives the first failure
 */
export function logFile(
  path: string,
  warn: (line: string) => void,
  maxBytes = MAX_LOG_BYTES,
): (text: string) => void {
  let hasWarned = false;
  let rotateAtBytes = maxBytes;
  const rotate = (): void => {
    try {
      replaceFileSync(path, `${path}.1`);
      rotateAtBytes = maxBytes;
    } catch {
      // Windows refuses while a viewer has a file open. Each attempt blocks the thread.
      rotateAtBytes += maxBytes;
    }
  };
  return (text) => {
    try {
      const stats = statSync(path, { throwIfNoEntry: false });
      if (stats === undefined) mkdirSync(dirname(path), { recursive: true });
      else if (stats.size >= rotateAtBytes) rotate();
      appendFileSync(path, text);
    } catch (error) {
      if (!hasWarned)
        warn(`cannot write ${path}, so the log is only on stderr: ${errorText(error)}`);
      hasWarned = true;
    }
  };
}
