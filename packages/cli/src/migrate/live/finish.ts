/*
 * `migrate finish`: takes the old brokers out of service, and ends the migration when RaftMQ has
 * replaced the NameServers too.
 *
 * A broker stays read-only only while it is drained, because it then refuses retries, and the Go client
 * drops a message whose retry is refused.
 */
import { MqError } from '@raftmq/base';
import { READ_WRITE, READABLE, WRITABLE } from '@raftmq/protocol';
import pMap from 'p-map';
import { type Changes, refusalsOf, withBrokerPermission } from './changes.js';
import { AT_ONCE, oldTopics, type Survey, union } from './clusters.js';
import { copyDefinitions } from './definitions.js';
import { type DrainOptions, holdingsOf, proveDrained } from './holdings.js';
import { type Proposal, type Run, someOf } from './operator.js';
import { clusterObstacles } from './plan.js';
import { differencesOf, inPhase } from './steps/invariant.js';
import { viewOf, withRoutes } from './topic-views.js';

/** How far the old cluster is from being gone. */
export interface Finish {
  /** The running old broker groups that hold nothing more, and had no write for the quiet time. */
  readonly canStop: readonly string[];
  /** The unconsumed messages that stay on those: dead letters, traces, and what is excepted. */
  readonly leftovers: readonly string[];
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
  leftovers: [],
  obstacles: [],
  toReplace: [],
  toConfigure: [],
  isComplete: false,
};

interface FinishProposal extends Proposal {
  readonly survey: Survey;
  /** Whether anything may be changed. */
  readonly isReady: boolean;
  /** The old brokers that seem to be drained. */
  readonly empty: readonly string[];
  readonly obstacles: readonly string[];
}

/** Does what is possible now, and returns what the operator has to do next. */
export function finish(run: Run, options: DrainOptions): Promise<Finish> {
  const step = { action: 'begin to finish the migration', propose: () => propose(run, options) };
  return run.leased(step, async (proposal, changes) => {
    const { isReady, empty, obstacles } = proposal;
    const survey = await changes.cluster(proposal.survey);
    if (!isReady) {
      await changes.brokerPermission(survey, unprovenBrokers(survey), READ_WRITE);
      return { ...NOTHING, obstacles };
    }
    if (survey.old.length === 0)
      return replaceNameservers(run, changes, await changes.cluster(survey, { isFinishing: true }));
    const drained = await drainBrokers(run, changes, survey, empty, options);
    return { ...NOTHING, ...drained, obstacles: [...obstacles, ...drained.obstacles] };
  });
}

async function propose(run: Run, { drainedStores }: DrainOptions): Promise<FinishProposal> {
  const survey = await run.clusters.survey();
  const obstacles = [...survey.unavailable];
  if (obstacles.length === 0)
    obstacles.push(
      ...(await clusterObstacles(run.clusters, survey)),
      ...(await unswitched(survey)),
    );
  if (obstacles.length > 0) return { survey, isReady: false, empty: [], obstacles, notice: [] };
  const empty: string[] = [];
  for (const [name, holdings] of await holdingsOf(run, survey, 'old', drainedStores)) {
    const refusals = await refusalsOf(survey, withBrokerPermission([...empty, name], READABLE));
    const remedy =
      'switch the topic, delete it, or make it read-only with "mqadmin updateTopicPerm -p 4"';
    obstacles.push(
      ...holdings.obstacles,
      ...refusals.map((one) => `${one} without ${name}; ${remedy}`),
    );
    if (holdings.obstacles.length + refusals.length === 0) empty.push(name);
  }
  const open = survey.old.flatMap(({ broker: { name }, permission }) =>
    empty.includes(name) && (permission & WRITABLE) !== 0 ? name : [],
  );
  const begins = !survey.migration.isFinishing && (empty.length > 0 || survey.old.length === 0);
  const notice = [
    ...(open.length > 0
      ? [`This changes the old cluster: ${open.join(', ')} will be read-only (brokerPermission=4).`]
      : []),
    ...(begins ? ['RaftMQ will get the topics that are created from now on.'] : []),
  ];
  return { survey, isReady: true, empty, obstacles, notice };
}

