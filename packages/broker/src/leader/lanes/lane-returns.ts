import { assert, isMqError, MqError } from '@raftmq/base';
import {
  ALL_MESSAGES,
  copyStoredMessage,
  deadLetterReason,
  deadLetterTopic,
  decodeOffsetMessageId,
  filterOfKey,
  FilterSlicer,
  passesFilter,
  retryTopic,
  storedExpiryMs,
  storedQueueOffset,
  storedTopic,
  type Question,
} from '@raftmq/protocol';
import { type GroupQueue } from '../../messaging.js';
import { type Command } from '../../state/commands/index.js';
import { namesEpoch } from '../../state/deliveries/group-deliveries.js';
import { offsetAtPosition } from '../../state/search.js';
import { type LaneRow } from '../../state/tables/lane-table.js';
import { type ReadableQueues } from '../../state/trimmed-queues.js';
import { notLeading } from '../common/leadership.js';
import { OpenProposals, type ProposedRecord } from '../common/proposals.js';
import { type EarlyRetries } from '../remedies/early-retries.js';
import { proposedCopy, type Origin } from '../dead-letters/failed-copies.js';
import { groupTopicCreation } from '../metadata/group-behavior.js';
import { readRecords, type RecordLog } from '../receive/selected-records.js';
import { scanQueue } from '../receive/selection.js';
import { type DeferralOptions } from '../subscriptions/deferrals.js';
import { belongsToLane } from '../receive/lane-share.js';
import { type LaneSubscriptionsOptions } from './lane-subscriptions.js';

export interface LaneReturnsOptions extends DeferralOptions, LaneSubscriptionsOptions {
  readonly consumeQueues: ReadableQueues;
  readonly log: RecordLog;
  readonly retries: Pick<EarlyRetries, 'release'>;
}

/** The limits on the messages that one step reads. The first one may exceed the size. */
const BATCH_MAX = 256;
const BATCH_BYTES_MAX = 1024 * 1024;
/**
 * The slices after which a step stores its progress, so that costly filters do not hold up other
 * lanes, and the next leader does not repeat the work.
 */
const STEP_SLICES_MAX = 16;

/** The messages of a queue that a lane has not passed. */
interface Rest extends GroupQueue {
  readonly fromOffset: number;
  readonly endOffset: number;
}

/**
 * Gives a consumer group what its lane has not consumed: messages and retries go to the group's retry
 * topic, and dead letters to its dead-letter topic, as does what the group does not subscribe to.
 * Each entry holds the copies and the lane's progress, so an interrupted close neither loses nor
 * repeats a copy.
 */
export class LaneReturns {
  readonly #options: LaneReturnsOptions;
  /** By lane. */
  readonly #open: OpenProposals<string, true>;
  /** Where the search for a closing lane's waiting retries continues, in one term and close. */
  readonly #searches = new WeakMap<LaneRow, { id: string; cursor: string; released: number }>();

  constructor(options: LaneReturnsOptions) {
    this.#options = options;
    this.#open = new OpenProposals(options.state);
  }

