import { groupOfGroupTopic } from '@raftmq/protocol';
import {
  type ClusterTopic,
  type GroupConfig,
  type TopicConfig,
  type TopicType,
} from '../../messaging.js';
import { type BinaryReader, type BinaryWriter } from '../common/binary.js';
import {
  decodeClusterGroup,
  decodeClusterTopic,
  encodeStart,
  startKey,
  encodeClusterGroup,
  encodeClusterTopic,
} from '../tables/config-codec.js';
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
 * From here on this broker group knows which of its topics and consumer groups are newer than those of others. Written once
 * all its replicas can read it, and again when it has what the cluster has.
 */
export interface OpenMetadata {
  readonly kind: 'open-metadata';
  readonly brokerGroup: string;
  /** It may serve. */
  readonly joined: boolean;
}

/** Records of other broker groups; an older one than that which is here does nothing. */
export interface MergeMetadata {
  readonly kind: 'merge-metadata';
  /** Deletions up to this counter are forgotten. */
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
      // Of two that differ, from before there were versions, the one that was made on purpose wins.
      for (const { config } of byName(tables.topics))
        noteTopic(context, config, { onDemand: config.type === 'NORMAL', reach: 'here' });
      for (const { config } of byName(tables.groups))
        noteGroup(context, config, { onDemand: !config.fifo });
    }
    if (joined && !metadata.joined) metadata.join();
    return null;
  },
};

/**
 * Each gets a version of its own, the same on all replicas: one that started again has its rows in the order in which they
 * were loaded.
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
    for (const record of records) {
      const isTaken = metadata.merge(record, index);
      // The routes of all topics change with it.
      if (isTaken && record.key === `standing/${metadata.brokerGroup}`)
        context.topicChanged('', false);
    }
    metadata.forget(forgotten);
    return null;
  },
};

/**
 * What a change of a topic or group is for the cluster. `here`: its queues are on this broker group only; `followed`: another
 * broker group made it, and the metadata has it already. Left out: the cluster is to follow.
 */
export type Reach = 'here' | 'followed';

const reaches: readonly (Reach | undefined)[] = [undefined, 'here', 'followed'];

/** The last byte of a command; none when left out, as before there was one. */
export function writeReach(writer: BinaryWriter, reach: Reach | undefined): void {
  if (reach !== undefined) writer.byte(reaches.indexOf(reach));
}

export function readReach(reader: BinaryReader): { readonly reach?: Reach } {
  if (reader.remainingBytes === 0) return {};
  return { reach: reaches[reader.byte()] ?? reader.fail('has an unknown reach') };
}

/** How a topic or group came to be. */
export interface Change {
  /** By its first use, with defaults: another broker group may know better. */
  readonly onDemand: boolean;
  readonly reach?: Reach | undefined;
}

/** The order of their messages hangs on where their queues are: a new broker group gets some only when somebody says so. */
const orderedTypes: ReadonlySet<TopicType> = new Set(['FIFO', 'LITE', 'MIXED']);

/** The cluster has to know of a topic that was made or changed here. */
export function noteTopic(
  { tables, index }: Pick<ApplyContext, 'tables' | 'index'>,
  topic: TopicConfig,
  { onDemand, reach }: Change,
): void {
  const { metadata } = tables;
  if (!metadata.isOpen) return;
  const key = `topic/${topic.name}`;
  const value = metadata.value(key);
  const known = value === null ? null : decodeClusterTopic(value);
  const isHere = reach === 'here' || groupOfGroupTopic(topic.name) !== null;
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
 * This broker group did what it had decided, to be like the others. Since then it may have heard of newer changes, or somebody
 * made one here: then there is more to do.
 * @param made what has the name here now; null = nothing
 */
export function noteFollowed(
  metadata: MetadataTable,
  key: string,
  made: TopicConfig | GroupConfig | null,
): void {
  const row = metadata.row(key);
  if (row === undefined) return;
  const wanted = wantedHere(metadata, row.record);
  // What was to be deleted first is still there, whatever its settings are now.
  if (made !== null && row.pending === pendingWork.REBUILD_ADVICE) return;
  metadata.follow(key, isSame(made, wanted) ? pendingWork.NONE : pendingWork.CHANGE);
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
  made: TopicConfig | GroupConfig | null,
  wanted: TopicConfig | GroupConfig | null,
): boolean {
  if (made === null || wanted === null) return made === wanted;
  if (!('type' in made))
    return encodeClusterGroup(made).equals(encodeClusterGroup(wanted as GroupConfig));
  const { type, permission, queues } = wanted as TopicConfig;
  // Lite topics stay in the queues that they have.
  return (
    made.type === type &&
    made.permission === permission &&
    (type === 'LITE' || made.queues === queues)
  );
}

/** The cluster has to know when a group began in a topic: what comes to queues elsewhere from then on is for it, too. */
export function noteStart(
  { tables, index, nowMs }: ApplyContext,
  { group, topic }: { readonly group: string; readonly topic: string },
): void {
  const key = startKey(group, topic);
  if (tables.metadata.value(key) !== null) return;
  tables.metadata.put(key, encodeStart(nowMs), index);
}

/** The cluster has to know that a topic or group is gone, and where groups began in it. */
export function noteDeletion(
  { tables, index }: Pick<ApplyContext, 'tables' | 'index'>,
  kind: 'topic' | 'group',
  name: string,
  reach: Reach | undefined,
): void {
  const { metadata } = tables;
  const key = `${kind}/${name}`;
  const before = metadata.row(key)?.record;
  if (reach === 'followed') noteFollowed(metadata, key, null);
  else metadata.remove(key, index);
  const after = metadata.row(key)?.record;
  if (before === undefined || after === undefined) return;
  const deletion = after.value === null ? after.version : after.deletion;
  const limits = kind === 'topic' ? metadata.row(`retention/${name}`)?.record : undefined;
  if (limits !== undefined && isNewer(deletion, limits.version)) metadata.remove(limits.key, index);
  const starts = new Map([...metadata.records('start')].map((start) => [start.key, start]));
  for (const start of byName(starts)) {
    const [, group, topic] = start.key.split('/');
    if ((kind === 'group' ? group : topic) !== name || !isNewer(deletion, start.version)) continue;
    metadata.remove(start.key, index);
  }
}

/** The same for a consumer group. */
export function noteGroup(
  { tables, index }: Pick<ApplyContext, 'tables' | 'index'>,
  group: GroupConfig,
  { onDemand }: Change,
): void {
  if (!tables.metadata.isOpen) return;
  tables.metadata.put(`group/${group.name}`, encodeClusterGroup(group), index, onDemand);
}
