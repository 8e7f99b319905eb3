/*
 * The local snapshot: a second copy of the state, outside the state store
 * (`docs/internals/adr/0077-local-snapshot.md`). With the log that follows it, it rebuilds a damaged
 * or missing store.
 *
 * Invariant: a file becomes the snapshot only after it was synced, read back and verified.
 */

import { errorText, isMqError, Listeners, MqError, type Disk, type Logger } from '@raftmq/base';
import { type StateReader } from '@raftmq/raft';
import { type PortableState, type Verifiable, type VerifiedSlice } from '../ports.js';
import { ioFailure } from '../read-failure.js';
import { decodeBlock, type StateHead } from './state-blocks.js';
import { isIntact, readBlock, readRows } from './snapshot-file.js';

const CURRENT = 'snapshot';
/** The next snapshot, while it is written. Discarded at startup. */
const NEXT = 'snapshot.next';

/** A write leaves this fraction of its own size free for the log, up to the maximum. */
const KEPT_FREE_FRACTION = 1 / 4;
const KEPT_FREE_MAX_BYTES = 64 * 1024 ** 2;
/** One large sync at the end would delay the syncs of the log. */
const SYNC_EVERY_BYTES = 8 * 1024 ** 2;

export interface SnapshotPlace {
  readonly disk: Disk;
  /** `<data>/install`. */
  readonly directory: string;
  readonly logger: Logger;
}

/** The file `install/snapshot`. One write runs at a time; reads may overlap it. */
export class LocalSnapshot implements Verifiable {
  readonly #place: SnapshotPlace;
  readonly #path: string;
  #current: { readonly head: StateHead; readonly sizeBytes: number } | null = null;
  /** The size of the last snapshot that did not fit on the disk; 0 after one that did. */
  #refusedBytes = 0;
  /** Orders the changes of the file, so that a late discard cannot remove its successor. */
  #changing: Promise<unknown> = Promise.resolve();
  /** Called when the file is found damaged or missing. */
  readonly onLost = new Listeners();

  private constructor(place: SnapshotPlace) {
    this.#place = place;
    this.#path = `${place.directory}/${CURRENT}`;
  }

  /** Reads only the head of the file. The directory must exist. */
  static async open(place: SnapshotPlace): Promise<LocalSnapshot> {
    const snapshot = new LocalSnapshot(place);
    await snapshot.#unlink(`${place.directory}/${NEXT}`);
    if (await place.disk.exists(snapshot.#path)) await snapshot.#unlessDamaged(snapshot.#load());
    return snapshot;
  }

  /** The last log entry that the snapshot reflects; 0 if there is none. */
  get index(): number {
    return this.#current?.head.appliedIndex ?? 0;
  }

  get sizeBytes(): number {
    return this.#current?.sizeBytes ?? 0;
  }

  /** Whether a log that starts at `firstIndex` has every entry after the snapshot. */
  reaches(firstIndex: number): boolean {
    return this.index + 1 >= firstIndex;
  }

  /**
   * Replaces the snapshot with the blocks of `reader`, one block at a time. After a failure, the
   * previous snapshot stays.
   * @param beforeRename runs when the new file is verified
   * @throws MqError DISK_FULL with the space that is needed; errors of the disk and the reader
   */
  async write(reader: Pick<StateReader, 'next'>, beforeRename: () => Promise<void>): Promise<void> {
    const { disk, directory } = this.#place;
    const path = `${directory}/${NEXT}`;
    try {
      await disk.makeDirectory(directory);
      await this.#copy(reader, path);
      if (!(await isIntact(disk, path)))
        throw new MqError('DISK_FAILED', `${path} does not contain what was written to it`);
      await beforeRename();
      // The rename would hide that the previous file was removed.
      await this.checkPresence();
      await this.adopt(path);
    } catch (error) {
      await this.#unlink(path);
      throw error;
    }
  }

  /** Makes a synced and verified file of the same directory the snapshot. */
  adopt(path: string): Promise<void> {
    const { disk, directory } = this.#place;
    return this.#inTurn(async () => {
      await disk.rename(path, this.#path);
      await disk.syncDirectory(directory);
      await this.#load();
    });
  }

  /**
   * Replaces a saved state that is missing, or older than the snapshot.
   * @returns false if that is not needed, or if the snapshot is damaged
   */
  async restore(state: PortableState): Promise<boolean> {
    const savedIndex = await state.savedIndex();
    if (savedIndex >= this.index || !(await this.verifyAll())) return false;
    const { appliedIndex, at } = this.#current!.head;
    await state.replace(appliedIndex, at, readRows(this.#place.disk, this.#path));
    this.#place.logger.warn({ savedIndex, appliedIndex }, 'state restored from the local snapshot');
    return true;
  }

  /** Reads the whole file. @returns whether there is an intact snapshot */
  async verifyAll(): Promise<boolean> {
    for (let cursor: string | null = ''; cursor !== null;)
      cursor = (await this.verify(cursor, SYNC_EVERY_BYTES)).next;
    return this.#current !== null;
  }

  /** Forgets a snapshot whose file was removed. */
  async checkPresence(): Promise<void> {
    if (this.#current !== null && !(await this.#place.disk.exists(this.#path)))
      await this.verify('', 0);
  }

  /** Deletes a damaged file. A snapshot that is newer than the cursor was verified by its write. */
  verify(cursor: string, bytesMax: number): Promise<VerifiedSlice> {
    return this.#inTurn(async () => {
      const [index = this.index, from = 0] = cursor === '' ? [] : cursor.split(':').map(Number);
      if (index === 0 || index !== this.index) return { next: null, sizeBytes: 0, damaged: 0 };
      const slice = await this.#unlessDamaged(this.#verifyFrom(from, bytesMax));
      return slice ?? { next: null, sizeBytes: 0, damaged: 1 };
    });
  }

  async #verifyFrom(from: number, bytesMax: number): Promise<VerifiedSlice> {
    const file = await this.#place.disk.open(this.#path, { create: false });
    try {
      for (let at = from; ;) {
        const bytes = await readBlock(file, at);
        const isEnd = decodeBlock(bytes).kind === 'end';
        at += bytes.length;
        if (isEnd || at - from >= bytesMax)
          return { next: isEnd ? null : `${this.index}:${at}`, sizeBytes: at - from, damaged: 0 };
      }
    } finally {
      await file.close();
    }
  }

  async #load(): Promise<void> {
    const file = await this.#place.disk.open(this.#path, { create: false });
    try {
      const block = decodeBlock(await readBlock(file, 0));
      if (block.kind !== 'head') throw new MqError('BAD_REQUEST', 'the snapshot has no head');
      this.#current = { head: block.head, sizeBytes: file.sizeBytes() };
    } finally {
      await file.close();
    }
  }

