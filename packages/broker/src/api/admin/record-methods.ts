import { MqError } from '@raftmq/base';
import { noGroup, storedOriginField, storedTopic } from '@raftmq/protocol';
import { type RawMethod } from '@raftmq/rpc';
import { cursorSnapshot } from '../../leader/copies/queue-snapshots.js';
import { checkDiskSpace } from '../common/send-admission.js';
import { type AdminContext, asResult, atLeader, inResult } from './admin-method.js';
import { type RecordSource } from './admin-source.js';

const TIMER_NAMES_MAX = 1_024;

/** The methods that read and append messages exactly as they are stored. */
export function recordMethods(context: AdminContext, source: RecordSource): readonly RawMethod[] {
  const { services } = context;
  return [
    atLeader(context, 'DescribeQueues', inResult, async ({ topic, withOffsets }) => {
      const { snapshots } = source;
      return {
        topics: await snapshots.topics(topic, withOffsets),
        brokerGroups: snapshots.brokerGroups().map(({ name, state }) => ({ name, state })),
        groups: withOffsets ? snapshots.groups() : [],
      };
    }),
    atLeader(context, 'ReadRecords', inResult, async (request) => {
      const { topic, queueId, offset, countMax, originsOnly } = request;
      const { records, ...page } = await source.reader.read(topic, queueId, offset, countMax);
      return {
        ...page,
        records: Buffer.concat(originsOnly ? records.map(storedOriginField) : records),
      };
    }),
    atLeader(context, 'AppendRecords', inResult, async (request) => {
      checkDiskSpace(services);
      return { cursor: cursorSnapshot(await source.appender.append(request)) };
    }),
    atLeader(context, 'ListTimers', inResult, async ({ topic, from }) => {
      const { timers, next, lastId } = await source.reader.timers(from ?? { dueMs: 0, id: 0 });
      const listed = timers.map(({ dueMs, id, record }) => ({
        dueMs,
        id,
        topic: storedTopic(record),
        origin: storedOriginField(record),
      }));
      return {
        timers: listed.filter((timer) => topic === '' || timer.topic === topic),
        next: next ?? undefined,
        lastId,
      };
    }),
    atLeader(context, 'ReadTimers', inResult, ({ timers }) =>
      source.reader.timersNamed(limited(timers)),
    ),
    atLeader(context, 'RecallCopiedTimers', asResult, ({ timers }) =>
      source.reader.recallCopies(limited(timers)),
    ),
    atLeader(context, 'AdvanceOffsets', asResult, async ({ group, topic, generation, offsets }) => {
      const { metadata, consumers } = services.messaging;
      // A commit would create a missing group with default settings.
      if (metadata.group(group) === null) throw noGroup(group);
      const queueCount = source.snapshots.queueCount(topic, generation);
      const byQueue = new Map(offsets.map(({ queueId, offset }) => [queueId, offset]));
      if (byQueue.size > queueCount)
        throw new MqError('BAD_REQUEST', `topic ${topic} has fewer than ${byQueue.size} queues`);
      await Promise.all(
        [...byQueue].map(([queueId, offset]) =>
          consumers.updateOffset({ group, topic, queueId }, offset),
        ),
      );
    }),
  ];
}

function limited<T>(timers: readonly T[]): readonly T[] {
  if (timers.length <= TIMER_NAMES_MAX) return timers;
  throw new MqError(
    'BAD_REQUEST',
    `the request names ${timers.length} timers; the limit is ${TIMER_NAMES_MAX}`,
  );
}
