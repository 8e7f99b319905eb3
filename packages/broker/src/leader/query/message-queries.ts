import { setImmediate } from 'node:timers/promises';
import { MqError } from '@raftmq/base';
import {
  keyTerm,
  messageIdTerm,
  type LogByPosition,
  type MessageIndex,
  type ConsumeQueueStore,
  type Term,
} from '@raftmq/broker-store';
import { decodeOffsetMessageId, storedStoreTimestampMs } from '@raftmq/protocol';
import { offsetByTimestamp, type OffsetByTimeSource } from '../offsets/offset-by-time.js';
import { type Tables } from '../../state/tables/tables.js';
import { readById, readFoundMessage, type FoundMessage, recordOf } from './found-message.js';

export interface QuerySource {
  readonly tables: Tables;
  readonly consumeQueues: Pick<ConsumeQueueStore, 'read' | 'minOffset' | 'maxOffset'>;
  readonly log: LogByPosition & OffsetByTimeSource['log'];
  readonly messageIndex: Pick<MessageIndex, 'find'>;
  readonly settings: {
    readonly maxQueryMessages: number;
    readonly maxQueryResponseBytes: number;
    readonly maxTraceScanBytes: number;
    readonly maxQueries: number;
  };
}

export interface QueryResponse {
  readonly messages: readonly FoundMessage[];
  /** Where the query goes on; null when it has seen everything. */
  readonly nextPosition: number | null;
  /** Bytes of log that could not be searched: the index is being made again, hits may be missing. */
  readonly missingBytes: number;
}

interface ListResponse extends QueryResponse {
  /** Where the list goes on, for each of its queues. */
  readonly nextOffsets?: readonly number[];
}

export interface KeyQuery {
  readonly topic: string;
  readonly key: string;
  /** Store time, both inclusive. */
  readonly fromMs: number;
  readonly throughMs: number;
  /** Only messages below this position: the `nextPosition` of an answer; null = from the newest on. */
  readonly beforePosition: number | null;
  readonly countMax: number;
}

export interface ListQuery {
  readonly topic: string;
  /** null = all queues. */
  readonly queueId: number | null;
  /** Where to begin in every queue: at an offset, at a time, or so that the newest messages are given. */
  readonly start:
    | { readonly kind: 'offset'; readonly offset: number }
    | { readonly kind: 'offsets'; readonly offsets: readonly number[] }
    | { readonly kind: 'time'; readonly timestampMs: number }
    | { readonly kind: 'newest' };
  readonly countMax: number;
}

/** How one search goes. */
interface Search {
  /** The `nextPosition` of the answer before; null at first. */
  readonly continueAt: number | null;
  /** Oldest first. */
  readonly ascending: boolean;
  readonly countMax: number;
  /** What a candidate's position leads to. */
  readonly read: (position: number) => Promise<readonly FoundMessage[]>;
  readonly matches: (found: FoundMessage) => boolean;
  /** Nothing behind can match any more. */
  readonly over: (found: FoundMessage) => boolean;
}

/** Candidates taken from the index in one go. */
const PAGE = 64;
/** Candidates that one query reads: hits outside of a time range, or of another topic, cost as much as others. */
const CANDIDATES_MAX = 4_096;
/** Queues that a list looks into before others have their turn. */
const QUEUES_PER_TURN = 16;

/** Finds stored messages; changes nothing, and moves no consumer. For the group's leader. */
export class MessageQueries {
  readonly #source: QuerySource;
  #running = 0;
  #first: { readonly position: number; readonly atMs: number } | null = null;
  #reading: Promise<unknown> = Promise.resolve();

  constructor(source: QuerySource) {
    this.#source = source;
  }

  /**
   * Messages with an id, oldest first: the client's id, else RocketMQ's offset message id. Several when a message was
   * sent twice, or copied to a dead-letter queue.
   * @param topic only there; '' = anywhere
   */
  byId(messageId: string, topic: string): Promise<QueryResponse> {
    return this.guarded(async () => {
      const response = await this.#search(messageIdTerm(messageId), {
        continueAt: null,
        ascending: true,
        countMax: this.#source.settings.maxQueryMessages,
        read: (position) => readById(this.#source, position, messageId),
        matches: ({ message }) => topic === '' || message.topic === topic,
        over: () => false,
      });
      if (response.messages.length > 0) return response;
      const place = decodeOffsetMessageId(messageId);
      if (place === null) return response;
      const found = await readFoundMessage(this.#source, place.position);
      const right =
        found?.message.storeHost === place.storeHost &&
        (topic === '' || found.message.topic === topic);
      return right ? { messages: [found], nextPosition: null, missingBytes: 0 } : response;
    });
  }

