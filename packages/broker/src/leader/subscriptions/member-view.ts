import { assert, type GroupMs } from '@raftmq/base';
import { type CommitLogReader } from '@raftmq/broker-store';
import {
  ALL_MESSAGES,
  filterOfKey,
  passesFilter,
  propertyName,
  storedQueueOffset,
  storedStoreTimestampMs,
  type Evaluation,
  type FilterSlicer,
  type MessageFilter,
  type Question,
} from '@raftmq/protocol';
import { type ReceiveRequest } from '../../messaging.js';
import { type Delivery } from '../../state/deliveries/rows.js';
import { isLiteQueueId } from '../../state/lite/lite-queue-ids.js';
import { type ReadableQueues } from '../../state/trimmed-queues.js';
import { namedTopic, numberIn } from '../dead-letters/failed-copies.js';
import { storeCopies, type DeferralOptions, type PassedMessage } from './deferrals.js';
import { isLive, type Overlap, type Stop } from './overlap.js';
import { type SubscriptionWatch } from './subscription-watch.js';
import { MOVE_INTERVAL_MS_MAX, RECHECK_MS, WAIT_MS_MAX } from '../consumers/timings.js';

export interface MemberViewOptions extends DeferralOptions {
  readonly consumeQueues: ReadableQueues;
  readonly log: Pick<CommitLogReader, 'cachedRecord' | 'readRecord'>;
  readonly watch: SubscriptionWatch;
}

/** A member that reads a topic. */
export type Reader = Pick<ReceiveRequest, 'group' | 'topic' | 'filter' | 'clientId'>;

interface ViewParts {
  readonly overlap: Overlap;
  readonly reader: Reader;
  /**
   * What the reader does with another member's message: copy it to the retry topic, stop before it,
   * or stop and also leave its queues to the other members.
   */
  readonly mode: 'defer' | 'stop' | 'yield';
  /** The filters that may select more than the reader's. */
  readonly others: readonly MessageFilter[];
  /** When reading the retry topic: the member's filter key by topic. */
  readonly retryFilters: ReadonlyMap<string, string> | null;
  readonly yielded: () => void;
}

/** What a reader takes of the messages that it has scanned. */
interface Division {
  readonly own: readonly Buffer[];
  /** The reader must not pass this offset; Infinity if it may pass all of them. */
  readonly endOffset: number;
  /** The number of messages that were copied to the retry or dead-letter topic. */
  readonly copied: number;
}

/** Who selects a message. For another member's: when the last subscription to it ended, or Infinity. */
type Wanted = GroupMs | 'own' | 'none';

/** The limits of one search for the reader's next retry. */
const SEARCH_MAX = 1_024;
const SEARCH_BYTES_MAX = 4 * 1024 * 1024;

/** Separates a member's messages from those that only other members of its group select. */
export class MemberView {
  /** The filter to scan with. It selects the messages of all members. */
  readonly filter: MessageFilter;
  readonly mode: ViewParts['mode'];
  readonly #options: MemberViewOptions;
  readonly #parts: ViewParts;

  constructor(options: MemberViewOptions, parts: ViewParts) {
    this.#options = options;
    this.#parts = parts;
    this.mode = parts.mode;
    this.filter = anyOf([parts.reader.filter, ...parts.others]);
  }

