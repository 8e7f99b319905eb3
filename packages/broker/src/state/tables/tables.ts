/*
 * The tables of the replicated state: topics, queues, consumer groups with their offsets, timers,
 * half messages and cluster metadata. Most rows are in memory; cold rows are on disk.
 *
 * Invariants: rows change only during apply, and every change is reported through `Tables.changed`,
 * so that the next checkpoint saves it. Equal states encode to equal bytes, which the state digest
 * relies on.
 *
 * Callers: the state machine and its commands write the tables; ../../leader reads them.
 */

import {
  atOnce,
  eachInSteps,
  gauge,
  Listeners,
  withLabels,
  type ProbedMetric,
  type Steps,
  type GroupMs,
} from '@raftmq/base';
import { type RowChanges } from '@raftmq/broker-store';
import {
  type DroppedRows,
  openRow,
  queueIdOf,
  type RowKind,
  ROWS,
} from '@raftmq/broker-store/schema';
import { readDeliveryRow } from '../deliveries/rows.js';
import { LiteTable } from '../lite/lite-table.js';
import { ArchiveTable } from './archive-table.js';
import { type DeliveryRow, type SavedRow } from '../deliveries/group-deliveries.js';
import { ColdRows, type ColdStore } from './cold-rows.js';
import { copyProgressName, CopyProgressRow } from './copy-progress-row.js';
import { ClockRow } from './clock-row.js';
import { DivergencesRow } from './divergences-row.js';
import { TermsRow } from './terms-row.js';
import { HalfTable, type HalfRow } from './half-table.js';
import { LaneTable } from './lane-table.js';
import { LockTable } from './lock-table.js';
import { MetadataTable, type RowTracker } from './metadata-table.js';
import { RetainedOffsetsRow } from './retained-offsets.js';
import { GroupRow, QueueRow, SharedRow, TopicRow, type Row } from './table-rows.js';
import { TimersRow, type TimerEffects } from './timers-row.js';
import { UnreadTable } from './unread-table.js';
import { UnsavedRows } from './unsaved-rows.js';

export { type DeliveryRow } from '../deliveries/group-deliveries.js';
export { GroupRow, TopicRow } from './table-rows.js';

/** A row whose changes wake the long polls of `group` on `topic`. */
export interface Touchable {
  readonly topic: string;
  readonly group: string;
  /** Wakes only this consumer of lite topics; if absent, wakes the whole group. */
  readonly clientId?: string;
  /** Whether the row is already in the list of touched rows. */
  touched: boolean;
}

/**
 * The effects of a batch of applied entries, for the leader's services. They may keep the lists.
 */
export interface ApplyEffects {
  /** Queues that got messages. */
  readonly arrivals: readonly QueueRow[];
  /** Queues whose leases changed or that were unblocked, and clients of changed lite topics. */
  readonly touched: readonly Touchable[];
  readonly topicsDeleted: readonly string[];
  readonly groupsDeleted: readonly string[];
  /** Consumer groups that were created or updated. */
  readonly groupsChanged: readonly string[];
  /** null if no timer changed. */
  readonly timers: TimerEffects | null;
  /** Half messages that were added, changed or removed. */
  readonly halves: readonly HalfRow[];
}

/** Everything that changed since the last capture. */
export interface ChangedRows {
  /** The rows as of the capture, even if they change before the last step. */
  readonly rows: Steps<RowChanges>;
  readonly cold: Steps<RowChanges>;
}

/** A larger deletion leaves the keys of its rows to the next checkpoint. */
const DROPPED_AT_ONCE_MAX = 1_024;

/** Changed rows by key, null = gone. */
export type RowWatch = Map<string, SavedRow | null>;

