/* Reads data parts sequentially, without an index part. */

import { MqError, readUInt32 } from '@raftmq/base';
import { storedPhysicalOffset, storedStoreTimestampMs } from '@raftmq/protocol';
import {
  BLOCK_HEADER_BYTES_MAX,
  BLOCK_MARKER,
  DATA_HEADER_BYTES,
  eachRecord,
  fileIdOf,
  hasIntactPayload,
  parseBlockHeader,
  parseDataHeader,
  type BlockHeader,
  type DataBlock,
  type DataHeader,
} from './data-format.js';
import { FILE_VERSION } from './layout.js';
import { type ArchivedRecord, type ArchiveFileInfo } from './ports.js';

/** Reads up to `sizeBytes` of one copy of a part. The result is empty only at the end of the copy. */
export type ReadCopy = (at: number, sizeBytes: number) => Promise<Buffer>;

interface ByteRange {
  readonly at: number;
  readonly sizeBytes: number;
}

/** Bytes of a data part that no copy has intact. */
export interface DataDamage extends ByteRange {
  readonly kind: 'damage';
  /** Set if the range is one block, whose header is intact. */
  readonly header: BlockHeader | null;
  /** The first bytes of that block, which include its header. */
  readonly start?: Buffer;
}

export type BlockOrDamage = (DataBlock & { readonly kind: 'block' }) | DataDamage;
export type DataPiece = (DataHeader & { readonly kind: 'header' }) | BlockOrDamage;

const CHUNK_BYTES = 512 * 1024;
const EMPTY = Buffer.alloc(0);

/**
 * Yields the header of a data part, and then its blocks, each verified by its checksums. The blocks
 * of a queue come in offset order. Whatever is damaged or cut off is yielded as damage.
 * @param name of the file. What a misdirected write has left of another file is damage too.
 * @param sizeBytes of the copy. The size in an intact header takes its place.
 * @throws MqError VERSION_UNSUPPORTED, and the errors of `read`
 */
export async function* readDataPart(
  name: string,
  read: ReadCopy,
  sizeBytes: number,
): AsyncGenerator<DataPiece> {
  const copy = new BufferedCopy(read, sizeBytes);
  const fileId = fileIdOf(name);
  const found = parseDataHeader(await copy.bytes(0, DATA_HEADER_BYTES));
  const header = found?.fileId === fileId ? found : null;
  if (header !== null && header.version !== FILE_VERSION)
    throw new MqError(
      'VERSION_UNSUPPORTED',
      `the archive file has format ${header.version}: written by a newer version of RaftMQ`,
    );
  if (header === null) yield { kind: 'damage', at: 0, sizeBytes: DATA_HEADER_BYTES, header };
  else yield { kind: 'header', ...header };
  yield* blocksOf([copy], 0, header?.sizeBytes ?? sizeBytes, fileId);
}

/**
 * Yields each block of a data part from the first copy that has it intact. A later copy is read only
 * where the earlier ones fail. The pieces cover the part after its header, in order.
 * @param range limits the pieces to a range that starts and ends between blocks
 * @throws the errors of the copies
 */
export function combineCopies(
  { name, data }: ArchiveFileInfo,
  copies: readonly ReadCopy[],
  range: ByteRange = { at: 0, sizeBytes: data.sizeBytes },
): AsyncGenerator<BlockOrDamage> {
  const end = range.at + range.sizeBytes;
  const buffered = copies.map((read) => new BufferedCopy(read, end));
  return blocksOf(buffered, range.at, end, fileIdOf(name));
}

/** Decompresses a block. The records are views of one buffer. */
export async function recordsOf(block: DataBlock): Promise<ArchivedRecord[]> {
  const records: ArchivedRecord[] = [];
  await eachRecord(block, (bytes, at, command) => {
    const record = bytes.subarray(at, at + readUInt32(bytes, at));
    const position = command?.position ?? storedPhysicalOffset(record);
    const storeTimestampMs = command?.storeTimestampMs ?? storedStoreTimestampMs(record);
    const entryPosition = command?.entryPosition ?? position;
    records.push({ record, position, storeTimestampMs, entryPosition });
  });
  return records;
}

