/* What `migrate status` reports. */
import pMap from 'p-map';
import {
  groupOfGroupTopic,
  isGroupTopic,
  isSettled,
  type MigrationOrder,
  type MigrationPhase,
  retryTopic,
  WRITABLE,
} from '@raftmq/protocol';
import { DELAYED, unfinishedAt } from '../unfinished.js';
import { AT_ONCE, type Clusters, union } from './clusters.js';
import { type Backlog, Consumers } from './consumers.js';
import { delayedAt, UNKNOWN_TOPIC } from './delayed.js';
import { unprovenBrokers, unregistered } from './finish.js';
import { nameserverObstacles } from './plan.js';
import { Producers } from './producers.js';
import { differencesOf, having, inPhase, registered, violationsOf } from './steps/invariant.js';
import { allTopics, viewOf, withRoutes } from './topic-views.js';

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
  /** In Unix milliseconds; null without delayed messages, or if their times are unknown. */
  readonly lastDueAtMs: number | null;
}

export interface Status {
  readonly nameservers: readonly { readonly address: string; readonly kind: string }[];
  /** Describes the command that is running; null if there is none. */
  readonly running: string | null;
  /**
   * A retry topic is listed only while the old brokers hold messages for it. So is `(unknown topic)`,
   * which has the delayed messages that could not be read.
   */
  readonly topics: readonly TopicStatus[];
  /** The other messages of the old brokers that are in no queue yet, one sentence for each kind. */
  readonly pending: readonly string[];
  readonly drainedBrokers: readonly string[];
  readonly except: readonly string[];
  /** What needs an action, each with its remedy. */
  readonly problems: readonly string[];
  readonly notes: readonly string[];
}

/** Changes nothing. It has a problem whenever the invariant of `steps/invariant.ts` does not hold. */
export async function status(clusters: Clusters): Promise<Status> {
  const survey = await clusters.survey();
  const { old, isWanted, migration, running } = survey;
  const consumers = new Consumers(clusters, survey);
  const producers = new Producers(clusters, survey);
  const problems = [...survey.unavailable, ...(await nameserverObstacles(clusters, survey))];
  if (survey.stored !== null) problems.push(...unregistered(survey));
  for (const name of running === null ? unprovenBrokers(survey) : [])
    problems.push(`${name} is read-only, but not known to be drained: run "raftmq migrate finish"`);
  const notes: string[] = [];
  const pending: string[] = [];
  const delayed = await Promise.all(old.map(delayedAt));
  for (const { broker, catalog } of old) {
    const unfinished = await unfinishedAt(broker, catalog, isWanted, clusters.admin);
    pending.push(...unfinished.pending.filter((sentence) => !sentence.endsWith(DELAYED)));
  }

  /** @returns the broker groups that get its sends */
  const check = async (name: string): Promise<string[]> => {
    const view = await withRoutes(survey, viewOf(survey, name));
    const { record } = view;
    const step = record?.phase.startsWith('roll') === true ? 'rollback' : 'switch';
    const command = `run "raftmq migrate ${step} --topic ${name}"`;
    const remedy =
      record === null ? 'check that its brokers run, are writable, and register there' : command;
    const found = violationsOf(view, running !== null).slice(0, 1);
    if (view.routes.size < survey.nameservers.length)
      found.push('a NameServer has stopped responding');
    // A running command is about to change the route.
    if (record !== null && (running === null || isSettled(record.phase)))
      found.push(
        ...differencesOf(inPhase(view, record))
          .map(({ text }) => text)
          .slice(0, 1),
      );
    if (found.length > 0) problems.push(`topic ${name}: ${found.join(', and ')}: ${remedy}`);
    else if (record !== null && !isSettled(record.phase) && running === null)
      notes.push(`the ${step} of topic ${name} is unfinished: ${command}`);
    if (record?.phase === 'switched') {
      const newest = await consumers.newestSince(name, survey.topics.get(name)!.changedAtMs);
      for (const { text } of await producers.senders(name, newest))
        notes.push(`topic ${name}: ${text}`);
    }
    return union(...[...view.routes.values()].map((route) => having(WRITABLE, route)));
  };
  const names = allTopics(survey).filter(
    (name) => survey.topics.has(name) || registered(viewOf(survey, name)).size > 0,
  );
  const applicationTopics = new Set(names);
  const describe = async (name: string): Promise<TopicStatus> => {
    const state = survey.topics.get(name);
    const own = delayed.flatMap((byTopic) => byTopic.get(name) ?? []);
    const lastDueAtMs = Math.max(0, ...own.map((one) => one.lastDueAtMs));
    const groups =
      name === UNKNOWN_TOPIC || !isWanted(name, 'topic') ? [] : await consumers.awaited(name);
    const queues = groups.length === 0 ? [] : await consumers.queues('old', name);
    return {
      name,
      phase: state?.phase ?? null,
      order: state?.order ?? null,
      sendsGoTo: applicationTopics.has(name) ? await check(name) : [],
      heldGroups: state?.heldGroups ?? [],
      backlogs: (
        await Promise.all(groups.map((one) => consumers.backlogs(one, name, queues)))
      ).flat(),
      delayedCount: own.reduce((total, { count }) => total + count, 0),
      lastDueAtMs: lastDueAtMs === 0 ? null : lastDueAtMs,
    };
  };
  const others = union(
    ...old.map(({ catalog }) => [...catalog.topics.keys()].filter(isRetryTopic)),
    ...delayed.map((byTopic) => [...byTopic.keys()].filter((name) => !applicationTopics.has(name))),
  );
  const topics = await pMap([...names, ...others], describe, AT_ONCE);
  return {
    nameservers: survey.nameservers.map(({ address, kind }) => ({ address, kind })),
    running,
    topics: topics.filter(
      (one) => applicationTopics.has(one.name) || one.backlogs.length + one.delayedCount > 0,
    ),
    pending,
    drainedBrokers: migration.drainedBrokers,
    except: migration.except,
    problems: problems.sort(),
    notes: notes.sort(),
  };
}

function isRetryTopic(topic: string): boolean {
  return isGroupTopic(topic) && topic === retryTopic(groupOfGroupTopic(topic)!);
}
