import { type Disk } from '@raftmq/base';

export async function readText(disk: Disk, path: string): Promise<string> {
  const file = await disk.open(path, { create: false });
  try {
    return (await file.read(0, file.sizeBytes())).toString('utf8');
  } finally {
    await file.close();
  }
}

/** Replaces a file atomically and durably. */
export async function writeText(
  disk: Disk,
  directory: string,
  name: string,
  text: string,
): Promise<void> {
  const temporary = `${directory}/${name}.tmp`;
  const file = await disk.open(temporary, { create: true });
  try {
    await file.truncate(0);
    await file.write([Buffer.from(text, 'utf8')], 0);
    await file.sync();
  } finally {
    await file.close();
  }
  await disk.rename(temporary, `${directory}/${name}`);
  await disk.syncDirectory(directory);
}
