import { timerKey, timerOfKey } from '@raftmq/broker-store/schema';
import { type adminProto } from '@raftmq/rpc';
import { createHash } from 'node:crypto';
import { isMqError, MqError } from '@raftmq/base';
import {
  decodeOrigin,
  noTopic,
  storedOriginField,
  storedQueueOffset,
  storedTopic,
} from '@raftmq/protocol';
import { type Tables, type TopicRow } from '../../state/tables/tables.js';
import { type TimerName } from '../../state/tables/timers-row.js';
import { type ReadableQueues } from '../../state/trimmed-queues.js';
import { readRecords } from '../receive/selected-records.js';
import { type TimerService } from '../timers/timer-service.js';
import { type CombinedLog } from '../../state/combined-log.js';
import { type LeaderContext } from '../common/context.js';

const RECORDS_MAX = 4_096;
const TIMERS_MAX = 1_024;
/** A page ends with the record that reaches this size. */
const PAGE_BYTES = 1024 * 1024;
/** Sorts after the key of every timer. */
const TIMERS_END = 'timer0';

export interface RecordReaderOptions extends LeaderContext {
  readonly consumeQueues: ReadableQueues;
  readonly log: Pick<CombinedLog, 'archive' | 'cachedRecord' | 'readRecord' | 'firstPosition'>;
  readonly timers: Pick<TimerService, 'cancel'>;
}

interface RecordPage extends Omit<adminProto.ReadRecordsResponse, 'result' | 'records'> {
  readonly records: readonly Buffer[];
}

type TimerRecord = TimerName & { readonly record: Buffer };

/** Reads messages as they are stored, from queues and from timers. */
export class RecordReader {
  readonly #options: RecordReaderOptions;

  constructor(options: RecordReaderOptions) {
    this.#options = options;
  }

  /** @throws MqError TOPIC_NOT_FOUND; PRECONDITION_FAILED if the messages are deleted meanwhile */
  async read(topic: string, queueId: number, offset: number, count: number): Promise<RecordPage> {
    const { tables, leadership, consumeQueues, log } = this.#options;
    leadership.requireLeader();
    const row = tables.topics.get(topic);
    if (row === undefined) throw noTopic(topic);
    if (queueId < 0 || queueId >= row.readQueues)
      throw new MqError('BAD_REQUEST', `topic ${topic} has no queue ${queueId} here`);
    const { minOffset, maxOffset } = queueBounds(this.#options, row, queueId);
    const fromOffset = Math.max(offset, minOffset);
    const wanted = Math.min(count > 0 ? count : RECORDS_MAX, RECORDS_MAX, maxOffset - fromOffset);
    const candidates = [];
    if (wanted > 0) {
      const { positions, sizesBytes, ...slice } = consumeQueues.read(
        topic,
        queueId,
        fromOffset,
        wanted,
      );
      for (let i = 0, sizeBytes = 0; i < slice.count && sizeBytes < PAGE_BYTES; i++) {
        candidates.push({
          offset: fromOffset + i,
          position: positions[i]!,
          sizeBytes: sizesBytes[i]!,
        });
        sizeBytes += sizesBytes[i]!;
      }
    }
    const previousPosition =
      fromOffset > minOffset && fromOffset <= maxOffset
        ? (consumeQueues.read(topic, queueId, fromOffset - 1, 1).positions[0] ?? -1)
        : -1;
    const read = await readRecords(log, candidates);
    const keptOffset =
      tables.topics.get(topic) === row ? consumeQueues.minOffset(topic, queueId) : Infinity;
    const lost = candidates.find(
      (one, i) => read[i] === null && one.position >= log.firstPosition && one.offset >= keptOffset,
    );
    if (lost !== undefined)
      throw new MqError(
        'PRECONDITION_FAILED',
        `offset ${lost.offset} of queue ${queueId} of topic ${topic} was lost to disk damage, so the queue cannot be copied exactly until retention or "raftmq topic purge" has deleted that offset`,
      );
    const records = read.filter((record) => record !== null);
    if (records.length < candidates.length)
      throw new MqError(
        'PRECONDITION_FAILED',
        `retention deleted messages of topic ${topic} while this request read them; read again`,
      );
    const generation = generationOf(tables, row);
    return { generation, minOffset, maxOffset, fromOffset, records, previousPosition };
  }

  /** One page of the pending timers, from `from` on. `next` is null after the last page. */
  async timers(
    from: TimerName,
  ): Promise<{ timers: readonly TimerRecord[]; next: TimerName | null; lastId: number }> {
    const { tables, leadership } = this.#options;
    leadership.requireLeader();
    const { lastId, pending } = tables.timers;
    const key = timerKey(from.dueMs, from.id);
    const rows =
      pending === 0 ? [] : await tables.cold.range(key, TIMERS_END, TIMERS_MAX, 4 * PAGE_BYTES);
    const timers = rows.map((row) => ({ ...timerOfKey(row.key), record: row.value }));
    const last = timers.at(-1);
    return {
      timers: timers.filter(({ record }) => this.#willFire(record)),
      next: last === undefined ? null : { dueMs: last.dueMs, id: last.id + 1 },
      lastId,
    };
  }

  /** The pending timers among the first `count` of these names. */
  async timersNamed(
    names: readonly TimerName[],
  ): Promise<{ timers: readonly TimerRecord[]; count: number }> {
    const { tables, leadership } = this.#options;
    leadership.requireLeader();
    const timers: TimerRecord[] = [];
    let count = 0;
    for (let sizeBytes = 0; count < Math.min(names.length, TIMERS_MAX);) {
      const { dueMs, id } = names[count++]!;
      const record = await tables.cold.get(timerKey(dueMs, id));
      if (record === null || !this.#willFire(record)) continue;
      timers.push({ dueMs, id, record });
      if ((sizeBytes += record.length) >= PAGE_BYTES) break;
    }
    return { timers, count };
  }

  /** Cancels those of the timers that are pending copies. */
  async recallCopies(names: readonly TimerName[]): Promise<void> {
    for (let at = 0; at < names.length;) {
      const { timers, count } = await this.timersNamed(names.slice(at));
      at += count;
      const copies = timers.filter(
        ({ record }) => decodeOrigin(storedOriginField(record)) !== null,
      );
      await Promise.all(
        copies.map((timer) =>
          this.#options.timers.cancel(timer).catch((error: unknown) => {
            if (!isMqError(error) || error.code !== 'RECALL_FAILED') throw error;
          }),
        ),
      );
    }
  }

  /** The timers of a deleted topic stay until they are due, but deliver nothing. */
  #willFire(record: Buffer): boolean {
    const topic = this.#options.tables.topics.get(storedTopic(record));
    return topic?.epoch === storedQueueOffset(record);
  }
}

