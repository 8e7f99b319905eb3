/*
 * Message queries on the leader: by message id, by key, and by offset or time. message-trace.ts
 * builds the message trace on top of them.
 *
 * Invariants: queries write nothing and move no consumer offset. Their number, scan length and
 * response size are limited. Every hit of the message index is verified against the log. A record
 * that fails the query's `ReadTest` is dropped first, and counts toward no limit of the response.
 *
 * Callers: the admin and remoting APIs.
 */

import { type adminProto } from '@raftmq/rpc';
import { Slicer, type ShareUser, type GroupMs, type WallMs } from '@raftmq/base';
import { keyTerm, messageIdTerm, type Term } from '@raftmq/broker-store';
import {
  decodeOffsetMessageId,
  encodeOffsetMessageId,
  hasValidQueueOffset,
  storedPropertiesText,
  storedQueueId,
  storedQueueOffset,
  storedTopic,
  noTopic,
} from '@raftmq/protocol';
import { timestampAt } from '../offsets/offset-by-time.js';
import { type TimerName } from '../../state/tables/timers-row.js';
import {
  readById,
  readFoundMessage,
  READS_ALL,
  type FoundMessage,
  type ReadTest,
  recordOf,
} from './found-message.js';
import {
  type ListQuery,
  type ListResponse,
  scanMessages,
  type QuerySource,
} from './message-scan.js';
import { scanTimers, timersOfCommand } from './pending-timers.js';
import { QuerySlots } from './query-slots.js';
import { ifAvailable, nullIfUnavailable, type CombinedLog } from '../../state/combined-log.js';

/** Reads of single records in flight. Each takes up to 64 KiB, which no memory limit counts. */
const RECORD_READS_MAX = 64;

export interface QueryResponse {
  readonly messages: readonly FoundMessage[];
  /** Where the next page starts; null if the query is complete. */
  readonly nextPosition: number | null;
  /** Log bytes not searched because their index is being rebuilt or their archive file is unavailable. */
  readonly missingBytes: number;
}

interface TextQuery extends Omit<adminProto.SearchMessagesRequest, 'bodySizeMax'> {
  readonly mayRead: ReadTest;
  readonly maySearch: (topic: string) => boolean;
}

interface TextResponse extends Omit<adminProto.SearchMessagesResponse, 'result' | 'messages'> {
  readonly messages: readonly FoundMessage[];
}

export interface KeyQuery {
  readonly topic: string;
  readonly key: string;
  /** Store time as users see it, both inclusive. */
  readonly fromMs: WallMs;
  readonly throughMs: WallMs;
  /** Only messages below this position, which is the previous `nextPosition`; null at first. */
  readonly beforePosition: number | null;
  readonly countMax: number;
  readonly mayRead?: ReadTest;
}

/** The parameters of one index search. */
interface Search {
  /** The `nextPosition` of the previous page; null for the first page. */
  readonly continueAt: number | null;
  /** Archive files that end before this store time are not searched. */
  readonly fromMs?: GroupMs;
  /** Oldest first. */
  readonly ascending: boolean;
  readonly countMax: number;
  /** Reads the messages at a candidate's position. */
  readonly read: (position: number) => Promise<readonly FoundMessage[]>;
  readonly mayRead?: ReadTest;
  readonly matches: (found: FoundMessage) => boolean;
  /** Whether the search can stop, because no further candidate can match. */
  readonly over?: (found: FoundMessage) => boolean;
}

type IdSearch = Partial<Search> & Pick<Search, 'matches'>;

/** Candidates fetched from the index at a time. */
const PAGE = 64;
/**
 * The maximum number of candidates that one query reads, including those that do not match. It
 * applies separately to those that the user may not read.
 */
const CANDIDATES_MAX = 4_096;
/** A search by key looks up this many topics per call. */
const TOPICS_PER_CALL = 2_048;

/** RocketMQ matches a cancellation with the timers of the same second. */
const TIMER_PRECISION_MS = 1_000;

