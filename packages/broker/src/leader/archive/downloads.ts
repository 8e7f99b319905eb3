import { MqError } from '@raftmq/base';
import { type ArchiveFileInfo, type ArchiveFiles } from '@raftmq/broker-store';
import { ObjectMissing } from '../tier/bucket-calls.js';

const CHUNK_BYTES = 4 * 1024 * 1024;

/** Fetches the data of a job's inputs from the bucket, while other jobs run. */
export class Downloads {
  readonly #archive: ArchiveFiles;
  #names: ReadonlySet<string> = new Set();
  #isRunning = false;
  #isClosed = false;

  constructor(archive: ArchiveFiles) {
    this.#archive = archive;
  }

  get canStart(): boolean {
    return !this.#isRunning && this.#archive.readRemote !== null;
  }

  /** Whether the file belongs to the last download, and was not released. */
  has(name: string): boolean {
    return this.#names.has(name);
  }

  /** Lets the data of a finished download be deleted again. */
  release(): void {
    if (!this.#isRunning) this.#names = new Set();
  }

  close(): void {
    this.#isClosed = true;
  }

  /** Call only if {@link canStart}. */
  async fetch(files: readonly ArchiveFileInfo[]): Promise<void> {
    this.#names = new Set(files.map(({ name }) => name));
    this.#isRunning = true;
    try {
      for (const file of files)
        if (!this.#isClosed && !this.#archive.holds(file.name, 'data'))
          await this.#archive.receive(file, 'data', this.#chunks(file));
    } finally {
      this.#isRunning = false;
    }
  }

  /**
   * Fetches what is left of a damaged or truncated object.
   * @throws MqError ARCHIVE_UNAVAILABLE during an outage, which must not add to the loss
   */
  async fetchRemains(file: ArchiveFileInfo): Promise<void> {
    if (!this.canStart)
      throw new MqError(
        'ARCHIVE_UNAVAILABLE',
        `archive file ${file.name} cannot be downloaded now; run the command again`,
      );
    this.#names = new Set([file.name]);
    if (this.#archive.holds(file.name, 'data') || (await this.#readOrNull(file, 0, 1)) === null)
      return;
    await this.#archive.receive(file, 'data', this.#remains(file), true);
  }

  async *#remains(file: ArchiveFileInfo): AsyncIterable<Buffer> {
    for (let at = 0, bytesMax = CHUNK_BYTES; at < file.data.sizeBytes && bytesMax > 0;) {
      const sizeBytes = Math.min(bytesMax, file.data.sizeBytes - at);
      const chunk = await this.#readOrNull(file, at, sizeBytes);
      if (chunk === null) bytesMax = sizeBytes >>> 1;
      else {
        at += sizeBytes;
        yield chunk;
      }
    }
  }

  #readOrNull(file: ArchiveFileInfo, at: number, sizeBytes: number): Promise<Buffer | null> {
    return this.#archive.readRemote!(file, 'data', at, sizeBytes).catch((error: unknown) => {
      if (error instanceof ObjectMissing) return null;
      throw error;
    });
  }

  async *#chunks(file: ArchiveFileInfo): AsyncIterable<Buffer> {
    const { sizeBytes } = file.data;
    for (let at = 0; at < sizeBytes; at += CHUNK_BYTES) {
      const chunk = await this.#archive.readRemote?.(
        file,
        'data',
        at,
        Math.min(CHUNK_BYTES, sizeBytes - at),
      );
      if (chunk === undefined || this.#isClosed)
        throw new MqError(
          'ARCHIVE_UNAVAILABLE',
          `the download of archive file ${file.name} was canceled`,
        );
      yield chunk;
    }
  }
}
