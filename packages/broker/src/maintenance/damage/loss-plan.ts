import { MqError } from '@raftmq/base';
import { type LossFacts } from '@raftmq/raft';
import { type OffsetRange } from '../../state/lost-entries.js';
import { type LossReport } from './loss-report.js';

type Range = LossReport['ranges'][number];

/** What an acceptance would do. */
export interface LossPlan extends LossFacts {
  /** The replica that must write the tombstones. */
  readonly nodeId: number;
  /** Its damaged entries. */
  readonly ranges: readonly Pick<Range, 'fromIndex' | 'throughIndex'>[];
  /** Ascending, without overlaps. */
  readonly queues: readonly OffsetRange[];
  readonly hasLostHeaders: boolean;
  /** Whether `queues` may lack offsets that a rebuild of the ConsumeQueues has not reached. */
  readonly isRebuildingQueues: boolean;
}

/**
 * Decides from the reports of all members whether damaged entries are lost (R41).
 * @param reports by node ID; null for a member that did not respond
 * @returns null if no replica knows of damage
 * @throws MqError PRECONDITION_FAILED if a copy may exist, or the log cannot continue without them
 */
export function planLoss(
  brokerGroup: string,
  reports: ReadonlyMap<number, LossReport | null>,
): LossPlan | null {
  const all = [...reports].flatMap(([nodeId, one]) => (one === null ? [] : [{ ...one, nodeId }]));
  const silent = [...reports.keys()].filter((nodeId) => reports.get(nodeId) === null);
  if (silent.length > 0)
    throw refusal(
      `replica ${silent.join(', ')} of ${brokerGroup} does not respond, and may have an intact copy. ` +
        'Start it; if its disk is gone, start it with an empty data directory',
    );
  // Tombstones must have the original sizes if any replica still knows them.
  const [writer] = all
    .filter(({ ranges }) => ranges.length > 0)
    .sort((a, b) => a.headerlessCount - b.headerlessCount || a.nodeId - b.nodeId);
  if (writer === undefined) return null;
  for (const other of all) {
    const index = writer.ranges.map((range) => firstIntact(other, range)).find((one) => one > 0);
    if (index !== undefined)
      throw refusal(
        `replica ${other.nodeId} of ${brokerGroup} may have an intact copy of entry ${index}. ` +
          `Wait until "raftmq doctor" shows that replica ${writer.nodeId} is repaired`,
      );
  }
  if (!writer.hasAskedAll)
    throw refusal(
      `replica ${writer.nodeId} of ${brokerGroup} is still asking for intact copies. Run the command again when "raftmq doctor" reports that none exists`,
    );
  const isLost = (range: Range): boolean =>
    writer.ranges.some(
      (own) => own.fromIndex <= range.throughIndex && range.fromIndex <= own.throughIndex,
    );
  const lost = all.flatMap(({ ranges }) => ranges.filter(isLost));
  if (lost.some(({ hasMembership }) => hasMembership))
    throw refusal(
      `a damaged entry holds the list of replicas of ${brokerGroup}, so its loss cannot be accepted. Continue with a replica that has the entry, or restore a backup`,
    );
  const appliedIndex = Math.max(...all.map((one) => one.appliedIndex));
  if (writer.ranges.at(-1)!.throughIndex > appliedIndex) requireSkippable(brokerGroup, all);
  return {
    nodeId: writer.nodeId,
    ranges: writer.ranges.map(({ fromIndex, throughIndex }) => ({ fromIndex, throughIndex })),
    queues: merged(lost.flatMap(({ queues }) => queues)),
    hasLostHeaders: writer.headerlessCount > 0,
    isRebuildingQueues:
      all.some((one) => one.isRebuildingQueues) &&
      !writer.ranges.every((range) => all.some((one) => listsAllOffsets(one, range))),
    appliedIndex,
    recordsTerm: Math.max(...all.map((one) => one.recordsTerm)),
  };
}

function requireSkippable(brokerGroup: string, reports: readonly LossReport[]): void {
  // Its later records would have the term of those that may depend on the lost entry.
  if (reports.some(({ isWritable }) => isWritable))
    throw refusal(
      `the leader of ${brokerGroup} has not applied a damaged entry of its own term. Restart the leader, and run the command again`,
    );
  const topic = reports.find(({ changedTopic }) => changedTopic !== '')?.changedTopic;
  if (topic !== undefined)
    throw refusal(
      `a damaged entry deleted topic ${topic} or added queues to it, and no replica has applied it, so the later entries cannot be applied. Restore a backup`,
    );
}

/** The first entry of `range` that the replica has and does not know to be damaged; 0 if none. */
function firstIntact({ firstIndex, lastIndex, ranges }: LossReport, range: Range): number {
  let index = Math.max(range.fromIndex, firstIndex);
  for (const { fromIndex, throughIndex } of ranges)
    if (fromIndex <= index && index <= throughIndex) index = throughIndex + 1;
  return index <= Math.min(range.throughIndex, lastIndex) ? index : 0;
}

/** Whether the ConsumeQueues of the replica have all messages of `range`. */
function listsAllOffsets(report: LossReport, { fromIndex, throughIndex }: Range): boolean {
  const { isRebuildingQueues, firstIndex, appliedIndex } = report;
  return !isRebuildingQueues && firstIndex <= fromIndex && throughIndex <= appliedIndex;
}

function merged(ranges: readonly OffsetRange[]): OffsetRange[] {
  const result: OffsetRange[] = [];
  const sorted = ranges.toSorted(
    (a, b) =>
      a.topic.localeCompare(b.topic, 'en') || a.queueId - b.queueId || a.fromOffset - b.fromOffset,
  );
  for (const range of sorted) {
    const last = result.at(-1);
    const isSameQueue = last?.topic === range.topic && last.queueId === range.queueId;
    if (!isSameQueue || last.endOffset < range.fromOffset) result.push(range);
    else
      result[result.length - 1] = { ...last, endOffset: Math.max(last.endOffset, range.endOffset) };
  }
  return result;
}

export function refusal(reason: string): MqError {
  return new MqError('PRECONDITION_FAILED', reason);
}
