/*
 * Consumer offsets on the leader: query, commit and reset, and the start position of a new consumer
 * group.
 *
 * Invariants: every change is a command in the log. A commit only moves an offset forward; only a
 * reset moves it back. Commands carry an epoch, so they do not apply to a recreated topic or group.
 *
 * Callers: receive/consumer-calls.ts and, for remoting consumers, client-managed-offsets.ts.
 */

import { assert, MqError } from '@raftmq/base';
import { type CommitLogReader } from '@raftmq/broker-store';
import { METADATA, type MetadataRecord } from '@raftmq/broker-store/schema';
import { groupOfGroupTopic, retryTopic, topicNotFound } from '@raftmq/protocol';
import {
  type GroupQueue,
  type OffsetQuery,
  type ResetQueue,
  type ResetTarget,
} from '../../messaging.js';
import { isClosedLane, laneRefusal, passesLaneFrom } from '../../state/commands/lanes.js';
import { recordedStart, startEntry } from '../../state/commands/metadata.js';
import {
  type PlacedQueue,
  type QueuePlace,
  type ResetOffsets,
} from '../../state/commands/offsets.js';
import { namesEpoch } from '../../state/deliveries/group-deliveries.js';
import { offsetAtPosition } from '../../state/search.js';
import { newRecord } from '../../state/tables/metadata-table.js';
import { type GroupRow, type TopicRow } from '../../state/tables/tables.js';
import { type ReadableQueues } from '../../state/trimmed-queues.js';
import { type ProposedRecord } from '../common/proposals.js';
import { groupGone } from '../metadata/group-behavior.js';
import { DeferredCommits } from './deferred-commits.js';
import { offsetByTimestamp } from './offset-by-time.js';
import { type LeaderContext } from '../common/context.js';

/** Called just before a reset is proposed. Returns more records for its entry, or null to omit it. */
export type ResetAlong = () => readonly ProposedRecord[] | null;

export interface GroupOffsetsOptions extends LeaderContext {
  readonly consumeQueues: ReadableQueues;
  readonly log: Pick<CommitLogReader, 'cachedRecord' | 'readRecord' | 'firstPosition'>;
  /** See `PullCursors`. */
  readonly cursors: {
    offsetsDeleted(group: string, topic: string): void;
    find(group: string, topic: string): { readonly startsAtFirst: boolean } | undefined;
    reset(command: ResetOffsets, along?: ResetAlong): Promise<readonly PlacedQueue[]>;
  };
}

/** Queries, commits and resets consumer offsets. */
export class GroupOffsets {
  readonly deferred: DeferredCommits;
  readonly #options: GroupOffsetsOptions;
  /** The highest commit in flight for each queue. One that it covers may join it, and writes nothing. */
  readonly #commits = new Map<string, { offset: number; result: Promise<unknown> }>();

  constructor(options: GroupOffsetsOptions) {
    this.#options = options;
    this.deferred = new DeferredCommits(options);
  }

  /**
   * Accepts a commit for which no client waits; see {@link DeferredCommits}.
   * @param offset is beyond {@link committed}
   * @returns false if it needs {@link update}
   */
  defer({ group, topic, queueId }: GroupQueue, offset: number): boolean {
    const delivery = this.#options.tables.delivery(group, topic, queueId);
    const row = this.queueRow(topic, queueId);
    const isValid = offset <= (row.queues[queueId]?.endOffset ?? 0);
    // Without its first offset, a consumer might start at the end of the queue after a failover.
    if (delivery === undefined || !isValid || !this.deferred.isOpen) return false;
    const epoch = this.#epoch(group, row);
    this.deferred.add(delivery, { kind: 'commit-offset', group, topic, queueId, epoch, offset });
    return true;
  }

