import { errorText, PeriodicTask } from '@raftmq/base';
import {
  type Fence,
  isSameVersion,
  METADATA,
  metadataEntry,
  type MetadataRecord,
  VALUE_BYTES_MAX,
} from '@raftmq/broker-store/schema';
import { newRecord } from '../../state/tables/metadata-table.js';
import { type ApplyEffects } from '../../state/tables/tables.js';
import { alsoAt } from '../metadata/cluster-metadata.js';
import { ALL_GROUPS } from '../placement/placement-records.js';
import { type TopicMoves } from '../placement/topic-moves.js';
import { MovedLiteTopics, type MovedLiteTopicsOptions } from './moved-lite-topics.js';

interface FenceManagerOptions extends MovedLiteTopicsOptions {
  /** Wakes the long polls that wait on the topic. */
  readonly wake: (topic: string) => void;
  /** Whether a group consumes the topic in order by locking its queues. */
  readonly isOrderly: (group: string, topic: string) => boolean;
}

/** Fences kept per topic. Beyond this limit the oldest fence is dropped. */
const FENCES_MAX = 32;
const TOPICS_PER_ENTRY = 32;
/** The batching delay for acknowledgments, and the retry delay after a failure. */
const PAUSE_MS = 50;
const RECORDS_PER_SWEEP = 500;

/**
 * The leader's part in reassigning message groups: writes this broker group's fences, and publishes
 * which consumer groups have reached them.
 */
export class FenceManager {
  readonly #options: FenceManagerOptions;
  readonly #lite: MovedLiteTopics;
  /** Topics that need to be checked. */
  readonly #due = new Set<string>();
  /** The due topics in which another broker group may have lifted a barrier. */
  readonly #opened = new Set<string>();
  readonly #task: PeriodicTask;
  #sweep: Iterator<string>;

