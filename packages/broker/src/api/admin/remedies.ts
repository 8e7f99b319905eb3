import { onGroup, onOffsets, shareUserOf } from '@raftmq/auth';
import { MqError } from '@raftmq/base';
import {
  checkGroupName,
  checkTopicName,
  noGroup,
  storedMessageId,
  storedQueueOffset,
  storedStoreTimestampMs,
} from '@raftmq/protocol';
import { type adminProto } from '@raftmq/rpc';
import { RELEASED_MAX } from '../../leader/remedies/early-retries.js';
import { readTestOf } from '../common/retry-permissions.js';
import { checkDiskSpace } from '../common/send-admission.js';
import { orderTestOf } from './group-order.js';
import { operations, type AdminServices } from './operation.js';

const HEADS_MAX = 256;

/** What an operator can do for a consumer group whose messages fail. */
export const REMEDY_OPERATIONS = operations({
  ListQueueHeads: {
    permission: ({ group }) => [onGroup(group, 'Get')],
    audit: null,
    handle: async (services, { group }, caller) => {
      const { messaging, progress, groupClock, stored } = services;
      const { tables } = services.state;
      const isOrdered = await blockingTestOf(services, group);
      const mayRead = readTestOf(services, caller, 'Sub', 'Get');
      const queues = (await progress.of(group))
        .filter(({ topic, lag }) => lag > 0 && isOrdered(topic))
        .map((queue) => {
          const movedAtMs = tables.delivery(group, queue.topic, queue.queueId)?.movedAtMs ?? 0;
          return { ...queue, movedAtMs };
        })
        .sort((a, b) => a.movedAtMs - b.movedAtMs);
      const heads: adminProto.QueueHead[] = [];
      await stored.guarded(shareUserOf(caller), async () => {
        for (const { topic, queueId, maxOffset, movedAtMs } of queues.slice(0, HEADS_MAX)) {
          const record = await messaging.skips.head({ group, topic, queueId });
          if (record === null || !mayRead(record)) continue;
          const queueOffset = storedQueueOffset(record);
          const sinceMs = Math.max(movedAtMs, storedStoreTimestampMs(record));
          heads.push({
            topic,
            queueId,
            queueOffset,
            messageId: storedMessageId(record) ?? '',
            waitingMs: Math.max(0, Math.round(groupClock.wallMs() - sinceMs)),
            behind: Math.max(0, maxOffset - queueOffset - 1),
            mayBeInBatch: messaging.skips.mayBeInBatch({ group, topic, queueId }, record),
          });
        }
      });
      return { heads };
    },
  },
  SkipMessage: {
    permission: ({ group, topic }) => onOffsets(group, topic),
    audit: ({ group, topic, queueId, queueOffset, messageId }, response) => ({
      resource: `Group:${group}`,
      details: { topic, queueId, queueOffset, messageId, skipped: response?.skipped },
    }),
    handle: async (services, { group, topic, queueId, queueOffset, messageId }) => {
      const { messaging, resets } = services;
      checkTopicName(topic);
      if (!(await blockingTestOf(services, group))(topic))
        throw new MqError(
          'PRECONDITION_FAILED',
          `consumer group ${group} does not consume the queues of topic ${topic} in order, so a message that fails blocks no other`,
        );
      checkDiskSpace(services);
      const queue = { group, topic, queueId };
      const { queues, unreachedClients } = await resets.notifying(group, topic, () =>
        messaging.skips.skip(queue, queueOffset, messageId),
      );
      const skipped = queues.some(({ after }) => after > queueOffset);
      const waiting = !skipped && (messaging.groupOffsets.committed(queue) ?? 0) <= queueOffset;
      return { skipped, unreachedClients, waiting };
    },
  },
  RetryNow: {
    permission: ({ group }) => [onGroup(group, 'Update')],
    audit: ({ group }, response) => ({
      resource: `Group:${group}`,
      details: { count: response?.count },
    }),
    handle: ({ messaging }, { group, cursor, countMax }) => {
      checkGroupName(group);
      const count = countMax > 0 ? Math.min(countMax, RELEASED_MAX) : RELEASED_MAX;
      return messaging.earlyRetries.release(group, cursor, count);
    },
  },
});

/** Whether a message that fails may block a queue of a topic for the group. */
async function blockingTestOf(
  services: AdminServices,
  group: string,
): Promise<(topic: string) => boolean> {
  const { metadata } = services.messaging;
  checkGroupName(group);
  const orderIn = await orderTestOf(services, group);
  if (metadata.group(group) === null) throw noGroup(group);
  return (topic) => metadata.topic(topic)?.type !== 'LITE' && orderIn(topic) !== 'unordered';
}