async function unswitched(survey: Survey): Promise<string[]> {
  const isUnswitched = async (topic: string): Promise<boolean> => {
    const view = await withRoutes(survey, viewOf(survey, topic));
    // A topic that is created from then on gets its queues at RaftMQ without a switch.
    if (view.record === null) return !survey.migration.isFinishing || view.fresh.size === 0;
    return view.record.phase !== 'switched' || differencesOf(inPhase(view, view.record)).length > 0;
  };
  const names = union(oldTopics(survey), [...survey.topics.keys()]).filter((name) =>
    survey.isWanted(name, 'topic'),
  );
  const results = await pMap(names, isUnswitched, AT_ONCE);
  const found = names.filter((_, i) => results[i]);
  if (found.length === 0) return [];
  return [`these topics are not switched: ${someOf(found)}; run "raftmq migrate switch --all"`];
}

async function drainBrokers(
  run: Run,
  changes: Changes,
  first: Survey,
  empty: readonly string[],
  options: DrainOptions,
): Promise<Pick<Finish, 'canStop' | 'leftovers' | 'obstacles'>> {
  const isRunning = (name: string): boolean => first.old.some(({ broker }) => broker.name === name);
  const stopped = first.migration.drainedBrokers.filter((name) => !isRunning(name));
  const isFinishing = first.migration.isFinishing || empty.length > 0;
  let survey = await changes.cluster(first, { isFinishing, drainedBrokers: stopped });
  await changes.brokerPermission(survey, empty, READABLE);
  const results = empty.length === 0 ? [] : [...(await proveDrained(run, 'old', empty, options))];

  survey = await run.clusters.survey();
  // The old brokers may have created a topic or a consumer group on its first use.
  await copyDefinitions(survey, [], () => undefined);
  const late = [...survey.unavailable, ...(await unswitched(survey))];
  const closed = closedBrokers(survey);
  const drained = results.filter(
    ([name, { obstacles }]) => late.length + obstacles.length === 0 && closed.includes(name),
  );
  const canStop = drained.map(([name]) => name);
  const reopened = closed.filter((name) => !canStop.includes(name));
  await changes.brokerPermission(survey, reopened, READ_WRITE);
  await changes.cluster(survey, { drainedBrokers: union(stopped, canStop) });
  const opened = empty.flatMap((name) =>
    closed.includes(name) || late.length > 0 ? [] : `${name} was made writable again meanwhile`,
  );
  return {
    canStop,
    leftovers: drained.flatMap(([, { leftovers }]) => leftovers),
    obstacles: [...late, ...opened, ...results.flatMap(([, { obstacles }]) => obstacles)],
  };
}

async function replaceNameservers(
  { clusters }: Run,
  changes: Changes,
  survey: Survey,
): Promise<Finish> {
  const toReplace = survey.nameservers.flatMap(({ address, kind }) =>
    kind === 'RaftMQ' ? [] : address,
  );
  const others = union(survey.foreign.map(({ brokerName }) => brokerName));
  if (others.length > 0)
    return {
      ...NOTHING,
      obstacles: [`${others.join(', ')} of another cluster still use the NameServers`],
    };
  const obstacles = unregistered(survey);
  if (toReplace.length + obstacles.length > 0) return { ...NOTHING, toReplace, obstacles };
  const { nodes } = await clusters.admin.cluster.diagnose();
  const down = nodes.find(({ facts }) => facts === null);
  if (down !== undefined)
    throw new MqError(
      'HA_NOT_AVAILABLE',
      `replica ${down.nodeId} of ${down.brokerGroup} does not respond`,
    );
  const toConfigure = survey.migration.nameservers.filter((address) =>
    nodes.some(({ facts }) => !facts!.nameservers.includes(address)),
  );
  if (toConfigure.length === 0) await changes.end(survey, false);
  return { ...NOTHING, toConfigure, isComplete: toConfigure.length === 0 };
}

/** The broker groups of RaftMQ that a NameServer lacks, one sentence each. */
export function unregistered({ nameservers, fresh }: Survey): string[] {
  return nameservers.flatMap((nameserver) =>
    fresh.flatMap(({ broker: { name } }) =>
      nameserver.lists(name)
        ? []
        : `${name} is not registered at ${nameserver.address}: see the log of its leader`,
    ),
  );
}

/** The old brokers that an interrupted `finish` has left read-only. */
export function unprovenBrokers(survey: Survey): string[] {
  if (survey.stored === null) return [];
  return closedBrokers(survey).filter((name) => !survey.migration.drainedBrokers.includes(name));
}

/** The running old brokers that `finish` may have made read-only. */
export function closedBrokers({ old, stored }: Survey): string[] {
  return old.flatMap(({ broker: { name }, permission }) =>
    permission === READABLE && (stored!.isFinishing || stored!.drainedBrokers.includes(name))
      ? name
      : [],
  );
}
