import { type ConsumeQueueStore } from '@raftmq/broker-store';
import { isMqError, MqError, type ShareUser } from '@raftmq/base';
import { METADATA, retainsOffsets } from '@raftmq/broker-store/schema';
import {
  type ClusterTopic,
  type GroupConfig,
  type KnownBrokerGroup,
  type BrokerGroupState,
  type TopicConfig,
  type TopicScope,
} from '../../messaging.js';
import { newRecord } from '../../state/tables/metadata-table.js';
import { type TopicRow } from '../../state/tables/tables.js';
import { type Command } from '../../state/commands/index.js';
import { laneRefusal } from '../../state/commands/lanes.js';
import { type Placement } from '../placement/placement.js';
import { initialLimits } from './retention-limits.js';
import { type ClusterDeletions } from './cluster-deletions.js';
import { type ClusterMetadata } from './cluster-metadata.js';
import { groupGone, newGroup, topicsOfGroup } from './group-behavior.js';
import { TopicLimit, type TopicLimitOptions } from './topic-limit.js';
import { NameShares, RETAINED_GROUPS_MAX } from './name-shares.js';
import { requireDeletable } from './migration-records.js';

export interface TopicsAndGroupsOptions extends TopicLimitOptions {
  readonly consumeQueues: Pick<ConsumeQueueStore, 'minOffset'>;
  readonly placement: Placement;
  readonly cluster: ClusterMetadata;
  /** See {@link TopicsAndGroups.routesUpdated}. */
  readonly routesUpdated: () => Promise<void>;
  /** Returns an error while this broker group may not change its metadata. */
  readonly metadataRefusal: () => MqError | null;
  /** Returns null until the metadata sync is set up. */
  readonly clusterDeletions: () => ClusterDeletions | null;
}

/** Topics and consumer groups. Readable on any replica; a follower's view may be stale. */
export class TopicsAndGroups {
  readonly topicLimit: TopicLimit;
  readonly shares: NameShares;
  readonly #options: TopicsAndGroupsOptions;

  constructor(options: TopicsAndGroupsOptions) {
    this.#options = options;
    this.topicLimit = new TopicLimit(options);
    this.shares = new NameShares(
      options.tables,
      () => this.topicLimit.onDemandMax,
      () => options.settings.maxAutoCreatedGroups,
    );
  }

  topic(name: string): TopicConfig | null {
    return this.#options.tables.topics.get(name)?.config ?? null;
  }

