/*
 * Sets aside the data of a replica that has entries which its broker group lost in a promotion or a
 * recovery (R35, R43). It then joins again with an empty data directory.
 *
 *   rejoin        the node ID under which an empty data directory joins
 *   superseding/  exists while the files are being moved; the next start continues
 *   superseded/   the moved files; later also superseded.2/ and so on
 *
 * Invariant: nothing here is deleted, except an archive file of which `archive/` has a verified copy.
 */

import { type Disk, type Logger } from '@raftmq/base';
import { FAULT_FILE_NAME } from './fault-file.js';
import { readText, writeText } from './text-files.js';

export const REJOIN = 'rejoin';
const MOVING = 'superseding';
const KEPT = 'superseded';
const KEPT_NAME = /^superseded(\.\d+)?$/;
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
 * @returns whether an empty data directory must join its group instead of forming one
 */
export async function setAsideSuperseded(
  disk: Disk,
  dataDir: string,
  logger: Logger,
): Promise<boolean> {
  const moving = `${dataDir}/${MOVING}`;
  if (await disk.exists(moving)) {
    for (const name of MOVED)
      if (await disk.exists(`${dataDir}/${name}`))
        await disk.rename(`${dataDir}/${name}`, `${moving}/${name}`);
    await disk.syncDirectory(moving);
    let kept = `${dataDir}/${KEPT}`;
    for (let n = 2; await disk.exists(kept); n++) kept = `${dataDir}/${KEPT}.${n}`;
    await disk.rename(moving, kept);
    await disk.syncDirectory(dataDir);
    logger.warn({ directory: kept }, 'data that the broker group has lost was set aside');
  }
  return disk.exists(`${dataDir}/${REJOIN}`);
}

/** The directories with data that was set aside. */
export async function supersededDirectories(disk: Disk, dataDir: string): Promise<string[]> {
  const names = (await disk.list(dataDir)).filter((name) => KEPT_NAME.test(name));
  return names.sort().map((name) => `${dataDir}/${name}`);
}
