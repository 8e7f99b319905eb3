import {
  type BinaryReader,
  type BinaryWriter,
  decodeClusterGroup,
  decodeClusterTopic,
  encodeClusterGroup,
  encodeClusterTopic,
  encodeStart,
  startKey,
} from '@raftmq/broker-store/schema';
import { groupOfGroupTopic } from '@raftmq/protocol';
import {
  type ClusterTopic,
  type GroupConfig,
  type TopicConfig,
  type TopicType,
} from '../../messaging.js';
import {
  isNewer,
  type MetadataRecord,
  type MetadataTable,
  pendingWork,
  readRecord,
  writeRecord,
} from '../tables/metadata-table.js';
import { type ApplyContext, type CommandKind } from './command-kind.js';

/**
 * Enables versioned metadata, which this broker group shares with the others. Written once all
 * replicas support it, and again when the broker group has caught up with the cluster.
 */
export interface OpenMetadata {
  readonly kind: 'open-metadata';
  readonly brokerGroup: string;
  /** Whether the broker group has caught up and may serve clients. */
  readonly joined: boolean;
}

/** Merges metadata records. A record that is not newer than the local version has no effect. */
export interface MergeMetadata {
  readonly kind: 'merge-metadata';
  /** Tombstones up to this counter are discarded. */
  readonly forgotten: number;
  readonly records: readonly MetadataRecord[];
}

export const openMetadataKind: CommandKind<OpenMetadata> = {
  number: 50,
  write: (writer, command) => {
    writer.text(command.brokerGroup);
    writer.flag(command.joined);
  },
  read: (reader) => ({
    kind: 'open-metadata',
    brokerGroup: reader.text(),
    joined: reader.flag(),
  }),
  apply: (context, { brokerGroup, joined }) => {
    const { tables } = context;
    const { metadata } = tables;
    if (!metadata.isOpen) {
      metadata.open(brokerGroup);
      // For conflicts that predate versioning, explicit creation wins over automatic creation.
      for (const { config } of byName(tables.topics))
        noteTopic(context, config, { onDemand: config.type === 'NORMAL', scope: 'here' });
      for (const { config } of byName(tables.groups))
        noteGroup(context, config, { onDemand: !config.fifo });
    }
    if (joined && !metadata.joined) metadata.join();
    return null;
  },
};

/**
 * Sorts rows by name, so that all replicas assign the same versions. Map order differs on a replica
 * that has restarted.
 */
function byName<T>(rows: ReadonlyMap<string, T>): readonly T[] {
  return [...rows.keys()].sort().map((name) => rows.get(name)!);
}

export const mergeMetadataKind: CommandKind<MergeMetadata> = {
  number: 51,
  write: (writer, command) => {
    writer.varint(command.forgotten);
    writer.varint(command.records.length);
    for (const record of command.records) writeRecord(writer, record);
  },
  read: (reader) => {
    const forgotten = reader.varint();
    const records: MetadataRecord[] = [];
    for (let left = reader.count(1); left > 0; left--) records.push(readRecord(reader));
    return { kind: 'merge-metadata', forgotten, records };
  },
  apply: (context, { forgotten, records }) => {
    const { tables, index } = context;
    const { metadata } = tables;
    // These records affect the routes of all topics.
    const routeKeys = [`broker-state/${metadata.brokerGroup}`, `drained/${metadata.brokerGroup}`];
    for (const record of records) {
      const isTaken = metadata.merge(record, index);
      if (isTaken && routeKeys.includes(record.key)) context.topicChanged('', false);
    }
    metadata.forget(forgotten);
    return null;
  },
};

/**
 * The scope of a change to a topic or consumer group.
 * - `here`: the topic's queues are on this broker group only.
 * - `followed`: the change reconciles a record from another broker group.
 * - absent: the change applies to the whole cluster.
 */
export type ChangeScope = 'here' | 'followed';

const changeScopes: readonly (ChangeScope | undefined)[] = [undefined, 'here', 'followed'];

/** Writes the optional last byte of a command. */
export function writeScope(writer: BinaryWriter, scope: ChangeScope | undefined): void {
  if (scope !== undefined) writer.byte(changeScopes.indexOf(scope));
}

export function readScope(reader: BinaryReader): { readonly scope?: ChangeScope } {
  if (reader.remainingBytes === 0) return {};
  return { scope: changeScopes[reader.byte()] ?? reader.fail('has an unknown scope') };
}

/** How a topic or consumer group was created or updated. */
export interface Change {
  /** Created on first use with defaults, so another broker group's definition takes precedence. */
  readonly onDemand: boolean;
  readonly scope?: ChangeScope | undefined;
}

/**
 * Topic types whose message order depends on queue placement. A new broker group gets queues of
 * these topics only on request.
 */
const orderedTypes: ReadonlySet<TopicType> = new Set(['FIFO', 'LITE', 'MIXED']);

