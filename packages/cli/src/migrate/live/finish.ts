/*
 * `migrate finish`: takes the old brokers out of service, and ends the migration when RaftMQ has
 * replaced the NameServers too.
 *
 * Invariant: a broker is reported as drained only if it was empty after every client had learned that
 * it is read-only. It is made read-only only when it is empty, because it then refuses retries, and
 * the Go client drops a message whose retry is refused.
 */
import { MqError } from '@raftmq/base';
import { isGroupTopic, READ_WRITE, READABLE, WRITABLE } from '@raftmq/protocol';
import { readCatalog } from '../catalog.js';
import { type Clusters, type OldBroker, oldTopics, type Survey, union } from './clusters.js';
import { copyDefinitions } from './definitions.js';
import { firstState, permissionsOf } from './move.js';
import { checkRoute } from './routes.js';
import { undelivered } from './status.js';

export interface FinishOptions {
  /** The `UNREADABLE_STORES` that the operator has declared empty. */
  readonly drainedStores: readonly string[];
  /** Asks the operator before RaftMQ takes new topics, and these broker groups are made read-only. */
  readonly confirm: (names: readonly string[]) => Promise<void>;
  /** Resolves when every client has queried its routes once more. */
  readonly awaitRoutes: () => Promise<void>;
}

/** How far the old cluster is from being gone. */
export interface Finish {
  /** The running old broker groups that hold nothing more. */
  readonly canStop: readonly string[];
  /** Why others must keep running, or must be started. */
  readonly obstacles: readonly string[];
  /** Once no old broker runs: the NameServers that are still those of Apache RocketMQ. */
  readonly toReplace: readonly string[];
  /** Once all are replaced: the addresses that some replica lacks in `namesrvAddr`. */
  readonly toConfigure: readonly string[];
  readonly isComplete: boolean;
}

const NOTHING: Finish = {
  canStop: [],
  obstacles: [],
  toReplace: [],
  toConfigure: [],
  isComplete: false,
};

/** Does what is possible now, and returns what the operator has to do next. */
export async function finish(clusters: Clusters, options: FinishOptions): Promise<Finish> {
  const survey = await clusters.store(await clusters.survey());
  const obstacles = [...survey.unavailable, ...(await unswitched(survey))];
  if (obstacles.length > 0) return { ...NOTHING, obstacles };
  if (survey.old.length > 0) return drainBrokers(clusters, survey, options);
  if (!survey.migration.isFinishing) await options.confirm([]);
  return replaceNameservers(clusters, await clusters.store(survey, { isFinishing: true }));
}

async function unswitched(survey: Survey): Promise<string[]> {
  const found: string[] = [];
  for (const topic of union(oldTopics(survey), [...survey.topics.keys()]).filter((name) =>
    survey.isWanted(name, 'topic'),
  )) {
    const state = survey.topics.get(topic);
    // A topic that is created from then on gets its queues at RaftMQ without a switch.
    const isHere = survey.fresh.some(({ topics }) => topics.has(topic));
    if (state === undefined && survey.migration.isFinishing && isHere) continue;
    const { difference } = await checkRoute(survey, topic, state);
    if (state?.phase !== 'switched' || difference !== null) found.push(topic);
  }
  if (found.length === 0) return [];
  return [`these topics are not switched: ${found.join(', ')}; run "raftmq migrate switch --all"`];
}

async function drainBrokers(
  clusters: Clusters,
  first: Survey,
  options: FinishOptions,
): Promise<Finish> {
  let survey = first;
  let holdings = await undelivered(clusters, survey, 'old', options.drainedStores);
  const isEmpty = (name: string): boolean => holdings.get(name)?.length === 0;
  const empty = survey.old.filter(({ broker }) => isEmpty(broker.name));
  const open = await withPermission(empty, (permission) => (permission & WRITABLE) !== 0);
  if (open.length > 0 || (empty.length > 0 && !survey.migration.isFinishing))
    await options.confirm(open.map(({ broker }) => broker.name));
  const names = empty.map(({ broker }) => broker.name);
  const known = survey.migration.drainedBrokers;
  if (open.length > 0 || names.some((name) => !known.includes(name))) {
    survey = await clusters.store(survey, { isFinishing: true });
    await setBrokerPermission(open, READABLE);
    await options.awaitRoutes();
    survey = await clusters.survey();
    holdings = await undelivered(clusters, survey, 'old', options.drainedStores);
  }
  // The old brokers may have created a topic or a consumer group on its first use.
  await copyDefinitions(survey, [], () => undefined);
  const late = await unswitched(survey);
  const canStop = late.length > 0 ? [] : names.filter(isEmpty);
  const stopped = known.filter((name) => !holdings.has(name));
  await clusters.store(survey, { drainedBrokers: union(stopped, canStop) });
  return {
    ...NOTHING,
    canStop,
    obstacles: [...survey.unavailable, ...late, ...[...holdings.values()].flat()],
  };
}

