import { MqError, type Steps } from '@raftmq/base';
import { noTopic } from '@raftmq/protocol';
import { type adminProto } from '@raftmq/rpc';
import { type LiteTopicRow } from '../../state/lite/lite-rows.js';
import { type Tables } from '../../state/tables/tables.js';

const PAGE_MAX = 1_000;

/**
 * @returns the name of the topic
 * @throws MqError TOPIC_NOT_FOUND; BAD_REQUEST for a topic of another type
 */
export function requireLiteTopic(tables: Pick<Tables, 'topics'>, topic: string): string {
  const type = tables.topics.get(topic)?.config.type;
  if (type === undefined) throw noTopic(topic);
  if (type !== 'LITE')
    throw new MqError('BAD_REQUEST', `topic ${topic} has type ${type}; only LITE has lite topics`);
  return topic;
}

/**
 * One page of a topic's lite topics by name. It holds two pages at most, however many there are.
 * @throws MqError TOPIC_NOT_FOUND; BAD_REQUEST for a topic of another type
 */
export function* listLiteTopics(
  tables: Pick<Tables, 'topics' | 'lite' | 'clock'>,
  { topic, prefix, after, countMax }: adminProto.ListLiteTopicsRequest,
): Steps<Omit<adminProto.ListLiteTopicsResponse, 'result'>> {
  requireLiteTopic(tables, topic);
  const count = countMax > 0 ? Math.min(countMax, PAGE_MAX) : PAGE_MAX;
  const first = (rows: LiteTopicRow[]): LiteTopicRow[] =>
    rows.sort((a, b) => (a.name < b.name ? -1 : 1)).slice(0, count);
  let page: LiteTopicRow[] = [];
  let total = 0;
  let following = 0;
  for (const row of tables.lite.topicsOf(topic)) {
    yield;
    if (!row.name.startsWith(prefix)) continue;
    total++;
    if (row.name <= after) continue;
    following++;
    if (page.push(row) === 2 * count) page = first(page);
  }
  const liteTopics = first(page).map(({ name, queueId, messages, lastMs, subscribers }) => ({
    name,
    queueId,
    messages,
    lastActiveMs: tables.clock.corrections.toWallMs(lastMs),
    subscribers: subscribers.length,
  }));
  return { liteTopics, total, more: following > count };
}
