import { type Steps } from '@raftmq/base';
import { type TopicReader } from '@raftmq/protocol';
import { type Tables } from '../../state/tables/tables.js';
import { optionsOf } from './options.js';

/**
 * Lists the topics that each consumer group has read at this broker group, and the LITE topics
 * that it subscribes to or is bound to.
 */
export function* readersOf(tables: Tables): Steps<TopicReader[]> {
  const readers = new Map<string, TopicReader>();
  const add = (topic: string, group: string): unknown =>
    readers.set(`${topic}/${group}`, { topic, group });
  for (const [group, { deliveries }] of tables.groups) {
    for (const [topic] of deliveries.topics()) add(topic, group);
    const { liteBindTopic } = optionsOf(tables.metadata, 'options/group', group);
    if (tables.topics.get(liteBindTopic)?.config.type === 'LITE') add(liteBindTopic, group);
    yield;
  }
  for (const topic of tables.lite.parents()) {
    for (const { group } of tables.lite.clientsOf(topic)) {
      add(topic, group);
      yield;
    }
  }
  return [...readers.values()];
}
