import { MqError, type Clock } from '@raftmq/base';
import { fifoBrokerGroup, groupOfGroupTopic } from '@raftmq/protocol';
import {
  type ClusterTopic,
  type SentMessage,
  type BrokerGroupState,
  type TopicConfig,
} from '../../messaging.js';
import { decodeClusterTopic } from '../../state/tables/config-codec.js';
import {
  isSameVersion,
  type MetadataRecord,
  type MetadataTable,
} from '../../state/tables/metadata-table.js';
import { type TopicRow } from '../../state/tables/tables.js';
import {
  encodePlacement,
  placementKey,
  newRecord,
  brokerGroupStateIn,
} from './placement-records.js';
import { OldRoutes } from './old-routes.js';
import { isGone, TopicMoves } from './topic-moves.js';

/** Kinds of records whose changes {@link Homes} has to hear of. */
export const KINDS_OF_MOVES = [
  'topic',
  'group',
  'broker',
  'standing',
  'homes',
  'fences',
  'finished',
] as const;

/** Whether its messages may have message groups. */
export function hasPlacement({ type }: TopicConfig): boolean {
  return type === 'FIFO' || type === 'MIXED';
}

/** What this broker group may store and hand out while message groups move between broker groups; read from the records. */
export class Placement {
  /** Homes of fences that are proposed, by topic: they bind from then on. */
  readonly promised = new Map<string, readonly string[]>();
  readonly oldRoutes: OldRoutes;
  readonly #table: MetadataTable;
  /** By topic; null = its message groups never moved. */
  readonly #moves = new Map<string, TopicMoves | null>();
  /** Broker groups that records of topics name. */
  readonly #named = new WeakMap<Buffer, readonly string[] | null>();
  #brokerGroupState: BrokerGroupState | null = null;

  constructor(table: MetadataTable, clock: Clock) {
    this.oldRoutes = new OldRoutes(clock);
    this.#table = table;
  }

  /** A record of that kind changed. @param name what its key names first */
  changed(kind: string, name: string): void {
    this.#brokerGroupState = null;
    if (kind === 'broker' || kind === 'standing' || kind === 'group') this.#moves.clear();
    else this.#moves.delete(name);
  }

  /** null = message groups of the topic never moved. */
  of(topic: string): TopicMoves | null {
    let moves = this.#moves.get(topic);
    if (moves !== undefined) return moves;
    const known = this.#table.row(`topic/${topic}`)?.record;
    if (known === undefined || known.value === null) return null;
    const record = this.#table.row(placementKey(topic))?.record;
    const holds =
      record !== undefined &&
      record.value !== null &&
      isSameVersion(record.deletion, known.deletion) &&
      hasPlacement(decodeClusterTopic(known.value).topic);
    moves = holds ? new TopicMoves(this.#table, topic, record) : null;
    this.#moves.set(topic, moves);
    return moves;
  }

  /** The broker groups that message groups of a topic are hashed over; null = all that have it. */
  wanted(topic: string): readonly string[] | null {
    const moves = this.of(topic);
    if (moves !== null) return moves.placement.wanted;
    const value = this.#table.value(`topic/${topic}`);
    if (value === null) return null;
    if (!this.#named.has(value)) this.#named.set(value, decodeClusterTopic(value).brokerGroups);
    return this.#named.get(value)!;
  }

  /** @param brokerGroup left out: this one */
  brokerGroupState(brokerGroup = this.#table.brokerGroup): BrokerGroupState {
    if (brokerGroup !== this.#table.brokerGroup)
      return brokerGroupStateIn(this.#table, brokerGroup);
    return (this.#brokerGroupState ??= brokerGroupStateIn(this.#table, brokerGroup));
  }

  /** Whether a broker group may get message groups. */
  isActive(brokerGroup: string): boolean {
    return this.brokerGroupState(brokerGroup) === 'active' && !isGone(this.#table, brokerGroup);
  }

  /** Names of the broker groups of the cluster, ascending. */
  get brokerGroups(): readonly string[] {
    const records = [...this.#table.records('broker')].filter(({ value }) => value !== null);
    return records.map(({ key }) => key.slice('broker/'.length)).sort();
  }

  /** Whether this broker group takes such a message, which has no message group. */
  takes(message: Pick<SentMessage, 'chosenQueueId'>): boolean {
    const brokerGroupState = this.brokerGroupState();
    return (
      brokerGroupState === 'active' ||
      (brokerGroupState === 'retiring' && this.oldRoutes.lets(message))
    );
  }

  /** Why the messages are not stored here now; null = they may be proposed, in this very turn. */
  refusal(topic: TopicConfig, messages: readonly SentMessage[]): MqError | null {
    const brokerGroupState = this.brokerGroupState();
    this.oldRoutes.note(messages[0]!);
    if (!hasPlacement(topic) && brokerGroupState === 'active') return null;
    const moves = this.of(topic.name);
    const wanted = this.wanted(topic.name);
    const { brokerGroup } = this.#table;
    const promised = this.promised.get(topic.name);
    for (const message of messages) {
      const { messageGroup } = message;
      if (messageGroup === null || brokerGroupState === 'left') {
        if (this.takes(message) || groupOfGroupTopic(topic.name) !== null) continue;
        return new MqError(
          'HA_NOT_AVAILABLE',
          `broker group ${brokerGroup} retires, and takes no more messages; ask for the route again`,
        );
      }
      if (wanted === null) continue;
      // Also where no move is known: the sender may have heard of one sooner.
      const owner = fifoBrokerGroup(messageGroup, wanted);
      const isPromised =
        promised !== undefined && fifoBrokerGroup(messageGroup, promised) !== brokerGroup;
      if (owner === brokerGroup && !isPromised && moves?.takes(messageGroup) !== false) continue;
      return new MqError(
        'HA_NOT_AVAILABLE',
        `message group ${messageGroup} belongs to broker group ${owner}, or moves there; try again`,
      );
    }
    return null;
  }

  /** The first offset of a queue that an ordered consumer group has to wait for other broker groups with; Infinity = none. */
  openEnd(topic: TopicRow, group: string, queueId: number): number {
    const moves = this.of(topic.config.name);
    const barrier = moves?.barrier(group) ?? null;
    if (barrier === null) return Infinity;
    return moves!.own.topicEpoch === topic.epoch ? (barrier.ends[queueId] ?? 0) : 0;
  }

  /** Whether somebody waits to hear that a consumer group is past this offset. */
  isAwaited(topic: TopicRow, queueId: number, offset: number): boolean {
    if (this.brokerGroupState() !== 'active') return true;
    if (!hasPlacement(topic.config)) return false;
    return offset < (this.of(topic.config.name)?.own.list.at(-1)?.ends[queueId] ?? 0);
  }

  /** The record that moves the message groups of a topic from the homes `now` to those `wanted`. */
  move(topic: string, now: readonly string[], wanted: readonly string[]): MetadataRecord {
    const known = this.#table.row(`topic/${topic}`)?.record;
    const deletion = known?.value === null ? known.version : (known?.deletion ?? null);
    const value = encodePlacement({ first: this.of(topic)?.placement.first ?? now, wanted });
    return newRecord(this.#table, placementKey(topic), value, deletion);
  }

  /**
   * The move that has to go with a topic that is put, as that gives it queues on this broker group, or on all.
   * @param known what the cluster knows of it so far
   * @returns null = none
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
