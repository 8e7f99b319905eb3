import { isStoredMessage, storedPhysicalOffset, storedSizeBytes } from '@raftmq/protocol';
import { type FileIndex } from './file-index.js';
import { recordColumn, type Block } from './layout.js';
import { firstWhere } from './paged-table.js';

/** The decompressed records of a block. */
export class LoadedBlock {
  readonly #firstRow: number;
  readonly #records: Buffer;
  readonly #positions: number[] = [];
  /** The start of each record, and the end of the last. */
  readonly #starts = [0];

  /** @throws Error if the size or the position of a record differs from the index part */
  constructor(tables: FileIndex, { firstRow, count }: Block, records: Buffer) {
    this.#firstRow = firstRow;
    this.#records = records;
    for (let row = firstRow, at = 0; row < firstRow + count; row++) {
      const position = tables.records.cell(row, recordColumn.POSITION);
      const sizeBytes = storedSizeBytes(records, at);
      if (
        sizeBytes !== tables.records.cell(row, recordColumn.SIZE) ||
        (isStoredMessage(records, at) && storedPhysicalOffset(records, at) !== position)
      )
        throw new Error(`it has a wrong record for position ${position}`);
      this.#positions.push(position);
      this.#starts.push((at += sizeBytes));
    }
  }

  /** A view of the adjacent records with exactly this position and size; null if the block lacks any. */
  find(position: number, sizeBytes: number): Buffer | null {
    const positions = this.#positions;
    const i = firstWhere(0, positions.length, (at) => positions[at]! >= position);
    if (positions[i] !== position) return null;
    const run = this.run(this.#firstRow + i, sizeBytes);
    return run.length === sizeBytes ? run : null;
  }

  /** A view of the record of a row, and of those that directly follow it in the log within `bytesMax`. */
  run(row: number, bytesMax: number): Buffer {
    const positions = this.#positions;
    const starts = this.#starts;
    const first = row - this.#firstRow;
    let end = first + 1;
    for (; end < positions.length; end++) {
      const sizeBytes = starts[end]! - starts[first]!;
      if (sizeBytes >= bytesMax || positions[end] !== positions[first]! + sizeBytes) break;
    }
    return this.#records.subarray(starts[first], starts[end]);
  }
}