  /** The offset at which the reader has just stopped, so that a scan need not read it; or Infinity. */
  stopOffset(queueId: number): number {
    const stop = this.#parts.overlap.stops.get(this.#key(queueId));
    if (stop === undefined || stop.isPassed) return Infinity;
    if (this.#options.clock.wallMs() >= stop.checkedAtMs + RECHECK_MS) return Infinity;
    const state = this.#state(queueId);
    const isTaken =
      state?.kind === 'concurrent' && !isLiteQueueId(queueId)
        ? stop.offset < state.nextOffset
        : state?.isConsumed(stop.offset);
    return isTaken === true ? Infinity : stop.offset;
  }

  /**
   * Resolves when the reader may pass all messages below the result's `endOffset`.
   * @param records messages of one queue that {@link filter} selects, by ascending offset
   * @param leased the offsets among them that are delivered again; only a lite topic stops at them
   * @throws MqError if the copies may not have been stored
   */
  async divide(
    queueId: number,
    records: readonly Buffer[],
    slicer: FilterSlicer,
    leased?: ReadonlySet<number>,
  ): Promise<Division> {
    const { tables, leadership } = this.#options;
    const { group } = this.#parts.reader;
    const groupEpoch = tables.groups.get(group)?.epoch ?? 0;
    const state = this.#state(queueId);
    const isLite = isLiteQueueId(queueId);
    const among = isLite ? this.#subscriberFilters(queueId) : null;
    const own: Buffer[] = [];
    const passed: PassedMessage[] = [];
    const wantedOf: Question<Wanted> = (record, evaluation) =>
      this.#wantedUntilMs(record, evaluation, among);
    let endOffset = Infinity;
    for (const record of records) {
      const offset = storedQueueOffset(record);
      const isLeased = leased?.has(offset) === true;
      const asked = slicer.ask(record, wantedOf);
      const wanted = asked instanceof Promise ? await asked : asked;
      if (wanted === 'none') continue;
      // A FIFO batch that is repeated for a lost response stays with its client.
      if (wanted === 'own' || (isLeased && state?.kind === 'ordered')) {
        own.push(record);
        continue;
      }
      if (state?.isConsumed(offset) === true) continue;
      let sinceMs: GroupMs | 'expired' | 'stop';
      if (!leadership.serves) sinceMs = 'stop';
      else if (!isLite && (this.mode === 'defer' || isLeased))
        sinceMs = await this.#defer(queueId, record, wanted, isLeased, slicer);
      else sinceMs = own.length > 0 ? 'stop' : this.#waitInOrder(queueId, record, wanted);
      // Redeliveries are limited in number, and a reader cannot stop before one.
      if (sinceMs !== 'stop' && !isLeased && this.#options.isDiskFull())
        sinceMs = this.#wait(queueId, record);
      if (sinceMs === 'stop') {
        endOffset = offset;
        break;
      }
      if (sinceMs !== 'expired') {
        assert(!isLite, 'a lite topic makes no copy in the retry topic');
        assert(
          this.mode === 'defer' || isLeased,
          'an ordered queue makes no copy in the retry topic',
        );
      }
      passed.push({ record, sinceMs, attempts: state?.history(offset)?.attempts ?? 0 });
    }
    await storeCopies(this.#options, group, groupEpoch, passed);
    return { own, endOffset, copied: passed.length };
  }

  /** The filter keys of a lite topic's subscribers; null if they may have any of the group's. */
  #subscriberFilters(queueId: number): ReadonlySet<string> | null {
    const { tables, watch } = this.#options;
    const { group, topic } = this.#parts.reader;
    if (tables.groups.get(group)?.config.liteWildcard === true) return null;
    const keys = new Set<string>();
    for (const { clientId } of tables.lite.subscribers({ topic, group, queueId })) {
      const key = watch.ofMember(clientId, group).get(topic);
      if (key === undefined || this.#parts.overlap.topics.get(topic)?.has(key) !== true)
        return null;
      keys.add(key);
    }
    return keys;
  }

  /** @param among the keys of the live filters that count; null for all */
  #wantedUntilMs(
    record: Buffer,
    evaluation: Evaluation,
    among: ReadonlySet<string> | null = null,
  ): Wanted {
    const { overlap, reader, retryFilters } = this.#parts;
    const topic = this.#topicOf(record);
    const own = this.#ownFilter(topic);
    if (own !== null && passesFilter(own, record, evaluation)) return 'own';
    const storedAtMs = this.#waitsSinceMs(record);
    let untilMs = -1;
    const filters = overlap.topics.get(topic);
    const ownSinceMs =
      (retryFilters === null ? filters?.get(reader.filter.key)?.sinceMs : null) ?? Infinity;
    for (const { filter, sinceMs, endedAtMs } of filters?.values() ?? []) {
      // A `*` that joined later and has left, such as a tool, does not claim the earlier backlog.
      const wasTemporary = filter === ALL_MESSAGES && endedAtMs < Infinity && ownSinceMs < sinceMs;
      if (wasTemporary && storedAtMs < sinceMs) continue;
      if (endedAtMs === Infinity && among?.has(filter.key) === false) continue;
      if (storedAtMs <= endedAtMs && passesFilter(filter, record, evaluation))
        untilMs = Math.max(untilMs, endedAtMs);
    }
    if (untilMs >= 0) return untilMs;
    // A retry that no member selects goes to any member.
    return retryFilters === null ? 'none' : 'own';
  }

  /** The reader's filter for the messages of a topic; null if it does not subscribe to the topic. */
  #ownFilter(topic: string): MessageFilter | null {
    const { reader, retryFilters } = this.#parts;
    if (retryFilters === null) return reader.filter;
    const key = retryFilters.get(topic);
    return key === undefined ? null : filterOfKey(key);
  }

  /** Since when all members that select a message are disconnected; otherwise Infinity. */
  #disconnectedAtMs(record: Buffer, evaluation: Evaluation): number {
    const all = this.#parts.overlap.subscriptions(this.#parts.reader.topic).filter(isLive);
    if (all.every(({ disconnectedAtMs }) => disconnectedAtMs === undefined)) return Infinity;
    const times = all
      .filter(({ filter }) => passesFilter(filter, record, evaluation))
      .map(({ disconnectedAtMs }) => disconnectedAtMs ?? Infinity);
    return times.length === 0 ? Infinity : Math.max(...times);
  }

