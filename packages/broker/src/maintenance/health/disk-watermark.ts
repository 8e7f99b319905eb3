import {
  errorText,
  Listeners,
  MqError,
  type CancelTimer,
  type Clock,
  type DiskUsage,
  type Logger,
  gauge,
  type ProbedMetric,
} from '@raftmq/base';
import {
  criticalPercent,
  exhaustedPercent,
  HYSTERESIS_PERCENT,
} from '../../leader/retention/disk-levels.js';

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

/** The usage of space or inodes, and whether it is above `diskWarnPercent` and `diskRefusePercent`. */
export interface Level {
  readonly usedPercent: number;
  readonly isLow: boolean;
  readonly isFull: boolean;
}

const INODES_CLIENT_MESSAGE =
  'a disk of the broker group has too few free inodes, and sends are refused until files are deleted; try again later';
const UNUSED: Level = { usedPercent: 0, isLow: false, isFull: false };

/** The disk is checked before writes at this rate could fill it, but not more often than this. */
const WRITE_BYTES_PER_MS = 1_000_000;
const INTERVAL_MIN_MS = 20;
const REFUSING_INTERVAL_MS = 1_000;

/**
 * Monitors disk usage. Above the high watermark sends are rejected, well before a write could fail
 * and stop the process. Sends resume automatically when space is freed. Inodes have the same
 * watermarks, but no effect on retention: messages take few of them.
 */
export class DiskWatermark {
  /** The error for sends while the disk is full; otherwise null. Read-only for other classes. */
  refusal: MqError | null = null;
  /** As of the last check. Read-only for other classes. */
  usedPercent = 0;
  freeBytes = 0;
  totalBytes = 0;
  /** Unused if the file system has no limit. */
  inodes = UNUSED;
  /** Called after each check. */
  readonly onChecked = new Listeners();
  readonly #options: DiskWatermarkOptions;
  #space = UNUSED;
  #cancel: CancelTimer | null = null;
  #closed = false;

  constructor(options: DiskWatermarkOptions) {
    this.#options = options;
  }

  /** Checks now, then at least every `intervalMs`. */
  async start(): Promise<void> {
    await this.check();
    if (this.#closed) return;
    const { clock, intervalMs } = this.#options;
    const fillMs = Math.max(INTERVAL_MIN_MS, Math.floor(this.freeBytes / WRITE_BYTES_PER_MS));
    // A slave that catches up keeps writing while sends are refused.
    const safeMs = Math.min(
      this.isExhausted ? Infinity : fillMs,
      this.refusing ? REFUSING_INTERVAL_MS : Infinity,
    );
    this.#cancel = clock.setTimer(Math.min(intervalMs, safeMs), () => void this.start());
  }

  get refusing(): boolean {
    return this.refusal !== null;
  }

  get isCritical(): boolean {
    return this.usedPercent >= criticalPercent(this.#options.settings);
  }

  get isExhausted(): boolean {
    return this.usedPercent >= exhaustedPercent(this.#options.settings);
  }

  /** Whether sends are refused although the disk has enough space. */
  get lacksOnlyInodes(): boolean {
    return this.inodes.isFull && !this.#space.isFull;
  }

  #refuse(): MqError {
    const { path, settings } = this.#options;
    const [state, what] = this.lacksOnlyInodes
      ? [`has used ${this.inodes.usedPercent.toFixed(1)} % of its inodes`, 'inodes']
      : [`is ${this.usedPercent.toFixed(1)} % full`, 'space'];
    return new MqError(
      'DISK_FULL',
      `the disk of ${path} ${state}, and sends are refused above ${settings.diskRefusePercent} %: ` +
        `run "raftmq doctor" to see how to free ${what}; sends resume automatically`,
      this.lacksOnlyInodes ? { clientMessage: INODES_CLIENT_MESSAGE } : {},
    );
  }

  close(): void {
    this.#closed = true;
    this.#cancel?.();
    this.#cancel = null;
  }

  /** Reads the usage now. Never rejects. */
  async check(): Promise<void> {
    const { path, usage, logger } = this.#options;
    try {
      const { usedBytes, totalBytes, freeBytes, inodes } = await usage(path);
      this.freeBytes = freeBytes;
      this.totalBytes = totalBytes;
      this.usedPercent = totalBytes === 0 ? 0 : (usedBytes / totalBytes) * 100;
      this.#space = this.#level('disk usage', this.usedPercent, this.#space);
      const inodePercent = inodes === undefined ? 0 : (inodes.used / inodes.total) * 100;
      this.inodes = this.#level('inode usage', inodePercent, this.inodes);
      this.refusal = this.#space.isFull || this.inodes.isFull ? this.#refuse() : null;
    } catch (error) {
      logger.warn({ path, error: errorText(error) }, 'failed to read disk usage');
    }
    if (!this.#closed) this.onChecked.emit();
  }

  metrics(): ProbedMetric[] {
    return [
      gauge(
        'raftmq_disk_used_ratio',
        'Fraction of the data disk that is in use.',
        () => this.usedPercent / 100,
      ),
      gauge('raftmq_disk_free_bytes', 'Bytes free on the data disk.', () => this.freeBytes),
      gauge('raftmq_disk_filling', '1 while disk usage is above diskWarnPercent.', () =>
        this.#space.isLow ? 1 : 0,
      ),
      gauge(
        'raftmq_disk_inodes_used_ratio',
        'Fraction of the inodes of the data disk that is in use; 0 if its file system has no limit.',
        () => this.inodes.usedPercent / 100,
      ),
      gauge('raftmq_disk_inodes_low', '1 while inode usage is above diskWarnPercent.', () =>
        this.inodes.isLow ? 1 : 0,
      ),
      gauge(
        'raftmq_disk_refusing',
        '1 while sends are refused for lack of disk space or inodes.',
        () => (this.refusing ? 1 : 0),
      ),
    ];
  }

  /** Compares a usage with the watermarks, and logs a change. */
  #level(what: string, usedPercent: number, was: Level): Level {
    const { path, settings, logger } = this.#options;
    const { diskWarnPercent: warnPercent, diskRefusePercent: refusePercent } = settings;
    const fields = { path, percent: Math.round(usedPercent * 10) / 10, refusePercent };
    const isFull = isAbove(usedPercent, refusePercent, was.isFull);
    const isLow = isAbove(usedPercent, warnPercent, was.isLow);
    if (isFull && !was.isFull)
      logger.error(fields, `${what} above the high watermark; rejecting sends`);
    else if (was.isFull && !isFull)
      logger.info(
        fields,
        `${what} below the high watermark${this.#space.isFull && this.inodes.isFull ? '' : '; accepting sends again'}`,
      );
    else if (isLow && !was.isLow && !isFull)
      logger.warn({ ...fields, warnPercent }, `${what} above the warning watermark`);
    return { usedPercent, isLow, isFull };
  }
}

function isAbove(percent: number, mark: number, was: boolean): boolean {
  return percent >= (was ? mark - HYSTERESIS_PERCENT : mark);
}
