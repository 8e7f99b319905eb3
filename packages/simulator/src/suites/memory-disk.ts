/*
 * Crash-consistency and contract tests for the storage code: the commit log, the vote store and
 * snapshot install. They run on the in-memory disk in this file, where the seed determines the
 * order of operations and what survives a power loss.
 */
import { type Disk, type DiskFile, type DiskUsage, type FileOrigin, type Prng } from '@raftmq/base';
import { withFileRules } from '@raftmq/base/testing';
import { SimDirectory } from '../sim/sim-directory.js';
import { SimInode } from '../sim/sim-inode.js';

const TOTAL_BYTES = 1024 ** 4;

interface Waiting {
  readonly effect: () => void;
  /** It fails, and `effect` is what it leaves. */
  readonly failure: Error | null;
  readonly label: string;
  readonly resolve: () => void;
  readonly reject: (error: Error) => void;
}

/**
 * An in-memory disk whose operations complete one at a time under the test's control, and which can
 * lose power between any two. It models the page cache like `SimDisk`, but has no clock.
 */
export class MemoryDisk implements Disk {
  readonly #random: Prng;
  readonly #directory = new SimDirectory();
  #waiting: Waiting[] = [];
  /** The view of the current process. */
  #process = this.#newProcess();
  /** Operations so far, by label; for tests that look at the order. */
  readonly done: string[] = [];
  /** The operation with this label fails once. */
  failNext: string | null = null;
  failCode = 'EIO';
  /**
   * The probability that a file sync fails and drops its writes; ten times higher for new files.
   */
  failedSyncs = 0;
  freeBytes = TOTAL_BYTES;

  constructor(random: Prng) {
    this.#random = random;
  }

  get waitingCount(): number {
    return this.#waiting.length;
  }

