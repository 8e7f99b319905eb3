import { Cached, errorText, type Disk, type Logger } from '@raftmq/base';
import { type CacheBudget } from './cache.js';
import { DATA_HEADER_BYTES, fileIdOf, parseDataHeader, type DataHeader } from './data-format.js';
import { FileIndex } from './file-index.js';
import { isUnavailable, LocalPart, unavailable } from './local-part.js';
import { type OpenFiles } from './open-files.js';
import { isMissing, isSamePart, partPath, PartWriter, TEMPORARY_SUFFIX } from './part.js';
import { type ArchiveFileInfo, type ArchivePart } from './ports.js';
import { type FilterBudget } from './queue-filter.js';
import { FILE_NAME } from './file-info.js';

/** An empty file with this suffix keeps a part marked as damaged across restarts. */
const DAMAGED_SUFFIX = '.damaged';
/** An empty file with this suffix keeps the data object of a file suspected across restarts. */
const SUSPECT_SUFFIX = '.suspect';
const PART_NAME = /^([A-Za-z0-9-]+)\.(data|index)$/;

/** A file with at least one local part. */
export interface LocalFile {
  readonly name: string;
  data: LocalPart | null;
  index: LocalPart | null;
  /** null if the index part is missing, or its footer cannot be read. */
  tables: FileIndex | null;
  /** What the data part says about a file that had no usable index part at startup. */
  header?: DataHeader | undefined;
}

export function isHeld(part: LocalPart | null | undefined): boolean {
  return part?.isDamaged === false;
}

interface LocalFilesOptions {
  readonly disk: Disk;
  readonly directory: string;
  readonly logger: Logger;
}

/** The contents of the archive directory. It knows nothing of the catalog. */
export class LocalFiles {
  readonly files = new Map<string, LocalFile>();
  /** See `SuspectMarks`. */
  readonly suspects = new Set<string>();
  readonly handles: OpenFiles;
  readonly filters: FilterBudget;
  /** Increases when a part is added, removed, damaged or repaired. */
  version = 0;
  damagedTotal = 0;
  readonly #options: LocalFilesOptions;
  readonly #pages: CacheBudget;
  readonly #receiving = new Set<string>();
  readonly #sizes = new Cached<Record<`${ArchivePart}Bytes`, number>>();
  readonly #names = new Cached<readonly string[]>();
  #lastChange: Promise<unknown> = Promise.resolve();
  #isClosed = false;
  /** Whether the sync of the directory failed at startup. */
  #isUnsynced = false;
  /** Until the directory is listed, a change could overwrite or delete a part that is not known. */
  #isListed = false;

  constructor(
    options: LocalFilesOptions,
    handles: OpenFiles,
    pages: CacheBudget,
    filters: FilterBudget,
  ) {
    this.filters = filters;
    this.#options = options;
    this.handles = handles;
    this.#pages = pages;
  }

