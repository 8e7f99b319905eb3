import { mkdir, stat } from 'node:fs/promises';
import { basename, dirname } from 'node:path';
import { errorText, fileOutput, nodeDisk, type LineOutput } from '@raftmq/base';

const MAX_LOG_BYTES = 64 * 1024 * 1024;

/**
 * Returns the output for a log file. A full file is renamed to
 * `PATH.1`, which replaces the previous one; if that fails, the file grows by another `maxBytes`.
 * Several processes may share the file.
 *
 * @param warn receives the first failure
 */
export function logFile(
  path: string,
  warn: (line: string) => void,
  maxBytes = MAX_LOG_BYTES,
): LineOutput {
  let hasWarned = false;
  let rotateAtBytes = maxBytes;
  const rotate = async (): Promise<void> => {
    try {
      await nodeDisk.rename(path, `${path}.1`);
      rotateAtBytes = maxBytes;
    } catch {
      // Windows refuses while a viewer has a file open.
      rotateAtBytes += maxBytes;
    }
  };
  return fileOutput(basename(path), path, {
    async prepare() {
      const stats = await stat(path).catch(() => null);
      if (stats === null) await mkdir(dirname(path), { recursive: true });
      else if (stats.size >= rotateAtBytes) await rotate();
    },
    onError(error) {
      if (!hasWarned)
        warn(`cannot write ${path}, so the log is only on stderr: ${errorText(error)}`);
      hasWarned = true;
    },
  });
}
