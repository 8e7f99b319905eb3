/* The steps `migrate join`, `switch` and `rollback`: what they refuse, announce and do. */
import pMap from 'p-map';
import { formatDuration, MqError } from '@raftmq/base';
import {
  isSettled,
  type MigrationOrder,
  type MigrationPhase,
  READ_WRITE,
  type TopicMigration,
} from '@raftmq/protocol';
import { type Changes } from './changes.js';
import { AT_ONCE, oldTopics, requireAvailable, type Survey, union } from './clusters.js';
import { Consumers } from './consumers.js';
import { copyDefinitions, entriesOf } from './definitions.js';
import { closedBrokers, unregistered } from './finish.js';
import { type DrainOptions, holdingsOf, proveDrained } from './holdings.js';
import { Move, type MoveOptions, type MoveProblems } from './move.js';
import { type Proposal, refusal, type Run, someOf } from './operator.js';
import { defaultOrder, obstacles } from './plan.js';
import { inPhase, registered, type TopicView } from './steps/invariant.js';
import { brokersToReopen } from './steps/reopen.js';
import { pauseMsMax, rebalancedMs, staleRouteMs } from './steps/timing.js';
import { firstState, oldPermissionsOf } from './steps/topic.js';
import { allTopics, viewOf } from './topic-views.js';

export interface MoveRequest {
  /** null = every topic that is not excepted. */
  readonly topics: readonly string[] | null;
  /** null = by topic. */
  readonly order: MigrationOrder | null;
  readonly routeIntervalMs: number;
}

export interface MoveResult extends MoveProblems {
  readonly topics: readonly string[];
}

interface MoveProposal extends Proposal {
  readonly survey: Survey;
  readonly move: MoveOptions;
}

/** Copies the definitions, and registers RaftMQ. @returns the clusters before that, and the copied topics */
export function join(run: Run): Promise<{ survey: Survey; topics: readonly string[] }> {
  const { clusters } = run;
  const propose = async (): Promise<Proposal & { survey: Survey }> => {
    const survey = await clusters.survey();
    requireAvailable(survey);
    await refuseObstacles(run, survey, oldTopics(survey));
    const own = survey.fresh.map(({ broker }) => broker.name).join(', ');
    const rest = survey.topics.size === 0 ? ', without any topic of yours' : '';
    const nameservers = survey.migration.nameservers.join(', ');
    return {
      survey,
      notice: [
        `This changes the old cluster: ${own} will be listed as a broker at ${nameservers}${rest}.`,
      ],
    };
  };
  return run.leased({ action: 'join the old cluster', propose }, async ({ survey }, changes) => {
    const topics = oldTopics(survey);
    await copyDefinitions(survey, topics, (text) => run.show([text]));
    // Since `finish`, the routes would show a topic that is no longer excepted as writable at once.
    const unprepared = topics
      .map((topic) => viewOf(survey, topic))
      .filter(
        ({ name, record, fresh, cluster }) =>
          record === null &&
          fresh.size > 0 &&
          cluster?.isFinishing &&
          cluster.except.includes(`topic:${name}`),
      );
    await changes.adopt(unprepared.map((view) => firstRecord(view, 'rolled-back')));
    // A new revision also confirms a join that was restored from a backup.
    await changes.cluster(survey, { revision: survey.migration.revision + 1 });
    await run.until(async () => {
      const now = await clusters.survey();
      requireAvailable(now);
      const lacking = unregistered(now);
      return lacking.length === 0 ? null : lacking.map((line) => `waiting, because ${line}`);
    });
    return { survey, topics };
  });
}

/** Moves the sends to RaftMQ. */
export function switchTopics(run: Run, request: MoveRequest): Promise<MoveResult> {
  const propose = async (): Promise<MoveProposal> => {
    const survey = await run.clusters.survey();
    for (const topic of request.topics ?? []) requireOldTopic(survey, topic);
    const topics = request.topics ?? oldTopics(survey);
    // A step that has begun must go on, because it may have paused clients.
    const starting = topics.filter((topic) =>
      isSettled(survey.topics.get(topic)?.phase ?? 'switched'),
    );
    if (starting.length === topics.length) requireAvailable(survey);
    await refuseObstacles(run, survey, topics);
    return proposeMove(run, survey, 'switch', topics, request);
  };
  return run.leased({ action: 'move the sends to RaftMQ', propose }, async ({ move }, changes) => ({
    topics: [...move.orders.keys()],
    ...(await new Move(run, changes, move).complete()),
  }));
}

/**
 * Moves the sends back. It needs one NameServer, and one old broker for each topic.
 * @param leave given if RaftMQ is to leave the old cluster once it has delivered everything
 */
