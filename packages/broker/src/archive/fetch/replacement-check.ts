import { type ArchiveFileInfo } from '@raftmq/broker-store';
import { type SyncContext } from './options.js';

/**
 * Verifies files shortly before the log or the older files that they replace are deleted. A file can
 * be damaged at any time after it was written, and until then the old data can repair it.
 */
export class ReplacementCheck {
  readonly #context: SyncContext;
  readonly #wake: () => void;
  /** The verified names and locations. A result lasts while a deletion that can go on keeps asking for it. */
  readonly #usedAtMs = new Map<string, number>();
  /** The objects to download, by location. At most one for each file that a deletion waits for. */
  readonly #queued = new Map<string, ArchiveFileInfo>();
  /** The objects whose last verification failed, by location. */
  readonly #failedAtMs = new Map<string, number>();
  #isDownloading = false;
  #isClosed = false;
  #nextSweepAtMs = -Infinity;

  /** @param wake called when the downloads have verified all objects */
  constructor(context: SyncContext, wake: () => void) {
    this.#context = context;
    this.#wake = wake;
  }

  /**
   * Verifies the data of held files, and marks damaged parts. An index can be rebuilt.
   * @returns false also while objects are being verified
   */
  async verify(files: readonly ArchiveFileInfo[]): Promise<boolean> {
    const { archive, clock } = this.#context;
    const local = files.filter(({ name }) => archive.holds(name, 'data'));
    const remote = files.filter(({ name }) => !archive.holds(name, 'data'));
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

  /**
   * The files whose data objects were not verified recently. It downloads those in the background. While
   * one of them fails, only that one is tried again, and the results for the others expire.
   */
  unverifiedObjects(files: readonly ArchiveFileInfo[]): ArchiveFileInfo[] {
    const { clock, limits, onFatal } = this.#context;
    const failed = files.filter(({ location }) => this.#failedAtMs.has(location));
    const unverified = files.filter(
      ({ location }) => !this.#isVerified(location, failed.length === 0),
    );
    const dueSinceMs = clock.monotonicMs() - limits.retryMaxMs;
    for (const file of failed.length > 0 ? failed : unverified)
      if (!this.#isClosed && (this.#failedAtMs.get(file.location) ?? dueSinceMs) <= dueSinceMs)
        this.#queued.set(file.location, file);
    if (!this.#isDownloading && this.#queued.size > 0) this.#download().catch(onFatal);
    return unverified;
  }

  /** Ends the downloads after the current one. */
  close(): void {
    this.#isClosed = true;
    this.#queued.clear();
  }

  async #download(): Promise<void> {
    const { objects, clock } = this.#context;
    this.#isDownloading = true;
    let isIntact = true;
    for (const [location, file] of this.#queued) {
      isIntact = await objects.verifyData(file);
      (isIntact ? this.#usedAtMs : this.#failedAtMs).set(location, clock.monotonicMs());
      (isIntact ? this.#failedAtMs : this.#usedAtMs).delete(location);
      if (isIntact) this.#queued.delete(location);
      else this.#queued.clear();
    }
    this.#isDownloading = false;
    if (isIntact) this.#wake();
  }

  #isVerified(key: string, extendsResult = true): boolean {
    const { clock, limits } = this.#context;
    const nowMs = clock.monotonicMs();
    const isCurrent = (atMs = -Infinity): boolean => nowMs - atMs < limits.verifiedMs;
    if (nowMs >= this.#nextSweepAtMs) {
      this.#nextSweepAtMs = nowMs + limits.verifiedMs;
      for (const [one, atMs] of this.#usedAtMs) if (!isCurrent(atMs)) this.#usedAtMs.delete(one);
      for (const [one, atMs] of this.#failedAtMs)
        if (!isCurrent(atMs + limits.retryMaxMs)) this.#failedAtMs.delete(one);
    }
    if (!isCurrent(this.#usedAtMs.get(key))) return false;
    if (extendsResult) this.#usedAtMs.set(key, nowMs);
    return true;
  }
}
