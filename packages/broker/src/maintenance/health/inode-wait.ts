import { errorText, Listeners, sleep, type Clock, type Disk, type DiskUsage } from '@raftmq/base';

const RETRY_MS = 200;
/** A flush of the state store creates several files. */
const FREE_INODES_MIN = 8;

/** What to do about a file system that is short of inodes. */
export const INODE_REMEDY =
  'delete small files of other programs on that file system ("du --inodes -x" finds them), or give it more inodes';

export interface InodeWaitOptions {
  readonly disk: Disk;
  /** Of the file system that has the data directory. */
  readonly usage: () => Promise<DiskUsage>;
  /** False while the replica starts or stops. A creation then fails instead of waiting. */
  readonly mayWait: () => boolean;
  readonly clock: Clock;
}

/**
 * Lets the creation of a file wait for a free inode. Another program can take all inodes between two
 * checks of the watermark. Unlike a failed write, a failed creation has changed nothing, so it can be
 * repeated (ADR 0118).
 */
export class InodeWait {
  /** The given disk, with creations that wait. */
  readonly disk: Disk;
  /** Called when a wait begins. */
  readonly onWait = new Listeners();
  readonly #options: InodeWaitOptions;

  constructor(options: InodeWaitOptions) {
    const { disk } = options;
    this.#options = options;
    this.disk = {
      ...disk,
      open: (path, how) => this.#create(() => disk.open(path, how)),
      makeDirectory: (path) => this.#create(() => disk.makeDirectory(path)),
    };
  }

  /**
   * Resolves when files can be created, or when it may not wait. Call it before work that cannot be repeated.
   * It does not wait if the inodes cannot be counted, because nothing would end that wait.
   * @returns whether it has waited
   */
  async untilFree(): Promise<boolean> {
    const { mayWait, clock } = this.#options;
    let hasWaited = false;
    for (; mayWait() && (await this.#lacksInodes().catch(() => false)); hasWaited = true) {
      if (!hasWaited) this.onWait.emit();
      await sleep(clock, RETRY_MS);
    }
    return hasWaited;
  }

  async #create<T>(create: () => Promise<T>): Promise<T> {
    for (let isFirst = true; ; isFirst = false) {
      try {
        return await create();
      } catch (error) {
        const failure = error as NodeJS.ErrnoException;
        if (failure.code !== 'ENOSPC') throw error;
        // The inodes may have been freed since the first attempt.
        if ((await this.untilFree()) || isFirst) continue;
        failure.message += await this.#lacksInodes().then(
          (lacks) => (lacks ? `; the file system has no free inodes: ${INODE_REMEDY}` : ''),
          (cause: unknown) =>
            `; the free inodes could not be counted (${errorText(cause)}). If "df -i" shows none, ${INODE_REMEDY}`,
        );
        throw error;
      }
    }
  }

  async #lacksInodes(): Promise<boolean> {
    const { inodes } = await this.#options.usage();
    return inodes !== undefined && inodes.total - inodes.used < FREE_INODES_MIN;
  }
}
