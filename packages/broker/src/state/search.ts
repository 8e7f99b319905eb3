import { type ReadableQueues } from './trimmed-queues.js';

/** Binary search: the first number in [from, end) for which the monotonic `holds` is true, or `end`. */
export function firstWhere(from: number, end: number, holds: (at: number) => boolean): number {
  while (from < end) {
    const middle = Math.floor((from + end) / 2);
    if (holds(middle)) end = middle;
    else from = middle + 1;
  }
  return from;
}

/** The offset of the first message of a ConsumeQueue at or after a log position. */
export function offsetAtPosition(
  queues: Omit<ReadableQueues, 'countTags'>,
  topic: string,
  queueId: number,
  position: number,
): number {
  const from = queues.minOffset(topic, queueId);
  const end = queues.maxOffset(topic, queueId);
  const holds = (at: number): boolean =>
    queues.read(topic, queueId, at, 1).positions[0]! >= position;
  // Usually it is the first of all.
  return from >= end || holds(from) ? from : firstWhere(from + 1, end, holds);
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
