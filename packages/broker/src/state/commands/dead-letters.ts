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
    row.resolved.add(command.offset);
    tables.changed(row);
    return null;
  },
};

/**
 * Marks waiting dead letters as discarded. The result is the offsets that it marked, which lack those
 * that would exceed the limit on ranges.
 */
export interface MarkDiscarded {
  readonly kind: 'mark-discarded';
  /** The dead-letter topic. The epoch distinguishes it from a recreated topic. */
  readonly topic: string;
  readonly topicEpoch: number;
  /** The first retained offset. The marks below it no longer count toward the limit. */
  readonly minOffset: number;
  readonly offsets: readonly number[];
}

export const markDiscardedKind: CommandKind<MarkDiscarded> = {
  number: 44,
  write: (writer, command) => {
    writer.text(command.topic);
    writer.varint(command.topicEpoch);
    writer.varint(command.minOffset);
    writer.varint(command.offsets.length);
    for (const offset of command.offsets) writer.varint(offset);
  },
  read: (reader) => ({
    kind: 'mark-discarded',
    topic: reader.text(),
    topicEpoch: reader.varint(),
    minOffset: reader.varint(),
    offsets: Array.from({ length: reader.count(1) }, () => reader.varint()),
  }),
  apply: ({ tables }, { topic, topicEpoch, minOffset, offsets }) => {
    const row = tables.topics.get(topic);
    if (row?.epoch !== topicEpoch)
      return new MqError('TOPIC_NOT_FOUND', `topic ${topic} was deleted while this request ran`);
    const { resolved, discarded } = row;
    resolved.dropBelow(minOffset);
    discarded.dropBelow(minOffset);
    const marked: number[] = [];
    for (const offset of offsets) {
      if (resolved.has(offset) || resolved.full(offset) || discarded.full(offset)) continue;
      resolved.add(offset);
      discarded.add(offset);
      marked.push(offset);
    }
    tables.changed(row);
    return marked;
  },
};
