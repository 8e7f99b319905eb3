/*
 * Placement of FIFO message groups: which broker group owns a message group, and what this broker
 * group may store and deliver while ownership changes. A "move" is one reassignment of a topic's
 * message groups. Lite topics are placed in the same way.
 *
 * Invariant: FIFO order survives a move (see the two rules in topic-moves.ts). All decisions are
 * derived from replicated metadata records; this folder only reads and caches them, and
 * leader/reassignment writes the fences.
 *
 * Callers: the send path (`refusal`), the receive planner (`openEnd`) and leader/reassignment.
 */

import { MqError, type SchedulingClock } from '@raftmq/base';
import {
  isSameVersion,
  METADATA,
  metadataEntry,
  type MetadataRecord,
} from '@raftmq/broker-store/schema';
import { fifoBrokerGroup, groupOfGroupTopic } from '@raftmq/protocol';
import {
  type ClusterTopic,
  type SentMessage,
  type BrokerGroupState,
  READABLE,
  type TopicConfig,
} from '../../messaging.js';
import { isLiteQueueId } from '../../state/lite/lite-queue-ids.js';
import { newRecord, type MetadataTable } from '../../state/tables/metadata-table.js';
import { type Tables, type TopicRow } from '../../state/tables/tables.js';
import { brokerGroupStateIn, ignoresDrain, isDrainedIn } from './placement-records.js';
import { GRACE_MS, StaleRouteGrace } from './stale-route-grace.js';
import { isGone, TopicMoves } from './topic-moves.js';
import { getOrInsert } from '../common/maps.js';

/** The kinds of metadata records whose changes must be reported to {@link Placement.changed}. */
export const PLACEMENT_RECORD_KINDS = [
  'topic',
  'group',
  'broker',
  'broker-state',
  'drained',
  'placement',
  'fences',
  'finished',
] as const;

/** Whether messages of the topic can have a message group or a lite topic. */
export function hasPlacement({ type }: TopicConfig): boolean {
  return type === 'FIFO' || type === 'MIXED' || type === 'LITE';
}

/** Decides what this broker group may store and deliver while message groups are reassigned. */
export class Placement {
  /**
   * By topic, the owners named in a fence that is proposed but not yet applied. Sends must respect
   * them from the moment of the proposal.
   */
  readonly proposedOwners = new Map<string, readonly string[]>();
  readonly staleRouteGrace: StaleRouteGrace;
  readonly #tables: Tables;
  readonly #table: MetadataTable;
  /** Cache by topic; null if the topic's message groups never moved. */
  readonly #moves = new Map<string, TopicMoves | null>();
  /** Cache of the broker groups listed in a topic record, keyed by the record's value. */
  #named = new WeakMap<ClusterTopic, readonly string[] | null>();
  #brokerGroupState: BrokerGroupState | null = null;
  #isDrained: boolean | null = null;
  #memberGroups: readonly string[] | null = null;
  readonly #clock: SchedulingClock;
  /** When this replica started, or last saw its broker group drained or resumed. */
  #drainChangedAtMs: number;

  constructor(tables: Tables, clock: SchedulingClock) {
    this.staleRouteGrace = new StaleRouteGrace(clock);
    this.#clock = clock;
    this.#drainChangedAtMs = clock.monotonicMs();
    this.#tables = tables;
    this.#table = tables.metadata;
  }

