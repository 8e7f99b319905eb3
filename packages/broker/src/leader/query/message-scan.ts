import { MqError, Slicer, type Clock, type WallMs } from '@raftmq/base';
import { type QueueSlice, type MessageIndex } from '@raftmq/broker-store';
import {
  FilterSlicer,
  type MessageFilter,
  passesFilter,
  type Question,
  type StoredHost,
} from '@raftmq/protocol';
import { type adminProto } from '@raftmq/rpc';
import { filterFor } from '../../state/lite/delivery-queues.js';
import { offsetByTimestamp, type OffsetByTimeSource } from '../offsets/offset-by-time.js';
import { readRecords } from '../receive/selected-records.js';
import { type FoundMessage, readFoundMessage, READS_ALL, type ReadTest } from './found-message.js';
import { type Tables } from '../../state/tables/tables.js';
import { type CombinedLog } from '../../state/combined-log.js';

export interface QuerySource {
  readonly tables: Tables;
  readonly consumeQueues: OffsetByTimeSource['consumeQueues'];
  readonly log: CombinedLog;
  readonly messageIndex: Pick<MessageIndex, 'find'>;
  readonly clock: Pick<Clock, 'monotonicMs' | 'setTimer'>;
  /** This replica's address in offset message ids. */
  readonly storeHost?: () => StoredHost;
  readonly settings: {
    readonly maxQueryMessages: number;
    readonly maxQueryResponseBytes: number;
    readonly maxTraceScanBytes: number;
    readonly maxQueries: number;
  };
}

/** Whether the body of a record matches, or why it is skipped. Decompression reduces the budget. */
export type BodyTest = (
  record: Buffer,
  budget: { leftBytes: number },
) => Promise<boolean | 'notJson' | 'tooLarge' | 'unreadable'>;

export interface ListQuery {
  readonly topic: string;
  /** null = all queues. */
  readonly queueId: number | null;
  /** Where to start in each queue. `newest` is before the last `countMax` messages. */
  readonly start:
    | { readonly kind: 'offset'; readonly offset: number }
    | { readonly kind: 'offsets'; readonly offsets: readonly number[] }
    | { readonly kind: 'time'; readonly timestampMs: WallMs }
    | { readonly kind: 'newest' | 'end' };
  readonly countMax: number;
  /** Reads the messages before the start, newest first. */
  readonly newestFirst?: boolean;
  /** Applied before `filters`. Leave it out if the user may read the whole topic. */
  readonly mayRead?: ReadTest;
  /** A message must pass all of them. */
  readonly filters?: readonly MessageFilter[];
  /** Applied to the messages that pass `filters`. */
  readonly bodyTest?: BodyTest | undefined;
  /** Store time, both inclusive; 0 = no limit. */
  readonly fromMs?: WallMs;
  readonly throughMs?: WallMs;
  /** The number of messages to examine; 0 = the default. */
  readonly scanMax?: number;
}

export interface ListResponse {
  readonly messages: readonly FoundMessage[];
  /** The log position of the next message to examine; null if there is none. */
  readonly nextPosition: number | null;
  /** Where the next page starts in each queue that was read. */
  readonly nextOffsets: readonly number[];
  readonly scanned: number;
  /** The messages in the range that were not examined. */
  readonly remaining: number;
  readonly skipped: readonly adminProto.SkippedBody[];
}

/** The ConsumeQueue entry of the next message to examine. */
interface Entry {
  readonly walk: QueueWalk;
  readonly offset: number;
  readonly position: number;
  readonly sizeBytes: number;
  readonly tagHash: number;
}

/** An entry that passed the filters; with its record if that was read. */
type Passed = readonly [entry: Entry, record: Buffer | null];

/** The limits of one call with a body test. */
const BODY_SCAN_MAX = { durationMs: 1_000, skipped: 1_000 } as const;
const SCAN_DEFAULT = 10_000;
const SCAN_MAX = 100_000;
/** The limits on the records that a scan reads together. */
const BATCH = { messages: 128, sizeBytes: 1024 * 1024 } as const;
const ENTRIES_PER_READ = 64;

/** Walks the unexamined offsets `low` to `high` (exclusive) of one queue from either end. */
class QueueWalk {
  readonly queueId: number;
  low: number;
  high: number;
  readonly #read: (offset: number, count: number) => QueueSlice;
  #slice: QueueSlice | null = null;

  constructor(
    queueId: number,
    read: (offset: number, count: number) => QueueSlice,
    low: number,
    high: number,
  ) {
    this.queueId = queueId;
    this.#read = read;
    this.low = low;
    this.high = high;
  }

