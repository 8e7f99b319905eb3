/*
 * The state machine of `migrate switch` and `migrate rollback` for one topic. Its state is the topic's
 * record, and what the running command has seen. `../move.ts` reads its input and makes its changes.
 *
 * Rules, beyond those of `invariant.ts`:
 * - Queues become writable only after all routes have shown them as readable for two intervals, every
 *   consumer group has an offset in them, and the connected clients have been seen there.
 * - With an order, a consumer group reads the side that gets the sends only after it has drained the
 *   other one. A move that has begun is therefore completed before it is reversed.
 * - Each list of changes may stop after any of them.
 */
import { formatDuration } from '@raftmq/base';
import {
  isPaused,
  type MigrationOrder,
  type MigrationPhase,
  READ_WRITE,
  READABLE,
  WRITABLE,
} from '@raftmq/protocol';
import {
  differencesOf,
  having,
  inPhase,
  originalPermission,
  type Permissions,
  registered,
  type TopicState,
  type TopicView,
} from './invariant.js';
import { pauseMsMax, rebalancedMs, staleRouteMs } from './timing.js';

/** What the operator has asked for. */
export interface Goal {
  readonly direction: 'switch' | 'rollback';
  readonly order: MigrationOrder;
  /** How often clients query their routes. */
  readonly routeIntervalMs: number;
}

/** The offsets of one queue. */
export interface QueueRange {
  readonly brokerGroup: string;
  readonly queueId: number;
  readonly minOffset: number;
  readonly maxOffset: number;
}

/** What a command reads about a topic in every round. Times are on its monotonic clock. */
export interface Observation extends TopicView {
  /** Nothing here was read before the first time, or after the second. */
  readonly fromMs: number;
  readonly toMs: number;
  /** The consumer groups to wait for. */
  readonly groups: readonly string[];
  readonly oldQueues: readonly QueueRange[];
  readonly newQueues: readonly QueueRange[];
  /** The old broker groups that should run, and do not respond. */
  readonly missingBrokers: readonly string[];
  /** One sentence for each server of either cluster that does not respond. */
  readonly unavailable: readonly string[];
}

/** What is read only on request, because it is costly. Each is answered with {@link Finding}s. */
export type Query =
  /** The connected clients that have not shown that they can use the new queues. */
  | { readonly kind: 'unprepared' }
  /** The groups that have not consumed these ranges. */
  | {
      readonly kind: 'backlogs';
      readonly groups: readonly string[];
      readonly queues: readonly QueueRange[];
    }
  /** The clients that have sent to the old queues after these ranges. */
  | { readonly kind: 'senders'; readonly queues: readonly QueueRange[] };

/** A consumer group or a client, and a sentence about it. */
export interface Finding {
  readonly name: string;
  readonly text: string;
}

export type Responses = Readonly<Partial<Record<Query['kind'], readonly Finding[]>>>;

export type Change =
  | { readonly kind: 'record'; readonly record: TopicState }
  /** Sets the topic's permission at some old brokers. */
  | { readonly kind: 'old'; readonly permissions: Permissions }
  /** Sets the whole route of a phase at the NameServers that can, ahead of the brokers. */
  | { readonly kind: 'routes'; readonly record: TopicState }
  /** Makes the brokers of RaftMQ register all their topics again. */
  | { readonly kind: 'register' };

/** What one command remembers about a topic. Another command that continues the step starts without it. */
export interface Memory {
  /** Since when the routes have been those of the phase. */
  readonly routedSinceMs: number | null;
  /** Whether they differed in the last round. */
  readonly hasDiffered: boolean;
  /** The messages of both sides, when their number last grew, and the longest time without growth. */
  readonly traffic: { count: number; grewAtMs: number; longestGapMs: number } | null;
  /** If the topic had steady traffic before its sends moved: the longest gap, and RaftMQ's messages then. */
  readonly steady: { gapMs: number; newCount: number } | null;
  /** The ends of some queues at an earlier time. */
  readonly mark: { queues: readonly QueueRange[]; atMs: number } | null;
  readonly hasPaused: boolean;
  /** The switch has failed, and is being undone. */
  readonly isUndoing: boolean;
  /** Why the step has failed, or what it could not ensure. */
  readonly problems: readonly string[];
}