  /** Completes one random pending operation. Returns false when there is none. */
  step(): boolean {
    if (this.#waiting.length === 0) return false;
    const [chosen] = this.#waiting.splice(this.#random.integer(0, this.#waiting.length - 1), 1);
    const { effect, failure, label, resolve, reject } = chosen!;
    if (this.failNext === label) {
      this.failNext = null;
      reject(refusal(this.failCode, label));
      return true;
    }
    effect();
    this.done.push(label);
    if (failure === null) resolve();
    else reject(failure);
    return true;
  }

  /** Lets everything happen until `promise` settles. */
  async drive<T>(promise: Promise<T>): Promise<T> {
    let settled = false;
    const mark = (): void => {
      settled = true;
    };
    promise.then(mark, mark);
    for (let idle = 0; !settled;) {
      if (this.step()) idle = 0;
      else if (++idle > 1000)
        throw new Error('deadlock: the promise is pending, but no disk operation is');
      await new Promise((resolve) => setImmediate(resolve));
    }
    return promise;
  }

  /**
   * Kills the process, and with `power` also simulates a power loss. Pending calls never settle.
   */
  async crash(power: boolean): Promise<void> {
    // The dying process gets as far as its next wait for the disk; nothing wakes it again.
    await new Promise((resolve) => setImmediate(resolve));
    for (const { effect } of this.#waiting) if (this.#random.withProbability(0.5)) effect();
    this.#waiting = [];
    this.#process = this.#newProcess();
    if (!power) {
      // Now and then memory is short before the next process reads.
      if (this.failedSyncs > 0 && this.#random.withProbability(0.3))
        for (const inode of this.#directory.inodes()) inode.evictForgotten(this.#random);
      return;
    }
    this.#directory.powerLoss(this.#random);
    for (const inode of this.#directory.inodes()) inode.powerLoss(this.#random);
  }

  /** Changes one byte of a file, on disk and in the cache. */
  rot(path: string, offset: number, mask: number): void {
    const inode = this.#directory.inode(path)!;
    const byte = inode.read(offset, 1);
    byte[0]! ^= mask;
    const before = inode.mark();
    inode.write(byte, offset);
    inode.sync(before + 1);
  }

  open(path: string, options: { readonly create: boolean }): Promise<DiskFile> {
    return this.#process.open(path, options);
  }

  openSync(path: string): DiskFile {
    return this.#process.openSync(path);
  }

  rename(from: string, to: string): Promise<void> {
    return this.#process.rename(from, to);
  }

  unlink(path: string): Promise<void> {
    return this.#process.unlink(path);
  }

  removeDirectory(path: string): Promise<void> {
    return this.#process.removeDirectory(path);
  }

  #newProcess(): Disk {
    const unlessMissing = (path: string, label: string, effect: () => void): Promise<void> =>
      this.#directory.inode(path) === null
        ? Promise.reject(missing(path))
        : this.#wait(`${label} ${path}`, effect);
    return withFileRules({
      open: async (path, { create }) => {
        if (create && this.#directory.inode(path) === null)
          this.#directory.create(path, new SimInode());
        return this.#openFile(path);
      },
      openSync: (path) => this.#openFile(path),
      rename: (from, to) => unlessMissing(from, 'rename', () => this.#directory.rename(from, to)),
      unlink: (path) => unlessMissing(path, 'unlink', () => this.#directory.unlink(path)),
      removeDirectory: (path) =>
        this.#wait(`remove ${path}`, () => this.#directory.removeUnder(path)),
      list: (directory) => this.list(directory),
      exists: (path) => this.exists(path),
      makeDirectory: (path) => this.makeDirectory(path),
      syncDirectory: (directory) => this.syncDirectory(directory),
      origin: (path) => this.origin(path),
      usage: (path) => this.usage(path),
    });
  }

  #openFile(path: string): DiskFile {
    const inode = this.#directory.inode(path);
    if (inode === null) throw missing(path);
    return {
      path,
      sizeBytes: () => inode.sizeBytes,
      write: (buffers, position) => {
        const bytes = Buffer.concat(buffers);
        return this.#wait(`write ${path}`, () => inode.write(bytes, position));
      },
      read: async (position, lengthBytes) => inode.read(position, lengthBytes),
      readSync: (position, lengthBytes) => inode.read(position, lengthBytes),
      truncate: (sizeBytes) => this.#wait(`truncate ${path}`, () => inode.truncate(sizeBytes)),
      sync: () => {
        const mark = inode.mark();
        const fraction = this.failedSyncs * (inode.isDurable ? 1 : 10);
        const label = `sync ${path}`;
        return fraction > 0 && this.#random.withProbability(fraction)
          ? this.#wait(label, () => inode.failSync(mark), refusal('EIO', label))
          : this.#wait(label, () => inode.sync(mark));
      },
      close: () => Promise.resolve(),
    };
  }

  async list(directory: string): Promise<string[]> {
    return this.#directory.names(directory);
  }

  async exists(path: string): Promise<boolean> {
    return this.#directory.inode(path) !== null || this.#directory.names(path).length > 0;
  }

  async makeDirectory(_path: string): Promise<void> {}

  syncDirectory(directory: string): Promise<void> {
    const mark = this.#directory.mark(directory);
    return this.#wait(`sync ${directory}`, () => this.#directory.sync(directory, mark));
  }

  async origin(path: string): Promise<FileOrigin> {
    return this.#directory.origin(path);
  }

  async usage(_path: string): Promise<DiskUsage> {
    const { freeBytes } = this;
    return { usedBytes: TOTAL_BYTES - freeBytes, totalBytes: TOTAL_BYTES, freeBytes };
  }

  #wait(label: string, effect: () => void, failure: Error | null = null): Promise<void> {
    return new Promise((resolve, reject) =>
      this.#waiting.push({ effect, failure, label, resolve, reject }),
    );
  }
}

function refusal(code: string, label: string): Error {
  return Object.assign(new Error(`${code}: injected disk error, ${label}`), { code });
}

function missing(path: string): Error {
  return Object.assign(new Error(`ENOENT: no such file, '${path}'`), { code: 'ENOENT' });
}
