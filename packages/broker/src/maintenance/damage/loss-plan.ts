import { MqError } from '@raftmq/base';
import { ENTRY_HEADER_SIZE_BYTES, type LogCopy, type LossFacts } from '@raftmq/raft';
import { type OffsetRange } from '../../state/lost-entries.js';
import {
  type DamagedPart,
  type LogExtent,
  type LogExtentRequest,
  type LossReport,
} from './loss-report.js';

type Range = LossReport['ranges'][number];
type Report = LossReport & { readonly nodeId: number };

/** Asks a replica about its intact entries. Yields null if the call fails. */
export type ExtentSource = (nodeId: number, request: LogExtentRequest) => Promise<LogExtent | null>;

/** Entries of a replica that fit a hole of another one, and that log matching cannot prove. */
interface UnprovenCopy extends LogCopy {
  readonly nodeId: number;
}

/** What an acceptance would do. */
export interface LossPlan extends LossFacts {
  /** The replica that must write the tombstones, or the copy. */
  readonly nodeId: number;
  /** If not null, this copy replaces `ranges`, and nothing is given up. */
  readonly copy: UnprovenCopy | null;
  /** The damaged entries that it replaces. */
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
 * @throws MqError PRECONDITION_FAILED if a repair may still succeed, or the log cannot continue without them
 */
export async function planLoss(
  brokerGroup: string,
  reports: ReadonlyMap<number, LossReport | null>,
  extentOf: ExtentSource,
): Promise<LossPlan | null> {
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
  const copies: UnprovenCopy[] = [];
  for (const other of all)
    copies.push(...(await unprovenCopy(brokerGroup, writer, other, extentOf)));
  if (!writer.hasAskedAll)
    throw refusal(
      `replica ${writer.nodeId} of ${brokerGroup} is still asking for intact copies. Run the command again when "raftmq doctor" reports that none exists`,
    );
  const appliedIndex = Math.max(...all.map((one) => one.appliedIndex));
  const facts = {
    nodeId: writer.nodeId,
    hasLostHeaders: writer.headerlessCount > 0,
    appliedIndex,
    recordsTerm: Math.max(...all.map((one) => one.recordsTerm)),
  };
  // Of two different copies, an election would have preferred the one of the later term.
  const [copy] = copies.sort((a, b) => b.lastTerm - a.lastTerm || b.throughIndex - a.throughIndex);
  if (copy !== undefined)
    return { ...facts, copy, ranges: [copy], queues: [], isRebuildingQueues: false };
  const isLost = (range: Range): boolean =>
    writer.ranges.some(
      (own) => own.fromIndex <= range.throughIndex && range.fromIndex <= own.throughIndex,
    );
  const lost = all.flatMap(({ ranges }) => ranges.filter(isLost));
  if (lost.some(({ hasMembership }) => hasMembership))
    throw refusal(
      `a damaged entry holds the list of replicas of ${brokerGroup}, so its loss cannot be accepted. Continue with a replica that has the entry, or restore a backup`,
    );
  if (writer.ranges.at(-1)!.throughIndex > appliedIndex) requireSkippable(brokerGroup, all);
  return {
    ...facts,
    copy: null,
    ranges: writer.ranges.map(({ fromIndex, throughIndex }) => ({ fromIndex, throughIndex })),
    queues: merged(lost.flatMap(({ queues }) => queues)),
    isRebuildingQueues:
      all.some((one) => one.isRebuildingQueues) &&
      !writer.ranges.every((range) => all.some((one) => listsAllOffsets(one, range))),
  };
}

/**
 * Compares the damage of `writer` with the first entries that `other` has intact at its indexes.
 * If those are different entries, so are all later ones (log matching).
 * @returns nothing if `other` has no entries there, or different ones
 * @throws MqError PRECONDITION_FAILED if the repair may end without an operator
 */
async function unprovenCopy(
  brokerGroup: string,
  writer: Report,
  other: Report,
  extentOf: ExtentSource,
): Promise<UnprovenCopy[]> {
  const fromIndex = writer.ranges.map((range) => firstIntact(other, range)).find((one) => one > 0);
  if (fromIndex === undefined) return [];
  const wait = refusal(
    `replica ${other.nodeId} of ${brokerGroup} may have an intact copy of entry ${fromIndex}. ` +
      `Wait until "raftmq doctor" shows that replica ${writer.nodeId} is repaired`,
  );
  const part = writer.parts.find(
    (one) => one.fromIndex <= fromIndex && fromIndex <= one.throughIndex,
  );
  // A leader either supplies the entries, or replicates those that prove them uncommitted.
  if (part === undefined || !writer.hasAskedAll || other.isWritable) throw wait;
  const nextDamage = other.ranges.find((range) => range.fromIndex > fromIndex)?.fromIndex;
  const lastIndex = Math.min(part.throughIndex, (nextDamage ?? Infinity) - 1);
  // Applied entries are committed, even if different entries follow them.
  const isPartlyApplied = fromIndex <= other.appliedIndex && other.appliedIndex < lastIndex;
  for (const last of isPartlyApplied ? [lastIndex, other.appliedIndex] : [lastIndex]) {
    const request = { fromIndex, throughIndex: last, maxTerm: part.maxTerm };
    const extent = await extentOf(other.nodeId, request);
    if (extent === null || extent.lastTerm === part.maxTerm) throw wait;
    const { throughIndex, lastTerm } = extent;
    if (fits(part, fromIndex, extent))
      return [{ nodeId: other.nodeId, fromIndex, throughIndex, lastTerm }];
  }
  return [];
}

/**
 * Whether entries without the anchor's term can be those of a hole. They must end exactly where the
 * hole does, or leave space for its other entries; the same applies to their start.
 */
function fits(hole: DamagedPart, fromIndex: number, extent: LogExtent): boolean {
  const holds = (sizeBytes: number, count: number): boolean =>
    count === 0 ? sizeBytes === 0 : sizeBytes >= count * ENTRY_HEADER_SIZE_BYTES;
  return (
    extent.throughIndex < hole.anchorIndex &&
    extent.firstTerm >= hole.minTerm &&
    extent.lastTerm < hole.maxTerm &&
    holds(extent.fromPosition - hole.fromPosition, fromIndex - hole.fromIndex) &&
    holds(hole.endPosition - extent.endPosition, hole.throughIndex - extent.throughIndex)
  );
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
