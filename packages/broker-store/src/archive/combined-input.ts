import { atOnce, type Disk, type DiskFile } from '@raftmq/base';
import { readOrZeros } from '../commitlog/media-errors.js';
import { DataBuilder, endOffsetOf, type OpenQueue } from './data-builder.js';
import { eachRecord, fileIdOf, hasIntactPayload, type BlockHeader } from './data-format.js';
import { readDataPart, recordsOf } from './data-reader.js';
import { DescribedRecords } from './described-records.js';
import { type FileIndex } from './file-index.js';
import { FileInput } from './file-input.js';
import { IndexBuilder } from './index-builder.js';
import { ArchiveInputError } from './input-error.js';
import { COMMANDS, recordColumn } from './layout.js';
import { liveRows } from './live-commands.js';
import { LogInput } from './log-input.js';
import { firstWhere } from './paged-table.js';
import { openIfReadable, partPath, PartWriter, TEMPORARY_SUFFIX } from './part.js';
import {
  type ArchiveJob,
  type Combination,
  type PositionRange,
  type SelectRecords,
} from './ports.js';

/** An intact block of an input. */
interface FoundBlock {
  readonly file: DiskFile;
  readonly header: BlockHeader;
  /** The offset of its first message, or the position of its first command. */
  readonly first: number;
}

/** Copies each live record from any input that has it intact. It needs no index part. */
export class CombinedInput {
  readonly #disk: Disk;
  readonly #job: ArchiveJob;
  readonly #combination: Combination;
  readonly #described: DescribedRecords;
  readonly #output: DataBuilder;
  readonly #opened: DiskFile[] = [];
  readonly #logParts: PartWriter[] = [];
  readonly #blocks = new Map<OpenQueue, FoundBlock[]>();
  /** The ranges for which one input has every record. */
  readonly #whole: PositionRange[] = [];

  constructor(disk: Disk, job: ArchiveJob, output: DataBuilder) {
    this.#disk = disk;
    this.#job = job;
    this.#combination = job.combine!;
    this.#output = output;
    this.#described = new DescribedRecords(job.topics, output);
  }

