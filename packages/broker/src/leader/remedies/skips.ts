import { MqError } from '@raftmq/base';
import {
  ALL_MESSAGES,
  deadLetterReason,
  deadLetterTopic,
  filterOfKey,
  passesFilter,
  shownMessageId,
  storedExpiryMs,
  storedMessageId,
  storedQueueOffset,
  storedReconsumeTimes,
} from '@raftmq/protocol';
import { type GroupQueue, type ResetQueue } from '../../messaging.js';
import { type ReadableQueues } from '../../state/trimmed-queues.js';
import { type LeaderContext } from '../common/context.js';
import { type ProposedRecord } from '../common/proposals.js';
import { groupTopicCreation } from '../metadata/group-behavior.js';
import { type GroupOffsets } from '../offsets/group-offsets.js';
import { readRecords, type RecordLog } from '../receive/selected-records.js';
import { scanQueue } from '../receive/selection.js';
import { anyOf } from '../subscriptions/member-view.js';
import { type SubscriptionWatch } from '../subscriptions/subscription-watch.js';
import { proposedCopy, type FailedCopies } from '../dead-letters/failed-copies.js';

export interface SkipsOptions extends LeaderContext {
  readonly consumeQueues: ReadableQueues;
  readonly log: RecordLog;
  readonly copies: FailedCopies;
  readonly groupOffsets: Pick<GroupOffsets, 'committed' | 'reset' | 'queueRow'>;
  readonly watch: Pick<SubscriptionWatch, 'filtersOf'>;
}

/** The limits on the search for a message that the group's filter selects. */
const SEARCH = { rounds: 64, countMax: 256, bytesMax: 256 * 1024 } as const;

/**
 * Turns the message that blocks an ordered queue into a dead letter. The copy and the reset of the
 * offset are one log entry, so the message is never passed without its copy.
 */
export class Skips {
  readonly #options: SkipsOptions;

  constructor(options: SkipsOptions) {
    this.#options = options;
  }

  /** The first unconsumed message of a queue that the group's filter selects; null if none is found. */
  async head(queue: GroupQueue): Promise<Buffer | null> {
    const { consumeQueues, log, groupOffsets, watch, clock } = this.#options;
    const { group, topic, queueId } = queue;
    const filters = watch.filtersOf(group, topic).map(filterOfKey);
    const filter = filters.length === 0 ? ALL_MESSAGES : anyOf(filters);
    const isHead = (record: Buffer | null): record is Buffer =>
      record !== null && passesFilter(filter, record) && clock.wallMs() < storedExpiryMs(record);
    let fromOffset = groupOffsets.committed(queue) ?? 0;
    for (let round = 0; round < SEARCH.rounds; round++) {
      const limits = { countMax: round === 0 ? 1 : SEARCH.countMax, bytesMax: SEARCH.bytesMax };
      const found = scanQueue({ consumeQueues, topic, queueId, filter, fromOffset, ...limits });
      const head = (await readRecords(log, found.candidates)).find(isHead);
      if (head !== undefined || found.endOffset === fromOffset) return head ?? null;
      fromOffset = found.endOffset;
    }
    return null;
  }

  /**
   * @returns the moved queue; none if the group has already passed the offset
   * @throws MqError PRECONDITION_FAILED if another message is the first of the queue, and as
   *   `GroupOffsets.reset`
   */
  async skip(queue: GroupQueue, offset: number, id: string): Promise<readonly ResetQueue[]> {
    const { groupOffsets, leadership, probe } = this.#options;
    const { group, topic, queueId } = queue;
    leadership.requireLeader();
    const row = groupOffsets.queueRow(topic, queueId);
    const isPassed = (): boolean => (groupOffsets.committed(queue) ?? 0) > offset;
    const head = await this.head(queue);
    if (isPassed()) return [];
    const isNamed =
      head !== null &&
      storedQueueOffset(head) === offset &&
      (storedMessageId(head) === id || shownMessageId(head) === id);
    if (!isNamed)
      throw new MqError(
        'PRECONDITION_FAILED',
        `message ${id} is not the one that blocks queue ${queueId} of topic ${topic}; "raftmq consumer skip ${group}" shows that one`,
      );
    const target = { kind: 'offset', offset: offset + 1 } as const;
    // Another skip or a commit may pass the message while the reset waits for its turn.
    const letter = (): ProposedRecord[] | null => {
      if (isPassed() || groupOffsets.queueRow(topic, queueId) !== row) return null;
      return this.#letter(queue, head);
    };
    const moved = await groupOffsets.reset(group, topic, queueId, target, false, letter);
    probe.deadLetters.add(topic, group, moved.length);
    return moved;
  }

  #letter({ group, topic, queueId }: GroupQueue, record: Buffer): ProposedRecord[] {
    const { tables, copies } = this.#options;
    const history = tables
      .delivery(group, topic, queueId)
      ?.state.history(storedQueueOffset(record));
    // An orderly remoting consumer counts its attempts itself.
    const cause = { attempts: 0, ...history, reason: deadLetterReason.SKIPPED };
    const origin = copies.originOf(record, group);
    return [
      { command: groupTopicCreation(deadLetterTopic(group)) },
      proposedCopy(copies.deadLetter(record, group, origin, cause, storedReconsumeTimes(record))),
    ];
  }
}
