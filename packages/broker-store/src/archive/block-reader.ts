import { crc32, errorText } from '@raftmq/base';
import { decodeBlock } from './block-codec.js';
import { Cache, CacheBudget } from './cache.js';
import { type Source } from './coverage.js';
import { payloadOf } from './data-format.js';
import { type FileIndex } from './file-index.js';
import { type Block } from './layout.js';
import { LoadedBlock } from './loaded-block.js';
import { isUnavailable, unavailable, type LocalPart } from './local-part.js';
import { verified } from './part.js';
import { type ArchiveFiles } from './ports.js';

export interface BlockLimits {
  /** The memory for decompressed blocks, and again for blocks that were read ahead. */
  readonly blockCacheBytes: number;
  /** The size of a request to the bucket, unless one block is larger. */
  readonly readAheadBytes: number;
}

/** A call to the thread pool costs more than decompressing a block. */
const LOCAL_READ_BYTES = 120 * 1024;
const READ_AHEAD_BLOCKS_MAX = 64;
const READ_AHEAD_RECORD_BYTES_MAX = 1024 * 1024;
/** The records of the local reads in flight. It bounds the decompression in one turn of the event loop. */
const LOADING_BYTES_MAX = 512 * 1024;
/** A smaller block is usually the last of its queue. */
const SMALL_BLOCK_BYTES = 32 * 1024;

type ReadRange = (at: number, sizeBytes: number) => Promise<Buffer>;

/** By block number. */
interface FileBlocks {
  readonly loaded: Cache<LoadedBlock>;
  loading: Map<number, Promise<LoadedBlock>>;
  readonly fetched: Cache<Promise<Buffer>>;
  /** Where the requests in `loading` and `fetched` went. */
  location: string;
}

/** Reads blocks from the disk or the bucket. It throws MqError ARCHIVE_UNAVAILABLE. */
export class BlockReader {
  readonly reads = { disk: 0, bucket: 0 };
  readonly #limits: BlockLimits;
  readonly #remote: Pick<ArchiveFiles, 'readRemote' | 'onRemoteDamage'>;
  readonly #loaded: CacheBudget;
  readonly #fetched: CacheBudget;
  readonly #files = new WeakMap<FileIndex, FileBlocks>();
  readonly #waiting: (() => void)[] = [];
  #loadingBytes = 0;
  /** The rows of the block of the last lookup. Readers usually continue in it. */
  #recent: { tables: FileIndex; blockNumber: number; from: number; end: number } | undefined;

  constructor(limits: BlockLimits, remote: Pick<ArchiveFiles, 'readRemote' | 'onRemoteDamage'>) {
    this.#limits = limits;
    this.#remote = remote;
    this.#loaded = new CacheBudget(limits.blockCacheBytes);
    this.#fetched = new CacheBudget(limits.blockCacheBytes);
  }

  get cachedBytes(): number {
    return this.#loaded.sizeBytes + this.#fetched.sizeBytes;
  }

  /** The block that has a row, if it is in memory. */
  cached({ tables }: Source, row: number): LoadedBlock | undefined {
    return this.#files.get(tables)?.loaded.get(this.#blockOf(tables, row));
  }

  /** The block that has a row, if it is being loaded. */
  loading({ tables }: Source, row: number): Promise<LoadedBlock> | undefined {
    return this.#files.get(tables)?.loading.get(this.#blockOf(tables, row));
  }

  /** Concurrent reads of a block share one load. */
  read(source: Source, row: number): LoadedBlock | Promise<LoadedBlock> {
    const blocks = this.#blocksOf(source.tables);
    // A file that was uploaded again must not wait for its previous object.
    if (blocks.location !== source.info.location) {
      blocks.location = source.info.location;
      blocks.loading = new Map();
      blocks.fetched.clear();
    }
    const { loaded, loading } = blocks;
    const blockNumber = this.#blockOf(source.tables, row);
    let block = loaded.get(blockNumber) ?? loading.get(blockNumber);
    if (block === undefined) {
      block = this.#load(source, blockNumber).finally(() => loading.delete(blockNumber));
      loading.set(blockNumber, block);
    }
    return block;
  }