export const NO_MEMORY: Memory = {
  routedSinceMs: null,
  hasDiffered: false,
  traffic: null,
  steady: null,
  mark: null,
  hasPaused: false,
  isUndoing: false,
  problems: [],
};

/** What to do next. After a query, call {@link nextStep} again with its response. */
export type Step = { readonly memory: Memory } & (
  | { readonly kind: 'query'; readonly query: Query }
  | { readonly kind: 'change'; readonly changes: readonly Change[] }
  | { readonly kind: 'wait'; readonly reasons: readonly string[] }
  | { readonly kind: 'done' }
);

/** A Java consumer rebalances every 20 s, whatever its route interval is. */
const LATE_CLIENT_MS = 60_000;
/** With the order `keep`, the paused phase lasts only while the route changes. */
const ROUTE_CHANGE_MS = 10_000;

/** A topic that was never switched is like one whose rollback is complete. */
export function firstState(name: string): TopicState {
  const lists = { heldGroups: [], oldPermissions: [] };
  return { name, revision: 0, phase: 'rolled-back', order: 'none', pauseMs: 0, ...lists };
}

export function oldPermissionsOf({ old }: TopicView): TopicState['oldPermissions'] {
  return Array.from(old, ([brokerGroup, permission]) => ({ brokerGroup, permission }));
}

/** The transition function. */
export function nextStep(
  goal: Goal,
  seen: Observation,
  memory: Memory,
  responses: Responses,
): Step {
  return new Transition(goal, seen, memory, responses).next();
}

class Transition {
  readonly #goal: Goal;
  readonly #seen: Observation;
  readonly #responses: Responses;
  readonly #state: TopicState;
  #memory: Memory;

  constructor(goal: Goal, seen: Observation, memory: Memory, responses: Responses) {
    this.#goal = goal;
    this.#seen = seen;
    this.#responses = responses;
    this.#state = seen.record ?? firstState(seen.name);
    this.#memory = { ...memory, traffic: trafficAfter(memory.traffic, seen) };
  }

  next(): Step {
    const isSwitch = this.#goal.direction === 'switch' && !this.#memory.isUndoing;
    if (this.#seen.record === null && !isSwitch) return this.#done();
    return (
      this.#afterExpiredPause() ??
      this.#addBrokers() ??
      (isSwitch ? this.#towardSwitch() : this.#towardRollback()) ??
      this.#completeRouteChange() ??
      this.#repair() ??
      this.#inPhase(isSwitch)
    );
  }

  #afterExpiredPause(): Step | null {
    const { phase, pauseMs, order } = this.#state;
    if (pauseMs === 0 || isPaused(phase) || order !== 'strict' || !this.#memory.hasPaused)
      return null;
    this.#memory = { ...this.#memory, hasPaused: false };
    if (phase === 'switching') {
      this.#report(
        'the pause ran out before all producers were known to have left the old queues, so messages may be out of order',
      );
      return null;
    }
    this.#report(
      'the pause ran out before all producers were known to have left RaftMQ, which has the sends again; repeat the command, or give --order keep',
    );
    return this.#done();
  }