  /** @returns null if `read` shows that the file is damaged or missing */
  async #unlessDamaged<T>(read: Promise<T>): Promise<T | null> {
    try {
      return await read;
    } catch (error) {
      const isDamage = isMqError(error)
        ? error.code === 'BAD_REQUEST'
        : ioFailure('state', this.#path, error).isDamage;
      if (!isDamage) throw error;
      this.#current = null;
      const fields = { file: this.#path, reason: errorText(error) };
      this.#place.logger.error(fields, 'local snapshot is damaged or missing');
      await this.#unlink(this.#path);
      this.onLost.emit();
      return null;
    }
  }

  /** Without enough space it only measures the snapshot, so that a retry does not fill the disk. */
  async #copy(reader: Pick<StateReader, 'next'>, path: string): Promise<void> {
    const { disk, directory } = this.#place;
    const freeBytes = async (): Promise<number> => (await disk.usage(directory)).freeBytes;
    const file = await disk.open(path, { create: true });
    try {
      let fits = (await freeBytes()) >= this.#refusedBytes + keptFreeBytes(this.#refusedBytes);
      let sizeBytes = 0;
      let syncedBytes = 0;
      for (let block = await reader.next(); block !== null; block = await reader.next()) {
        const at = sizeBytes;
        sizeBytes += block.length;
        if (!fits) continue;
        fits = (await freeBytes()) >= block.length + keptFreeBytes(sizeBytes);
        await (fits ? file.write([block], at) : file.truncate(0));
        if (sizeBytes - syncedBytes < SYNC_EVERY_BYTES) continue;
        await file.sync();
        syncedBytes = sizeBytes;
      }
      this.#refusedBytes = fits ? 0 : sizeBytes;
      if (fits) return await file.sync();
      const neededBytes = sizeBytes + keptFreeBytes(sizeBytes);
      throw new MqError(
        'DISK_FULL',
        `the snapshot needs ${neededBytes} bytes in ${directory}, and ${await freeBytes()} are free`,
      );
    } finally {
      await file.close();
    }
  }

  #inTurn<T>(work: () => Promise<T>): Promise<T> {
    const result = this.#changing.then(work);
    this.#changing = result.catch(() => undefined);
    return result;
  }

  async #unlink(path: string): Promise<void> {
    if (await this.#place.disk.exists(path)) await this.#place.disk.unlink(path);
  }
}

function keptFreeBytes(sizeBytes: number): number {
  return Math.min(KEPT_FREE_MAX_BYTES, Math.ceil(sizeBytes * KEPT_FREE_FRACTION));
}
