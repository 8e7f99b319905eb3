import { MqError } from '@raftmq/base';
import { type TopicConfig } from '../../messaging.js';
import { formatFeature } from '../common/format.js';
import { readTopic, writeTopic } from '../tables/config-codec.js';
import { TopicRow } from '../tables/tables.js';
import { type ApplyContext, type CommandKind } from './command-kind.js';
import {
  noteDeletion,
  noteFollowed,
  noteTopic,
  readReach,
  type Reach,
  writeReach,
} from './metadata.js';

export interface PutTopic {
  readonly kind: 'put-topic';
  readonly topic: TopicConfig;
  /** Leaves an existing topic unchanged. */
  readonly ifMissing: boolean;
  /** Allows reducing the queue count. Older versions cannot decode such a command. */
  readonly mayShrink?: boolean;
  readonly reach?: Reach;
}

export interface DeleteTopic {
  readonly kind: 'delete-topic';
  readonly name: string;
  readonly reach?: Reach;
}

/** Stored in the byte of the `ifMissing` flag. */
const MAY_SHRINK = 2;

export const putTopicKind: CommandKind<PutTopic> = {
  number: 1,
  write: (writer, command) => {
    writer.byte(command.mayShrink === true ? MAY_SHRINK : Number(command.ifMissing));
    writeTopic(writer, command.topic);
    writeReach(writer, command.reach);
  },
  read: (reader) => {
    const how = reader.byte();
    if (how > MAY_SHRINK) reader.fail(`has flag ${how}`);
    return {
      kind: 'put-topic',
      ifMissing: how === 1,
      ...(how === MAY_SHRINK ? { mayShrink: true } : {}),
      topic: readTopic(reader),
      ...readReach(reader),
    };
  },
  needs: ({ topic }) => (topic.minReadQueues === undefined ? null : formatFeature.READ_QUEUES),
  apply: putTopic,
};

export const deleteTopicKind: CommandKind<DeleteTopic> = {
  number: 2,
  write: (writer, command) => {
    writer.text(command.name);
    writeReach(writer, command.reach);
  },
  read: (reader) => ({ kind: 'delete-topic', name: reader.text(), ...readReach(reader) }),
  apply: (context, { name, reach }) => {
    const { tables } = context;
    noteDeletion(context, 'topic', name, reach);
    const topic = tables.topics.get(name);
    if (topic === undefined) return null;
    tables.deleteTopic(topic);
    context.topicChanged(name, true);
    return null;
  },
};

function putTopic(context: ApplyContext, command: PutTopic): MqError | null {
  const { tables, index } = context;
  const { reach, ifMissing } = command;
  const { name } = command.topic;
  const row = tables.topics.get(name);
  const note = (config: TopicConfig): void => {
    if (reach === 'followed') noteFollowed(tables.metadata, `topic/${name}`, config);
    else noteTopic(context, config, { onDemand: ifMissing, reach });
  };
  if (row === undefined) {
    tables.putTopic(new TopicRow(command.topic, index));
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
