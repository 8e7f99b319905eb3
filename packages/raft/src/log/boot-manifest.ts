import { assert, errorText, type Disk, type Logger, isSameBoot } from '@raftmq/base';
import { type EntryId } from '../core/entry.js';
import { type LogVerificationStore } from '../ports.js';
import { TwoSlotFile, type TwoSlotFormat } from './two-slot-file.js';

/**
 * `boot-a` and `boot-b` are two slots (see {@link TwoSlotFormat}) with this payload:
 *
 *   offset size field
 *        0    1 flags: 1 clean shutdown, 2 acknowledged before fsync, 4 log unverified
 *        1    1 size of the boot ID
 *        2   64 boot ID of the machine during that run; size 0 = unknown
 *       66    2 milliseconds by which group time lagged the machine's wall clock
 *       68    4 reserved, 0
 *
 * The text file `disk-failed` in the same directory records that the last process exited because of
 * a disk error.
 */
const FORMAT: TwoSlotFormat = {
  names: ['boot-a', 'boot-b'],
  magic: 0x524d5142,
  formatVersion: 1,
  payloadSizeBytes: 72,
  content: 'the boot manifest',
  missingAdvice: '',
  damagedAdvice:
    'Remove both files and restart. This replica then assumes that acknowledged entries ' +
    'may be missing at the end of its log, and fetches them from its group.',
};
const CLEAN = 1;
const UNSYNCED = 2;
const LOG_UNVERIFIED = 4;
const BOOT_ID_SIZE_BYTES_MAX = 64;
const LAG_OFFSET = 66;
const LEAD_OFFSET = 68;
const MARKER_NAME = 'disk-failed';

/**
 * How the previous run ended:
 *
 *   none         there was no previous run: the data directory is new
 *   clean        clean shutdown, with everything flushed
 *   synced       crash, but nothing was acknowledged before fsync
 *   same-boot    crash without a reboot, so the page cache kept all writes
 *   power-loss   crash, and the boot ID changed or is unknown: unflushed writes may be lost
 *   disk-failed  a write or fsync failed, so the page cache may differ from the disk
 *   unknown      the data directory has no boot manifest: it predates the format, or lost the files
 */
export type LastRun =
  'none' | 'clean' | 'synced' | 'same-boot' | 'power-loss' | 'disk-failed' | 'unknown';

interface Run {
  readonly clean: boolean;
  readonly unsynced: boolean;
  readonly logUnverified: boolean;
  readonly bootId: string;
  readonly lagMs: number;
  readonly leadSeconds: number;
}

export interface BootManifestOptions {
  readonly disk: Disk;
  /** `<data>/raft`. Created if missing. */
  readonly directory: string;
  readonly logger: Logger;
  /** Whether the data directory has been used before. */
  readonly isKnown: boolean;
  /** The operating system's boot ID, which changes on every reboot; null if unknown. */
  readonly bootId: string | null;
  /** Whether this run acknowledges entries before fsync (ASYNC_FLUSH). */
  readonly unsynced: boolean;
  /** Writes a small file synchronously, just before the process exits. Best effort; may throw. */
  readonly mark: (path: string, text: string) => void;
}

/**
 * Records the boot ID of each run and whether the run shut down cleanly. At startup, this shows
 * whether a power loss may have dropped acknowledged entries (R23). See
 * `docs/internals/adr/0010-power-loss.md`.
 */
export class BootManifest implements LogVerificationStore {
  readonly #options: BootManifestOptions;
  readonly #slots: TwoSlotFile;
  #lastRun: LastRun = 'none';
  #unsynced = false;
  #logUnverified = false;
  #isOnlyTorn = false;
  #lastLostEntry: EntryId | null = null;
  #lagMs = 0;
  #leadSeconds = 0;
  #isFlushed = false;
  #hasFailed = false;

  private constructor(options: BootManifestOptions) {
    this.#options = options;
    this.#slots = new TwoSlotFile(FORMAT, { ...options, mustExist: false });
  }

  /**
   * Classifies the previous run and durably records the current run. Call before opening the log.
   * @throws MqError LOG_CORRUPTED, VERSION_UNSUPPORTED, DISK_FAILED
   */
  static async open(options: BootManifestOptions): Promise<BootManifest> {
    const manifest = new BootManifest(options);
    const payload = await manifest.#slots.load();
    try {
      await manifest.#begin(payload === null ? null : decode(payload));
    } catch (error) {
      await manifest.#slots.close();
      throw error;
    }
    return manifest;
  }

  get lastRun(): LastRun {
    return this.#lastRun;
  }

  /** Whether acknowledged entries may be missing from the end of the log. */
  get logUnverified(): boolean {
    return this.#logUnverified;
  }

  /** Not saved, so it is known only in the run that truncated the log. */
  get lastLostEntry(): EntryId | null {
    return this.#lastLostEntry;
  }

  /**
   * Records that entries are about to be truncated which may have been acknowledged (R40). Resolves
   * when that is durable.
   * @param last the last of them; null if it is unknown
   */
  async markLogUnverified(last: EntryId | null): Promise<void> {
    this.#lastLostEntry = this.#logUnverified ? null : last;
    this.#logUnverified = true;
    this.#isOnlyTorn = false;
    await this.#save(false);
    this.#report();
  }

  /** Not saved, like {@link lastLostEntry}. */
  get isOnlyTorn(): boolean {
    return this.#isOnlyTorn;
  }

