import { crc32 } from '@raftmq/base';
import { type ArchiveFileInfo, type PositionRange } from '@raftmq/broker-store';
import { firstEndingAfter } from '../../state/combined-log.js';
import { type SyncContext } from './options.js';

/**
 * Verifies files shortly before the log or the older files that they replace are deleted. A file can
 * be damaged at any time after it was written, and until then the old data can repair it.
 */
export class ReplacementCheck {
  readonly #context: SyncContext;
  readonly #wake: () => void;
  /** The verified names and locations, oldest first. A result lasts while deletions keep asking for it. */
  readonly #usedAtMs = new Map<string, number>();
  /** Infinity during a download. */
  #nextDownloadAtMs = -Infinity;

  /** @param wake called when a download has verified an object */
  constructor(context: SyncContext, wake: () => void) {
    this.#context = context;
    this.#wake = wake;
  }

  /**
   * Verifies the data of the files that overlap a range, and marks damaged parts. An index can be rebuilt.
   * @param files in log order, and all held
   * @returns false also while an object is being verified
   */
  async verify(files: readonly ArchiveFileInfo[], range: PositionRange): Promise<boolean> {
    for (let i = firstEndingAfter(files, range.fromPosition); i < files.length; i++) {
      const file = files[i]!;
      if (file.fromPosition >= range.endPosition) break;
      if (!this.#context.archive.holds(file.name, 'data')) {
        if (!this.hasIntactObject(file)) return false;
      } else if (!this.#isVerified(file.name)) {
        if (!(await this.#hasIntactData(file))) return false;
        this.#usedAtMs.set(file.name, this.#context.clock.monotonicMs());
      }
    }
    return true;
  }

  /** Whether the data object was verified recently. If not, it is downloaded in the background. */
  hasIntactObject(file: ArchiveFileInfo): boolean {
    const { verifyObject, clock, limits, onFatal } = this.#context;
    if (this.#isVerified(file.location)) return true;
    if (clock.monotonicMs() < this.#nextDownloadAtMs) return false;
    this.#nextDownloadAtMs = Infinity;
    verifyObject(file).then((isIntact) => {
      this.#nextDownloadAtMs = clock.monotonicMs() + (isIntact ? 0 : limits.retryMaxMs);
      if (!isIntact) return;
      this.#usedAtMs.set(file.location, clock.monotonicMs());
      this.#wake();
    }, onFatal);
    return false;
  }

  #isVerified(key: string): boolean {
    const { clock, limits } = this.#context;
    const nowMs = clock.monotonicMs();
    for (const [oldest, atMs] of this.#usedAtMs) {
      if (nowMs - atMs < limits.presentMs) break;
      this.#usedAtMs.delete(oldest);
    }
    if (!this.#usedAtMs.delete(key)) return false;
    this.#usedAtMs.set(key, nowMs);
    return true;
  }

  async #hasIntactData({ name, data }: ArchiveFileInfo): Promise<boolean> {
    const { archive, limits } = this.#context;
    let [at, checksum] = [0, 0];
    while (at < data.sizeBytes) {
      // The store records the damage that makes a read fail.
      const bytes = await archive.readPart(name, 'data', at, limits.chunkBytes).catch(() => null);
      if (bytes === null) return false;
      if (bytes.length === 0) break;
      [at, checksum] = [at + bytes.length, crc32(bytes, checksum)];
    }
    if (at === data.sizeBytes && checksum === data.checksum) return true;
    archive.markDamaged(name, 'data', 'it has a wrong size or checksum');
    return false;
  }
}
