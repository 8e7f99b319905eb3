import { type adminProto } from '@raftmq/rpc';
import { Slicer, type Steps } from '@raftmq/base';
import { type BrokerGroupState } from '../../messaging.js';
import { isAheadOfGroup } from '../../state/commands/lanes.js';
import { deliveryEpoch } from '../../state/deliveries/group-deliveries.js';
import { type CopyProgressRow } from '../../state/tables/copy-progress-row.js';
import { type TopicRow } from '../../state/tables/tables.js';
import { type ReadableQueues } from '../../state/trimmed-queues.js';
import { type ReceiptSecret } from '../common/receipt-secret.js';
import { readersOf } from '../metadata/topic-readers.js';
import { type Placement } from '../placement/placement.js';
import { generationOf, queueBounds, requireGeneration } from './record-reader.js';
import { ifAvailable, type CombinedLog } from '../../state/combined-log.js';
import { topicDefinition } from '../metadata/options.js';
import { type LeaderContext } from '../common/context.js';
import { type ConsumerTable } from '../consumers/consumer-table.js';
import { type PollRegistry } from '../receive/poll-registry.js';

/** Twice the time for which a client lets a pull wait. */
const PULLED_MS = 60_000;

export interface QueueSnapshotsOptions extends LeaderContext {
  readonly consumeQueues: ReadableQueues;
  readonly log: Pick<CombinedLog, 'archive' | 'firstPosition'>;
  readonly placement: Placement;
  readonly consumerTable: Pick<ConsumerTable, 'allCursors'>;
  readonly polls: Pick<PollRegistry, 'receivingGroupsOf'>;
  readonly secret: ReceiptSecret;
  readonly confirmLeading: () => Promise<unknown>;
}

/** Describes topics for tools that copy them. */
export class QueueSnapshots {
  readonly #options: QueueSnapshotsOptions;

  constructor(options: QueueSnapshotsOptions) {
    this.#options = options;
  }

