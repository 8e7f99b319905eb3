import { type Disk } from '@raftmq/base';

const NAME = /^trail-(\d+)$/;

/**
 * An empty file, `trail-N`, whose name changes while the replica works: a copy that is written over later files leaves two of
 * them. None says nothing: the directory is new, or of a version without it.
 */
export class CopyMarker {
  readonly #disk: Disk;
  readonly #directory: string;
  /** Those that are there, ascending. */
  #steps: readonly number[] = [];
  #moving: Promise<void> | null = null;

  constructor(disk: Disk, directory: string) {
    this.#disk = disk;
    this.#directory = directory;
  }

  /** @returns whether files of two times lie here */
  async isMixed(): Promise<boolean> {
    const names = await this.#disk.list(this.#directory);
    const steps = names.flatMap((name) => NAME.exec(name)?.[1] ?? []).map(Number);
    this.#steps = steps.sort((a, b) => a - b);
    return steps.length > 1;
  }

  /** Leaves one. What two of them say has to be on disk elsewhere by then. */
  async begin(): Promise<void> {
    if (this.#steps.length === 1) return;
    const step = this.#steps.at(-1) ?? 1;
    for (const before of this.#steps.slice(0, -1)) await this.#disk.unlink(this.#path(before));
    await (await this.#disk.open(this.#path(step), { create: true })).close();
    await this.#disk.syncDirectory(this.#directory);
    this.#steps = [step];
  }

  /** Nobody waits for it. When it fails, the next one does the same. */
  goOn(): void {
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