  /**
   * Commits a consumer offset. The group must exist.
   * @returns the committed offset, which is at least `offset`
   */
  async update(queue: GroupQueue, offset: number, mayJoin = false): Promise<number> {
    const { proposer, probe, outcomes, consumeQueues } = this.#options;
    const { group, topic, queueId } = queue;
    const row = this.queueRow(topic, queueId);
    const end = row.queues[queueId]?.endOffset ?? 0;
    if (!(offset >= 0 && offset <= end)) {
      throw new MqError(
        'ILLEGAL_OFFSET',
        `offset ${offset} is not in queue ${queueId} of topic ${topic}, which ends at ${end}; commit the next_offset of a pull`,
      );
    }
    const epoch = this.#epoch(group, row);
    const key = mayJoin ? `${group}/${topic}/${queueId}/${epoch}` : '';
    const open = this.#commits.get(key);
    if (open !== undefined && open.offset >= offset) return (await open.result) as number;
    const fromOffset =
      open?.offset ?? this.committed(queue) ?? consumeQueues.minOffset(topic, queueId);
    const result = proposer.command({
      kind: 'commit-offset',
      group,
      topic,
      queueId,
      epoch,
      offset,
    });
    if (mayJoin) this.#commits.set(key, { offset, result });
    try {
      const committed = (await result) as number;
      assert(committed >= offset, 'an applied commit has reached its offset');
      probe.offsetUpdates++;
      outcomes.countCommitted(group, offset - fromOffset);
      return committed;
    } finally {
      if (this.#commits.get(key)?.result === result) this.#commits.delete(key);
    }
  }

  /**
   * Moves the offset of one queue back at the request of the consumer that reads it. Like a reset,
   * it stops at the first message that retention has kept.
   */
  async goBack(queue: GroupQueue, wanted: number): Promise<void> {
    const { group, topic, queueId } = queue;
    const epoch = this.#epoch(group, this.queueRow(topic, queueId));
    const offset = Math.max(wanted, this.#options.consumeQueues.minOffset(topic, queueId));
    if (offset >= (this.committed(queue) ?? Infinity)) return;
    // A close may have moved the offset of a lane, whose members would then repeat its copies.
    if (this.isLane(group)) return;
    await this.#options.proposer.command({
      kind: 'reset-offsets',
      group,
      topic,
      epoch,
      places: [{ queueId, offset }],
    });
  }

