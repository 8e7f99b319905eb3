/* What `migrate status` reports, and what keeps a broker from leaving the cluster. */
import pMap from 'p-map';
import {
  groupOfGroupTopic,
  isGroupTopic,
  isSettled,
  type MigrationOrder,
  type MigrationPhase,
  retryTopic,
} from '@raftmq/protocol';
import { readCatalog } from '../catalog.js';
import { unfinishedAt, unreadableAt } from '../unfinished.js';
import { type Clusters, oldTopics, requireAvailable, type Survey, union } from './clusters.js';
import { type Backlog, Consumers, type Side } from './consumers.js';
import { delayedAt } from './delayed.js';
import { AT_ONCE } from './plan.js';
import { checkRoute } from './routes.js';

export interface TopicStatus {
  readonly name: string;
  /** null before the first switch. */
  readonly phase: MigrationPhase | null;
  readonly order: MigrationOrder | null;
  /** The broker groups to which the routes send producers. */
  readonly sendsGoTo: readonly string[];
  readonly heldGroups: readonly string[];
  /** At the old brokers, as are the delayed messages. */
  readonly backlogs: readonly Backlog[];
  readonly delayedCount: number;
  /** In Unix milliseconds; null without delayed messages. */
  readonly lastDueAtMs: number | null;
}

export interface Status {
  readonly nameservers: readonly { readonly address: string; readonly kind: string }[];
  /** A retry topic is listed only while the old brokers hold messages for it. */
  readonly topics: readonly TopicStatus[];
  /** The messages of the old brokers that are in no queue yet, one sentence for each kind. */
  readonly pending: readonly string[];
  readonly drainedBrokers: readonly string[];
  readonly except: readonly string[];
  /** What needs an action, each with its remedy. */
  readonly problems: readonly string[];
  readonly notes: readonly string[];
}

export async function status({ admin }: Clusters, survey: Survey): Promise<Status> {
  const { old, fresh, isWanted, migration } = survey;
  const consumers = new Consumers(survey);
  const problems = [...survey.unavailable];
  const notes: string[] = [];
  const pending: string[] = [];
  const delayed = await Promise.all(old.map(delayedAt));
  for (const [i, { broker, catalog }] of old.entries()) {
    pending.push(...(await unfinishedAt(broker, catalog, isWanted, admin)).pending);
    if (delayed[i]!.isIncomplete)
      notes.push(`only the newest delayed messages of ${broker.name} were assigned to topics`);
  }
  for (const { address, brokers } of survey.stored === null ? [] : survey.nameservers)
    for (const { broker } of fresh)
      if (!brokers.some((one) => one.brokerName === broker.name && 0 in one.brokerAddrs))
        problems.push(`${broker.name} is not registered at ${address}: see the log of its leader`);

  const describe = async (name: string): Promise<TopicStatus> => {
    const state = survey.topics.get(name);
    const { writable, difference } = await checkRoute(survey, name, state);
    const step = state?.phase.startsWith('roll') === true ? 'rollback' : 'switch';
    const remedy = `run "raftmq migrate ${step} --topic ${name}"`;
    if (difference !== null) problems.push(`topic ${name}: ${difference}: ${remedy}`);
    else if (state !== undefined && !isSettled(state.phase))
      notes.push(`the ${step} of topic ${name} is unfinished; unless it is running, ${remedy}`);
    const own = delayed.flatMap(({ byTopic }) => byTopic.get(name) ?? []);
    return {
      name,
      phase: state?.phase ?? null,
      order: state?.order ?? null,
      sendsGoTo: writable,
      heldGroups: state?.heldGroups ?? [],
      backlogs: await backlogsOf(consumers, 'old', name),
      delayedCount: own.reduce((total, { count }) => total + count, 0),
      lastDueAtMs: own.length === 0 ? null : Math.max(...own.map((one) => one.lastDueAtMs)),
    };
  };
  const names = union(oldTopics(survey), [...survey.topics.keys()]);
  const retries = topicsAt(survey, 'old').filter(isRetryTopic);
  const topics = await pMap([...names, ...retries], describe, AT_ONCE);
  return {
    nameservers: survey.nameservers.map(({ address, kind }) => ({ address, kind })),
    topics: topics.filter(
      (one) => !isGroupTopic(one.name) || one.backlogs.length + one.delayedCount > 0,
    ),
    pending,
    drainedBrokers: migration.drainedBrokers,
    except: migration.except,
    problems: problems.sort(),
    notes: notes.sort(),
  };
}

