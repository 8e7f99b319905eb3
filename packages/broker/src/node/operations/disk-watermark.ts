import {
  errorText,
  MqError,
  type CancelTimer,
  type Clock,
  type DiskUsage,
  type Logger,
} from '@raftmq/base';

export interface DiskWatermarkOptions {
  /** The data directory. */
  readonly path: string;
  /** Bytes used and in all on its file system. */
  readonly usage: (path: string) => Promise<DiskUsage>;
  /** May change at any time. */
  readonly settings: { readonly diskWarnPercent: number; readonly diskRefusePercent: number };
  readonly intervalMs: number;
  readonly clock: Clock;
  readonly logger: Logger;
}

/** Usage must fall this far below a watermark to clear it, which prevents flapping. */
const HYSTERESIS_PERCENT = 1;

/**
 * Monitors disk usage. Above the high watermark sends are rejected, well before a write could fail
 * and stop the process. Sends resume automatically when space is freed.
 */
export class DiskWatermark {
  /** The error for sends while the disk is full; otherwise null. Read-only for other classes. */
  refusal: MqError | null = null;
  readonly #options: DiskWatermarkOptions;
  #usedPercent = 0;
  #freeBytes = 0;
  #totalBytes = 0;
  #warning = false;
  #cancel: CancelTimer | null = null;
  #closed = false;

  constructor(options: DiskWatermarkOptions) {
    this.#options = options;
  }

  /** Checks now, then every `intervalMs`. */
  async start(): Promise<void> {
    await this.#check();
  }

  get usedPercent(): number {
    return this.#usedPercent;
  }

  get freeBytes(): number {
    return this.#freeBytes;
  }

  get totalBytes(): number {
    return this.#totalBytes;
  }

  get refusing(): boolean {
    return this.refusal !== null;
  }

  #refuse(): MqError {
    const { path, settings } = this.#options;
    return new MqError(
      'DISK_FULL',
      `the disk of ${path} is ${this.#usedPercent.toFixed(1)} % full, and sends are refused above ${settings.diskRefusePercent} %: ` +
        'free space, enlarge the disk, shorten the retention or raise diskRefusePercent; sends resume automatically',
    );
  }

  close(): void {
    this.#closed = true;
    this.#cancel?.();
    this.#cancel = null;
  }

  async #check(): Promise<void> {
    const { path, usage, clock, intervalMs, logger } = this.#options;
    try {
      const { usedBytes, totalBytes, freeBytes } = await usage(path);
      this.#freeBytes = freeBytes;
      this.#totalBytes = totalBytes;
      this.#usedPercent = totalBytes === 0 ? 0 : (usedBytes / totalBytes) * 100;
      this.#applyWatermarks();
    } catch (error) {
      logger.warn({ path, error: errorText(error) }, 'failed to read disk usage');
    }
    if (!this.#closed) this.#cancel = clock.setTimer(intervalMs, () => void this.#check());
  }

  #applyWatermarks(): void {
    const { path, settings, logger } = this.#options;
    const { diskWarnPercent: warnPercent, diskRefusePercent: refusePercent } = settings;
    const percent = Math.round(this.#usedPercent * 10) / 10;
    const refusing = isAbove(this.#usedPercent, refusePercent, this.refusing);
    const warning = isAbove(this.#usedPercent, warnPercent, this.#warning);
    if (refusing !== this.refusing) {
      if (refusing)
        logger.error(
          { path, percent, refusePercent },
          'disk usage above the high watermark; rejecting sends',
        );
      else
        logger.info(
          { path, percent, refusePercent },
          'disk usage below the high watermark; accepting sends again',
        );
    } else if (warning && !this.#warning && !refusing) {
      logger.warn(
        { path, percent, warnPercent, refusePercent },
        'disk usage above the warning watermark',
      );
    }
    this.refusal = refusing ? this.#refuse() : null;
    this.#warning = warning;
  }
}

function isAbove(percent: number, mark: number, was: boolean): boolean {
  return percent >= (was ? mark - HYSTERESIS_PERCENT : mark);
}
