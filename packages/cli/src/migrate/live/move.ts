/*
 * `migrate switch` and `migrate rollback`: takes topics through the phases of `TopicMigration`.
 *
 * Invariants:
 * - Queues become writable only after all routes have shown them as readable for two intervals, and
 *   every consumer group of the topic has an offset in them.
 * - The side that gets the sends is opened before the other one is closed.
 * - With an order, a consumer group reads that side only after it has drained the other one. A move
 *   that has begun is therefore completed before it is reversed.
 */
import pMap from 'p-map';
import { formatDuration, MqError } from '@raftmq/base';
import {
  MIGRATION_PHASES,
  type MigrationOrder,
  type MigrationPhase,
  READ_WRITE,
  READABLE,
  shownPermission,
} from '@raftmq/protocol';
import {
  type Clusters,
  type NewBroker,
  type OldBroker,
  requireAvailable,
  type Survey,
  union,
} from './clusters.js';
import { Consumers, type QueueRange, type Side } from './consumers.js';
import { copyDefinitions, entriesOf } from './definitions.js';
import { AT_ONCE } from './plan.js';
import {
  checkRoute,
  differingBrokers,
  oldPermission,
  requireNewQueues,
  routePermissions,
  setOldPermissions,
  type TopicState,
} from './routes.js';

export interface MoveOptions {
  readonly direction: 'switch' | 'rollback';
  /** The order of each topic to move. */
  readonly orders: ReadonlyMap<string, MigrationOrder>;
  /** How often clients query their routes. */
  readonly routeIntervalMs: number;
  readonly onProgress: (text: string) => void;
}

/** What a topic waits for, one sentence each; null when its move is complete. */
type Waits = readonly string[] | null;

/** After this time, every client has queried its route once more. */
export function staleRouteMs(routeIntervalMs: number): number {
  return Math.ceil((routeIntervalMs * 7) / 6);
}

/** After this time, every consumer has also rebalanced. */
export function rebalancedMs(routeIntervalMs: number): number {
  return 2 * routeIntervalMs;
}

export class Move {
  readonly #clusters: Clusters;
  readonly #options: MoveOptions;
  readonly #pending: Set<string>;
  /** The highest revision of each topic that this command has found at its start, or has written. */
  readonly #revisions: Map<string, number>;
  /** Since when the routes of a topic have been those of its phase, on the monotonic clock. */
  readonly #routedSinceMs = new Map<string, number>();
  #surveyedAtMs = 0;
  /** The ends of a topic's new queues when this rollback began. */
  readonly #ends = new Map<string, readonly QueueRange[]>();
  /** Changes of ordered topics run one at a time, so that each takes as little time as possible. */
  #lastOrderedChange: Promise<unknown> = Promise.resolve();

  constructor(clusters: Clusters, survey: Survey, options: MoveOptions) {
    this.#clusters = clusters;
    this.#options = options;
    this.#pending = new Set(options.orders.keys());
    this.#revisions = new Map(
      [...this.#pending].map((topic) => [topic, survey.topics.get(topic)?.revision ?? 0]),
    );
  }

  /**
   * Advances every topic as far as it can without waiting.
   * @returns what each unfinished topic waits for
   * @throws MqError; after a transient one, the next round continues
   */
  async round(): Promise<ReadonlyMap<string, readonly string[]>> {
    try {
      return await this.#round();
    } catch (error) {
      // The routes may have been different meanwhile.
      this.#routedSinceMs.clear();
      throw error;
    }
  }

