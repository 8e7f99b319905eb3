/* The remedies for refusals that depend on the topics, which access control does not know. */

import { type RefusalRow } from '@raftmq/auth';
import { isGroupTopic, TEMPLATE_TOPIC, TRACE_TOPIC } from '@raftmq/protocol';
import { type TopicsAndGroups } from '../../leader/metadata/topics-and-groups.js';

/** Yields the rows, with advice to check the name where a grant would be for a missing topic. */
export function* withTopicRemedies(
  rows: Iterable<RefusalRow>,
  metadata: Pick<TopicsAndGroups, 'topic' | 'clusterTopic'>,
): Iterable<RefusalRow> {
  for (const row of rows) {
    const [, topic] = /^Topic:([^*]+)$/.exec(row.resource) ?? [];
    const isMissing =
      row.reason === 'no_permission' &&
      topic !== undefined &&
      row.action !== 'Create' &&
      // These are created on first use.
      !(isGroupTopic(topic) || topic === TRACE_TOPIC) &&
      (metadata.topic(topic) ?? metadata.clusterTopic(topic)) === null;
    const advice =
      topic === TEMPLATE_TOPIC
        ? `check the topic names in the client: a producer asks for ${topic} to create a topic that has no route. To allow that, run`
        : 'the topic does not exist: correct its name in the client, or create it and run';
    yield isMissing ? { ...row, remedy: `${advice}: ${row.remedy}` } : row;
  }
}
