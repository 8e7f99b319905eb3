import * as fs from 'node:fs';
import { dirname } from 'node:path';
import { promisify } from 'node:util';
import type { Disk, DiskFile, DiskUsage, FileOrigin } from './disk.js';
import { retryWhileInUse, retryWhileInUseSync, syncDirectory } from '../os/files.js';
import { missingDirectories } from '../os/make-directories.js';

const FILE_MODE = 0o600;
const DIRECTORY_MODE = 0o700;

const openFile = promisify(fs.open);

/** The real disk, over node:fs. */
export const nodeDisk: Disk = {
  async open(path, { create }) {
    const flags = fs.constants.O_RDWR | (create ? fs.constants.O_CREAT : 0);
    const fd = await retryWhileInUse(() => openFile(path, flags, FILE_MODE));
    return new NodeDiskFile(path, fd, fs.fstatSync(fd).size);
  },
  openSync(path) {
    const fd = retryWhileInUseSync(() => fs.openSync(path, fs.constants.O_RDWR));
    return new NodeDiskFile(path, fd, fs.fstatSync(fd).size);
  },
  async list(directory) {
    try {
      return (await fs.promises.readdir(directory)).sort();
    } catch (error) {
      if ((error as NodeJS.ErrnoException).code === 'ENOENT') return [];
      throw error;
    }
  },
  async exists(path) {
    return fs.existsSync(path);
  },
  async makeDirectory(path) {
    for (const created of missingDirectories(path)) {
      await fs.promises.mkdir(created, { mode: DIRECTORY_MODE }).catch((error: unknown) => {
        if (!fs.existsSync(created)) throw error;
      });
      // A new directory is durable only after its parent is synced.
      await syncDirectory(dirname(created));
    }
  },
  rename: (from, to) => retryWhileInUse(() => fs.promises.rename(from, to)),
  unlink: (path) => retryWhileInUse(() => fs.promises.unlink(path)),
  removeDirectory: (path) =>
    retryWhileInUse(() => fs.promises.rm(path, { recursive: true, force: true })),
  syncDirectory,
  async origin(path): Promise<FileOrigin> {
    const { ino, birthtimeMs, ctimeMs } = await fs.promises.stat(path);
    // Where creation times are not supported, Node.js reports the change time instead.
    return { inode: ino, createdAtMs: birthtimeMs === ctimeMs ? 0 : birthtimeMs };
  },
  async usage(path): Promise<DiskUsage> {
    const stats = await fs.promises.statfs(path);
    const usedBytes = (stats.blocks - stats.bfree) * stats.bsize;
    const freeBytes = stats.bavail * stats.bsize;
    const space = { usedBytes, freeBytes, totalBytes: usedBytes + freeBytes };
    const { files: total, ffree: free } = stats;
    // File systems without a limit report no inodes, more free ones than all, or never a free one.
    const hasLimit = total > 0 && free <= total && (free > 0 || (await refusesCreation(path)));
    return hasLimit ? { ...space, inodes: { used: total - free, total } } : space;
  },
};

async function refusesCreation(directory: string): Promise<boolean> {
  try {
    await fs.promises.rmdir(await fs.promises.mkdtemp(`${directory}/.inode-`));
    return false;
  } catch (error) {
    return (error as NodeJS.ErrnoException).code === 'ENOSPC';
  }
}

class NodeDiskFile implements DiskFile {
  readonly path: string;
  /** -1 after close, because the descriptor may be reused for another file. */
  #fd: number;
  #sizeBytes: number;

  constructor(path: string, fd: number, sizeBytes: number) {
    this.path = path;
    this.#fd = fd;
    this.#sizeBytes = sizeBytes;
  }

  sizeBytes(): number {
    return this.#sizeBytes;
  }

  async write(buffers: readonly Buffer[], position: number, mayBlock = false): Promise<void> {
    let at = position;
    let pending = buffers;
    do {
      const writtenBytes = mayBlock
        ? fs.writevSync(this.#open(), pending, at)
        : await this.#writeInPool(pending, at);
      pending = without(pending, writtenBytes);
      if (pending.length > 0 && writtenBytes === 0)
        throw new Error(`write at offset ${at} made no progress`);
      at += writtenBytes;
    } while (pending.length > 0);
    this.#sizeBytes = Math.max(this.#sizeBytes, at);
  }

  #writeInPool(buffers: readonly Buffer[], position: number): Promise<number> {
    return new Promise((resolve, reject) => {
      fs.writev(this.#open(), buffers, position, (error, writtenBytes) =>
        error === null ? resolve(writtenBytes) : reject(error),
      );
    });
  }

  async read(position: number, lengthBytes: number, scratch?: Buffer): Promise<Buffer> {
    const buffer = readBuffer(lengthBytes, scratch);
    let filled = 0;
    while (filled < lengthBytes) {
      const bytesRead = await this.#readInto(buffer, filled, position + filled);
      if (bytesRead === 0) break;
      filled += bytesRead;
    }
    return buffer.subarray(0, filled);
  }

  readSync(position: number, lengthBytes: number, scratch?: Buffer): Buffer {
    const buffer = readBuffer(lengthBytes, scratch);
    let filled = 0;
    while (filled < lengthBytes) {
      const bytesRead = fs.readSync(
        this.#open(),
        buffer,
        filled,
        lengthBytes - filled,
        position + filled,
      );
      if (bytesRead === 0) break;
      filled += bytesRead;
    }
    return startOf(buffer, filled);
  }

  #readInto(buffer: Buffer, at: number, position: number): Promise<number> {
    return new Promise((resolve, reject) => {
      fs.read(this.#open(), buffer, at, buffer.length - at, position, (error, bytesRead) =>
        error === null ? resolve(bytesRead) : reject(error),
      );
    });
  }

  async truncate(sizeBytes: number): Promise<void> {
    await settled((done) => fs.ftruncate(this.#open(), sizeBytes, done));
    this.#sizeBytes = sizeBytes;
  }

  sync(): Promise<void> {
    return settled((done) => fs.fdatasync(this.#open(), done));
  }

  async close(): Promise<void> {
    const fd = this.#open();
    this.#fd = -1;
    await settled((done) => fs.close(fd, done));
  }

  #open(): number {
    if (this.#fd < 0) throw new Error(`${this.path} is closed`);
    return this.#fd;
  }
}

function readBuffer(lengthBytes: number, scratch: Buffer | undefined): Buffer {
  const fits = scratch !== undefined && scratch.length >= lengthBytes;
  return fits ? startOf(scratch, lengthBytes) : Buffer.allocUnsafe(lengthBytes);
}

/** Creates a view only if it is needed, because a backlog may take one read per message. */
function startOf(buffer: Buffer, lengthBytes: number): Buffer {
  return buffer.length === lengthBytes ? buffer : buffer.subarray(0, lengthBytes);
}

function settled(call: (done: (error?: Error | null) => void) => void): Promise<void> {
  return new Promise((resolve, reject) => {
    call((error) => (error === null || error === undefined ? resolve() : reject(error)));
  });
}

/** The rest of `buffers` after their first `sizeBytes` bytes, without leading empty buffers. */
function without(buffers: readonly Buffer[], sizeBytes: number): readonly Buffer[] {
  let left = sizeBytes;
  let i = 0;
  while (i < buffers.length && left >= buffers[i]!.length) left -= buffers[i++]!.length;
  if (i === buffers.length) return [];
  return [buffers[i]!.subarray(left), ...buffers.slice(i + 1)];
}
