import { type GroupMs } from '@raftmq/base';
import { type CommitLogReader, type ConsumeQueueStore } from '@raftmq/broker-store';
import { storedStoreTimestampMs } from '@raftmq/protocol';
import { type TrimmedQueues } from '../../state/trimmed-queues.js';
import { nullIfUnavailable } from '../../state/combined-log.js';

/** The sources of {@link offsetByTimestamp}: the ConsumeQueue and the records it points to. */
export interface OffsetByTimeSource {
  readonly consumeQueues: Pick<ConsumeQueueStore, 'minOffset' | 'maxOffset' | 'read'> &
    Partial<Pick<TrimmedQueues, 'rangeAt' | 'remoteTimeMs'>>;
  readonly log: Pick<CommitLogReader, 'cachedRecord' | 'readRecord' | 'firstPosition'>;
}

/**
 * Finds the offset of the first message stored at or after `timestampMs`, or the queue's end if
 * there is none. A consumer reset to this offset gets everything from that time on.
 *
 * Store timestamps never decrease in the log, so this is a binary search, which reads about twenty
 * records in a queue of a million. Messages that retention deletes during the search count as
 * stored earlier. A lost message (R41) counts as stored together with the next readable one.
 * @throws MqError ARCHIVE_UNAVAILABLE if this replica lacks the index of an archive file
 */
export async function offsetByTimestamp(
  { consumeQueues, log }: OffsetByTimeSource,
  topic: string,
  queueId: number,
  timestampMs: GroupMs,
): Promise<number> {
  let { low, high } = consumeQueues.rangeAt?.(topic, queueId, timestampMs) ?? {
    low: consumeQueues.minOffset(topic, queueId),
    high: consumeQueues.maxOffset(topic, queueId),
  };
  // `lostCount` messages from `middle` on are known to be lost.
  for (let lostCount = 0; low < high;) {
    const middle = low + Math.floor((high - low) / 2);
    const probe = middle + lostCount;
    const slice = consumeQueues.read(topic, queueId, probe, 1);
    // The queue shrank during a read: its start advanced, or its topic was deleted.
    if (slice.count === 0) return consumeQueues.maxOffset(topic, queueId);
    lostCount = 0;
    if (slice.fromOffset > probe) {
      low = Math.min(slice.fromOffset, high);
      continue;
    }
    const position = slice.positions[0]!;
    const sizeBytes = slice.sizesBytes[0]!;
    const record =
      log.cachedRecord(position, sizeBytes) ?? (await log.readRecord(position, sizeBytes));
    const isEarlier =
      record === null ? position < log.firstPosition : storedStoreTimestampMs(record) < timestampMs;
    if (isEarlier) low = probe + 1;
    else if (record === null && probe + 1 < high) lostCount = probe + 1 - middle;
    else high = middle;
  }
  return low;
}

/** When a message was stored, for statistics; null if it is deleted or unavailable. Never reads S3. */
export async function timestampAt(
  { consumeQueues, log }: OffsetByTimeSource,
  topic: string,
  queueId: number,
  offset: number,
): Promise<GroupMs | null> {
  try {
    const slice = consumeQueues.read(topic, queueId, Math.max(0, offset), 1);
    if (slice.count === 0 || slice.fromOffset !== offset) return null;
    const position = slice.positions[0]!;
    const remoteMs = consumeQueues.remoteTimeMs?.(topic, queueId, offset, position) ?? null;
    if (remoteMs !== null) return remoteMs;
    const record = await log.readRecord(position, slice.sizesBytes[0]!);
    return record && storedStoreTimestampMs(record);
  } catch (error) {
    return nullIfUnavailable(error);
  }
}