  /**
   * Confirms the leadership, so that a deposed leader cannot report that nothing is left to copy.
   * @returns the topics; each is read when the iteration reaches it
   */
  async topics(
    only: string,
    withOffsets: boolean,
    withPullers = false,
  ): Promise<Iterable<adminProto.TopicQueues>> {
    const { tables, leadership, secret, confirmLeading } = this.#options;
    leadership.requireLeader();
    if (!secret.ready) await secret.ensure();
    await confirmLeading();
    const readers = withOffsets ? await new Slicer(this.#options.clock).run(this.#readers()) : null;
    const halves = new Map<string, number>();
    for (const { topic } of tables.halves.rows()) halves.set(topic, (halves.get(topic) ?? 0) + 1);
    const names = only === '' ? [...tables.topics.keys()].sort() : [only];
    const pullers = withPullers
      ? await new Slicer(this.#options.clock).run(this.#pullers(only))
      : [];
    return this.#snapshots(names, halves, readers, pullers);
  }

  /** The log entry that created each consumer group. */
  groups(): readonly { readonly name: string; readonly createdIndex: number }[] {
    const { groups } = this.#options.tables;
    return [...groups].map(([name, { epoch }]) => ({ name, createdIndex: epoch }));
  }

  brokerGroups(): readonly { readonly name: string; readonly state: BrokerGroupState }[] {
    const { placement } = this.#options;
    return placement.brokerGroups.map((name) => ({
      name,
      state: placement.brokerGroupState(name),
    }));
  }

  /**
   * The number of queues in the topic's snapshot, including removed queues.
   * @throws MqError TOPIC_NOT_FOUND; PRECONDITION_FAILED if the topic was recreated
   */
  queueCount(topic: string, generation: string): number {
    return requireGeneration(this.#options.tables, { topic, generation }).readQueues;
  }

  /** The consumer groups of each topic. */
  *#readers(): Steps<Map<string, string[]>> {
    const readers = new Map<string, string[]>();
    for (const { topic, group } of yield* readersOf(this.#options.tables)) {
      if (readers.get(topic)?.push(group) === undefined) readers.set(topic, [group]);
      yield;
    }
    return readers;
  }

  *#pullers(topic: string): Steps<adminProto.TopicPuller[]> {
    const { tables, consumerTable, polls, clock } = this.#options;
    const all = Array.from({ length: tables.topics.get(topic)?.readQueues ?? 0 }, (_, id) => id);
    const pullers = polls
      .receivingGroupsOf(topic)
      .map((group) => ({ group, clientId: '', queueIds: all }));
    for (const entry of consumerTable.allCursors()) {
      const byClient = new Map<string, number[]>();
      for (const [cursor, queueId, name] of entry.topic === topic ? entry.all() : []) {
        const isRecent = clock.monotonicMs() - cursor.pulledAtMs < PULLED_MS;
        if (isRecent && byClient.get(name)?.push(queueId) === undefined)
          byClient.set(name, [queueId]);
        yield;
      }
      for (const [clientId, queueIds] of byClient)
        pullers.push({ group: entry.group, clientId, queueIds });
      yield;
    }
    return pullers;
  }

  *#snapshots(
    names: readonly string[],
    halves: ReadonlyMap<string, number>,
    readers: ReadonlyMap<string, readonly string[]> | null,
    pullers: adminProto.TopicPuller[],
  ): Iterable<adminProto.TopicQueues> {
    const { tables, placement, consumeQueues } = this.#options;
    for (const name of names) {
      const row = tables.topics.get(name);
      if (row === undefined) continue;
      const moves = placement.of(name);
      const queues = Array.from({ length: row.readQueues }, (_, queueId) => ({
        queueId,
        ...queueBounds(this.#options, row, queueId),
      }));
      yield {
        topic: topicDefinition(tables.metadata, row.config),
        generation: generationOf(tables, row),
        createdIndex: row.epoch,
        queues,
        lastPositions: (readers === null ? [] : queues).map(({ queueId, minOffset, maxOffset }) =>
          maxOffset === minOffset
            ? -1
            : (ifAvailable(() => consumeQueues.read(name, queueId, maxOffset - 1, 1))
                ?.positions[0] ?? -1),
        ),
        owners: placement.wanted(name) ?? [],
        firstOwners: moves?.placement.first ?? [],
        queueChanges: [...row.queueChanges.list],
        fences: (moves?.own.list ?? []).map(({ move, owners, ends }) => ({
          move: `${String(move.counter).padStart(16, '0')}/${move.brokerGroup}`,
          owners,
          ends: moves!.own.topicEpoch === row.epoch ? ends : [],
        })),
        cursors: [...row.copies.values()].map(progressSnapshot),
        openTransactions: halves.get(name) ?? 0,
        readers: (readers?.get(name) ?? []).flatMap((group) => this.#offsetsOf(group, row)),
        pullers,
      };
    }
  }

  #offsetsOf(name: string, topic: TopicRow): adminProto.ReaderOffsets[] {
    const { tables } = this.#options;
    const group = tables.groups.get(name);
    if (group === undefined) return [];
    // A copy has no lane, so its group must not be past what the lane has not consumed.
    const shared = tables.lanes.unfinished(name);
    const lane = shared?.topics.has(topic.config.name) === true ? shared.name : name;
    const offsets = [];
    let epoch = 0;
    let unacknowledged = 0;
    for (let queueId = 0; queueId < topic.readQueues; queueId++) {
      const row = tables.delivery(name, topic.config.name, queueId);
      epoch = Math.max(epoch, deliveryEpoch(topic, group, row));
      if (row === undefined) continue;
      const laneOffset = tables.delivery(lane, topic.config.name, queueId)?.state.committedOffset;
      offsets.push({ queueId, offset: Math.min(row.state.committedOffset, laneOffset ?? 0) });
      unacknowledged += row.state.openCount;
    }
    const divider = tables.lanes
      .allOf(name)
      .findLast((one) => one.state !== 'closed' || isAheadOfGroup(tables, one, topic.config.name));
    return [{ group: name, epoch, offsets, unacknowledged, lane: divider?.shownName ?? '' }];
  }
}

/** The progress of a copy as the admin API reports it. */
export function progressSnapshot(progress: CopyProgressRow): adminProto.CopyCursor {
  const { id, name, source, version, nextOffset, count, note } = progress;
  return { id, name, key: source, version, nextOffset, count, note };
}
