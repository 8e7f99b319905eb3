/* Every change that a step makes to a route. Each needs the lease, and must keep the invariant. */
import pMap from 'p-map';
import { MqError } from '@raftmq/base';
import { type ClusterMigration } from '@raftmq/protocol';
import { AT_ONCE, available, type Clusters, type OldBroker, type Survey } from './clusters.js';
import { type Lease } from './lease.js';
import { lacksTopics, setBrokerPermission, setTopicPermission } from './old-brokers.js';
import {
  differencesOf,
  type Permissions,
  refusalOf,
  registered,
  type TopicState,
  type TopicView,
} from './steps/invariant.js';
import { afterChange, type Change, routeOf } from './steps/topic.js';
import { allTopics, viewOf, withRoutes } from './topic-views.js';

/** A broker registers a change within milliseconds. */
const REGISTRATION_MS = 3_000;
const POLL_MS = 10;

/** What a change of the whole cluster would do to the topics, one sentence each. */
export async function refusalsOf(
  survey: Survey,
  change: (view: TopicView) => TopicView,
): Promise<string[]> {
  const refusal = async (topic: string): Promise<string[]> => {
    const view = viewOf(survey, topic);
    if (refusalOf(view, change(view)) === null) return [];
    const reason = refusalOf(await withRoutes(survey, view), change(view));
    return reason === null ? [] : [`topic ${topic}: ${reason}`];
  };
  return (await pMap(allTopics(survey), refusal, AT_ONCE)).flat();
}

/** The change that sets `brokerPermission`, for {@link refusalsOf}. */
export function withBrokerPermission(
  names: readonly string[],
  permission: number,
): (view: TopicView) => TopicView {
  const changed = names.map((name) => [name, permission] as const);
  return (view) => ({
    ...view,
    brokerPermissions: new Map([...view.brokerPermissions, ...changed]),
  });
}

/** Unless it says otherwise, a method throws MqError PRECONDITION_FAILED for a change that is refused. */
export class Changes {
  readonly #clusters: Clusters;
  readonly #lease: Lease;
  /** The old brokers that {@link register} has checked. */
  readonly #registered = new WeakMap<OldBroker, Promise<void>>();

  constructor(clusters: Clusters, lease: Lease) {
    this.#clusters = clusters;
    this.#lease = lease;
  }

  /**
   * Stores the record of a survey with some changes, unless it is stored already.
   * @returns the survey with that record
   */
  async cluster(survey: Survey, changes: Partial<ClusterMigration> = {}): Promise<Survey> {
    const changed = { ...survey.migration, ...changes };
    const names = Object.keys(changed) as (keyof ClusterMigration)[];
    if (names.every((name) => String(changed[name]) === String(survey.stored?.[name])))
      return survey;
    const cluster = { ...changed, revision: survey.migration.revision + 1 };
    await this.#permit(survey, (view) => ({ ...view, cluster }));
    await this.#clusters.admin.migration.put({ cluster });
    return { ...survey, migration: cluster, stored: cluster };
  }

  /** Stores first records that keep the sends of their topics where they are. */
  async adopt(topics: readonly TopicState[]): Promise<void> {
    await this.#lease.keep();
    await this.#clusters.admin.migration.put({ topics });
  }

  async brokerPermission(
    survey: Survey,
    names: readonly string[],
    permission: number,
  ): Promise<void> {
    await this.#permit(survey, withBrokerPermission(names, permission));
    for (const one of survey.old.filter(({ broker }) => names.includes(broker.name))) {
      await this.#lease.keep();
      await setBrokerPermission(one, permission);
    }
  }

  /** Deletes the migration. The brokers leave the NameServers that are not in their `namesrvAddr`. */
  async end(survey: Survey, leaves: boolean): Promise<void> {
    await this.#permit(survey, (view) => (leaves ? { ...view, cluster: null } : view));
    await this.#clusters.admin.migration.end();
  }

  /** Makes an old broker register all its topics if a NameServer lacks them; see `lacksTopics`. */
  register(survey: Survey, old: OldBroker): Promise<void> {
    const register = async (): Promise<void> => {
      if (!(await lacksTopics(survey.nameservers, old))) return;
      await this.#lease.keep();
      await setBrokerPermission(old, old.permission);
    };
    if (!this.#registered.has(old)) this.#registered.set(old, register());
    return this.#registered.get(old)!;
  }

  /**
   * Makes the changes of one topic in order.
   * @returns why it has stopped before one of them; null if it has made all
   */
  async topic(
    survey: Survey,
    first: TopicView,
    changes: readonly Change[],
  ): Promise<string | null> {
    const { clock } = this.#clusters;
    let view = first;
    for (const change of changes) {
      const refusal = (): string | null =>
        refusalOf(view, afterChange(view, change), change.kind === 'routes');
      // The routes have yet to show the previous change.
      const endMs = clock.monotonicMs() + (change === changes[0] ? 0 : REGISTRATION_MS);
      while (refusal() !== null && clock.monotonicMs() < endMs) {
        view = await withRoutes(survey, view);
        if (refusal() !== null) await this.#clusters.sleep(POLL_MS);
      }
      if (refusal() !== null) return refusal();
      await this.#make(survey, view, change);
      if (change.kind !== 'routes') view = afterChange(view, change);
    }
    return null;
  }

  async #make(survey: Survey, view: TopicView, change: Change): Promise<void> {
    const { name: topic } = view;
    const keep = (): Promise<void> => this.#lease.keep();
    switch (change.kind) {
      case 'record':
        await keep();
        return this.#clusters.admin.migration.put({ topics: [afterChange(view, change).record!] });
      case 'old': {
        const brokers = survey.old.filter(({ broker }) => change.permissions.has(broker.name));
        await allSettled(brokers.map((one) => this.register(survey, one)));
        await keep();
        await allSettled(
          brokers.map((one) =>
            setTopicPermission(one, topic, change.permissions.get(one.broker.name)!),
          ),
        );
        // A broker of release 5 registers nothing for a topic that has not changed.
        const route = registered(view);
        const stuck = differencesOf(view).flatMap(({ broker, isAbsent }) =>
          !isAbsent &&
          view.old.has(broker) &&
          change.permissions.get(broker) === view.old.get(broker)
            ? [[broker, route.get(broker)!] as const]
            : [],
        );
        if (stuck.length > 0) await this.#setRoutes(survey, view, new Map(stuck));
        return;
      }
      case 'routes':
        return this.#setRoutes(survey, view, routeOf(view, change));
      case 'register':
        return this.#lease.restart();
    }
  }

  async #setRoutes(survey: Survey, view: TopicView, route: Permissions): Promise<void> {
    const keep = (): Promise<void> => this.#lease.keep();
    const nameservers = survey.nameservers.filter(({ address }) => view.routes.has(address));
    await keep();
    // The brokers' registrations follow, so a NameServer that fails now must not stop the change.
    await available(
      [],
      nameservers.map((one) => one.setPermissions(view.name, route, keep)),
    );
  }

  async #permit(survey: Survey, change: (view: TopicView) => TopicView): Promise<void> {
    const refusals = await refusalsOf(survey, change);
    if (refusals.length > 0)
      throw new MqError(
        'PRECONDITION_FAILED',
        ['this change was not made, because it would stop applications:', ...refusals].join(
          '\n  - ',
        ),
      );
    await this.#lease.keep();
  }
}

/** Like `Promise.all`, but leaves no change in flight when it rejects. */
async function allSettled(calls: readonly Promise<void>[]): Promise<void> {
  for (const outcome of await Promise.allSettled(calls))
    if (outcome.status === 'rejected') throw outcome.reason;
}
