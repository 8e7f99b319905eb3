import { responseCode, retryTopic } from '@raftmq/protocol';
import { queuesOf, type Catalog } from './catalog.js';
import { type RemotingBroker, type Queue } from './remoting-broker.js';

const LEVELS_TOPIC = 'SCHEDULE_TOPIC_XXXX';
const HALVES = { topic: 'RMQ_SYS_TRANS_HALF_TOPIC', queueId: 0 };
const HALVES_GROUP = 'CID_RMQ_SYS_TRANS';

/**
 * Describes the acknowledged messages that are not yet in any copied queue, one sentence per kind.
 *
 * @param isWanted returns false for a topic or group that is skipped
 */
export async function unfinishedAt(
  broker: RemotingBroker,
  catalog: Catalog,
  isWanted: (name: string) => boolean,
): Promise<string[]> {
  const { table } = await broker.json<{ table: Record<string, string> }>('GET_BROKER_RUNTIME_INFO');
  const figure = (name: string): number => Math.max(0, parseInt(table[name] ?? '0'));
  let delayed = figure('timerCongestNum') + figure('timerOffsetBehind');
  for (let queueId = 0; queueId < queuesOf(catalog.allTopics.get(LEVELS_TOPIC)); queueId++)
    delayed += await countFrom(
      broker,
      { topic: LEVELS_TOPIC, queueId },
      figure(`scheduleMessageOffset_${queueId + 1}`),
    );
  const counts = {
    'delayed messages, retries or leases that are not due yet': delayed,
    // Version 4 does not list the half message topic before its first transaction check.
    'unresolved transactions': catalog.allTopics.has(LEVELS_TOPIC)
      ? await backlogOf(broker, HALVES_GROUP, HALVES)
      : 0,
    'retries of POP or version 5 consumers, which have to be consumed there': await popRetries(
      broker,
      catalog,
      isWanted,
    ),
    'bytes of messages that are in no queue yet': figure('dispatchBehindBytes'),
  };
  return Object.entries(counts).flatMap(([what, count]) =>
    count > 0 ? `${broker.name} has ${count} ${what}` : [],
  );
}

/** Whether a consumer of the group is connected directly. Consumers behind a proxy are not seen. */
export async function hasMembers(broker: RemotingBroker, consumerGroup: string): Promise<boolean> {
  const { code, body } = await broker.call(
    'GET_CONSUMER_CONNECTION_LIST',
    { consumerGroup },
    { accepted: [responseCode.CONSUMER_NOT_ONLINE] },
  );
  return code === responseCode.SUCCESS && body.includes('"clientAddr"');
}

/** Counts POP retries. Their topics (`%RETRY%group_topic`, `%RETRY%group+topic`) are not copied. */
async function popRetries(
  broker: RemotingBroker,
  { allTopics, topics, groups }: Catalog,
  isWanted: (name: string) => boolean,
): Promise<number> {
  let count = 0;
  for (const [topic, entry] of allTopics) {
    if (topics.has(topic)) continue;
    const group = [...groups.keys()].filter(isWanted).find((name) => {
      const rest = topic.startsWith(retryTopic(name)) ? topic.slice(retryTopic(name).length) : '';
      return /^[_+]/.test(rest) && topics.has(rest.slice(1)) && isWanted(rest.slice(1));
    });
    for (let queueId = 0; group !== undefined && queueId < queuesOf(entry); queueId++)
      count += await backlogOf(broker, group, { topic, queueId });
  }
  return count;
}

async function backlogOf(broker: RemotingBroker, group: string, queue: Queue): Promise<number> {
  return countFrom(broker, queue, (await broker.committedOffset(group, queue)) ?? 0);
}

async function countFrom(broker: RemotingBroker, queue: Queue, offset: number): Promise<number> {
  return Math.max(0, (await broker.offset('GET_MAX_OFFSET', queue)) - offset);
}