  /** Records a broker that has got the topic since its switch, before anything changes it there. */
  #addBrokers(): Step | null {
    const { phase, oldPermissions } = this.#state;
    const added = oldPermissionsOf(this.#seen).filter(({ brokerGroup }) =>
      oldPermissions.every((one) => one.brokerGroup !== brokerGroup),
    );
    if (added.length === 0 || phase === 'rolled-back' || isPaused(phase)) return null;
    return this.#enter(phase, { oldPermissions: [...oldPermissions, ...added] });
  }

  /** @returns null once the record is on the way to `switched`, with the order of the goal */
  #towardSwitch(): Step | null {
    const { phase } = this.#state;
    const { order } = this.#goal;
    const { record, cluster, fresh, unavailable } = this.#seen;
    if (phase === 'rolled-back') {
      if (unavailable.length > 0) return this.#wait(unavailable);
      // Since `finish`, a new topic gets its sends at RaftMQ from its creation on.
      const isServed = record === null && cluster!.isFinishing && fresh.size > 0;
      const oldPermissions = oldPermissionsOf(this.#seen);
      return this.#enter(isServed ? 'switched' : 'preparing', { order, oldPermissions });
    }
    if (order === 'none' && phase === 'rolling-back')
      return unavailable.length > 0 ? this.#wait(unavailable) : this.#reopen('preparing', order);
    if (order === 'none' && phase === 'rollback-paused') return this.#enter('switching', { order });
    if (order === 'none' && phase === 'switch-paused')
      return this.#enter('switching', { order, heldGroups: [] });
    return this.#withOrder(order);
  }

  /** @returns null once the record is on the way to `rolled-back`, with the order that can be kept */
  #towardRollback(): Step | null {
    const { phase } = this.#state;
    const { old, fresh, routes } = this.#seen;
    if (phase === 'rolled-back' || (phase === 'rolling-back' && this.#state.order === 'none'))
      return null;
    const isNewWritable = [...routes.values()].some((route) =>
      having(WRITABLE, route).some((broker) => fresh.has(broker)),
    );
    // No send has reached RaftMQ in this switch.
    if (phase === 'preparing' || (phase === 'switch-paused' && !isNewWritable))
      return this.#reopen('rolled-back', this.#state.order);
    // After `migrate restore`, for example, consumers already read both sides.
    const isOpen = [...old.values()].some((bits) => (bits & READ_WRITE) === READ_WRITE);
    if (this.#goal.order !== 'none' && !isOpen && !this.#memory.isUndoing)
      return this.#withOrder(this.#goal.order);
    return this.#reopen('rolling-back', 'none');
  }

  #withOrder(order: MigrationOrder): Step | null {
    const { phase, heldGroups, pauseMs } = this.#state;
    if (order === this.#state.order) return null;
    // The new revision starts the time limit again, so a pause keeps the order that it began with.
    if (isPaused(phase) && pauseMs > 0) return null;
    return this.#enter(phase, { order, heldGroups: order === 'none' ? [] : heldGroups });
  }

  /** Continues the change of an ordered topic's route, which an interrupted command has begun. */
  #completeRouteChange(): Step | null {
    const state = this.#state;
    if (state.phase === 'switch-paused' && state.order === 'keep') return this.#openNew([]);
    const isHidden = [...this.#seen.old].some(
      ([broker, bits]) => (bits & READABLE) < (originalPermission(state, broker) & READABLE),
    );
    const isLeaving = state.phase === 'switched' || state.phase === 'rollback-paused';
    return isLeaving && isHidden && state.order !== 'none' ? this.#openOld() : null;
  }

  /** Makes the routes those of the phase. @returns null if they are */
  #repair(): Step | null {
    const wanted = inPhase(this.#seen, this.#state);
    const differences = differencesOf(wanted);
    // A route that was set at a NameServer stays until the broker registers the topic again.
    const isStuck = (broker: string): boolean =>
      this.#memory.hasDiffered && differences.some((one) => one.broker === broker && !one.isAbsent);
    const wrong = [...wanted.old].filter(([broker, bits]) => bits !== this.#seen.old.get(broker));
    // `mqadmin updateTopic -c` makes the old queues writable again.
    if (wrong.length > 0 && this.#state.phase === 'switched') return this.#enter('switching');
    const permissions = new Map([...wrong, ...[...wanted.old].filter(([one]) => isStuck(one))]);
    if (permissions.size > 0) return this.#change([{ kind: 'old', permissions }]);
    if ([...this.#seen.fresh.keys()].some(isStuck)) return this.#change([{ kind: 'register' }]);
    const hasDiffered = differences.length > 0 || this.#seen.routes.size === 0;
    const routedSinceMs = hasDiffered ? null : (this.#memory.routedSinceMs ?? this.#seen.toMs);
    this.#memory = { ...this.#memory, hasDiffered, routedSinceMs };
    return hasDiffered ? this.#wait([differences[0]?.text ?? 'no NameServer responds']) : null;
  }

  #inPhase(isSwitch: boolean): Step {
    const stale = this.#timeLeft(
      staleRouteMs(this.#goal.routeIntervalMs),
      'producers may still use the previous route',
    );
    switch (this.#state.phase) {
      case 'preparing':
        return this.#preparing();
      case 'switch-paused':
      case 'rollback-paused':
        if (stale !== null) return this.#wait([`sends are paused, because ${stale}`]);
        return this.#state.phase === 'switch-paused' ? this.#openNew([]) : this.#openOld();
      case 'switching':
        return this.#verifySends(stale) ?? this.#releaseGroups();
      case 'switched':
        return isSwitch ? this.#done() : this.#leaveNew();
      case 'rolling-back':
        return stale === null ? this.#rollingBack(isSwitch) : this.#wait([stale]);
      case 'rolled-back':
        return this.#done();
    }
  }

  #preparing(): Step {
    const { order, routeIntervalMs } = this.#goal;
    const { groups, unavailable, newQueues, fromMs } = this.#seen;
    const waitMs = rebalancedMs(routeIntervalMs);
    const finding = this.#timeLeft(waitMs, 'consumers are finding the new queues');
    const heldGroups = order === 'none' ? [] : groups;
    if (String(heldGroups) !== String(this.#state.heldGroups))
      return { ...this.#enter('preparing', { heldGroups }), memory: this.#memory };
    if (finding !== null || unavailable.length > 0)
      return this.#wait(finding === null ? unavailable : [finding]);
    const { unprepared } = this.#responses;
    if (unprepared === undefined) return this.#query({ kind: 'unprepared' });
    const reasons = unprepared.map(({ text }) => text);
    if (reasons.length > 0)
      return this.#routedMs < waitMs + LATE_CLIENT_MS ? this.#wait(reasons) : this.#undo(reasons);

    const { grewAtMs, longestGapMs } = this.#memory.traffic!;
    const gapMs = Math.max(longestGapMs, fromMs - grewAtMs);
    const steady = gapMs <= routeIntervalMs ? { gapMs, newCount: countOf(newQueues) } : null;
    this.#memory = { ...this.#memory, steady, hasPaused: order === 'strict' };
    if (order === 'none') return this.#enter('switching');
    const pauseMs = order === 'keep' ? ROUTE_CHANGE_MS : pauseMsMax(routeIntervalMs);
    const paused = this.#record('switch-paused', { pauseMs });
    if (order === 'keep') return this.#openNew([paused]);
    return this.#change([paused, { ...paused, kind: 'routes' }, this.#old(paused.record)]);
  }

  /** A producer that saw only a part of this change would choose other queues. */
  #openNew(earlier: readonly Change[]): Step {
    const switching = this.#record('switching');
    const routes = { ...switching, kind: 'routes' } as const;
    return this.#change([...earlier, routes, switching, this.#old(switching.record)]);
  }

  /** @returns null once the producers have moved, or those that stay behind have been reported */
  #verifySends(stale: string | null): Step | null {
    const { routeIntervalMs } = this.#goal;
    const { oldQueues, newQueues, fromMs, toMs } = this.#seen;
    const { steady, traffic, mark, routedSinceMs } = this.#memory;
    const staleMs = staleRouteMs(routeIntervalMs);
    const hasSends = steady === null || countOf(newQueues) > steady.newCount;
    const silentMs = fromMs - Math.max(traffic!.grewAtMs, routedSinceMs!);
    if (!hasSends && silentMs >= Math.max(staleMs, 3 * steady.gapMs))
      return this.#undo([
        `its sends stopped when they moved, and no message has arrived for ${seconds(silentMs)}; check that its producers reach RaftMQ, and see "raftmq doctor"`,
      ]);
    if (mark === null && this.#routedMs >= routeIntervalMs)
      this.#memory = { ...this.#memory, mark: { queues: oldQueues, atMs: toMs } };
    if (stale !== null || mark === null || fromMs - mark.atMs < staleMs - routeIntervalMs)
      return this.#wait([stale ?? 'checking that no producer has stayed behind']);
    if (countOf(oldQueues) === countOf(mark.queues))
      return hasSends ? null : this.#wait(['no send has arrived at RaftMQ yet']);

    // Delayed messages and transactions still arrive in the old queues.
    const { senders } = this.#responses;
    if (senders === undefined) return this.#query({ kind: 'senders', queues: mark.queues });
    const reasons = senders.map(({ text }) => text);
    if (reasons.length > 0 && this.#routedMs < staleMs + rebalancedMs(routeIntervalMs)) {
      this.#memory = { ...this.#memory, mark: { queues: oldQueues, atMs: toMs } };
      return this.#wait(reasons);
    }
    this.#report(...reasons);
    if (!hasSends && reasons.length === 0)
      this.#report(
        'no send has arrived at RaftMQ, and the old queues get only delayed messages and transactions; check that its producers reach RaftMQ, or roll it back',
      );
    return null;
  }

  #releaseGroups(): Step {
    const { groups, oldQueues } = this.#seen;
    const held = this.#state.heldGroups.filter((name) => groups.includes(name));
    const missing = this.#missingBrokers();
    if (missing.length > 0)
      return this.#wait([
        `${missing.join(', ')} must respond${held.length > 0 ? ', or give --order none' : ''}`,
      ]);
    const { backlogs = held.length === 0 ? [] : null } = this.#responses;
    if (backlogs === null)
      return this.#query({ kind: 'backlogs', groups: held, queues: oldQueues });
    const behind = held.filter((group) => backlogs.some(({ name }) => name === group));
    if (behind.length === 0) return this.#enter('switched', { heldGroups: [] });
    if (behind.length === this.#state.heldGroups.length)
      return this.#wait(backlogs.map(({ text }) => text));
    return { ...this.#enter('switching', { heldGroups: behind }), memory: this.#memory };
  }

  /** Begins the rollback of an ordered topic. A consumer group that does not advance would pause all others. */
  #leaveNew(): Step {
    const { groups, newQueues, toMs } = this.#seen;
    const mark = this.#memory.mark ?? { queues: newQueues, atMs: toMs };
    this.#memory = { ...this.#memory, mark };
    const waiting = this.#drain(groups, mark.queues);
    if (waiting !== null) return waiting;
    if (this.#seen.old.size === 0) return this.#wait(['no running old broker has the topic']);
    if (this.#state.order === 'keep') return this.#openOld();
    const pauseMs = pauseMsMax(this.#goal.routeIntervalMs);
    const paused = this.#record('rollback-paused', { pauseMs });
    this.#memory = { ...this.#memory, hasPaused: true };
    return this.#change([{ ...paused, kind: 'routes' }, paused]);
  }

  /** The old queues must be unreadable before any producer can find them. */
  #openOld(): Step {
    const rolling = this.#record('rolling-back');
    const opened = this.#old(rolling.record);
    const hidden = [...opened.permissions].map(
      ([broker, bits]) => [broker, bits & (this.#seen.old.get(broker)! | ~WRITABLE)] as const,
    );
    const hide = { kind: 'old', permissions: new Map(hidden) } as const;
    return this.#change([hide, { ...rolling, kind: 'routes' }, opened, rolling]);
  }

  #rollingBack(isSwitch: boolean): Step {
    const { order } = this.#state;
    const waiting = this.#drain(order === 'none' ? [] : this.#seen.groups, this.#seen.newQueues);
    if (waiting !== null) return waiting;
    const missing = this.#missingBrokers();
    if (missing.length === 0) return this.#reopen('rolled-back', this.#goal.order);
    if (isSwitch) return this.#wait(this.#seen.unavailable);
    if (order !== 'none') return this.#reopen('rolling-back', 'none');
    this.#report(
      `its sends go to the old brokers, but not to ${missing.join(', ')}; repeat the command when that responds`,
    );
    return this.#done();
  }

  /** @returns null if the groups have consumed the ranges */
  #drain(groups: readonly string[], queues: readonly QueueRange[]): Step | null {
    const { backlogs = groups.length === 0 ? [] : null } = this.#responses;
    if (backlogs === null) return this.#query({ kind: 'backlogs', groups, queues });
    return backlogs.length === 0 ? null : this.#wait(backlogs.map(({ text }) => text));
  }

  #missingBrokers(): string[] {
    const { oldPermissions } = this.#state;
    return this.#seen.missingBrokers.filter((name) =>
      oldPermissions.some(({ brokerGroup }) => brokerGroup === name),
    );
  }

  /** For how long the routes had been right before anything was read in this round. */
  get #routedMs(): number {
    return Math.max(0, this.#seen.fromMs - this.#memory.routedSinceMs!);
  }

  #timeLeft(ms: number, what: string): string | null {
    return this.#routedMs >= ms ? null : `${what} (${seconds(ms - this.#routedMs)} left)`;
  }

  #record(phase: MigrationPhase, more: Partial<TopicState> = {}): Change & { kind: 'record' } {
    return { kind: 'record', record: { ...this.#state, phase, pauseMs: 0, ...more } };
  }

  #old(record: TopicState): Change & { kind: 'old' } {
    return { kind: 'old', permissions: inPhase(this.#seen, record).old };
  }

  #enter(phase: MigrationPhase, more: Partial<TopicState> = {}): Step {
    return this.#change([this.#record(phase, more)]);
  }

  /** Gives the old brokers their permissions back, and then closes the new queues. */
  #reopen(phase: 'preparing' | 'rolling-back' | 'rolled-back', order: MigrationOrder): Step {
    const entered = this.#record(phase, { order, heldGroups: [] });
    return this.#change([this.#old(entered.record), entered]);
  }

  #undo(reasons: readonly string[]): Step {
    this.#report(...reasons);
    this.#memory = { ...this.#memory, isUndoing: true };
    return this.#towardRollback()!;
  }

  #report(...problems: readonly string[]): void {
    const all = new Set([...this.#memory.problems, ...problems]);
    this.#memory = { ...this.#memory, problems: [...all] };
  }

  #change(changes: readonly Change[]): Step {
    const memory = { ...this.#memory, routedSinceMs: null, hasDiffered: false, mark: null };
    return { kind: 'change', changes, memory };
  }

  #query(query: Query): Step {
    return { kind: 'query', query, memory: this.#memory };
  }

  #wait(reasons: readonly string[]): Step {
    return { kind: 'wait', reasons, memory: this.#memory };
  }

  #done(): Step {
    return { kind: 'done', memory: this.#memory };
  }
}

