/*
 * Reassignment: a broker group joins the cluster (scale out) or is decommissioned (scale in). This
 * file moves the topics, fence-manager.ts writes the fences that preserve FIFO order, and
 * remaining-data.ts counts the data that still blocks a decommission.
 *
 * A broker group is a set of replicas. A message group is the FIFO key of a message. The owners of a
 * topic are the broker groups over which its message groups are hashed; a move changes that list.
 *
 * Invariant: all progress is in replicated metadata records, so every step is idempotent and
 * continues after a failover.
 *
 * Callers: the admin API, through the messaging service.
 */

import { MqError, Slicer, type Steps } from '@raftmq/base';
import { METADATA, metadataEntry, type MetadataRecord } from '@raftmq/broker-store/schema';
import {
  fifoBrokerGroup,
  finding,
  groupOfGroupTopic,
  grpcSdk,
  type HealthFinding,
  type MoveProgress,
  type Remainder,
  type BrokerGroupState,
  type TopicReader,
} from '@raftmq/protocol';
import { newRecord } from '../../state/tables/metadata-table.js';
import { type TopicsAndGroups } from '../metadata/topics-and-groups.js';
import { alsoAt, type ClusterMetadata } from '../metadata/cluster-metadata.js';
import { type PullCursors } from '../offsets/pull-cursors.js';
import { hasPlacement, type Placement } from '../placement/placement.js';
import { readersOf } from '../metadata/topic-readers.js';
import { ClosedLaneScan, type ClosedLaneScanOptions } from './closed-lane-scan.js';
import { countRemainingData } from './remaining-data.js';
import { isGone } from '../placement/topic-moves.js';
import { type LeaderContext } from '../common/context.js';

export interface GroupReassignmentOptions extends LeaderContext, ClosedLaneScanOptions {
  readonly placement: Placement;
  readonly names: Pick<TopicsAndGroups, 'clusterTopic' | 'owners'>;
  readonly cluster: Pick<ClusterMetadata, 'publish' | 'settle'>;
  readonly cursors: Pick<PullCursors, 'uncommitted'>;
  /** The time between a new owner's queues and its message groups. Default: {@link QUEUES_FOUND_MS}. */
  readonly queuesFoundMs?: number | undefined;
}

/** The state in which a join or a decommission ends. */
type Goal = Exclude<BrokerGroupState, 'decommissioning'>;
type KindFilter = (kind: Remainder['kind']) => boolean;
type TopicsProgress = Pick<MoveProgress, 'topicsMoving' | 'awaited'>;
/** Returns the records that update a topic; empty if the topic needs no change. */
type TopicChange = (topic: string) => readonly MetadataRecord[];

/** Sends to a moving message group must wait for the fences, so few topics move at a time. */
const TOPICS_MOVING_MAX = 64;
const REMAINS_MAX = 100;
/** Until all brokers know new queues, and their push consumers have asked for an assignment again. */
export const QUEUES_FOUND_MS = 1_000 + grpcSdk.assignmentIntervalMs;
/** A command asks for a step every second, except while another broker group elects a leader. */
export const INTERRUPTED_AFTER_MS = 30_000;

/**
 * Joins this broker group to the cluster or decommissions it. Each call makes whatever progress the
 * metadata records currently allow, and the caller repeats it until nothing is left. A new leader
 * resumes where the previous leader stopped, and each operation reverses the other.
 */
export class GroupReassignment {
  readonly #options: GroupReassignmentOptions;
  readonly #closedLanes: ClosedLaneScan;
  /** The topics whose new queues consumers may not have found yet. Order does not depend on it. */
  readonly #queuesAddedAtMs = new Map<string, number>();
  #stepsRunning = 0;
  /** When the last step ended, or leadership began. */
  #idleSinceMs = 0;

  constructor(options: GroupReassignmentOptions) {
    this.#options = options;
    this.#closedLanes = new ClosedLaneScan(options);
  }

  /** Called when leadership begins. */
  start(): void {
    const { placement, tables, clock } = this.#options;
    this.#idleSinceMs = clock.monotonicMs();
    if (tables.topics.size > 0) placement.staleRouteGrace.takeOver(placement.brokerGroupState());
  }

