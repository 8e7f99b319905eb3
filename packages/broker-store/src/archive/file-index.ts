import { type FindRange } from '../messageindex/message-index.js';
import { type Term } from '../messageindex/term-collector.js';
import { Cache, type CacheBudget } from './cache.js';
import {
  BLOCK_COLUMNS,
  COMMANDS,
  EXTENT_COLUMNS,
  hasValidSizes,
  readFooter,
  recordColumn,
  type Block,
  type Extent,
  type QueueKey,
} from './layout.js';
import { firstWhere, PagedTable } from './paged-table.js';
import { readSection, type PartReader, type Section } from './part.js';
import { type ArchiveFileInfo } from './ports.js';
import { QueueFilter } from './queue-filter.js';

const NO_EXTENTS: readonly Extent[] = [];

/**
 * The index part of one file. Only the footer and the queue filter stay in memory. The constructor
 * and the methods throw the errors of the part.
 */
export class FileIndex {
  readonly info: ArchiveFileInfo;
  readonly filter: QueueFilter;
  readonly extents: PagedTable;
  readonly records: PagedTable;
  /** (position, row in `records`), by position. */
  readonly commands: PagedTable;
  /** (row in `records`, due time) of the commands that have the body of a message, by row. */
  readonly bodies: PagedTable;
  readonly #messages: PagedTable;
  /** (hash, position), sorted. */
  readonly terms: PagedTable;
  readonly #blocks: PagedTable;
  readonly #names: Section;
  readonly #part: PartReader;
  readonly #cache: Cache<Buffer | Float64Array>;

  constructor(part: PartReader, name: string, budget: CacheBudget) {
    const [footer, info] = readFooter(part, name);
    const cache = (this.#cache = new Cache(budget));
    this.info = info;
    this.filter = new QueueFilter(readSection(part, footer.filter));
    this.extents = new PagedTable(footer.extents, part, cache);
    this.records = new PagedTable(footer.records, part, cache);
    this.commands = new PagedTable(footer.commands, part, cache);
    this.bodies = new PagedTable(footer.bodies, part, cache);
    this.terms = new PagedTable(footer.terms, part, cache);
    this.#messages = new PagedTable(footer.messages, part, cache);
    this.#blocks = new PagedTable(footer.blocks, part, cache);
    this.#names = footer.names;
    this.#part = part;
  }

  get blockCount(): number {
    return this.#blocks.rows;
  }

  extent(row: number): Extent {
    const section = this.#names;
    const names = (this.#cache.get(section.at) ??
      this.#cache.set(section.at, readSection(this.#part, section), section.sizeBytes)) as Buffer;
    const cells = readRow(this.extents, row, EXTENT_COLUMNS);
    const topic = names.toString('latin1', cells.nameAt, names.indexOf(0, cells.nameAt));
    return Object.assign(cells, { topic });
  }

  *allExtents(): Iterable<Extent> {
    for (let row = 0; row < this.extents.rows; row++) yield this.extent(row);
  }

  /** The extents of a queue, by offset. There are several only if messages were lost. */
  extentsOf(key: QueueKey): readonly Extent[] {
    if (!this.filter.mayContain(key)) return NO_EXTENTS;
    const found: Extent[] = [];
    const end = this.extents.rowsBelow(key.high + 1);
    for (let row = this.extents.rowsBelow(key.high); row < end; row++) {
      const extent = this.extent(row);
      if (extent.topic !== key.topic || extent.queueId !== key.queueId) continue;
      if (key.queueId === COMMANDS || extent.topicEpoch === key.topicEpoch) found.push(extent);
    }
    return found;
  }

  /** The number of the block that has a row of `records`. */
  blockOf(row: number): number {
    return this.#blocks.rowsBelow(row + 1) - 1;
  }

  block(blockNumber: number): Block {
    const block = readRow(this.#blocks, blockNumber, BLOCK_COLUMNS);
    if (hasValidSizes(block) && block.firstRow + block.count <= this.records.rows) return block;
    throw this.#part.damaged(`block ${blockNumber} has an invalid size`);
  }

  /** The row of a record that starts in the range, or -1. */
  rowIn(fromPosition: number, endPosition: number): number {
    for (const table of [this.#messages, this.commands]) {
      const i = table.rowsBelow(fromPosition);
      if (i < table.rows && table.cell(i, 0) < endPosition) return table.cell(i, 1);
    }
    return -1;
  }

  /** The position of the entry of a command. */
  entryPosition(row: number): number {
    const { records } = this;
    return records.cell(row, recordColumn.POSITION) - records.cell(row, recordColumn.TAG_HASH);
  }

  find({ high }: Term, range: FindRange): number[] {
    const { terms } = this;
    const last = terms.rowsBelow(high + 1);
    const from = firstWhere(
      terms.rowsBelow(high),
      last,
      (i) => terms.cell(i, 1) >= range.fromPosition,
    );
    const end = firstWhere(from, last, (i) => terms.cell(i, 1) >= range.endPosition);
    return Array.from({ length: Math.min(end - from, range.countMax) }, (_, i) =>
      terms.cell(range.ascending ? from + i : end - 1 - i, 1),
    );
  }

  clearCache(): void {
    this.#cache.clear();
  }
}

function readRow<K extends string>(
  table: PagedTable,
  row: number,
  columns: readonly K[],
): Record<K, number> {
  const cells = {} as Record<K, number>;
  columns.forEach((name, column) => (cells[name] = table.cell(row, column)));
  return cells;
}
