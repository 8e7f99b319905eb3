import { crc32, type Disk, type DiskFile } from '@raftmq/base';
import { ioFailure, ReadFailure } from '../read-failure.js';
import {
  blockCountOf,
  blocksStart,
  BLOCK_SIZE_BYTES,
  decodeRunHeader,
  SPARSE_INDEX_ROW_BYTES,
  PAIR_SIZE_BYTES,
  PAIRS_PER_BLOCK,
  parseRunFileName,
  RUN_HEADER_SIZE_BYTES,
  runSizeBytes,
  type RunHeader,
} from './run-layout.js';

/** A query for the positions of one hash within [fromPosition, endPosition). */
export interface PairQuery {
  readonly high: number;
  readonly low: number;
  readonly fromPosition: number;
  readonly endPosition: number;
  /** True for the smallest position first, false for the largest first. */
  readonly ascending: boolean;
}

/** A run file is corrupted or unreadable. The caller deletes it and reindexes its range of the log. */
export class RunDamaged extends Error {
  override readonly name = 'RunDamaged';
  readonly run: RunFile;
  readonly failure: ReadFailure;

  constructor(run: RunFile, what: string | ReadFailure) {
    const failure = typeof what === 'string' ? new ReadFailure('index', run.path, what) : what;
    super(failure.message);
    this.run = run;
    this.failure = failure;
  }
}

/** A run on disk. {@link RunCache} opens the file and loads the sparse index on demand. */
export class RunFile {
  readonly path: string;
  readonly from: number;
  readonly end: number;
  readonly pairCount: number;
  readonly #sparseIndexCrc: number;
  readonly #disk: Disk;
  #file: DiskFile | null = null;
  #sparseIndex: Buffer | null = null;
  #loading: Promise<void> | null = null;
  /** Number of lookups and merges in progress on this run. */
  readers = 0;

  constructor(disk: Disk, path: string, header: RunHeader) {
    this.#disk = disk;
    this.path = path;
    this.from = header.from;
    this.end = header.end;
    this.pairCount = header.pairCount;
    this.#sparseIndexCrc = header.sparseIndexCrc;
  }

  /** Reads the header. Returns null if the header or the size does not match the file name. */
  static async open(disk: Disk, directory: string, name: string): Promise<RunFile | null> {
    const range = parseRunFileName(name);
    if (range === null) return null;
    const path = `${directory}/${name}`;
    const file = await disk.open(path, { create: false });
    try {
      const header = decodeRunHeader(await file.read(0, RUN_HEADER_SIZE_BYTES));
      if (header?.from !== range.from || header.end !== range.end) return null;
      if (file.sizeBytes() !== runSizeBytes(header.pairCount)) return null;
      return new RunFile(disk, path, header);
    } finally {
      await file.close();
    }
  }

  /** Memory that the sparse index takes when it is loaded. */
  get sparseIndexSizeBytes(): number {
    return blockCountOf(this.pairCount) * SPARSE_INDEX_ROW_BYTES;
  }

  /**
   * Opens the file and reads the sparse index. Concurrent callers share one load.
   * @throws RunDamaged
   */
  load(): Promise<void> {
    this.#loading ??= this.#load();
    return this.#loading;
  }

  /** Closes the file and releases the sparse index. There must be no readers. */
  async unload(): Promise<void> {
    await this.#loading?.catch(() => undefined); // Already reported to the caller of load.
    const file = this.#file;
    this.#file = null;
    this.#sparseIndex = null;
    this.#loading = null;
    await file?.close();
  }