/** The replicated tables of a broker group. Code that changes a row must call {@link changed}. */
export class Tables {
  /** Called during apply. */
  readonly onTopicPut = new Listeners<[name: string]>();
  readonly topics = new Map<string, TopicRow>();
  /** Topics with queues that are being removed; see {@link queuesChanged}. */
  readonly shrunkTopics = new Set<TopicRow>();
  readonly groups = new Map<string, GroupRow>();
  /** The offsets of deleted consumer groups, by group. A name is never also in `groups`. */
  readonly retainedOffsets = new Map<string, RetainedOffsetsRow>();
  readonly shared = new SharedRow();
  readonly timers = new TimersRow();
  readonly clock = new ClockRow();
  readonly divergences = new DivergencesRow();
  readonly terms = new TermsRow();
  /** The cluster-wide metadata, including the topics of other broker groups. */
  readonly metadata: MetadataTable;
  /** Rows on disk only. */
  readonly cold: ColdRows;
  /** Lite topics and their subscribers. */
  readonly lite: LiteTable;
  /** Transactional messages that wait for a decision. */
  readonly halves: HalfTable;
  readonly deletedUnread: UnreadTable;
  readonly lanes: LaneTable;
  readonly locks: LockTable;
  readonly archive: ArchiveTable;
  /** Store timestamp of the last entry applied since the start; 0 before the first one. */
  appliedAtMs: GroupMs = 0;
  readonly unsaved = new UnsavedRows();
  #arrived: QueueRow[] = [];
  #touched: Touchable[] = [];
  #topicsDeleted: string[] = [];
  #groupsDeleted: string[] = [];
  #groupsChanged: string[] = [];
  /**
   * Rows with messages in flight or awaiting a retry. May include rows that are idle or deleted.
   */
  readonly #busy = new Set<DeliveryRow>();
  readonly #watches = new Set<RowWatch>();

  constructor(coldStore: ColdStore) {
    this.cold = new ColdRows(coldStore, () => this.changed(this.cold));
    const tracker: RowTracker = {
      changed: (row) => {
        this.unsaved.cancelDeletion(row.key);
        this.changed(row);
      },
      dropped: (row) => this.#drop(row),
    };
    this.metadata = new MetadataTable(tracker);
    this.deletedUnread = new UnreadTable(tracker);
    this.lanes = new LaneTable(tracker);
    this.locks = new LockTable(tracker);
    this.archive = new ArchiveTable(tracker);
    this.lite = new LiteTable({ ...tracker, touched: (row) => this.touched(row) });
    this.halves = new HalfTable({
      cold: this.cold,
      changed: (row) => this.changed(row),
      dropped: (row) => this.#drop(row),
    });
  }