  /** The messages that are still to be examined, without the retries that are not due. */
  remaining(lane: LaneRow): number {
    const all = [...this.#rests(lane), this.#letters(lane)];
    return all.reduce((total, { fromOffset, endOffset }) => total + endOffset - fromOffset, 0);
  }

  /**
   * Returns one batch. It also serves a closed lane, whose last retries can arrive after the close.
   * @returns false if nothing is left
   * @throws MqError if it cannot continue now
   */
  async step(lane: LaneRow): Promise<boolean> {
    assert(lane.state !== 'open', 'an open lane keeps its messages');
    if (!this.#options.tables.groups.has(lane.group)) return false;
    if (this.#open.get(lane.name) !== undefined)
      throw new MqError('REQUEST_TIMEOUT', 'the last copies are not committed yet');
    // A message can only move on in this order, so none is missed.
    const [rest] = this.#rests(lane);
    if (rest !== undefined) return this.#returnMessages(lane, rest);
    if (lane.state === 'closing' && (await this.#releaseRetries(lane))) return true;
    const letters = this.#letters(lane);
    return letters.fromOffset < letters.endOffset && this.#returnLetters(lane, letters);
  }

  *#rests(lane: LaneRow): Iterable<Rest> {
    const { tables, consumeQueues } = this.#options;
    const group = lane.name;
    const topics = new Map(lane.state === 'closing' ? lane.topics : []);
    const retryQueues = tables.topics.get(retryTopic(group))?.queues ?? [];
    const retryEnds = Array.from(retryQueues, (queue) => queue?.endOffset ?? 0);
    topics.set(retryTopic(group), retryEnds);
    for (const [topic, endOffsets] of topics)
      for (const [queueId, endOffset] of endOffsets.entries()) {
        const committed = tables.delivery(group, topic, queueId)?.state.committedOffset ?? 0;
        const fromOffset = Math.max(committed, consumeQueues.minOffset(topic, queueId));
        if (fromOffset < endOffset) yield { group, topic, queueId, fromOffset, endOffset };
      }
  }

  #letters({ name: group }: LaneRow): Rest {
    const { tables, consumeQueues } = this.#options;
    const topic = deadLetterTopic(group);
    const row = tables.topics.get(topic);
    const endOffset = row?.queues[0]?.endOffset ?? 0;
    const first = row?.resolved.nextMissing(consumeQueues.minOffset(topic, 0)) ?? 0;
    return { group, topic, queueId: 0, fromOffset: Math.min(first, endOffset), endOffset };
  }

  async #returnMessages(lane: LaneRow, rest: Rest): Promise<true> {
    const { tables, consumeQueues, groupOffsets, endPolls } = this.#options;
    const { group, topic, queueId } = rest;
    const isRetry = topic === retryTopic(group);
    const topicRow = tables.topics.get(topic);
    const groupRow = tables.groups.get(group);
    assert(topicRow !== undefined, 'a lane has unread messages only in a topic that exists');
    assert(groupRow !== undefined, 'a lane ends with its consumer group');
    const epoch = namesEpoch(topicRow, groupRow);
    const openedAt = isRetry ? 0 : lane.openedAtPosition;
    const firstOffset = offsetAtPosition(consumeQueues, topic, queueId, openedAt);
    const fromOffset = Math.max(rest.fromOffset, firstOffset);
    const { all, offset } = await this.#copyBatch(lane, { ...rest, fromOffset }, isRetry);
    const command: Command = { kind: 'commit-offset', group, topic, queueId, epoch, offset };
    const returned = all.map((copy) => proposedCopy(copy));
    const targets = [...new Set(all.map(storedTopic))];
    await this.#store(lane, targets, returned.length, [...returned, { command }]);
    if (!targets.includes(retryTopic(lane.group))) return true;
    await groupOffsets.open(lane.group, retryTopic(lane.group));
    endPolls(lane.group);
    return true;
  }

  /** @returns the copies of the next messages that the lane has left, and the offset after them */
  async #copyBatch(
    lane: LaneRow,
    rest: Rest,
    isRetry: boolean,
  ): Promise<{ all: Buffer[]; offset: number }> {
    const { tables, clock, leadership } = this.#options;
    const { term } = leadership;
    const { group, topic, queueId } = rest;
    const { records, offset } = await this.#read(rest);
    const last = records.at(-1);
    assert(
      last === undefined || storedQueueOffset(last) < offset,
      "a lane's offset passes each message that its entry copies",
    );
    const state = tables.delivery(group, topic, queueId)?.state;
    const left = records.filter((record) => state?.isConsumed(storedQueueOffset(record)) !== true);
    const isOwed: Question<boolean> = (record, evaluation) =>
      isRetry ||
      (belongsToLane(lane, topic, record, evaluation) && clock.wallMs() < storedExpiryMs(record));
    const slicer = new FilterSlicer(clock, 'background');
    const all: Buffer[] = [];
    for (const record of left) {
      if (slicer.pauses >= STEP_SLICES_MAX) return { all, offset: storedQueueOffset(record) };
      if (await slicer.ask(record, isOwed)) all.push(await this.#copy(lane, record, slicer));
      if (term.aborted) throw notLeading();
    }
    return { all, offset };
  }

  /**
   * Consumers apply no filter to their retry topic, so the group's filter is applied here. The failures
   * of a canary do not count against the group.
   * @returns a retry or a dead letter of the group
   */
  async #copy(lane: LaneRow, record: Buffer, slicer: FilterSlicer): Promise<Buffer> {
    const { watch, overlaps, copies } = this.#options;
    const { name, group } = lane;
    const origin = copies.originOf(record, name);
    const { topic } = origin;
    const keys = overlaps.filtersOf(group, topic);
    const isRead = lane.topics.has(topic) && !watch.isUnsubscribed(group, topic);
    const isGiven = wasGiven(lane, origin);
    for (const key of isGiven ? keys : []) {
      const filter = filterOfKey(key);
      if (await slicer.ask(record, (one, evaluation) => passesFilter(filter, one, evaluation)))
        return copies.retry(record, group, origin, 0);
    }
    if (isRead && isGiven && keys.length === 0)
      throw new MqError(
        'PRECONDITION_FAILED',
        `the filter of consumer group ${group} in topic ${topic} is not known; start a member that subscribes to the topic, or after a failover, wait a minute for it to reconnect; ` +
          `if the group no longer reads the topic, "raftmq consumer delete-offsets --group ${group} --topic ${topic}" gives up these messages`,
      );
    const cause = { reason: deadLetterReason.SUBSCRIPTIONS_DIFFER, attempts: 0 };
    return copies.deadLetter(record, group, origin, cause, 0);
  }

  /** @returns false once a whole search has found no retry that waits */
  async #releaseRetries(lane: LaneRow): Promise<boolean> {
    const id = `${this.#open.term}/${lane.closedAtIndex}`;
    const known = this.#searches.get(lane);
    const search = known?.id === id ? known : { id, cursor: '', released: 0 };
    const { cursor, count } = await this.#options.retries.release(lane.name, search.cursor);
    const released = search.released + count;
    if (cursor === '') this.#searches.delete(lane);
    else this.#searches.set(lane, { id, cursor, released });
    return cursor !== '' || released > 0;
  }

