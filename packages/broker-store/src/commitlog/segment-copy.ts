import { type Disk, type DiskFile } from '@raftmq/base';
import { readOrZeros } from './media-errors.js';
import { SEGMENT_HEAD_SIZE_BYTES } from './segment-head.js';
import { type Segment } from './segment.js';

const PART_BYTES = 1024 * 1024;

/**
 * Writes a segment file again that was removed while it is open. The copy gets the segment's name
 * only when it is complete and durable, so a crash leaves either no segment file or a whole one.
 */
export class SegmentCopy {
  readonly segment: Segment;
  readonly #disk: Disk;
  readonly #path: string;
  readonly #file: DiskFile;

  static async create(disk: Disk, segment: Segment): Promise<SegmentCopy> {
    const path = `${segment.path}.tmp`;
    return new SegmentCopy(disk, segment, path, await disk.open(path, { create: true }));
  }

  private constructor(disk: Disk, segment: Segment, path: string, file: DiskFile) {
    this.segment = segment;
    this.#disk = disk;
    this.#path = path;
    this.#file = file;
  }

  /** Copies the entries below `endPosition`, or fewer if cancelled. The writer may run meanwhile. */
  async begin(endPosition: number, isCancelled: () => boolean): Promise<void> {
    const { segment } = this;
    await this.#file.truncate(0);
    await segment.withFile((source) =>
      this.#copy(source, 0, segment.offsetOf(endPosition), isCancelled),
    );
    await this.#file.sync();
  }

  /**
   * Copies the rest, and renames the copy. Nothing may write to the segment meanwhile.
   * @param isStale whether entries may have been overwritten or truncated since {@link begin} began
   * @returns false if the segment was deleted from the log
   */
  async finish(isStale: boolean): Promise<boolean> {
    const isDone = await this.segment.withFile(async (source) => {
      if (isStale) await this.#file.truncate(0);
      // The durable marks change with each append.
      await this.#copy(source, 0, SEGMENT_HEAD_SIZE_BYTES);
      await this.#copy(source, this.#file.sizeBytes(), source.sizeBytes());
      await this.#file.sync();
      await this.#disk.rename(this.#path, this.segment.path);
      return true;
    });
    return isDone ?? false;
  }

  /** Closes the copy, and deletes it unless it was renamed. */
  async close(): Promise<void> {
    await this.#file.close();
    await unlinkIfPresent(this.#disk, this.#path);
  }

  async #copy(
    source: DiskFile,
    fromOffset: number,
    endOffset: number,
    isCancelled = (): boolean => false,
  ): Promise<void> {
    const scratch = Buffer.allocUnsafe(PART_BYTES);
    for (let at = fromOffset; at < endOffset && !isCancelled();) {
      const bytes = await readOrZeros(source, at, Math.min(PART_BYTES, endOffset - at), scratch);
      if (bytes.length === 0) return;
      await this.#file.write([bytes], at);
      at += bytes.length;
    }
  }
}

/** Deletes a file that may be gone already. */
export async function unlinkIfPresent(disk: Disk, path: string): Promise<void> {
  try {
    await disk.unlink(path);
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code !== 'ENOENT') throw error;
  }
}
