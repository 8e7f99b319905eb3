import { isDeepStrictEqual } from 'node:util';
import { onCluster, SUPER_USER } from '@raftmq/auth';
import { MqError, tryParseHostPort } from '@raftmq/base';
import {
  METADATA,
  type MetadataEntry,
  metadataEntry,
  VALUE_BYTES_MAX,
} from '@raftmq/broker-store/schema';
import {
  checkGroupName,
  checkTopicName,
  isLeased,
  MIGRATION_ORDERS,
  MIGRATION_PHASES,
  type TopicMigration,
} from '@raftmq/protocol';
import { type adminProto } from '@raftmq/rpc';
import {
  clusterMigration,
  migrationLease,
  topicMigration,
  topicMigrations,
} from '../../leader/metadata/migration-records.js';
import { newRecord } from '../../state/tables/metadata-table.js';
import { type AdminServices, operations } from './operation.js';

const NAMESERVERS_MAX = 16;
const RECORDS_PER_ENTRY = 64;

/** The progress of a migration from a running Apache RocketMQ cluster. */
export const MIGRATION_OPERATIONS = operations({
  GetMigration: {
    permission: () => [onCluster('Get')],
    audit: null,
    handle: ({ messaging: { cluster }, clock }) => ({
      cluster: clusterMigration(cluster.table),
      topics: topicMigrations(cluster.table, clock.wallMs()),
      lease: migrationLease(cluster.table),
      isLeased: isLeased(migrationLease(cluster.table), clock.wallMs()),
    }),
  },
  PutMigration: {
    // Brokers connect to the addresses in the request, and send clients' traffic where it says.
    permission: () => [SUPER_USER],
    audit: ({ cluster, topics, lease, end }) => ({
      resource: 'Migration',
      ...(lease && { repeats: 'stream' }),
      details: {
        lease: lease ? lease.holder || 'released' : undefined,
        nameservers: cluster?.nameservers.join(';'),
        topics: topics.map(({ name, phase }) => `${name}=${phase}`).join() || undefined,
        end: end || undefined,
      },
    }),
    handle: async (services, request) => {
      if (!request.end) return store(services, changesOf(services, request));
      const { table } = services.messaging.cluster;
      const rows = [...table.current('migration/topic'), ...table.current('migration/lease')];
      const keys = rows.map(({ record }) => record.key);
      // The cluster's record is last, so that an interrupted call can be repeated.
      keys.push(METADATA.key('migration/cluster'));
      while (keys.length > 0)
        await store(
          services,
          keys.splice(0, RECORDS_PER_ENTRY).map((key) => [key, null]),
        );
    },
  },
});

/** @throws MqError BAD_REQUEST, ILLEGAL_TOPIC; PRECONDITION_FAILED for an outdated revision */
function changesOf(
  { messaging: { cluster: metadata }, clock }: AdminServices,
  { cluster, topics, lease }: adminProto.PutMigrationRequest,
): MetadataEntry[] {
  const { table } = metadata;
  if (topics.length > RECORDS_PER_ENTRY)
    throw invalid(`a request may change at most ${RECORDS_PER_ENTRY} topics`);
  if ((!lease || topics.length > 0) && (cluster ?? clusterMigration(table)) === null)
    throw new MqError('PRECONDITION_FAILED', 'there is no migration; run "raftmq migrate join"');
  const changes: MetadataEntry[] = [];
  const changedAtMs = Math.round(clock.wallMs());
  if (lease) {
    const stored = migrationLease(table);
    if (isNext('the lease', stored, { ...lease, changedAtMs: stored?.changedAtMs }))
      changes.push(
        limited('the lease', metadataEntry('migration/lease', [], { ...lease, changedAtMs })),
      );
  }
  if (cluster) {
    const { nameservers } = cluster;
    if (nameservers.length < 1 || nameservers.length > NAMESERVERS_MAX)
      throw invalid(`give 1 to ${NAMESERVERS_MAX} NameServers`);
    if (nameservers.some((address) => tryParseHostPort(address) === null))
      throw invalid('give each NameServer as host:port');
    if (isNext('the migration', clusterMigration(table), cluster))
      changes.push(limited('the migration', metadataEntry('migration/cluster', [], cluster)));
  }
  for (const topic of topics) {
    const { name, phase, order, heldGroups } = topic;
    // The record may precede its topic, which then never is in a route without it.
    checkTopicName(name);
    if (!MIGRATION_PHASES.some((one) => one === phase))
      throw invalid(`the phase must be one of ${MIGRATION_PHASES.join(', ')}`);
    if (!MIGRATION_ORDERS.some((one) => one === order))
      throw invalid(`the order must be one of ${MIGRATION_ORDERS.join(', ')}`);
    for (const group of heldGroups) checkGroupName(group);
    const subject = `the migration of topic ${name}`;
    const stored = topicMigration(table, name);
    if (!isNext(subject, stored, { ...topic, changedAtMs: stored?.changedAtMs })) continue;
    const value = { ...topic, changedAtMs } as TopicMigration;
    changes.push(limited(subject, metadataEntry('migration/topic', [name], value)));
  }
  return changes;
}

/** @returns false if the record is stored already, because the request is a repetition */
function isNext<T extends { readonly revision: number }>(
  subject: string,
  stored: { readonly revision: number } | null,
  given: T,
): boolean {
  if (given.revision === (stored?.revision ?? 0) + 1) return true;
  if (isDeepStrictEqual(stored, JSON.parse(JSON.stringify(given)))) return false;
  throw conflict(subject);
}

function limited(subject: string, entry: MetadataEntry): MetadataEntry {
  if (entry[1]!.length <= VALUE_BYTES_MAX) return entry;
  throw invalid(`${subject} needs more than ${VALUE_BYTES_MAX} bytes; it lists too many names`);
}

/** Writes the records in one entry, and passes them to the other broker groups. */
async function store(
  { messaging, users }: AdminServices,
  changes: readonly MetadataEntry[],
): Promise<void> {
  const { table } = messaging.cluster;
  if (changes.length === 0) return;
  if (!table.joined)
    throw new MqError('HA_NOT_AVAILABLE', 'this broker group has not joined its cluster yet');
  const records = changes.map(([key, value]) => newRecord(table, key, value));
  await messaging.cluster.merge(records, 0);
  // Concurrent requests create the same version, of which only the first is stored.
  if (changes.some(([key, value]) => !isDeepStrictEqual(table.value(key), value)))
    throw conflict('the migration');
  await users.sync.propagate(records);
}

function invalid(message: string): MqError {
  return new MqError('BAD_REQUEST', message);
}

function conflict(subject: string): MqError {
  return new MqError(
    'PRECONDITION_FAILED',
    `another command has changed ${subject}; run only one "raftmq migrate" step at a time`,
  );
}
