import { ANY_ORIGIN, onGroup, onOffsets, onOrigin, onTopic, shareUserOf } from '@raftmq/auth';
import { MqError } from '@raftmq/base';
import { noGroup, storedOriginField, storedTopic } from '@raftmq/protocol';
import { progressSnapshot } from '../../leader/copies/queue-snapshots.js';
import { checkStorage } from '../common/send-admission.js';
import { operations } from './operation.js';
import { readTestOf, requireOrigins } from '../common/retry-permissions.js';
import { collect } from '../../cluster/peers/long-messages.js';

const TIMER_NAMES_MAX = 1_024;

/** Reads and appends messages exactly as they are stored, for mirror, migrate and restore. */
export const RECORD_OPERATIONS = operations({
  DescribeQueues: {
    permission: ({ topic }) => [onTopic(topic, 'Get'), onGroup('', 'Get')],
    audit: null,
    handle: async ({ messaging, clock }, { topic, withOffsets, withPullers, confirmed }) => {
      const { snapshots, appender } = messaging.records;
      if (withPullers && topic === '')
        throw new MqError('BAD_REQUEST', 'with_pullers needs a topic');
      let topics = await snapshots.topics(topic, withOffsets, withPullers);
      if (confirmed) {
        // Read first: the confirmation does not cover a later append.
        topics = await collect(clock, topics);
        await appender.confirm();
      }
      return {
        topics,
        brokerGroups: snapshots.brokerGroups().map(({ name, state }) => ({ name, state })),
        groups: withOffsets ? snapshots.groups() : [],
      };
    },
  },
  ReadRecords: {
    permission: ({ topic }) => [onTopic(topic, 'Get')],
    audit: null,
    handle: async ({ messaging }, request, caller) => {
      const { topic, queueId, offset, countMax, originsOnly } = request;
      const { records, ...page } = await messaging.records.reader.read(
        topic,
        queueId,
        offset,
        countMax,
      );
      requireOrigins({ messaging }, caller, records, 'Sub', 'Get');
      return {
        ...page,
        records: Buffer.concat(originsOnly ? records.map(storedOriginField) : records),
      };
    },
  },
  AppendRecords: {
    permission: ({ topic }) => [
      onTopic(topic, 'Update'),
      onTopic(topic, 'Pub'),
      ...onOrigin(topic, ANY_ORIGIN),
    ],
    audit: ({ topic }) => ({ resource: `Topic:${topic}`, repeats: 'stream' }),
    handle: async (services, request, caller) => {
      checkStorage(services, request.topic);
      const user = shareUserOf(caller);
      const { topic, copies } = request;
      if (user !== null && services.quotas.isActive) {
        const sizeBytes = copies.reduce((total, { record }) => total + record.length, 0);
        services.quotas.admitSend(caller, topic, services.ownGroup, copies.length, sizeBytes);
      }
      return {
        cursor: progressSnapshot(
          await services.messaging.records.appender.append({ ...request, user }),
        ),
      };
    },
  },
  ListTimers: {
    permission: ({ topic }) => [onTopic(topic, 'Get')],
    audit: null,
    handle: async ({ messaging }, { topic, from }, caller) => {
      const { timers, next, lastId } = await messaging.records.reader.timers(
        from ?? { dueMs: 0, id: 0 },
      );
      const mayRead = readTestOf({ messaging }, caller, 'Get');
      const listed = timers
        .filter(({ record }) => (topic === '' || storedTopic(record) === topic) && mayRead(record))
        .map(({ dueMs, id, record }) => ({
          dueMs,
          id,
          topic: storedTopic(record),
          origin: storedOriginField(record),
          clockOffsetMs: messaging.clockCorrections.offsetMs,
        }));
      return { timers: listed, next: next ?? undefined, lastId };
    },
  },
  ReadTimers: {
    // An ID can identify a message of any topic.
    permission: () => [onTopic('', 'Get')],
    audit: null,
    handle: async ({ messaging }, request) => {
      const { timers, count } = await messaging.records.reader.timersNamed(limited(request.timers));
      const { offsetMs } = messaging.clockCorrections;
      return { timers: timers.map((one) => ({ ...one, dueMs: one.dueMs + offsetMs })), count };
    },
  },
  RecallCopiedTimers: {
    // An ID can identify a message of any topic.
    permission: () => [onTopic('', 'Update')],
    audit: () => ({ resource: 'Topic:*', repeats: 'stream' }),
    handle: ({ messaging }, { timers }) => messaging.records.reader.recallCopies(limited(timers)),
  },
  AdvanceOffsets: {
    permission: ({ group, topic }) => onOffsets(group, topic),
    audit: ({ group, topic }) => ({
      resource: `Group:${group}`,
      details: { topic },
      repeats: 'stream',
    }),
    handle: async ({ messaging }, { group, topic, generation, offsets }) => {
      const { metadata, consumers } = messaging;
      // A commit would create a missing group with default settings.
      if (metadata.group(group) === null) throw noGroup(group);
      const queueCount = messaging.records.snapshots.queueCount(topic, generation);
      const byQueue = new Map(offsets.map(({ queueId, offset }) => [queueId, offset]));
      if (byQueue.size > queueCount)
        throw new MqError('BAD_REQUEST', `topic ${topic} has fewer than ${byQueue.size} queues`);
      await Promise.all(
        [...byQueue].map(([queueId, offset]) =>
          consumers.updateOffset({ group, topic, queueId }, offset),
        ),
      );
    },
  },
});

function limited<T>(timers: readonly T[]): readonly T[] {
  if (timers.length <= TIMER_NAMES_MAX) return timers;
  throw new MqError(
    'BAD_REQUEST',
    `the request names ${timers.length} timers; the limit is ${TIMER_NAMES_MAX}`,
  );
}
