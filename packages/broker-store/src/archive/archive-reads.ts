import {
  Listeners,
  MqError,
  Slicer,
  type Steps,
  type SchedulingClock,
  type GroupMs,
} from '@raftmq/base';
import { isStoredMessage } from '@raftmq/protocol';
import { type FindRange, type Found } from '../messageindex/message-index.js';
import { type Term } from '../messageindex/term-collector.js';
import { type QueueSlice } from '../ports.js';
import { BlockReader, type BlockLimits } from './block-reader.js';
import { Coverage, requireSource, type Source, type Span } from './coverage.js';
import { COMMANDS, queueKey, recordColumn } from './layout.js';
import { liveRows } from './live-commands.js';
import { type LoadedBlock } from './loaded-block.js';
import { type LocalFiles } from './local-files.js';
import { isUnavailable, unavailable } from './local-part.js';
import {
  type ArchiveCatalog,
  type ArchivedQueue,
  type ArchivedRecord,
  type ArchiveExtent,
  type ArchiveFileInfo,
  type ArchiveFiles,
  type ArchiveReader,
  type LiveTopic,
  type PositionRange,
} from './ports.js';
import { offsetAt, QueueLookup } from './queue-lookup.js';

const COMMANDS_PER_STEP = 256;
/** A read is repeated if the files changed while it ran. */
const ATTEMPTS_MAX = 3;

export interface ArchiveReadsOptions {
  /** Returns the same object until the catalog changes. It is not called while the store opens. */
  readonly catalog: () => ArchiveCatalog;
  readonly clock: SchedulingClock;
}

/** Some of the adjacent records of one read are deleted or lost. Read them separately. */
export class PartialRunError extends MqError {}

/** The read side of the store. */
export class ArchiveReads implements ArchiveReader {
  readRemote: ArchiveFiles['readRemote'] = null;
  readonly onRemoteDamage = new Listeners<[file: ArchiveFileInfo]>();
  protected readonly blocks: BlockReader;
  protected failedReads = 0;
  readonly #options: ArchiveReadsOptions;
  readonly #local: LocalFiles;
  readonly #queues = new QueueLookup();
  #coverage: Coverage | undefined;

  constructor(options: ArchiveReadsOptions, local: LocalFiles, limits: BlockLimits) {
    this.#options = options;
    this.#local = local;
    this.blocks = new BlockReader(limits, this);
  }

  get catalog(): ArchiveCatalog {
    return this.#options.catalog();
  }

  cachedRecord(position: number, sizeBytes: number): Buffer | null {
    const source = this.coverage().spanAt(position)?.source ?? null;
    if (source === null) return null;
    const records: Buffer[] = [];
    let readBytes = 0;
    try {
      while (readBytes < sizeBytes) {
        const row = this.#queues.rowAt(source.tables, position + readBytes);
        const block = row < 0 ? undefined : this.blocks.cached(source, row);
        if (block === undefined) return null;
        const record = block.run(row, sizeBytes - readBytes);
        if (record.length === sizeBytes && readBytes === 0) return record;
        records.push(record);
        readBytes += record.length;
      }
    } catch {
      // The caller continues with readRecord, which reports the failure.
      return null;
    }
    return readBytes === sizeBytes ? joined(records) : null;
  }

  readRecord(position: number, sizeBytes: number): Promise<Buffer | null> {
    const read = (): Promise<Buffer | null> => this.#readRuns(position, sizeBytes);
    // Most records of a batch wait for the block that its first record loads. Each costs one promise.
    return (
      this.#loadingAt(position)?.then((block) => block.find(position, sizeBytes) ?? read(), read) ??
      read()
    );
  }

