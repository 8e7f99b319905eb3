/*
 * Sets aside the data of a master whose slave was promoted (R35). Its log and state may contain
 * entries that the broker group lost, so it joins again with an empty data directory.
 *
 *   rejoin        the node ID under which an empty data directory joins
 *   superseding/  exists while the files are being moved; the next start continues
 *   superseded/   the moved files, which are a data directory of their own
 */

import { type Disk, type Logger } from '@raftmq/base';
import { FAULT_FILE_NAME } from './fault-file.js';
import { readText, writeText } from './text-files.js';

const REJOIN = 'rejoin';
const MOVING = 'superseding';
const KEPT = 'superseded';
const IDENTITY = 'identity.json';
/** Everything that derives from the log. Certificates, the audit log and the lock stay. */
const MOVED = [
  IDENTITY,
  'restored.json',
  'commitlog',
  'archive',
  'raft',
  'state',
  'queues',
  'index',
  'install',
  FAULT_FILE_NAME,
];

/** Durably records that the next start sets the data aside, and joins as `nodeId`. */
export async function markSuperseded(disk: Disk, dataDir: string, nodeId: number): Promise<void> {
  await writeText(disk, dataDir, REJOIN, `${nodeId}\n`);
  await disk.makeDirectory(`${dataDir}/${MOVING}`);
  await disk.syncDirectory(dataDir);
}

/** The node ID that the data directory has, or joins with; null if the directory is new. */
export async function storedNodeId(disk: Disk, dataDir: string): Promise<number | null> {
  const has = (name: string): Promise<boolean> => disk.exists(`${dataDir}/${name}`);
  if ((await has(IDENTITY)) && !(await has(MOVING))) {
    // `readIdentity` validates the file later.
    const id = /"nodeId": (\d+)/.exec(await readText(disk, `${dataDir}/${IDENTITY}`))?.[1];
    return id === undefined ? null : Number(id);
  }
  return (await has(REJOIN)) ? Number(await readText(disk, `${dataDir}/${REJOIN}`)) : null;
}

/**
 * Moves the data aside if {@link markSuperseded} was called. Call it with the directory locked.
 * The data is deleted instead if a second copy would fill the disk.
 * @param maxUsedPercent the disk usage that both copies together may reach
 * @returns whether an empty data directory must join its group instead of forming one
 */
export async function setAsideSuperseded(
  disk: Disk,
  dataDir: string,
  maxUsedPercent: number,
  logger: Logger,
): Promise<boolean> {
  const [moving, kept] = [`${dataDir}/${MOVING}`, `${dataDir}/${KEPT}`];
  if (await disk.exists(moving)) {
    for (const name of MOVED)
      if (await disk.exists(`${dataDir}/${name}`))
        await disk.rename(`${dataDir}/${name}`, `${moving}/${name}`);
    await disk.syncDirectory(moving);
    await disk.removeDirectory(kept);
    const { freeBytes, totalBytes } = await disk.usage(dataDir);
    const spareBytes = freeBytes - totalBytes * (1 - maxUsedPercent / 100);
    const logBytes = await filesSizeBytes(disk, `${moving}/commitlog`);
    if (logBytes + (await filesSizeBytes(disk, `${moving}/archive`)) < spareBytes) {
      await disk.rename(moving, kept);
      logger.warn({ directory: kept }, 'data of the old master was set aside');
    } else {
      await disk.removeDirectory(moving);
      logger.warn({ freeBytes }, 'data of the old master was deleted: no space for two copies');
    }
    await disk.syncDirectory(dataDir);
  }
  return disk.exists(`${dataDir}/${REJOIN}`);
}

/** The directory with the data that was set aside; null if there is none. */
export async function supersededDirectory(disk: Disk, dataDir: string): Promise<string | null> {
  return (await disk.exists(`${dataDir}/${KEPT}`)) ? `${dataDir}/${KEPT}` : null;
}

async function filesSizeBytes(disk: Disk, directory: string): Promise<number> {
  let sizeBytes = 0;
  for (const name of (await disk.exists(directory)) ? await disk.list(directory) : []) {
    const file = await disk.open(`${directory}/${name}`, { create: false });
    sizeBytes += file.sizeBytes();
    await file.close();
  }
  return sizeBytes;
}