  /** Resolves when {@link replicated} includes the queue's deferred commits, unless they have failed. */
  flush({ group, topic, queueId }: GroupQueue): Promise<void> {
    return this.deferred.flush(this.#options.tables.delivery(group, topic, queueId));
  }

  /** The offset on which the leader's decisions rest: {@link replicated}, or a deferred one. */
  committed(queue: GroupQueue): number | null {
    const row = this.#options.tables.delivery(queue.group, queue.topic, queue.queueId);
    if (row === undefined) return this.replicated(queue);
    return Math.max(row.state.committedOffset, this.deferred.offsetOf(row));
  }

  /** Includes the offsets of a deleted group: a consumer can query before it recreates its group. */
  replicated({ group, topic, queueId }: GroupQueue): number | null {
    const { tables } = this.#options;
    return (
      tables.delivery(group, topic, queueId)?.state.committedOffset ??
      tables.retainedOffsets.get(group)?.topics.get(topic)?.get(queueId) ??
      null
    );
  }

  query(topic: string, queueId: number, query: OffsetQuery): Promise<number> {
    this.queueRow(topic, queueId);
    return this.#resolve(topic, queueId, query);
  }

  /**
   * @throws MqError CONSUMER_GROUP_NOT_FOUND, ILLEGAL_OFFSET, PRECONDITION_FAILED while the group is
   *   or has a lane, and as {@link queueRow}
   */
  async reset(
    group: string,
    topic: string,
    queueId: number | null,
    target: ResetTarget,
    dryRun: boolean,
    along?: ResetAlong,
  ): Promise<readonly ResetQueue[]> {
    const { tables, cursors, probe } = this.#options;
    // Each of the two would repeat or skip only its own part of the messages.
    const refusal = laneRefusal(tables, group, `reset the offsets of consumer group ${group}`);
    if (refusal !== null) throw refusal;
    const row = this.queueRow(topic, queueId ?? 0);
    const epoch = this.#epoch(group, row);
    const { deliveries } = this.#groupRow(group);
    if (row.config.type === 'LITE' && !deliveries.readsQueues(topic)) {
      // Other broker groups may own all the lite topics, so that no group has an offset here.
      if (row.queues.every((queue) => (queue?.endOffset ?? 0) === 0)) return [];
      throw new MqError(
        'UNSUPPORTED',
        `topic ${topic} is of type LITE, and the offsets of lite topics cannot be reset; unsubscribe and subscribe again with an offset option`,
      );
    }
    const queueIds =
      queueId === null ? Array.from({ length: row.readQueues }, (_, id) => id) : [queueId];
    const places: QueuePlace[] = [];
    for (const id of queueIds) {
      const offset = await this.#resolve(topic, id, target);
      const limit = target.isBackwardOnly ? this.committed({ group, topic, queueId: id }) : null;
      places.push({ queueId: id, offset: Math.min(offset, limit ?? offset) });
    }
    const after = new Map(places.map((place) => [place.queueId, place.offset]));
    if (dryRun) {
      return places.map(({ queueId: id, offset }) => ({
        queueId: id,
        before: this.committed({ group, topic, queueId: id }) ?? 0,
        after: Math.max(offset, row.queues[id]?.startOffset ?? 0),
      }));
    }
    const command = { kind: 'reset-offsets', group, topic, epoch, places } as const;
    const placed = await cursors.reset(command, along);
    probe.offsetResets++;
    return placed.map(({ queueId: id, before }) => {
      const offset = after.get(id);
      assert(offset !== undefined, 'a reset moves only the queues that it names');
      // A trim can precede the reset in the log.
      return { queueId: id, before, after: Math.max(offset, row.queues[id]?.startOffset ?? 0) };
    });
  }

  /**
   * Deletes a group's offsets in a topic. If it reads the topic again, it starts like a new group.
   * @throws MqError CONSUMER_GROUP_NOT_FOUND, TOPIC_NOT_FOUND, UNSUPPORTED for lite topics,
   *   PRECONDITION_FAILED because of a lane
   */
  async delete(group: string, topic: string, dryRun: boolean): Promise<void> {
    const { tables, proposer } = this.#options;
    const row = this.queueRow(topic, 0);
    const command = {
      kind: 'delete-offsets',
      group,
      topic,
      epoch: this.#epoch(group, row),
    } as const;
    if (row.config.type === 'LITE')
      throw new MqError(
        'UNSUPPORTED',
        `topic ${topic} is of type LITE, and the offsets of lite topics cannot be deleted; they end with their lite topics or with the consumer group`,
      );
    const action = `delete the offsets of consumer group ${group}`;
    // An open lane would get a new scope for messages that it has passed. A close may need the deletion.
    const lane = tables.lanes.of(group);
    const isShared = this.isLane(group) || (lane?.state === 'open' && lane.topics.has(topic));
    const refusal = isShared ? laneRefusal(tables, group, action) : null;
    if (refusal !== null) throw refusal;
    if (dryRun) return;
    await proposer.command(command);
    this.#options.cursors.offsetsDeleted(group, topic);
    const key = METADATA.key('start', group, topic);
    if (tables.metadata.value(key) === null) return;
    const records = [newRecord(tables.metadata, key, null)];
    await proposer.command({ kind: 'merge-metadata', records, forgotten: 0 });
  }

  /**
   * Records that a consumer group reads a topic, so that its lag is reported even if it never
   * connects again.
   *
   * A group that does not start at the first message gets its start offsets now, in all queues at
   * once. It then receives everything sent from now on: a queue that is added later, here or on
   * another broker group, is read from its beginning. So are the group's retry topic, and a topic
   * that was recreated while the group read it. A lane starts where it was opened.
   * @param startsAtEnd see `ReceiveRequest.startsAtEnd`
   */
  async open(
    group: string,
    topic: string,
    startsAtEnd?: (queueId: number) => boolean,
  ): Promise<void> {
    const { tables, proposer, cursors, consumeQueues } = this.#options;
    const row = this.queueRow(topic, 0);
    if (tables.groups.get(group)?.deliveries.readsQueues(topic) === true) return;
    if (this.isClosedLane(group, topic)) return;
    const epoch = this.#epoch(group, row);
    const lane = groupOfGroupTopic(topic) === group ? undefined : tables.lanes.get(group);
    if (lane !== undefined) {
      const places = Array.from({ length: row.readQueues }, (_, queueId) => ({
        queueId,
        offset: offsetAtPosition(consumeQueues, topic, queueId, lane.openedAtPosition),
      }));
      await proposer.command({ kind: 'open-queues', group, topic, epoch, places });
      return;
    }
    const { consumeFrom } = this.#groupRow(group).config;
    const readsAll = topic === retryTopic(group) || cursors.find(group, topic)?.startsAtFirst;
    const beginsAtFirst =
      readsAll === true || consumeFrom === undefined || consumeFrom.kind === 'first';
    let query: OffsetQuery;
    if (beginsAtFirst) query = { kind: 'beginning' };
    else if (consumeFrom.kind === 'last') query = this.#startOf(group, row);
    else query = consumeFrom;
    // A queue without a row is read from its first message, so one row is enough.
    const queues = beginsAtFirst && startsAtEnd === undefined ? 1 : row.readQueues;
    const places: QueuePlace[] = [];
    for (let queueId = 0; queueId < queues; queueId++) {
      const skips = readsAll !== true && startsAtEnd?.(queueId) === true;
      const offset = await this.#resolve(topic, queueId, skips ? { kind: 'end' } : query);
      places.push({ queueId, offset });
    }
    // `open-queues` starts a new epoch, which a closed lane would take for a reset.
    const isDivided = tables.lanes.allOf(group).some(({ topics }) => topics.has(topic));
    if (isDivided && beginsAtFirst && startsAtEnd === undefined)
      await proposer.command({ kind: 'commit-offset', group, topic, epoch, ...places[0]! });
    else await proposer.command({ kind: 'open-queues', group, topic, epoch, places });
  }

  /**
   * Records when a group started in a topic, if its clients choose their own start.
   * @returns the new record, or none if the start is known or cannot be recorded yet
   */
  async recordStart(group: string, topic: string): Promise<MetadataRecord[]> {
    const { tables, proposer, clock } = this.#options;
    const deliveries = tables.groups.get(group)?.deliveries;
    if (deliveries === undefined || !tables.metadata.joined) return [];
    if (recordedStart(tables, group, topic) !== null) return [];
    const entry = startEntry(tables, group, topic, deliveries.has(topic) ? 0 : clock.wallMs());
    const records = [newRecord(tables.metadata, ...entry)];
    await proposer.command({ kind: 'merge-metadata', records, forgotten: 0 });
    return records;
  }

  /**
   * The first offset that was stored after the group started in the topic, at any broker group. It
   * is the first message of a queue that was added later.
   * @returns null if the group has not started
   */
  async offsetSinceStart({ group, topic, queueId }: GroupQueue): Promise<number | null> {
    const start = this.#startOf(group, this.queueRow(topic, queueId));
    if (start.kind !== 'end') return this.#resolve(topic, queueId, start);
    const hasOffsets = this.#options.tables.groups.get(group)?.deliveries.has(topic) === true;
    return hasOffsets ? this.#options.consumeQueues.minOffset(topic, queueId) : null;
  }

  /**
   * The start position of a group that consumes from the last offset, and that may already have
   * started at another broker group.
   */
  #startOf(group: string, { config, epoch }: TopicRow): OffsetQuery {
    const start = recordedStart(this.#options.tables, group, config.name);
    if (start === null) return { kind: 'end' };
    // The clocks of two broker groups may differ, so prefer the log order where it decides.
    if (epoch > start.index) return { kind: 'beginning' };
    return { kind: 'group-time', timeMs: start.startedAtMs };
  }

  /** Whether {@link open} must fix the start of the group before it reads a topic. */
  hasStart(group: string): boolean {
    const { groups, lanes } = this.#options.tables;
    const kind = groups.get(group)?.config.consumeFrom?.kind ?? 'first';
    return kind !== 'first' || lanes.get(group) !== undefined;
  }

  /** Whether the group is a lane, whose offsets never go back. */
  isLane(group: string): boolean {
    return this.#options.tables.lanes.get(group) !== undefined;
  }

  /** Whether a lane of the group may have messages from this offset on, for which no reset has asked. */
  isBehindLane({ group, topic, queueId }: GroupQueue, offset: number): boolean {
    const { tables } = this.#options;
    return tables.lanes.allOf(group).some((lane) => {
      if (lane.state === 'open') return lane.topics.has(topic);
      const endOffset = lane.topics.get(topic)?.[queueId] ?? 0;
      return offset < endOffset && passesLaneFrom(tables, lane, topic, queueId) < Infinity;
    });
  }

  /** See {@link isClosedLane}. */
  isClosedLane(group: string, topic: string): boolean {
    return isClosedLane(this.#options.tables, group, topic);
  }

  /** @throws MqError TOPIC_NOT_FOUND, FORBIDDEN for a queue that does not exist */
  queueRow(topic: string, queueId: number): TopicRow {
    const row = this.#options.tables.topics.get(topic);
    if (row === undefined) throw topicNotFound(topic);
    if (!(queueId >= 0 && queueId < row.readQueues)) {
      throw new MqError(
        'FORBIDDEN',
        `topic ${topic} has no queue ${queueId} here; its queues are 0 to ${row.readQueues - 1}`,
      );
    }
    return row;
  }

  /** @throws MqError CONSUMER_GROUP_NOT_FOUND */
  #epoch(group: string, topic: TopicRow): number {
    return namesEpoch(topic, this.#groupRow(group));
  }

  /** @throws MqError CONSUMER_GROUP_NOT_FOUND */
  #groupRow(group: string): GroupRow {
    const row = this.#options.tables.groups.get(group);
    if (row === undefined) throw groupGone(group);
    return row;
  }

  async #resolve(topic: string, queueId: number, target: ResetTarget): Promise<number> {
    const { consumeQueues, tables } = this.#options;
    const min = consumeQueues.minOffset(topic, queueId);
    const end = tables.topics.get(topic)?.queues[queueId]?.endOffset ?? 0;
    switch (target.kind) {
      case 'beginning':
        return min;
      case 'end':
        return end;
      case 'timestamp': {
        const { timestampMs } = target;
        const timeMs = tables.clock.corrections.toGroupMs(timestampMs);
        return offsetByTimestamp(this.#options, topic, queueId, timeMs);
      }
      case 'group-time':
        return offsetByTimestamp(this.#options, topic, queueId, target.timeMs);
      case 'offset':
        if (target.offset >= 0 && target.offset <= end) return Math.max(min, target.offset);
        throw new MqError(
          'ILLEGAL_OFFSET',
          `offset ${target.offset} is not in queue ${queueId} of topic ${topic}; it holds ${min} to ${end}`,
        );
    }
  }
}
