import { MqError } from '@raftmq/base';
import { type BinaryReader, type BinaryWriter } from '@raftmq/broker-store/schema';
import { newDelivery } from '../deliveries/rows.js';
import { namesEpoch } from '../deliveries/group-deliveries.js';
import { type GroupRow, type Tables, type TopicRow } from '../tables/tables.js';
import { type ApplyContext, type CommandKind } from './command-kind.js';
import { noteStart } from './metadata.js';
import { readName, writeName, type DeliveryName } from './delivery.js';

/** Commits a consumer offset: all messages below it are consumed. For `epoch` see `namesEpoch`. */
export type CommitOffset = {
  readonly kind: 'commit-offset';
  readonly epoch: number;
  readonly offset: number;
} & DeliveryName;

/** A consumer offset in one queue. */
export interface QueuePlace {
  readonly queueId: number;
  readonly offset: number;
}

interface TopicPlaces {
  readonly group: string;
  readonly topic: string;
  readonly epoch: number;
  readonly places: readonly QueuePlace[];
}

/** Resets consumer offsets in either direction, and drops the queues' leases and attempt counts. */
export type ResetOffsets = { readonly kind: 'reset-offsets' } & TopicPlaces;

/** Sets a group's start offsets in queues that it has never read. Other queues are unchanged. */
export type OpenQueues = { readonly kind: 'open-queues' } & TopicPlaces;

/** Deletes a group's offsets, leases and attempt counts in a topic, as if it had never read it. */
export type DeleteOffsets = { readonly kind: 'delete-offsets' } & Omit<TopicPlaces, 'places'>;

/** A queue's committed offset before a reset; 0 if the group had never read the queue. */
export interface PlacedQueue {
  readonly queueId: number;
  readonly before: number;
}

export const commitOffsetKind: CommandKind<CommitOffset> = {
  number: 40,
  write: (writer, command) => {
    writeName(writer, command);
    writer.varint(command.epoch);
    writer.varint(command.offset);
  },
  read: (reader) => {
    const name = readName(reader);
    return {
      kind: 'commit-offset',
      ...name,
      epoch: reader.varint(),
      offset: reader.varint(),
    };
  },
  apply: commitOffset,
};

export const resetOffsetsKind: CommandKind<ResetOffsets> = {
  number: 41,
  write: writePlaces,
  read: (reader) => ({ kind: 'reset-offsets', ...readPlaces(reader) }),
  apply: resetOffsets,
};

export const openQueuesKind: CommandKind<OpenQueues> = {
  number: 42,
  write: writePlaces,
  read: (reader) => ({ kind: 'open-queues', ...readPlaces(reader) }),
  apply: openQueues,
};

export const deleteOffsetsKind: CommandKind<DeleteOffsets> = {
  number: 45,
  write: (writer, { group, topic, epoch }) => {
    writer.text(group);
    writer.text(topic);
    writer.varint(epoch);
  },
  read: (reader) => ({
    kind: 'delete-offsets',
    group: reader.text(),
    topic: reader.text(),
    epoch: reader.varint(),
  }),
  apply: ({ tables }, command) => {
    const found = find(tables, command);
    if (found instanceof MqError) return found;
    tables.deleteOffsets(found.group, command.topic);
    return null;
  },
};

/** @returns the resulting committed offset */
function commitOffset({ tables }: ApplyContext, command: CommitOffset): number | MqError {
  const found = find(tables, command);
  if (found instanceof MqError) return found;
  const { queueId, offset } = command;
  if (offset > endOf(found.topic, queueId)) return behindEnd(command, offset);
  const row = tables.openDelivery(found.group, command.topic, queueId);
  row.state.skipTo(offset);
  tables.deliveryChanged(row);
  tables.queueTouched(row);
  return row.state.committedOffset;
}

function resetOffsets(
  { tables, index }: ApplyContext,
  command: ResetOffsets,
): readonly PlacedQueue[] | MqError {
  const found = find(tables, command);
  if (found instanceof MqError) return found;
  const wrong = command.places.find((place) => place.offset > endOf(found.topic, place.queueId));
  if (wrong !== undefined) return behindEnd({ ...command, ...wrong }, wrong.offset);
  return command.places.map(({ queueId, offset }) => {
    const row = tables.openDelivery(found.group, command.topic, queueId);
    const before = row.state.committedOffset;
    row.state = newDelivery(found.group.config.fifo, offset, index);
    tables.deliveryChanged(row);
    tables.queueTouched(row);
    return { queueId, before };
  });
}

function openQueues(context: ApplyContext, command: OpenQueues): MqError | null {
  const { tables, index } = context;
  const found = find(tables, command);
  if (found instanceof MqError) return found;
  if (found.group.config.consumeFrom?.kind === 'last') noteStart(context, command);
  for (const { queueId, offset } of command.places) {
    if (tables.delivery(command.group, command.topic, queueId) !== undefined) continue;
    const row = tables.openDelivery(found.group, command.topic, queueId);
    const start = Math.min(offset, endOf(found.topic, queueId));
    row.state = newDelivery(found.group.config.fifo, start, index);
    tables.deliveryChanged(row);
    tables.queueTouched(row);
  }
  return null;
}

function find(
  tables: Tables,
  command: { readonly group: string; readonly topic: string; readonly epoch: number },
): { readonly group: GroupRow; readonly topic: TopicRow } | MqError {
  const group = tables.groups.get(command.group);
  const topic = tables.topics.get(command.topic);
  if (topic === undefined || topic.epoch > command.epoch) {
    return new MqError(
      'TOPIC_NOT_FOUND',
      `topic ${command.topic} was deleted while this request ran`,
    );
  }
  if (group === undefined || namesEpoch(topic, group) !== command.epoch) {
    return new MqError(
      'CONSUMER_GROUP_NOT_FOUND',
      `consumer group ${command.group} was deleted while this request ran`,
    );
  }
  return { group, topic };
}

function endOf(topic: TopicRow, queueId: number): number {
  return topic.queues[queueId]?.endOffset ?? 0;
}

function behindEnd(name: Omit<DeliveryName, 'group'>, offset: number): MqError {
  return new MqError(
    'ILLEGAL_OFFSET',
    `offset ${offset} is past the end of queue ${name.queueId} of topic ${name.topic}; query the END offset for the highest valid value`,
  );
}

function writePlaces(writer: BinaryWriter, command: TopicPlaces): void {
  writer.text(command.group);
  writer.text(command.topic);
  writer.varint(command.epoch);
  writer.varint(command.places.length);
  for (const { queueId, offset } of command.places) {
    writer.varint(queueId);
    writer.varint(offset);
  }
}

function readPlaces(reader: BinaryReader): TopicPlaces {
  const group = reader.text();
  const topic = reader.text();
  const epoch = reader.varint();
  const places: QueuePlace[] = [];
  for (let left = reader.count(2); left > 0; left--) {
    places.push({ queueId: reader.varint(), offset: reader.varint() });
  }
  return { group, topic, epoch, places };
}