/** The view after a change. For `routes`, it is the view that the change anticipates. */
export function afterChange(view: TopicView, change: Change): TopicView {
  switch (change.kind) {
    case 'record':
      return { ...view, record: { ...change.record, revision: (view.record?.revision ?? 0) + 1 } };
    case 'old':
      return { ...view, old: new Map([...view.old, ...change.permissions]) };
    case 'routes':
      return inPhase(view, change.record);
    case 'register':
      return view;
  }
}

/** The route that a change of the kind `routes` sets. */
export function routeOf(view: TopicView, change: Change & { kind: 'routes' }): Permissions {
  return registered(afterChange(view, change));
}

function trafficAfter(before: Memory['traffic'], seen: Observation): Memory['traffic'] {
  const count = countOf(seen.oldQueues) + countOf(seen.newQueues);
  if (before === null) return { count, grewAtMs: seen.fromMs, longestGapMs: 0 };
  if (count <= before.count) return { ...before, count };
  const longestGapMs = Math.max(before.longestGapMs, seen.fromMs - before.grewAtMs);
  return { count, grewAtMs: seen.fromMs, longestGapMs };
}

/** The messages that the queues have ever had. */
export function countOf(queues: readonly Pick<QueueRange, 'maxOffset'>[]): number {
  return queues.reduce((total, { maxOffset }) => total + maxOffset, 0);
}

function seconds(ms: number): string {
  return formatDuration(Math.ceil(ms / 1_000) * 1_000);
}
