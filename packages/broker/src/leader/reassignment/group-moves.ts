import { runYielding, MqError, pauseOn, type Clock, type Logger, type Steps } from '@raftmq/base';
import { type ConsumeQueueStore } from '@raftmq/broker-store';
import {
  fifoBrokerGroup,
  groupOfGroupTopic,
  type MoveProgress,
  type RemainderKind,
  type BrokerGroupState,
  type TopicReader,
} from '@raftmq/protocol';
import { type Metadata } from '../../messaging.js';
import { type MetadataRecord } from '../../state/tables/metadata-table.js';
import { type Tables } from '../../state/tables/tables.js';
import { type Leadership } from '../common/leadership.js';
import { alsoAt, type ClusterMetadata } from '../metadata/cluster-metadata.js';
import {
  encodeBrokerGroupState,
  newRecord,
  brokerGroupStateKey,
} from '../placement/placement-records.js';
import { hasPlacement, type Placement } from '../placement/placement.js';
import { readersOf, remainsOf } from './remains.js';
import { isGone } from '../placement/topic-moves.js';

interface GroupMovesOptions {
  readonly tables: Tables;
  readonly placement: Placement;
  readonly names: Pick<Metadata, 'clusterTopic' | 'owners'>;
  readonly cluster: Pick<ClusterMetadata, 'publish' | 'settle'>;
  readonly consumeQueues: Pick<ConsumeQueueStore, 'minOffset'>;
  readonly leadership: Leadership;
  readonly clock: Clock;
  readonly logger: Logger;
}

type TopicsProgress = Pick<MoveProgress, 'topicsMoving' | 'awaited'>;
/** The records that change a topic; none = it is as it should be. */
type Change = (topic: string) => readonly MetadataRecord[];

/** Sends of message groups that move wait for the fences: few topics move at a time. */
const TOPICS_MOVING_MAX = 64;
const TOPICS_PER_STEP = 16;
const REMAINS_MAX = 100;

/**
 * This broker group joins the cluster or retires from it. Each call does what can be done now, by what the records say, and is
 * repeated until nothing is left: any leader goes on where another one stopped, and either undoes the other.
 */
export class GroupMoves {
  readonly #options: GroupMovesOptions;

  constructor(options: GroupMovesOptions) {
    this.#options = options;
  }

  /** For a broker group that retires. */
  readers(): Promise<readonly TopicReader[]> {
    return this.#runYielding(readersOf(this.#options.tables));
  }

