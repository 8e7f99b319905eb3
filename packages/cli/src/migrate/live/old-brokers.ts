/* The requests that change an old broker. Except in `migrate restore`, only `changes.ts` sends them. */
import { type OldBroker } from './clusters.js';
import { type Nameserver } from './nameserver.js';
import { routesOf } from './topic-views.js';

/** Changes only the permission of a topic. A request without attributes keeps those that it has. */
export async function setTopicPermission(
  { broker, catalog }: OldBroker,
  topic: string,
  perm: number,
): Promise<void> {
  const entry = catalog.topics.get(topic)!;
  const { readQueueNums, writeQueueNums, order = false } = entry;
  const { topicFilterType = 'SINGLE_TAG', topicSysFlag = 0 } = entry;
  const fields = { topic, readQueueNums, writeQueueNums, topicFilterType, topicSysFlag, order };
  await broker.call('UPDATE_AND_CREATE_TOPIC', { ...fields, defaultTopic: 'TBW102', perm });
}

/**
 * Sets `brokerPermission`, which also makes the master register all its topics again. The replicas of
 * a DLedger group do not share the setting, and any of them may become the master.
 */
export async function setBrokerPermission(
  { broker, slaves }: OldBroker,
  permission: number,
): Promise<void> {
  const body = Buffer.from(`brokerPermission=${permission}\n`);
  await broker.call('UPDATE_BROKER_CONFIG', {}, { body });
  // A command reads the setting from the master, so it notices one that a slave has missed.
  await Promise.allSettled(slaves.map((one) => one.call('UPDATE_BROKER_CONFIG', {}, { body })));
}

/**
 * Whether a NameServer may lack the broker's topics. A broker registers a changed topic alone. A restarted
 * NameServer of release 4 takes that for the whole list, and ignores the registrations that follow.
 */
export async function lacksTopics(
  nameservers: readonly Nameserver[],
  { broker, catalog }: OldBroker,
): Promise<boolean> {
  const unchanged = [...catalog.otherTopics.keys()].find((name) => !name.startsWith('%'));
  if (unchanged === undefined) return false;
  const routes = await routesOf(nameservers, unchanged);
  return nameservers.some(({ address }) => routes.get(address)?.has(broker.name) !== true);
}
