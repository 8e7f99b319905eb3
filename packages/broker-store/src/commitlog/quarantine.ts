import { type Disk } from '@raftmq/base';

/** Creates the quarantine directory of a log, and returns a path in it that is not in use. */
export async function quarantinePath(disk: Disk, directory: string, name: string): Promise<string> {
  await disk.makeDirectory(`${directory}/quarantine`);
  const path = `${directory}/quarantine/${name}`;
  let unused = path;
  for (let n = 1; await disk.exists(unused); n++) unused = `${path}.${n}`;
  return unused;
}

/**
 * Durably stores the damaged bytes that start at this position of the log.
 * @returns the path of the new file
 */
export async function keepDamagedBytes(
  disk: Disk,
  directory: string,
  position: number,
  bytes: Buffer,
): Promise<string> {
  const name = `${String(position).padStart(20, '0')}.lost`;
  const path = await quarantinePath(disk, directory, name);
  const file = await disk.open(path, { create: true });
  try {
    await file.write([bytes], 0);
    await file.sync();
  } finally {
    await file.close();
  }
  await disk.syncDirectory(`${directory}/quarantine`);
  await disk.syncDirectory(directory);
  return path;
}