  get sizes(): Readonly<Record<`${ArchivePart}Bytes`, number>> {
    return this.#sizes.get([this.version], () => {
      const sizes = { dataBytes: 0, indexBytes: 0 };
      for (const { data, index } of this.files.values()) {
        sizes.dataBytes += data?.sizeBytes ?? 0;
        sizes.indexBytes += index?.sizeBytes ?? 0;
      }
      return sizes;
    });
  }

  /** The names of the files, sorted. */
  get names(): readonly string[] {
    return this.#names.get([this.version], () => [...this.files.keys()].sort());
  }

  /** A change that loading causes, such as the record of damage, waits until it has ended. */
  load(): Promise<void> {
    const loading = this.#load();
    this.#lastChange = loading.catch(() => {});
    return loading;
  }

  async #load(): Promise<void> {
    const { disk, directory, logger } = this.#options;
    let entries: string[];
    try {
      entries = await disk.list(directory);
    } catch (error) {
      logger.error(
        { directory, error: errorText(error) },
        'archive directory cannot be listed; its files count as missing. Check the disk and the permissions, then restart the broker',
      );
      return;
    }
    await this.#loadEntries(new Set(entries));
  }

  async #listAgain(): Promise<void> {
    const { disk, directory } = this.#options;
    if (!this.#isListed) await this.#loadEntries(new Set(await disk.list(directory)));
  }

  async #loadEntries(entries: ReadonlySet<string>): Promise<void> {
    const { disk, directory, logger } = this.#options;
    try {
      // The previous process may have ended between a rename and this sync.
      if (entries.size > 0) await disk.syncDirectory(directory);
    } catch (error) {
      this.#isUnsynced = true;
      logger.error(
        { directory, error: errorText(error) },
        'archive directory cannot be synced; its files count as damaged until they are fetched or scrubbed',
      );
    }
    for (const entry of entries) {
      const [, name, part] = PART_NAME.exec(entry) ?? [];
      const suspect = entry.endsWith(SUSPECT_SUFFIX)
        ? entry.slice(0, -SUSPECT_SUFFIX.length)
        : undefined;
      const isLeftover =
        (suspect !== undefined && !entries.has(`${suspect}.index`)) ||
        entry.endsWith(TEMPORARY_SUFFIX) ||
        (entry.endsWith(DAMAGED_SUFFIX) && !entries.has(entry.slice(0, -DAMAGED_SUFFIX.length)));
      if (isLeftover) await disk.unlink(`${directory}/${entry}`).catch(() => {});
      else if (suspect !== undefined) this.suspects.add(suspect);
      if (name === undefined) continue;
      const local = new LocalPart(this, `${directory}/${entry}`);
      local.isDamaged = local.hasChanged = this.#isUnsynced || entries.has(entry + DAMAGED_SUFFIX);
      await this.#register(name, part as ArchivePart, local);
    }
    for (const file of this.files.values()) await this.#readHeader(file);
    this.#isListed = true;
  }

  /** Without an index part, only the header of the data part tells the range of a file. */
  async #readHeader(file: LocalFile): Promise<void> {
    if (file.tables !== null || file.data === null) return;
    const bytes = await file.data.read(0, DATA_HEADER_BYTES).catch(() => null);
    const header = bytes && parseDataHeader(bytes);
    if (header?.fileId === fileIdOf(file.name)) file.header = header;
  }

  add({ name }: ArchiveFileInfo): Promise<void> {
    return this.#change(async () => {
      await this.#adopt(name, 'index');
      await this.#adopt(name, 'data');
    });
  }

  receive(file: ArchiveFileInfo, part: ArchivePart, chunks: AsyncIterable<Buffer>): Promise<void> {
    return this.store(file, part, async (writer) => {
      for await (const chunk of chunks) {
        this.#requireOpen();
        writer.append(chunk);
        if (writer.sizeBytes > file[part].sizeBytes) break;
        await writer.flush();
      }
    });
  }

  /** Keeps what `write` writes, in place of a damaged part, if it has the checksum of the catalog. */
  async store(
    file: ArchiveFileInfo,
    part: ArchivePart,
    write: (writer: PartWriter) => Promise<void>,
  ): Promise<void> {
    const { disk, directory } = this.#options;
    const path = partPath(directory, file.name, part);
    if (!FILE_NAME.test(file.name)) throw unavailable(`${path} has an invalid name`);
    if (!this.#isListed) await this.#change(() => Promise.resolve());
    if (this.#receiving.has(path)) throw unavailable(`${path} is already being received`);
    this.#receiving.add(path);
    const writer = new PartWriter(disk, path);
    try {
      await disk.makeDirectory(directory);
      await write(writer);
      if (!isSamePart(writer, file[part]))
        throw unavailable(`the received copy of ${path} has a wrong size or checksum`);
      await writer.finish();
      // A job may read the damaged part for minutes. Other changes must not wait for it.
      await this.handles.afterReaders(path);
      await this.#change(async () => {
        await this.handles.replace(path, () => writer.rename());
        try {
          await this.#unlink(path + DAMAGED_SUFFIX);
          await disk.syncDirectory(directory);
          await this.#adopt(file.name, part);
          await this.#readHeader(this.files.get(file.name)!);
        } catch (error) {
          // Its bytes are verified, so it is a source for the next attempt.
          if (!this.files.get(file.name)?.[part])
            this.#set(file.name, part, this.#unproven(path), null);
          throw error;
        }
      });
    } catch (error) {
      await writer.discard();
      throw error;
    } finally {
      this.#receiving.delete(path);
    }
  }

  /**
   * Also deletes the output of a job that was never added. A part that cannot be deleted is
   * registered, so that the caller finds it again.
   */
  remove(name: string, parts: readonly ArchivePart[]): Promise<void> {
    return this.#change(async () => {
      for (const part of parts) {
        const path = partPath(this.#options.directory, name, part);
        const { [part]: local = null, tables = null } = this.files.get(name) ?? {};
        this.#set(name, part, null, null);
        try {
          await this.#unlink(path);
        } catch (error) {
          this.#set(name, part, local ?? this.#unproven(path), tables);
          throw error;
        }
        if (local?.isDamaged === true) await this.#unlink(path + DAMAGED_SUFFIX);
      }
      if (!this.files.has(name)) this.markSuspect(name, false);
    });
  }

  syncDirectory(): Promise<void> {
    const { disk, directory } = this.#options;
    return this.#change(async () => {
      if (await disk.exists(directory)) await disk.syncDirectory(directory);
    });
  }

  damageFound(part: LocalPart, problem: string): void {
    const { logger } = this.#options;
    this.version++;
    this.damagedTotal++;
    logger.error({ path: part.path, problem }, 'archive file is damaged');
    const path = part.path + DAMAGED_SUFFIX;
    this.#change(async () => {
      if (!part.isRemoved) await this.#createMark(path);
    }).catch((error: unknown) => this.#markFailed(path, error));
  }

  /** See `SuspectMarks`. */
  markSuspect(name: string, isSuspect: boolean): void {
    if (this.suspects.has(name) === isSuspect || (isSuspect && !this.files.get(name)?.index))
      return;
    if (isSuspect) this.suspects.add(name);
    else this.suspects.delete(name);
    const path = `${this.#options.directory}/${name}${SUSPECT_SUFFIX}`;
    this.#change(() => (isSuspect ? this.#createMark(path) : this.#unlink(path))).catch(
      (error: unknown) => {
        // A mark that is left over only causes one more verification after a restart.
        if (isSuspect) this.suspects.delete(name);
        this.#markFailed(path, error);
      },
    );
  }

  #markFailed(path: string, error: unknown): void {
    if (this.#isClosed && isUnavailable(error)) return;
    this.#options.logger.error(
      { path, error: errorText(error) },
      'a record of archive damage cannot be changed on disk; check the disk, and run "raftmq raft scrub" after the next restart',
    );
  }

  async #createMark(path: string): Promise<void> {
    const { disk, directory } = this.#options;
    await (await disk.open(path, { create: true })).close();
    await disk.syncDirectory(directory);
  }

  /** Holds a damaged part again after all its bytes were verified, as after a transient I/O error. */
  clearDamage(name: string, part: ArchivePart, local: LocalPart): Promise<void> {
    return this.#change(async () => {
      if (local.isRemoved) return;
      // The failure may have been that of the sync after its rename.
      await this.#options.disk.syncDirectory(this.#options.directory);
      await this.#unlink(local.path + DAMAGED_SUFFIX);
      await this.#adopt(name, part);
      this.#options.logger.info({ path: local.path }, 'archive file is intact again');
    });
  }

  async close(): Promise<void> {
    this.#isClosed = true;
    await this.#lastChange;
    await this.handles.close();
  }

  /** Runs the changes of the directory sequentially, and only after it was listed. */
  async #change(change: () => Promise<void>): Promise<void> {
    this.#requireOpen();
    const ready = this.#isListed
      ? this.#lastChange
      : this.#lastChange.then(() => this.#listAgain());
    const result = ready.then(change);
    this.#lastChange = result.catch(() => {});
    return result;
  }

  #requireOpen(): void {
    if (this.#isClosed) throw unavailable('the archive is closed');
  }

  /** A part that may be incomplete or not durable. It is not held until it is verified or replaced. */
  #unproven(path: string): LocalPart {
    return Object.assign(new LocalPart(this, path), { isDamaged: true });
  }

  /** Registers a part that is durable under its final name. */
  async #adopt(name: string, part: ArchivePart): Promise<void> {
    const local = new LocalPart(this, partPath(this.#options.directory, name, part));
    local.hasChanged = true;
    await this.#register(name, part, local);
    if (local.isDamaged) throw unavailable(`the new archive file ${local.path} cannot be read`);
  }

  async #register(name: string, part: ArchivePart, local: LocalPart): Promise<void> {
    let tables: FileIndex | null = null;
    try {
      await local.reopen();
      if (part === 'index') tables = new FileIndex(local, name, this.#pages);
    } catch (error) {
      if (!isUnavailable(error) || !local.isDamaged) throw error;
    }
    const file = this.#set(name, part, local, tables);
    if (file.tables !== null) checkSize(file.data, file.tables.info.data.sizeBytes);
  }

  #set(
    name: string,
    part: ArchivePart,
    local: LocalPart | null,
    tables: FileIndex | null,
  ): LocalFile {
    const file = this.files.get(name) ?? { name, data: null, index: null, tables: null };
    const old = file[part];
    if (old !== null) {
      old.isRemoved = true;
      this.handles.release(old.path);
    }
    if (local !== null) local.isRemoved = false;
    file[part] = local;
    if (part === 'index') {
      file.tables?.clearCache();
      if (file.tables !== null) this.filters.delete(file.tables.filter);
      if (tables !== null) this.filters.add(tables.filter);
      file.tables = tables;
    }
    if (file.data === null && file.index === null) this.files.delete(name);
    else this.files.set(name, file);
    this.version++;
    return file;
  }

  async #unlink(path: string): Promise<void> {
    await this.#options.disk.unlink(path).catch((error: unknown) => {
      if (!isMissing(error)) throw error;
    });
  }
}

/** Marks a part with another size as damaged. */
export function checkSize(part: LocalPart | null, sizeBytes: number): void {
  if (part !== null && !part.isDamaged && part.sizeBytes !== sizeBytes)
    part.damaged(`it has ${part.sizeBytes} bytes instead of ${sizeBytes}`);
}