  /**
   * Records that a log without another copy is about to lose its last write. Clients may have seen
   * it, so the next election must record a divergence (ADR 0067). Resolves when that is durable.
   */
  async markLastWriteLost(): Promise<void> {
    if (this.#logUnverified) return;
    this.#logUnverified = this.#isOnlyTorn = true;
    await this.#save(false);
  }

  markLogVerified(): Promise<void> {
    this.#logUnverified = false;
    return this.#save(false);
  }

  async recordSyncing(isSyncing: boolean): Promise<void> {
    this.#unsynced = !isSyncing;
    await this.#save(false);
    this.#options.logger.info(
      {},
      isSyncing
        ? 'every entry is synced while this replica has the only copy'
        : 'entries are flushed asynchronously again',
    );
  }

  /** The last saved lag of group time behind the wall clock, from this run or the previous run. */
  get lagMs(): number {
    return this.#lagMs;
  }

  /** See `LagStore.leadSeconds`. */
  get leadSeconds(): number {
    return this.#leadSeconds;
  }

  saveLag(lagMs: number, leadSeconds = 0): Promise<void> {
    this.#leadSeconds = leadSeconds;
    this.#lagMs = lagMs;
    return this.#save(false);
  }

  /**
   * Declares that all acknowledged entries are on disk and no more will be acknowledged. `close`
   * then records a clean shutdown, unless the disk has failed.
   */
  flushed(): void {
    this.#isFlushed = true;
  }

  /** Synchronously records, if the disk allows, that the process exits on a disk error (R25). */
  diskFailed(error: unknown): void {
    if (this.#hasFailed) return;
    this.#hasFailed = true;
    const { directory, logger, mark } = this.#options;
    try {
      // No fsync is needed: if the machine also reboots, the changed boot ID is evidence enough.
      mark(`${directory}/${MARKER_NAME}`, `${errorText(error)}\n`);
    } catch (cause) {
      logger.warn({ error: errorText(cause) }, 'could not record the disk failure');
    }
  }

  /** See {@link TwoSlotFile.repair}. */
  repair(): Promise<number> {
    return this.#slots.repair();
  }

  /** Records a clean shutdown if `flushed` was called, and closes the files. */
  async close(): Promise<void> {
    if (this.#isFlushed && !this.#hasFailed) await this.#save(true);
    await this.#slots.close();
  }

  async #begin(last: Run | null): Promise<void> {
    const { disk, directory, unsynced } = this.#options;
    const marker = `${directory}/${MARKER_NAME}`;
    const hasMarker = await disk.exists(marker);
    this.#lastRun = classifyLastRun(last, hasMarker, this.#options);
    this.#lagMs = last?.lagMs ?? 0;
    this.#leadSeconds = last?.leadSeconds ?? 0;
    const mayHaveLostWrites =
      this.#lastRun === 'power-loss' ||
      this.#lastRun === 'disk-failed' ||
      (this.#lastRun === 'unknown' && unsynced);
    this.#logUnverified = mayHaveLostWrites || last?.logUnverified === true;
    // After a crash, the previous run's writes may still be only in the page cache. The flag is
    // therefore inherited until the next clean shutdown.
    this.#unsynced = unsynced || (last !== null && last.unsynced && !last.clean);
    await this.#save(false);
    if (hasMarker) {
      await disk.unlink(marker);
      await disk.syncDirectory(directory);
    }
    this.#report();
  }

  #report(): void {
    const { logger } = this.#options;
    const fields = { lastRun: this.#lastRun };
    if (!this.#logUnverified) return logger.info(fields, 'the last run lost no acknowledged write');
    logger.warn(
      fields,
      'log unverified: acknowledged entries may be missing at the end of the log. This ' +
        'replica recovers when a leader has caught it up or, if the others cannot elect a ' +
        'leader, when all replicas of the group are up',
    );
  }

  #save(clean: boolean): Promise<void> {
    const bootId = this.#options.bootId ?? '';
    const unsynced = this.#unsynced;
    const logUnverified = this.#logUnverified;
    const { lagMs, leadSeconds } = this;
    return this.#slots.save(encode({ clean, unsynced, logUnverified, bootId, lagMs, leadSeconds }));
  }
}

function classifyLastRun(
  last: Run | null,
  diskFailed: boolean,
  { isKnown, bootId }: BootManifestOptions,
): LastRun {
  if (last === null) return isKnown ? 'unknown' : 'none';
  if (!last.unsynced) return last.clean ? 'clean' : 'synced';
  if (diskFailed) return 'disk-failed';
  if (last.clean) return 'clean';
  return isSameBoot(last.bootId, bootId ?? '') ? 'same-boot' : 'power-loss';
}

function encode({ clean, unsynced, logUnverified, bootId, lagMs, leadSeconds }: Run): Buffer {
  const payload = Buffer.alloc(FORMAT.payloadSizeBytes);
  payload[0] =
    (clean ? CLEAN : 0) | (unsynced ? UNSYNCED : 0) | (logUnverified ? LOG_UNVERIFIED : 0);
  assert(Buffer.byteLength(bootId) <= BOOT_ID_SIZE_BYTES_MAX, 'boot ids are short');
  payload[1] = payload.write(bootId, 2);
  payload.writeUInt16BE(lagMs, LAG_OFFSET);
  payload.writeInt32BE(leadSeconds, LEAD_OFFSET);
  return payload;
}

function decode(payload: Buffer): Run {
  const flags = payload[0]!;
  return {
    clean: (flags & CLEAN) !== 0,
    unsynced: (flags & UNSYNCED) !== 0,
    logUnverified: (flags & LOG_UNVERIFIED) !== 0,
    bootId: payload.toString('utf8', 2, 2 + payload[1]!),
    lagMs: payload.readUInt16BE(LAG_OFFSET),
    leadSeconds: payload.readInt32BE(LEAD_OFFSET),
  };
}
