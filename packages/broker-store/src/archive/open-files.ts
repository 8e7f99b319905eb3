import { type Disk, type DiskFile } from '@raftmq/base';

interface Handle {
  readonly file: DiskFile;
  readonly reads: Set<Promise<Buffer>>;
}

/** Work that has files open, or that replaces one. `done` never rejects. */
interface Use {
  readonly paths: readonly string[];
  readonly done: Promise<unknown>;
}

/**
 * Keeps the most recently used files open. A file is closed after the reads in progress.
 *
 * Invariant: no file is open while it is replaced, because Windows refuses that.
 */
export class OpenFiles {
  readonly #disk: Disk;
  readonly #countMax: number;
  readonly #handles = new Map<string, Handle>();
  readonly #closing = new Set<Use>();
  readonly #otherReaders = new Set<Use>();
  readonly #replacements = new Set<Use>();
  #isClosed = false;

  constructor(disk: Disk, countMax: number) {
    this.#disk = disk;
    this.#countMax = countMax;
  }

  get count(): number {
    return this.#handles.size + this.#closing.size;
  }

  /** @throws Error while the file is replaced; the errors of the disk */
  readSync(path: string, at: number, sizeBytes: number): Buffer {
    if (this.#isReplacing(path)) throw new Error('the file is being replaced');
    return this.#handle(path).file.readSync(at, sizeBytes);
  }

  async read(path: string, at: number, sizeBytes: number): Promise<Buffer> {
    while (this.#isReplacing(path)) await ended(this.#replacements, [path]);
    const { file, reads } = this.#handle(path);
    const read = file.read(at, sizeBytes);
    reads.add(read);
    return read.finally(() => reads.delete(read));
  }

  /** Opens the path again, so that a deleted or replaced file is noticed. @returns its size */
  reopen(path: string): Promise<number> {
    return this.whileReading([path], async () => {
      const file = await this.#disk.open(path, { create: false });
      this.release(path);
      this.#add(path, file);
      const sizeBytes = file.sizeBytes();
      if (this.#isClosed) this.release(path);
      return sizeBytes;
    });
  }

  /** Runs work that opens these files itself. None of them is replaced meanwhile. */
  async whileReading<T>(paths: readonly string[], work: () => Promise<T>): Promise<T> {
    while (paths.some((path) => this.#isReplacing(path))) await ended(this.#replacements, paths);
    return track(this.#otherReaders, paths, work());
  }

  /** Waits for the current calls of {@link whileReading}, and does not delay any reader. */
  afterReaders(path: string): Promise<unknown> {
    return ended(this.#otherReaders, [path]);
  }

  /** Calls `rename` when the file is closed. New readers wait until it has ended. */
  replace(path: string, rename: () => Promise<void>): Promise<void> {
    const replacing = this.afterReaders(path).then(async () => {
      this.release(path);
      await ended(this.#closing, [path]);
      await rename();
    });
    return track(this.#replacements, [path], replacing);
  }

  release(path: string): void {
    const handle = this.#handles.get(path);
    if (handle === undefined) return;
    this.#handles.delete(path);
    const { file, reads } = handle;
    const closing =
      reads.size === 0 ? file.close() : Promise.allSettled(reads).then(() => file.close());
    // Nothing was written, so a failure loses nothing.
    void track(this.#closing, [path], closing);
  }

  async close(): Promise<void> {
    this.#isClosed = true;
    for (const path of this.#handles.keys()) this.release(path);
    await Promise.all([...this.#closing].map(({ done }) => done));
  }

  #isReplacing(path: string): boolean {
    for (const { paths } of this.#replacements) if (paths.includes(path)) return true;
    return false;
  }

  #handle(path: string): Handle {
    if (this.#isClosed) throw new Error('the archive is closed');
    const handle = this.#handles.get(path);
    if (handle === undefined) return this.#add(path, this.#disk.openSync(path));
    this.#handles.delete(path);
    this.#handles.set(path, handle);
    return handle;
  }

  #add(path: string, file: DiskFile): Handle {
    if (this.#handles.size >= this.#countMax) this.release(this.#handles.keys().next().value!);
    const handle: Handle = { file, reads: new Set() };
    this.#handles.set(path, handle);
    return handle;
  }
}

/** Lists `work` in `uses` until it has ended, and returns it. */
function track<T>(uses: Set<Use>, paths: readonly string[], work: Promise<T>): Promise<T> {
  const forget = (): boolean => uses.delete(use);
  const use: Use = { paths, done: work.then(forget, forget) };
  uses.add(use);
  return work;
}

function ended(uses: ReadonlySet<Use>, paths: readonly string[]): Promise<unknown> {
  const current = [...uses].filter((use) => use.paths.some((path) => paths.includes(path)));
  return Promise.all(current.map(({ done }) => done));
}