  /**
   * @returns whether messages of the range are lost
   * @throws ArchiveInputError if the log is damaged, or a record is missing and that is not accepted
   */
  async copy(select: SelectRecords): Promise<boolean> {
    const { directory, files, segments } = this.#job;
    const { remains, logRanges, peerInputs = [] } = this.#combination;
    const replaced = files[0]!;
    const parts = files.map((file) => ({
      ...file,
      path: file === replaced ? remains : partPath(directory, file.name, 'data'),
    }));
    try {
      for (const part of [...parts, ...peerInputs]) {
        const isIntact = part.name !== null && (await this.#scan(part.name, part.path));
        // The output of an abandoned job can lack messages that the replaced file has.
        if (isIntact && (replaced.hasLoss || !part.hasLoss)) this.#whole.push(part);
      }
      await this.#scanLog(segments, logRanges, select);
      for (const log of peerInputs.filter(({ name }) => name === null))
        await this.#scanLog([{ path: log.path, start: log.fromPosition }], [log], select);
      for (const [queue, blocks] of this.#blocks) await this.#copyQueue(queue, blocks);
    } finally {
      for (const file of this.#opened) await file.close();
      for (const part of this.#logParts) await part.discard();
    }
    if (this.#isCovered(this.#job) || (await this.#hasListedRecords())) return replaced.hasLoss;
    if (this.#combination.acceptsLoss) return true;
    throw new ArchiveInputError(
      { name: replaced.name, part: 'data' },
      `some live records of archive file ${replaced.name} have no intact copy`,
    );
  }

  /** Makes a data part of a log, so that it is an input like the others. */
  async #scanLog(
    segments: ArchiveJob['segments'],
    ranges: readonly PositionRange[],
    select: SelectRecords,
  ): Promise<void> {
    const path = `${this.#job.directory}/${this.#job.name}.log-${this.#logParts.length}`;
    const part = new PartWriter(this.#disk, path);
    this.#logParts.push(part);
    const { limits } = this.#output;
    const builder = new DataBuilder(
      part,
      fileIdOf(this.#job.name),
      new IndexBuilder(part, limits.pageRows, atOnce),
      limits,
    );
    const log = new LogInput(builder, { ...this.#job, segments }, select);
    for (const range of ranges) await log.copy(this.#disk, range);
    await builder.finish({ ...this.#job.files[0]!, hasLoss: log.hasLoss });
    const isIntact = await this.#scan(this.#job.name, path + TEMPORARY_SUFFIX);
    if (isIntact && !log.hasLoss) this.#whole.push(...ranges);
  }

  /** @returns whether the data part is intact */
  async #scan(name: string, path: string): Promise<boolean> {
    const file = await openIfReadable(this.#disk, path);
    if (file === null) return false;
    this.#opened.push(file);
    let isIntact = true;
    const read = (at: number, sizeBytes: number): Promise<Buffer> =>
      readOrZeros(file, at, sizeBytes);
    for await (const piece of readDataPart(name, read, file.sizeBytes())) {
      if (path === this.#combination.remains) this.#described.expect(piece);
      if (piece.kind === 'damage') isIntact = false;
      if (piece.kind !== 'block') continue;
      const { stored: _, ...header } = piece;
      const topic = this.#job.topics.get(header.topic);
      if (topic?.epoch !== header.topicEpoch) continue;
      const queue = this.#output.queue(header.topic, topic, header.queueId);
      const first =
        header.queueId === COMMANDS ? (await recordsOf(piece))[0]!.position : header.fromOffset;
      if (!this.#blocks.has(queue)) this.#blocks.set(queue, []);
      this.#blocks.get(queue)!.push({ file, header, first });
    }
    return isIntact;
  }

  async #copyQueue(queue: OpenQueue, blocks: FoundBlock[]): Promise<void> {
    // The least offset of the next message, or the least position of the next command.
    let next = this.#job.topics.get(queue.topic)!.startOffsets[queue.queueId] ?? 0;
    for (const { file, header } of blocks.sort((a, b) => a.first - b.first)) {
      const stored = await file.read(header.at, header.sizeBytes);
      if (!hasIntactPayload(header, stored))
        throw new Error(`${file.path} changed while it was read`);
      let offset = header.fromOffset;
      await eachRecord({ ...header, stored }, (bytes, at, command) => {
        const key = command?.position ?? offset++;
        if (key < next) return;
        next = key + 1;
        if (command === null) this.#described.found(queue, key);
        this.#output.addRecord(
          queue,
          command === null ? key : endOffsetOf(queue),
          bytes,
          at,
          command,
        );
      });
      await this.#output.spill();
    }
  }

  #isCovered({ fromPosition, endPosition }: PositionRange): boolean {
    let position = fromPosition;
    for (const range of this.#whole.sort((a, b) => a.fromPosition - b.fromPosition))
      if (range.fromPosition <= position) position = Math.max(position, range.endPosition);
    return position >= endPosition;
  }

  /** Whether the output has the live records that the index part of the replaced file lists, or else its block headers. */
  #hasListedRecords(): Promise<boolean> {
    const input = new FileInput(this.#disk, this.#job, this.#job.files[0]!, this.#output);
    return input
      .withIndex((index) => this.#hasRecordsOf(index))
      .catch((error: unknown) => {
        if (error instanceof ArchiveInputError)
          return this.#described.areFound((range) => this.#isCovered(range));
        throw error;
      });
  }

  #hasRecordsOf(index: FileIndex): boolean {
    const copied = this.#output.index.positions();
    for (const extent of index.allExtents()) {
      const { topic: name, topicEpoch, queueId, fromOffset, firstRow, count } = extent;
      const topic = this.#job.topics.get(name);
      if (topic?.epoch !== topicEpoch) continue;
      const pending = new Set(
        queueId === COMMANDS ? atOnce(liveRows(index, extent, topic)).pendingRows : [],
      );
      for (let i = Math.max(0, (topic.startOffsets[queueId] ?? 0) - fromOffset); i < count; i++) {
        const position = index.records.cell(firstRow + i, recordColumn.POSITION);
        const isOld = queueId === COMMANDS && position < topic.commandsFromPosition;
        if (isOld && !pending.has(firstRow + i)) continue;
        if (copied[firstWhere(0, copied.length, (at) => copied[at]! >= position)] !== position)
          return false;
      }
    }
    return true;
  }
}