interface RetainedQueues {
  readonly consumeQueues: ReadableQueues;
  readonly log: Pick<CombinedLog, 'archive' | 'firstPosition'>;
}

/** By queue row: its first offset in the log, so that each deleted file costs one search. */
const firstOffsets = new WeakMap<object, { firstPosition: number; offset: number }>();

/** The offset of a queue's oldest retained message, and the offset after its newest message. */
export function queueBounds(
  { consumeQueues, log: { archive, firstPosition } }: RetainedQueues,
  { config: { name }, queues }: TopicRow,
  queueId: number,
): { readonly minOffset: number; readonly maxOffset: number } {
  const queue = queues[queueId];
  const maxOffset = queue?.endOffset ?? 0;
  // After a snapshot install, the ConsumeQueue does not know a queue without retained messages.
  if (queue === undefined || consumeQueues.maxOffset(name, queueId) !== maxOffset)
    return { minOffset: maxOffset, maxOffset };
  if (archive !== null) return { minOffset: queue.startOffset, maxOffset };
  const known = firstOffsets.get(queue) ?? { firstPosition: 0, offset: 0 };
  let low = Math.max(known.offset, consumeQueues.minOffset(name, queueId));
  // The ConsumeQueue drops the entries of a deleted log file only at the next checkpoint.
  if (known.firstPosition !== firstPosition) {
    for (let high = maxOffset, middle = low; low < high; middle = Math.floor((low + high) / 2))
      if (consumeQueues.read(name, queueId, middle, 1).positions[0]! < firstPosition)
        low = middle + 1;
      else high = middle;
    firstOffsets.set(queue, { firstPosition, offset: low });
  }
  return { minOffset: Math.min(low, maxOffset), maxOffset };
}

const digests = new WeakMap<Buffer, string>();

/**
 * Identifies a topic across clusters and recreations. The secret of receipt handles is the only
 * replicated value that is unique to a broker group, so a short digest of it names the group.
 */
export function generationOf({ shared: { secret } }: Tables, topic: TopicRow): string {
  if (secret === null)
    throw new MqError('HA_NOT_AVAILABLE', 'this broker group is still starting; try again');
  let digest = digests.get(secret);
  if (digest === undefined) {
    digest = createHash('sha256').update('generation').update(secret).digest('hex').slice(0, 12);
    digests.set(secret, digest);
  }
  return `${digest}-${topic.epoch}`;
}

/** @throws MqError TOPIC_NOT_FOUND; PRECONDITION_FAILED if the topic was recreated */
export function requireGeneration(
  tables: Tables,
  { topic, generation }: { readonly topic: string; readonly generation: string },
): TopicRow {
  const row = tables.topics.get(topic);
  if (row === undefined) throw noTopic(topic);
  if (generationOf(tables, row) !== generation) throw topicChanged(topic);
  return row;
}

export function topicChanged(topic: string): MqError {
  return new MqError(
    'PRECONDITION_FAILED',
    `topic ${topic} was recreated or got another number of queues; describe it again`,
  );
}
