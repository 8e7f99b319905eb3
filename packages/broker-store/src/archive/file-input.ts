import { errorText, type Disk, type DiskFile } from '@raftmq/base';
import { STRIPE_SIZE_BYTES } from '../messageindex/term-collector.js';
import { decodeBlock } from './block-codec.js';
import { CacheBudget } from './cache.js';
import { endOffsetOf, type DataBuilder, type OpenQueue } from './data-builder.js';
import { FileIndex } from './file-index.js';
import { ArchiveInputError } from './input-error.js';
import { COMMANDS, recordColumn, type Block, type Extent } from './layout.js';
import { firstWhere } from './paged-table.js';
import { isDamage, isSamePart, partPath, readSection, type PartReader } from './part.js';
import {
  type ArchiveFileInfo,
  type ArchiveJob,
  type ArchivePart,
  type LiveTopic,
} from './ports.js';

const PAGE_CACHE_BYTES = 4 * 1024 * 1024;

/** Copies the live records of an archive file, and their terms, into a new file. */
export class FileInput {
  readonly #disk: Disk;
  readonly #job: ArchiveJob;
  readonly #file: ArchiveFileInfo;
  readonly #output: DataBuilder;
  readonly #opened = new Map<ArchivePart, DiskFile>();
  readonly #data: PartReader;
  /** The positions that the terms of the copied records have. */
  readonly #positions: number[] = [];
  #hasLoss: boolean;

  constructor(disk: Disk, job: ArchiveJob, file: ArchiveFileInfo, output: DataBuilder) {
    this.#disk = disk;
    this.#job = job;
    this.#file = file;
    this.#output = output;
    this.#data = this.#reader('data');
    this.#hasLoss = file.hasLoss;
  }

  /**
   * @returns whether messages of the range are lost
   * @throws ArchiveInputError, unless the job salvages
   */
  async copy(): Promise<boolean> {
    try {
      await this.#salvaging(async () => {
        const part = this.#reader('index');
        const index = new FileIndex(part, this.#file.name, new CacheBudget(PAGE_CACHE_BYTES));
        if (!isSamePart(index.info.index, this.#file.index))
          throw part.damaged('its checksum differs from the catalog');
        for (let row = 0; row < index.extents.rows; row++)
          await this.#salvaging(() => this.#copyExtent(index, index.extent(row)));
        if (this.#positions.length > 0) await this.#copyTerms(index);
      });
      return this.#hasLoss;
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

  async #salvaging(copy: () => Promise<void> | void): Promise<void> {
    try {
      await copy();
    } catch (error) {
      if (!this.#job.salvage || !(error instanceof ArchiveInputError)) throw error;
      this.#hasLoss = true;
    }
  }

  async #copyExtent(index: FileIndex, extent: Extent): Promise<void> {
    const { queueId, firstRow, fromOffset } = extent;
    const topic = this.#job.topics.get(extent.topic);
    if (topic?.epoch !== extent.topicEpoch) return;
    const queue = this.#output.queue(extent.topic, topic.epoch, queueId);
    const liveRow =
      queueId === COMMANDS
        ? firstLiveCommand(index, extent, topic)
        : firstRow -
          fromOffset +
          Math.max(fromOffset, topic.startOffsets[queueId] ?? 0, endOffsetOf(queue));
    const lastRow = firstRow + extent.count - 1;
    if (liveRow > lastRow) return;
    for (let i = index.blockOf(liveRow), last = index.blockOf(lastRow); i <= last; i++) {
      await this.#salvaging(() => this.#copyBlock(index, extent, index.block(i), queue, liveRow));
      await this.#output.spill();
    }
  }

  async #copyBlock(
    index: FileIndex,
    extent: Extent,
    block: Block,
    queue: OpenQueue,
    liveRow: number,
  ): Promise<void> {
    const output = this.#output;
    const dead = Math.max(0, liveRow - block.firstRow);
    // All reads come first, so that damage leaves no part of a block in the output.
    const column = (id: number): number[] =>
      Array.from({ length: block.count }, (_, i) => index.records.cell(block.firstRow + i, id));
    const positions = column(recordColumn.POSITION);
    const sizesBytes = column(recordColumn.SIZE);
    const tagHashes = column(recordColumn.TAG_HASH);
    const timesMs = column(recordColumn.TIME);
    const stored = readSection(this.#data, block);
    const isKept = dead === 0 && !this.#shouldJoin(extent, block);
    const records = isKept ? null : await decodeBlock(stored, block.recordBytes);

    const isCommand = extent.queueId === COMMANDS;
    const offset = extent.fromOffset + block.firstRow + dead - extent.firstRow;
    const target = output.extentAt(queue, isCommand ? endOffsetOf(queue) : offset);
    if (records === null) output.addBlock(queue, stored, block.count, block.recordBytes);
    for (let i = 0, at = 0; i < block.count; at += sizesBytes[i++]!) {
      if (i < dead) continue;
      output.index.addRecord(target, positions[i]!, sizesBytes[i]!, tagHashes[i]!, timesMs[i]!);
      if (records !== null) output.addRecord(queue, records, at, sizesBytes[i]!);
      this.#positions.push(positions[i]! - (isCommand ? tagHashes[i]! : 0));
    }
  }

  /** Whether a block is small, and its queue can have other blocks in the new file. */
  #shouldJoin(extent: Extent, block: Block): boolean {
    const { files, segments } = this.#job;
    const hasNeighbors = block.count < extent.count || files.length + segments.length > 1;
    return hasNeighbors && block.recordBytes < this.#output.limits.blockBytes / 4;
  }

  async #copyTerms({ terms, records }: FileIndex): Promise<void> {
    const keepsAll = this.#positions.length === records.rows;
    const live = new Float64Array(keepsAll ? [] : this.#positions).sort();
    for (let from = 0; from < terms.rows; from += terms.pageRows) {
      await this.#salvaging(() => {
        for (let row = from; row < Math.min(terms.rows, from + terms.pageRows); row++) {
          const position = terms.cell(row, 1);
          if (
            keepsAll ||
            live[firstWhere(0, live.length, (i) => live[i]! >= position)] === position
          )
            this.#output.index.addTerm(terms.cell(row, 0), position);
        }
      });
    }
  }
}

/** Only the first command of a stripe in a file has a term, so the commands of a stripe stay together. */
function firstLiveCommand(index: FileIndex, extent: Extent, topic: LiveTopic): number {
  const { commandsFromPosition } = topic;
  const endRow = extent.firstRow + extent.count;
  if (index.records.cell(endRow - 1, recordColumn.POSITION) < commandsFromPosition) return endRow;
  const firstLive = firstWhere(
    extent.firstRow,
    endRow,
    (row) => index.records.cell(row, recordColumn.POSITION) >= commandsFromPosition,
  );
  const stripeStart =
    Math.floor(index.entryPosition(firstLive) / STRIPE_SIZE_BYTES) * STRIPE_SIZE_BYTES;
  return firstWhere(extent.firstRow, endRow, (row) => index.entryPosition(row) >= stripeStart);
}
