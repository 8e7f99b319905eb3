import { MqError, schedulerOf, type Clock, type GroupMs } from '@raftmq/base';
import { type CommitLogReader } from '@raftmq/broker-store';
import { javaStringHashCode, storedLiteTopic } from '@raftmq/protocol';
import { type ReadableQueues } from '../../state/trimmed-queues.js';
import { type LiteTopicRow } from '../../state/lite/lite-rows.js';

export interface LiteOffsetSource {
  readonly queues: Pick<ReadableQueues, 'read' | 'minOffset'>;
  readonly log: Pick<CommitLogReader, 'readRecord'>;
  readonly clock: Clock<GroupMs>;
}

/** ConsumeQueue entries read per turn of the event loop. */
const CHUNK = 4_096;
/** The most messages to count. Each is read, because the hashes of lite topics can collide. */
const COUNT_MAX = 100_000;

/**
 * Goes back by `count` messages of a lite topic. Counting backward is not affected by retention.
 * @param endOffset the offset of the parent's queue to start from
 * @returns an offset of the parent's queue; 0 if fewer messages are stored
 * @throws MqError BAD_REQUEST if there are too many messages to count
 */
export async function offsetBefore(
  { queues, log, clock }: LiteOffsetSource,
  lite: LiteTopicRow,
  endOffset: number,
  count: number,
): Promise<number> {
  if (count <= 0) return endOffset;
  if (count >= lite.messages) return 0;
  const remembered = lite.tail.filter((offset) => offset < endOffset).at(-count);
  if (remembered !== undefined) return remembered;
  if (count > COUNT_MAX)
    throw new MqError(
      'BAD_REQUEST',
      `cannot go back ${count} messages in lite topic ${lite.name}; the limit is ${COUNT_MAX}: start at a timestamp instead`,
    );
  const hash = javaStringHashCode(lite.name);
  for (let end = endOffset, left = count; end > lite.firstOffset; end -= CHUNK) {
    if (end < endOffset) await schedulerOf(clock).wait('deliveries');
    const from = Math.max(end - CHUNK, lite.firstOffset);
    const found: (readonly [offset: number, position: number, sizeBytes: number])[] = [];
    for (let at = from; at < end;) {
      const slice = queues.read(lite.topic, lite.queueId, at, end - at);
      if (slice.count === 0 || slice.fromOffset >= end) return 0;
      at = slice.fromOffset;
      for (let i = 0; i < slice.count && at < end; i++, at++)
        if (slice.tagHashes[i] === hash)
          found.push([at, slice.positions[i]!, slice.sizesBytes[i]!]);
    }
    for (const [offset, position, sizeBytes] of found.reverse()) {
      const record = await log.readRecord(position, sizeBytes);
      if (record !== null && storedLiteTopic(record) === lite.name && --left === 0) return offset;
    }
  }
  return 0;
}