/**
 * The messages that the brokers of one side have yet to deliver.
 * @param drainedStores the `UNREADABLE_STORES` that the operator has declared empty
 * @returns sentences by broker group; none for a drained one
 */
export async function undelivered(
  clusters: Clusters,
  survey: Survey,
  side: Side,
  drainedStores: readonly string[] = [],
): Promise<ReadonlyMap<string, readonly string[]>> {
  const { isWanted } = survey;
  const brokers =
    side === 'old'
      ? survey.old
      : await pMap(survey.fresh, async ({ broker }) => ({
          broker,
          catalog: await readCatalog(broker),
        }));
  const found = new Map(brokers.map(({ broker }) => [broker.name, new Set<string>()]));
  const addPending = async (): Promise<void> => {
    for (const { broker, catalog } of brokers) {
      const { pending } = await unfinishedAt(broker, catalog, isWanted, clusters.admin);
      const unreadable = await unreadableAt(broker, drainedStores);
      for (const sentence of [...pending, ...unreadable]) found.get(broker.name)!.add(sentence);
    }
  };
  // A message moves from a timer to a queue when it is due, and back when a consumer fails it.
  await addPending();
  const later = await clusters.survey();
  requireAvailable(later);
  const consumers = new Consumers(later);
  const addBacklogs = async (topic: string): Promise<void> => {
    for (const backlog of await backlogsOf(consumers, side, topic))
      found.get(backlog.brokerGroup)?.add(`topic ${topic}: ${await consumers.describe(backlog)}`);
    if (isGroupTopic(topic) || (await consumers.readers(topic)).length > 0) return;
    for (const { broker, minOffset, maxOffset } of await consumers.queues(side, topic))
      if (minOffset < maxOffset)
        found
          .get(broker.name)
          ?.add(
            `topic ${topic}: no known consumer group has read its messages at ${broker.name}; consume them, or add --except topic:${topic}`,
          );
  };
  await pMap(topicsAt(later, side), addBacklogs, AT_ONCE);
  if ([...found.values()].some(({ size }) => size === 0)) await addPending();
  return new Map(Array.from(found, ([name, sentences]) => [name, [...sentences].sort()]));
}

/** The topics of a side that clients of the old cluster read, with retry and dead-letter topics. */
function topicsAt({ old, fresh, topics, isWanted }: Survey, side: Side): string[] {
  const isOldGroup = (topic: string): boolean =>
    old.some(({ catalog }) => catalog.groups.has(groupOfGroupTopic(topic) ?? ''));
  const names =
    side === 'old'
      ? old.flatMap(({ catalog }) => [...catalog.topics.keys()])
      : [...topics.keys(), ...fresh.flatMap((one) => [...one.topics.keys()].filter(isOldGroup))];
  return union(names).filter((name) => isWanted(name, 'topic'));
}

function isRetryTopic(topic: string): boolean {
  return topic === retryTopic(groupOfGroupTopic(topic) ?? '');
}

async function backlogsOf(consumers: Consumers, side: Side, topic: string): Promise<Backlog[]> {
  const groups = await consumers.awaited(topic);
  const queues = groups.length === 0 ? [] : await consumers.queues(side, topic);
  return (await Promise.all(groups.map((one) => consumers.backlogs(one, topic, queues)))).flat();
}