/** Records a local creation or update of a topic in the shared metadata. */
export function noteTopic(
  { tables, index }: Pick<ApplyContext, 'tables' | 'index'>,
  topic: TopicConfig,
  { onDemand, scope }: Change,
): void {
  const { metadata } = tables;
  if (!metadata.isOpen) return;
  const key = `topic/${topic.name}`;
  const value = metadata.value(key);
  const known = value === null ? null : decodeClusterTopic(value);
  const isHere = scope === 'here' || groupOfGroupTopic(topic.name) !== null;
  const isEverywhere = known === null ? !isHere : known.brokerGroups === null || !isHere;
  const brokerGroups =
    isEverywhere && !orderedTypes.has(topic.type) ? null : namesOf(metadata, known, isEverywhere);
  metadata.put(key, encodeClusterTopic({ topic, brokerGroups }), index, onDemand);
}

function namesOf(
  metadata: MetadataTable,
  known: ClusterTopic | null,
  all: boolean,
): readonly string[] {
  const names = new Set(known?.brokerGroups);
  names.add(metadata.brokerGroup);
  if (all) {
    for (const { key, value } of metadata.records('broker')) {
      if (value !== null) names.add(key.slice('broker/'.length));
    }
  }
  return [...names].sort();
}

/**
 * Updates a record's pending work after a reconciliation step. Work remains if the record or the
 * local state has changed since the step was planned.
 * @param actual the current local topic or group; null if there is none
 */
export function noteFollowed(
  metadata: MetadataTable,
  key: string,
  actual: TopicConfig | GroupConfig | null,
): void {
  const row = metadata.row(key);
  if (row === undefined) return;
  const wanted = wantedHere(metadata, row.record);
  // The old topic or group must still be deleted first, whatever its configuration is now.
  if (actual !== null && row.pending === pendingWork.RECREATE) return;
  metadata.follow(key, isSame(actual, wanted) ? pendingWork.NONE : pendingWork.CHANGE);
}

function wantedHere(
  { brokerGroup }: MetadataTable,
  { key, value }: MetadataRecord,
): TopicConfig | GroupConfig | null {
  if (value === null) return null;
  if (key.startsWith('group/')) return decodeClusterGroup(value);
  const { topic, brokerGroups } = decodeClusterTopic(value);
  return brokerGroups?.includes(brokerGroup) === false ? null : topic;
}

function isSame(
  actual: TopicConfig | GroupConfig | null,
  wanted: TopicConfig | GroupConfig | null,
): boolean {
  if (actual === null || wanted === null) return actual === wanted;
  if (!('type' in actual))
    return encodeClusterGroup(actual).equals(encodeClusterGroup(wanted as GroupConfig));
  const { type, permission, queues, minReadQueues } = wanted as TopicConfig;
  // A topic of type LITE keeps its queue count.
  return (
    actual.type === type &&
    actual.permission === permission &&
    actual.minReadQueues === minReadQueues &&
    (type === 'LITE' || actual.queues === queues)
  );
}

/**
 * Records when a consumer group started in a topic, so that other broker groups deliver the
 * messages stored since then.
 */
export function noteStart(
  { tables, index, nowMs }: ApplyContext,
  { group, topic }: { readonly group: string; readonly topic: string },
): void {
  const key = startKey(group, topic);
  if (tables.metadata.value(key) !== null) return;
  tables.metadata.put(key, encodeStart(nowMs, tables.clock.corrections), index);
}

/** Records the deletion of a topic or group, and removes its start and retention records. */
export function noteDeletion(
  { tables, index }: Pick<ApplyContext, 'tables' | 'index'>,
  kind: 'topic' | 'group',
  name: string,
  scope: ChangeScope | undefined,
  retainOffsets = false,
): void {
  const { metadata } = tables;
  const key = `${kind}/${name}`;
  const before = metadata.row(key)?.record;
  if (scope === 'followed') noteFollowed(metadata, key, null);
  else metadata.remove(key, index, retainOffsets);
  const after = metadata.row(key)?.record;
  if (before === undefined || after === undefined) return;
  const deletion = after.value === null ? after.version : after.deletion;
  const limits = kind === 'topic' ? metadata.row(`retention/${name}`)?.record : undefined;
  if (limits !== undefined && isNewer(deletion, limits.version)) metadata.remove(limits.key, index);
  const starts = new Map<string, MetadataRecord>();
  const [prefix, suffix] = kind === 'group' ? [`start/${name}/`, ''] : ['', `/${name}`];
  for (const start of metadata.records('start'))
    if (start.key.startsWith(prefix) && start.key.endsWith(suffix)) starts.set(start.key, start);
  for (const start of byName(starts))
    if (isNewer(deletion, start.version)) metadata.remove(start.key, index);
}

/** Records a local creation or update of a consumer group in the shared metadata. */
export function noteGroup(
  { tables, index }: Pick<ApplyContext, 'tables' | 'index'>,
  group: GroupConfig,
  { onDemand }: Change,
): void {
  if (!tables.metadata.isOpen) return;
  tables.metadata.put(`group/${group.name}`, encodeClusterGroup(group), index, onDemand);
}
