import { followerBrokerId, READ_WRITE, TEMPLATE_QUEUES, TEMPLATE_TOPIC } from '@raftmq/protocol';
import {
  clusterMigration,
  hasSwitchedTopic,
  shownPermissions,
} from '../../leader/metadata/migration-records.js';
import { isAddressShared } from './addresses.js';
import { brokerRegistration, type RegistrationSource } from './broker-registration.js';
import { type RocketMqRegistration } from './rocketmq-link.js';

type Source = Omit<RegistrationSource, 'knownVersion'>;

/**
 * What this replica tells the NameServers of the cluster that it has joined for a migration.
 * @param changes counts the changes of the migration's records
 * @param isRestored whether the data comes from a backup
 * @returns null if the replica must not be in their routes now
 */
export function migrationRegistration(
  source: Source,
  changes: number,
  isRestored: boolean,
): RocketMqRegistration | null {
  const { settings, addresses, messaging, lists } = source;
  const { cluster, brokerGroup, nodeId } = settings;
  const { writable: isLeader, term } = messaging.role;
  // It would replace the master of the old broker group with the same name.
  if (clusterMigration(messaging.cluster.table)?.oldBrokers.includes(brokerGroup) !== false)
    return null;
  // An address has one broker ID.
  if (!isLeader && isAddressShared(settings, addresses)) return null;
  return {
    cluster,
    brokerName: brokerGroup,
    brokerAddr: addresses.remotingAddress(addresses.own),
    brokerId: isLeader ? 0 : followerBrokerId(nodeId, addresses.pairRole === 'slave'),
    term,
    topicsVersion: isLeader
      ? `${lists.versionOf(messaging.metadata)}/${changes}/${settings.autoCreateTopic}`
      : '',
    topics: shownTopics(source),
    restoredAddrs: isRestored
      ? addresses.forClients().map((one) => addresses.remotingAddress(one))
      : null,
  };
}

function* shownTopics(source: Source): RocketMqRegistration['topics'] {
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
  const shownOf = shownPermissions(table);
  for (const topic of brokerRegistration({ ...source, knownVersion: null }).topics) {
    const shown = shownOf(topic.name);
    if (shown !== null) yield { ...topic, permission: topic.permission & shown };
  }
}
