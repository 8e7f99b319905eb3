/* A table of integers in delta-coded pages. Its sparse index has the first cell and the section of each page. */

import {
  isSafeInt64,
  readInt64,
  readUInt32,
  writeInt32,
  writeInt64,
  writeVarint,
} from '@raftmq/base';
import { type Cache } from './cache.js';
import { readSection, type PartReader, type PartWriter, type Section } from './part.js';

const SPARSE_INDEX_ROW_BYTES = 24;
const VARINT_BYTES_MAX = 8;

/** The shape of a table, and the section of its sparse index. */
export interface TableInfo extends Section {
  readonly rows: number;
  readonly columns: number;
  readonly pageRows: number;
}

/** The first number in [from, end) that passes a monotonic test; `end` if there is none. */
export function firstWhere(from: number, end: number, passes: (i: number) => boolean): number {
  while (from < end) {
    const middle = (from + end) >>> 1;
    if (passes(middle)) end = middle;
    else from = middle + 1;
  }
  return from;
}

/** @param cell returns an integer with a magnitude below 2^51 */
export async function writeTable(
  part: PartWriter,
  { rows, columns, pageRows }: Omit<TableInfo, keyof Section>,
  cell: (row: number, column: number) => number,
): Promise<TableInfo> {
  const sparseIndex = Buffer.alloc(Math.ceil(rows / pageRows) * SPARSE_INDEX_ROW_BYTES);
  const scratch = Buffer.allocUnsafe(Math.min(rows, pageRows) * columns * VARINT_BYTES_MAX);
  for (let from = 0, at = 0; from < rows; from += pageRows) {
    const end = Math.min(rows, from + pageRows);
    let sizeBytes = 0;
    for (let column = 0; column < columns; column++) {
      for (let row = from, previous = 0; row < end; row++) {
        const delta = cell(row, column) - previous;
        previous += delta;
        sizeBytes = writeVarint(scratch, delta < 0 ? -2 * delta - 1 : 2 * delta, sizeBytes);
      }
    }
    const page = part.append(Buffer.from(scratch.subarray(0, sizeBytes)));
    at = writeInt64(sparseIndex, cell(from, 0), at);
    at = writeInt64(sparseIndex, page.at, at);
    at = writeInt32(sparseIndex, page.sizeBytes, at);
    at = writeInt32(sparseIndex, page.checksum, at);
    if (part.isFull) await part.flush();
  }
  return { rows, columns, pageRows, ...part.append(sparseIndex) };
}

/** Returns the cells row by row. */
function decodePage(bytes: Buffer, rows: number, columns: number): Float64Array {
  const cells = new Float64Array(rows * columns);
  for (let column = 0, at = 0; column < columns; column++) {
    for (let i = column, value = 0; i < cells.length; i += columns) {
      const first = bytes[at++]!;
      let half = (first & 0x7f) >>> 1;
      for (let byte = first, factor = 64; byte >= 0x80; factor *= 128) {
        byte = bytes[at++]!;
        half += (byte & 0x7f) * factor;
      }
      cells[i] = value += (first & 1) === 0 ? half : -half - 1;
    }
  }
  return cells;
}

/** Reads a table on demand. Every method throws the errors of the part. */
export class PagedTable {
  readonly rows: number;
  readonly pageRows: number;
  readonly #info: TableInfo;
  readonly #part: PartReader;
  /** Shared by the tables of a part. The keys of a table are offsets within its sparse index. */
  readonly #cache: Cache<Buffer | Float64Array>;

  constructor(info: TableInfo, part: PartReader, cache: Cache<Buffer | Float64Array>) {
    this.rows = info.rows;
    this.pageRows = info.pageRows;
    this.#info = info;
    this.#part = part;
    this.#cache = cache;
  }

  cell(row: number, column: number): number {
    const page = Math.floor(row / this.pageRows);
    return this.#page(page)[(row - page * this.pageRows) * this.#info.columns + column]!;
  }

  /** In a table that is sorted by its first column, the number of rows below `key`. */
  rowsBelow(key: number): number {
    if (this.rows === 0) return 0;
    const sparseIndex = this.#sparseIndex();
    const pages = sparseIndex.length / SPARSE_INDEX_ROW_BYTES;
    const page =
      firstWhere(0, pages, (i) => readInt64(sparseIndex, i * SPARSE_INDEX_ROW_BYTES) >= key) - 1;
    if (page < 0) return 0;
    const cells = this.#page(page);
    const { columns } = this.#info;
    const row = firstWhere(0, cells.length / columns, (i) => cells[i * columns]! >= key);
    return page * this.pageRows + row;
  }

  #sparseIndex(): Buffer {
    const info = this.#info;
    return (this.#cache.get(info.at) ??
      this.#cache.set(info.at, this.#readSparseIndex(), info.sizeBytes)) as Buffer;
  }

  #readSparseIndex(): Buffer {
    const part = this.#part;
    const sparseIndex = readSection(part, this.#info);
    let isValid =
      sparseIndex.length === Math.ceil(this.rows / this.pageRows) * SPARSE_INDEX_ROW_BYTES;
    for (let at = 0; isValid && at < sparseIndex.length; at += SPARSE_INDEX_ROW_BYTES)
      isValid =
        isSafeInt64(sparseIndex, at) &&
        sparseIndex.readBigUInt64BE(at + 8) <= this.#info.at - readUInt32(sparseIndex, at + 16);
    if (isValid) return sparseIndex;
    throw part.damaged(`the sparse index at offset ${this.#info.at} does not match its table`);
  }

  #page(page: number): Float64Array {
    const key = this.#info.at + 1 + page;
    const cached = this.#cache.get(key);
    if (cached !== undefined) return cached as Float64Array;
    const sparseIndex = this.#sparseIndex();
    const at = page * SPARSE_INDEX_ROW_BYTES;
    const bytes = readSection(this.#part, {
      at: readInt64(sparseIndex, at + 8),
      sizeBytes: readUInt32(sparseIndex, at + 16),
      checksum: readUInt32(sparseIndex, at + 20),
    });
    const rows = Math.min(this.pageRows, this.rows - page * this.pageRows);
    const cells = decodePage(bytes, rows, this.#info.columns);
    this.#cache.set(key, cells, cells.byteLength);
    return cells;
  }
}
