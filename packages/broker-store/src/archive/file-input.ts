import { atOnce, errorText, type Disk, type DiskFile } from '@raftmq/base';
import { CacheBudget } from './cache.js';
import { endOffsetOf, type DataBuilder, type OpenQueue } from './data-builder.js';
import { eachRecord, parseBlockHeader } from './data-format.js';
import { FileIndex } from './file-index.js';
import { ArchiveInputError } from './input-error.js';
import { COMMANDS, type Block, type Extent } from './layout.js';
import { liveRows } from './live-commands.js';
import { isDamage, isSamePart, partPath, readSection, type PartReader } from './part.js';
import { type ArchiveFileInfo, type ArchiveJob, type ArchivePart } from './ports.js';

const PAGE_CACHE_BYTES = 4 * 1024 * 1024;

/** Copies the live records of an archive file into a new file. */
export class FileInput {
  readonly #disk: Disk;
  readonly #job: ArchiveJob;
  readonly #file: ArchiveFileInfo;
  readonly #output: DataBuilder;
  readonly #opened = new Map<ArchivePart, DiskFile>();
  readonly #data: PartReader;

  constructor(disk: Disk, job: ArchiveJob, file: ArchiveFileInfo, output: DataBuilder) {
    this.#disk = disk;
    this.#job = job;
    this.#file = file;
    this.#output = output;
    this.#data = this.#reader('data');
  }

  /** @throws ArchiveInputError */
  copy(): Promise<void> {
    return this.withIndex(async (index) => {
      for (const extent of index.allExtents()) await this.#copyExtent(index, extent);
    });
  }

  /** @throws ArchiveInputError */
  async withIndex<T>(use: (index: FileIndex) => Promise<T> | T): Promise<T> {
    try {
      const part = this.#reader('index');
      const index = new FileIndex(part, this.#file.name, new CacheBudget(PAGE_CACHE_BYTES));
      if (!isSamePart(index.info.index, this.#file.index))
        throw part.damaged('its checksum differs from the catalog');
      return await use(index);
    } finally {
      for (const file of this.#opened.values()) await file.close();
    }
  }

  /** Opens the part at its first read. */
  #reader(part: ArchivePart): PartReader {
    const { name } = this.#file;
    const path = partPath(this.#job.directory, name, part);
    const damaged = (problem: string): Error =>
      new ArchiveInputError({ name, part }, `${path}: ${problem}`);
    const readSync = (at: number, sizeBytes: number): Buffer => {
      try {
        if (!this.#opened.has(part)) this.#opened.set(part, this.#disk.openSync(path));
        return this.#opened.get(part)!.readSync(at, sizeBytes);
      } catch (error) {
        throw isDamage(error) ? damaged(errorText(error)) : error;
      }
    };
    return { sizeBytes: this.#file[part].sizeBytes, readSync, damaged };
  }

  async #copyExtent(index: FileIndex, extent: Extent): Promise<void> {
    const { queueId, firstRow, fromOffset } = extent;
    const topic = this.#job.topics.get(extent.topic);
    if (topic?.epoch !== extent.topicEpoch) return;
    const queue = this.#output.queue(extent.topic, topic, queueId);
    const { firstRow: liveRow, pendingRows } =
      queueId === COMMANDS
        ? atOnce(liveRows(index, extent, topic))
        : {
            firstRow:
              firstRow -
              fromOffset +
              Math.max(fromOffset, topic.startOffsets[queueId] ?? 0, endOffsetOf(queue)),
            pendingRows: [],
          };
    const pending = new Set(pendingRows);
    const isLive = (row: number): boolean => row >= liveRow || pending.has(row);
    const blocks = new Set(pendingRows.map((row) => index.blockOf(row)));
    const lastRow = firstRow + extent.count - 1;
    if (liveRow <= lastRow)
      for (let i = index.blockOf(liveRow), last = index.blockOf(lastRow); i <= last; i++)
        blocks.add(i);
    for (const i of blocks) {
      await this.#copyBlock(extent, index.block(i), queue, isLive);
      await this.#output.spill();
    }
  }

  async #copyBlock(
    extent: Extent,
    row: Block,
    queue: OpenQueue,
    isLive: (row: number) => boolean,
  ): Promise<void> {
    const stored = readSection(this.#data, row);
    const block = { ...parseBlockHeader(stored, row.at)!, stored };
    const live = Array.from({ length: row.count }, (_, i) => isLive(row.firstRow + i));
    let offset =
      extent.queueId === COMMANDS ? endOffsetOf(queue) : block.fromOffset + live.indexOf(true);
    if (!live.includes(false) && !this.#shouldJoin(extent, row))
      return this.#output.addBlock(queue, offset, block);
    let i = 0;
    await eachRecord(block, (bytes, at, command) => {
      if (live[i++]!) this.#output.addRecord(queue, offset++, bytes, at, command);
    });
  }

  /** Whether a block is small, and its queue can have other blocks in the new file. */
  #shouldJoin(extent: Extent, block: Block): boolean {
    const { files, segments } = this.#job;
    const hasNeighbors = block.count < extent.count || files.length + segments.length > 1;
    return hasNeighbors && block.recordBytes < this.#output.limits.blockBytes / 4;
  }
}
