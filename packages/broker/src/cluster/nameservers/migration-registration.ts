import { type WallMs } from '@raftmq/base';
import {
  followerBrokerId,
  isPaused,
  READ_WRITE,
  repairRevision,
  TEMPLATE_QUEUES,
  TEMPLATE_TOPIC,
} from '@raftmq/protocol';
import {
  clusterMigration,
  hasSwitchedTopic,
  migrationLease,
  shownQueuesAt,
  topicMigrations,
} from '../../leader/metadata/migration-records.js';
import { isAddressShared } from './addresses.js';
import { brokerRegistration, type RegistrationSource } from './broker-registration.js';
import { type RocketMqRegistration } from './rocketmq-link.js';

type Source = Omit<RegistrationSource, 'knownVersion'>;

/**
 * What this replica tells the NameServers of the cluster that it has joined for a migration.
 * @param changes counts the changes of the migration's records
 * @param backupIndex the last index of the backup that the data comes from; 0 if there is none
 * @returns null if the replica must not be in their routes now
 */
export function migrationRegistration(
  source: Source,
  changes: number,
  backupIndex: number,
  nowMs: WallMs,
): RocketMqRegistration | null {
  const { settings, addresses, messaging, lists } = source;
  const { cluster, brokerGroup, nodeId } = settings;
  const { writable: isLeader, term } = messaging.role;
  const { table } = messaging.cluster;
  // It would replace the master of the old broker group with the same name.
  if (clusterMigration(table)?.oldBrokers.includes(brokerGroup) !== false) return null;
  // An address has one broker ID.
  if (!isLeader && isAddressShared(settings, addresses)) return null;
  let paused = 0;
  for (const { phase } of isLeader ? topicMigrations(table, nowMs) : [])
    paused += Number(isPaused(phase));
  return {
    cluster,
    brokerName: brokerGroup,
    brokerAddr: addresses.remotingAddress(addresses.own),
    brokerId: isLeader ? 0 : followerBrokerId(nodeId, addresses.pairRole === 'slave'),
    term,
    topicsVersion: isLeader
      ? `${lists.versionOf(messaging.metadata)}/${changes}/${paused}/${settings.autoCreateTopic}`
      : '',
    repairRevision: repairRevision(migrationLease(table), nowMs),
    topics: shownTopics(source, nowMs),
    isJoinedInBackup: table.find('migration/cluster')!.index <= backupIndex,
    restoredAddrs:
      backupIndex > 0 ? addresses.forClients().map((one) => addresses.remotingAddress(one)) : null,
  };
}

function* shownTopics(source: Source, nowMs: WallMs): RocketMqRegistration['topics'] {
  const { cluster, brokerGroup, autoCreateTopic } = source.settings;
  const { table } = source.messaging.cluster;
  // Apache's proxy finds a broker group through the topic of that name.
  const builtIn = new Map([[brokerGroup, 1]]);
  // These attract replies, requests for the whole cluster, and new topics.
  if (clusterMigration(table)?.isFinishing === true) {
    builtIn.set(cluster, 1).set(`${cluster}_REPLY_TOPIC`, 1);
    if (autoCreateTopic) builtIn.set(TEMPLATE_TOPIC, TEMPLATE_QUEUES);
  }
  for (const [name, queues] of builtIn)
    yield { name, readQueues: queues, writeQueues: queues, permission: READ_WRITE };
  // The proxy accepts transaction checks only from the broker groups in this topic's route.
  if (hasSwitchedTopic(table) && !builtIn.has(cluster))
    yield { name: cluster, readQueues: 1, writeQueues: 1, permission: 0 };
  const shownOf = shownQueuesAt(table, nowMs);
  for (const topic of brokerRegistration({ ...source, knownVersion: null }).topics) {
    const shown = shownOf(topic.name);
    if (shown !== null)
      yield { ...topic, ...shown, permission: topic.permission & shown.permission };
  }
}
