import { posix } from 'node:path';
import { MqError, Slicer, type Disk, type SchedulingClock } from '@raftmq/base';
import { readOrZeros } from '../commitlog/media-errors.js';
import { SEGMENT_HEAD_SIZE_BYTES } from '../commitlog/segment-head.js';
import { supersededDirectories } from '../superseded.js';
import { encodeDataHeader, fileIdOf, type DataBlock } from './data-format.js';
import { combineCopies, type DataDamage, type ReadCopy } from './data-reader.js';
import { type LocalFiles } from './local-files.js';
import { lostRecords, type LostRecords } from './lost-records.js';
import { openIfReadable, partPath, PARTS, PartWriter, TEMPORARY_SUFFIX } from './part.js';
import { type ArchiveFileInfo, type ArchivePart, type PeerInput } from './ports.js';
import { writeIndexOf } from './rebuild-index.js';
import { FILE_NAME } from './file-info.js';

/** An input at another replica, with the size that the replica has listed for it. */
export interface PeerSource extends PeerInput {
  readonly sizeBytes: number;
  readonly read: ReadCopy;
}

const PEER_READ_BYTES = 512 * 1024;

interface PartRepairOptions {
  readonly disk: Disk;
  readonly directory: string;
  readonly clock: SchedulingClock;
}

/** No copy of a data part has the block at this offset intact. */
export class MissingBlock extends MqError {
  readonly at: number;

  constructor(at: number) {
    super('ARCHIVE_UNAVAILABLE', `no intact copy of the block at offset ${at}`);
    this.at = at;
  }
}

/** Makes the parts of a file from copies of its data part, each of which may be damaged or short. */
export class PartRepair {
  readonly #options: PartRepairOptions;
  readonly #local: LocalFiles;
  readonly #pageRows: number;
  #remainsCount = 0;

  constructor(options: PartRepairOptions, local: LocalFiles, pageRows: number) {
    this.#options = options;
    this.#local = local;
    this.#pageRows = pageRows;
  }

  /**
   * The copies of a part in the data directory, whether intact or not: the one in the archive, and those
   * that were set aside. They return zeros for the pages that the disk cannot read.
   */
  async localCopies(name: string, part: ArchivePart): Promise<ReadCopy[]> {
    const { disk, directory } = this.#options;
    if (!FILE_NAME.test(name)) return [];
    const superseded = await supersededDirectories(disk, posix.dirname(directory));
    const copies: ReadCopy[] = [];
    const setAside = `${directory}.damaged`;
    // The name of an object that an operator has put there has a suffix.
    const isCopy = new RegExp(`^${name}(-\\w{16})?\\.${part}$`);
    const names = (await disk.exists(setAside)) ? await disk.list(setAside) : [];
    for (const path of [
      partPath(directory, name, part),
      ...names.filter((one) => isCopy.test(one)).map((one) => `${setAside}/${one}`),
      ...superseded.map((kept) => partPath(`${kept}/archive`, name, part)),
    ])
      if (await disk.exists(path))
        copies.push((at, sizeBytes) =>
          this.#local.handles.whileReading([path], () => readCopy(disk, path, at, sizeBytes)),
        );
    return copies;
  }

  /** Runs a job, which opens its input files itself. Their repair waits until it has ended. */
  postponeDuring<T>(inputs: readonly ArchiveFileInfo[], job: () => Promise<T>): Promise<T> {
    const { directory } = this.#options;
    const paths = inputs.flatMap(({ name }) =>
      PARTS.map((part) => partPath(directory, name, part)),
    );
    return this.#local.handles.whileReading(paths, job);
  }

  /**
   * Assembles the data part from the first intact copy of each block, or rebuilds the index part from
   * those blocks. Like `ArchiveFiles.receive`, it stores only a part with the checksum of the catalog.
   * @throws MissingBlock; the errors of the copies and of the disk
   */
  assemble(file: ArchiveFileInfo, part: ArchivePart, copies: readonly ReadCopy[]): Promise<void> {
    const options = { pageRows: this.#pageRows, slicer: new Slicer(this.#options.clock) };
    return this.#local.store(file, part, async (writer) => {
      if (part === 'index')
        return writeIndexOf(file, this.#allBlocks(file, copies), writer, options);
      writer.append(headerOf(file));
      for await (const { stored } of this.#allBlocks(file, copies)) {
        writer.append(stored);
        if (writer.isFull) await writer.flush();
      }
    });
  }

