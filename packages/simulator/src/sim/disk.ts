import { type Disk, type DiskFile, type DiskUsage, type FileOrigin, type Prng } from '@raftmq/base';
import { withFileRules } from '@raftmq/base/testing';
import { type SimProcess } from './event-heap.js';
import { SimDirectory } from './sim-directory.js';
import { SimInode } from './sim-inode.js';
import { type World } from './world.js';

/** How slow a disk is; drawn once per seed. */
export interface DiskTimes {
  readonly writeMinMs: number;
  readonly writeMaxMs: number;
  readonly syncMinMs: number;
  readonly syncMaxMs: number;
}

/** An error that the disk returns once. */
export interface DiskError {
  readonly operation: 'write' | 'sync';
  readonly code: 'EIO' | 'ENOSPC';
  /** Waits for an operation on such a path; any when left out. */
  readonly where?: RegExp;
}

/** Files by path. */
export type DiskCopy = ReadonlyMap<string, Buffer>;

interface Pending {
  readonly label: string;
  readonly startedMs: number;
  readonly apply: () => void;
}

const TOTAL_BYTES = 1024 ** 4;

/**
 * One machine's disk: a page cache over durable storage. Writes stay in the cache when a process is
 * killed, but only synced data is sure to survive a power loss. See {@link SimInode} for what may
 * happen to the rest.
 */
export class SimDisk {
  readonly #world: World;
  readonly #random: Prng;
  readonly #times: DiskTimes;
  readonly #directory = new SimDirectory();
  readonly #pending = new Set<Pending>();
  #stalledUntilMs = 0;
  #slowUntilMs = 0;
  #slowness = 1;
  #planned: DiskError | null = null;
  /** Whether it is above the level at which a leader refuses sends. Writes still succeed. */
  isNearlyFull = false;
  /** Called when an injected error is reported to the process. */
  onError: (simProcess: SimProcess, label: string, error: Error) => void = () => undefined;
  /** Called when a process starts an operation. */
  onStart: (label: string) => void = () => undefined;
  /** Runs the effect of an operation, or returns the error with which the operation fails. */
  perform = (_label: string, effect: () => void): DiskError['code'] | null => {
    effect();
    return null;
  };

  constructor(world: World, random: Prng, times: DiskTimes) {
    this.#world = world;
    this.#random = random;
    this.#times = times;
  }

  /** Nothing reaches the disk until then; what is waiting is done afterwards. */
  stallUntil(atMs: number): void {
    this.#stalledUntilMs = Math.max(this.#stalledUntilMs, atMs);
  }

  /** For how long the oldest operation in flight has waited; 0 if there is none. */
  get waitMs(): number {
    const [oldest] = this.#pending;
    return oldest === undefined ? 0 : this.#world.nowMs - oldest.startedMs;
  }

