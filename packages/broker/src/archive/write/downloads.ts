import { MqError } from '@raftmq/base';
import { chunksOf, type ArchiveFileInfo, type ArchiveFiles } from '@raftmq/broker-store';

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

  #chunks(file: ArchiveFileInfo): AsyncIterable<Buffer> {
    const read = async (at: number, sizeBytes: number): Promise<Buffer> => {
      const chunk = await this.#archive.readRemote?.(file, 'data', at, sizeBytes);
      if (chunk !== undefined && !this.#isClosed) return chunk;
      throw new MqError('ARCHIVE_UNAVAILABLE', `the download of ${file.name} was canceled`);
    };
    return chunksOf(read, file.data.sizeBytes, CHUNK_BYTES);
  }
}
