import { assert, type GroupMs, MqError, writeInt64 } from '@raftmq/base';
import { timerKey } from '@raftmq/broker-store/schema';
import { storedMessageId, storedTopic } from '@raftmq/protocol';
import { type CommandKind } from './command-kind.js';
import { type TimerName } from '../tables/timers-row.js';

/**
 * Stores a delayed message. `record` is an encoded message that gets its queue, offset, position
 * and store time when the timer fires.
 */
export interface PutTimer {
  readonly kind: 'put-timer';
  readonly dueMs: GroupMs;
  readonly record: Buffer;
}

/**
 * Removes fired timers. Their messages precede this command in the same entry, unless their topic
 * was deleted.
 */
export interface FireTimers {
  readonly kind: 'fire-timers';
  readonly timers: readonly TimerName[];
}

/** Cancels a delayed message. */
export interface RecallTimer extends TimerName {
  readonly kind: 'recall-timer';
}

/** A no-op that fills space which a proposal reserved but did not need. */
export interface Skip {
  readonly kind: 'skip';
  /** The size without the command header. */
  readonly sizeBytes: number;
}

export const putTimerKind: CommandKind<PutTimer> = {
  number: 20,
  write: (writer, command) => {
    writer.varint(command.dueMs);
    writer.bytes(command.record);
  },
  read: (reader) => ({ kind: 'put-timer', dueMs: reader.varint(), record: reader.bytes() }),
  /** Returns the timer's id, or the error for the producer. */
  apply: ({ tables }, { dueMs, record }) => {
    const name = storedTopic(record);
    const topic = tables.topics.get(name);
    if (topic === undefined) {
      return new MqError(
        'TOPIC_NOT_FOUND',
        `topic ${name} was deleted before the message was stored`,
      );
    }
    // The queue offset field is unused while the message is pending. It holds the topic's epoch,
    // which distinguishes the topic from a recreated one.
    writeInt64(record, topic.epoch, 20);
    const { timers } = tables;
    const id = ++timers.lastId;
    tables.changed(timers);
    tables.cold.put(timerKey(dueMs, id), record);
    timers.put({ dueMs, id, record });
    return id;
  },
  terms: ({ record }, sink, position) => {
    const messageId = storedMessageId(record);
    if (messageId !== null) sink.messageId(messageId, position);
  },
};

export const fireTimersKind: CommandKind<FireTimers> = {
  number: 21,
  write: (writer, { timers }) => {
    writer.varint(timers.length);
    for (const { dueMs, id } of timers) {
      writer.varint(dueMs);
      writer.varint(id);
    }
  },
  read: (reader) => {
    const timers: TimerName[] = [];
    for (let left = reader.count(2); left > 0; left--) {
      timers.push({ dueMs: reader.varint(), id: reader.varint() });
    }
    return { kind: 'fire-timers', timers };
  },
  apply: ({ tables, nowMs }, command) => {
    const { timers } = tables;
    for (const { dueMs, id } of command.timers) {
      assert(dueMs <= nowMs, 'no timer fires before its time');
      assert(id <= timers.lastId, 'only timers that were put fire');
      tables.cold.delete(timerKey(dueMs, id));
      timers.over(id, dueMs);
      if (dueMs > timers.firedThroughMs) timers.firedThroughMs = dueMs;
    }
    tables.changed(timers);
    return null;
  },
};

export const recallTimerKind: CommandKind<RecallTimer> = {
  number: 22,
  write: (writer, { dueMs, id }) => {
    writer.varint(dueMs);
    writer.varint(id);
  },
  read: (reader) => ({ kind: 'recall-timer', dueMs: reader.varint(), id: reader.varint() }),
  apply: ({ tables }, { dueMs, id }) => {
    const { timers } = tables;
    assert(id <= timers.lastId, 'only timers that were put are recalled');
    tables.cold.delete(timerKey(dueMs, id));
    timers.over(id, dueMs);
    tables.changed(timers);
    return null;
  },
};

export const skipKind: CommandKind<Skip> = {
  number: 23,
  write: (writer, { sizeBytes }) => {
    for (let i = 0; i < sizeBytes; i++) writer.byte(0);
  },
  read: (reader) => {
    const sizeBytes = reader.remainingBytes;
    reader.discard();
    return { kind: 'skip', sizeBytes };
  },
  apply: () => null,
};