  async #round(): Promise<ReadonlyMap<string, readonly string[]>> {
    this.#surveyedAtMs = performance.now();
    const survey = await this.#clusters.store(await this.#clusters.survey());
    requireAvailable(survey);
    const topics = [...this.#pending];
    // Applications may create consumer groups at any time.
    if (this.#options.direction === 'switch')
      await copyDefinitions(survey, topics, this.#options.onProgress);
    const consumers = new Consumers(survey);
    const waits = new Map<string, readonly string[]>();
    const errors: unknown[] = [];
    const advance = async (topic: string): Promise<void> => {
      try {
        const reasons = await this.#advance(survey, consumers, topic);
        if (reasons === null) this.#pending.delete(topic);
        else waits.set(topic, reasons);
      } catch (error) {
        errors.push(error);
      }
    };
    await pMap(topics, advance, AT_ONCE);
    if (errors.length > 0) throw errors[0];
    return waits;
  }

  async #advance(survey: Survey, consumers: Consumers, topic: string): Promise<Waits> {
    const stored = survey.topics.get(topic);
    if ((stored?.revision ?? 0) > this.#revisions.get(topic)!)
      throw new MqError(
        'PRECONDITION_FAILED',
        `another command has taken over the migration of topic ${topic}`,
      );
    const order = this.#options.orders.get(topic)!;
    const enter = (phase: MigrationPhase, more: Partial<TopicState> = {}): Promise<Waits> =>
      this.#enter(survey, stored, { ...state, ...more, phase });
    const state: TopicState = { ...(stored ?? firstState(topic)), order };
    const isSwitch = this.#options.direction === 'switch';
    const isOrdered = order !== 'none';

    const hasTopic = ({ topics }: NewBroker): boolean => topics.has(topic);
    if (!isSwitch && stored === undefined) return null;
    if (isSwitch && state.phase === 'rolled-back') {
      // Since `finish`, a new topic gets its sends at RaftMQ from its creation on.
      const isServed =
        stored === undefined && survey.migration.isFinishing && survey.fresh.some(hasTopic);
      return enter(isServed ? 'switched' : 'preparing', {
        oldPermissions: permissionsOf(survey, topic),
      });
    }
    if (!survey.fresh.some(hasTopic)) {
      if (isSwitch && entriesOf(survey, topic).length > 0) return [];
      throw new MqError('TOPIC_NOT_FOUND', `topic ${topic} was deleted during the migration`);
    }
    const next = phaseAfter(state);
    const groups = await consumers.awaited(topic);
    if (state.phase === 'preparing') {
      await this.#openOffsets(survey, consumers, topic);
      const heldGroups = isOrdered ? groups : [];
      if (String(heldGroups) !== String(state.heldGroups))
        return this.#put({ ...state, heldGroups }).then(() => []);
    }
    if (isOrdered && stored?.order === order && (await hasBegun(survey, state, next)))
      return enter(next);
    if (!isSwitch && state.phase === 'preparing') return enter('rolled-back', { heldGroups: [] });
    if (!isOrdered && isSwitch !== !state.phase.startsWith('roll'))
      return enter(isSwitch ? 'preparing' : 'rolling-back', { heldGroups: [] });
    if (order !== stored!.order) return enter(state.phase, isOrdered ? {} : { heldGroups: [] });

    // `mqadmin updateTopic -c` makes the old queues writable again.
    if ((await this.#restore(survey, state)) && state.phase === 'switched')
      return enter('switching');
    const { difference } = await checkRoute(survey, topic, state);
    if (difference !== null) {
      this.#routedSinceMs.delete(topic);
      return [difference];
    }
    if (!this.#routedSinceMs.has(topic)) this.#routedSinceMs.set(topic, performance.now());
    // What the survey has read must be from after a wait.
    const routedMs = Math.max(0, this.#surveyedAtMs - this.#routedSinceMs.get(topic)!);
    const wait = (ms: number, what: string): string[] =>
      routedMs >= ms
        ? []
        : [`${what} (${formatDuration(Math.ceil((ms - routedMs) / 1_000) * 1_000)} left)`];
    const { routeIntervalMs } = this.#options;
    const stale = wait(staleRouteMs(routeIntervalMs), 'producers may still use the previous route');

    switch (state.phase) {
      case 'preparing': {
        const reasons = wait(rebalancedMs(routeIntervalMs), 'consumers are finding the new queues');
        if (reasons.length === 0) reasons.push(...(await consumers.unprepared(topic)));
        if (reasons.length > 0) return reasons;
        return enter(next);
      }
      case 'switch-paused':
      case 'rollback-paused':
        return stale.length > 0 ? paused(stale) : enter(next);
      case 'switching': {
        if (stale.length > 0) return stale;
        const held = state.heldGroups.filter((name) => survey.isWanted(name, 'group'));
        const { behind, reasons } = await backlogs(consumers, 'old', topic, held);
        if (behind.length === 0) return enter(next, { heldGroups: [] });
        if (behind.length < state.heldGroups.length)
          await this.#put({ ...state, heldGroups: behind });
        return reasons;
      }
      case 'switched': {
        if (isSwitch) return null;
        // A consumer group that does not advance would pause all the others.
        const ends = this.#ends.get(topic) ?? (await consumers.queues('new', topic));
        this.#ends.set(topic, ends);
        const { reasons } = await backlogs(consumers, ends, topic, groups);
        if (reasons.length > 0) return reasons;
        return enter(next);
      }
      case 'rolling-back': {
        if (stale.length > 0) return stale;
        const { reasons } = await backlogs(consumers, 'new', topic, isOrdered ? groups : []);
        return reasons.length > 0 ? reasons : enter(next);
      }
      case 'rolled-back':
        return null;
    }
  }

  /** @returns whether an old broker had another permission than the phase needs */
  async #restore(survey: Survey, state: TopicState): Promise<boolean> {
    const wanted = (name: string): number => oldPermission(state, name);
    if (differingBrokers(survey, state.name, wanted).length === 0) return false;
    if (shownPermission(state.phase) === READ_WRITE) await requireNewQueues(survey, state);
    this.#routedSinceMs.delete(state.name);
    await setOldPermissions(survey, state.name, wanted);
    return true;
  }

  async #enter(survey: Survey, before: TopicState | undefined, state: TopicState): Promise<Waits> {
    const { name: topic, phase, order } = state;
    this.#routedSinceMs.delete(topic);
    const change = async (): Promise<void> => {
      // The old queues must be unreadable before any producer can find them.
      if (order !== 'none' && phase === 'rolling-back' && before?.phase !== phase)
        await setOldPermissions(survey, topic, (name) => oldPermission(state, name) & ~READ_WRITE);
      // A producer that saw some of the changes without the others would choose other queues.
      if (order !== 'none' && movesSends(before?.phase, phase)) {
        const permissions = routePermissions(survey, state);
        await Promise.all(survey.nameservers.map((one) => one.setPermissions(topic, permissions)));
      }
      if (phase === 'rolling-back' || phase === 'rolled-back') await this.#restore(survey, state);
      await this.#put(state);
      // Without an order, the next round does this for all topics together.
      if (order !== 'none') await this.#restore(survey, state);
    };
    if (order === 'none') await change();
    else await (this.#lastOrderedChange = this.#lastOrderedChange.then(change, change));
    return [];
  }

  async #put(state: TopicState): Promise<void> {
    const revision = state.revision + 1;
    this.#revisions.set(state.name, revision);
    await this.#clusters.admin.migration.put({ topics: [{ ...state, revision }] });
  }

  /** Commits the first offset of the new queues, so that no client chooses a later one. */
  async #openOffsets(survey: Survey, consumers: Consumers, topic: string): Promise<void> {
    for (const consumerGroup of await consumers.readers(topic)) {
      if ((await consumers.oldMembers(consumerGroup)).isBroadcasting) continue;
      for (const { broker, topics } of survey.fresh) {
        const { generation = '', queues = [], readers = [] } = topics.get(topic) ?? {};
        const known = readers.find(({ group }) => group === consumerGroup)?.offsets ?? [];
        const offsets = queues
          .filter(({ queueId }) => known.every((one) => one.queueId !== queueId))
          .map(({ queueId }) => ({ queueId, offset: 0 }));
        if (offsets.length === 0) continue;
        const where = { brokerGroup: broker.name, consumerGroup, topic, generation };
        await this.#clusters.admin.copies.advanceOffsets({ ...where, offsets });
      }
    }
  }
}

/** A topic that was never switched is like one whose rollback is complete. */
export function firstState(name: string): TopicState {
  return {
    name,
    revision: 0,
    phase: 'rolled-back',
    order: 'none',
    heldGroups: [],
    oldPermissions: [],
  };
}

export function permissionsOf({ old }: Survey, topic: string): TopicState['oldPermissions'] {
  return old.flatMap(({ broker, catalog }) => {
    const entry = catalog.topics.get(topic);
    return entry === undefined ? [] : { brokerGroup: broker.name, permission: entry.perm };
  });
}

function phaseAfter({ phase, order }: TopicState): MigrationPhase {
  const later = MIGRATION_PHASES.slice(MIGRATION_PHASES.indexOf(phase) + 1);
  return later.find((one) => order === 'strict' || !one.endsWith('-paused')) ?? 'preparing';
}

/** Whether an interrupted command has changed the old cluster for the next phase, without storing it. */
async function hasBegun(
  survey: Survey,
  state: TopicState,
  phase: MigrationPhase,
): Promise<boolean> {
  if (!movesSends(state.phase, phase)) return false;
  const isHidden = ({ broker, catalog }: OldBroker): boolean => {
    const { perm = READABLE } = catalog.topics.get(state.name) ?? {};
    return (perm & READABLE) < (oldPermission(state, broker.name) & READABLE);
  };
  if (phase === 'rolling-back' && survey.old.some(isHidden)) return true;
  // Each side counts alone, because a new leader registers the stored phase again.
  for (const nameserver of survey.nameservers)
    for (const otherSide of [{ old: [] }, { fresh: [] }]) {
      const part = { ...survey, ...otherSide, nameservers: [nameserver] };
      const shows = async (one: TopicState): Promise<boolean> =>
        (await checkRoute(part, state.name, one)).difference === null;
      if (!(await shows(state)) && (await shows({ ...state, phase }))) return true;
    }
  return false;
}

/** Whether the writable queues differ between two phases. */
function movesSends(from: MigrationPhase | undefined, to: MigrationPhase): boolean {
  return from !== to && !['preparing', 'switched', 'rolled-back'].includes(to);
}

function paused(reasons: readonly string[]): string[] {
  return reasons.map((reason) => `sends are paused, because ${reason}`);
}

/** The consumer groups that have not consumed the queues of one side, or the given ranges. */
async function backlogs(
  consumers: Consumers,
  side: Side | readonly QueueRange[],
  topic: string,
  groups: readonly string[],
): Promise<{ behind: string[]; reasons: string[] }> {
  const queues = typeof side === 'string' ? await consumers.queues(side, topic) : side;
  const all = await Promise.all(groups.map((group) => consumers.backlogs(group, topic, queues)));
  const reasons = await Promise.all(all.flat().map((one) => consumers.describe(one)));
  return { behind: union(all.flat().map(({ group }) => group)), reasons };
}
