import { type MessageFilter } from '@raftmq/protocol';
import { type QueueReader } from '../../state/lite/delivery-queues.js';
import { deliveryEpoch } from '../../state/deliveries/group-deliveries.js';
import { type GroupRow, type TopicRow } from '../../state/tables/tables.js';
import { type QueueLock } from './queue-locks.js';
import { scanQueue } from './selection.js';

export interface OlderQueuesRequest {
  readonly topic: TopicRow;
  readonly group: GroupRow;
  readonly consumeQueues: QueueReader;
  readonly filter: MessageFilter;
  /** Of all queues, as the consumer group sees them. */
  readonly locks: readonly QueueLock[];
}

/**
 * How far an ordered group may go in a queue. Where message groups came in from other queues, it ends until the group has
 * finished what these held then.
 * @returns the first offset that has to wait; Infinity = none
 */
export function openEnd(request: OlderQueuesRequest, queueId: number): number {
  const { list } = request.topic.queueChanges;
  let end = Infinity;
  let checked = { from: -1, first: Infinity };
  for (let i = list.length - 1; i >= 0; i--) {
    const { kept, ends } = list[i]!;
    const from = ends[queueId] ?? 0;
    // What came into a queue that was kept came out of those that were not.
    const first = queueId < kept ? kept : 0;
    // A newer change asked for as much.
    if (from === checked.from && first >= checked.first) continue;
    checked = { from, first };
    for (let other = first; other < ends.length && from < end; other++)
      if (other !== queueId && !isDone(request, other, ends[other]!)) end = from;
  }
  return end;
}

function isDone(request: OlderQueuesRequest, queueId: number, end: number): boolean {
  const { topic, group, consumeQueues, filter } = request;
  const { name } = topic.config;
  const row = group.deliveries.get(name, queueId, group.config.fifo);
  const state = row?.state;
  const committedOffset = state?.committedOffset ?? 0;
  if (committedOffset >= end) return true;
  if (state !== undefined && !state.quiet) return false;
  const { epoch, scanFrom } = request.locks[queueId]!;
  const isCurrent = epoch === deliveryEpoch(topic, group, row);
  const from = Math.max(committedOffset, isCurrent ? scanFrom : 0);
  // The log may hold nothing of it any more.
  const first = consumeQueues.read(name, queueId, from, 1);
  if (first.count === 0 || first.fromOffset >= end) return true;
  // What the filter refuses may lie behind the committed offset for long.
  const { candidates, endOffset } = scanQueue({
    consumeQueues,
    topic: name,
    queueId,
    filter,
    fromOffset: first.fromOffset,
    countMax: 1,
    bytesMax: Infinity,
  });
  return (candidates[0]?.offset ?? endOffset) >= end;
}