  /**
   * The ranges of a data part that no copy has intact.
   * @param within an earlier result, to read only those ranges
   */
  async findDamage(
    file: ArchiveFileInfo,
    copies: readonly ReadCopy[],
    within: readonly Pick<DataDamage, 'at' | 'sizeBytes'>[] = [
      { at: 0, sizeBytes: file.data.sizeBytes },
    ],
  ): Promise<DataDamage[]> {
    const damage: DataDamage[] = [];
    for (const range of within)
      for await (const piece of combineCopies(file, copies, range))
        if (piece.kind === 'damage') damage.push(piece);
    return damage;
  }

  /** The records in the damaged ranges that are neither in another local file nor in the log. */
  lostRecords(
    file: ArchiveFileInfo,
    damage: readonly DataDamage[],
    isInLog: (position: number) => Promise<boolean>,
  ): Promise<LostRecords> {
    return lostRecords(this.#local, file, damage, {
      isInLog,
      slicer: new Slicer(this.#options.clock),
    });
  }

  /** Calls `use` with the path of a temporary data part that has every block that any copy has intact. */
  async withRemains<T>(
    file: ArchiveFileInfo,
    copies: readonly ReadCopy[],
    use: (path: string) => Promise<T>,
  ): Promise<T> {
    const { disk, directory } = this.#options;
    const path = `${directory}/${file.name}.remains-${++this.#remainsCount}`;
    const writer = new PartWriter(disk, path);
    try {
      await disk.makeDirectory(directory);
      writer.append(headerOf(file));
      for await (const piece of combineCopies(file, copies)) {
        const bytes = piece.kind === 'block' ? piece.stored : piece.start;
        if (bytes === undefined) continue;
        // A block is valid only at its offset.
        writer.append(Buffer.concat([Buffer.alloc(piece.at - writer.sizeBytes), bytes]));
        if (writer.isFull) await writer.flush();
      }
      await writer.finish();
      return await use(path + TEMPORARY_SUFFIX);
    } finally {
      await writer.discard();
    }
  }

  /**
   * Calls `use` with temporary copies of the inputs. Each is read until it returns no more bytes, or
   * has reached its size.
   */
  async withPeerInputs<T>(
    inputs: readonly PeerSource[],
    use: (copies: (PeerInput & { readonly path: string })[]) => Promise<T>,
  ): Promise<T> {
    const { disk, directory } = this.#options;
    const writers: PartWriter[] = [];
    const copies: (PeerInput & { path: string })[] = [];
    try {
      for (const { read, sizeBytes, ...input } of inputs) {
        const path = `${directory}/peer-input-${++this.#remainsCount}`;
        const writer = new PartWriter(disk, path);
        writers.push(writer);
        const isLog = input.name === null;
        if (isLog) writer.append(Buffer.alloc(SEGMENT_HEAD_SIZE_BYTES));
        let at = 0;
        while (at < sizeBytes) {
          const bytes = await read(at, PEER_READ_BYTES);
          if (bytes.length === 0) break;
          at += bytes.length;
          writer.append(bytes);
          await writer.flush();
        }
        if (at === 0) continue;
        await writer.finish();
        const endPosition = isLog ? input.fromPosition + at : input.endPosition;
        copies.push({ ...input, endPosition, path: path + TEMPORARY_SUFFIX });
      }
      return await use(copies);
    } finally {
      for (const writer of writers) await writer.discard();
    }
  }

  async *#allBlocks(file: ArchiveFileInfo, copies: readonly ReadCopy[]): AsyncIterable<DataBlock> {
    for await (const piece of combineCopies(file, copies)) {
      if (piece.kind === 'damage') throw new MissingBlock(piece.at);
      yield piece;
    }
  }
}

function headerOf(file: ArchiveFileInfo): Buffer {
  return encodeDataHeader({ ...file, fileId: fileIdOf(file.name), sizeBytes: file.data.sizeBytes });
}

/** Reads a file that may be missing or have media errors. */
async function readCopy(disk: Disk, path: string, at: number, sizeBytes: number): Promise<Buffer> {
  const file = await openIfReadable(disk, path);
  return file === null
    ? Buffer.alloc(0)
    : readOrZeros(file, at, sizeBytes).finally(() => file.close());
}
