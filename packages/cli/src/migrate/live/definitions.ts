import { READ_WRITE, READABLE, TOPIC_QUEUES_MAX } from '@raftmq/protocol';
import { queuesOf, readCatalog } from '../catalog.js';
import { groupObstacle, makeGroup, putTopic } from '../definitions.js';
import { type Survey } from './clusters.js';
import { type TopicEntry } from '../responses.js';

/** The entries of a topic at the old brokers that have it. */
export function entriesOf({ old }: Survey, topic: string): TopicEntry[] {
  return old.flatMap(({ catalog }) => catalog.topics.get(topic) ?? []);
}

/**
 * The queues of a topic at each broker group of RaftMQ. Together they are at least as many as the
 * old ones, so that no member of a consumer group is left without a queue.
 */
export function newQueueCount(survey: Survey, topic: string): number {
  const total = entriesOf(survey, topic).reduce((sum, entry) => sum + queuesOf(entry), 0);
  return Math.min(TOPIC_QUEUES_MAX, Math.max(1, Math.ceil(total / survey.fresh.length)));
}

/**
 * Creates the consumer groups and the topics that RaftMQ lacks. An excepted consumer group is created
 * too if possible: it is only not waited for. A topic whose sends go to the old brokers also gets
 * their current permission.
 * @throws MqError UNSUPPORTED
 */
export async function copyDefinitions(
  survey: Survey,
  topics: readonly string[],
  onProgress: (text: string) => void,
): Promise<void> {
  const groups = new Map(survey.old.flatMap(({ catalog }) => [...catalog.groups]));
  for (const { broker } of survey.fresh) {
    const existing = await readCatalog(broker);
    for (const [name, group] of groups)
      if (survey.isWanted(name, 'group') || groupObstacle(name) === null)
        await makeGroup(broker, group, existing);
    for (const [done, topic] of topics.entries()) {
      const entries = entriesOf(survey, topic);
      const own = existing.topics.get(topic);
      const { phase } = survey.topics.get(topic) ?? {};
      // Routes would at once show such a topic as writable.
      if (entries.length === 0 || (phase === undefined && survey.migration.isFinishing)) continue;
      if (own !== undefined && phase !== undefined && phase !== 'rolled-back') continue;
      // More queues would change the order of a topic that has messages.
      const least = own === undefined || phase === undefined ? newQueueCount(survey, topic) : 0;
      const queues = Math.max(least, own?.writeQueueNums ?? 0);
      const bits = entries.reduce(
        (all, { perm }) => all | perm,
        phase === 'rolled-back' ? READABLE : 0,
      );
      if (own?.writeQueueNums === queues && own.perm === (bits & READ_WRITE)) continue;
      onProgress(`copying the topics to ${broker.name}: ${done} of ${topics.length}`);
      await putTopic(broker, entries[0]!, own, { queues, permission: bits & READ_WRITE });
    }
  }
}