  /** Messages of a topic with a key, newest first. @throws MqError TOPIC_NOT_FOUND */
  byKey(query: KeyQuery): Promise<QueryResponse> {
    const { topic, key, fromMs, throughMs, beforePosition } = query;
    return this.guarded(async () => {
      this.#needTopic(topic);
      const matches = ({ message }: FoundMessage): boolean =>
        message.topic === topic &&
        message.keys.includes(key) &&
        message.storeTimestampMs >= fromMs &&
        message.storeTimestampMs <= throughMs;
      return this.#search(keyTerm(topic, key), {
        continueAt: beforePosition,
        ascending: false,
        countMax: Math.min(query.countMax, this.#source.settings.maxQueryMessages),
        read: async (position) => {
          const found = await readFoundMessage(this.#source, position);
          return found === null ? [] : [found];
        },
        matches,
        over: ({ message }) => message.storeTimestampMs < fromMs,
      });
    });
  }

  /**
   * Messages of a topic in the order in which they were stored, without consuming them.
   * @throws MqError TOPIC_NOT_FOUND, BAD_REQUEST for a queue that the topic does not have
   */
  list(query: ListQuery): Promise<ListResponse> {
    return this.guarded(() => this.#list(query));
  }

  /** The message at a position of the log; null when its queue does not lead there. One at a time: each reads a whole entry. */
  async at(position: number): Promise<Buffer | null> {
    const read = this.#reading.then(() => readFoundMessage(this.#source, position));
    this.#reading = read.then(
      () => undefined,
      () => undefined,
    );
    const found = await read;
    return found?.state === 'VISIBLE' ? Buffer.from(recordOf(found)) : null;
  }

  /** Where so many messages from an offset on lie in the log; fewer when the queue does not have them. */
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

  /** Whether the queue has lost no message to retention, and has none but in the last `sizeBytes` of the log. */
  isYoung(topic: string, queueId: number, sizeBytes: number): boolean {
    const { consumeQueues, log } = this.#source;
    const first = this.positionsOf(topic, queueId, 0, 1)[0] ?? log.endPosition;
    return consumeQueues.minOffset(topic, queueId) === 0 && log.endPosition - first <= sizeBytes;
  }

  /** When a message was stored, Unix milliseconds; 0 when the queue does not have it. */
  async storedAtMs(topic: string, queueId: number, offset: number): Promise<number> {
    const { consumeQueues, log } = this.#source;
    const slice = consumeQueues.read(topic, queueId, Math.max(0, offset), 1);
    if (slice.count === 0 || slice.fromOffset !== offset) return 0;
    const record = await log.readRecord(slice.positions[0]!, slice.sizesBytes[0]!);
    return record === null ? 0 : storedStoreTimestampMs(record);
  }

  /** The positions of the log, and when its first entry was stored, Unix milliseconds; null while it has none. */
  async extent(): Promise<{ firstPosition: number; endPosition: number; firstMs: number | null }> {
    const { log } = this.#source;
    const { firstPosition, endPosition } = log;
    if (this.#first?.position !== firstPosition && firstPosition < endPosition) {
      const entry = await log.entryAt(firstPosition);
      this.#first = entry && { position: firstPosition, atMs: entry.storeTimestampMs };
    }
    return { firstPosition, endPosition, firstMs: this.#first?.atMs ?? null };
  }

  /** Runs a query; refuses it when too many run. */
  async guarded<T>(query: () => Promise<T>): Promise<T> {
    const { maxQueries } = this.#source.settings;
    if (this.#running >= maxQueries) {
      throw new MqError(
        'TOO_MANY_REQUESTS',
        `${maxQueries} queries for messages are running at this broker; try again later, or raise maxQueries`,
      );
    }
    this.#running++;
    try {
      return await query();
    } finally {
      this.#running--;
    }
  }

  #needTopic(topic: string): number {
    const row = this.#source.tables.topics.get(topic);
    if (row !== undefined) return row.readQueues;
    throw new MqError('TOPIC_NOT_FOUND', `topic ${topic} does not exist`);
  }

