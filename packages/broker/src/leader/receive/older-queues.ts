import { type MessageFilter } from '@raftmq/protocol';
import { type QueueReader } from '../../state/lite/delivery-queues.js';
import { deliveryEpoch } from '../../state/deliveries/group-deliveries.js';
import { type GroupRow, type TopicRow } from '../../state/tables/tables.js';
import { type Placement } from '../placement/placement.js';
import { scanQueue } from './selection.js';
import { ifAvailable } from '../../state/combined-log.js';

/** See `QueueLock`. */
export interface ScanPosition {
  readonly epoch: number;
  readonly scanFrom: number;
}

interface OlderQueuesRequest {
  readonly topic: TopicRow;
  readonly group: GroupRow;
  readonly consumeQueues: QueueReader;
  readonly filter: MessageFilter;
  readonly placement: Pick<Placement, 'openEnd'>;
  /** By queue id; empty for a pull. */
  readonly scans: readonly ScanPosition[];
}

/**
 * Preserves FIFO order after a change of the queue count or of the broker groups. If message groups
 * moved into this queue, a FIFO consumer group must first consume what the other queues held at the
 * time of the change.
 * @returns the first offset that may not be delivered yet; Infinity if there is no limit
 */
export function openEnd(request: OlderQueuesRequest, queueId: number): number {
  const { list } = request.topic.queueChanges;
  let end = request.placement.openEnd(request.topic, request.group.config.name, queueId);
  let checked = { from: -1, first: Infinity };
  for (let i = list.length - 1; i >= 0; i--) {
    const { kept, ends } = list[i]!;
    const from = ends[queueId] ?? 0;
    // Message groups move into a retained queue only from removed queues.
    const first = queueId < kept ? kept : 0;
    // A newer change already required at least as much.
    if (from === checked.from && first >= checked.first) continue;
    checked = { from, first };
    for (let other = first; other < ends.length && from < end; other++)
      if (other !== queueId && ifAvailable(() => isDone(request, other, ends[other]!)) !== true)
        end = from;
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
  const scan = request.scans[queueId];
  const isCurrent = scan?.epoch === deliveryEpoch(topic, group, row);
  const from = Math.max(committedOffset, isCurrent ? scan.scanFrom : 0);
  // Retention may have deleted all of these messages.
  const first = consumeQueues.read(name, queueId, from, 1);
  if (first.count === 0 || first.fromOffset >= end) return true;
  // Messages that the filter rejects can stay above the committed offset for a long time.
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
