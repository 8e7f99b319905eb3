import { errorText } from '@raftmq/base';
import { lacksPart, type LackedFile } from './inventory.js';
import { type SyncContext } from './options.js';

/**
 * Moves the listed files of an old master back from `superseded/`. The new master can then fetch those
 * that it lacks, and the rebuild needs no space for a second copy.
 */
export class ReturningFiles {
  readonly #context: SyncContext;
  readonly #onMoved: () => void;
  #running: Promise<void> | null = null;
  #isClosed = false;

  constructor(context: SyncContext, onMoved: () => void) {
    this.#context = context;
    this.#onMoved = onMoved;
  }

  /** Starts to move the files that were set aside. @returns the others, which must be fetched */
  take(lacked: readonly LackedFile[]): LackedFile[] {
    const { supersededFiles, onFatal } = this.#context;
    const isLocal = ({ file, parts }: LackedFile): boolean =>
      parts.some((part) => supersededFiles?.has(file.name, part));
    const local = lacked.filter(isLocal);
    if (local.length > 0)
      this.#running ??= this.#move(local)
        .catch(onFatal)
        .finally(() => (this.#running = null));
    return lacked.filter((one) => !isLocal(one));
  }

  async close(): Promise<void> {
    this.#isClosed = true;
    await this.#running;
  }

  async #move(lacked: readonly LackedFile[]): Promise<void> {
    const { archive, disk, logger } = this.#context;
    const superseded = this.#context.supersededFiles!;
    for (const { file, parts } of lacked)
      for (const part of parts) {
        if (this.#isClosed) return;
        if (!superseded.has(file.name, part) || !lacksPart(archive, file, part)) continue;
        await disk.check();
        // The part exists twice for a moment, and the log must not find the disk full.
        if (disk.totalBytes > 0 && disk.freeBytes < 2 * file[part].sizeBytes) continue;
        await superseded.moveInto(archive, file, part).then(this.#onMoved, (error: unknown) => {
          const fields = { file: file.name, part, error: errorText(error) };
          logger.warn(fields, 'archive file of the old master cannot be moved back');
        });
      }
  }
}