  async #search(term: Term, search: Search): Promise<QueryResponse> {
    const { log, messageIndex, settings } = this.#source;
    const { continueAt, ascending, countMax, read, matches, over } = search;
    const messages: FoundMessage[] = [];
    let missingBytes = 0;
    let sizeBytes = 0;
    let from = ascending ? (continueAt ?? log.firstPosition) : log.firstPosition;
    let end = ascending ? log.endPosition : (continueAt ?? log.endPosition);
    let last = -1;
    for (let looked = 0; looked < CANDIDATES_MAX;) {
      const range = { fromPosition: from, endPosition: end, ascending, countMax: PAGE };
      const page = await messageIndex.find(term, range);
      missingBytes = Math.max(missingBytes, page.missingBytes);
      for (const position of page.positions) {
        looked++;
        // A key that a message has twice comes twice.
        if (position === last) continue;
        last = position;
        for (const found of await read(position)) {
          if (over(found)) return { messages, nextPosition: null, missingBytes };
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
      }
      if (page.positions.length < PAGE) return { messages, nextPosition: null, missingBytes };
      if (ascending) from = last + 1;
      else end = last;
    }
    return { messages, nextPosition: ascending ? from : end, missingBytes };
  }

  async #list(query: ListQuery): Promise<ListResponse> {
    const { consumeQueues, settings } = this.#source;
    const { topic, queueId } = query;
    const queues = this.#needTopic(topic);
    if (queueId !== null && queueId >= queues) {
      throw new MqError('BAD_REQUEST', `topic ${topic} has ${queues} queues, 0 to ${queues - 1}`);
    }
    const countMax = Math.min(query.countMax, settings.maxQueryMessages);
    const ids = queueId === null ? Array.from({ length: queues }, (_, id) => id) : [queueId];
    const isNewest = query.start.kind === 'newest';
    const nextOffsets: number[] = [];
    let wanted: { position: number; at: number; offset: number }[] = [];
    for (const [at, id] of ids.entries()) {
      if (at > 0 && at % QUEUES_PER_TURN === 0) await setImmediate();
      const from = await this.#startOf(query, id, countMax);
      const { fromOffset, count, positions } = consumeQueues.read(topic, id, from, countMax + 1);
      nextOffsets.push(fromOffset + (isNewest ? count : 0));
      for (let i = 0; i < count; i++)
        wanted.push({ position: positions[i]!, at, offset: fromOffset + i });
      // Positions follow the order of storing, over all queues of the group.
      wanted.sort((a, b) => a.position - b.position);
      wanted = isNewest ? wanted.slice(-countMax) : wanted.slice(0, countMax + 1);
    }
    for (const { at, offset } of wanted) nextOffsets[at] = Math.min(nextOffsets[at]!, offset);
    const messages: FoundMessage[] = [];
    let sizeBytes = 0;
    for (const { position, at, offset } of wanted) {
      const found = await readFoundMessage(this.#source, position);
      sizeBytes += found?.sizeBytes ?? 0;
      const full =
        messages.length === countMax ||
        (messages.length > 0 && sizeBytes > settings.maxQueryResponseBytes);
      if (full) return { messages, nextPosition: position, nextOffsets, missingBytes: 0 };
      nextOffsets[at] = offset + 1;
      if (found !== null) messages.push(found);
    }
    return { messages, nextPosition: null, nextOffsets, missingBytes: 0 };
  }

  #startOf(query: ListQuery, queueId: number, countMax: number): Promise<number> | number {
    const { topic, start } = query;
    if (start.kind === 'offset') return start.offset;
    if (start.kind === 'offsets') {
      const offset = Math.max(0, start.offsets[queueId] ?? 0);
      // Behind the end: the topic was made anew.
      return offset > this.#source.consumeQueues.maxOffset(topic, queueId) ? 0 : offset;
    }
    if (start.kind === 'newest')
      return Math.max(0, this.#source.consumeQueues.maxOffset(topic, queueId) - countMax);
    return offsetByTimestamp(this.#source, topic, queueId, start.timestampMs);
  }
}
