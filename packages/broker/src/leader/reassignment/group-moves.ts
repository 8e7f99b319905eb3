import { runYielding, MqError, pauseOn, type Clock, type Logger, type Steps } from '@raftmq/base';
import { type QueueIndex } from '@raftmq/broker-store';
import {
  fifoBrokerGroup,
  groupOfGroupTopic,
  type MoveProgress,
  type RemainderKind,
  type Standing,
  type TopicReader,
} from '@raftmq/protocol';
import { type Metadata } from '../../messaging.js';
import { type MetadataRecord } from '../../state/tables/metadata-table.js';
import { type Tables } from '../../state/tables/tables.js';
import { type Leadership } from '../common/leadership.js';
import { alsoAt, type ClusterMetadata } from '../metadata/cluster-metadata.js';
import { encodeStanding, newRecord, standingKey } from '../placement/placement-records.js';
import { hasHomes, type Homes } from '../placement/placement.js';
import { readersOf, remainsOf } from './remains.js';
import { isGone } from '../placement/topic-moves.js';

interface GroupMovesOptions {
  readonly tables: Tables;
  readonly homes: Homes;
  readonly names: Pick<Metadata, 'clusterTopic' | 'homes'>;
  readonly cluster: Pick<ClusterMetadata, 'publish' | 'settle'>;
  readonly queueIndex: Pick<QueueIndex, 'minOffset'>;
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
    if (this.#options.homes.standing() === 'left' && heirs.length > 0) {
      const progress = await this.#change((topic) => this.#handOver(topic, heirs));
      if (progress.topicsMoving > 0) return { standing: 'left', ...progress, remains: [] };
    }
    await this.#become('active');
    // Nobody would wait for its fences.
    if (isGone(metadata, brokerGroup))
      return { standing: 'active', topicsMoving: 1, awaited: [brokerGroup], remains: [] };
    const progress = await this.#change((topic) =>
      this.#move(topic, (now) => [brokerGroup, ...now.filter((name) => !isGone(metadata, name))]),
    );
    return { standing: 'active', ...progress, remains: [] };
  }

  /**
   * Gives its message groups away, takes no more sends, and leaves when nothing remains.
   * @param readers of all other broker groups
   * @param abandon what may be lost
   * @throws MqError PRECONDITION_FAILED when no other broker group would take messages
   */
  async retire(
    readers: readonly TopicReader[],
    abandon: readonly RemainderKind[],
  ): Promise<MoveProgress> {
    const { homes, tables, cluster } = this.#options;
    const { brokerGroup } = tables.metadata;
    this.#need();
    const heirs = this.#heirs();
    if (heirs.length === 0) {
      // The last two may have begun at the same moment.
      if (homes.standing() === 'retiring') await this.#become('active');
      throw new MqError(
        'PRECONDITION_FAILED',
        `broker group ${brokerGroup} cannot retire: no other one would take its messages; start one first`,
      );
    }
    const progress = await this.#change((topic) => this.#handOver(topic, heirs));
    if (progress.topicsMoving > 0) return { standing: homes.standing(), ...progress, remains: [] };
    if (homes.standing() === 'active') {
      homes.oldRoutes.begin();
      await this.#become('retiring');
    }
    if (abandon.includes('old-routes')) homes.oldRoutes.end();
    const since = tables.metadata.row(standingKey(brokerGroup));
    // Asked first: when it is 0, what they let in is applied before the remains are counted.
    const seconds = Math.ceil(homes.oldRoutes.leftMs / 1_000);
    await cluster.settle();
    // A topic may have been made just before it stopped being active.
    const late = await this.#runYielding(this.#survey((topic) => this.#handOver(topic, heirs)));
    if (late.waiting.length > 0)
      return {
        standing: homes.standing(),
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
    if (since === tables.metadata.row(standingKey(brokerGroup)) && homes.standing() !== 'active')
      await this.#become(remains.length === 0 ? 'left' : 'retiring');
    return { standing: homes.standing(), ...progress, remains };
  }

  #heirs(): readonly string[] {
    const { homes, tables } = this.#options;
    return homes.brokerGroups.filter(
      (name) => name !== tables.metadata.brokerGroup && homes.isActive(name),
    );
  }

  #handOver(name: string, heirs: readonly string[]): readonly MetadataRecord[] {
    const { names, tables } = this.#options;
    const { brokerGroup } = tables.metadata;
    const known = names.clusterTopic(name);
    const now = names.homes(name) ?? [];
    if (known === null || !now.includes(brokerGroup) || groupOfGroupTopic(name) !== null) return [];
    const rest = now.filter((other) => heirs.includes(other));
    const wanted = rest.length > 0 ? rest : [fifoBrokerGroup(name, heirs)];
    return hasHomes(known.topic) ? this.#move(name, () => wanted) : this.#queuesAt(name, wanted);
  }

  #move(name: string, to: (now: readonly string[]) => readonly string[]): MetadataRecord[] {
    const { names, homes } = this.#options;
    const now = names.homes(name);
    if (now === null || !hasHomes(names.clusterTopic(name)!.topic)) return [];
    const wanted = [...new Set(to(now))].sort();
    if (wanted.join() === now.join()) return [];
    return [homes.move(name, now, wanted), ...this.#queuesAt(name, wanted)];
  }

  #queuesAt(name: string, brokerGroups: readonly string[]): readonly MetadataRecord[] {
    const { names, tables } = this.#options;
    const have = names.clusterTopic(name)!.brokerGroups ?? brokerGroups;
    const lacks = brokerGroups.find((one) => !have.includes(one));
    return lacks === undefined ? [] : [alsoAt(tables.metadata.row(`topic/${name}`)!.record, lacks)];
  }

  async #change(change: Change): Promise<TopicsProgress> {
    const { waiting, underWay, awaited } = await this.#runYielding(this.#survey(change));
    const next = waiting.slice(0, Math.max(0, TOPICS_MOVING_MAX - underWay));
    await this.#options.cluster.publish(next.flatMap(change));
    return { topicsMoving: waiting.length + underWay, awaited };
  }

  *#survey(change: Change): Steps<{ waiting: string[]; underWay: number; awaited: string[] }> {
    const { tables, homes } = this.#options;
    const waiting: string[] = [];
    const awaited = new Set<string>();
    let underWay = 0;
    let looked = 0;
    for (const { key } of tables.metadata.records('topic')) {
      const topic = key.slice('topic/'.length);
      const missing = homes.of(topic)?.awaited ?? [];
      if (change(topic).length > 0) waiting.push(topic);
      else if (missing.length > 0) underWay++;
      for (const name of missing) awaited.add(name);
      if (++looked % TOPICS_PER_STEP === 0) yield;
    }
    return { waiting, underWay, awaited: [...awaited].sort() };
  }

  async #become(standing: Standing): Promise<void> {
    const { homes, tables, cluster, logger } = this.#options;
    const { metadata } = tables;
    const { brokerGroup } = metadata;
    if (homes.standing() === standing) return;
    await cluster.publish([
      newRecord(metadata, standingKey(brokerGroup), encodeStanding(standing)),
    ]);
    logger.info({ standing }, 'this broker group has another standing in its cluster');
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