  *topics(): Iterable<TopicConfig> {
    for (const topic of this.#options.tables.topics.values()) yield topic.config;
  }

  /**
   * The number of readable queues. Those from `TopicConfig.queues` up are draining: they accept no
   * sends, and disappear when every consumer group has finished them or retention has emptied them.
   */
  readQueues(name: string): number {
    const row = this.#options.tables.topics.get(name);
    if (row === undefined) return 0;
    let count = row.readQueues;
    while (count > row.minReadQueues && this.#isFinished(row, count - 1)) count--;
    return count;
  }

  /** Topics that have, or had, draining queues. */
  *topicsWithFewerQueues(): Iterable<string> {
    for (const { config } of this.#options.tables.shrunkTopics) yield config.name;
  }

  group(name: string): GroupConfig | null {
    return this.#options.tables.groups.get(name)?.config ?? null;
  }

  *groups(): Iterable<GroupConfig> {
    for (const group of this.#options.tables.groups.values()) yield group.config;
  }

  /** The groups that have read a topic. */
  readersOf(topic: string): string[] {
    return this.#options.tables.readersOf(topic).map(({ config }) => config.name);
  }

  /** What the cluster knows of a topic, with or without queues here; null = nothing. */
  clusterTopic(name: string): ClusterTopic | null {
    return this.#options.tables.metadata.get('topic', name);
  }

  /** The broker groups that message groups of a topic are hashed over; null = all that have it. */
  owners(topic: string): readonly string[] | null {
    return this.#options.placement.wanted(topic);
  }

  brokerGroupState(brokerGroup: string): BrokerGroupState {
    return this.#options.placement.brokerGroupState(brokerGroup);
  }

  isDrained(brokerGroup: string): boolean {
    return this.#options.placement.isDrained(brokerGroup);
  }

  /** See `Placement.memberGroups`. */
  memberGroups(): readonly string[] {
    return this.#options.placement.memberGroups;
  }

  /** See `Placement.routePermission`. */
  routePermission(topic: TopicConfig, brokerGroup: string): number {
    return this.#options.placement.routePermission(topic, brokerGroup);
  }

  /** Broker groups of the cluster, also those that are down; none before this one has met any. */
  brokerGroups(): readonly KnownBrokerGroup[] {
    const rows = this.#options.tables.metadata.current('broker');
    return Array.from(rows, ({ path: [name], value }) => ({ name, replicas: value }));
  }

  /** Like {@link brokerGroups}, without this one and those that have left. */
  otherMembers(): readonly KnownBrokerGroup[] {
    const { brokerGroup } = this.#options.tables.metadata;
    return this.brokerGroups().filter(
      ({ name }) => name !== brokerGroup && this.brokerGroupState(name) !== 'left',
    );
  }

  /**
   * Removes a permanently lost broker group.
   * @throws MqError BAD_REQUEST if it is unknown
   */
  async forgetBrokerGroup(name: string): Promise<void> {
    this.#requireWritable();
    const known = this.brokerGroups().map((group) => group.name);
    const { metadata } = this.#options.tables;
    if (!known.includes(name) || name === metadata.brokerGroup) {
      throw new MqError(
        'BAD_REQUEST',
        name === metadata.brokerGroup
          ? `broker group ${name} cannot be forgotten: it is running, and received this request`
          : `broker group ${name} cannot be forgotten: the known broker groups are ${known.join(', ')}`,
      );
    }
    await this.#options.cluster.merge([newRecord(metadata, METADATA.key('broker', name), null)], 0);
  }

  /**
   * Admits the creation of a topic on demand, and counts it for the user.
   * @returns the function to call once, when the creation has succeeded or failed
   * @throws MqError TOPIC_NOT_FOUND at `maxTopics`; TOO_MANY_REQUESTS at the user's share
   */
  admitAutoCreation(topic: string, user: ShareUser): () => void {
    this.topicLimit.check(topic, true);
    return this.shares.reserveTopic(topic, user);
  }

  async putTopic(topic: TopicConfig, scope: TopicScope = {}): Promise<void> {
    const { proposer, tables, placement } = this.#options;
    this.#requireWritable();
    const { here = false, onDemand = false } = scope;
    const record = tables.metadata.row(METADATA.key('topic', topic.name))?.record;
    const deletions = this.#options.clusterDeletions();
    if (!onDemand && record?.value === null && deletions?.isNeeded === true)
      await deletions.requireComplete(topic.name, record);
    if (!onDemand) this.#checkTypeChange(topic);
    const known = onDemand ? this.clusterTopic(topic.name) : null;
    const shrinks = !onDemand && topic.queues < (this.topic(topic.name)?.queues ?? 0);
    const put: Command = {
      kind: 'put-topic',
      topic: known?.topic ?? topic,
      ifMissing: onDemand,
      ...(shrinks ? { mayShrink: true } : {}),
      ...((here || known !== null) && tables.metadata.isOpen ? { scope: 'here' } : {}),
    };
    const move = placement.moveForPut(
      put.topic,
      this.clusterTopic(topic.name),
      put.scope === 'here',
    );
    const records = [move, initialLimits(tables.metadata, topic.name)].filter(
      (one) => one !== null,
    );
    const merges: Command[] =
      records.length === 0 ? [] : [{ kind: 'merge-metadata', records, forgotten: 0 }];
    const release = this.shares.reserveTopic(topic.name, scope.user ?? null);
    try {
      const [result] = await this.topicLimit.admit(topic.name, onDemand, () =>
        proposer.propose([put, ...merges].map((command) => ({ command }))),
      );
      if (isMqError(result)) throw result;
    } finally {
      release();
    }
    // The send that creates a topic must not wait: later sends would overtake it.
    if (!onDemand) await this.routesUpdated();
  }

  /** Resolves when the NameServers' routes show the current topics. Never rejects. */
  routesUpdated(): Promise<void> {
    return this.#options.routesUpdated();
  }

  async deleteTopic(name: string): Promise<void> {
    this.#requireWritable();
    if (this.topic(name) === null && this.clusterTopic(name) === null)
      throw new MqError('TOPIC_NOT_FOUND', `topic ${name} does not exist`);
    requireDeletable(this.#options.tables.metadata, name);
    await this.#delete('topic', name);
    await this.routesUpdated();
  }

  async putGroup(group: GroupConfig, user: ShareUser = null, ifMissing = false): Promise<void> {
    this.#requireWritable();
    const release = this.shares.reserveGroup(group.name, user);
    try {
      await this.#options.proposer.command({ kind: 'put-group', group, ifMissing });
    } finally {
      release();
    }
  }

  /**
   * Also deletes the group's offsets, its retry topic with its pending retries, and its dead letters.
   * For a group that was deleted by {@link deleteGroupConfig}, deletes what is left.
   */
  async deleteGroup(name: string): Promise<void> {
    this.#requireWritable();
    if (this.group(name) === null && !this.hasRetainedOffsets(name)) throw groupGone(name);
    await this.#delete('group', name);
  }

  /**
   * Deletes a consumer group, but retains its offsets for the next group with that name. Its retry
   * and dead-letter topics stay.
   * @throws MqError PRECONDITION_FAILED if the offsets of too many groups are retained;
   *   TOO_MANY_REQUESTS at the user's share of them
   */
  async deleteGroupConfig(name: string, user: ShareUser = null): Promise<void> {
    this.#requireWritable();
    if (this.#options.tables.retainedOffsets.size >= RETAINED_GROUPS_MAX)
      throw new MqError(
        'PRECONDITION_FAILED',
        `consumer group ${name} was not deleted: the offsets of ${RETAINED_GROUPS_MAX} deleted groups are retained already; delete it with its offsets (cleanOffset, or -r true)`,
      );
    const release = this.shares.reserveRetainedOffsets(name, user);
    await this.#delete('group', name, true).finally(release);
  }

  /** Whether this or another broker group may have offsets of a deleted consumer group. */
  hasRetainedOffsets(name: string): boolean {
    const { retainedOffsets, metadata } = this.#options.tables;
    const deletion = metadata.lastDeletion(METADATA.key('group', name));
    return retainedOffsets.has(name) || retainsOffsets(deletion);
  }

  /**
   * Creates a consumer group with default settings on first use.
   * @throws MqError CONSUMER_GROUP_NOT_FOUND if `autoCreateGroup` is off or there are too many
   *   groups
   */
  async createGroup(name: string, user: ShareUser = null): Promise<void> {
    const { settings, tables } = this.#options;
    this.#requireWritable();
    if (!settings.autoCreateGroup) {
      throw new MqError(
        'CONSUMER_GROUP_NOT_FOUND',
        `consumer group ${name} does not exist, and groups are not created on first use here; create it with raftmq group create`,
      );
    }
    if (tables.groups.size >= settings.maxAutoCreatedGroups) {
      throw new MqError(
        'CONSUMER_GROUP_NOT_FOUND',
        `consumer group ${name} does not exist, and with ${tables.groups.size} groups no more are created on first use (setting maxAutoCreatedGroups); delete some, or create it with raftmq group create`,
      );
    }
    await this.putGroup(newGroup(name, settings), user, true);
  }

  /**
   * Whether the queue is empty or all its readers have consumed it. Messages of a topic that no
   * consumer group has read yet are kept for the first reader.
   */
  #isFinished({ config: { name }, queues }: TopicRow, queueId: number): boolean {
    const { tables, consumeQueues } = this.#options;
    const end = queues[queueId]?.endOffset ?? 0;
    if (consumeQueues.minOffset(name, queueId) >= end) return true;
    const readers = tables.readersOf(name);
    const isDone = readers.every(
      ({ deliveries }) => deliveries.progress(name, queueId).committedOffset >= end,
    );
    return isDone && readers.length > 0;
  }

  /**
   * A topic of type LITE has its own index and consumer offsets, so consumers would not receive the
   * messages from before a change to or from that type.
   * @throws MqError PRECONDITION_FAILED unless the topic is known to be empty
   */
  #checkTypeChange({ name, type }: TopicConfig): void {
    const { tables, consumeQueues } = this.#options;
    const before = (this.topic(name) ?? this.clusterTopic(name)?.topic)?.type ?? type;
    if ((before === 'LITE') === (type === 'LITE')) return;
    const { topics, timers, halves } = tables;
    const mayHaveMessages =
      this.brokerGroups().length > 1 ||
      (before !== 'LITE' && timers.pending + halves.pendingCount + halves.parkedCount > 0) ||
      topics
        .get(name)
        ?.queues.some((queue, id) => (queue?.endOffset ?? 0) > consumeQueues.minOffset(name, id));
    if (mayHaveMessages !== true) return;
    throw new MqError(
      'PRECONDITION_FAILED',
      `topic ${name} cannot change from ${before} to ${type}, because consumers would miss the messages that it may have; consume them, delete the topic, and create it again`,
    );
  }

  /** Resolves when the records that the topic or group owns are removed too. */
  async #delete(kind: 'topic' | 'group', name: string, retainOffsets = false): Promise<void> {
    const { tables, proposer } = this.#options;
    const refusal =
      kind === 'group' ? laneRefusal(tables, name, `delete consumer group ${name}`) : null;
    if (refusal !== null) throw refusal;
    const deletions = this.#options.clusterDeletions();
    if (deletions?.isNeeded === true) return deletions.delete(kind, name, retainOffsets);
    const topics = kind === 'topic' ? [name] : retainOffsets ? [] : topicsOfGroup(name);
    const commands = topics.map((topic): Command => ({ kind: 'delete-topic', name: topic }));
    if (kind === 'group') commands.unshift({ kind: 'delete-group', name, retainOffsets });
    const [result] = await proposer.propose(commands.map((command) => ({ command })));
    if (kind === 'group' && isMqError(result)) throw result;
    await this.#options.cluster.follow();
  }

  #requireWritable(): void {
    this.#options.leadership.requireLeader();
    const refusal = this.#options.metadataRefusal();
    if (refusal !== null) throw refusal;
  }
}
