/*
 * The kinds of metadata records, which all broker groups of a cluster share.
 * `docs/internals/formats/commands.md` specifies their bytes.
 *
 * Invariant: a record that is not newer than the last deletion of one of its owners is obsolete.
 * Readers do not see it, and each leader replaces it with a tombstone.
 */

import {
  groupOptions,
  modeOptions,
  topicOptions,
  type ClusterMigration,
  type MigrationLease,
  type TopicMigration,
} from '@raftmq/protocol';
import { cursorsCodec, subscriptionsCodec } from './consumer-codecs.js';
import {
  clusterGroupCodec,
  clusterTopicCodec,
  laneCodec,
  topicLimitsCodec,
} from './definition-codecs.js';
import {
  kind,
  Schema,
  type Copies,
  type Kind,
  type Owner,
  type PathOf,
  type ValueOf,
} from './kinds.js';
import { isNewer, type MetadataRecord, type MetadataVersion } from './metadata-record.js';
import {
  brokerGroupStateCodec,
  fencesCodec,
  finishedCodec,
  placementCodec,
  replicaRetentionCodec,
  replicasCodec,
} from './placement-codecs.js';
import {
  accountCodec,
  aclEntryCodec,
  creatorCodec,
  passwordCodec,
  quotaCodec,
} from './user-codecs.js';
import {
  attributesCodec,
  decimalTimeCodec,
  flagCodec,
  jsonCodec,
  textCodec,
  timeCodec,
  wordCodec,
} from './value-codecs.js';

/** Part of the definition of a topic or a consumer group. */
const DEFINITION: Copies = {
  mirror: 'carries',
  backup: 'carries',
  export: 'carries',
  decommission: 'carries',
};
/** Operators declare it for each cluster. */
const ACCESS: Copies = { ...DEFINITION, mirror: 'omits' };
/** Operators set it with a command for each cluster. */
const SETTING: Copies = { ...ACCESS, export: 'omits' };
/** It describes the cluster itself. */
const CLUSTER: Copies = { ...DEFINITION, mirror: 'own', export: 'own' };
/** It describes the clients of one broker group. */
const CLIENTS: Copies = { ...CLUSTER, decommission: 'own' };