  peek(newestFirst: boolean): Entry | null {
    while (this.low < this.high) {
      const offset = newestFirst ? this.high - 1 : this.low;
      const slice = this.#slice;
      const at = offset - (slice?.fromOffset ?? 0);
      if (slice !== null && at >= 0 && at < slice.count) {
        const position = slice.positions[at]!;
        const sizeBytes = slice.sizesBytes[at]!;
        return { walk: this, offset, position, sizeBytes, tagHash: slice.tagHashes[at]! };
      }
      const from = newestFirst ? Math.max(this.low, this.high - ENTRIES_PER_READ) : offset;
      const { fromOffset, count } = (this.#slice = this.#read(from, ENTRIES_PER_READ));
      // Retention, a purge or a deletion of the topic may have removed messages meanwhile.
      if (fromOffset > from) this.low = Math.min(fromOffset, this.high);
      if (count === 0 || fromOffset + count <= offset) this.low = this.high;
    }
    return null;
  }

  pass({ offset }: Entry, newestFirst: boolean): void {
    if (newestFirst) this.high = offset;
    else this.low = offset + 1;
  }

  /** Makes an entry that was passed unexamined again. */
  restore({ offset }: Entry): void {
    this.low = Math.min(this.low, offset);
    this.high = Math.max(this.high, offset + 1);
  }
}

/** Merges the queues by log position, which is the storage order within a broker group. */
class Merge {
  readonly #newestFirst: boolean;
  /** The next entry of each queue that has one; the very next entry is last. */
  readonly #heads: Entry[] = [];

  private constructor(newestFirst: boolean) {
    this.#newestFirst = newestFirst;
  }

  static async of(
    { clock }: QuerySource,
    walks: readonly QueueWalk[],
    newestFirst: boolean,
  ): Promise<Merge> {
    const merge = new Merge(newestFirst);
    await new Slicer(clock).each(walks, (walk) => merge.#insert(walk));
    return merge;
  }

  get next(): Entry | undefined {
    return this.#heads.at(-1);
  }

  /** Takes up to `count` entries, or fewer if they reach `sizeBytesMax`. */
  take(count: number, sizeBytesMax = Infinity): Entry[] {
    const taken: Entry[] = [];
    for (let sizeBytes = 0; taken.length < count && sizeBytes < sizeBytesMax;) {
      const entry = this.#heads.pop();
      if (entry === undefined) break;
      entry.walk.pass(entry, this.#newestFirst);
      this.#insert(entry.walk);
      taken.push(entry);
      sizeBytes += entry.sizeBytes;
    }
    return taken;
  }

  #insert(walk: QueueWalk): void {
    const entry = walk.peek(this.#newestFirst);
    if (entry === null) return;
    const before = this.#heads.findLastIndex(
      ({ position }) => position < entry.position === this.#newestFirst,
    );
    this.#heads.splice(before + 1, 0, entry);
  }
}

/** Applies a body test within the limits of one call. */
class BodyScan {
  readonly skipped: adminProto.SkippedBody[] = [];
  readonly #test: BodyTest;
  readonly #clock: QuerySource['clock'];
  readonly #budget: { leftBytes: number };
  /** Set by the first test, so that every call makes progress. */
  #endsAtMs: number | null = null;

  constructor({ clock, settings }: QuerySource, test: BodyTest) {
    this.#test = test;
    this.#clock = clock;
    this.#budget = { leftBytes: settings.maxTraceScanBytes };
  }

  get isAtLimit(): boolean {
    return (
      this.#budget.leftBytes <= 0 ||
      this.skipped.length >= BODY_SCAN_MAX.skipped ||
      this.#clock.monotonicMs() >= (this.#endsAtMs ?? Infinity)
    );
  }

