import { type AdminClient } from '@raftmq/client';
import { deadLetterTopic, retryTopic } from '@raftmq/protocol';

/** Counts a group's stored dead letters, and the unconsumed messages of its retry topic. */
export async function countFailed(
  admin: AdminClient,
  group: string,
): Promise<{ readonly deadLetters: number; readonly retries: number }> {
  const topic = retryTopic(group);
  let deadLetters = 0;
  let retries = 0;
  for (const { queues } of await admin.topics.describe(deadLetterTopic(group)))
    for (const { minOffset, maxOffset } of queues) deadLetters += maxOffset - minOffset;
  const statuses = await admin.consumerGroups.describe(group);
  for (const { brokerGroup, queues } of await admin.topics.describe(topic)) {
    const progress = statuses.find((one) => one.brokerGroup === brokerGroup)?.progress ?? [];
    for (const { queueId, minOffset, maxOffset } of queues) {
      const own = progress.find((one) => one.topic === topic && one.queueId === queueId);
      retries += own?.lag ?? maxOffset - minOffset;
    }
    retries += (await admin.copies.listTimers({ brokerGroup, topic })).timers.length;
  }
  return { deadLetters, retries };
}
