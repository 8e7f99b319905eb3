/* Chooses the messages that are trimmed for space, and the topics that are refused. */

import { type Steps } from '@raftmq/base';
import { UNLIMITED_RETENTION_MS } from '@raftmq/protocol';
import { offsetAtPosition, positionOf } from '../../state/search.js';
import { type Trim } from './topic-retention.js';
import { type TopicRow } from '../../state/tables/tables.js';
import { type ReadableQueues } from '../../state/trimmed-queues.js';
import { BACKLOG_MARGIN_PERCENT, isNegligible, type DiskSpace } from './disk-levels.js';
import { startOf, type TopicUsage } from './topic-usage.js';
import { type Waiting } from './waiting-messages.js';

export function totalOf<T>(items: readonly T[], amount: (item: T) => number): number {
  return items.reduce((total, item) => total + amount(item), 0);
}

/**
 * Whether a topic keeps its consumed messages on a full disk: with unlimited retention, or if freeing
 * its local messages would cost all of its history in the bucket.
 */
export function keepsHistory({ s3Bytes, retentionMs }: TopicUsage): boolean {
  return retentionMs === UNLIMITED_RETENTION_MS || s3Bytes > 0;
}

/** The local bytes that trims of consumed messages cannot free. */
export function heldBytes(usage: TopicUsage): number {
  return keepsHistory(usage) ? usage.localBytes : usage.backlogBytes;
}

/**
 * Frees about `wantedBytes` of consumed messages, by cutting the largest topics down to one size.
 * Topics with their own age limit are last.
 * @param keptBytes what all topics together may keep in any case
 */
export function* consumedTrims(
  usages: readonly TopicUsage[],
  wantedBytes: number,
  keptBytes: number,
): Steps<Trim[]> {
  const consumed = (usage: TopicUsage): number => usage.localBytes - heldBytes(usage);
  const smallBytes = keptBytes / usages.length;
  const trims: Trim[] = [];
  for (const hasLimit of [false, true]) {
    const large = usages.filter(
      (one) => Boolean(one.retentionMs) === hasLimit && consumed(one) > smallBytes,
    );
    const levelBytes = Math.max(smallBytes / 2, levelFor(large.map(consumed), wantedBytes));
    for (const usage of wantedBytes < 1 ? [] : large) {
      const { topic, consumedEnds } = usage;
      const fraction = 1 - levelBytes / consumed(usage);
      if (fraction <= 0) continue;
      wantedBytes -= consumed(usage) - levelBytes;
      const starts = consumedEnds.map(
        (end, id) => end - Math.floor(Math.max(0, end - startOf(topic, id)) * (1 - fraction)),
      );
      trims.push({ topic, starts, keeps: 'unconsumed' });
      yield;
    }
  }
  return trims;
}

/** The size to which the largest of `sizesBytes` must shrink to free `wantedBytes`. */
function levelFor(sizesBytes: number[], wantedBytes: number): number {
  let leftBytes = -wantedBytes;
  for (const [i, sizeBytes] of sizesBytes.sort((a, b) => b - a).entries()) {
    leftBytes += sizeBytes;
    if (leftBytes / (i + 1) >= (sizesBytes[i + 1] ?? 0)) return leftBytes / (i + 1);
  }
  return 0;
}

/**
 * Trims the oldest messages of these topics: those in a range of up to `sizeBytes` log positions. The range
 * can contain other records, so this frees at most that much, and the next pass continues.
 * @param waiting see `findWaiting`; null trims those messages too
 * @throws MqError ARCHIVE_UNAVAILABLE
 */
export function* oldestTrims(
  queues: ReadableQueues,
  usages: readonly TopicUsage[],
  sizeBytes: number,
  waiting: Waiting | null,
): Steps<Trim[]> {
  const heads: { topic: TopicRow; queueId: number; position: number }[] = [];
  let firstPosition = Infinity;
  let copiesMax = 1;
  for (const { topic } of usages) {
    const { name } = topic.config;
    for (const [queueId, queue] of topic.queues.entries()) {
      const start = startOf(topic, queueId);
      if (start >= (waiting?.get(name)?.[queueId] ?? queue?.endOffset ?? 0)) continue;
      const position = positionOf(queues, name, queueId, start);
      heads.push({ topic, queueId, position });
      firstPosition = Math.min(firstPosition, position);
      copiesMax = Math.max(copiesMax, topic.storedCopies);
      yield;
    }
  }
  // A trim also frees the other copies of a message, which can be outside the range.
  const endPosition = firstPosition + sizeBytes / copiesMax;
  const starts = new Map<TopicRow, number[]>();
  for (const { topic, queueId, position } of heads) {
    if (position >= endPosition) continue;
    const offsets = starts.get(topic) ?? Array.from(topic.queues, () => 0);
    offsets[queueId] = offsetAtPosition(queues, topic.config.name, queueId, endPosition);
    starts.set(topic, offsets);
    yield;
  }
  const keeps = waiting === null ? 'nothing' : 'waiting';
  return Array.from(starts, ([topic, offsets]) => ({ topic, starts: offsets, keeps }));
}

/**
 * Trims the messages before the end of a segment, except in topics with history in the bucket.
 * @param keptBytes what small backlogs together may keep
 * @param spaceBytes the space for archive files; if all backlogs fit into half of it, they are kept
 */
export function* segmentTrims(
  logQueues: ReadableQueues,
  usages: readonly TopicUsage[],
  endPosition: number,
  { keptBytes, spaceBytes }: { keptBytes: number; spaceBytes: number },
): Steps<Trim[]> {
  const keepsHeld = totalOf(usages, heldBytes) <= spaceBytes / 2;
  const smallBytes = keptBytes / usages.length;
  const trims: Trim[] = [];
  for (const usage of usages.filter((one) => one.s3Bytes === 0 && one.localBytes > smallBytes)) {
    const { topic, consumedEnds } = usage;
    const isKept = keepsHeld || heldBytes(usage) <= smallBytes;
    if (isKept && keepsHistory(usage)) continue;
    const starts: number[] = [];
    for (const [queueId, consumedEnd] of consumedEnds.entries()) {
      const offset = offsetAtPosition(logQueues, topic.config.name, queueId, endPosition);
      starts.push(isKept ? Math.min(offset, consumedEnd) : offset);
      yield;
    }
    const isLoss = keepsHistory(usage) || starts.some((start, id) => start > consumedEnds[id]!);
    trims.push({ topic, starts, keeps: isLoss ? 'nothing' : 'unconsumed' });
  }
  return trims;
}

/**
 * The topics that hold the most space, largest first: those with at least half as much as the first,
 * or with half of the margin that their refusal leaves to the others.
 */
export function largestHolders(usages: readonly TopicUsage[], space: DiskSpace): TopicUsage[] {
  const sorted = usages.filter(heldBytes).sort((a, b) => heldBytes(b) - heldBytes(a));
  const marginBytes = (space.totalBytes * BACKLOG_MARGIN_PERCENT) / 100;
  return sorted.filter((one) => heldBytes(one) * 2 >= Math.min(marginBytes, heldBytes(sorted[0]!)));
}

/** Whether a holder is large enough for its refusal to help. */
export function isRefusable(usage: TopicUsage, space: DiskSpace): boolean {
  return !isNegligible(heldBytes(usage), space.totalBytes);
}
