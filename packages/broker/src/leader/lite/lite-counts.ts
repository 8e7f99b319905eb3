import { type Steps } from '@raftmq/base';
import { javaStringHashCode } from '@raftmq/protocol';
import { type QueueReader } from '../../state/lite/delivery-queues.js';
import { type LiteTopicRow } from '../../state/lite/lite-rows.js';
import { type GroupRow } from '../../state/tables/tables.js';

/**
 * The consumer offsets in a lite topic, by group. It is read by the groups that subscribe to it or
 * to all lite topics, and by those that have an offset in it.
 * @param readers the groups that have read its parent
 */
export function liteOffsets(lite: LiteTopicRow, readers: readonly GroupRow[]): Map<string, number> {
  const offsets = new Map(lite.subscribers.map(({ group }) => [group, 0]));
  for (const { config, deliveries } of readers) {
    if (config.liteWildcard === true || deliveries.hasOffset(lite.topic, lite.id))
      offsets.set(config.name, deliveries.progress(lite.topic, lite.id).committedOffset);
  }
  return offsets;
}

/** The stored messages of a lite topic from an offset of its parent's queue on. */
export interface LiteCount {
  readonly lite: LiteTopicRow;
  readonly fromOffset: number;
  messages: number;
  /** The parent's offset of the first counted message; -1 without one. */
  firstOffset: number;
  /** The log position of that message. */
  firstPosition: number;
}

/** The range of one queue to read, and the counts by the hash of their lite topic. */
interface Scan {
  from: number;
  end: number;
  readonly byHash: Map<number, LiteCount[]>;
}

/** ConsumeQueue entries read per step. */
const CHUNK = 1_024;

/**
 * Counts messages with one scan of each queue of the parent, however many lite topics there are.
 * Lite topics of one queue whose names have the same hash count each other's messages.
 * @param starts lite topics of one parent, each with the offset to count from; null is skipped
 * @param endOffsets where to stop, by queue id of the parent
 * @returns a count for each start before the end of its lite topic
 */
export function* countLiteMessages(
  queues: QueueReader,
  starts: Iterable<readonly [LiteTopicRow, number] | null>,
  endOffsets: readonly number[] = [],
): Steps<LiteCount[]> {
  const counts: LiteCount[] = [];
  const scans = new Map<number, Scan>();
  for (const start of starts) {
    yield;
    if (start === null || start[1] >= start[0].endOffset) continue;
    const [lite, offset] = start;
    const fromOffset = Math.max(offset, lite.firstOffset);
    const count = { lite, fromOffset, messages: 0, firstOffset: -1, firstPosition: -1 };
    counts.push(count);
    const scan: Scan = scans.get(lite.queueId) ?? { from: Infinity, end: 0, byHash: new Map() };
    scans.set(lite.queueId, scan);
    scan.from = Math.min(scan.from, fromOffset);
    scan.end = Math.min(Math.max(scan.end, lite.endOffset), endOffsets[lite.queueId] ?? Infinity);
    const hash = javaStringHashCode(lite.name);
    scan.byHash.set(hash, [...(scan.byHash.get(hash) ?? []), count]);
  }
  for (const [queueId, { from, end, byHash }] of scans) {
    for (let at = from; at < end;) {
      const slice = queues.read(counts[0]!.lite.topic, queueId, at, Math.min(CHUNK, end - at));
      if (slice.count === 0) break;
      for (let i = 0; i < slice.count; i++) {
        const offset = slice.fromOffset + i;
        for (const count of byHash.get(slice.tagHashes[i]!) ?? []) {
          if (offset < count.fromOffset || offset >= count.lite.endOffset) continue;
          if (count.messages++ > 0) continue;
          count.firstOffset = offset;
          count.firstPosition = slice.positions[i]!;
        }
      }
      at = slice.fromOffset + slice.count;
      yield;
    }
  }
  return counts;
}