  #blockOf(tables: FileIndex, row: number): number {
    const recent = this.#recent;
    if (recent?.tables === tables && row >= recent.from && row < recent.end)
      return recent.blockNumber;
    const blockNumber = tables.blockOf(row);
    const { firstRow, count } = tables.block(blockNumber);
    this.#recent = { tables, blockNumber, from: firstRow, end: firstRow + count };
    return blockNumber;
  }

  #blocksOf(tables: FileIndex): FileBlocks {
    let blocks = this.#files.get(tables);
    if (blocks === undefined) {
      blocks = {
        loaded: new Cache(this.#loaded),
        loading: new Map(),
        fetched: new Cache(this.#fetched),
        location: '',
      };
      this.#files.set(tables, blocks);
    }
    return blocks;
  }

  async #load(source: Source, blockNumber: number): Promise<LoadedBlock> {
    const { tables, info } = source;
    const block = tables.block(blockNumber);
    try {
      const stored = await this.#readStored(source, block, blockNumber);
      const records = await decodeBlock(payloadOf(stored), block.recordBytes);
      const loaded = new LoadedBlock(tables, block, records);
      const sizeBytes = records.buffer.byteLength + 16 * block.count;
      return this.#blocksOf(tables).loaded.set(blockNumber, loaded, sizeBytes);
    } catch (error) {
      if (isUnavailable(error)) throw error;
      throw unavailable(
        `cannot read archive file ${info.name}${info.location && ` at ${info.location}`}: ${errorText(error)}`,
      );
    }
  }

  async #readStored(
    { info, file, tables }: Source,
    block: Block,
    blockNumber: number,
  ): Promise<Buffer> {
    const { data } = file;
    try {
      if (data !== null) {
        const read: ReadRange = (at, sizeBytes) => this.#readLocal(data, at, sizeBytes, block);
        const readAlone = async (): Promise<Buffer> =>
          verified(await read(block.at, block.sizeBytes), block, data);
        if (block.recordBytes < SMALL_BLOCK_BYTES) return await readAlone();
        // The failure may come from another block, or from a copy that was replaced since.
        return await this.#readAhead(tables, blockNumber, read, LOCAL_READ_BYTES).catch(readAlone);
      }
    } catch (error) {
      if (info.location === '') throw error;
    }
    if (info.location === '') throw new Error('this replica lacks its data part');
    const { readRemote } = this.#remote;
    if (readRemote === null) throw new Error('archiveBucket is not set');
    const read: ReadRange = (at, sizeBytes) => {
      this.reads.bucket++;
      return readRemote(info, 'data', at, sizeBytes);
    };
    return this.#readAhead(tables, blockNumber, read, this.#limits.readAheadBytes, () =>
      this.#remote.onRemoteDamage.emit(info),
    );
  }

  /** Returns a verified block, from an earlier read or from a new one that includes the next blocks. */
  async #readAhead(
    tables: FileIndex,
    blockNumber: number,
    read: ReadRange,
    bytesMax: number,
    onDamage?: () => void,
  ): Promise<Buffer> {
    const { fetched } = this.#blocksOf(tables);
    try {
      const pending = fetched.get(blockNumber);
      const earlier = pending && (await pending);
      if (earlier !== undefined && crc32(earlier) === tables.block(blockNumber).checksum)
        return earlier;
      // The part may have been repaired since the earlier read.
      if (earlier !== undefined) fetched.clear();
      const stored = await this.#fetch(tables, blockNumber, read, bytesMax);
      return verified(stored, tables.block(blockNumber), {
        damaged: (problem) => {
          onDamage?.();
          return new Error(problem);
        },
      });
    } catch (error) {
      // The other blocks of the read may be wrong too.
      fetched.clear();
      throw error;
    } finally {
      fetched.delete(blockNumber);
    }
  }

  async #readLocal(part: LocalPart, at: number, sizeBytes: number, block: Block): Promise<Buffer> {
    const costBytes = Math.max(SMALL_BLOCK_BYTES, block.recordBytes);
    await new Promise<void>((resolve) => {
      this.#waiting.push(() => {
        this.#loadingBytes += costBytes;
        resolve();
      });
      this.#admit();
    });
    try {
      this.reads.disk++;
      return await part.read(at, sizeBytes);
    } finally {
      this.#loadingBytes -= costBytes;
      this.#admit();
    }
  }

  #admit(): void {
    while (this.#waiting.length > 0 && this.#loadingBytes < LOADING_BYTES_MAX)
      this.#waiting.shift()!();
  }

  #fetch(
    tables: FileIndex,
    blockNumber: number,
    read: ReadRange,
    bytesMax: number,
  ): Promise<Buffer> {
    const { fetched } = this.#blocksOf(tables);
    const blocks = [tables.block(blockNumber)];
    const from = blocks[0]!.at;
    let { sizeBytes, recordBytes } = blocks[0]!;
    const end = Math.min(tables.blockCount, blockNumber + READ_AHEAD_BLOCKS_MAX);
    for (let i = blockNumber + 1; i < end && fetched.get(i) === undefined; i++) {
      const next = tables.block(i);
      if (next.at !== from + sizeBytes || sizeBytes + next.sizeBytes > bytesMax) break;
      if ((recordBytes += next.recordBytes) > READ_AHEAD_RECORD_BYTES_MAX) break;
      blocks.push(next);
      sizeBytes += next.sizeBytes;
    }
    const response = read(from, sizeBytes);
    return blocks.map((block, i) => {
      // A copy does not keep the whole response in memory.
      const stored = response.then((bytes) =>
        Buffer.from(bytes.subarray(block.at - from, block.at - from + block.sizeBytes)),
      );
      stored.catch(() => fetched.delete(blockNumber + i));
      return fetched.set(blockNumber + i, stored, block.sizeBytes);
    })[0]!;
  }
}