export function rollBack(
  run: Run,
  request: MoveRequest,
  leave: DrainOptions | null,
): Promise<MoveResult & { hasLeft: boolean; leftovers: readonly string[] }> {
  const propose = async (): Promise<MoveProposal & { reopened: string[]; remaining: string[] }> => {
    const survey = await run.clusters.survey();
    const switched = [...survey.topics.keys(), ...lateTopics(survey)];
    if (survey.old.length === 0) throw refusal('no old broker is running', survey.unavailable);
    // An exception that an earlier step has stored must not block the way back.
    const possible = switched.filter(
      (topic) =>
        entriesOf(survey, topic).length > 0 && !survey.addedExceptions.includes(`topic:${topic}`),
    );
    const lacking = (topic: string): string =>
      `no running old broker has the topic ${topic}; create it there, or add --except topic:${topic}`;
    const topics = request.topics ?? possible;
    for (const topic of topics.filter((one) => !possible.includes(one))) {
      if (switched.includes(topic) && survey.isWanted(topic, 'topic'))
        throw refusal(lacking(topic));
      requireOldTopic(survey, topic);
      throw refusal(`topic ${topic} has not been switched`);
    }
    const phaseOf = (topic: string): MigrationPhase =>
      survey.topics.get(topic)?.phase ?? 'switched';
    const stranded = switched.filter(
      (topic) => !topics.includes(topic) && phaseOf(topic) !== 'rolled-back',
    );
    if (leave !== null && stranded.length > 0)
      throw refusal(
        `RaftMQ would keep the sends of ${someOf(stranded)}; create those topics at the old brokers and give no --except for them, or delete them in RaftMQ`,
      );
    const remaining = stranded.flatMap((topic) => {
      if (request.topics === null && survey.isWanted(topic, 'topic'))
        return `topic ${topic} stays at RaftMQ, because ${lacking(topic)}`;
      // This command may have stopped the one that would have ended its pause.
      if (isSettled(phaseOf(topic))) return [];
      return `topic ${topic} is in the phase ${phaseOf(topic)}: switch it, or roll it back too`;
    });
    const needed = topics.map((topic) => {
      const view = viewOf(survey, topic);
      return brokersToReopen(
        view.record ? inPhase(view, { ...view.record, phase: 'rolled-back' }) : view,
      );
    });
    const reopened = union(closedBrokers(survey), ...needed);
    const proposal = await proposeMove(run, survey, 'rollback', topics, request);
    const notice = [
      ...proposal.notice,
      ...(reopened.length > 0
        ? [`${reopened.join(', ')} will be writable again (brokerPermission=6).`]
        : []),
      ...(leave === null
        ? []
        : ['RaftMQ will leave the old cluster once it has delivered everything.']),
    ];
    return { ...proposal, notice, reopened, remaining };
  };
  const step = { action: 'move the sends back', takesOver: true, propose };
  return run.leased(step, async ({ survey, move, reopened, remaining }, changes) => {
    await undoFinish(changes, survey, reopened);
    const moved = await new Move(run, changes, move).complete();
    const problems = [...moved.problems, ...remaining];
    const result = { topics: [...move.orders.keys()], ...moved, problems };
    if (leave === null || result.problems.length > 0)
      return { ...result, hasLeft: false, leftovers: [] };
    return { ...result, hasLeft: true, leftovers: await leaveWhenDrained(run, changes, leave) };
  });
}

/** @returns the unconsumed messages that stay in RaftMQ */
async function leaveWhenDrained(
  run: Run,
  changes: Changes,
  options: DrainOptions,
): Promise<string[]> {
  let leftovers: string[] = [];
  await run.until(async () => {
    const survey = await run.clusters.survey();
    requireAvailable(survey);
    let holdings = await holdingsOf(run, survey, 'new', []);
    const found = (): string[] => [...holdings.values()].flatMap((one) => one.obstacles);
    if (found().length === 0)
      holdings = await proveDrained(run, 'new', [...holdings.keys()], options);
    if (found().length > 0) return found();
    leftovers = [...holdings.values()].flatMap((one) => one.leftovers);
    await changes.end(survey, true);
    return null;
  });
  return leftovers;
}

/** The topics that RaftMQ has served from their creation on, since `finish`. */
function lateTopics(survey: Survey): string[] {
  return allTopics(survey).filter((name) => {
    const view = viewOf(survey, name);
    return view.record === null && registered({ ...view, old: new Map() }).size > 0;
  });
}

/** Undoes `finish` as far as the old brokers still run. */
async function undoFinish(
  changes: Changes,
  first: Survey,
  reopened: readonly string[],
): Promise<void> {
  // Without a record, these would leave the routes.
  const late = lateTopics(first).map((name) => firstRecord(viewOf(first, name), 'switched'));
  await changes.adopt(late);
  const topics = new Map([...first.topics, ...late.map((one) => [one.name, one] as const)]);
  const drainedBrokers = first.migration.drainedBrokers.filter((name) =>
    first.old.every(({ broker }) => broker.name !== name),
  );
  const survey = await changes.cluster({ ...first, topics }, { drainedBrokers });
  await changes.brokerPermission(survey, reopened, READ_WRITE);
  await changes.cluster(survey, { isFinishing: false });
}

