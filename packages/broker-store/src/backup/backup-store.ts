import { dirname } from 'node:path';
import { type Disk, type DiskFile } from '@raftmq/base';

/** A file of a backup, open for reading. */
export type BackupFile = Pick<DiskFile, 'path' | 'sizeBytes' | 'read' | 'close'>;

/** Storage for backups: a file system or an object store. Files are written once, and whole. */
export interface BackupStore {
  /** The names of the files and directories in a directory, ascending; [] if it is missing. */
  list(directory: string): Promise<readonly string[]>;
  /** @returns null if the file does not exist */
  open(path: string): Promise<BackupFile | null>;
  /** The file appears only when it is complete, and is durable when the call resolves. */
  write(path: string, chunks: AsyncIterable<Buffer> | Iterable<Buffer>): Promise<void>;
  remove(path: string): Promise<void>;
  /** Frees what killed writers have left below `directory`, if `list` does not show it. */
  discardUploads?(directory: string, isAbandoned: (path: string) => boolean): Promise<void>;
}

/** Stores backups in a file system. */
export function diskBackupStore(disk: Disk): BackupStore {
  return {
    list: (directory) =>
      disk.list(directory).catch((error: NodeJS.ErrnoException) => {
        if (error.code === 'ENOTDIR') return [];
        throw error;
      }),
    open: async (path) => ((await disk.exists(path)) ? disk.open(path, { create: false }) : null),
    write: async (path, chunks) => {
      const temporary = `${path}.tmp`;
      await disk.makeDirectory(dirname(path));
      const file = await disk.open(temporary, { create: true });
      try {
        await file.truncate(0);
        for await (const chunk of chunks) await file.write([chunk], file.sizeBytes());
        await file.sync();
      } catch (error) {
        await disk.unlink(temporary).catch(() => undefined);
        throw error;
      } finally {
        await file.close();
      }
      await disk.rename(temporary, path);
      await disk.syncDirectory(dirname(path));
    },
    remove: async (path) => {
      await disk.unlink(path);
      await disk.syncDirectory(dirname(path));
    },
  };
}
