/* The routes that each phase of a topic needs, and how the real ones differ from them. */
import { MqError } from '@raftmq/base';
import {
  READ_WRITE,
  READABLE,
  shownPermission,
  type TopicMigration,
  WRITABLE,
} from '@raftmq/protocol';
import { type OldBroker, type Survey, union } from './clusters.js';
import { type TopicEntry } from '../responses.js';

/** A leader registers a change within milliseconds. */
const REGISTRATION_TIMEOUT_MS = 3_000;

/** A topic's record, stored or not. */
export type TopicState = Omit<TopicMigration, 'changedAtMs'>;

/** The permission that the topic must have at an old broker group. */
export function oldPermission({ phase, order, oldPermissions }: TopicState, name: string): number {
  const own = oldPermissions.find(({ brokerGroup }) => brokerGroup === name)?.permission;
  const before = own ?? READ_WRITE;
  if (phase === 'preparing' || phase === 'rolled-back') return before;
  if (phase !== 'rolling-back') return before & ~WRITABLE;
  // An old broker can hold messages back only from all consumer groups at once.
  return order === 'none' ? before : before & ~READABLE;
}

/** The permissions that the route must have, by broker group. */
export function routePermissions({ old, fresh }: Survey, state: TopicState): Map<string, number> {
  const permissions = new Map<string, number>();
  for (const { broker, catalog } of old)
    if (catalog.topics.has(state.name))
      permissions.set(broker.name, oldPermission(state, broker.name));
  for (const { broker, topics } of fresh) {
    const { permission } = topics.get(state.name)?.topic ?? {};
    if (permission !== undefined)
      permissions.set(broker.name, permission & shownPermission(state.phase));
  }
  return permissions;
}

/** The old brokers at which the topic has another permission than `wanted` returns. */
export function differingBrokers(
  { old }: Survey,
  topic: string,
  wanted: (name: string) => number,
): OldBroker[] {
  return old.filter(({ broker, catalog }) => {
    const entry = catalog.topics.get(topic);
    return entry !== undefined && entry.perm !== wanted(broker.name);
  });
}

/** Changes only the permission of the topic, at all old brokers at the same time. */
export async function setOldPermissions(
  survey: Survey,
  topic: string,
  wanted: (name: string) => number,
): Promise<void> {
  const changes = differingBrokers(survey, topic, wanted).map(async ({ broker, catalog }) => {
    const entry = catalog.topics.get(topic)!;
    const perm = wanted(broker.name);
    await broker.call('UPDATE_AND_CREATE_TOPIC', { ...requestFields(entry), perm });
    Object.assign(entry, { perm });
  });
  await Promise.all(changes);
}

/** A request without attributes keeps those that the topic has. */
function requestFields(entry: TopicEntry): Record<string, string | number | boolean> {
  const { topicName: topic, readQueueNums, writeQueueNums, order = false } = entry;
  const { topicFilterType = 'SINGLE_TAG', topicSysFlag = 0 } = entry;
  const fields = { topic, readQueueNums, writeQueueNums, topicFilterType, topicSysFlag, order };
  return { ...fields, defaultTopic: 'TBW102' };
}

/** What the NameServers tell clients about a topic. */
export interface RouteCheck {
  /** The broker groups to which any NameServer sends producers, sorted. */
  readonly writable: readonly string[];
  /** The first difference from the route that the topic's phase needs; null if there is none. */
  readonly difference: string | null;
}

/** @param state undefined for a topic that has never been switched, whose route can be any */
export async function checkRoute(
  survey: Survey,
  topic: string,
  state: TopicState | undefined,
): Promise<RouteCheck> {
  const wanted = state === undefined ? new Map<string, number>() : routePermissions(survey, state);
  const isOld = (name: string): boolean => survey.migration.oldBrokers.includes(name);
  const writable: string[] = [];
  let difference: string | null = null;
  for (const nameserver of survey.nameservers) {
    const { queueDatas, brokerDatas } = await nameserver.route(topic);
    const shown = new Map<string, number>();
    for (const { brokerName, perm } of queueDatas)
      if (brokerDatas.some((one) => one.brokerName === brokerName && 0 in one.brokerAddrs))
        shown.set(brokerName, perm & READ_WRITE);
    const own = [...shown].flatMap(([name, perm]) => ((perm & WRITABLE) === 0 ? [] : name));
    writable.push(...own);
    for (const [name, bits] of wanted) {
      const permission = bits & READ_WRITE;
      const actual = shown.get(name);
      // `finish` or an operator may have made an old broker read-only as a whole (`brokerPermission`).
      const mayBeReadOnly = isOld(name) && (survey.migration.isFinishing || own.some(isOld));
      if (
        actual === permission ||
        (mayBeReadOnly && actual !== undefined && (actual & WRITABLE) === 0)
      )
        continue;
      difference ??= `the route at ${nameserver.address} has ${name} as ${PERMISSION_TEXTS[actual ?? -1] ?? 'absent'}, not as ${PERMISSION_TEXTS[permission]}`;
    }
  }
  return { writable: union(writable), difference };
}

/**
 * Returns as soon as every NameServer shows the new queues as the phase needs.
 * @throws MqError HA_NOT_AVAILABLE
 */
export async function requireNewQueues(survey: Survey, state: TopicState): Promise<void> {
  const endMs = performance.now() + REGISTRATION_TIMEOUT_MS;
  for (;;) {
    const { difference } = await checkRoute({ ...survey, old: [] }, state.name, state);
    if (difference === null) return;
    if (performance.now() > endMs)
      throw new MqError('HA_NOT_AVAILABLE', `${state.name}: ${difference}`);
  }
}

const PERMISSION_TEXTS: Readonly<Record<number, string>> = {
  0: 'closed',
  [WRITABLE]: 'write-only',
  [READABLE]: 'read-only',
  [READ_WRITE]: 'readable and writable',
};