function firstRecord(view: TopicView, phase: MigrationPhase): TopicMigration {
  return {
    ...firstState(view.name),
    revision: 1,
    phase,
    oldPermissions: oldPermissionsOf(view),
    changedAtMs: 0,
  };
}

/** @throws MqError unless the old brokers have the topic, and it takes part in the migration */
function requireOldTopic(survey: Survey, topic: string): void {
  if (!survey.isWanted(topic, 'topic'))
    throw refusal(
      `topic ${topic} is excepted; run "raftmq migrate join --from ADDRESSES" without it`,
    );
  if (oldTopics(survey).includes(topic)) return;
  requireAvailable(survey);
  throw new MqError('TOPIC_NOT_FOUND', `the old brokers have no topic ${topic}`);
}

async function refuseObstacles(
  { clusters }: Run,
  survey: Survey,
  topics: readonly string[],
): Promise<void> {
  const found = await obstacles(clusters, survey, topics);
  if (found.length > 0) throw refusal('these obstacles remain:', found);
}

/** States the changes and their price. */
async function proposeMove(
  { clusters }: Run,
  survey: Survey,
  direction: MoveOptions['direction'],
  topics: readonly string[],
  { order: given, routeIntervalMs }: MoveRequest,
): Promise<MoveProposal> {
  const consumers = new Consumers(clusters, survey);
  const orderOf = async (topic: string): Promise<[string, MigrationOrder]> => {
    const { phase = 'preparing', order } = survey.topics.get(topic) ?? {};
    if (
      order === 'none' &&
      (given ?? order) !== order &&
      phase !== 'preparing' &&
      !isSettled(phase)
    )
      throw refusal(`the sends of topic ${topic} have already moved without an order`);
    return [topic, given ?? (await defaultOrder(survey, consumers, topic))];
  };
  const orders = new Map(await pMap(topics, orderOf, AT_ONCE));
  // For a topic that has arrived, the step only restores its permissions.
  const arrived = direction === 'switch' ? 'switched' : 'rolled-back';
  const hasArrived = (topic: string): boolean => {
    const view = viewOf(survey, topic);
    if (view.record?.phase !== arrived) return false;
    return [...inPhase(view, view.record).old].every(([name, bits]) => view.old.get(name) === bits);
  };
  const moved = new Map([...orders].filter(([topic]) => !hasArrived(topic)));
  const notice = moveNotice(direction, moved, routeIntervalMs);
  const guessed = given === null ? [...moved.keys()] : [];
  const groups = union(...(await pMap(guessed, (one) => consumers.awaited(one), AT_ONCE)));
  const kinds = await pMap(groups, (group) => consumers.orderOf(group), AT_ONCE);
  const [stopped, silent] = ['stopped', 'silent'].map((kind) =>
    groups.filter((_, i) => kinds[i] === kind),
  );
  if (stopped!.length > 0 && [...moved.values()].includes('none'))
    notice.push(
      `No member of ${someOf(stopped!)} is connected to a broker. If one of them consumes in order, give --order keep for its topics.`,
    );
  if (silent!.length > 0)
    notice.push(
      `No member of ${someOf(silent!)} says whether it consumes in order, so its topics keep their order. Give --order none if they need not.`,
    );
  const details = Array.from(moved, ([topic, order]) => `topic ${topic} with the order ${order}`);
  return { survey, notice, details, move: { direction, orders, routeIntervalMs } };
}

function moveNotice(
  direction: MoveOptions['direction'],
  orders: ReadonlyMap<string, MigrationOrder>,
  routeIntervalMs: number,
): string[] {
  const withOrder = (...wanted: MigrationOrder[]): string[] =>
    [...orders].flatMap(([topic, order]) => (wanted.includes(order) ? topic : []));
  const ordered = withOrder('keep', 'strict');
  const keep = withOrder('keep');
  const strict = withOrder('strict');
  const isSwitch = direction === 'switch';
  const staleMs = staleRouteMs(routeIntervalMs);
  const pauseMs = staleMs + (isSwitch ? 0 : rebalancedMs(routeIntervalMs));
  const change = isSwitch ? 'read-only' : 'writable again';
  return [
    orders.size > 0 &&
      `This changes the old cluster: ${someOf([...orders.keys()])} will be ${change} at the old brokers.`,
    ordered.length > 0 &&
      `Order is kept for ${someOf(ordered)}. Consumers pause for up to ${formatDuration(pauseMs)}, and longer if ${isSwitch ? 'they have' : 'any of them has'} a backlog. If this command stops, they wait until you repeat it.`,
    keep.length > 0 &&
      `For ${someOf(keep)}, that holds only for keys that one producer process sends. For others, give --order strict.`,
    strict.length > 0 &&
      `Sends to ${someOf(strict)} will fail for about ${formatDuration(staleMs)}, and for at most ${formatDuration(pauseMsMax(routeIntervalMs))}, even if this command stops.`,
  ].filter((line) => line !== false);
}