  /**
   * Invalidates the caches after a metadata record changed.
   * @param name the first segment of the record's key after the kind
   */
  changed(kind: string, name: string): void {
    this.#brokerGroupState = this.#isDrained = this.#memberGroups = null;
    if (kind === 'drained' && name === this.#table.brokerGroup)
      this.#drainChangedAtMs = this.#clock.monotonicMs();
    if (kind === 'broker' || kind === 'broker-state') this.#named = new WeakMap();
    if (kind === 'broker' || kind === 'broker-state' || kind === 'group') this.#moves.clear();
    else this.#moves.delete(name);
  }

  /** The reassignment state of a topic; null if its message groups never moved. */
  of(topic: string): TopicMoves | null {
    let moves = this.#moves.get(topic);
    if (moves !== undefined) return moves;
    const known = this.#table.find('topic', topic);
    if (known === undefined) return null;
    const row = this.#table.find('placement', topic);
    const holds =
      row !== undefined &&
      isSameVersion(row.record.deletion, known.record.deletion) &&
      hasPlacement(known.value.topic);
    moves = holds ? new TopicMoves(this.#table, row) : null;
    this.#moves.set(topic, moves);
    return moves;
  }

  /**
   * The broker groups that the topic's message groups or lite topics are hashed over; null means
   * all broker groups that have the topic.
   */
  wanted(topic: string): readonly string[] | null {
    const moves = this.of(topic);
    if (moves !== null) return moves.placement.wanted;
    const known = this.#table.get('topic', topic);
    return known && getOrInsert(this.#named, known, () => this.#owners(known));
  }

  /** Without a move, lite topics leave a broker group as soon as it is not active. */
  #owners({ topic, brokerGroups }: ClusterTopic): readonly string[] | null {
    if (topic.type !== 'LITE' || brokerGroups === null) return brokerGroups;
    const active = brokerGroups.filter((name) => this.isActive(name));
    return active.length > 0 ? active : brokerGroups;
  }

  /** @param brokerGroup defaults to this broker group */
  brokerGroupState(brokerGroup = this.#table.brokerGroup): BrokerGroupState {
    if (brokerGroup !== this.#table.brokerGroup)
      return brokerGroupStateIn(this.#table, brokerGroup);
    return (this.#brokerGroupState ??= brokerGroupStateIn(this.#table, brokerGroup));
  }

  isDrained(brokerGroup: string): boolean {
    if (brokerGroup !== this.#table.brokerGroup) return isDrainedIn(this.#table, brokerGroup);
    return (this.#isDrained ??= isDrainedIn(this.#table, brokerGroup));
  }

  /** Whether this broker group has been drained for so long that remoting clients have new routes. */
  get enforcesDrain(): boolean {
    if (!this.isDrained(this.#table.brokerGroup)) return false;
    return this.#clock.monotonicMs() - this.#drainChangedAtMs >= GRACE_MS;
  }

  /** The permission of a topic's queues at a broker group, as routes show it. */
  routePermission(topic: TopicConfig, brokerGroup: string): number {
    const isWritable =
      this.brokerGroupState(brokerGroup) === 'active' &&
      (ignoresDrain(topic) || !this.isDrained(brokerGroup));
    return isWritable ? topic.permission : topic.permission & READABLE;
  }

  /** Whether message groups may be assigned to a broker group. */
  isActive(brokerGroup: string): boolean {
    return this.brokerGroupState(brokerGroup) === 'active' && !isGone(this.#table, brokerGroup);
  }

  /** The names of all broker groups in the cluster, sorted. */
  get brokerGroups(): readonly string[] {
    return Array.from(this.#table.current('broker'), ({ path: [name] }) => name).sort();
  }

  /** Like {@link brokerGroups}, without those that have left. Cached. */
  get memberGroups(): readonly string[] {
    return (this.#memberGroups ??= this.brokerGroups.filter(
      (name) => this.brokerGroupState(name) !== 'left',
    ));
  }

  /** Whether this broker group accepts a message that has no message group. */
  accepts(message: Pick<SentMessage, 'chosenQueueId'>): boolean {
    const brokerGroupState = this.brokerGroupState();
    return (
      brokerGroupState === 'active' ||
      (brokerGroupState === 'decommissioning' && this.staleRouteGrace.allows(message))
    );
  }

  /**
   * Checks whether this broker group may store the messages.
   * @returns the error for the producer, or null if the messages may be proposed. The result is
   *   valid only until the caller next yields to the event loop.
   */
  refusal(
    topic: TopicConfig,
    messages: readonly Pick<SentMessage, 'messageGroup' | 'liteTopic' | 'chosenQueueId'>[],
  ): MqError | null {
    const brokerGroupState = this.brokerGroupState();
    this.staleRouteGrace.recordSend(messages[0]!);
    if (!hasPlacement(topic) && brokerGroupState === 'active') return null;
    const moves = this.of(topic.name);
    const wanted = this.wanted(topic.name);
    const { brokerGroup } = this.#table;
    const proposedOwners = this.proposedOwners.get(topic.name);
    const isLite = topic.type === 'LITE';
    for (const message of messages) {
      const messageGroup = isLite ? (message.liteTopic ?? null) : message.messageGroup;
      if (messageGroup === null || brokerGroupState === 'left') {
        if (this.accepts(message) || groupOfGroupTopic(topic.name) !== null) continue;
        return new MqError(
          'HA_NOT_AVAILABLE',
          `broker group ${brokerGroup} is being decommissioned and accepts no more messages; refresh the route`,
        );
      }
      if (wanted === null) continue;
      // Check the owner even if no move is known here: the producer may have newer metadata.
      const owner = fifoBrokerGroup(messageGroup, wanted);
      const isFencedOff =
        proposedOwners !== undefined &&
        fifoBrokerGroup(messageGroup, proposedOwners) !== brokerGroup;
      if (owner === brokerGroup && !isFencedOff && moves?.accepts(messageGroup) !== false) continue;
      return new MqError(
        'HA_NOT_AVAILABLE',
        `${isLite ? 'lite topic' : 'message group'} ${messageGroup} belongs to broker group ${owner}, or is being reassigned; try again`,
      );
    }
    return null;
  }

  /**
   * The first offset of a queue that a FIFO consumer group may not receive until it has consumed
   * the earlier messages at other broker groups; Infinity if there is no such limit.
   * In a lite topic, the limit applies to any consumer group.
   */
  openEnd(topic: TopicRow, group: string, queueId: number): number {
    const moves = this.of(topic.config.name);
    if (moves === null) return Infinity;
    const lite = isLiteQueueId(queueId)
      ? this.#tables.lite.byId(topic.config.name, queueId)
      : undefined;
    const barrier = lite === undefined ? moves.barrier(group) : moves.liteBarrier(group, lite.name);
    if (barrier === null) return Infinity;
    return moves.own.topicEpoch === topic.epoch ? (barrier.ends[lite?.queueId ?? queueId] ?? 0) : 0;
  }

  /** Whether a reassignment or decommission waits for consumer groups to pass this offset. */
  isAwaited(topic: TopicRow, queueId: number, offset: number): boolean {
    // Skips in a lite topic are not written later, and its next owner or its expiry may need them.
    if (this.brokerGroupState() !== 'active' || isLiteQueueId(queueId)) return true;
    if (!hasPlacement(topic.config)) return false;
    return offset < (this.of(topic.config.name)?.own.list.at(-1)?.ends[queueId] ?? 0);
  }

  /** Creates the record that moves a topic's message groups from `owners` to `wanted`. */
  move(topic: string, owners: readonly string[], wanted: readonly string[]): MetadataRecord {
    const deletion = this.#table.lastDeletion(METADATA.key('topic', topic));
    const lists = { first: this.of(topic)?.placement.first ?? owners, wanted };
    return newRecord(this.#table, ...metadataEntry('placement', [topic], lists), deletion);
  }

  /**
   * Creates the move that must accompany a topic creation or update, because the update gives the
   * topic queues on this broker group (`here`) or on all broker groups.
   * @param known the topic's current definition in the cluster
   * @returns null if no move is needed
   */
  moveForPut(topic: TopicConfig, known: ClusterTopic | null, here: boolean): MetadataRecord | null {
    if (!hasPlacement(topic) || !this.#table.isOpen) return null;
    const now = this.wanted(topic.name);
    const isHere = here && known?.brokerGroups !== null;
    const added = [this.#table.brokerGroup, ...(isHere ? [] : this.brokerGroups)];
    const named = [...new Set([...(now ?? []), ...added])].sort();
    const wanted = named.filter((name) => this.isActive(name));
    const without = this.of(topic.name) === null ? [named, now ?? named] : [now!];
    if (wanted.length === 0 || without.every((list) => list.join() === wanted.join())) return null;
    return this.move(topic.name, now ?? wanted, wanted);
  }
}
