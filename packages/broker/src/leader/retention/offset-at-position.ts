import { type ReadableQueues } from '../../state/trimmed-queues.js';

/** The offset of the first message at or after a log position. Usually it is the first of all. */
export function offsetAtPosition(
  queues: Omit<ReadableQueues, 'countTags'>,
  topic: string,
  queueId: number,
  position: number,
): number {
  let low = queues.minOffset(topic, queueId);
  let high = queues.maxOffset(topic, queueId);
  for (let middle = low; low < high; middle = Math.floor((low + high) / 2))
    if (queues.read(topic, queueId, middle, 1).positions[0]! < position) low = middle + 1;
    else high = middle;
  return low;
}

/** The position of the first message from `offset` on; Infinity if there is none. */
export function positionOf(
  queues: Pick<ReadableQueues, 'read'>,
  topic: string,
  queueId: number,
  offset: number,
): number {
  const { count, positions } = queues.read(topic, queueId, offset, 1);
  return count === 0 ? Infinity : positions[0]!;
}
