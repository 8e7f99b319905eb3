import { BoundedMap, MqError } from '@raftmq/base';
import {
  ALL_MESSAGES,
  deadLetterReason,
  deadLetterTopic,
  FilterSlicer,
  shownMessageId,
  storedExpiryMs,
  storedMessageId,
  storedQueueOffset,
  storedReconsumeTimes,
  type MessageFilter,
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
import { proposedCopy, type FailedCopies } from '../dead-letters/failed-copies.js';

export interface SkipsOptions extends LeaderContext {
  readonly consumeQueues: ReadableQueues;
  readonly log: RecordLog;
  readonly copies: FailedCopies;
  readonly groupOffsets: Pick<GroupOffsets, 'committed' | 'reset' | 'queueRow'>;
  /** See `ReadRules.filtersOf`. */
  readonly filtersOf: (group: string, topic: string) => readonly MessageFilter[];
  /** Whether an orderly remoting consumer pulls the queue. */
  readonly isPulled: (queue: GroupQueue) => boolean;
}

/** The limits on the search for a message that the group's filter selects. */
const SEARCH = { rounds: 64, countMax: 256, bytesMax: 256 * 1024 } as const;
/** The largest batch of a Java listener. */
const BATCH_MAX = 1_024;
const STOPS_MAX = 1_024;
/** How long a stop lasts after the last call. A call waits for the members, which can take seconds. */
const STOP_MS = 60_000;

/**
 * Turns the message that blocks an ordered queue into a dead letter. The copy and the reset of the
 * offset are one log entry, so the message is never passed without its copy.
 *
 * A pulling consumer can fail for a batch because of a later message. Its pulls then stop before that
 * message until it is the first. A stop only delays messages, so a new leader need not know it.
 */
export class Skips {
  readonly #options: SkipsOptions;
  /** By queue. `untilMs` is on the monotonic clock. */
  readonly #stops = new BoundedMap<string, { offset: number; untilMs: number }>(STOPS_MAX);

  constructor(options: SkipsOptions) {
    this.#options = options;
  }

  /** The offset before which the pulls of an ordered queue stop; Infinity if there is none. */
  stopOffset(queue: GroupQueue): number {
    if (this.#stops.size === 0) return Infinity;
    const stop = this.#stops.get(keyOf(queue));
    if (stop !== undefined && this.#options.clock.monotonicMs() < stop.untilMs) return stop.offset;
    this.#stops.delete(keyOf(queue));
    return Infinity;
  }

  /** Whether a consumer that fails for the first message may really fail for a later one. */
  mayBeInBatch({ group, topic, queueId }: GroupQueue, head: Buffer): boolean {
    const { tables, consumeQueues } = this.#options;
    if (storedQueueOffset(head) + 1 === consumeQueues.maxOffset(topic, queueId)) return false;
    return tables.delivery(group, topic, queueId)?.state.openCount !== 1;
  }

  /** The first unconsumed message of a queue that the group's filter selects; null if none is found. */
  async head(queue: GroupQueue): Promise<Buffer | null> {
    const { consumeQueues, log, groupOffsets, clock } = this.#options;
    const { topic, queueId } = queue;
    const filter = this.#filterOf(queue);
    const slicer = new FilterSlicer(clock, 'background');
    let fromOffset = groupOffsets.committed(queue) ?? 0;
    for (let round = 0; round < SEARCH.rounds; round++) {
      const limits = { countMax: round === 0 ? 1 : SEARCH.countMax, bytesMax: SEARCH.bytesMax };
      const found = scanQueue({ consumeQueues, topic, queueId, filter, fromOffset, ...limits });
      for (const record of await readRecords(log, found.candidates)) {
        if (record === null || clock.wallMs() >= storedExpiryMs(record)) continue;
        if (await slicer.passes(filter, record)) return record;
      }
      if (found.endOffset === fromOffset) return null;
      fromOffset = found.endOffset;
    }
    return null;
  }

  /**
   * If the message is later in the batch of a pulling consumer, this only sets {@link stopOffset}, and
   * must be repeated until the group has consumed the earlier messages.
   * @returns the moved queue; none if nothing has moved
   * @throws MqError PRECONDITION_FAILED if the message does not block the queue, and as
   *   `GroupOffsets.reset`
   */
  async skip(queue: GroupQueue, offset: number, id: string): Promise<readonly ResetQueue[]> {
    const { groupOffsets, leadership, probe } = this.#options;
    const { group, topic, queueId } = queue;
    leadership.requireLeader();
    const row = groupOffsets.queueRow(topic, queueId);
    const isPassed = (): boolean => (groupOffsets.committed(queue) ?? 0) > offset;
    const head = await this.head(queue);
    const isLater = head !== null && storedQueueOffset(head) < offset;
    const named = isLater ? await this.#inPulledBatch(queue, head, offset) : head;
    if (isPassed()) {
      if (this.stopOffset(queue) === offset) this.#stops.delete(keyOf(queue));
      return [];
    }
    const isNamed =
      named !== null &&
      storedQueueOffset(named) === offset &&
      (storedMessageId(named) === id || shownMessageId(named) === id);
    if (!isNamed)
      throw new MqError(
        'PRECONDITION_FAILED',
        `message ${id} is not the one that blocks queue ${queueId} of topic ${topic}; "raftmq consumer skip ${group}" shows that one`,
      );
    if (isLater) return this.#stopBefore(queue, offset, storedQueueOffset(head));
    const target = { kind: 'offset', offset: offset + 1 } as const;
    // Another skip or a commit may pass the message while the reset waits for its turn.
    const letter = (): ProposedRecord[] | null => {
      if (isPassed() || groupOffsets.queueRow(topic, queueId) !== row) return null;
      return this.#letter(queue, named);
    };
    const moved = await groupOffsets.reset(group, topic, queueId, target, false, letter);
    this.#stops.delete(keyOf(queue));
    probe.deadLetters.add(topic, group, moved.length);
    return moved;
  }

  /** The message at an offset, if it can be in one batch with `head`. Failing leases end up alone. */
  async #inPulledBatch(queue: GroupQueue, head: Buffer, offset: number): Promise<Buffer | null> {
    const { consumeQueues, log, isPulled } = this.#options;
    const { topic, queueId } = queue;
    if (!isPulled(queue)) return null;
    const filter = this.#filterOf(queue);
    const scan = { consumeQueues, topic, queueId, filter, countMax: BATCH_MAX, bytesMax: Infinity };
    const { candidates } = scanQueue({ ...scan, fromOffset: storedQueueOffset(head) });
    const [record] = await readRecords(
      log,
      candidates.filter((one) => one.offset === offset),
    );
    return record ?? null;
  }

  /** A reset makes the consumer drop its batch, and pull again. */
  async #stopBefore(
    queue: GroupQueue,
    offset: number,
    headOffset: number,
  ): Promise<readonly ResetQueue[]> {
    const { groupOffsets, clock } = this.#options;
    const { group, topic, queueId } = queue;
    const isRepeated = this.stopOffset(queue) === offset;
    this.#stops.set(keyOf(queue), { offset, untilMs: clock.monotonicMs() + STOP_MS });
    if (isRepeated) return [];
    const target = { kind: 'offset', offset: headOffset } as const;
    const unlessPassed = (): ProposedRecord[] | null =>
      (groupOffsets.committed(queue) ?? 0) > headOffset ? null : [];
    let moved: readonly ResetQueue[] = [];
    try {
      moved = await groupOffsets.reset(group, topic, queueId, target, false, unlessPassed);
      return moved;
    } finally {
      if (moved.length === 0) this.#stops.delete(keyOf(queue));
    }
  }

  #filterOf({ group, topic }: GroupQueue): MessageFilter {
    const filters = this.#options.filtersOf(group, topic);
    return filters.length === 0 ? ALL_MESSAGES : anyOf(filters);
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

function keyOf({ group, topic, queueId }: GroupQueue): string {
  return `${group}/${topic}/${queueId}`;
}