  /** On the leader: reports a join or a decommission that no command continues. */
  findings(): HealthFinding[] {
    const { placement, tables, clock } = this.#options;
    const { brokerGroup } = tables.metadata;
    if (this.#stepsRunning > 0 || clock.monotonicMs() - this.#idleSinceMs < INTERRUPTED_AFTER_MS)
      return [];
    // An earlier build records no goal.
    const goal = this.#goal ?? (placement.brokerGroupState() === 'decommissioning' ? 'left' : null);
    if (goal === null) return [];
    const join = `"raftmq cluster join ${brokerGroup}"`;
    return [
      goal === 'active'
        ? finding(
            'join-unfinished',
            { brokerGroup },
            `the join of broker group ${brokerGroup} was interrupted, so it may lack its part of the ordered topics`,
            `run ${join} again`,
          )
        : finding(
            'decommission-unfinished',
            { brokerGroup },
            `the decommission of broker group ${brokerGroup} was interrupted, so its replicas must keep running`,
            `run "raftmq cluster decommission ${brokerGroup}" again, or cancel it with ${join}`,
          ),
    ];
  }

  /**
   * The consumer groups that read each topic here; input for decommissioning another broker group.
   */
  readers(): Promise<readonly TopicReader[]> {
    return this.#runInSlices(readersOf(this.#options.tables));
  }

  /**
   * Adds this broker group to the owners of every topic that has message groups, and drops the
   * owners that have left the cluster. The join is complete when `topicsMoving` is 0.
   */
  join(): Promise<MoveProgress> {
    return this.#step('active', () => this.#join());
  }

  /**
   * Removes this broker group from the owners of all topics, stops accepting sends, and leaves the
   * cluster once no data remains.
   * @param readers the consumer groups and the topics they read at all other broker groups
   * @param abandon the kinds of remaining data that may be lost
   * @throws MqError PRECONDITION_FAILED if there is no other active broker group
   */
  decommission(readers: readonly TopicReader[], abandon: readonly string[]): Promise<MoveProgress> {
    return this.#step('left', () => this.#decommission(readers, abandon));
  }

  /** Runs one step, and deletes the recorded goal after the last one. */
  async #step(goal: Goal, run: () => Promise<MoveProgress>): Promise<MoveProgress> {
    const { cluster, clock } = this.#options;
    this.#requireJoined();
    this.#stepsRunning++;
    try {
      const progress = await run();
      if (progress.brokerGroupState === goal && progress.topicsMoving === 0)
        await cluster.publish(this.#recordGoal(null));
      return progress;
    } finally {
      this.#stepsRunning--;
      this.#idleSinceMs = clock.monotonicMs();
    }
  }

  async #join(): Promise<MoveProgress> {
    const { metadata } = this.#options.tables;
    const { brokerGroup } = metadata;
    const successors = this.#successors();
    // This broker group left earlier, and may still be listed as an owner. Until the other broker
    // groups learn that it is active again, they do not wait for its fences, so two broker groups
    // could store the same message group. It therefore gives up all topics before it becomes active.
    if (this.#options.placement.brokerGroupState() === 'left' && successors.length > 0) {
      const progress = await this.#changeTopics('active', (topic) =>
        this.#handOver(topic, successors),
      );
      if (progress.topicsMoving > 0) return { brokerGroupState: 'left', ...progress, remains: [] };
      // Consumers have dropped all its queues.
      this.#noteNewQueues(metadata.records('topic'));
    }
    await this.#setState('active', 'active');
    // While this broker group counts as removed, the others would not wait for its fences.
    if (isGone(metadata, brokerGroup))
      return { brokerGroupState: 'active', topicsMoving: 1, awaited: [brokerGroup], remains: [] };
    const progress = await this.#changeTopics('active', (topic) =>
      this.#move(topic, (owners) => [
        brokerGroup,
        ...owners.filter((owner) => !isGone(metadata, owner)),
      ]),
    );
    return { brokerGroupState: 'active', ...progress, remains: [] };
  }

  async #decommission(
    readers: readonly TopicReader[],
    abandon: readonly string[],
  ): Promise<MoveProgress> {
    const { placement, tables, cluster, leadership } = this.#options;
    const { brokerGroup } = tables.metadata;
    const successors = this.#successors();
    if (successors.length === 0) {
      // The last two broker groups may have started to decommission at the same time.
      if (placement.brokerGroupState() === 'decommissioning')
        await this.#setState('left', 'active');
      throw new MqError(
        'PRECONDITION_FAILED',
        `broker group ${brokerGroup} cannot be decommissioned: there is no other active broker group; start another broker group first`,
      );
    }
    const progress = await this.#changeTopics('left', (topic) => this.#handOver(topic, successors));
    if (progress.topicsMoving > 0)
      return { brokerGroupState: placement.brokerGroupState(), ...progress, remains: [] };
    if (placement.brokerGroupState() === 'active') {
      placement.staleRouteGrace.begin();
      await this.#setState('left', 'decommissioning');
    }
    if (abandon.includes('old-routes')) placement.staleRouteGrace.end();
    const stateRow = tables.metadata.row(METADATA.key('broker-state', brokerGroup));
    // Read the grace period before settling: if it is over, every send that it admitted is applied
    // before the remaining data is counted.
    const graceSeconds = Math.ceil(placement.staleRouteGrace.leftMs / 1_000);
    const { term } = leadership.role;
    await cluster.settle();
    // A topic may have been created just before this broker group stopped being active.
    const late = await this.#runInSlices(
      this.#survey((topic) => this.#handOver(topic, successors)),
    );
    if (late.waiting.length > 0)
      return {
        brokerGroupState: placement.brokerGroupState(),
        topicsMoving: late.waiting.length,
        awaited: [],
        remains: [],
      };
    const remains = await this.remaining(readers, (kind) => !abandon.includes(kind));
    if (graceSeconds > 0)
      remains.unshift({ kind: 'old-routes', topic: '', group: '', count: graceSeconds });
    // Do not change the state if a concurrent join has canceled the decommission, or if a new term
    // has started the grace period again.
    if (
      term === leadership.role.term &&
      stateRow === tables.metadata.row(METADATA.key('broker-state', brokerGroup)) &&
      placement.brokerGroupState() !== 'active'
    )
      await this.#setState('left', remains.length === 0 ? 'left' : 'decommissioning');
    return { brokerGroupState: placement.brokerGroupState(), ...progress, remains };
  }

  /** The largest amounts of data that would be lost if this broker group were removed now. */
  async remaining(readers: readonly TopicReader[], isListed: KindFilter): Promise<Remainder[]> {
    await this.#closedLanes.advance();
    const store = { ...this.#options, closedLanes: this.#closedLanes };
    const all = await this.#runInSlices(countRemainingData(store, readers));
    const listed = all.filter(({ kind }) => isListed(kind));
    return listed.sort((a, b) => b.count - a.count).slice(0, REMAINS_MAX);
  }

  /** The other active broker groups. */
  #successors(): readonly string[] {
    const { placement, tables } = this.#options;
    return placement.brokerGroups.filter(
      (name) => name !== tables.metadata.brokerGroup && placement.isActive(name),
    );
  }

  /**
   * The records that remove this broker group from the owners of a topic. If no active owner would
   * remain, one of the successors gets the topic.
   */
  #handOver(topic: string, successors: readonly string[]): readonly MetadataRecord[] {
    const { names, tables } = this.#options;
    const { brokerGroup } = tables.metadata;
    const known = names.clusterTopic(topic);
    const owners = names.owners(topic) ?? [];
    const isRetryOrDeadLetterTopic = groupOfGroupTopic(topic) !== null;
    if (known === null || !owners.includes(brokerGroup) || isRetryOrDeadLetterTopic) return [];
    const otherOwners = owners.filter((owner) => successors.includes(owner));
    const newOwners = otherOwners.length > 0 ? otherOwners : [fifoBrokerGroup(topic, successors)];
    return hasPlacement(known.topic)
      ? this.#move(topic, () => newOwners)
      : this.#addQueues(topic, newOwners);
  }

  /**
   * The records of the next step toward new owners; empty if the topic has no message groups, or has
   * these owners. A new owner gets its queues first, so that consumers poll them in time (ADR 0101).
   */
  #move(
    topic: string,
    newOwnersOf: (owners: readonly string[]) => readonly string[],
  ): MetadataRecord[] {
    const { names, placement } = this.#options;
    const owners = names.owners(topic);
    if (owners === null || !hasPlacement(names.clusterTopic(topic)!.topic)) return [];
    const newOwners = [...new Set(newOwnersOf(owners))].sort();
    if (newOwners.join() === owners.join()) return [];
    const queues = this.#addQueues(topic, newOwners);
    if (queues.length === 0) return [placement.move(topic, owners, newOwners)];
    // Until the first move, every broker group with queues is an owner.
    const keptOwners = placement.of(topic) === null ? [placement.move(topic, owners, owners)] : [];
    return [...keptOwners, ...queues];
  }

  /** The record that creates the topic's queues at the first of the owners that has none. */
  #addQueues(topic: string, owners: readonly string[]): readonly MetadataRecord[] {
    const { names, tables } = this.#options;
    const withQueues = names.clusterTopic(topic)!.brokerGroups ?? owners;
    const missing = owners.find((owner) => !withQueues.includes(owner));
    return missing === undefined
      ? []
      : [alsoAt(tables.metadata.find('topic', topic)!.record, missing)];
  }

  /** Applies `change` to as many topics as may move at a time, except to those with very new queues. */
  async #changeTopics(goal: Goal, change: TopicChange): Promise<TopicsProgress> {
    const { waiting, inFlight, awaited } = await this.#runInSlices(this.#survey(change));
    const { clock, queuesFoundMs = QUEUES_FOUND_MS } = this.#options;
    for (const [topic, atMs] of this.#queuesAddedAtMs)
      if (clock.monotonicMs() - atMs >= queuesFoundMs) this.#queuesAddedAtMs.delete(topic);
    const next = waiting
      .filter((topic) => !this.#queuesAddedAtMs.has(topic))
      .slice(0, Math.max(0, TOPICS_MOVING_MAX - inFlight));
    const records = next.flatMap(change);
    await this.#publish(goal, records);
    this.#noteNewQueues(records);
    return { topicsMoving: waiting.length + inFlight, awaited };
  }

  /** Postpones the next change of each topic that has its own record among these. */
  #noteNewQueues(records: Iterable<MetadataRecord>): void {
    const nowMs = this.#options.clock.monotonicMs();
    for (const { key } of records)
      for (const topic of METADATA.pathOf('topic', key) ?? [])
        this.#queuesAddedAtMs.set(topic, nowMs);
  }

  /**
   * Finds the topics that `change` would update (`waiting`), the number of topics whose move lacks a
   * fence (`inFlight`), and the broker groups that have yet to write those fences (`awaited`).
   */
  *#survey(change: TopicChange): Steps<{ waiting: string[]; inFlight: number; awaited: string[] }> {
    const { tables, placement } = this.#options;
    const waiting: string[] = [];
    const awaited = new Set<string>();
    let inFlight = 0;
    for (const {
      path: [topic],
    } of tables.metadata.current('topic')) {
      const missing = placement.of(topic)?.awaited ?? [];
      if (change(topic).length > 0) waiting.push(topic);
      else if (missing.length > 0) inFlight++;
      for (const name of missing) awaited.add(name);
      yield;
    }
    return { waiting, inFlight, awaited: [...awaited].sort() };
  }

  async #setState(goal: Goal, brokerGroupState: BrokerGroupState): Promise<void> {
    const { placement, tables, logger } = this.#options;
    const { metadata } = tables;
    const { brokerGroup } = metadata;
    if (placement.brokerGroupState() === brokerGroupState) return;
    await this.#publish(goal, [
      newRecord(metadata, ...metadataEntry('broker-state', [brokerGroup], brokerGroupState)),
    ]);
    logger.info({ brokerGroupState }, 'broker group state changed');
  }

  /** Every change comes with its goal: the other records cannot tell a join from a decommission. */
  async #publish(goal: Goal, records: readonly MetadataRecord[]): Promise<void> {
    if (records.length > 0)
      await this.#options.cluster.publish([...this.#recordGoal(goal), ...records]);
  }

  get #goal(): BrokerGroupState | null {
    const { metadata } = this.#options.tables;
    return metadata.get('broker-goal', metadata.brokerGroup);
  }

  /** The record that sets or deletes the goal; empty if it would change nothing. */
  #recordGoal(goal: Goal | null): MetadataRecord[] {
    const { metadata } = this.#options.tables;
    if (this.#goal === goal) return [];
    return [newRecord(metadata, ...metadataEntry('broker-goal', [metadata.brokerGroup], goal))];
  }

  #requireJoined(): void {
    this.#options.leadership.requireLeader();
    if (this.#options.tables.metadata.joined) return;
    throw new MqError(
      'HA_NOT_AVAILABLE',
      'this broker group has not synchronized its topics and consumer groups with the cluster yet; see /readyz for the reason',
    );
  }

  #runInSlices<T>(steps: Steps<T>): Promise<T> {
    return new Slicer(this.#options.clock).run(steps);
  }
}
