import { readUInt32, type Steps, type GroupMs } from '@raftmq/base';
import { storedPhysicalOffset, storedStoreTimestampMs, StoredView } from '@raftmq/protocol';
import { PairBuffer } from '../messageindex/pair-buffer.js';
import { PAIR_WORDS } from '../messageindex/pair-sort.js';
import { TermCollector } from '../messageindex/term-collector.js';
import { type BlockContents, type CommandFacts } from './data-format.js';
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

const TWO_32 = 2 ** 32;
/** The columns of a record, and the id of its extent. */
const WIDTH = RECORD_COLUMNS + 1;
/** The memory for a record, including the copies for sorting. */
const RECORD_BYTES = 80;
/** The same for a term. */
const TERM_BYTES = 36;
const CHUNK_BITS = 10;
const CHUNK_MASK = (1 << CHUNK_BITS) - 1;
const STEP_MASK = (1 << 13) - 1;

/** Runs long computations, with or without pauses. */
export type RunSteps = <T>(steps: Steps<T>) => T | Promise<T>;

/** Passes the terms of a collector to a function. */
export class ForwardedTerms extends PairBuffer {
  readonly #add: (hash: number, position: number) => void;

  constructor(add: (hash: number, position: number) => void) {
    super(0);
    this.#add = add;
  }

  override add(high: number, _low: number, position: number): void {
    this.#add(high, position);
  }
}

/** An extent that is being written. `nameAt` and the `firstRow` fields are set at the end. */
export interface NewExtent extends Extent {
  readonly id: number;
  readonly key: QueueKey;
  readonly isLite: boolean;
  readonly blocks: Block[];
  /** For each command with a body, its number in the extent and its due time. */
  readonly bodies: number[];
}

/**
 * Collects the tables of a file in typed arrays, and writes its index part. The result depends only on
 * what the data part has, and not on the order in which the records of different queues are added. An
 * index part that is rebuilt therefore has the checksum that the catalog lists.
 */
export class IndexBuilder {
  readonly #part: PartWriter;
  readonly #pageRows: number;
  readonly #extents: NewExtent[] = [];
  readonly #chunks: Float64Array[] = [];
  #recordCount = 0;
  /** The upper and lower half of the position, and the hash. */
  #terms = new PairBuffer(0);
  readonly #message = new StoredView();
  readonly #collector = new TermCollector(
    new ForwardedTerms((hash, at) => this.#addTerm(hash, at)),
  );
  readonly #run: RunSteps;

  constructor(part: PartWriter, pageRows: number, run: RunSteps) {
    this.#run = run;
    this.#part = part;
    this.#pageRows = pageRows;
  }

  /** An estimate of the memory that {@link write} needs. */
  get tableBytes(): number {
    return this.#recordCount * RECORD_BYTES + this.#terms.count * TERM_BYTES;
  }

  /** The positions of the records that were added, sorted. */
  positions(): Float64Array {
    return new Float64Array(this.#recordCount)
      .map((_, i) => this.#cell(i, recordColumn.POSITION))
      .sort();
  }

  /** The extents of a queue are added in offset order. */
  addExtent(
    queue: Pick<BlockContents, 'topic' | 'topicEpoch' | 'queueId' | 'isLite'>,
    fromOffset: number,
  ): NewExtent {
    const { topic, topicEpoch, queueId, isLite } = queue;
    const key = queueKey({ topic, topicEpoch, queueId });
    const extent: NewExtent = {
      id: this.#extents.length,
      key,
      isLite,
      blocks: [],
      bodies: [],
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

  /** Adds the record at `bytes[at]`, and its terms. `command` is null for a message. */
  addRecord(extent: NewExtent, bytes: Buffer, at: number, command: CommandFacts | null): void {
    const sizeBytes = readUInt32(bytes, at);
    if (command !== null) {
      const { position, entryPosition, dueMs } = command;
      if (dueMs > 0) extent.bodies.push(extent.count, dueMs);
      this.#addRow(extent, position, sizeBytes, position - entryPosition, command.storeTimestampMs);
      for (const hash of command.terms) this.#addTerm(hash, entryPosition);
      return;
    }
    const message = this.#message;
    const position = storedPhysicalOffset(bytes, at);
    message.read(bytes, at, sizeBytes);
    const tagHash = message.indexHash(extent.isLite ? message.liteTopic() : null);
    this.#addRow(extent, position, sizeBytes, tagHash, storedStoreTimestampMs(bytes, at));
    this.#collector.message(message, position);
  }

  #addRow(
    extent: NewExtent,
    position: number,
    sizeBytes: number,
    tagHash: number,
    timeMs: GroupMs,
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

  #addTerm(hash: number, position: number): void {
    this.#terms.add(Math.floor(position / TWO_32), position >>> 0, hash);
  }

  /** Call it when all blocks are written. */
  async write(file: Footer['file']): Promise<void> {
    const part = this.#part;
    const extents = this.#extents.toSorted(
      (a, b) => a.hash - b.hash || compare(a.topic, b.topic) || a.queueId - b.queueId,
    );
    const order = await this.#run(this.#assignRows(extents));
    const { name, fromPosition, endPosition, fromMs, throughMs, hasLoss } = file;
    const data = { sizeBytes: file.data.sizeBytes, checksum: file.data.checksum };
    const footer: Footer = {
      // The order of the fields is part of the checksum.
      file: { name, fromPosition, endPosition, fromMs, throughMs, hasLoss, data },
      records: await this.#table(order.length, RECORD_COLUMNS, (row, column) =>
        this.#cell(order[row]!, column),
      ),
      messages: await this.#writePositions(order, false),
      commands: await this.#writePositions(order, true),
      bodies: await this.#writeBodies(extents),
      terms: await this.#writeTerms(),
      blocks: await this.#writeObjects(
        extents.flatMap(({ blocks }) => blocks),
        BLOCK_COLUMNS,
      ),
      names: this.#writeNames(extents),
      extents: await this.#writeObjects(extents, EXTENT_COLUMNS),
      filter: part.append(encodeFilter(extents.map(({ key }) => key))),
      checksum: part.checksum,
    };
    part.append(encodeFooter(footer));
  }

