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
  queues: ReadableQueues,
  topic: string,
  queueId: number,
  position: number,
): number {
  return firstWhere(
    queues.minOffset(topic, queueId),
    queues.maxOffset(topic, queueId),
    (offset) => queues.read(topic, queueId, offset, 1).positions[0]! >= position,
  );
}