  /** Whatever the cause, indexing the range again is cheap. */
  readonly #unreadable = (error: unknown): never => {
    throw new RunDamaged(this, ioFailure('index', this.path, error));
  };

  async #load(): Promise<void> {
    this.#file = await this.#disk.open(this.path, { create: false }).catch(this.#unreadable);
    const sparseIndex = await this.#file
      .read(RUN_HEADER_SIZE_BYTES, this.sparseIndexSizeBytes)
      .catch(this.#unreadable);
    if (
      sparseIndex.length !== this.sparseIndexSizeBytes ||
      crc32(sparseIndex) !== this.#sparseIndexCrc
    )
      throw new RunDamaged(this, 'the sparse index does not match its checksum');
    this.#sparseIndex = sparseIndex;
  }

  /**
   * Adds matching positions to `found` until it holds `countMax`. The run must be loaded.
   * @throws RunDamaged
   */
  async find(query: PairQuery, found: number[], countMax: number): Promise<void> {
    const blockCount = blockCountOf(this.pairCount);
    if (blockCount === 0) return;
    const { ascending, fromPosition, endPosition } = query;
    const from = Math.max(0, fromPosition - this.from);
    const end = Math.min(this.end, endPosition) - this.from;
    if (from >= end) return;
    const step = ascending ? 1 : -1;
    let block = await this.#lastBlockBelow(query, ascending ? from : end);
    for (; block >= 0 && block < blockCount; block += step) {
      const bytes = await this.readBlocks(block);
      const pairs = bytes.length / PAIR_SIZE_BYTES;
      for (let i = ascending ? 0 : pairs - 1; i >= 0 && i < pairs; i += step) {
        const order = comparePair(bytes, i * PAIR_SIZE_BYTES, query.high, query.low);
        if (order * step > 0) return;
        if (order !== 0) continue;
        const relative = bytes.readUInt32BE(i * PAIR_SIZE_BYTES + 8);
        if (relative >= from && relative < end) found.push(this.from + relative);
        else if (ascending ? relative >= end : relative < from) return;
        if (found.length === countMax) return;
      }
    }
  }

  /**
   * Bytes of up to `count` blocks from `block` on, checked. The run must be loaded.
   * @throws RunDamaged
   */
  async readBlocks(block: number, count = 1): Promise<Buffer> {
    const from = block * PAIRS_PER_BLOCK;
    const end = Math.min(this.pairCount, from + count * PAIRS_PER_BLOCK);
    const sizeBytes = (end - from) * PAIR_SIZE_BYTES;
    const bytes = await this.#file!.read(
      blocksStart(this.pairCount) + block * BLOCK_SIZE_BYTES,
      sizeBytes,
    ).catch(this.#unreadable);
    for (let at = 0, number = block; at < sizeBytes; at += BLOCK_SIZE_BYTES, number++) {
      const crc = this.#sparseIndex!.readUInt32BE(number * SPARSE_INDEX_ROW_BYTES + 4);
      if (crc32(bytes.subarray(at, at + BLOCK_SIZE_BYTES)) !== crc)
        throw new RunDamaged(this, `block ${number} does not match its checksum`);
    }
    return bytes;
  }

  /**
   * Reads the header, the sparse index and up to `count` blocks from the disk, and verifies them. The run
   * need not be loaded.
   * @returns the size of the blocks in bytes
   * @throws RunDamaged
   */
  async verify(block: number, count: number): Promise<number> {
    const slash = this.path.lastIndexOf('/');
    const directory = this.path.slice(0, slash);
    const name = this.path.slice(slash + 1);
    if (!(await this.#disk.exists(this.path))) throw new RunDamaged(this, 'the file is missing');
    const copy = await RunFile.open(this.#disk, directory, name);
    if (copy === null) throw new RunDamaged(this, 'the header or the size is wrong');
    try {
      await copy.load();
      return block < blockCountOf(this.pairCount)
        ? (await copy.readBlocks(block, count)).length
        : 0;
    } finally {
      await copy.unload();
    }
  }

  /**
   * Returns the last block whose first pair is below (hash, `relative`), or else the first block.
   */
  async #lastBlockBelow(query: PairQuery, relative: number): Promise<number> {
    const sparseIndex = this.#sparseIndex!;
    let low = 0;
    let high = blockCountOf(this.pairCount);
    // Blocks below `low` begin with a smaller pair, those from `high` on do not.
    while (low < high) {
      const middle = (low + high) >>> 1;
      const first = sparseIndex.readUInt32BE(middle * SPARSE_INDEX_ROW_BYTES);
      let below = first < query.high;
      if (first === query.high) {
        const bytes = await this.readBlocks(middle);
        const order = comparePair(bytes, 0, query.high, query.low);
        below = order < 0 || (order === 0 && bytes.readUInt32BE(8) < relative);
      }
      if (below) low = middle + 1;
      else high = middle;
    }
    return Math.max(0, low - 1);
  }
}

/** Below 0 when the pair's hash is smaller than the given one, 0 when they are equal. */
function comparePair(bytes: Buffer, at: number, high: number, low: number): number {
  const pairHigh = bytes.readUInt32BE(at);
  return pairHigh === high ? bytes.readUInt32BE(at + 4) - low : pairHigh - high;
}
