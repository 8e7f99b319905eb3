/*
 * Sets aside the data of a master whose slave was promoted (R35). Its log and state may contain
 * entries that the broker group lost, so it joins again with an empty data directory.
 *
 *   rejoin        the node ID under which an empty data directory joins
 *   superseding/  exists while the files are being moved; the next start continues
 *   superseded/   the moved files; after further promotions also superseded.2/ and so on
 *
 * Invariant: nothing here is deleted, except an archive file of which `archive/` has a verified copy.
 */

import { type Disk, type Logger } from '@raftmq/base';
import { partPath } from './archive/part.js';
import { type ArchiveFileInfo, type ArchiveFiles, type ArchivePart } from './archive/ports.js';
import { FAULT_FILE_NAME } from './fault-file.js';
import { readText, writeText } from './text-files.js';

const REJOIN = 'rejoin';
const MOVING = 'superseding';
const KEPT = 'superseded';
const KEPT_NAME = /^superseded(\.\d+)?$/;
const CHUNK_BYTES = 512 * 1024;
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
    logger.warn({ directory: kept }, 'data of the old master was set aside');
  }
  return disk.exists(`${dataDir}/${REJOIN}`);
}

/** The directories with data that was set aside. */
export async function supersededDirectories(disk: Disk, dataDir: string): Promise<string[]> {
  const names = (await disk.list(dataDir)).filter((name) => KEPT_NAME.test(name));
  return names.sort().map((name) => `${dataDir}/${name}`);
}

/**
 * The archive files that were set aside. Only a file that the new master lists may return, because
 * the others can have messages of the lost history at the same positions.
 */
export class SupersededFiles {
  readonly #disk: Disk;
  /** The directory of each `NAME.PART`. */
  readonly #directories: Map<string, string>;

  static async open(disk: Disk, dataDir: string): Promise<SupersededFiles> {
    const directories = new Map<string, string>();
    for (const kept of await supersededDirectories(disk, dataDir)) {
      const directory = `${kept}/archive`;
      // The files can also be fetched from the master.
      for (const name of await disk.list(directory).catch(() => []))
        directories.set(name, directory);
    }
    return new SupersededFiles(disk, directories);
  }

  private constructor(disk: Disk, directories: Map<string, string>) {
    this.#disk = disk;
    this.#directories = directories;
  }

  has(name: string, part: ArchivePart): boolean {
    return this.#directories.has(`${name}.${part}`);
  }

  /**
   * Copies a part into the archive, which verifies it, and then deletes the original.
   * @throws if the part is damaged or the disk fails. The original stays, and is offered again only
   *   if the disk was full
   */
  async moveInto(
    archive: Pick<ArchiveFiles, 'receive'>,
    file: ArchiveFileInfo,
    part: ArchivePart,
  ): Promise<void> {
    const key = `${file.name}.${part}`;
    const path = partPath(this.#directories.get(key)!, file.name, part);
    try {
      await archive.receive(file, part, this.#chunks(path));
    } catch (error) {
      if ((error as NodeJS.ErrnoException).code !== 'ENOSPC') this.#directories.delete(key);
      throw error;
    }
    this.#directories.delete(key);
    await this.#disk.unlink(path);
  }

  async *#chunks(path: string): AsyncIterable<Buffer> {
    const file = await this.#disk.open(path, { create: false });
    try {
      for (let at = 0; at < file.sizeBytes(); at += CHUNK_BYTES)
        yield await file.read(at, Math.min(CHUNK_BYTES, file.sizeBytes() - at));
    } finally {
      await file.close();
    }
  }
}
