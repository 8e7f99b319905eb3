import { assert, crc32, type Disk, type DiskFile } from '@raftmq/base';
import { PAIR_WORDS } from './pair-sort.js';
import {
  blockCountOf,
  blocksStart,
  BLOCK_SIZE_BYTES,
  encodeRunHeader,
  SPARSE_INDEX_ROW_BYTES,
  PAIR_SIZE_BYTES,
  runFileName,
} from './run-layout.js';

/** Number of blocks per write. */
const CHUNK_BLOCKS = 64;

/** Writes one run from sorted pairs, under a temporary name until it is complete. */
export class RunWriter {
  readonly #disk: Disk;
  readonly #directory: string;
  readonly #from: number;
  readonly #end: number;
  readonly #pairCount: number;
  readonly #file: DiskFile;
  readonly #sparseIndex: Buffer;
  readonly #chunk: Buffer;
  readonly #chunkView: DataView;
  /** Bytes of the chunk that are filled. */
  #filled = 0;
  #chunkAt: number;
  #blocks = 0;

  static async open(
    disk: Disk,
    directory: string,
    from: number,
    end: number,
    pairCount: number,
  ): Promise<RunWriter> {
    const file = await disk.open(`${directory}/${runFileName(from, end)}.tmp`, { create: true });
    return new RunWriter(disk, directory, from, end, pairCount, file);
  }

  private constructor(
    disk: Disk,
    directory: string,
    from: number,
    end: number,
    pairCount: number,
    file: DiskFile,
  ) {
    this.#disk = disk;
    this.#directory = directory;
    this.#from = from;
    this.#end = end;
    this.#pairCount = pairCount;
    this.#file = file;
    this.#sparseIndex = Buffer.alloc(blockCountOf(pairCount) * SPARSE_INDEX_ROW_BYTES);
    const blocks = Math.min(CHUNK_BLOCKS, blockCountOf(pairCount));
    this.#chunk = Buffer.allocUnsafe(blocks * BLOCK_SIZE_BYTES);
    this.#chunkView = new DataView(this.#chunk.buffer, this.#chunk.byteOffset, this.#chunk.length);
    this.#chunkAt = blocksStart(pairCount);
  }

  /**
   * Adds the next pair.
   * @returns whether {@link flush} must be called before the next pair
   */
  add(high: number, low: number, relative: number): boolean {
    const view = this.#chunkView;
    const at = this.#filled;
    view.setUint32(at, high);
    view.setUint32(at + 4, low);
    view.setUint32(at + 8, relative);
    this.#filled = at + PAIR_SIZE_BYTES;
    return this.#filled === this.#chunk.length;
  }

  /** Adds sorted pairs of {@link PAIR_WORDS} words each. */
  async addAll(pairs: Uint32Array): Promise<void> {
    for (let at = 0; at < pairs.length; await this.flush()) at = this.#fillChunk(pairs, at);
  }

  /** Adds pairs from word `from` on, until the chunk is full. @returns the next word */
  #fillChunk(pairs: Uint32Array, from: number): number {
    let at = from;
    for (let isFull = false; !isFull && at < pairs.length; at += PAIR_WORDS)
      isFull = this.add(pairs[at]!, pairs[at + 1]!, pairs[at + 2]!);
    return at;
  }

  /** Writes what was added; called when {@link add} asks for it. */
  async flush(): Promise<void> {
    const filled = this.#chunk.subarray(0, this.#filled);
    if (filled.length === 0) return;
    for (let at = 0; at < filled.length; at += BLOCK_SIZE_BYTES) {
      const sparseIndexAt = this.#blocks++ * SPARSE_INDEX_ROW_BYTES;
      this.#sparseIndex.writeUInt32BE(filled.readUInt32BE(at), sparseIndexAt);
      this.#sparseIndex.writeUInt32BE(
        crc32(filled.subarray(at, at + BLOCK_SIZE_BYTES)),
        sparseIndexAt + 4,
      );
    }
    await this.#file.write([filled], this.#chunkAt);
    this.#chunkAt += filled.length;
    this.#filled = 0;
  }

  /**
   * Completes the file and renames it to its final name.
   * @param durable whether to fsync it, because the runs that it replaces will be deleted
   * @returns the final path
   */
  async finish(durable: boolean): Promise<string> {
    await this.flush();
    assert(
      this.#sparseIndex.length === this.#blocks * SPARSE_INDEX_ROW_BYTES,
      'every pair was added',
    );
    const header = encodeRunHeader({
      from: this.#from,
      end: this.#end,
      pairCount: this.#pairCount,
      sparseIndexCrc: crc32(this.#sparseIndex),
    });
    await this.#file.write([header, this.#sparseIndex], 0);
    await this.#file.truncate(this.#chunkAt);
    if (durable) await this.#file.sync();
    await this.#file.close();
    const path = `${this.#directory}/${runFileName(this.#from, this.#end)}`;
    await this.#disk.rename(this.#file.path, path);
    if (durable) await this.#disk.syncDirectory(this.#directory);
    return path;
  }

  /** Deletes the partial file. If that fails, the next startup deletes it. */
  async abandon(): Promise<void> {
    await this.#file.close().catch(() => undefined);
    await this.#disk.unlink(this.#file.path).catch(() => undefined);
  }
}