  /** Takes its share of the message groups, and takes them from broker groups that were forgotten. Done when no topic moves. */
  async join(): Promise<MoveProgress> {
    const { metadata } = this.#options.tables;
    const { brokerGroup } = metadata;
    this.#need();
    const heirs = this.#heirs();
    // Who has not heard of its return takes message groups from it without asking. So it comes back as the home of none.
    if (this.#options.placement.brokerGroupState() === 'left' && heirs.length > 0) {
      const progress = await this.#change((topic) => this.#handOver(topic, heirs));
      if (progress.topicsMoving > 0) return { brokerGroupState: 'left', ...progress, remains: [] };
    }
    await this.#become('active');
    // Nobody would wait for its fences.
    if (isGone(metadata, brokerGroup))
      return { brokerGroupState: 'active', topicsMoving: 1, awaited: [brokerGroup], remains: [] };
    const progress = await this.#change((topic) =>
      this.#move(topic, (now) => [brokerGroup, ...now.filter((name) => !isGone(metadata, name))]),
    );
    return { brokerGroupState: 'active', ...progress, remains: [] };
  }

  /**
   * Gives its message groups away, takes no more sends, and leaves when nothing remains.
   * @param readers of all other broker groups
   * @param abandon what may be lost
   * @throws MqError PRECONDITION_FAILED when no other broker group would take messages
   */
  async decommission(
    readers: readonly TopicReader[],
    abandon: readonly RemainderKind[],
  ): Promise<MoveProgress> {
    const { placement, tables, cluster } = this.#options;
    const { brokerGroup } = tables.metadata;
    this.#need();
    const heirs = this.#heirs();
    if (heirs.length === 0) {
      // The last two may have begun at the same moment.
      if (placement.brokerGroupState() === 'retiring') await this.#become('active');
      throw new MqError(
        'PRECONDITION_FAILED',
        `broker group ${brokerGroup} cannot retire: no other one would take its messages; start one first`,
      );
    }
    const progress = await this.#change((topic) => this.#handOver(topic, heirs));
    if (progress.topicsMoving > 0)
      return { brokerGroupState: placement.brokerGroupState(), ...progress, remains: [] };
    if (placement.brokerGroupState() === 'active') {
      placement.oldRoutes.begin();
      await this.#become('retiring');
    }
    if (abandon.includes('old-routes')) placement.oldRoutes.end();
    const since = tables.metadata.row(brokerGroupStateKey(brokerGroup));
    // Asked first: when it is 0, what they let in is applied before the remains are counted.
    const seconds = Math.ceil(placement.oldRoutes.leftMs / 1_000);
    await cluster.settle();
    // A topic may have been made just before it stopped being active.
    const late = await this.#runYielding(this.#survey((topic) => this.#handOver(topic, heirs)));
    if (late.waiting.length > 0)
      return {
        brokerGroupState: placement.brokerGroupState(),
        topicsMoving: late.waiting.length,
        awaited: [],
        remains: [],
      };
    const all = await this.#runYielding(remainsOf(this.#options, readers));
    const remains = all
      .filter(({ kind }) => !abandon.includes(kind))
      .sort((a, b) => b.count - a.count);
    if (seconds > 0) remains.unshift({ kind: 'old-routes', topic: '', group: '', count: seconds });
    remains.splice(REMAINS_MAX);
    // Unless somebody called it back meanwhile.
    if (
      since === tables.metadata.row(brokerGroupStateKey(brokerGroup)) &&
      placement.brokerGroupState() !== 'active'
    )
      await this.#become(remains.length === 0 ? 'left' : 'retiring');
    return { brokerGroupState: placement.brokerGroupState(), ...progress, remains };
  }

  #heirs(): readonly string[] {
    const { placement, tables } = this.#options;
    return placement.brokerGroups.filter(
      (name) => name !== tables.metadata.brokerGroup && placement.isActive(name),
    );
  }

  #handOver(name: string, heirs: readonly string[]): readonly MetadataRecord[] {
    const { names, tables } = this.#options;
    const { brokerGroup } = tables.metadata;
    const known = names.clusterTopic(name);
    const now = names.owners(name) ?? [];
    if (known === null || !now.includes(brokerGroup) || groupOfGroupTopic(name) !== null) return [];
    const rest = now.filter((other) => heirs.includes(other));
    const wanted = rest.length > 0 ? rest : [fifoBrokerGroup(name, heirs)];
    return hasPlacement(known.topic)
      ? this.#move(name, () => wanted)
      : this.#queuesAt(name, wanted);
  }

  #move(name: string, to: (now: readonly string[]) => readonly string[]): MetadataRecord[] {
    const { names, placement } = this.#options;
    const now = names.owners(name);
    if (now === null || !hasPlacement(names.clusterTopic(name)!.topic)) return [];
    const wanted = [...new Set(to(now))].sort();
    if (wanted.join() === now.join()) return [];
    return [placement.move(name, now, wanted), ...this.#queuesAt(name, wanted)];
  }

  #queuesAt(name: string, brokerGroups: readonly string[]): readonly MetadataRecord[] {
    const { names, tables } = this.#options;
    const have = names.clusterTopic(name)!.brokerGroups ?? brokerGroups;
    const lacks = brokerGroups.find((one) => !have.includes(one));
    return lacks === undefined ? [] : [alsoAt(tables.metadata.row(`topic/${name}`)!.record, lacks)];
  }

  async #change(change: Change): Promise<TopicsProgress> {
    const { waiting, inFlight, awaited } = await this.#runYielding(this.#survey(change));
    const next = waiting.slice(0, Math.max(0, TOPICS_MOVING_MAX - inFlight));
    await this.#options.cluster.publish(next.flatMap(change));
    return { topicsMoving: waiting.length + inFlight, awaited };
  }

  *#survey(change: Change): Steps<{ waiting: string[]; inFlight: number; awaited: string[] }> {
    const { tables, placement } = this.#options;
    const waiting: string[] = [];
    const awaited = new Set<string>();
    let inFlight = 0;
    let looked = 0;
    for (const { key } of tables.metadata.records('topic')) {
      const topic = key.slice('topic/'.length);
      const missing = placement.of(topic)?.awaited ?? [];
      if (change(topic).length > 0) waiting.push(topic);
      else if (missing.length > 0) inFlight++;
      for (const name of missing) awaited.add(name);
      if (++looked % TOPICS_PER_STEP === 0) yield;
    }
    return { waiting, inFlight, awaited: [...awaited].sort() };
  }

  async #become(brokerGroupState: BrokerGroupState): Promise<void> {
    const { placement, tables, cluster, logger } = this.#options;
    const { metadata } = tables;
    const { brokerGroup } = metadata;
    if (placement.brokerGroupState() === brokerGroupState) return;
    await cluster.publish([
      newRecord(
        metadata,
        brokerGroupStateKey(brokerGroup),
        encodeBrokerGroupState(brokerGroupState),
      ),
    ]);
    logger.info({ brokerGroupState }, 'this broker group has another standing in its cluster');
  }

  #need(): void {
    this.#options.leadership.need();
    if (this.#options.tables.metadata.joined) return;
    throw new MqError(
      'HA_NOT_AVAILABLE',
      'this broker group has yet to take over topics and consumer groups; /readyz says what it waits for',
    );
  }

  #runYielding<T>(steps: Steps<T>): Promise<T> {
    return runYielding(steps, pauseOn(this.#options.clock));
  }
}
