import { type Disk, type DiskFile } from '@raftmq/base';

interface Handle {
  readonly file: DiskFile;
  readonly reads: Set<Promise<Buffer>>;
}

/** Keeps the most recently used files open. A file is closed after the reads in progress. */
export class OpenFiles {
  readonly #disk: Disk;
  readonly #countMax: number;
  readonly #handles = new Map<string, Handle>();
  readonly #closing = new Set<Promise<unknown>>();
  #isClosed = false;

  constructor(disk: Disk, countMax: number) {
    this.#disk = disk;
    this.#countMax = countMax;
  }

  get count(): number {
    return this.#handles.size + this.#closing.size;
  }

  readSync(path: string, at: number, sizeBytes: number): Buffer {
    return this.#handle(path).file.readSync(at, sizeBytes);
  }

  async read(path: string, at: number, sizeBytes: number): Promise<Buffer> {
    const { file, reads } = this.#handle(path);
    const read = file.read(at, sizeBytes);
    reads.add(read);
    return read.finally(() => reads.delete(read));
  }

  /** Opens the path again, so that a deleted or replaced file is noticed. @returns its size */
  async reopen(path: string): Promise<number> {
    const file = await this.#disk.open(path, { create: false });
    this.release(path);
    this.#add(path, file);
    const sizeBytes = file.sizeBytes();
    if (this.#isClosed) this.release(path);
    return sizeBytes;
  }

  release(path: string): void {
    const handle = this.#handles.get(path);
    if (handle === undefined) return;
    this.#handles.delete(path);
    const { file, reads } = handle;
    const closing: Promise<unknown> = (
      reads.size === 0 ? file.close() : Promise.allSettled(reads).then(() => file.close())
    )
      // Nothing was written, so a failure loses nothing.
      .catch(() => {})
      .then(() => this.#closing.delete(closing));
    this.#closing.add(closing);
  }

  async close(): Promise<void> {
    this.#isClosed = true;
    for (const path of this.#handles.keys()) this.release(path);
    await Promise.all(this.#closing);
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
