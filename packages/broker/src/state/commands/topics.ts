import { MqError } from '@raftmq/base';
import { readTopic, writeTopic } from '@raftmq/broker-store/schema';
import { type TopicConfig } from '../../messaging.js';
import { TopicRow } from '../tables/tables.js';
import { type ApplyContext, type CommandKind } from './command-kind.js';
import {
  noteDeletion,
  noteFollowed,
  noteTopic,
  readScope,
  type ChangeScope,
  writeScope,
} from './metadata.js';

export interface PutTopic {
  readonly kind: 'put-topic';
  readonly topic: TopicConfig;
  /** Leaves an existing topic unchanged. */
  readonly ifMissing: boolean;
  /** Allows reducing the queue count. */
  readonly mayShrink?: boolean;
  readonly scope?: ChangeScope;
}

export interface DeleteTopic {
  readonly kind: 'delete-topic';
  readonly name: string;
  readonly scope?: ChangeScope;
}

/** Stored in the byte of the `ifMissing` flag. */
const MAY_SHRINK = 2;

export const putTopicKind: CommandKind<PutTopic> = {
  number: 1,
  write: (writer, command) => {
    writer.byte(command.mayShrink === true ? MAY_SHRINK : Number(command.ifMissing));
    writeTopic(writer, command.topic);
    writeScope(writer, command.scope);
  },
  read: (reader) => {
    const mode = reader.byte();
    if (mode > MAY_SHRINK) reader.fail(`has flag ${mode}`);
    return {
      kind: 'put-topic',
      ifMissing: mode === 1,
      ...(mode === MAY_SHRINK ? { mayShrink: true } : {}),
      topic: readTopic(reader),
      ...readScope(reader),
    };
  },
  apply: putTopic,
};

export const deleteTopicKind: CommandKind<DeleteTopic> = {
  number: 2,
  write: (writer, command) => {
    writer.text(command.name);
    writeScope(writer, command.scope);
  },
  read: (reader) => ({ kind: 'delete-topic', name: reader.text(), ...readScope(reader) }),
  apply: (context, { name, scope }) => {
    const { tables } = context;
    noteDeletion(context, 'topic', name, scope);
    const topic = tables.topics.get(name);
    if (topic === undefined) return null;
    tables.deleteTopic(topic);
    context.topicChanged(name, true);
    return null;
  },
};

function putTopic(context: ApplyContext, command: PutTopic): MqError | null {
  const { tables, index } = context;
  const { scope, ifMissing } = command;
  const { name } = command.topic;
  const row = tables.topics.get(name);
  const note = (config: TopicConfig): void => {
    if (scope === 'followed') noteFollowed(tables.metadata, 'topic', name, config);
    else noteTopic(context, config, { onDemand: ifMissing, scope });
  };
  if (row === undefined) {
    const created = new TopicRow(command.topic, index);
    created.createdAtMs = context.nowMs;
    tables.putTopic(created);
    note(command.topic);
    context.topicChanged(name, false);
    return null;
  }
  const config = topicAfter(row.config, command);
  if (config instanceof MqError) return config;
  if (config === row.config) return null;
  // A queue that was only readable has no messages, unless it has a row.
  const readQueues = Math.max(row.config.queues, row.queues.length);
  const ends = Array.from({ length: readQueues }, (_, id) => row.queues[id]?.endOffset ?? 0);
  row.queueChanges.note(row.config, config, ends);
  // Save a row for the last queue even if it is empty: it records the previous queue count.
  if (config.queues < readQueues) tables.changed(tables.queue(row, readQueues - 1));
  note(config);
  row.config = config;
  tables.queuesChanged(row);
  tables.changed(row);
  context.topicChanged(name, false);
  return null;
}

/** The configuration of an existing topic after the command; `before` itself if it is skipped. */
export function topicAfter(
  before: TopicConfig,
  { topic, ifMissing, mayShrink }: Pick<PutTopic, 'topic' | 'ifMissing' | 'mayShrink'>,
): TopicConfig | MqError {
  if (ifMissing) return before;
  if (before.type === 'LITE' && topic.queues !== before.queues) {
    return new MqError(
      'PRECONDITION_FAILED',
      `topic ${topic.name} is of type LITE: it keeps its ${before.queues} queues, as each lite topic stays in its queue`,
    );
  }
  if (topic.queues < before.queues && mayShrink !== true) {
    return new MqError(
      'PRECONDITION_FAILED',
      `topic ${topic.name} was changed to ${before.queues} queues while this request ran; run the command again to set ${topic.queues}`,
    );
  }
  return topic;
}
