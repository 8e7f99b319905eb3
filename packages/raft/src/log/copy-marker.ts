import { type Disk } from '@raftmq/base';

const NAME = /^trail-(\d+)$/;

/**
 * Detects a backup that was copied over a newer data directory. The marker is an empty file,
 * `trail-N`, that is renamed as the replica runs, so such a copy leaves two markers. A directory
 * without a marker is new.
 */
export class CopyMarker {
  readonly #disk: Disk;
  readonly #directory: string;
  /** The numbers N of the marker files on disk, ascending. */
  #steps: readonly number[] = [];
  #moving: Promise<void> | null = null;

  constructor(disk: Disk, directory: string) {
    this.#disk = disk;
    this.#directory = directory;
  }

  /** @returns whether the directory has several markers, and so mixes files of different ages */
  async hasMultipleMarkers(): Promise<boolean> {
    const names = await this.#disk.list(this.#directory);
    const steps = names.flatMap((name) => NAME.exec(name)?.[1] ?? []).map(Number);
    this.#steps = steps.sort((a, b) => a - b);
    return steps.length > 1;
  }

  /**
   * Deletes all marker files but the newest, or creates the first. Persist the "directory was
   * copied" state first: the extra markers are its only evidence.
   */
  async keepNewest(): Promise<void> {
    if (this.#steps.length === 1) return;
    const step = this.#steps.at(-1) ?? 1;
    for (const before of this.#steps.slice(0, -1)) await this.#disk.unlink(this.#path(before));
    await (await this.#disk.open(this.#path(step), { create: true })).close();
    await this.#disk.syncDirectory(this.#directory);
    this.#steps = [step];
  }

  /** Renames the marker in the background. If the rename fails, the next call retries it. */
  advance(): void {
    if (this.#moving !== null) return;
    const step = this.#steps[0]!;
    const moved = (): void => void (this.#steps = [step + 1]);
    this.#moving = this.#disk
      .rename(this.#path(step), this.#path(step + 1))
      .then(moved, () => undefined)
      .finally(() => (this.#moving = null));
  }

  async close(): Promise<void> {
    await this.#moving;
  }

  #path(step: number): string {
    return `${this.#directory}/trail-${step}`;
  }
}
