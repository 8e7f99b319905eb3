import { atOnce } from '@raftmq/base';
import { PairBuffer } from '../messageindex/pair-buffer.js';
import { PAIR_WORDS } from '../messageindex/pair-sort.js';
import {
  BLOCK_COLUMNS,
  COMMANDS,
  encodeFilter,
  encodeFooter,
  EXTENT_COLUMNS,
  queueKey,
  RECORD_COLUMNS,
  recordColumn,
  type Block,
  type Extent,
  type Footer,
  type QueueKey,
} from './layout.js';
import { writeTable, type TableInfo } from './paged-table.js';
import { type PartWriter, type Section } from './part.js';
import { type ArchivedQueue } from './ports.js';

const TWO_32 = 2 ** 32;
/** The columns of a record, and the id of its extent. */
const WIDTH = RECORD_COLUMNS + 1;
/** The memory for a record and for a term, including the copies for sorting. */
const [RECORD_BYTES, TERM_BYTES] = [80, 36];
const CHUNK_BITS = 10;
const CHUNK_MASK = (1 << CHUNK_BITS) - 1;

/** An extent that is being written. `nameAt` and the `firstRow` fields are set at the end. */
export interface NewExtent extends Extent {
  readonly id: number;
  readonly key: QueueKey;
  readonly blocks: Block[];
}

/** Collects the tables of a file in typed arrays, and writes its index part. */
export class IndexBuilder {
  readonly #part: PartWriter;
  readonly #pageRows: number;
  readonly #extents: NewExtent[] = [];
  readonly #chunks: Float64Array[] = [];
  #recordCount = 0;
  /** The hash, and the upper and lower half of the position. */
  readonly #terms = new PairBuffer(0);

  constructor(part: PartWriter, pageRows: number) {
    this.#part = part;
    this.#pageRows = pageRows;
  }

  /** An estimate of the memory that {@link write} needs. */
  get tableBytes(): number {
    return this.#recordCount * RECORD_BYTES + this.#terms.count * TERM_BYTES;
  }

  /** The extents of a queue are added in offset order. */
  addExtent({ topic, topicEpoch, queueId }: ArchivedQueue, fromOffset: number): NewExtent {
    const key = queueKey({ topic, topicEpoch, queueId });
    const extent: NewExtent = {
      id: this.#extents.length,
      key,
      blocks: [],
      topic,
      hash: key.high,
      nameAt: 0,
      topicEpoch,
      queueId,
      fromOffset,
      count: 0,
      firstRow: 0,
      sizeBytes: 0,
      storedBytes: 0,
    };
    this.#extents.push(extent);
    return extent;
  }

