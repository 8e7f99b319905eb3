import { type Disk } from '@raftmq/base';
import { readText, writeText } from './text-files.js';

/** The file in a data directory whose broker was refused its name (ADR 0068). */
export const NAME_CONFLICT_FILE_NAME = 'name-conflict';

/** Durably records that the broker at `address` uses `name`. */
export function markNameConflict(
  disk: Disk,
  dataDir: string,
  name: string,
  address: string,
): Promise<void> {
  return writeText(disk, dataDir, NAME_CONFLICT_FILE_NAME, `${name}\n${address}\n`);
}

/** The address that {@link markNameConflict} has recorded for this name, or null. */
export async function markedNameConflict(
  disk: Disk,
  dataDir: string,
  name: string,
): Promise<string | null> {
  const path = `${dataDir}/${NAME_CONFLICT_FILE_NAME}`;
  if (!(await disk.exists(path))) return null;
  const [marked, address = ''] = (await readText(disk, path)).split('\n');
  return marked === name ? address : null;
}