  /** The running load of the block with `position`. Loads from the bucket are too costly to repeat. */
  #loadingAt(position: number): Promise<LoadedBlock> | undefined {
    try {
      const source = this.coverage().spanAt(position)?.source;
      if (source?.info.location !== '') return undefined;
      const row = this.#queues.rowAt(source.tables, position);
      return row < 0 ? undefined : this.blocks.loading(source, row);
    } catch {
      // The full read reports the failure.
      return undefined;
    }
  }

  async #readRuns(position: number, sizeBytes: number): Promise<Buffer | null> {
    const records: Buffer[] = [];
    let readBytes = 0;
    while (readBytes < sizeBytes) {
      const found = await this.#runAt(position + readBytes, sizeBytes - readBytes);
      if (found === null) break;
      records.push(found.record);
      readBytes += found.record.length;
    }
    if (readBytes === sizeBytes) return joined(records);
    const span = this.coverage().spanAt(position);
    if (span === undefined || requireSource(span).tables.rowIn(position, position + sizeBytes) < 0)
      return null;
    throw new PartialRunError(
      'ARCHIVE_UNAVAILABLE',
      `the archive has only some records of the ${sizeBytes} bytes at position ${position}`,
    );
  }

  recordAt(position: number): Promise<ArchivedRecord | null> {
    return this.#runAt(position, 0);
  }

  async *commands(topic: string | null, range: PositionRange): AsyncIterable<ArchivedRecord> {
    const slicer = new Slicer(this.#options.clock);
    for (let from = range.fromPosition, last = -1; from < Infinity;) {
      if (slicer.isDue) await slicer.pause();
      const step = this.#lookUp((coverage) =>
        scanCommands(coverage.spans[coverage.indexAt(from)], topic, range, from),
      );
      from = step.next;
      for (const position of step.positions) {
        // A command about several topics has a row for each.
        if (position === last) continue;
        last = position;
        const found = await this.recordAt(position);
        if (found !== null) yield found;
      }
    }
  }

  readQueue(queue: ArchivedQueue, fromOffset: number, countMax: number): QueueSlice {
    return this.#lookUp(({ spans }) => this.#queues.read(spans, queue, fromOffset, countMax));
  }

  offsetAt(queue: ArchivedQueue, timeMs: GroupMs): number {
    return this.#lookUp(({ spans }) => offsetAt(spans, queue, timeMs));
  }

  async find(term: Term, range: FindRange): Promise<Found> {
    const slicer = new Slicer(this.#options.clock);
    const { ascending } = range;
    const positions: number[] = [];
    let missingBytes = 0;
    let from = range.fromPosition;
    let end = Math.min(range.endPosition, this.catalog.endPosition);
    while (positions.length < range.countMax) {
      if (slicer.isDue) await slicer.pause();
      const coverage = this.coverage();
      from = Math.max(from, coverage.catalog.startPosition);
      if (from >= end) break;
      const span = coverage.spanAt(ascending ? from : end - 1)!;
      const fromPosition = Math.max(from, span.fromPosition);
      const endPosition = Math.min(end, span.endPosition);
      const countMax = range.countMax - positions.length;
      const found = findIn(span, term, { fromPosition, endPosition, ascending, countMax });
      if (found === null && coverage.version !== this.#local.version) continue;
      if (found === null) missingBytes += endPosition - fromPosition;
      else for (const position of found) positions.push(position);
      if (ascending) from = endPosition;
      else end = fromPosition;
    }
    return { positions, missingBytes };
  }

  extents(name: string): Iterable<ArchiveExtent> | null {
    return this.#local.files.get(name)?.tables?.allExtents() ?? null;
  }

  *liveCommands(
    name: string,
    topic: string,
    live: LiveTopic,
  ): Steps<{ count: number; dueTimesMs: number[] }> {
    const tables = this.#local.files.get(name)?.tables;
    if (!tables) throw unavailable(`this replica has no index part of archive file ${name}`);
    const [extent] = tables.extentsOf(queueKey({ topic, topicEpoch: 0, queueId: COMMANDS }));
    if (extent?.topicEpoch !== live.epoch) return { count: 0, dueTimesMs: [] };
    const { firstRow, dueTimesMs } = yield* liveRows(tables, extent, live);
    return { count: extent.firstRow + extent.count - firstRow + dueTimesMs.length, dueTimesMs };
  }

  protected coverage(): Coverage {
    const { catalog } = this;
    if (this.#coverage?.catalog !== catalog || this.#coverage.version !== this.#local.version)
      this.#coverage = new Coverage(catalog, this.#local);
    return this.#coverage;
  }

  /** Like `recordAt`, but `record` continues with the adjacent records of its block within `bytesMax`. */
  async #runAt(position: number, bytesMax: number): Promise<ArchivedRecord | null> {
    for (let attempt = 1; ; attempt++) {
      const coverage = this.coverage();
      const span = coverage.spanAt(position);
      if (span === undefined || !Number.isInteger(position)) return null;
      try {
        return await this.#runIn(requireSource(span), position, bytesMax);
      } catch (error) {
        for (const source of coverage.alternatives(span, position)) {
          const found = await this.#runIn(source, position, bytesMax).catch(() => null);
          if (found !== null) return found;
        }
        const next = this.coverage().spanAt(position);
        // A failed request to the bucket is not repeated because another file changed.
        const isSameObject =
          span.listed.location !== '' &&
          next?.listed.location === span.listed.location &&
          next.source?.tables === span.source?.tables;
        if (next === span || isSameObject || attempt === ATTEMPTS_MAX) this.#fail(error);
      }
    }
  }

  async #runIn(source: Source, position: number, bytesMax: number): Promise<ArchivedRecord | null> {
    const { tables } = source;
    const row = this.#queues.rowAt(tables, position);
    if (row < 0) return null;
    const record = (await this.blocks.read(source, row)).run(row, bytesMax);
    const storeTimestampMs = tables.records.cell(row, recordColumn.TIME);
    const entryPosition = isStoredMessage(record) ? position : tables.entryPosition(row);
    return { record, position, storeTimestampMs, entryPosition };
  }

  /** Repeats a lookup that found new damage, because older files may replace the damaged one. */
  #lookUp<T>(read: (coverage: Coverage) => T): T {
    for (let attempt = 1; ; attempt++) {
      const coverage = this.coverage();
      try {
        return read(coverage);
      } catch (error) {
        if (coverage.version === this.#local.version || attempt === ATTEMPTS_MAX) this.#fail(error);
      }
    }
  }

  #fail(error: unknown): never {
    this.failedReads++;
    throw error;
  }
}