  addRecord(
    extent: NewExtent,
    position: number,
    sizeBytes: number,
    tagHash: number,
    timeMs: number,
  ): void {
    const at = (this.#recordCount++ & CHUNK_MASK) * WIDTH;
    if (at === 0) this.#chunks.push(new Float64Array(WIDTH << CHUNK_BITS));
    const chunk = this.#chunks[this.#chunks.length - 1]!;
    chunk[at + recordColumn.POSITION] = position;
    chunk[at + recordColumn.SIZE] = sizeBytes;
    chunk[at + recordColumn.TAG_HASH] = tagHash;
    chunk[at + recordColumn.TIME] = timeMs;
    chunk[at + RECORD_COLUMNS] = extent.id;
    extent.count++;
    extent.sizeBytes += sizeBytes;
  }

  /** The terms of one hash are added in the order of their entries. */
  addTerm(hash: number, position: number): void {
    this.#terms.add(hash, Math.floor(position / TWO_32), position >>> 0);
  }

  /** Call it when all blocks are written. */
  async write(file: Footer['file']): Promise<void> {
    const part = this.#part;
    const extents = this.#extents.toSorted((a, b) => a.hash - b.hash);
    const order = this.#assignRows(extents);
    const footer: Footer = {
      file,
      records: await this.#table(order.length, RECORD_COLUMNS, (row, column) =>
        this.#cell(order[row]!, column),
      ),
      messages: await this.#writePositions(order, false),
      commands: await this.#writePositions(order, true),
      terms: await this.#writeTerms(),
      blocks: await this.#writeObjects(
        extents.flatMap(({ blocks }) => blocks),
        BLOCK_COLUMNS,
      ),
      names: this.#writeNames(),
      extents: await this.#writeObjects(extents, EXTENT_COLUMNS),
      filter: part.append(encodeFilter(extents.map(({ key }) => key))),
      checksum: part.checksum,
    };
    part.append(encodeFooter(footer));
  }

  #cell(record: number, column: number): number {
    return this.#chunks[record >>> CHUNK_BITS]![(record & CHUNK_MASK) * WIDTH + column]!;
  }

  /** @returns for each row of the file, the number of its record in the order of addition */
  #assignRows(sorted: readonly NewExtent[]): Uint32Array {
    let row = 0;
    for (const extent of sorted) {
      extent.firstRow = row;
      for (const block of extent.blocks) {
        block.firstRow = row;
        row += block.count;
        extent.storedBytes += block.sizeBytes;
      }
    }
    const nextRows = this.#extents.map(({ firstRow }) => firstRow);
    const order = new Uint32Array(this.#recordCount);
    for (let i = 0; i < order.length; i++) order[nextRows[this.#cell(i, RECORD_COLUMNS)]!++] = i;
    return order;
  }

  #writePositions(order: Uint32Array, ofCommands: boolean): Promise<TableInfo> {
    const pairs = new PairBuffer(0);
    for (const { queueId, firstRow, count } of this.#extents) {
      if ((queueId === COMMANDS) !== ofCommands) continue;
      for (let row = firstRow; row < firstRow + count; row++) {
        const position = this.#cell(order[row]!, recordColumn.POSITION);
        pairs.add(Math.floor(position / TWO_32), position >>> 0, row);
      }
    }
    const words = atOnce(pairs.sorted());
    return this.#table(pairs.count, 2, (row, column) => {
      const at = row * PAIR_WORDS;
      return column === 0 ? words[at]! * TWO_32 + words[at + 1]! : words[at + 2]!;
    });
  }

  #writeTerms(): Promise<TableInfo> {
    const words = atOnce(this.#terms.sorted());
    // A command has the position of its entry, so it moves before the messages of that entry.
    for (let next = PAIR_WORDS; next < words.length; next += PAIR_WORDS) {
      const low = words[next + 2]!;
      for (let at = next - PAIR_WORDS; at >= 0 && words[at] === words[next]; at -= PAIR_WORDS) {
        if (words[at + 1] !== words[next + 1] || words[at + 2]! <= low) break;
        words[at + PAIR_WORDS + 2] = words[at + 2]!;
        words[at + 2] = low;
      }
    }
    return this.#table(this.#terms.count, 2, (row, column) => {
      const at = row * PAIR_WORDS;
      return column === 0 ? words[at]! : words[at + 1]! * TWO_32 + words[at + 2]!;
    });
  }

  #writeNames(): Section {
    const starts = new Map<string, number>();
    let names = '';
    for (const extent of this.#extents) {
      extent.nameAt = starts.get(extent.topic) ?? names.length;
      if (extent.nameAt < names.length) continue;
      starts.set(extent.topic, names.length);
      names += `${extent.topic}\0`;
    }
    return this.#part.append(Buffer.from(names, 'latin1'));
  }

  #writeObjects<K extends string>(
    rows: readonly Record<NoInfer<K>, number>[],
    columns: readonly K[],
  ): Promise<TableInfo> {
    return this.#table(rows.length, columns.length, (row, column) => rows[row]![columns[column]!]);
  }

  #table(
    rows: number,
    columns: number,
    cell: (row: number, column: number) => number,
  ): Promise<TableInfo> {
    return writeTable(this.#part, { rows, columns, pageRows: this.#pageRows }, cell);
  }
}
