import { basename } from 'node:path';
import { nodeDisk, type Disk, type DiskFile } from '@raftmq/base';
import { withFileRules } from '@raftmq/base/testing';

/**
 * The real disk with every change noted in order, as `write name`, `sync name`, `truncate name`, `unlink name`. A call
 * for which `failAt` is true rejects instead, and a gate can hold syncs back.
 */
export class RecordingDisk implements Disk {
  readonly notes: string[] = [];
  /** `mark` or `write` for each write that was allowed to block the event loop. */
  readonly blockingWrites: string[] = [];
  failAt: (note: string) => boolean = () => false;
  /** Error code of the failures. */
  failCode = 'EIO';
  onReadSync: () => void = () => undefined;
  /** A read that includes this byte of any file fails with EIO; -1 for none. */
  unreadableOffset = -1;
  heldReads = 0;
  readonly #disk = withFileRules(nodeDisk);
  #gate: Promise<void> | null = null;
  #readGate: Promise<void> | null = null;
  #openGate: () => void = () => undefined;

  /** From now on syncs of files wait. */
  holdSyncs(): void {
    this.#gate = new Promise((resolve) => {
      this.#openGate = resolve;
    });
  }

  /** Asynchronous reads wait until the returned function is called. */
  holdReads(): () => void {
    let release!: () => void;
    this.#readGate = new Promise((resolve) => (release = resolve));
    return release;
  }

  releaseSyncs(): void {
    this.#gate = null;
    this.#openGate();
  }

  readonly list = (directory: string): Promise<string[]> => this.#disk.list(directory);
  readonly exists = (path: string): Promise<boolean> => this.#disk.exists(path);
  readonly makeDirectory = (path: string): Promise<void> => this.#disk.makeDirectory(path);
  readonly removeDirectory = (path: string): Promise<void> => this.#disk.removeDirectory(path);
  readonly origin: Disk['origin'] = (path) => this.#disk.origin(path);
  readonly usage: Disk['usage'] = (path) => this.#disk.usage(path);
  readonly openSync = (path: string): DiskFile => this.#wrap(this.#disk.openSync(path));

  async open(path: string, options: { readonly create: boolean }): Promise<DiskFile> {
    const existed = await this.#disk.exists(path);
    if (!existed && options.create) this.#note('create', path);
    return this.#wrap(await this.#disk.open(path, options));
  }

  async rename(from: string, to: string): Promise<void> {
    this.#note('rename', to);
    await this.#disk.rename(from, to);
  }

  async unlink(path: string): Promise<void> {
    this.#note('unlink', path);
    await this.#disk.unlink(path);
  }

  async syncDirectory(directory: string): Promise<void> {
    this.#note('syncdir', directory);
    await this.#disk.syncDirectory(directory);
  }

  #note(what: string, path: string): void {
    const note = `${what} ${basename(path).replace(/^0+(?=\d)/, '')}`;
    this.notes.push(note);
    if (this.failAt(note)) {
      throw Object.assign(new Error(`${this.failCode}: injected, ${note}`), {
        code: this.failCode,
      });
    }
  }

  #checkReadable(position: number, lengthBytes: number): void {
    if (this.unreadableOffset < position || this.unreadableOffset >= position + lengthBytes) return;
    throw Object.assign(new Error('EIO: injected, read'), { code: 'EIO' });
  }

  #wrap(file: DiskFile): DiskFile {
    const { path } = file;
    return {
      path,
      sizeBytes: () => file.sizeBytes(),
      read: async (position, lengthBytes, scratch) => {
        this.#checkReadable(position, lengthBytes);
        if (this.#readGate !== null) {
          this.heldReads++;
          await this.#readGate;
        }
        return file.read(position, lengthBytes, scratch);
      },
      readSync: (position, lengthBytes, scratch) => {
        this.onReadSync();
        this.#checkReadable(position, lengthBytes);
        return file.readSync(position, lengthBytes, scratch);
      },
      close: () => file.close(),
      write: async (buffers, position, mayBlock) => {
        const what = position < 12_288 ? 'mark' : 'write';
        this.#note(what, path);
        if (mayBlock === true) this.blockingWrites.push(what);
        await file.write(buffers, position, mayBlock);
      },
      truncate: async (sizeBytes) => {
        this.#note('truncate', path);
        await file.truncate(sizeBytes);
      },
      sync: async () => {
        this.#note('sync', path);
        await this.#gate;
        await file.sync();
      },
    };
  }
}
