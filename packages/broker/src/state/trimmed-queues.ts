import { assert, MqError, type GroupMs } from '@raftmq/base';
import { type ArchivedQueue, type ConsumeQueueStore, type QueueSlice } from '@raftmq/broker-store';
import { type CombinedLog } from './combined-log.js';
import { type Tables } from './tables/tables.js';

/** The read-only part of the ConsumeQueue store. */
export type ReadableQueues = Pick<
  ConsumeQueueStore,
  'minOffset' | 'maxOffset' | 'read' | 'countTags'
>;

const COUNT_CHUNK = 4_096;

/**
 * The queues as readers see them: the archived messages, then those of the ConsumeQueue, without
 * the messages that a purge or retention has trimmed.
 *
 * All methods except `minOffset` and `maxOffset` can throw MqError ARCHIVE_UNAVAILABLE. None reads S3.
 */
export class TrimmedQueues implements ReadableQueues {
  /** Also has the trimmed messages that the ConsumeQueue still lists. */
  readonly withTrimmed: Pick<ReadableQueues, 'read'> = {
    read: (topic, queueId, fromOffset, countMax) => {
      const isTrimmed = fromOffset < this.minOffset(topic, queueId);
      return (isTrimmed ? this.#index : this).read(topic, queueId, fromOffset, countMax);
    },
  };
  readonly #index: ReadableQueues;
  readonly #tables: Tables;
  readonly #log: CombinedLog | undefined;

  /** @param log without it, the view omits the archive */
  constructor(index: ReadableQueues, tables: Tables, log?: CombinedLog) {
    this.#index = index;
    this.#tables = tables;
    this.#log = log;
  }

  minOffset(topic: string, queueId: number): number {
    const first = this.#log?.archive ? 0 : this.#index.minOffset(topic, queueId);
    return this.#kept(topic, queueId, first);
  }

  maxOffset(topic: string, queueId: number): number {
    return this.#index.maxOffset(topic, queueId);
  }

  /** Returns fewer than `countMax` entries only at the end of the queue. */
  read(topic: string, queueId: number, fromOffset: number, countMax: number): QueueSlice {
    const from = this.#kept(topic, queueId, fromOffset);
    const local = this.#index.read(topic, queueId, from, countMax);
    if (startsAt(local, from) || !this.#log?.archive) return local;
    const { archive } = this.#log;
    const queue = this.#archived(topic, queueId);
    const end = Math.min(from + countMax, local.fromOffset + local.count);
    const archivedEnd = Math.min(end, local.fromOffset + local.sizesBytes.lastIndexOf(0) + 1);
    const parts: QueueSlice[] = [];
    for (let at = from; at < end;) {
      const part =
        at < archivedEnd
          ? archive.readQueue(queue, at, archivedEnd - at)
          : this.#index.read(topic, queueId, at, end - at);
      assert(part.fromOffset === at && part.count > 0, 'the offsets of a queue are dense');
      parts.push(part);
      at += part.count;
    }
    return parts.length === 1 ? parts[0]! : joined(from, parts);
  }

  countTags(
    topic: string,
    queueId: number,
    fromOffset: number,
    endOffset: number,
    tagHashes: ReadonlySet<number>,
  ): number {
    let at = this.#kept(topic, queueId, fromOffset);
    let found = 0;
    while (this.#log?.archive && at < endOffset) {
      if (startsAt(this.#index.read(topic, queueId, at, 1), at)) break;
      const slice = this.read(topic, queueId, at, Math.min(COUNT_CHUNK, endOffset - at));
      for (const hash of slice.tagHashes) if (tagHashes.has(hash)) found++;
      at += slice.count;
    }
    return found + this.#index.countTags(topic, queueId, at, endOffset, tagHashes);
  }

  /**
   * Narrows a search for the first message stored at or after `timeMs`, so that it reads no archived
   * record. The result of the search is from `low` through `high`.
   */
  rangeAt(topic: string, queueId: number, timeMs: GroupMs): { low: number; high: number } {
    const log = this.#log;
    const all = { low: this.minOffset(topic, queueId), high: this.maxOffset(topic, queueId) };
    if (!log?.archive) return all;
    let low = Math.max(all.low, this.#index.minOffset(topic, queueId));
    for (let high = all.high, probe = low; low < high; probe = Math.floor((low + high) / 2)) {
      if (this.#index.read(topic, queueId, probe, 1).positions[0]! < log.logPosition)
        low = probe + 1;
      else high = probe;
    }
    if (low === all.low) return all;
    if (timeMs > (log.fileOf(log.logPosition - 1)?.throughMs ?? -Infinity)) {
      if (log.logPosition <= log.archive.catalog.endPosition) return { ...all, low };
      throw new MqError(
        'ARCHIVE_UNAVAILABLE',
        `this replica has lost the log before position ${log.logPosition}`,
      );
    }
    const offset = Math.max(all.low, log.archive.offsetAt(this.#archived(topic, queueId), timeMs));
    return { low: offset, high: offset };
  }

  /** The store time of a message in S3, from the local index; null for any other message. */
  remoteTimeMs(topic: string, queueId: number, offset: number, position: number): GroupMs | null {
    if (this.#log?.isInS3(position) !== true) return null;
    const queue = this.#archived(topic, queueId);
    let { fromMs, throughMs } = this.#log.fileOf(position)!;
    while (fromMs < throughMs) {
      const middleMs = Math.ceil((fromMs + throughMs) / 2);
      if (this.#log.archive!.offsetAt(queue, middleMs) > offset) throughMs = middleMs - 1;
      else fromMs = middleMs;
    }
    return fromMs;
  }

  #archived(topic: string, queueId: number): ArchivedQueue {
    const topicEpoch = this.#tables.topics.get(topic)?.epoch;
    if (topicEpoch !== undefined) return { topic, topicEpoch, queueId };
    throw new MqError('TOPIC_NOT_FOUND', `topic ${topic} was deleted while this request ran`);
  }

  #kept(topic: string, queueId: number, offset: number): number {
    return Math.max(offset, this.#tables.topics.get(topic)?.queues[queueId]?.startOffset ?? 0);
  }
}

/**
 * Whether a slice of the ConsumeQueue lacks nothing from `offset` on. A rebuilt queue can begin with
 * placeholders, which have size 0. The entries of a deleted segment are still correct.
 */
function startsAt({ fromOffset, count, sizesBytes }: QueueSlice, offset: number): boolean {
  return fromOffset <= offset && (count === 0 || sizesBytes[0] !== 0);
}

function joined(fromOffset: number, parts: readonly QueueSlice[]): QueueSlice {
  const column = (name: 'positions' | 'sizesBytes' | 'tagHashes'): number[] =>
    ([] as number[]).concat(...parts.map((part) => part[name]));
  const positions = column('positions');
  const sizesBytes = column('sizesBytes');
  const tagHashes = column('tagHashes');
  return { fromOffset, count: positions.length, positions, sizesBytes, tagHashes };
}