  async #returnLetters(lane: LaneRow, letters: Rest): Promise<true> {
    const { topic, fromOffset } = letters;
    const row = this.#options.tables.topics.get(topic);
    assert(row !== undefined, 'a lane has dead letters only in a topic that exists');
    const { records, offset: endOffset } = await this.#read(letters);
    const toTopic = deadLetterTopic(lane.group);
    const topicEpoch = row.epoch;
    const waiting = records.filter((record) => !row.resolved.has(storedQueueOffset(record)));
    const moves = waiting.flatMap((record): ProposedRecord[] => {
      const offset = storedQueueOffset(record);
      return [
        proposedCopy(copyStoredMessage(record, { topic: toTopic })),
        { command: { kind: 'mark-resent', topic, topicEpoch, offset, toTopic } },
      ];
    });
    // The log has lost the dead letters that were not read.
    const offsets = Array.from({ length: endOffset - fromOffset }, (_, i) => fromOffset + i);
    const minOffset = this.#options.consumeQueues.minOffset(topic, 0);
    const command: Command = { kind: 'mark-discarded', topic, topicEpoch, minOffset, offsets };
    await this.#store(lane, [toTopic], waiting.length, [...moves, { command }]);
    return true;
  }

  /** @returns the next records, and the offset after them */
  async #read(rest: Rest): Promise<{ records: Buffer[]; offset: number }> {
    const { consumeQueues, log, leadership } = this.#options;
    const { term } = leadership;
    const countMax = Math.min(BATCH_MAX, rest.endOffset - rest.fromOffset);
    if (countMax <= 0) return { records: [], offset: rest.endOffset };
    const scan = { ...rest, consumeQueues, filter: ALL_MESSAGES, countMax };
    const { candidates, endOffset } = scanQueue({ ...scan, bytesMax: BATCH_BYTES_MAX });
    const records = await readRecords(log, candidates);
    if (term.aborted) throw notLeading();
    return { records: records.filter((record) => record !== null), offset: endOffset };
  }

  /** @param copies how many of the records are messages for the `topics` */
  async #store(
    lane: LaneRow,
    topics: readonly string[],
    copies: number,
    records: readonly ProposedRecord[],
  ): Promise<void> {
    const { proposer, probe, isDiskFull } = this.#options;
    if (copies > 0 && isDiskFull())
      throw new MqError(
        'DISK_FULL',
        `the disk has no space for the messages of the lane; free some, or undo the close with "raftmq lane open ${lane.name} --of ${lane.group} --percent 1" and let a working version consume them as ${lane.name}`,
      );
    assert(this.#open.get(lane.name) === undefined, 'a lane has at most one undecided return');
    const creations = topics.map((name) => ({ command: groupTopicCreation(name) }));
    const outcome = proposer.propose(copies > 0 ? [...creations, ...records] : records);
    this.#open.add([[lane.name, true]], outcome);
    const failure = (await outcome).find(isMqError);
    if (failure !== undefined) throw failure;
    probe.laneMessagesReturned += copies;
  }
}

/**
 * Without a queue, only the canary says where a message is from. A retry of a message from before the
 * lane was sent back while its name was not yet this lane.
 */
function wasGiven(lane: LaneRow, { queueId, offsetMessageId }: Origin): boolean {
  const position = decodeOffsetMessageId(offsetMessageId ?? '')?.position ?? Infinity;
  return queueId !== null && position > lane.openedAtPosition;
}