const KINDS = {
  topic: kind({
    description: 'The type, queues and permission of a topic, and its broker groups',
    path: ['topic'],
    owners: [],
    codec: clusterTopicCodec,
    copies: { ...DEFINITION, mirror: 'carries: without the permission' },
    share: 'topics',
  }),
  retention: kind({
    description: 'The retention limits of a topic',
    path: ['topic'],
    owners: ['topic'],
    codec: topicLimitsCodec,
    copies: DEFINITION,
    share: 'topics',
  }),
  'options/topic': kind({
    description: 'The other attributes of a topic',
    path: ['topic'],
    owners: ['topic'],
    codec: attributesCodec(topicOptions),
    copies: DEFINITION,
    share: 'topics',
  }),
  group: kind({
    description: 'The order, retries and start position of a consumer group',
    path: ['group'],
    owners: [],
    codec: clusterGroupCodec,
    copies: { ...DEFINITION, mirror: 'carries: without the start position' },
    share: 'consumer_groups',
  }),
  'options/group': kind({
    description: 'The other attributes of a consumer group',
    path: ['group'],
    owners: ['group'],
    codec: attributesCodec(groupOptions),
    copies: DEFINITION,
    share: 'consumer_groups',
  }),
  mode: kind({
    description: 'How remoting push consumers read when the broker assigns their queues',
    path: ['group', 'topic'],
    owners: ['group', 'topic'],
    codec: wordCodec(['PULL', 'POP']),
    copies: SETTING,
    share: 'consume_modes',
  }),
  'options/mode': kind({
    description: 'The attributes of that mode',
    path: ['group', 'topic'],
    owners: ['group', 'topic'],
    codec: attributesCodec(modeOptions),
    copies: SETTING,
    share: 'consume_modes',
  }),
  start: kind({
    description: 'When a consumer group first read a topic',
    path: ['group', 'topic'],
    owners: ['group', 'topic'],
    codec: timeCodec,
    copies: { ...SETTING, mirror: 'omits: the group starts at the first message' },
    share: 'none: the quotas on topics and consumer groups',
  }),
  lane: kind({
    description: 'The rule of a lane, which is a consumer group itself',
    path: ['group'],
    owners: ['group'],
    codec: laneCodec,
    copies: {
      ...DEFINITION,
      mirror: 'names',
      export: 'carries: open lanes, and names a closing one',
    },
    share: 'lanes',
  }),
  subscriptions: kind({
    description: 'What the members of a consumer group subscribe to. They can outlive their group.',
    path: ['group', 'brokerGroup'],
    owners: ['brokerGroup'],
    codec: subscriptionsCodec,
    copies: CLIENTS,
    share: 'consumer_groups',
  }),
  cursors: kind({
    description: 'Where consumers read that must be corrected, also after a deletion. It expires.',
    path: ['topic', 'group', 'brokerGroup'],
    owners: [],
    codec: cursorsCodec,
    copies: CLIENTS,
    share: 'pull_cursors',
  }),

  user: kind({
    description: 'The type and status of a user',
    path: ['user', 'generation'],
    owners: [],
    codec: accountCodec,
    copies: ACCESS,
    share: 'cluster',
  }),
  password: kind({
    description: 'The encrypted password of a user',
    path: ['user', 'generation'],
    owners: [],
    codec: passwordCodec,
    copies: SETTING,
    share: 'cluster',
  }),
  acl: kind({
    description: 'One permission of a user',
    path: ['user', 'generation', 'digest'],
    owners: [],
    codec: aclEntryCodec,
    copies: ACCESS,
    share: 'cluster',
  }),
  'deleted-user': kind({
    description: 'Ends the earlier generations of a user, whose records the leader then removes',
    path: ['user'],
    owners: [],
    codec: flagCodec,
    copies: CLUSTER,
    share: 'cluster',
  }),
  quota: kind({
    description: 'The limits of a name, which need not exist',
    path: ['kind', 'name'],
    owners: [],
    codec: quotaCodec,
    copies: ACCESS,
    share: 'cluster',
  }),
  'creator/topic': kind({
    description: 'The user whose quota counts a topic',
    path: ['topic'],
    owners: ['topic'],
    codec: creatorCodec,
    copies: SETTING,
    share: 'topics',
  }),
  'creator/group': kind({
    description: 'The user whose quota counts a consumer group',
    path: ['group'],
    owners: ['group'],
    codec: creatorCodec,
    copies: SETTING,
    share: 'consumer_groups',
  }),
  setting: kind({
    description: 'A live setting of all brokers',
    path: ['name'],
    owners: [],
    codec: textCodec,
    copies: SETTING,
    share: 'cluster',
  }),

  'migration/cluster': kind({
    description: 'The Apache RocketMQ cluster of a live migration',
    path: [],
    owners: [],
    codec: jsonCodec<ClusterMigration>(),
    copies: CLUSTER,
    share: 'cluster',
  }),
  'migration/lease': kind({
    description: 'The command that runs a step of that migration',
    path: [],
    owners: [],
    codec: jsonCodec<MigrationLease>(),
    copies: CLUSTER,
    share: 'cluster',
  }),
  'migration/topic': kind({
    description: 'The progress of one topic in that migration',
    path: ['topic'],
    owners: ['topic'],
    codec: jsonCodec<TopicMigration>(),
    copies: CLUSTER,
    share: 'topics',
  }),

  broker: kind({
    description: 'The addresses of a broker group',
    path: ['brokerGroup'],
    owners: [],
    codec: replicasCodec,
    copies: CLUSTER,
    share: 'cluster',
  }),
  // The next four outlive `broker`, because a broker group that has left or was forgotten can return.
  'broker-state': kind({
    description: 'Whether a broker group is active, is being decommissioned, or has left',
    path: ['brokerGroup'],
    owners: [],
    codec: brokerGroupStateCodec,
    copies: CLUSTER,
    share: 'cluster',
  }),
  'broker-goal': kind({
    description: 'The state to which an unfinished join or decommission takes a broker group',
    path: ['brokerGroup'],
    owners: [],
    codec: brokerGroupStateCodec,
    copies: CLUSTER,
    share: 'cluster',
  }),
  drained: kind({
    description: 'Whether routes show a broker group as read-only',
    path: ['brokerGroup'],
    owners: [],
    codec: flagCodec,
    copies: CLUSTER,
    share: 'cluster',
  }),
  'replica-retention': kind({
    description: 'The retention settings with which a replica was started',
    path: ['brokerGroup', 'nodeId'],
    owners: [],
    codec: replicaRetentionCodec,
    copies: CLUSTER,
    share: 'cluster',
  }),
  placement: kind({
    description: 'The broker groups that own the message groups of a topic',
    path: ['topic'],
    owners: ['topic'],
    namesTopicDeletion: true,
    codec: placementCodec,
    copies: CLUSTER,
    share: 'topics',
  }),
  fences: kind({
    description: 'The offsets at which a broker group gave up message groups',
    path: ['topic', 'brokerGroup'],
    owners: ['topic'],
    namesTopicDeletion: true,
    codec: fencesCodec,
    copies: CLUSTER,
    share: 'topics',
  }),
  finished: kind({
    description: 'The last of those fences that a consumer group has reached',
    path: ['topic', 'brokerGroup', 'group'],
    owners: ['topic', 'group'],
    namesTopicDeletion: true,
    codec: finishedCodec,
    copies: CLUSTER,
    share: 'none: the quotas on topics and consumer groups',
  }),

  clock: kind({
    description: 'Reserves the version of a deletion',
    path: ['brokerGroup'],
    owners: [],
    codec: flagCodec,
    copies: CLUSTER,
    share: 'cluster',
  }),
  deleted: kind({
    description: 'A second tombstone of a topic, which no concurrent update replaces',
    path: ['topic'],
    owners: [],
    codec: flagCodec,
    copies: CLUSTER,
    share: 'bounded: the oldest tombstones are discarded',
  }),
  'deleting/topic': kind({
    description: "When RocketMQ's tools asked a broker group to delete a topic",
    path: ['topic', 'brokerGroup'],
    owners: ['topic'],
    codec: decimalTimeCodec,
    copies: CLUSTER,
    share: 'topics',
  }),
  'deleting/group': kind({
    description: 'The same for the offsets of a consumer group, which outlive the group',
    path: ['group', 'brokerGroup'],
    owners: [],
    codec: decimalTimeCodec,
    copies: CLUSTER,
    share: 'none: the write budget',
  }),
} satisfies Record<string, MetadataKindOptions>;