async function replaceNameservers({ admin }: Clusters, survey: Survey): Promise<Finish> {
  const toReplace = survey.nameservers.flatMap(({ address, kind }) =>
    kind === 'RaftMQ' ? [] : address,
  );
  const others = union(survey.foreign.map(({ brokerName }) => brokerName));
  if (others.length > 0)
    return {
      ...NOTHING,
      obstacles: [`${others.join(', ')} of another cluster still use the NameServers`],
    };
  const obstacles = survey.nameservers.flatMap(({ address, brokers }) =>
    survey.fresh
      .filter(({ broker }) => brokers.every(({ brokerName }) => brokerName !== broker.name))
      .map(({ broker }) => `${broker.name} is not registered at ${address}; see "raftmq doctor"`),
  );
  if (toReplace.length + obstacles.length > 0) return { ...NOTHING, toReplace, obstacles };
  const { nodes } = await admin.cluster.diagnose();
  const down = nodes.find(({ facts }) => facts === null);
  if (down !== undefined)
    throw new MqError(
      'HA_NOT_AVAILABLE',
      `replica ${down.nodeId} of ${down.brokerGroup} does not respond`,
    );
  const toConfigure = survey.migration.nameservers.filter((address) =>
    nodes.some(({ facts }) => !facts!.nameservers.includes(address)),
  );
  if (toConfigure.length === 0) await admin.migration.end();
  return { ...NOTHING, toConfigure, isComplete: toConfigure.length === 0 };
}

/** The old brokers that `finish` may have made read-only. */
export function closedBrokers({ old, migration }: Survey): Promise<OldBroker[]> {
  return withPermission(migration.isFinishing ? old : [], (permission) => permission === READABLE);
}

/** The topics that RaftMQ has served from their creation on, since `finish`. */
export async function lateTopics(survey: Survey): Promise<string[]> {
  if (!survey.migration.isFinishing) return [];
  const catalogs = await Promise.all(survey.fresh.map(({ broker }) => readCatalog(broker)));
  return union(...catalogs.map(({ topics }) => [...topics.keys()])).filter(
    (name) => !isGroupTopic(name) && !survey.topics.has(name) && survey.isWanted(name, 'topic'),
  );
}

/** Undoes `finish` as far as the old brokers still run, for a rollback. */
export async function undoFinish(clusters: Clusters, survey: Survey): Promise<void> {
  if (!survey.migration.isFinishing) return;
  const isStopped = (name: string): boolean =>
    survey.old.every(({ broker }) => broker.name !== name);
  const drainedBrokers = survey.migration.drainedBrokers.filter(isStopped);
  const reopened = await clusters.store(survey, { drainedBrokers });
  await setBrokerPermission(await closedBrokers(survey), READ_WRITE);
  // Without a record, these would leave the routes.
  const topics = (await lateTopics(survey)).map((name) => ({
    ...firstState(name),
    revision: 1,
    phase: 'switched' as const,
    oldPermissions: permissionsOf(survey, name),
  }));
  await clusters.admin.migration.put({ topics });
  await clusters.store(reopened, { isFinishing: false });
}

async function withPermission(
  brokers: readonly OldBroker[],
  matches: (permission: number) => boolean,
): Promise<OldBroker[]> {
  const configs = await Promise.all(brokers.map(({ broker }) => broker.config()));
  return brokers.filter((_, i) => matches(Number(configs[i]!.get('brokerPermission'))));
}

async function setBrokerPermission(
  brokers: readonly OldBroker[],
  permission: number,
): Promise<void> {
  const body = Buffer.from(`brokerPermission=${permission}\n`);
  await Promise.all(brokers.map(({ broker }) => broker.call('UPDATE_BROKER_CONFIG', {}, { body })));
}