  changed(row: Row): void {
    for (const watch of this.#watches) watch.set(row.key, row);
    this.unsaved.changed(row);
  }

  /** Like {@link changed}, for a delivery row. Look a lite topic's row up again afterwards. */
  deliveryChanged(row: DeliveryRow): void {
    row.noteOffset(this.appliedAtMs);
    // Idle rows are normally removed lazily by `deliveries`, but lite topics are too numerous.
    if (row.isLite && row.state.quiet) this.#busy.delete(row);
    else this.#busy.add(row);
    const group = row.isLite ? this.groups.get(row.group) : undefined;
    if (group === undefined) return this.changed(row);
    for (const watch of this.#watches) watch.set(row.key, row);
    if (group.deliveries.liteChanged(row)) this.unsaved.liteChanged(group);
  }

  /** Collects what changes from here on, until {@link unwatch}. */
  watch(): RowWatch {
    const watch: RowWatch = new Map();
    this.#watches.add(watch);
    return watch;
  }

  unwatch(watch: RowWatch): void {
    this.#watches.delete(watch);
  }

  /** The approximate number of rows, including cold rows, that {@link takeChanged} would return. */
  get unsavedCount(): number {
    return this.unsaved.count + this.cold.unsavedCount;
  }

  /** Records that a queue received messages. */
  arrived(queue: QueueRow): void {
    this.changed(queue);
    if (queue.arrived) return;
    queue.arrived = true;
    this.#arrived.push(queue);
  }

  /** Records that the queue may have new deliverable messages for the group. */
  queueTouched(row: DeliveryRow): void {
    if (!row.isLite || this.groups.get(row.group)?.config.liteWildcard === true)
      return this.touched(row);
    for (const client of this.lite.subscribers(row)) this.touched(client);
  }

  /** Records that the row's long polls must be woken. */
  touched(row: Touchable): void {
    if (row.touched) return;
    row.touched = true;
    this.#touched.push(row);
  }

  /** Records that a consumer group's configuration changed. */
  groupChanged(name: string): void {
    this.#groupsChanged.push(name);
  }

  /** Takes the effects collected since the last call; null if there are none. */
  takeEffects(): ApplyEffects | null {
    const arrivals = this.#arrived;
    const touched = this.#touched;
    const topicsDeleted = this.#topicsDeleted;
    const groupsDeleted = this.#groupsDeleted;
    const groupsChanged = this.#groupsChanged;
    if (arrivals.length > 0) this.#arrived = [];
    if (touched.length > 0) this.#touched = [];
    if (topicsDeleted.length > 0) this.#topicsDeleted = [];
    if (groupsDeleted.length > 0) this.#groupsDeleted = [];
    if (groupsChanged.length > 0) this.#groupsChanged = [];
    for (const queue of arrivals) queue.arrived = false;
    for (const row of touched) row.touched = false;
    const timers = this.timers.effects;
    const halves = this.halves.touched;
    if (timers !== null) this.timers.effects = null;
    if (halves.length > 0) this.halves.touched = [];
    for (const row of halves) row.touched = false;
    const forWaiting = arrivals.length + touched.length + groupsChanged.length;
    const deleted = topicsDeleted.length + groupsDeleted.length;
    if (forWaiting + deleted + halves.length === 0 && timers === null) return null;
    return { arrivals, touched, topicsDeleted, groupsDeleted, groupsChanged, timers, halves };
  }

  putTopic(row: TopicRow): void {
    this.topics.set(row.config.name, row);
    this.onTopicPut.emit(row.config.name);
    this.unsaved.cancelDeletion(row.key);
    this.changed(row);
  }

  /** Deletes the topic with its queues, consumer offsets, lite topics and half messages. */
  deleteTopic(row: TopicRow): void {
    this.topics.delete(row.config.name);
    this.shrunkTopics.delete(row);
    this.#topicsDeleted.push(row.config.name);
    this.#drop(row);
    for (const queue of row.queues) if (queue !== undefined) this.#drop(queue);
    for (const progress of row.copies.values()) this.#drop(progress);
    const { name } = row.config;
    this.#dropAll(this.readersOf(name).map(({ deliveries }) => deliveries.dropTopic(name)));
    for (const retained of this.retainedOffsets.values()) {
      if (!retained.topics.delete(row.config.name)) continue;
      if (retained.topics.size > 0) this.changed(retained);
      else this.takeRetainedOffsets(retained.group);
    }
    this.deletedUnread.dropTopic(row.config.name);
    this.lanes.dropTopic(name);
    this.#dropAll([this.lite.dropParent(name)]);
    this.halves.removeTopic(row.config.name);
  }

  putGroup(row: GroupRow): void {
    this.groups.set(row.config.name, row);
    this.unsaved.cancelDeletion(row.key);
    this.changed(row);
  }

  /** Deletes the consumer group with its offsets and subscriptions. */
  deleteGroup(row: GroupRow): void {
    this.groups.delete(row.config.name);
    this.#groupsDeleted.push(row.config.name);
    this.#drop(row);
    this.#dropAll([...row.deliveries.topics()].map(([topic]) => row.deliveries.dropTopic(topic)));
    this.deletedUnread.dropGroup(row.config.name);
    this.lanes.dropGroup(row.config.name);
    this.locks.dropGroup(row.config.name);
    this.lite.dropGroup(row.config.name);
  }

  /** Deletes the delivery state of a consumer group in one topic. */
  deleteOffsets({ config, deliveries }: GroupRow, topic: string): void {
    this.lanes.dropTopic(topic, config.name);
    if (deliveries.has(topic)) this.#dropAll([deliveries.dropTopic(topic)]);
  }

  /** Copies the offsets of a consumer group that is about to be deleted. */
  retainOffsets(group: GroupRow): void {
    const row = RetainedOffsetsRow.of(group);
    if (row.topics.size === 0) return;
    this.retainedOffsets.set(row.group, row);
    this.unsaved.cancelDeletion(row.key);
    this.changed(row);
  }

  /** Deletes and returns the retained offsets of a consumer group. */
  takeRetainedOffsets(group: string): RetainedOffsetsRow | undefined {
    const row = this.retainedOffsets.get(group);
    this.retainedOffsets.delete(group);
    if (row !== undefined) this.#drop(row);
    return row;
  }

  /** Deletes the delivery state of these consumer groups in one queue. */
  dropDeliveries(groups: readonly GroupRow[], topic: string, queueId: number): void {
    for (const group of groups) {
      const key = group.deliveries.dropQueue(topic, queueId);
      if (key !== null) this.#drop({ key });
    }
  }

  /** The offset after the newest message of a queue or lite topic. */
  endOffset(topic: TopicRow, queueId: number): number {
    const queue = topic.queues[queueId] ?? this.lite.byId(topic.config.name, queueId);
    return queue?.endOffset ?? 0;
  }

  queue(topic: TopicRow, queueId: number): QueueRow {
    let queue = topic.queues[queueId];
    if (queue === undefined) {
      queue = new QueueRow(topic.config.name, queueId);
      topic.queues[queueId] = queue;
      this.unsaved.cancelDeletion(queue.key);
      this.queuesChanged(topic);
    }
    return queue;
  }

  queuesChanged(topic: TopicRow): void {
    if (topic.readQueues > topic.minReadQueues) this.shrunkTopics.add(topic);
    else this.shrunkTopics.delete(topic);
  }

  delivery(group: string, topic: string, queueId: number): DeliveryRow | undefined {
    const row = this.groups.get(group);
    return row?.deliveries.get(topic, queueId, row.config.fifo);
  }

  /** The groups that have read a topic. */
  readersOf(topic: string): GroupRow[] {
    return [...this.groups.values()].filter(({ deliveries }) => deliveries.has(topic));
  }

  /** Returns the delivery row, creating it if necessary. */
  openDelivery(group: GroupRow, topic: string, queueId: number): DeliveryRow {
    const { row, created } = group.deliveries.open(topic, queueId, group.config.fifo);
    if (!created) return row;
    this.unsaved.cancelDeletion(row.key);
    row.movedAtMs = this.appliedAtMs;
    return row;
  }

  /**
   * The delivery rows with messages in flight or awaiting a retry. A row that has become idle is
   * listed once more, so that a caller can pause while many such rows are removed.
   */
  *deliveries(): Iterable<DeliveryRow> {
    for (const row of this.#busy) {
      const exists = this.delivery(row.group, row.topic, row.queueId) === row;
      if (exists) yield row;
      // After the caller's pause: a row that is removed and added again would be listed twice.
      if (!exists || row.state.quiet) this.#busy.delete(row);
    }
  }

  /** All in-memory rows, in no particular order. */
  *rows(): Iterable<SavedRow> {
    yield this.shared;
    yield this.cold;
    yield this.timers;
    if (this.clock.exists) yield this.clock;
    if (this.divergences.exists) yield this.divergences;
    if (this.terms.exists) yield this.terms;
    for (const topic of this.topics.values()) {
      yield topic;
      for (const queue of topic.queues) if (queue !== undefined) yield queue;
      yield* topic.copies.values();
    }
    for (const group of this.groups.values()) {
      yield group;
      // A read moves a compacted row without changing it, so a paused iteration could miss it.
      yield* [...group.deliveries.saved(group.config.fifo)];
    }
    yield* this.retainedOffsets.values();
    yield* this.deletedUnread.rows();
    yield* this.lanes.rows();
    yield* this.locks.rows();
    yield* this.archive.rows();
    yield* this.metadata.rows();
    yield* this.lite.rows();
    yield this.halves.numbers;
    yield* this.halves.rows();
  }

  /** Takes what changed since the last call; the rows count as saved from here on. */
  takeChanged(): ChangedRows {
    return { rows: this.unsaved.take(), cold: this.cold.capture() };
  }

  /**
   * Fills empty tables with saved rows.
   * @throws MqError LOG_CORRUPTED or VERSION_UNSUPPORTED for a row that cannot be read
   */
  load(rows: ReadonlyMap<string, Buffer>): void {
    atOnce(this.loadSteps(rows));
  }

  /** Like {@link load}. The tables must not be used before the last step. */
  *loadSteps(rows: ReadonlyMap<string, Buffer>): Steps<void> {
    const keysByRank: string[][] = [[], [], [], []];
    yield* eachInSteps(rows.keys(), (key) => void keysByRank[loadRank(key)]!.push(key));
    for (const keys of keysByRank)
      yield* eachInSteps(keys, (key) => this.#loadRow(key, rows.get(key)!));
    this.halves.loaded();
    this.locks.loaded();
    for (const topic of this.topics.values()) this.queuesChanged(topic);
  }

  metrics(brokerGroup: string): ProbedMetric[] {
    const { lite, metadata, retainedOffsets } = this;
    return withLabels({ broker_group: brokerGroup }, [
      gauge(
        'raftmq_metadata_joined',
        '1 = this broker group has the topics and consumer groups of the cluster, and serves.',
        () => Number(metadata.joined),
      ),
      gauge(
        'raftmq_metadata_pending',
        'Changes made at other broker groups that have yet to take effect here.',
        () => metadata.pending.size,
      ),
      gauge(
        'raftmq_metadata_deletions',
        'Tombstones of deleted topics and consumer groups.',
        () => metadata.deletions,
      ),
      gauge(
        'raftmq_metadata_obsolete',
        'Records of deleted topics, consumer groups and broker groups that the leader has yet to remove.',
        () => metadata.obsoleteCount,
      ),
      gauge(
        'raftmq_metadata_retained_groups',
        'Deleted consumer groups whose offsets are retained. The limit is 10,000.',
        () => retainedOffsets.size,
      ),
      gauge('raftmq_lite_topics', 'Lite topics of all topics.', () => lite.stats().topics),
      gauge(
        'raftmq_lite_clients',
        'Clients that subscribe to lite topics.',
        () => lite.stats().clients,
      ),
      gauge(
        'raftmq_lite_cache_blocks',
        'Cached ConsumeQueue blocks for lite topics with a backlog, up to 4 KiB each. The limit is 8,192.',
        () => lite.hashes.size,
      ),
    ]);
  }

  #loadRow(key: string, row: Buffer): void {
    const fail = (problem: string): never => openRow(row, key).fail(problem);
    const topicOf = (name: string): TopicRow =>
      this.topics.get(name) ?? fail('belongs to no topic');
    const { kind, path } = ROWS.parse(key) ?? fail('belongs to an unknown table');
    switch (kind) {
      case 'shared/values':
        return this.shared.decode(row);
      case 'shared/cold-rows':
        return this.cold.decode(row);
      case 'shared/timers':
        return this.timers.decode(row);
      case 'shared/clock':
        return this.clock.decode(row);
      case 'shared/divergences':
        return this.divergences.decode(row);
      case 'shared/terms':
        return this.terms.decode(row);
      case 'shared/transactions':
        return this.halves.numbers.decode(row);
      case 'shared/metadata':
      case 'metadata':
        return this.metadata.load(key, row);
      case 'archive/start':
      case 'archive/bucket':
      case 'archive-file':
      case 'archive-obsolete':
        return this.archive.load(key, row);
      case 'lite-parent':
        return this.lite.loadParent(key, row);
      case 'lite-topic':
        return this.lite.loadTopic(key, row);
      case 'lite-client':
        return this.lite.loadClient(key, row);
      case 'half':
        return this.halves.load(key, Number(path[0]), row);
      case 'unread':
      case 'counted':
        return this.deletedUnread.load(kind, path[0], row);
      case 'lane':
        return this.lanes.load(path[0], row);
      case 'lock':
        return this.locks.load(path[0], path[1], row);
      case 'retained':
        this.retainedOffsets.set(path[0], RetainedOffsetsRow.decode(path[0], row));
        return;
      case 'topic': {
        const topic = TopicRow.decode(key, row);
        if (topic.key !== key) fail('belongs to another topic');
        this.topics.set(path[0], topic);
        return;
      }
      case 'group': {
        const { config, epoch } = ROWS.decode(kind, row, key);
        this.groups.set(path[0], new GroupRow(config, epoch));
        return;
      }
      case 'queue': {
        const topic = topicOf(path[0]);
        const queue = new QueueRow(topic.config.name, queueIdOf(path[1]));
        topic.queues[queue.queueId] = queue;
        return queue.decode(row);
      }
      case 'cursor': {
        const progress = CopyProgressRow.decode(key, row);
        const name = copyProgressName(progress.name, progress.source);
        topicOf(path[0]).copies.set(name, progress);
        return;
      }
      case 'delivery': {
        const group = this.groups.get(path[0]) ?? fail('belongs to no group');
        const delivery = this.openDelivery(group, path[1], Number(path[2]));
        delivery.state = readDeliveryRow(row, key);
        group.deliveries.compact(delivery);
        if (!delivery.state.quiet) this.#busy.add(delivery);
        return;
      }
      default:
        return kind satisfies never;
    }
  }

  #dropAll(all: readonly DroppedRows[]): void {
    const total = all.reduce((sum, { count }) => sum + count, 0);
    // A state digest that is being computed needs every key now.
    const isDeferred = total > DROPPED_AT_ONCE_MAX && this.#watches.size === 0;
    for (const rows of all) {
      if (isDeferred) this.unsaved.droppedAll(rows);
      else for (const key of rows.keys) this.#drop({ key });
    }
  }

  #drop(row: Pick<Row, 'key'>): void {
    this.unsaved.dropped(row.key);
    for (const watch of this.#watches) watch.set(row.key, null);
  }
}

/** The load order: rows that other rows depend on come first. Rank 2 is the default. */
const LOAD_RANKS: Partial<Record<RowKind, number>> = {
  'shared/values': 0,
  topic: 1,
  group: 1,
  'lite-client': 3,
};

function loadRank(key: string): number {
  const kind = ROWS.parse(key)?.kind;
  return (kind && LOAD_RANKS[kind]) ?? 2;
}