  /** @returns the start of the message's wait, if it goes to the end of the retry queue now */
  async #defer(
    queueId: number,
    record: Buffer,
    untilMs: GroupMs,
    isLeased: boolean,
    slicer: FilterSlicer,
  ): Promise<GroupMs | 'expired' | 'stop'> {
    const { overlap, retryFilters } = this.#parts;
    const nowMs = this.#options.clock.wallMs();
    // If its members do not reconnect, the group may not need the message. A copy could not tell.
    const disconnectedAtMs =
      retryFilters === null
        ? await slicer.ask(record, (one, evaluation) => this.#disconnectedAtMs(one, evaluation))
        : Infinity;
    if (disconnectedAtMs < Infinity && !isLeased) return this.#wait(queueId, record);
    // A retry from before the overlap has not waited for a member until then.
    const sinceMs =
      retryFilters === null
        ? Math.min(nowMs, untilMs, disconnectedAtMs)
        : Math.max(this.#waitsSinceMs(record), overlap.sinceMs(this.#topicOf(record)) ?? 0);
    if (nowMs >= sinceMs + WAIT_MS_MAX) return 'expired';
    if (retryFilters === null || isLeased) return sinceMs;
    // A message in the retry queue moves only to let one of the reader's own pass.
    const offset = storedQueueOffset(record);
    const before = overlap.stops.get(this.#key(queueId));
    const known = before !== undefined && before.offset <= offset ? before.searchedOffset : 0;
    const { searchedOffset, isFound } = await this.#search(
      queueId,
      Math.max(offset + 1, known),
      slicer,
    );
    const storedAtMs = storedStoreTimestampMs(record);
    const moves =
      isFound && nowMs >= storedAtMs + Math.min(MOVE_INTERVAL_MS_MAX, storedAtMs - sinceMs);
    this.#noteStop(queueId, record, { sinceMs, searchedOffset, isPassed: moves });
    return moves ? sinceMs : 'stop';
  }

  async #search(
    queueId: number,
    fromOffset: number,
    slicer: FilterSlicer,
  ): Promise<{ readonly searchedOffset: number; readonly isFound: boolean }> {
    const { consumeQueues, log } = this.#options;
    let searchedOffset = fromOffset;
    let readBytes = 0;
    const isOwn: Question<boolean> = (record, evaluation) =>
      this.#wantedUntilMs(record, evaluation) === 'own';
    for (let count = 0; count < SEARCH_MAX && readBytes < SEARCH_BYTES_MAX; count++) {
      const slice = consumeQueues.read(this.#parts.reader.topic, queueId, searchedOffset, 1);
      if (slice.count === 0) break;
      const position = slice.positions[0]!;
      const sizeBytes = slice.sizesBytes[0]!;
      searchedOffset = slice.fromOffset;
      const record =
        log.cachedRecord(position, sizeBytes) ?? (await log.readRecord(position, sizeBytes));
      if (record !== null && (await slicer.ask(record, isOwn)))
        return { searchedOffset, isFound: true };
      searchedOffset++;
      readBytes += sizeBytes;
    }
    return { searchedOffset, isFound: false };
  }

  #waitInOrder(queueId: number, record: Buffer, untilMs: GroupMs): 'expired' | 'stop' {
    const { overlap, reader, yielded } = this.#parts;
    // The whole queue would wait for a member that may never return.
    if (untilMs < Infinity && (this.mode === 'yield' || isLiteQueueId(queueId))) return 'expired';
    const nowMs = this.#options.clock.wallMs();
    const before = overlap.stops.get(this.#key(queueId));
    let sinceMs = nowMs;
    if (before?.offset === storedQueueOffset(record)) sinceMs = before.sinceMs;
    // The messages behind an expired one have waited with it.
    else if (before?.isPassed) sinceMs = Math.max(before.sinceMs, storedStoreTimestampMs(record));
    const isPassed = nowMs >= sinceMs + WAIT_MS_MAX;
    this.#noteStop(queueId, record, { sinceMs, isPassed, searchedOffset: 0 });
    const own = overlap.topics.get(reader.topic)?.get(reader.filter.key);
    if (this.mode === 'yield' && own?.isBlocking === false) {
      own.isBlocking = true;
      yielded();
    }
    return isPassed ? 'expired' : 'stop';
  }

  /** Stops before a message that cannot be copied yet. */
  #wait(queueId: number, record: Buffer): 'stop' {
    const before = this.#parts.overlap.stops.get(this.#key(queueId));
    const sinceMs =
      before?.offset === storedQueueOffset(record) ? before.sinceMs : this.#options.clock.wallMs();
    this.#noteStop(queueId, record, { sinceMs, isPassed: false, searchedOffset: 0 });
    return 'stop';
  }

  #noteStop(
    queueId: number,
    record: Buffer,
    wait: Pick<Stop, 'sinceMs' | 'isPassed' | 'searchedOffset'>,
  ): void {
    const message = { topic: this.#topicOf(record), offset: storedQueueOffset(record) };
    const checkedAtMs = this.#options.clock.wallMs();
    this.#parts.overlap.stops.set(this.#key(queueId), { ...message, ...wait, checkedAtMs });
  }

  #waitsSinceMs(record: Buffer): GroupMs {
    const deferredAtMs = this.#parts.retryFilters && numberIn(record, propertyName.DEFERRED_AT);
    return deferredAtMs ?? storedStoreTimestampMs(record);
  }

  #topicOf(record: Buffer): string {
    const { reader, retryFilters } = this.#parts;
    return retryFilters === null ? reader.topic : namedTopic(record, this.#options.tables);
  }

  #state(queueId: number): Delivery | undefined {
    const { group, topic } = this.#parts.reader;
    return this.#options.tables.delivery(group, topic, queueId)?.state;
  }

  #key(queueId: number): string {
    const { reader, retryFilters } = this.#parts;
    const filters = retryFilters === null ? reader.filter.key : [...retryFilters].join();
    return `${reader.topic}/${queueId}/${filters}`;
  }
}

/** A filter for scans only: it cannot be rebuilt from its key. */
export function anyOf(filters: readonly MessageFilter[]): MessageFilter {
  if (filters.includes(ALL_MESSAGES)) return ALL_MESSAGES;
  if (filters.every(({ sql }) => sql === null)) {
    const tagHashes = new Set<number>();
    for (const one of filters) for (const hash of one.tagHashes ?? []) tagHashes.add(hash);
    const tags = ([] as string[]).concat(...filters.map((one) => one.tags ?? []));
    return { key: '', tags, tagHashes, sql: null };
  }
  const matches: Question<boolean> = (record, evaluation) =>
    filters.some((one) => passesFilter(one, record, evaluation));
  return { key: '', tags: null, tagHashes: null, sql: { expression: '', matches } };
}
