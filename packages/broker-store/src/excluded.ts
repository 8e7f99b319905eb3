import { type Disk } from '@raftmq/base';
import { writeText } from './text-files.js';

/** The file in the data directory of a replica that a recovery has excluded (ADR 0109). */
export const EXCLUDED_FILE_NAME = 'excluded';

/** Durably records the exclusion. The rest of the directory stays as it is. */
export function markExcluded(disk: Disk, dataDir: string): Promise<void> {
  return writeText(disk, dataDir, EXCLUDED_FILE_NAME, '');
}

/** Whether {@link markExcluded} was called. */
export function isMarkedExcluded(disk: Disk, dataDir: string): Promise<boolean> {
  return disk.exists(`${dataDir}/${EXCLUDED_FILE_NAME}`);
}
