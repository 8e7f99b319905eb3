/*
 * The file system abstraction and its durability contract (fsync). The commit log, the ConsumeQueue
 * and Raft's persistent state use it, so that the simulator can inject power loss and I/O errors.
 */
/**
 * A file system. Production uses `nodeDisk`; the simulated disk loses unsynced writes.
 *
 * Paths use `/`. A write resolves when the bytes are in the page cache. Only `sync` makes them
 * durable, and only for writes completed before the call. After a failed `write` or `sync`, the
 * file must not be used again: the kernel may have dropped the dirty pages (R25).
 *
 * Callers follow the rules of Windows on every system, and the simulated disks enforce them:
 * - The target of a rename is not open, and is not opened during the rename. The source may be open.
 * - An open file may be deleted, but its name is not used again until the file is closed.
 * - A directory is renamed or removed only while no file in it is open.
 * - A name has none of `<>:"|?*`, and differs from other names in more than case.
 */
export interface Disk {
  /** Opens for reading and writing. Without `create`, a missing file rejects with code ENOENT. */
  open(path: string, options: { readonly create: boolean }): Promise<DiskFile>;
  /** Synchronous `open` without `create`, for small derived files that are read on demand. */
  openSync(path: string): DiskFile;
  /** Names in a directory, ascending, without `.` and `..`; a missing directory gives []. */
  list(directory: string): Promise<string[]>;
  exists(path: string): Promise<boolean>;
  /** Creates the directory and its parents, mode 0700; fine when it exists. */
  makeDirectory(path: string): Promise<void>;
  /** Replaces `to` atomically. Durable only after `syncDirectory` of the parent. */
  rename(from: string, to: string): Promise<void>;
  unlink(path: string): Promise<void>;
  /** Removes a directory and everything in it; fine when it is missing. */
  removeDirectory(path: string): Promise<void>;
  /** Makes creations, renames and unlinks in `directory` durable. */
  syncDirectory(directory: string): Promise<void>;
  /** The identity of a file, which distinguishes it from a copy. */
  origin(path: string): Promise<FileOrigin>;
  /** The used, free and total bytes of the file system that contains `path`. */
  usage(path: string): Promise<DiskUsage>;
}

/** Unchanged while a file is written in place; different for each copy of the file. */
export interface FileOrigin {
  readonly inode: number;
  /** 0 if the file system has no creation times, and for a file that was just created. */
  readonly createdAtMs: number;
}

/** Counted as `df` does: space reserved for root is neither free nor part of the total. */
export interface DiskUsage {
  readonly usedBytes: number;
  /** Available to this process. */
  readonly freeBytes: number;
  /** `usedBytes + freeBytes`. */
  readonly totalBytes: number;
  /** Absent if the file system has no fixed number of them, like btrfs and NTFS. */
  readonly inodes?: { readonly used: number; readonly total: number };
}

/** One open file. Calls may overlap; writes to overlapping ranges must not. */
export interface DiskFile {
  readonly path: string;
  /** The file size, including all writes that have resolved. */
  sizeBytes(): number;
  /**
   * Writes the buffers back to back from `position`. They must not change until it resolves.
   * @param mayBlock lets the write run on the calling thread. For a few pages, that takes less CPU
   *   time than the thread pool, but a stalled file system then blocks the event loop.
   */
  write(buffers: readonly Buffer[], position: number, mayBlock?: boolean): Promise<void>;
  /**
   * Reads up to `lengthBytes` bytes, fewer only at the end of the file. The caller owns the result.
   * @param scratch may hold the result, if it is large enough. New memory costs more than the read.
   */
  read(position: number, lengthBytes: number, scratch?: Buffer): Promise<Buffer>;
  /** Synchronous `read`, for startup and for data that is probably in the page cache. */
  readSync(position: number, lengthBytes: number, scratch?: Buffer): Buffer;
  truncate(sizeBytes: number): Promise<void>;
  /** fdatasync: everything written before this call is durable when it resolves. */
  sync(): Promise<void>;
  close(): Promise<void>;
}
