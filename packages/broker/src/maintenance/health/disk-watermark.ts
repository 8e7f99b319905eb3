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

/** The disk is checked before writes at this rate could fill it, but not more often than this. */
const WRITE_BYTES_PER_MS = 1_000_000;
const INTERVAL_MIN_MS = 20;
const REFUSING_INTERVAL_MS = 1_000;

/**
 * Monitors disk usage. Above the high watermark sends are rejected, well before a write could fail
 * and stop the process. Sends resume automatically when space is freed.
 */
export class DiskWatermark {
  /** The error for sends while the disk is full; otherwise null. Read-only for other classes. */
  refusal: MqError | null = null;
  /** As of the last check. Read-only for other classes. */
  usedPercent = 0;
  freeBytes = 0;
  totalBytes = 0;
  /** Called after each check. */
  readonly onChecked = new Listeners();
  readonly #options: DiskWatermarkOptions;
  #warning = false;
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

  #refuse(): MqError {
    const { path, settings } = this.#options;
    return new MqError(
      'DISK_FULL',
      `the disk of ${path} is ${this.usedPercent.toFixed(1)} % full, and sends are refused above ${settings.diskRefusePercent} %: ` +
        'run "raftmq doctor" to see how to free space; sends resume automatically',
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
      const { usedBytes, totalBytes, freeBytes } = await usage(path);
      this.freeBytes = freeBytes;
      this.totalBytes = totalBytes;
      this.usedPercent = totalBytes === 0 ? 0 : (usedBytes / totalBytes) * 100;
      this.#applyWatermarks();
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
        this.#warning ? 1 : 0,
      ),
      gauge('raftmq_disk_refusing', '1 while sends are refused for lack of disk space.', () =>
        this.refusing ? 1 : 0,
      ),
    ];
  }

  #applyWatermarks(): void {
    const { path, settings, logger } = this.#options;
    const { diskWarnPercent: warnPercent, diskRefusePercent: refusePercent } = settings;
    const percent = Math.round(this.usedPercent * 10) / 10;
    const refusing = isAbove(this.usedPercent, refusePercent, this.refusing);
    const warning = isAbove(this.usedPercent, warnPercent, this.#warning);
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