async function* blocksOf(
  copies: readonly BufferedCopy[],
  from: number,
  end: number,
  fileId: number,
): AsyncGenerator<BlockOrDamage> {
  for (let at = Math.max(from, DATA_HEADER_BYTES); at < end;) {
    const piece = await pieceAt(copies, at, end, fileId);
    at += piece.sizeBytes;
    yield piece;
  }
}

async function pieceAt(
  copies: readonly BufferedCopy[],
  at: number,
  end: number,
  fileId: number,
): Promise<BlockOrDamage> {
  let damage: DataDamage | null = null;
  for (const copy of copies) {
    const header = await copy.headerAt(at, fileId);
    if (header === null) continue;
    const stored = await copy.bytes(at, header.sizeBytes);
    if (hasIntactPayload(header, stored)) return { kind: 'block', ...header, stored };
    const start = Buffer.from(stored.subarray(0, BLOCK_HEADER_BYTES_MAX));
    damage = { kind: 'damage', at, sizeBytes: header.sizeBytes, header, start };
  }
  if (damage !== null) return damage;
  for (const copy of copies) end = await copy.nextHeader(at + 1, end, fileId);
  return { kind: 'damage', at, sizeBytes: end - at, header: null };
}

/** Reads a copy in consecutive chunks, as long as the caller moves forward without a gap. */
class BufferedCopy {
  readonly #read: ReadCopy;
  #sizeBytes: number;
  #at = 0;
  #buffer: Buffer = EMPTY;
  /** No header starts between the last search and this offset. */
  #searchedTo = 0;

  constructor(read: ReadCopy, sizeBytes: number) {
    this.#read = read;
    this.#sizeBytes = sizeBytes;
  }

  /** Fewer bytes only at the end of the copy. */
  async bytes(at: number, sizeBytes: number): Promise<Buffer> {
    let end = this.#at + this.#buffer.length;
    if (at < this.#at || at > end) {
      // A replica verifies a part that is read from its start.
      this.#at = end = at === DATA_HEADER_BYTES ? 0 : at;
      this.#buffer = EMPTY;
    }
    const chunks: Buffer[] = [];
    while (end < Math.min(at + sizeBytes, this.#sizeBytes)) {
      const chunk = await this.#read(end, Math.min(CHUNK_BYTES, this.#sizeBytes - end));
      if (chunk.length === 0) this.#sizeBytes = end;
      chunks.push(chunk);
      end += chunk.length;
    }
    if (chunks.length > 0) {
      const skipped = Math.min(at - this.#at, this.#buffer.length);
      this.#buffer = Buffer.concat([this.#buffer.subarray(skipped), ...chunks]);
      this.#at += skipped;
    }
    return this.#buffer.subarray(at - this.#at, at - this.#at + sizeBytes);
  }

  async headerAt(at: number, fileId: number): Promise<BlockHeader | null> {
    const header = parseBlockHeader(await this.bytes(at, BLOCK_HEADER_BYTES_MAX), at);
    return header?.fileId === fileId ? header : null;
  }

  /** The offset of the first intact header in [from, end); `end` if there is none. */
  async nextHeader(from: number, end: number, fileId: number): Promise<number> {
    for (let at = Math.max(from, this.#searchedTo); at < end; at += CHUNK_BYTES) {
      const count = Math.min(CHUNK_BYTES, end - at);
      const bytes = await this.bytes(at, count + BLOCK_HEADER_BYTES_MAX);
      let i = bytes.indexOf(BLOCK_MARKER);
      for (; i >= 0 && i < count; i = bytes.indexOf(BLOCK_MARKER, i + 1)) {
        const header = parseBlockHeader(bytes.subarray(i), at + i);
        if (header?.fileId === fileId) return at + i;
      }
      this.#searchedTo = at + count;
      if (bytes.length < count) break;
    }
    return end;
  }
}
