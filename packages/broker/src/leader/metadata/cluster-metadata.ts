/*
 * Topic and consumer group metadata on the leader. topics-and-groups.ts creates, reads and deletes
 * them locally; this file reconciles them with the other broker groups of the cluster.
 *
 * Invariant: metadata records are versioned and merged through the log, and the newest version
 * wins, so all broker groups converge (state/tables/metadata-table.ts).
 *
 * Callers: the metadata exchange in cluster/, the admin API and leader/reassignment.
 */

import { isMqError, Listeners, MqError } from '@raftmq/base';
import {
  METADATA,
  type MetadataRecord,
  pendingWork,
  retainsOffsets,
} from '@raftmq/broker-store/schema';
import { groupOfGroupTopic } from '@raftmq/protocol';
import { type GroupConfig, type TopicConfig } from '../../messaging.js';
import { commandRefusal, type Command } from '../../state/commands/index.js';
import { type PutTopic } from '../../state/commands/topics.js';
import {
  newRecord,
  type MetadataRow,
  type MetadataTable,
} from '../../state/tables/metadata-table.js';
import { topicsOfGroup } from './group-behavior.js';
import { type LeaderContext } from '../common/context.js';

/** The maximum number of records that are reconciled or removed in one entry. */
const NAMES_PER_ENTRY = 200;

/**
 * The metadata shared with the other broker groups. Merges their records, and then creates, updates
 * and deletes local topics and consumer groups to match ("follows" the records).
 */
export class ClusterMetadata {
  readonly #options: LeaderContext;
  /** Called when there are new records that other broker groups wait for. */
  readonly onPublished = new Listeners();

  constructor(options: LeaderContext) {
    this.#options = options;
  }

  /** The metadata table, for reading only. */
  get table(): MetadataTable {
    return this.#options.tables.metadata;
  }

  /**
   * Enables shared metadata.
   * @param joined whether this broker group may serve clients
   */
  async open(brokerGroup: string, joined: boolean): Promise<void> {
    await this.#options.proposer.command({ kind: 'open-metadata', brokerGroup, joined });
  }

  /** Merges records from another broker group, and reconciles the local state with them. */
  async merge(records: readonly MetadataRecord[], forgotten: number): Promise<void> {
    await this.#options.proposer.command({ kind: 'merge-metadata', records, forgotten });
    await this.follow();
  }

  /**
   * Writes a record that needs no reconciliation.
   * @param value null deletes the record
   * @throws MqError PRECONDITION_FAILED if this broker group has not joined, or a concurrent write
   *   won
   */
  async put(key: string, value: Buffer | null): Promise<void> {
    const { table } = this;
    if (!table.joined)
      throw new MqError(
        'PRECONDITION_FAILED',
        'this broker group has not joined its cluster yet; see "raftmq doctor"',
      );
    // A record from another broker group can be older than this request and still have a higher
    // version, because their clocks differ. The second write is newer than that record.
    for (let attempt = 0; attempt < 2; attempt++) {
      await this.merge([newRecord(table, key, value)], 0);
      if (table.value(key)?.toString('hex') === value?.toString('hex')) return;
      if (table.row(key)?.record.version.brokerGroup === table.brokerGroup) break;
    }
    throw new MqError(
      'PRECONDITION_FAILED',
      `${key} was changed by a concurrent request; try again`,
    );
  }

  /** Commits records created by this leader, and triggers their immediate propagation. */
  async publish(records: readonly MetadataRecord[]): Promise<void> {
    if (records.length === 0) return;
    await this.merge(records, 0);
    this.onPublished.emit();
  }

  /** A write barrier: resolves when all earlier proposals are applied. */
  async settle(): Promise<void> {
    await this.#options.proposer.command({ kind: 'merge-metadata', records: [], forgotten: 0 });
  }

  /**
   * Reconciles local topics and consumer groups with the pending records, where possible, and removes
   * the records that are older than a deletion of their owner.
   */
  async follow(): Promise<void> {
    await this.#followPending();
    if (this.table.obsoleteCount > 0) await this.#remove([...this.table.obsoleteTombstones(false)]);
  }

  /**
   * Also removes the records whose writer did not know of a deletion. Call it after an exchange:
   * during one, a current record looks the same until the record of its topic has arrived.
   */
  removeObsolete(): Promise<void> {
    return this.#remove([...this.table.obsoleteTombstones(true)]);
  }