interface MetadataKindOptions extends Kind {
  readonly codec: NonNullable<Kind['codec']>;
  /**
   * The `deletion` of each record is that of its topic when it was written. So the record is also
   * obsolete if its writer had not yet learned of a deletion.
   */
  readonly namesTopicDeletion?: boolean;
}

export const METADATA = new Schema(KINDS);

export type MetadataKind = keyof typeof KINDS;
export type MetadataPath<Name extends MetadataKind> = PathOf<(typeof KINDS)[Name]>;
export type MetadataValue<Name extends MetadataKind> = ValueOf<(typeof KINDS)[Name]>;

/** The key and the bytes of a record to write; null deletes it. */
export type MetadataEntry = readonly [key: string, value: Buffer | null];

export function metadataEntry<Name extends MetadataKind>(
  name: Name,
  path: MetadataPath<Name>,
  value: MetadataValue<Name> | null,
): MetadataEntry {
  return [METADATA.key(name, ...path), value === null ? null : METADATA.encode(name, value)];
}

/** The kind whose record is deleted when an owner is. */
const OWNER_KINDS = { topic: 'topic', group: 'group', brokerGroup: 'broker' } as const;

export function ownerKey(owner: Owner, name: string): string {
  return METADATA.key(OWNER_KINDS[owner], name);
}

/**
 * @param deletionOf the version of the last deletion of a key; null if none is known
 * @returns the deletion that has made a record obsolete; null if the record is current
 */
export function endingDeletion(
  { key, version, deletion: named }: MetadataRecord,
  deletionOf: (key: string) => MetadataVersion | null,
): MetadataVersion | null {
  const parsed = METADATA.parse(key);
  if (parsed === null) return null;
  const { namesTopicDeletion = false }: MetadataKindOptions = KINDS[parsed.kind];
  for (const { owner, name } of METADATA.ownersOf(parsed)) {
    const deletion = deletionOf(ownerKey(owner, name));
    const isUnaware = namesTopicDeletion && owner === 'topic' && isNewer(deletion, named);
    if (isUnaware || !isNewer(version, deletion)) return deletion;
  }
  return null;
}

/** Whether the codec of its kind accepts a value. A kind of a newer version is passed on unread. */
export function isDecodable(key: string, value: Buffer): boolean {
  const parsed = METADATA.parse(key);
  try {
    if (parsed?.kind === 'topic')
      return METADATA.decode('topic', value).topic.name === parsed.path[0];
    if (parsed?.kind === 'group') return METADATA.decode('group', value).name === parsed.path[0];
    if (parsed !== null) METADATA.decode(parsed.kind, value);
    return true;
  } catch {
    return false;
  }
}