/** Finds stored messages without consuming them. */
export class MessageQueries {
  readonly #source: QuerySource;
  readonly #local = new QuerySlots('queries for messages', () => this.#source.settings.maxQueries);
  readonly #inS3 = new QuerySlots(
    'queries that read from S3',
    () => this.#source.settings.maxQueries,
  );
  readonly userShares = this.#local.shares;
  #first: { readonly position: number; readonly atMs: GroupMs } | null = null;
  #reading: Promise<unknown> = Promise.resolve();
  /** The ends of the latest reads of single records, oldest first. */
  readonly #recordReads = Array.from({ length: RECORD_READS_MAX }, () => Promise.resolve());

  constructor(source: QuerySource) {
    this.#source = source;
  }

  /**
   * Finds messages by the client's message id, or else by RocketMQ's offset message id, oldest
   * first. There are several if a message was stored twice or copied to a dead-letter queue.
   * @param topic restricts the search; '' searches all topics
   */
  byId(
    messageId: string,
    topic: string,
    user: ShareUser = null,
    mayRead = READS_ALL,
  ): Promise<QueryResponse> {
    return this.guarded(user, async (source) => {
      const response = await this.#searchId(source, messageId, {
        mayRead,
        matches: ({ message }) => topic === '' || message.topic === topic,
      });
      if (response.messages.length > 0) return response;
      const place = decodeOffsetMessageId(messageId);
      if (place === null) return response;
      const found = await readFoundMessage(source, place.position);
      if (found === null || !mayRead(recordOf(found))) return response;
      if (topic !== '' && found.message.topic !== topic) return response;
      // Other broker groups have other messages at this position. Tools get ids with the address of
      // the current leader.
      const { storeHost } = this.#source;
      const ids = [
        found.offsetMessageId,
        storeHost && encodeOffsetMessageId(storeHost(), place.position),
      ];
      if (!ids.includes(messageId.toUpperCase())) return response;
      const { messages, missingBytes } = await this.#deliveredCopy(source, found);
      return { messages: [found, ...messages], nextPosition: null, missingBytes };
    });
  }

  /**
   * The pending timers of a delayed message. There are several if its send was retried.
   * @param aboutMs the delivery time, which finds a timer whose log entry retention has deleted
   * @returns none if the message is known to be recalled; null if it may have been delivered, or is
   *   not known here
   */
  timersOf(
    topic: string,
    messageId: string,
    aboutMs: GroupMs,
    user: ShareUser = null,
  ): Promise<TimerName[] | null> {
    return this.guarded(user, async (source) => {
      const { messages, nextPosition, missingBytes } = await this.#searchId(source, messageId, {
        ascending: false,
        matches: ({ message, dueMs }) => message.topic === topic && dueMs > 0,
      });
      const timers = new Map<number, TimerName>();
      const collect = async (found: AsyncIterable<TimerName>): Promise<void> => {
        for await (const timer of found) timers.set(timer.id, timer);
      };
      for (const found of messages)
        if (found.state === 'TIMER')
          await collect(timersOfCommand(source, found.dueMs, recordOf(found)));
      // A complete search misses only the timers that are older than the log.
      const isComplete = nextPosition === null && missingBytes === 0;
      const storedThroughMs = (isComplete ? await this.#logStartMs() : null) ?? Infinity;
      const scan = (dueMs: GroupMs, throughMs: GroupMs): Promise<void> => {
        const range = { from: { dueMs, id: 0 }, throughMs, storedThroughMs };
        return collect(scanTimers(source, { topic, messageId, ...range }));
      };
      for (const dueMs of new Set(messages.map((found) => found.dueMs))) await scan(dueMs, dueMs);
      if (timers.size === 0 || !isComplete)
        await scan(Math.max(0, aboutMs - TIMER_PRECISION_MS), aboutMs + TIMER_PRECISION_MS);
      if (timers.size > 0) return [...timers.values()];
      // Timers never fire early.
      return (messages[0]?.dueMs ?? 0) > source.tables.timers.firedThroughMs ? [] : null;
    });
  }

  /** Messages of a topic with a key, newest first. @throws MqError TOPIC_NOT_FOUND */
  byKey(query: KeyQuery, user: ShareUser = null): Promise<QueryResponse> {
    const { topic, key, beforePosition, mayRead = READS_ALL } = query;
    const clockCorrections = this.#source.tables.clock.corrections;
    const fromMs = clockCorrections.toGroupMs(query.fromMs);
    const throughMs = clockCorrections.throughGroupMs(query.throughMs);
    return this.guarded(user, async (source) => {
      this.#needTopic(topic);
      const matches = ({ message }: FoundMessage): boolean =>
        message.topic === topic &&
        message.keys.includes(key) &&
        message.storeTimestampMs >= fromMs &&
        message.storeTimestampMs <= throughMs;
      return this.#search(keyTerm(topic, key), {
        continueAt: beforePosition,
        fromMs,
        ascending: false,
        countMax: Math.min(query.countMax, this.#source.settings.maxQueryMessages),
        read: async (position) => {
          const found = await readFoundMessage(source, position);
          return found === null ? [] : [found];
        },
        mayRead,
        matches,
        over: ({ message }) => message.storeTimestampMs < fromMs,
      });
    });
  }

  /**
   * Messages of a topic in the order in which they were stored, without consuming them.
   * @throws MqError TOPIC_NOT_FOUND, BAD_REQUEST for a queue that the topic does not have
   */
  list(query: ListQuery, user: ShareUser = null): Promise<ListResponse> {
    return this.guarded(user, (source) =>
      scanMessages(source, query, this.#needTopic(query.topic)),
    );
  }

  /**
   * Finds the messages that have `text` as their id or as a key. The index has keys per topic, so
   * the topics are looked up in the order of their names, a limited number per call.
   */
  async byText(query: TextQuery, user: ShareUser = null): Promise<TextResponse> {
    const { text, topic, fromTopic, mayRead, maySearch } = query;
    const { tables, settings } = this.#source;
    const countMax = Math.min(query.countMax, settings.maxQueryMessages);
    const found = new Map<number, FoundMessage>();
    let more = false;
    let missingBytes = 0;
    let sizeBytes = 0;
    const take = (response: QueryResponse): void => {
      for (const one of response.messages) {
        found.set(one.position, one);
        sizeBytes += one.sizeBytes;
      }
      more ||= response.nextPosition !== null;
      missingBytes = Math.max(missingBytes, response.missingBytes);
    };
    if (fromTopic === '') take(await this.byId(text, topic, user, mayRead));
    const names = topic === '' ? [...tables.topics.keys()].sort() : [topic];
    let scanned = 0;
    let nextTopic = '';
    const slicer = new Slicer(this.#source.clock);
    for (const name of names) {
      if (slicer.isDue) await slicer.pause();
      if (name < fromTopic || !this.#hasMessages(name) || !maySearch(name)) continue;
      const isFull = found.size >= countMax || sizeBytes >= settings.maxQueryResponseBytes;
      if (isFull || scanned === TOPICS_PER_CALL) {
        nextTopic = name;
        break;
      }
      const anyTime = { fromMs: 0, throughMs: Infinity, beforePosition: null };
      take(await this.byKey({ topic: name, key: text, countMax, mayRead, ...anyTime }, user));
      scanned++;
    }
    return { messages: [...found.values()], nextTopic, more, missingBytes };
  }

  /**
   * The record at a log position; null unless it is a visible message. Calls that have to read
   * a whole entry run sequentially. A read from S3 does not make the others wait.
   */
  async at(position: number): Promise<Buffer | null> {
    const recordRead = this.#recordReads.shift()!.then(() => this.#queuedRecordAt(position));
    this.#recordReads.push(Promise.allSettled([recordRead]).then(() => undefined));
    const record = await recordRead;
    if (record !== null) return record;
    const read = this.#reading.then(() => readFoundMessage(this.#source, position));
    if (!this.#source.log.isInS3(position))
      this.#reading = Promise.allSettled([read]).then(() => undefined);
    const found = await read;
    return found?.state === 'VISIBLE' ? Buffer.from(recordOf(found)) : null;
  }

  /** Reads a record without its entry. Until its queue confirms it, it may be part of a body. */
  async #queuedRecordAt(position: number): Promise<Buffer | null> {
    const record = await this.#source.log.coldMessageAt(position);
    if (record === null || !hasValidQueueOffset(record)) return null;
    const topic = storedTopic(record);
    const queueId = storedQueueId(record);
    const [queuedAt] = this.positionsOf(topic, queueId, storedQueueOffset(record), 1);
    return queuedAt === position ? record : null;
  }

  /**
   * The message that the position in an offset message id names. For a delayed or half message,
   * that is its copy in the queue once there is one.
   */
  named(position: number, user: ShareUser = null): Promise<FoundMessage | null> {
    return this.guarded(user, async (source) => {
      const found = await readFoundMessage(source, position);
      if (found === null || found.state === 'HIDDEN') return null;
      if (!this.#source.tables.topics.has(found.message.topic)) return null;
      return (await this.#deliveredCopy(source, found)).messages[0] ?? found;
    });
  }

  /** The log positions of up to `count` messages starting at `offset`. */
  positionsOf(topic: string, queueId: number, offset: number, count: number): number[] {
    const slice = this.#source.consumeQueues.read(topic, queueId, offset, count);
    const positions: number[] = [];
    for (let i = 0; slice.fromOffset === offset && i < slice.count; i++)
      positions.push(slice.positions[i]!);
    return positions;
  }

  /** The first offset of a queue, and the next to be written. */
  rangeOf(topic: string, queueId: number): { minOffset: number; maxOffset: number } {
    const { consumeQueues } = this.#source;
    return {
      minOffset: consumeQueues.minOffset(topic, queueId),
      maxOffset: consumeQueues.maxOffset(topic, queueId),
    };
  }

  /** Whether the queue still starts at offset 0, within the last `sizeBytes` of the log. */
  startsWithin(topic: string, queueId: number, sizeBytes: number): boolean {
    const { consumeQueues, log } = this.#source;
    const positions = ifAvailable(() => this.positionsOf(topic, queueId, 0, 1));
    // If in doubt, a new consumer starts at 0, which skips nothing.
    const first = positions === null ? log.logPosition : (positions[0] ?? log.endPosition);
    return consumeQueues.minOffset(topic, queueId) === 0 && log.endPosition - first <= sizeBytes;
  }

  /** The distance from a message to the end of the log; 0 if it is deleted or unavailable. */
  bytesBehind(topic: string, queueId: number, offset: number): number {
    const { endPosition } = this.#source.log;
    return (
      endPosition -
      (ifAvailable(() => this.positionsOf(topic, queueId, offset, 1)[0]) ?? endPosition)
    );
  }

  /** When a message was stored, as users see it; 0 if it is deleted or unavailable. */
  async storedAtMs(topic: string, queueId: number, offset: number): Promise<WallMs> {
    const timeMs = (await timestampAt(this.#source, topic, queueId, offset)) ?? 0;
    return this.#source.tables.clock.corrections.toWallMs(timeMs);
  }

  /** The positions of the archive and the log, and the store time of the first entry, if any. */
  async extent(): Promise<{ firstPosition: number; endPosition: number; firstMs: GroupMs | null }> {
    const { log } = this.#source;
    const { firstPosition, endPosition } = log;
    const firstMs = log.fileOf(firstPosition)?.fromMs ?? (await this.#logStartMs());
    return { firstPosition, endPosition, firstMs };
  }

  /**
   * Runs a query, or rejects it if too many are running. When it first reads from S3 through `source`,
   * it moves to a separate limit, so that a slow bucket does not block the other queries.
   */
  async guarded<T>(user: ShareUser, query: (source: QuerySource) => Promise<T>): Promise<T> {
    let slots = this.#local;
    let hasEnded = false;
    const log = this.#source.log.guardingS3(() => {
      if (hasEnded || slots === this.#inS3) return;
      this.#inS3.take(user);
      slots.release(user);
      slots = this.#inS3;
    });
    slots.take(user);
    try {
      // A copy would freeze the getters of the source.
      return await query(Object.create(this.#source, { log: { value: log } }) as QuerySource);
    } finally {
      hasEnded = true;
      slots.release(user);
    }
  }

  /** The message in its queue after its timer fired or its transaction committed, if any. */
  async #deliveredCopy(source: QuerySource, waiting: FoundMessage): Promise<QueryResponse> {
    if (waiting.state !== 'TIMER_OVER' && waiting.state !== 'HALF_OVER')
      return { messages: [], nextPosition: null, missingBytes: 0 };
    const { messageId, topic, body, bornTimestampMs } = waiting.message;
    const properties = storedPropertiesText(recordOf(waiting));
    return this.#searchId(source, messageId, {
      continueAt: waiting.position,
      countMax: 1,
      matches: (found) =>
        found.state === 'VISIBLE' &&
        found.message.topic === topic &&
        found.message.bornTimestampMs === bornTimestampMs &&
        found.message.body.equals(body) &&
        storedPropertiesText(recordOf(found)) === properties,
    });
  }

  /** The store time of the log's first entry; null if the log is empty. */
  async #logStartMs(): Promise<GroupMs | null> {
    const { log } = this.#source;
    const position = log.logPosition;
    if (position >= log.endPosition) return null;
    if (this.#first?.position !== position) {
      const entry = await log.entryAt(position);
      this.#first = entry && { position, atMs: entry.storeTimestampMs };
    }
    return this.#first?.atMs ?? null;
  }

  #hasMessages(topic: string): boolean {
    const queues = this.#source.tables.topics.get(topic)?.queues ?? [];
    return queues.some((queue) => queue !== undefined && queue.endOffset > 0);
  }

  #needTopic(topic: string): number {
    const row = this.#source.tables.topics.get(topic);
    if (row !== undefined) return row.readQueues;
    throw noTopic(topic);
  }

  #searchId(source: QuerySource, messageId: string, search: IdSearch): Promise<QueryResponse> {
    return this.#search(messageIdTerm(messageId), {
      continueAt: null,
      ascending: true,
      countMax: source.settings.maxQueryMessages,
      read: (position) => readById(source, position, messageId),
      ...search,
    });
  }

  async #search(term: Term, search: Search): Promise<QueryResponse> {
    const { log, messageIndex, settings } = this.#source;
    const { continueAt, ascending, countMax, read, matches, over } = search;
    const { fromMs = 0, mayRead = READS_ALL } = search;
    const older = log.archive?.catalog.files.findLast(({ throughMs }) => throughMs < fromMs);
    const first = older?.endPosition ?? log.firstPosition;
    const messages: FoundMessage[] = [];
    let missingBytes = 0;
    let sizeBytes = 0;
    let from = ascending ? (continueAt ?? first) : first;
    let end = ascending ? log.endPosition : (continueAt ?? log.endPosition);
    let last = -1;
    const slicer = new Slicer(this.#source.clock);
    let scanned = 0;
    let hidden = 0;
    const isAtLimit = (): boolean => Math.max(scanned, hidden) >= CANDIDATES_MAX;
    while (!isAtLimit()) {
      const range = { fromPosition: from, endPosition: end, ascending, countMax: PAGE };
      const page = await log.find(messageIndex, term, range);
      missingBytes = Math.max(missingBytes, page.missingBytes);
      for (const position of page.positions) {
        // A message that repeats a key appears in the index twice.
        if (position === last) continue;
        last = position;
        if (slicer.isDue) await slicer.pause();
        const candidates = await read(position).catch(nullIfUnavailable);
        if (candidates === null) missingBytes = Math.max(missingBytes, fileBytesAt(log, position));
        const readable = candidates?.filter((found) => mayRead(recordOf(found))) ?? [];
        if (readable.length === 0 && (candidates?.length ?? 0) > 0) hidden++;
        else scanned++;
        for (const found of readable) {
          if (over?.(found) === true) return { messages, nextPosition: null, missingBytes };
          if (!matches(found)) continue;
          const full =
            messages.length >= countMax ||
            (messages.length > 0 && sizeBytes + found.sizeBytes > settings.maxQueryResponseBytes);
          if (full) {
            const nextPosition = ascending ? position : position + 1;
            return { messages, nextPosition, missingBytes };
          }
          sizeBytes += found.sizeBytes;
          messages.push(found);
        }
        if (isAtLimit()) break;
      }
      if (page.positions.length < PAGE && !isAtLimit())
        return { messages, nextPosition: null, missingBytes };
      if (ascending) from = last + 1;
      else end = last;
    }
    return { messages, nextPosition: ascending ? from : end, missingBytes };
  }
}

/** The bytes of log that the archive file with `position` covers; at least 1. */
function fileBytesAt(log: CombinedLog, position: number): number {
  const file = log.fileOf(position);
  return file === null ? 1 : file.endPosition - file.fromPosition;
}
