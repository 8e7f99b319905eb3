import { MqError } from '@raftmq/base';
import { type CommandKind } from './command-kind.js';

/**
 * Marks a dead letter as resent. Has no effect unless its copy, the previous record, was stored.
 */
export interface MarkResent {
  readonly kind: 'mark-resent';
  /** The dead-letter topic. The epoch distinguishes it from a recreated topic. */
  readonly topic: string;
  readonly topicEpoch: number;
  readonly offset: number;
  /** The topic that the copy was sent to. */
  readonly toTopic: string;
}

export const markResentKind: CommandKind<MarkResent> = {
  number: 43,
  write: (writer, command) => {
    writer.text(command.topic);
    writer.varint(command.topicEpoch);
    writer.varint(command.offset);
    writer.text(command.toTopic);
  },
  read: (reader) => ({
    kind: 'mark-resent',
    topic: reader.text(),
    topicEpoch: reader.varint(),
    offset: reader.varint(),
    toTopic: reader.text(),
  }),
  apply: ({ tables, followsStored }, command) => {
    const row = tables.topics.get(command.topic);
    if (row?.epoch !== command.topicEpoch || !followsStored) {
      const gone = followsStored ? command.topic : command.toTopic;
      return new MqError('TOPIC_NOT_FOUND', `topic ${gone} was deleted while this request ran`);
    }
    row.resent.add(command.offset);
    tables.changed(row);
    return null;
  },
};
