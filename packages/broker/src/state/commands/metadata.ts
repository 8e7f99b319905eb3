import { type GroupMs } from '@raftmq/base';
import {
  type BinaryReader,
  type BinaryWriter,
  isSameGroup,
  isSameTopic,
  METADATA,
  type MetadataEntry,
  metadataEntry,
  type MetadataRecord,
  pendingWork,
  readRecord,
  writeRecord,
} from '@raftmq/broker-store/schema';
import { groupOfGroupTopic } from '@raftmq/protocol';
import {
  type ClusterTopic,
  type GroupConfig,
  type TopicConfig,
  type TopicType,
} from '../../messaging.js';
import { type MetadataTable } from '../tables/metadata-table.js';
import { type Tables } from '../tables/tables.js';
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
    const { brokerGroup } = metadata;
    const routeKeys = [
      METADATA.key('broker-state', brokerGroup),
      METADATA.key('drained', brokerGroup),
    ];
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
  const known = metadata.get('topic', topic.name);
  const isHere = scope === 'here' || groupOfGroupTopic(topic.name) !== null;
  const isEverywhere = known === null ? !isHere : known.brokerGroups === null || !isHere;
  const brokerGroups =
    isEverywhere && !orderedTypes.has(topic.type) ? null : namesOf(metadata, known, isEverywhere);
  const value = METADATA.encode('topic', { topic, brokerGroups });
  metadata.put(METADATA.key('topic', topic.name), value, index, onDemand);
}

function namesOf(
  metadata: MetadataTable,
  known: ClusterTopic | null,
  all: boolean,
): readonly string[] {
  const names = new Set(known?.brokerGroups);
  names.add(metadata.brokerGroup);
  if (all) for (const { path } of metadata.current('broker')) names.add(path[0]);
  return [...names].sort();
}

/**
 * Updates a record's pending work after a reconciliation step. Work remains if the record or the
 * local state has changed since the step was planned.
 * @param actual the current local topic or group; null if there is none
 */
export function noteFollowed(
  metadata: MetadataTable,
  kind: 'topic' | 'group',
  name: string,
  actual: TopicConfig | GroupConfig | null,
): void {
  const key = METADATA.key(kind, name);
  const row = metadata.row(key);
  if (row === undefined) return;
  const wanted = kind === 'group' ? metadata.get(kind, name) : topicWantedHere(metadata, name);
  // The old topic or group must still be deleted first, whatever its configuration is now.
  if (actual !== null && row.pending === pendingWork.RECREATE) return;
  metadata.follow(key, isSame(actual, wanted) ? pendingWork.NONE : pendingWork.CHANGE);
}

function topicWantedHere(metadata: MetadataTable, name: string): TopicConfig | null {
  const known = metadata.get('topic', name);
  return known?.brokerGroups?.includes(metadata.brokerGroup) === false
    ? null
    : (known?.topic ?? null);
}

function isSame(
  actual: TopicConfig | GroupConfig | null,
  wanted: TopicConfig | GroupConfig | null,
): boolean {
  if (actual === null || wanted === null) return actual === wanted;
  if (!('type' in actual)) return isSameGroup(actual, wanted as GroupConfig);
  const topic = wanted as TopicConfig;
  // A topic of type LITE keeps its queue count.
  return isSameTopic(actual, topic.type === 'LITE' ? { ...topic, queues: actual.queues } : topic);
}

/**
 * Records when a consumer group started in a topic, so that other broker groups deliver the
 * messages stored since then.
 */
export function noteStart(
  { tables, index, nowMs }: ApplyContext,
  { group, topic }: { readonly group: string; readonly topic: string },
): void {
  const [key, value] = startEntry(tables, group, topic, nowMs);
  if (tables.metadata.value(key) === null) tables.metadata.put(key, value!, index);
}

/** Other broker groups read the record, so its time is corrected. */
export function startEntry(
  { clock }: Tables,
  group: string,
  topic: string,
  startedAtMs: GroupMs,
): MetadataEntry {
  return metadataEntry('start', [group, topic], clock.corrections.toWallMs(startedAtMs));
}

/** The recorded start as a time of this broker group, and the index of the entry that brought it. */
export function recordedStart(
  { metadata, clock }: Tables,
  group: string,
  topic: string,
): { readonly startedAtMs: GroupMs; readonly index: number } | null {
  const row = metadata.find('start', group, topic);
  if (row === undefined) return null;
  return { startedAtMs: clock.corrections.earliestGroupMs(row.value, row.index), index: row.index };
}

/**
 * Records the deletion of a topic or group. In format version 11, the command itself removes two
 * kinds of their records. The leader removes the others: see `ClusterMetadata.follow`.
 */
export function noteDeletion(
  { tables, index }: Pick<ApplyContext, 'tables' | 'index'>,
  kind: 'topic' | 'group',
  name: string,
  scope: ChangeScope | undefined,
  retainOffsets = false,
): void {
  const { metadata } = tables;
  const key = METADATA.key(kind, name);
  if (scope === 'followed') noteFollowed(metadata, kind, name, null);
  else metadata.remove(key, index, retainOffsets);
  // A removal can discard the owner's tombstone, so find all keys first.
  const kinds = ['retention', 'start'] as const;
  for (const owned of kinds.flatMap((one) => metadata.keysBeforeDeletion(key, one)))
    metadata.remove(owned, index);
}

/** Records a local creation or update of a consumer group in the shared metadata. */
export function noteGroup(
  { tables, index }: Pick<ApplyContext, 'tables' | 'index'>,
  group: GroupConfig,
  { onDemand }: Change,
): void {
  if (!tables.metadata.isOpen) return;
  const key = METADATA.key('group', group.name);
  tables.metadata.put(key, METADATA.encode('group', group), index, onDemand);
}