function joined(records: readonly Buffer[]): Buffer {
  return records.length === 1 ? records[0]! : Buffer.concat(records);
}

/** @returns null if the span is unavailable */
function findIn({ source }: Span, term: Term, range: FindRange): number[] | null {
  try {
    return source?.tables.find(term, range) ?? null;
  } catch (error) {
    if (isUnavailable(error)) return null;
    throw error;
  }
}

/** Some matching commands from the position `from` on. `next` is Infinity after the last one. */
function scanCommands(
  span: Span | undefined,
  topic: string | null,
  range: PositionRange,
  from: number,
): { positions: number[]; next: number } {
  const positions: number[] = [];
  if (span === undefined || Math.max(span.fromPosition, range.fromPosition) >= range.endPosition)
    return { positions, next: Infinity };
  const { tables } = requireSource(span);
  const { commands } = tables;
  const rows =
    topic === null
      ? { firstRow: 0, count: Infinity }
      : tables.extentsOf(queueKey({ topic, topicEpoch: 0, queueId: COMMANDS }))[0];
  if (rows === undefined) return { positions, next: span.endPosition };
  for (let i = commands.rowsBelow(from), count = 0; i < commands.rows; i++, count++) {
    const position = commands.cell(i, 0);
    const row = commands.cell(i, 1);
    if (count >= COMMANDS_PER_STEP && position > from) return { positions, next: position };
    if (position >= range.endPosition && tables.entryPosition(row) >= range.endPosition) break;
    const isOfTopic = row >= rows.firstRow && row < rows.firstRow + rows.count;
    if (isOfTopic && tables.entryPosition(row) >= range.fromPosition) positions.push(position);
  }
  return { positions, next: span.endPosition };
}
