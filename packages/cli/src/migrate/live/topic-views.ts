/* Reads the input of `steps/invariant.ts`. */
import { isGroupTopic, READ_WRITE } from '@raftmq/protocol';
import { isReservedTopic } from '../catalog.js';
import { isTransient, type OldBroker, type Survey, union } from './clusters.js';
import { type Nameserver } from './nameserver.js';
import { type Permissions, type TopicView } from './steps/invariant.js';

/** The topics of applications in either cluster, sorted, whether or not they are excepted. */
export function allTopics({ old, fresh }: Survey): string[] {
  return union(
    ...old.map(({ catalog }) => [...catalog.topics.keys()]),
    ...fresh.map(({ broker, topics }) =>
      [...topics.keys()].filter((name) => !isReservedTopic(name, broker)),
    ),
  ).filter((name) => !isGroupTopic(name));
}

/** The part of a view that the old brokers report. */
export function oldSideOf(
  old: readonly OldBroker[],
  topic: string,
): Pick<TopicView, 'old' | 'brokerPermissions'> {
  const entries = old.flatMap(({ broker, catalog }) => {
    const entry = catalog.topics.get(topic);
    return entry === undefined ? [] : [[broker.name, entry.perm] as const];
  });
  const brokerPermissions = old.map(({ broker, permission }) => [broker.name, permission] as const);
  return { old: new Map(entries), brokerPermissions: new Map(brokerPermissions) };
}

/** A view without routes, with which no queue may be closed. See {@link withRoutes}. */
export function viewOf(survey: Survey, name: string): TopicView {
  const fresh = survey.fresh.flatMap(({ broker, topics }) => {
    const own = topics.get(name);
    return own === undefined ? [] : [[broker.name, own.topic.permission] as const];
  });
  return {
    name,
    cluster: survey.stored,
    record: survey.topics.get(name) ?? null,
    ...oldSideOf(survey.old, name),
    fresh: new Map(fresh),
    routes: new Map(),
    hasAllNameservers: false,
  };
}

/** The view with the routes as they are now. */
export async function withRoutes(survey: Survey, view: TopicView): Promise<TopicView> {
  const routes = await routesOf(survey.nameservers, view.name);
  return {
    ...view,
    routes,
    hasAllNameservers: routes.size === survey.migration.nameservers.length,
  };
}

/** Leaves out the NameServers that do not respond. */
export async function routesOf(
  nameservers: readonly Nameserver[],
  topic: string,
): Promise<TopicView['routes']> {
  const routes = new Map<string, Permissions>();
  for (const nameserver of nameservers) {
    try {
      const { queueDatas, brokerDatas } = await nameserver.route(topic);
      const hasMaster = (name: string): boolean =>
        brokerDatas.some(({ brokerName, brokerAddrs }) => brokerName === name && 0 in brokerAddrs);
      const shown = queueDatas.filter(({ brokerName }) => hasMaster(brokerName));
      routes.set(
        nameserver.address,
        new Map(shown.map((one) => [one.brokerName, one.perm & READ_WRITE])),
      );
    } catch (error) {
      if (!isTransient(error)) throw error;
    }
  }
  return routes;
}
