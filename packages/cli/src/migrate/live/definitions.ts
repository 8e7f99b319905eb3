import { READ_WRITE } from '@raftmq/protocol';
import { queuesOf, readCatalog, type TopicEntry } from '../catalog.js';
import { groupObstacle, makeGroup, makeTopic } from '../definitions.js';
import { type Survey } from './clusters.js';

const QUEUES_MAX = 1_024;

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
  return Math.min(QUEUES_MAX, Math.max(1, Math.ceil(total / survey.fresh.length)));
}

/**
 * Creates the consumer groups that RaftMQ lacks, and those of the topics that were never switched.
 * An excepted consumer group is created too if possible: it is only not waited for.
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
      if (survey.isWanted(name) || groupObstacle(name) === null)
        await makeGroup(broker, group, existing);
    for (const [done, topic] of topics.entries()) {
      const entries = entriesOf(survey, topic);
      const own = existing.topics.get(topic);
      // More queues would change the order of a topic that already gets sends.
      const isInUse = survey.topics.has(topic) || survey.migration.isFinishing;
      const queues = newQueueCount(survey, topic);
      if (entries.length === 0 || (own !== undefined && (isInUse || own.writeQueueNums >= queues)))
        continue;
      onProgress(`copying the topics to ${broker.name}: ${done} of ${topics.length}`);
      const permission = entries.reduce((bits, { perm }) => bits | perm, 0) & READ_WRITE;
      await makeTopic(broker, entries[0]!, queues, own, permission);
    }
  }
}