  constructor(options: FenceManagerOptions) {
    this.#options = options;
    this.#lite = new MovedLiteTopics(options);
    this.#sweep = this.#movedTopics();
    this.#task = new PeriodicTask({
      clock: options.clock,
      intervalMs: Infinity,
      run: () => this.#run(),
    });
  }

  /** Called when leadership begins. Every earlier proposal is applied by now or never will be. */
  start(): void {
    this.#options.placement.proposedOwners.clear();
    this.#task.start();
    this.#checkAll();
  }

  #checkAll(): void {
    for (const {
      path: [topic],
    } of this.#options.tables.metadata.current('placement')) {
      this.#due.add(topic);
      this.#opened.add(topic);
    }
    this.#arm(0);
  }

  stop(): void {
    this.#task.stop();
    this.#due.clear();
    this.#opened.clear();
  }

  /** Called during apply when a metadata record changed. */
  changed(kind: string, topic: string): void {
    const { leadership, placement } = this.#options;
    if (!leadership.serves) return;
    // A broker group that has left is no longer waited for, which can unblock any topic.
    if (kind === 'broker' || kind === 'broker-state') return this.#checkAll();
    if (placement.of(topic) === null) return;
    this.#opened.add(topic);
    this.#due.add(topic);
    this.#arm(0);
  }

  applied({ touched }: ApplyEffects): void {
    for (const { topic } of touched)
      if (this.#options.placement.of(topic) !== null) this.#due.add(topic);
    this.#arm(PAUSE_MS);
  }

  /** Checks the next batch of topics, for fences that were reached because retention deleted messages. */
  sweep(): void {
    for (let left = RECORDS_PER_SWEEP; left > 0; left--) {
      const next = this.#sweep.next();
      if (next.done === true) {
        this.#sweep = this.#movedTopics();
        break;
      }
      this.#due.add(next.value);
    }
    this.#arm(0);
  }

  *#movedTopics(): Iterator<string> {
    for (const { path } of this.#options.tables.metadata.current('placement')) yield path[0];
  }

  #arm(delayMs: number): void {
    if (this.#due.size > 0 && this.#options.leadership.serves) this.#task.wake(delayMs);
  }

  async #run(): Promise<void> {
    const { wake, logger } = this.#options;
    const topics: string[] = [];
    for (const topic of this.#due) {
      this.#due.delete(topic);
      if (this.#opened.delete(topic)) wake(topic);
      this.#lite.check(topic);
      if (topics.push(topic) === TOPICS_PER_ENTRY) break;
    }
    try {
      await this.#checkTopics(topics);
      this.#arm(0);
    } catch (error) {
      logger.debug({ error: errorText(error) }, 'fences could not be written');
      for (const topic of topics) this.#due.add(topic);
      this.#arm(PAUSE_MS);
    }
  }

  async #checkTopics(topics: readonly string[]): Promise<void> {
    const { placement, cluster } = this.#options;
    const before = topics.map((topic) => placement.of(topic));
    if (placement.proposedOwners.size > 0 || before.some((moves) => moves?.isFenced === false)) {
      // Wait until every send accepted before the move was known is applied, so that the fence
      // covers it.
      await cluster.settle();
      placement.proposedOwners.clear();
    }
    const records = topics.flatMap((topic, i) => {
      const moves = placement.of(topic);
      // A topic whose record changed during the wait is already due again.
      if (moves === null || moves.record !== before[i]?.record) return [];
      if (moves.isFenced)
        return [...this.#queuesHere(topic, moves), ...this.#finished(topic, moves)];
      placement.proposedOwners.set(topic, moves.placement.wanted);
      return [this.#fence(topic, moves)];
    });
    await cluster.publish(records);
    placement.proposedOwners.clear();
  }

  /** This broker group's fences. If the topic was recreated, no message precedes them. */
  #ownFences(name: string, { own }: TopicMoves): readonly Fence[] {
    if (own.topicEpoch === this.#options.tables.topics.get(name)?.epoch) return own.list;
    return own.list.map((fence) => ({ ...fence, ends: [] }));
  }

  #fence(name: string, moves: TopicMoves): MetadataRecord {
    const { topics, metadata } = this.#options.tables;
    const { version: move, deletion } = moves.record;
    const topic = topics.get(name);
    const ends = Array.from(topic?.queues ?? [], (queue) => queue?.endOffset ?? 0);
    const list = [...this.#ownFences(name, moves), { move, owners: moves.placement.wanted, ends }];
    for (let { isTruncated: isCut } = moves.own; ; isCut = true) {
      const value = METADATA.encode('fences', {
        topicEpoch: topic?.epoch ?? 0,
        isTruncated: isCut,
        list,
      });
      if (list.length <= FENCES_MAX && value.length <= VALUE_BYTES_MAX)
        return newRecord(
          metadata,
          METADATA.key('fences', name, metadata.brokerGroup),
          value,
          deletion,
        );
      list.shift();
    }
  }

  /**
   * Adds this broker group to the topic's record if it is an owner without queues. That happens
   * when the record that added the queues lost against a concurrent update of the topic.
   */
  #queuesHere(name: string, { placement }: TopicMoves): readonly MetadataRecord[] {
    const { metadata } = this.#options.tables;
    const { brokerGroup } = metadata;
    const { record, value } = metadata.find('topic', name)!;
    const isMissing = value.brokerGroups?.includes(brokerGroup) === false;
    return isMissing && placement.wanted.includes(brokerGroup) ? [alsoAt(record, brokerGroup)] : [];
  }

  /** Creates records for the FIFO consumer groups that reached a new fence or were reset. */
  #finished(name: string, moves: TopicMoves): readonly MetadataRecord[] {
    const { tables, consumeQueues, isOrderly } = this.#options;
    const { metadata } = tables;
    const queues = tables.topics.get(name)?.queues ?? [];
    const fences = this.#ownFences(name, moves);
    const records: MetadataRecord[] = [];
    const recordProgress = (
      group: string,
      committed: (queueId: number) => number,
    ): Fence | undefined => {
      const isReached = (end: number, id: number): boolean =>
        Math.max(committed(id), consumeQueues.minOffset(name, id)) >=
        Math.min(end, queues[id]?.endOffset ?? 0);
      const reached = fences.findLast(({ ends }) => ends.every(isReached));
      if (!isSameVersion(reached?.move ?? null, moves.finished(metadata.brokerGroup, group))) {
        const value = reached === undefined ? null : { move: reached.move };
        const entry = metadataEntry('finished', [name, metadata.brokerGroup, group], value);
        records.push(newRecord(metadata, ...entry, moves.record.deletion));
      }
      return reached;
    };
    if (recordProgress(ALL_GROUPS, () => 0) === fences.at(-1)) return records;
    for (const { config, deliveries } of tables.groups.values()) {
      if (deliveries.has(name) && (config.fifo || isOrderly(config.name, name)))
        recordProgress(config.name, (id) => deliveries.progress(name, id).committedOffset);
    }
    return records;
  }
}
