import { type Disk } from '@raftmq/base';
import { supersededDirectories } from '../superseded.js';
import { chunksOf, partPath } from './part.js';
import { type ArchiveFileInfo, type ArchiveFiles, type ArchivePart } from './ports.js';

const CHUNK_BYTES = 512 * 1024;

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
      yield* chunksOf((at, sizeBytes) => file.read(at, sizeBytes), file.sizeBytes(), CHUNK_BYTES);
    } finally {
      await file.close();
    }
  }
}
