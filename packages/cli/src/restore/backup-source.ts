/* One topic in the backups of all broker groups, as the source of a copy and its verification. */
import { type GroupMs, type WallMs } from '@raftmq/base';
import { type TopicSource } from '@raftmq/broker-store';
import {
  ClockCorrections,
  propertyName,
  storedExpiryMs,
  storedProperty,
  storedQueueId,
  storedStoreTimestampMs,
} from '@raftmq/protocol';
import { type SourceLayout } from '../copy/queue-mapping.js';
import { TIMER_QUEUE_ID, type SourceQueue } from '../copy/topic-copy.js';
import { queueKey } from '../verify/source.js';

/** The part of the topic in one broker group's backup or archive files. */
export interface Part {
  readonly brokerGroup: string;
  readonly topic: TopicSource;
}

/** Consecutive records of one queue. */
export interface Run {
  readonly queue: SourceQueue;
  readonly records: Buffer[];
}

interface Stored {
  readonly part: Part;
  readonly record: Buffer;
}

/** A queue of a part. Its generation identifies the backup. */
export function sourceQueue({ brokerGroup, topic }: Part, queueId: number): SourceQueue {
  return { brokerGroup, queueId, generation: topic.id.slice(0, 16) };
}

/** How the backed-up cluster placed message groups. */
export function layoutOf(parts: readonly Part[]): SourceLayout {
  const queueCounts = [...new Set(parts.flatMap(({ topic }) => topic.row.queueCounts))];
  if (parts.some(({ topic }) => topic.wasReassigned)) return { queueCounts };
  return { queueCounts, owners: [parts.map(({ brokerGroup }) => brokerGroup)] };
}

/**
 * Yields the stored messages in sets of runs. The runs of a set belong to different queues and share
 * no message group, so they can be copied concurrently.
 */
export async function* storedRuns(
  parts: readonly Part[],
  progress: (readBytes: number) => void,
): AsyncIterable<readonly Run[]> {
  for await (const batch of inStoreOrder(parts, progress)) {
    let runs = new Map<string, Run>();
    const queueOfGroup = new Map<string, string>();
    for (const { part, record } of batch) {
      const queue = sourceQueue(part, storedQueueId(record));
      const key = queueKey(queue);
      const group = storedProperty(record, propertyName.SHARDING_KEY);
      if (group !== null && (queueOfGroup.get(group) ?? key) !== key) {
        yield [...runs.values()];
        runs = new Map();
        queueOfGroup.clear();
      }
      if (group !== null) queueOfGroup.set(group, key);
      if (runs.get(key)?.records.push(record) === undefined)
        runs.set(key, { queue, records: [record] });
    }
    yield [...runs.values()];
  }
}

/** Yields the delayed messages that were not due. Their IDs count them in the order of the backup. */
export async function* pendingTimers(parts: readonly Part[]): AsyncIterable<{
  readonly queue: SourceQueue;
  readonly timers: readonly { id: number; dueMs: WallMs; record: Buffer; isExpired: boolean }[];
}> {
  for (const part of parts) {
    let id = 0;
    const offsetMs = part.topic.clockCorrections?.offsetMs ?? 0;
    for await (const timers of part.topic.delayed())
      yield {
        queue: sourceQueue(part, TIMER_QUEUE_ID),
        timers: timers.map(({ dueMs, record }) => ({
          id: id++,
          dueMs: dueMs + offsetMs,
          record,
          isExpired: hasExpired(part, record, dueMs),
        })),
      };
  }
}

/**
 * The time to live of a delayed message starts when it is due. Without the clock corrections of the
 * source, no message is known to have expired.
 */
export function hasExpired({ topic }: Part, record: Buffer, dueMs: GroupMs = 0): boolean {
  if (topic.clockCorrections === null) return false;
  const delayMs = Math.max(0, dueMs - storedStoreTimestampMs(record));
  return storedExpiryMs(record) + delayMs + topic.clockCorrections.offsetMs <= Date.now();
}

/** The store time that users saw at the source. */
export function storedAtMs({ topic }: Part, record: Buffer): WallMs {
  return (topic.clockCorrections ?? ClockCorrections.NONE).toWallMs(storedStoreTimestampMs(record));
}

/** Merges broker groups by store time, because a message group may have moved between them. */
async function* inStoreOrder(
  parts: readonly Part[],
  progress: (readBytes: number) => void,
): AsyncIterable<readonly Stored[]> {
  const readers = parts.map((part) => ({
    part,
    batches: part.topic.stored(progress),
    head: [] as readonly Buffer[],
    isDone: false,
  }));
  try {
    for (;;) {
      for (const reader of readers)
        while (reader.head.length === 0 && !reader.isDone) {
          const next = await reader.batches.next();
          if (next.done === true) reader.isDone = true;
          else reader.head = next.value;
        }
      const open = readers.filter(({ isDone }) => !isDone);
      if (open.length === 0) return;
      // No part has anything older yet to come.
      const throughMs = Math.min(...open.map(({ part, head }) => storedAtMs(part, head.at(-1)!)));
      const due = open.flatMap((reader) => {
        const { part, head } = reader;
        const count = head.findLastIndex((one) => storedAtMs(part, one) <= throughMs) + 1;
        reader.head = head.slice(count);
        return head.slice(0, count).map((record) => ({ part, record }));
      });
      yield due.sort((a, b) => storedAtMs(a.part, a.record) - storedAtMs(b.part, b.record));
    }
  } finally {
    for (const { batches } of readers) await batches.return();
  }
}