  /** The end of the last stall or slowness. */
  get slowUntilMs(): number {
    return Math.max(this.#stalledUntilMs, this.#slowUntilMs);
  }

  /** Until then every sync takes so many times longer. */
  slowUntil(atMs: number, slowness: number): void {
    this.#slowUntilMs = atMs;
    this.#slowness = slowness;
  }

  /**
   * Fails the next matching operation. A failed sync marks the file's dirty pages clean; a failed
   * write changes nothing.
   */
  failNext(error: DiskError): void {
    this.#planned = error;
  }

  /** Each pending operation of the dead process takes effect or not, at random. The cache stays. */
  processDied(): void {
    for (const pending of this.#pending) if (this.#random.withProbability(0.5)) pending.apply();
    this.#pending.clear();
    this.#planned = null;
  }

  /** Whether a process has asked to delete the file, which is still there. */
  isRemoving(path: string): boolean {
    for (const { label } of this.#pending) if (label === `unlink ${path}`) return true;
    return false;
  }

  /** Writes a small file synchronously and without a sync, as an exiting process may. */
  writeAtOnce(path: string, text: string): void {
    const inode = this.#directory.inode(path) ?? new SimInode();
    if (this.#directory.inode(path) === null) this.#directory.create(path, inode);
    inode.write(Buffer.from(text), 0);
  }

  /** Simulates memory pressure: evicts some pages that failed syncs left only in the cache. */
  evictForgotten(): void {
    for (const inode of this.#directory.inodes()) inode.evictForgotten(this.#random);
  }

  /** Copies all files as processes see them now. */
  copy(): DiskCopy {
    return new Map(
      [...this.#directory.files()].map(([path, inode]) => [path, inode.read(0, inode.sizeBytes)]),
    );
  }

  /**
   * Replaces all files with a copy, and syncs it. No process may be running.
   * @param over matching files are overwritten in place instead of being removed first
   */
  restore(copy: DiskCopy, over: RegExp | null = null): void {
    for (const [path] of [...this.#directory.files()])
      if (over?.test(path) !== true) this.#directory.unlink(path);
    for (const [path, bytes] of copy) {
      const before = this.#directory.inode(path);
      const inode = before ?? new SimInode();
      inode.truncate(0);
      inode.write(bytes, 0);
      inode.sync(inode.mark());
      if (before === null) this.#directory.create(path, inode);
    }
    this.#directory.syncAll();
  }

  /**
   * Simulates a power loss: only synced data is sure to survive. Call after {@link processDied}.
   */
  powerLoss(): void {
    this.#directory.powerLoss(this.#random);
    for (const inode of this.#directory.inodes()) inode.powerLoss(this.#random);
  }

  /** All faults end; what was lost stays lost. */
  heal(): void {
    this.#stalledUntilMs = 0;
    this.#slowUntilMs = 0;
    this.isNearlyFull = false;
    this.#planned = null;
  }

  /** The bytes of the file that would survive a power loss now; null if its name would not. */
  durableBytes(path: string): Buffer | null {
    return this.#directory.durableInode(path)?.durableBytes() ?? null;
  }

  /** Changes whenever the durable names may have changed. */
  get durableNamesVersion(): number {
    return this.#directory.durableVersion;
  }

  /** Durable names in `directory`, ascending. */
  durableNames(directory: string): string[] {
    return this.#directory.durableNames(directory);
  }

  /** Whether exactly `bytes` are stored durably at `offset` of the file. */
  isDurable(path: string, offset: number, bytes: Buffer): boolean {
    return this.#directory.durableInode(path)?.holdsDurably(offset, bytes) ?? false;
  }

  /** The file as the kernel has it; null when there is none. */
  writtenBytes(path: string): Buffer | null {
    const inode = this.#directory.inode(path);
    return inode?.read(0, inode.sizeBytes) ?? null;
  }

  /** Whether the kernel has exactly `bytes` at `offset` of the file. */
  isWritten(path: string, offset: number, bytes: Buffer): boolean {
    return this.#directory.inode(path)?.read(offset, bytes.length).equals(bytes) ?? false;
  }

  /** The disk as one process sees it. A call that Windows would refuse ends the run. */
  attach(simProcess: SimProcess): Disk {
    return withFileRules(new AttachedDisk(this, simProcess), ({ message }) => {
      if (simProcess.alive) this.#world.report('file-rules', message);
    });
  }

  /** @internal */
  get directory(): SimDirectory {
    return this.#directory;
  }

  #takePlanned(kind: 'write' | 'sync', label: string): DiskError['code'] | null {
    const planned = this.#planned;
    // Never fail the log's index files, which may be lost, nor reads, nor directory operations: a
    // file system whose journal fails accepts nothing until a reboot, and power loss models that.
    const pattern = kind === 'sync' ? /^(sync |kv sync)/ : /^(write |kv write)/;
    if (planned?.operation !== kind || !pattern.test(label) || label.includes('.idx')) return null;
    if (planned.where?.test(label) === false) return null;
    this.#planned = null;
    return planned.code;
  }

  /**
   * @internal One disk operation. It takes effect after the disk's latency, and completes as soon
   *   as the process is running.
   * @param failed what happens instead of `effect` when the operation fails
   */
  operate(
    simProcess: SimProcess,
    kind: 'write' | 'sync',
    label: string,
    effect: () => void,
    failed: () => void = () => undefined,
  ): Promise<void> {
    const { writeMinMs, writeMaxMs, syncMinMs, syncMaxMs } = this.#times;
    const [minMs, maxMs] = kind === 'write' ? [writeMinMs, writeMaxMs] : [syncMinMs, syncMaxMs];
    const slow = kind === 'sync' && this.#world.nowMs < this.#slowUntilMs ? this.#slowness : 1;
    const latencyMs = (minMs + this.#random.next() * (maxMs - minMs)) * slow;
    const startMs = Math.max(0, this.#stalledUntilMs - this.#world.nowMs);
    return new Promise<void>((resolve, reject) => {
      const pending: Pending = { label, startedMs: this.#world.nowMs, apply: effect };
      this.#pending.add(pending);
      this.onStart(label);
      this.#world.schedule(startMs + latencyMs, null, label, () => {
        if (!this.#pending.delete(pending)) return;
        const code = this.#takePlanned(kind, label) ?? this.perform(label, effect);
        const error = code === null ? null : failure({ operation: kind, code }, label);
        if (error !== null) failed();
        const respond = (): void => {
          if (error === null) return resolve();
          this.onError(simProcess, label, error);
          reject(error);
        };
        if (simProcess.pausedUntilMs > this.#world.nowMs)
          this.#world.schedule(0, simProcess, 'io done', respond);
        else if (simProcess.alive) respond();
      });
    });
  }
}

function failure({ operation, code }: DiskError, label: string): Error {
  const what = code === 'EIO' ? 'i/o error' : 'no space left on device';
  const syscall = operation === 'sync' ? 'fdatasync' : 'write';
  return Object.assign(new Error(`${code}: ${what}, ${label}`), { code, syscall });
}

function missing(path: string): Error {
  return Object.assign(new Error(`ENOENT: no such file, open '${path}'`), {
    code: 'ENOENT',
    syscall: 'open',
  });
}

class AttachedDisk implements Disk {
  readonly #disk: SimDisk;
  readonly #simProcess: SimProcess;

  constructor(disk: SimDisk, simProcess: SimProcess) {
    this.#disk = disk;
    this.#simProcess = simProcess;
  }

  async open(path: string, options: { readonly create: boolean }): Promise<DiskFile> {
    const { directory } = this.#disk;
    if (options.create && directory.inode(path) === null) directory.create(path, new SimInode());
    return this.openSync(path);
  }

  openSync(path: string): DiskFile {
    const inode = this.#disk.directory.inode(path);
    if (inode === null) throw missing(path);
    return new SimFile(this.#disk, this.#simProcess, path, inode);
  }

  async list(directory: string): Promise<string[]> {
    return this.#disk.directory.names(directory);
  }

  async exists(path: string): Promise<boolean> {
    const { directory } = this.#disk;
    return directory.inode(path) !== null || directory.hasDirectory(path);
  }

  async makeDirectory(path: string): Promise<void> {
    this.#disk.directory.makeDirectory(path);
  }

  rename(from: string, to: string): Promise<void> {
    const { directory } = this.#disk;
    if (directory.inode(from) === null && !directory.hasDirectory(from))
      return Promise.reject(missing(from));
    return this.#disk.operate(this.#simProcess, 'write', `rename ${from}`, () =>
      this.#disk.directory.rename(from, to),
    );
  }

  unlink(path: string): Promise<void> {
    if (this.#disk.directory.inode(path) === null) return Promise.reject(missing(path));
    return this.#disk.operate(this.#simProcess, 'write', `unlink ${path}`, () =>
      this.#disk.directory.unlink(path),
    );
  }

  removeDirectory(path: string): Promise<void> {
    return this.#disk.operate(this.#simProcess, 'write', `remove ${path}`, () =>
      this.#disk.directory.removeUnder(path),
    );
  }

  syncDirectory(directory: string): Promise<void> {
    const mark = this.#disk.directory.mark(directory);
    return this.#disk.operate(this.#simProcess, 'sync', `sync-dir ${directory}`, () =>
      this.#disk.directory.sync(directory, mark),
    );
  }

  async origin(path: string): Promise<FileOrigin> {
    return this.#disk.directory.origin(path);
  }

  async usage(_path: string): Promise<DiskUsage> {
    return { usedBytes: 0, totalBytes: TOTAL_BYTES, freeBytes: TOTAL_BYTES };
  }
}

class SimFile implements DiskFile {
  readonly path: string;
  readonly #disk: SimDisk;
  readonly #simProcess: SimProcess;
  readonly #inode: SimInode;

  constructor(disk: SimDisk, simProcess: SimProcess, path: string, inode: SimInode) {
    this.#disk = disk;
    this.#simProcess = simProcess;
    this.path = path;
    this.#inode = inode;
  }

  sizeBytes(): number {
    return this.#inode.sizeBytes;
  }

  write(buffers: readonly Buffer[], position: number): Promise<void> {
    return this.#disk.operate(this.#simProcess, 'write', `write ${this.path} @${position}`, () =>
      this.#inode.write(Buffer.concat(buffers), position),
    );
  }

  async read(position: number, lengthBytes: number): Promise<Buffer> {
    return this.readSync(position, lengthBytes);
  }

  readSync(position: number, lengthBytes: number): Buffer {
    if (this.#inode.isReadable(position, lengthBytes))
      return this.#inode.read(position, lengthBytes);
    throw Object.assign(new Error(`EIO: i/o error, read ${this.path}`), { code: 'EIO' });
  }

  truncate(sizeBytes: number): Promise<void> {
    return this.#disk.operate(this.#simProcess, 'write', `truncate ${this.path} ${sizeBytes}`, () =>
      this.#inode.truncate(sizeBytes),
    );
  }

  sync(): Promise<void> {
    const mark = this.#inode.mark();
    return this.#disk.operate(
      this.#simProcess,
      'sync',
      `sync ${this.path}`,
      () => this.#inode.sync(mark),
      () => this.#inode.failSync(mark),
    );
  }

  async close(): Promise<void> {}
}