  #writeBodies(sorted: readonly NewExtent[]): Promise<TableInfo> {
    const cells = sorted.flatMap(({ bodies, firstRow }) =>
      bodies.map((cell, i) => (i % 2 === 0 ? firstRow + cell : cell)),
    );
    return this.#table(cells.length / 2, 2, (row, column) => cells[2 * row + column]!);
  }

  #cell(record: number, column: number): number {
    return this.#chunks[record >>> CHUNK_BITS]![(record & CHUNK_MASK) * WIDTH + column]!;
  }

  /** @returns for each row of the file, the number of its record in the order of addition */
  *#assignRows(sorted: readonly NewExtent[]): Steps<Uint32Array> {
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
    for (let i = 0; i < order.length; i++) {
      order[nextRows[this.#cell(i, RECORD_COLUMNS)]!++] = i;
      if ((i & STEP_MASK) === 0) yield;
    }
    return order;
  }

  async #writePositions(order: Uint32Array, ofCommands: boolean): Promise<TableInfo> {
    const words = await this.#run(this.#sortPositions(order, ofCommands));
    return this.#table(words.length / PAIR_WORDS, 2, (row, column) => {
      const at = row * PAIR_WORDS;
      return column === 0 ? words[at]! * TWO_32 + words[at + 1]! : words[at + 2]!;
    });
  }

  *#sortPositions(order: Uint32Array, ofCommands: boolean): Steps<Uint32Array> {
    const pairs = new PairBuffer(0);
    for (const { queueId, firstRow, count } of this.#extents) {
      if ((queueId === COMMANDS) !== ofCommands) continue;
      for (let row = firstRow; row < firstRow + count; row++) {
        const position = this.#cell(order[row]!, recordColumn.POSITION);
        pairs.add(Math.floor(position / TWO_32), position >>> 0, row);
        if ((row & STEP_MASK) === 0) yield;
      }
    }
    return yield* pairs.sorted();
  }

  /** By hash, then by position. A stable sort compares only two words, so it takes two. */
  *#sortTerms(): Steps<Uint32Array> {
    const words = yield* this.#terms.sorted();
    const byHash = (this.#terms = new PairBuffer(0, this.#terms.count));
    for (let at = 0; at < words.length; at += PAIR_WORDS) {
      byHash.add(words[at + 2]!, words[at]!, words[at + 1]!);
      if ((byHash.count & STEP_MASK) === 0) yield;
    }
    return yield* byHash.sorted();
  }

  async #writeTerms(): Promise<TableInfo> {
    const words = await this.#run(this.#sortTerms());
    return this.#table(this.#terms.count, 2, (row, column) => {
      const at = row * PAIR_WORDS;
      return column === 0 ? words[at]! : words[at + 1]! * TWO_32 + words[at + 2]!;
    });
  }

  #writeNames(extents: readonly NewExtent[]): Section {
    const starts = new Map<string, number>();
    let names = '';
    for (const extent of extents) {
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

function compare(a: string, b: string): number {
  return Number(a > b) - Number(a < b);
}
