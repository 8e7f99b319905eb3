import { Slicer } from '@raftmq/base';
import { ALL_MESSAGES, FilterSlicer, type Question } from '@raftmq/protocol';
import { type GroupQueue } from '../../messaging.js';
import { isArchiveUnavailable } from '../../state/combined-log.js';
import { passesLaneFrom } from '../../state/commands/lanes.js';
import { type LaneRow } from '../../state/tables/lane-table.js';
import { type ReadableQueues } from '../../state/trimmed-queues.js';
import { type LeaderContext } from '../common/context.js';
import { getOrInsert } from '../common/maps.js';
import { belongsToLane } from '../receive/lane-share.js';
import { readRecords, type RecordLog } from '../receive/selected-records.js';
import { scanQueue } from '../receive/selection.js';

export interface ClosedLaneScanOptions extends Pick<LeaderContext, 'tables' | 'clock'> {
  readonly consumeQueues: ReadableQueues;
  readonly log: RecordLog;
}

const BATCH = { countMax: 1_024, bytesMax: 1024 * 1024, filter: ALL_MESSAGES } as const;
/** The batches that one call passes. The next call continues. */
const BATCHES_MAX = 128;

/**
 * Finds the first message of a consumer group behind those that its closed lanes have taken. A stopped
 * group does not pass them, and a decommission must not wait for that.
 */
export class ClosedLaneScan {
  readonly #options: ClosedLaneScanOptions;
  /** By closed lane and `topic/queueId`: the group has no unconsumed message below this offset. */
  readonly #offsets = new WeakMap<LaneRow, Map<string, number>>();

  constructor(options: ClosedLaneScanOptions) {
    this.#options = options;
  }

  /** The offset below which the group is known to need no message; 0 without a closed lane. */
  offsetOf({ group, topic, queueId }: GroupQueue): number {
    const { tables } = this.#options;
    let offset = 0;
    for (const lane of tables.lanes.allOf(group))
      if (lane.topics.has(topic) && passesLaneFrom(tables, lane, topic, queueId) < Infinity)
        offset = Math.max(offset, this.#offsets.get(lane)?.get(`${topic}/${queueId}`) ?? 0);
    return offset;
  }

  /** Reads on in each queue. A message that cannot be read now counts as one of the group. */
  async advance(): Promise<void> {
    const { tables, clock } = this.#options;
    const slicer = new Slicer(clock);
    const closed = [...tables.lanes.rows()].filter(({ state }) => state === 'closed');
    const filtering = new FilterSlicer(clock, 'background');
    let left = BATCHES_MAX;
    for (const lane of closed.sort((a, b) => a.openedAtPosition - b.openedAtPosition))
      for (const [topic, endOffsets] of lane.topics)
        for (let queueId = 0; queueId < endOffsets.length && left > 0;) {
          if (slicer.isDue) await slicer.pause();
          const hasPassed = await this.#passBatch(lane, topic, queueId, filtering).catch(
            (error: unknown) => {
              if (!isArchiveUnavailable(error)) throw error;
              return false;
            },
          );
          if (hasPassed) left--;
          else queueId++;
        }
  }

  /** @returns whether a whole batch belongs to the lane */
  async #passBatch(
    lane: LaneRow,
    topic: string,
    queueId: number,
    slicer: FilterSlicer,
  ): Promise<boolean> {
    const { tables, consumeQueues, log } = this.#options;
    const fromOffset = Math.max(
      passesLaneFrom(tables, lane, topic, queueId),
      this.offsetOf({ group: lane.group, topic, queueId }),
      consumeQueues.minOffset(topic, queueId),
    );
    if (fromOffset >= (lane.topics.get(topic)?.[queueId] ?? 0)) return false;
    const { candidates, endOffset } = scanQueue({
      ...BATCH,
      consumeQueues,
      topic,
      queueId,
      fromOffset,
    });
    const records = await readRecords(log, candidates);
    const isOfLane: Question<boolean> = (record, evaluation) =>
      belongsToLane(lane, topic, record, evaluation);
    let own = 0;
    while (records[own] && (await slicer.ask(records[own]!, isOfLane))) own++;
    const offset = candidates[own]?.offset ?? endOffset;
    getOrInsert(this.#offsets, lane, () => new Map<string, number>()).set(
      `${topic}/${queueId}`,
      offset,
    );
    return own === records.length && offset > fromOffset;
  }
}