  async #remove(tombstones: readonly MetadataRecord[]): Promise<void> {
    const { table } = this;
    for (let at = 0; at < tombstones.length; at += NAMES_PER_ENTRY) {
      const records = tombstones.slice(at, at + NAMES_PER_ENTRY);
      await this.#options.proposer.command({ kind: 'merge-metadata', records, forgotten: 0 });
    }
    // Other broker groups refuse a tombstone that is as old as those that were discarded.
    if (tombstones.some(({ version }) => version.counter <= table.forgotten)) {
      const forgotten = table.forgotten + 1;
      await this.#options.proposer.command({ kind: 'merge-metadata', records: [], forgotten });
    }
  }

  async #followPending(): Promise<void> {
    const { tables } = this.#options;
    const rows = [...this.table.pending];
    for (let at = 0; at < rows.length; at += NAMES_PER_ENTRY) {
      // Decide and propose without an await in between, so that the commands reflect every change
      // acknowledged so far and precede every later change.
      const commands = rows.slice(at, at + NAMES_PER_ENTRY).flatMap((row) => {
        const steps = this.table.pending.has(row) ? this.#stepsOf(row) : [];
        // A record from a broker group with a newer format version waits for this one to have it.
        return steps.some((step) => commandRefusal(tables, step) !== null) ? [] : steps;
      });
      if (commands.length === 0) continue;
      const { proposer, logger } = this.#options;
      const results = await proposer.propose(commands.map((command) => ({ command })));
      for (const result of results.filter(isMqError))
        logger.warn(
          { error: result.message },
          'failed to apply a metadata change from another broker group; will retry',
        );
    }
  }

  #stepsOf({ record, pending, kind, path }: MetadataRow): readonly Command[] {
    const { key, value } = record;
    const name = path[0]!;
    const isTopic = kind === 'topic';
    const { tables } = this.#options;
    // Another broker group may have closed a lane sooner. Its deletion waits for the close here.
    const deletes = value === null || pending === pendingWork.RECREATE;
    const owner = isTopic ? groupOfGroupTopic(name) : name;
    if (deletes && owner !== null && tables.lanes.unfinished(owner) !== undefined) return [];
    const retainOffsets = retainsOffsets(this.table.lastDeletion(key));
    // The broker group that deleted a consumer group may not have known of its topics here.
    const owned = !isTopic && !retainOffsets && tables.groups.has(name) ? topicsOfGroup(name) : [];
    const clear: Command[] = [
      isTopic
        ? { kind: 'delete-topic', name, scope }
        : { kind: 'delete-group', name, scope, retainOffsets },
      ...owned
        .filter((topic) => tables.topics.has(topic))
        .map((topic): Command => ({ kind: 'delete-topic', name: topic, scope })),
    ];
    if (value === null) return clear;
    const first = pending === pendingWork.RECREATE ? clear : [];
    if (!isTopic) return [...first, putGroup(this.table.get('group', name)!)];
    const local = first.length > 0 ? undefined : tables.topics.get(name)?.config;
    const { topic, brokerGroups } = this.table.get('topic', name)!;
    const isHere = brokerGroups?.includes(this.table.brokerGroup) ?? true;
    if (local === undefined && isHere) return [...first, putTopic(topic)];
    // The deletion only marks the record as followed. It must not hit a topic that is being created
    // here, such as a dead-letter topic that arrives in one entry with its first message.
    if (local === undefined)
      return first.length === 0 && this.#options.proposer.isCreating(name) ? [] : clear;
    const isLite = topic.type === 'LITE' || local.type === 'LITE';
    const queues = isLite ? local.queues : topic.queues;
    const put = {
      ...putTopic({ ...topic, queues }),
      ...(queues < local.queues ? { mayShrink: true } : {}),
    };
    // The record omits this broker group, whose queues may hold messages, so add it.
    if (isHere) return [put];
    const records = [alsoAt(record, this.table.brokerGroup, put.topic)];
    return [{ kind: 'merge-metadata', records, forgotten: 0 }, put];
  }
}

/**
 * Adds a broker group to a topic's record. The new version sorts directly after the record's
 * version, so it loses against any later change.
 * @param topic defaults to the configuration in the record
 */
export function alsoAt(
  record: MetadataRecord,
  brokerGroup: string,
  topic?: TopicConfig,
): MetadataRecord {
  const known = METADATA.decode('topic', record.value!);
  const brokerGroups = [...(known.brokerGroups ?? []), brokerGroup].sort();
  const { version } = record;
  return {
    ...record,
    version: { ...version, brokerGroup: `${version.brokerGroup}+${brokerGroup}` },
    value: METADATA.encode('topic', { topic: topic ?? known.topic, brokerGroups }),
  };
}

const scope = 'followed';

function putTopic(topic: TopicConfig): PutTopic {
  return { kind: 'put-topic', topic, ifMissing: false, scope };
}

function putGroup(group: GroupConfig): Command {
  return { kind: 'put-group', group, ifMissing: false, scope };
}