  async matches({ walk, offset }: Entry, record: Buffer): Promise<boolean> {
    this.#endsAtMs ??= this.#clock.monotonicMs() + BODY_SCAN_MAX.durationMs;
    const result = await this.#test(record, this.#budget);
    if (typeof result === 'boolean') return result;
    this.skipped.push({ queueId: walk.queueId, queueOffset: offset, reason: result });
    return false;
  }
}

/**
 * Reads the messages of a topic that pass the filters, until the response is full or the scan
 * budget is used up. Every call makes progress, and `nextOffsets` continues without gap or repeat.
 * @throws MqError BAD_REQUEST for a queue that the topic does not have
 */
export async function scanMessages(
  source: QuerySource,
  query: ListQuery,
  queues: number,
): Promise<ListResponse> {
  const { settings } = source;
  const { newestFirst = false, mayRead = READS_ALL } = query;
  const type = source.tables.topics.get(query.topic)?.config.type;
  const filters = query.filters?.map((filter) => filterFor(type, filter)) ?? [];
  const countMax = Math.min(query.countMax, settings.maxQueryMessages);
  const scanMax = Math.min(query.scanMax || SCAN_DEFAULT, SCAN_MAX);
  const walks = await openWalks(source, query, queues, countMax);
  const merge = await Merge.of(source, walks, newestFirst);
  const messages: FoundMessage[] = [];
  const used = { scanned: 0, scanBytes: 0, responseBytes: 0 };
  const bodies = query.bodyTest && new BodyScan(source, query.bodyTest);
  let unread: readonly Entry[] = [];
  const slicer = new Slicer(source.clock);
  while (unread.length === 0 && messages.length < countMax) {
    if (used.scanned >= scanMax || used.scanBytes >= settings.maxTraceScanBytes) break;
    if (slicer.isDue) await slicer.pause();
    const entries = merge.take(Math.min(BATCH.messages, scanMax - used.scanned), BATCH.sizeBytes);
    if (entries.length === 0) break;
    const passed =
      filters.length > 0 || bodies || mayRead !== READS_ALL
        ? await passing(source, entries, mayRead, filters, used)
        : entries.map((entry): Passed => [entry, null]);
    for (const [entry, record] of passed) {
      const responseBytes = used.responseBytes + entry.sizeBytes;
      const isTooLarge = messages.length > 0 && responseBytes > settings.maxQueryResponseBytes;
      if (messages.length === countMax || isTooLarge || bodies?.isAtLimit) {
        unread = entries.slice(entries.indexOf(entry));
        break;
      }
      if (slicer.isDue) await slicer.pause();
      if (bodies && !(await bodies.matches(entry, record!))) continue;
      used.responseBytes = responseBytes;
      const found = await readFoundMessage(source, entry.position);
      if (found !== null) messages.push(found);
    }
    used.scanned += entries.length - unread.length;
  }
  for (const entry of unread) entry.walk.restore(entry);
  return {
    messages,
    nextPosition: (unread[0] ?? merge.next)?.position ?? null,
    nextOffsets: walks.map(({ low, high }) => (newestFirst ? high : low)),
    scanned: used.scanned,
    skipped: bodies?.skipped ?? [],
    remaining: walks.reduce((total, { low, high }) => total + Math.max(0, high - low), 0),
  };
}

/** The entries whose messages pass the filters. The tag hash saves most reads of a tag filter. */
async function passing(
  { log, clock }: QuerySource,
  entries: readonly Entry[],
  mayRead: ReadTest,
  filters: readonly MessageFilter[],
  used: { scanBytes: number },
): Promise<readonly Passed[]> {
  // The bytes that are read decide where the scan stops, so they must not depend on a hidden tag.
  const possible = entries.filter(
    ({ tagHash }) =>
      mayRead !== READS_ALL || filters.every(({ tagHashes }) => tagHashes?.has(tagHash) ?? true),
  );
  const records = await readRecords(log, possible);
  const slicer = new FilterSlicer(clock, 'background');
  const passes: Question<boolean> = (record, evaluation) =>
    mayRead(record) && filters.every((filter) => passesFilter(filter, record, evaluation));
  const passed: Passed[] = [];
  for (const [i, entry] of possible.entries()) {
    used.scanBytes += entry.sizeBytes;
    const record = records[i] ?? null;
    if (record !== null && (await slicer.ask(record, passes))) passed.push([entry, record]);
  }
  return passed;
}

async function openWalks(
  source: QuerySource,
  query: ListQuery,
  queues: number,
  countMax: number,
): Promise<readonly QueueWalk[]> {
  const { topic, queueId, start, newestFirst = false } = query;
  if (queueId !== null && queueId >= queues)
    throw new MqError('BAD_REQUEST', `topic ${topic} has ${queues} queues, 0 to ${queues - 1}`);
  const ids = queueId === null ? Array.from({ length: queues }, (_, id) => id) : [queueId];
  const walks: QueueWalk[] = [];
  const slicer = new Slicer(source.clock);
  for (const id of ids) {
    if (slicer.isDue) await slicer.pause();
    walks.push(await openWalk(source, query, id));
  }
  if (start.kind !== 'newest' || newestFirst) return walks;
  const ends = walks.map(({ high }) => high);
  (await Merge.of(source, walks, true)).take(countMax);
  for (const [at, walk] of walks.entries()) [walk.low, walk.high] = [walk.high, ends[at]!];
  return walks;
}

async function openWalk(
  source: QuerySource,
  query: ListQuery,
  queueId: number,
): Promise<QueueWalk> {
  const { consumeQueues } = source;
  const { topic, start, newestFirst = false, fromMs = 0, throughMs = 0 } = query;
  const offsetAt = (ms: WallMs): Promise<number> =>
    offsetByTimestamp(source, topic, queueId, source.tables.clock.corrections.toGroupMs(ms));
  const end = consumeQueues.maxOffset(topic, queueId);
  let low = fromMs > 0 ? await offsetAt(fromMs) : consumeQueues.minOffset(topic, queueId);
  let high = throughMs > 0 ? await offsetAt(throughMs + 1) : end;
  let at = end;
  if (start.kind === 'offset') at = start.offset;
  else if (start.kind === 'time') at = await offsetAt(start.timestampMs);
  else if (start.kind === 'offsets') {
    at = Math.max(0, start.offsets[queueId] ?? 0);
    // An offset past the end means that the topic was recreated.
    if (at > end) at = 0;
  }
  if (newestFirst) high = Math.min(high, at);
  else if (start.kind !== 'newest') low = Math.max(low, at);
  const read = (offset: number, count: number): QueueSlice =>
    consumeQueues.read(topic, queueId, offset, count);
  return new QueueWalk(queueId, read, low, high);
}
