/*
 * The metadata records of a migration from a running Apache RocketMQ cluster (ADR 0084).
 *
 * Invariant: a migration never changes the permission that a broker enforces. It only decides what
 * the old cluster's routes show, so a send with a stale route is accepted.
 */
import { MqError, type WallMs } from '@raftmq/base';
import {
  type ClusterMigration,
  isGroupTopic,
  type MigrationLease,
  READ_WRITE,
  type ShownQueues,
  shownQueues,
  type TopicMigration,
  topicMigrationAt,
} from '@raftmq/protocol';
import { type MetadataTable } from '../../state/tables/metadata-table.js';

/** @returns null unless the cluster has joined an Apache RocketMQ cluster */
export function clusterMigration(table: MetadataTable): ClusterMigration | null {
  return table.get('migration/cluster');
}

/** @returns null before the first command */
export function migrationLease(table: MetadataTable): MigrationLease | null {
  return table.get('migration/lease');
}

/** @returns null before the first switch */
export function topicMigration(table: MetadataTable, topic: string): TopicMigration | null {
  return table.get('migration/topic', topic);
}

/** The records as they apply at a time, in Unix milliseconds. */
export function* topicMigrations(table: MetadataTable, nowMs: WallMs): Iterable<TopicMigration> {
  for (const { value } of table.current('migration/topic')) yield topicMigrationAt(value, nowMs);
}

/** Whether an old broker is neither drained nor given up. @param among default: all of them */
export function needsOldBrokers(table: MetadataTable, among?: readonly string[]): boolean {
  const { oldBrokers = [], drainedBrokers = [], except = [] } = clusterMigration(table) ?? {};
  return (among ?? oldBrokers).some(
    (name) => !drainedBrokers.includes(name) && !except.includes(`broker:${name}`),
  );
}

/**
 * A deletion voids the topic's record, which has the permissions that the old brokers get back.
 * @throws MqError PRECONDITION_FAILED if the topic would stay read-only at an old broker
 */
export function requireDeletable(table: MetadataTable, topic: string): void {
  const cluster = clusterMigration(table);
  const record = topicMigration(table, topic);
  if (cluster === null || record === null || cluster.except.includes(`topic:${topic}`)) return;
  const restricted = record.oldPermissions.map(({ brokerGroup }) => brokerGroup);
  if (['preparing', 'rolled-back'].includes(record.phase) || !needsOldBrokers(table, restricted))
    return;
  throw new MqError(
    'PRECONDITION_FAILED',
    `topic ${topic} was not deleted, because it would stay read-only at the old brokers; first run "raftmq migrate rollback --topic ${topic}", or if they no longer have it, add --except topic:${topic} to a step`,
  );
}

/** Whether a consumer group must first drain the topic's queues at the old brokers. */
export function isHeld(table: MetadataTable, group: string, topic: string): boolean {
  return (
    clusterMigration(table) !== null &&
    topicMigration(table, topic)?.heldGroups.includes(group) === true
  );
}

/** Whether the switch of any topic has begun. */
export function hasSwitchedTopic(table: MetadataTable): boolean {
  const [first] = topicMigrations(table, 0);
  return first !== undefined;
}

/** @returns a function like `shownQueues`, also for retry and dead-letter topics */
export function shownQueuesAt(
  table: MetadataTable,
  nowMs: WallMs,
): (topic: string) => ShownQueues | null {
  const cluster = clusterMigration(table) ?? { isFinishing: false, except: [] };
  const showsGroupTopics = cluster.isFinishing || hasSwitchedTopic(table);
  return (topic) => {
    // A consumer that fails a message here must find its retry.
    if (isGroupTopic(topic))
      return showsGroupTopics ? { permission: READ_WRITE, writers: [] } : null;
    const record = topicMigration(table, topic);
    return shownQueues(cluster, topic, record && topicMigrationAt(record, nowMs));
  };
}
