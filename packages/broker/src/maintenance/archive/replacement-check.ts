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
  /** The verified names and locations. A result lasts while deletions keep asking for it, and no download fails. */
  readonly #usedAtMs = new Map<string, number>();
  /** The objects to download, by location. At most one for each file that a deletion waits for. */
  readonly #queued = new Map<string, ArchiveFileInfo>();
  /** It is tried first, so that the others are not downloaded again and again. */
  #failedLocation = '';
  #isDownloading = false;
  #nextDownloadAtMs = -Infinity;
  #nextSweepAtMs = -Infinity;

  /** @param wake called when the downloads have verified all objects */
  constructor(context: SyncContext, wake: () => void) {
    this.#context = context;
    this.#wake = wake;
  }

  /**
   * Verifies the data of the files that overlap a range, and marks damaged parts. An index can be rebuilt.
   * @param files in log order, and all held
   * @returns false also while objects are being verified
   */
  async verify(files: readonly ArchiveFileInfo[], range: PositionRange): Promise<boolean> {
    const { archive, clock } = this.#context;
    const local: ArchiveFileInfo[] = [];
    const remote: ArchiveFileInfo[] = [];
    for (let i = firstEndingAfter(files, range.fromPosition); i < files.length; i++) {
      const file = files[i]!;
      if (file.fromPosition >= range.endPosition) break;
      (archive.holds(file.name, 'data') ? local : remote).push(file);
    }
    if (this.unverifiedObjects(remote).length > 0) return false;
    for (const file of local) {
      if (this.#isVerified(file.name)) continue;
      if (!(await archive.verifyData(file))) return false;
      this.#usedAtMs.set(file.name, clock.monotonicMs());
    }
    return true;
  }

  /**
   * Verifies held files without relying on earlier results, and waits for the downloads.
   * @returns the first one whose data is damaged or cannot be read
   */
  async findUnverifiable(files: readonly ArchiveFileInfo[]): Promise<ArchiveFileInfo | undefined> {
    const { archive, objects } = this.#context;
    for (const file of files) {
      const isLocal = file.location === '' || archive.holds(file.name, 'data');
      if (await (isLocal ? archive : objects).verifyData(file)) continue;
      this.#usedAtMs.delete(isLocal ? file.name : file.location);
      return file;
    }
    return undefined;
  }

  /** The files whose data objects were not verified recently. It downloads those in the background. */
  unverifiedObjects(files: readonly ArchiveFileInfo[]): ArchiveFileInfo[] {
    const { clock, onFatal } = this.#context;
    const unverified = files.filter(({ location }) => !this.#isVerified(location));
    if (clock.monotonicMs() < this.#nextDownloadAtMs) return unverified;
    const failed = unverified.filter(({ location }) => location === this.#failedLocation);
    for (const file of [...failed, ...unverified]) this.#queued.set(file.location, file);
    if (!this.#isDownloading && this.#queued.size > 0) this.#download().catch(onFatal);
    return unverified;
  }

  /** Ends the downloads after the current one. */
  close(): void {
    this.#pause(Infinity);
  }

  async #download(): Promise<void> {
    const { objects, clock, limits } = this.#context;
    this.#isDownloading = true;
    for (const [location, file] of this.#queued) {
      if (await objects.verifyData(file)) this.#usedAtMs.set(location, clock.monotonicMs());
      else {
        this.#failedLocation = location;
        this.#usedAtMs.clear();
        this.#pause(limits.retryMaxMs);
      }
      this.#queued.delete(location);
    }
    this.#isDownloading = false;
    if (clock.monotonicMs() >= this.#nextDownloadAtMs) this.#wake();
  }

  #pause(durationMs: number): void {
    const untilMs = this.#context.clock.monotonicMs() + durationMs;
    this.#nextDownloadAtMs = Math.max(this.#nextDownloadAtMs, untilMs);
    this.#queued.clear();
  }

  #isVerified(key: string): boolean {
    const { clock, limits } = this.#context;
    const nowMs = clock.monotonicMs();
    const isCurrent = (atMs = -Infinity): boolean => nowMs - atMs < limits.verifiedMs;
    if (nowMs >= this.#nextSweepAtMs) {
      this.#nextSweepAtMs = nowMs + limits.verifiedMs;
      for (const [one, atMs] of this.#usedAtMs) if (!isCurrent(atMs)) this.#usedAtMs.delete(one);
    }
    if (!isCurrent(this.#usedAtMs.get(key))) return false;
    this.#usedAtMs.set(key, nowMs);
    return true;
  }
}
