/*
 * Canary lanes: a second consumer group that takes a part of a group's messages (ADR 0094).
 *
 * Invariants:
 * - The log position of a message decides which rule applies to it, so every replica gives it to
 *   the same one of the two groups, at any time.
 * - A group passes a message of its lane only in a topic in which the lane has offsets.
 * - A lane's offset passes a message that it has not consumed only in the entry that copies the
 *   message to the group (lane-returns.ts).
 *
 * An operator changes the lane's metadata record, which all broker groups share. The leader of each
 * brings its own `LaneRow` into line, so no change depends on the command that began it.
 *
 * Callers: the receiver and the puller, before every scan; the admin API.
 */

import { assert, errorText, isMqError, MqError, PeriodicTask } from '@raftmq/base';
import { groupOfGroupTopic, retryTopic, storedQueueId, storedQueueOffset } from '@raftmq/protocol';
import { topicsReadBy, type ChangeLane } from '../../state/commands/lanes.js';
import { type LaneRow, type LaneRule, type LaneState } from '../../state/tables/lane-table.js';
import { RECHECK_MS } from '../consumers/timings.js';
import { type ClusterMetadata } from '../metadata/cluster-metadata.js';
import {
  decodeLane,
  encodeLane,
  LANE_KIND,
  laneKey,
  type LaneDefinition,
} from '../metadata/lane-records.js';
import { LaneReturns, type LaneReturnsOptions } from './lane-returns.js';
import { belongsToLane, type LaneShare } from '../receive/lane-share.js';
import { getOrInsert } from '../common/maps.js';

export interface LanesOptions extends LaneReturnsOptions {
  readonly cluster: Pick<ClusterMetadata, 'put'>;
}

/** A lane at this broker group. */
export interface LaneStatus extends LaneRule {
  readonly name: string;
  readonly group: string;
  /** `opening` until the rule that the record has applies here. */
  readonly state: 'opening' | LaneState;
  /** While closing: the messages that are still to be examined. */
  readonly remaining: number;
  /** Why the last step failed; '' if it did not. */
  readonly problem: string;
}

/** Opens, changes and closes lanes, and tells readers which messages are theirs. */
export class Lanes {
  readonly #options: LanesOptions;
  readonly #returns: LaneReturns;
  readonly #task: PeriodicTask;
  readonly #definitions = new Map<string, LaneDefinition>();
  /** By lane: the topics at which its group waits. */
  readonly #awaited = new WeakMap<LaneRow, Set<string>>();
  /** By closed lane: the topics in which its group has passed all of the lane's messages. */
  readonly #passed = new WeakMap<LaneRow, Set<string>>();
  readonly #problems = new Map<string, string>();

  constructor(options: LanesOptions) {
    const { tables, clock, logger } = options;
    this.#options = options;
    this.#returns = new LaneReturns(options);
    this.#task = new PeriodicTask({
      clock,
      intervalMs: () => (this.#names().size > 0 ? RECHECK_MS : Infinity),
      run: () => this.#follow(),
    });
    const take = (name: string): void => {
      const value = tables.metadata.value(laneKey(name));
      try {
        if (value === null) this.#definitions.delete(name);
        else this.#definitions.set(name, decodeLane(value));
      } catch (error) {
        logger.warn({ lane: name, error: errorText(error) }, 'ignoring an unreadable lane');
      }
      this.#task.wake();
    };
    tables.metadata.watchKind(LANE_KIND, take);
    for (const { key } of tables.metadata.records(LANE_KIND)) take(key.slice(laneKey('').length));
  }

  /** Called when leadership begins. */
  start(): void {
    this.#problems.clear();
    this.#task.start();
  }

  stop(): void {
    this.#task.stop();
  }

  get definitions(): ReadonlyMap<string, LaneDefinition> {
    return this.#definitions;
  }

  /**
   * The messages of a topic that a consumer group may take. Any replica can tell.
   * @returns null for all, and `wait` for none yet
   */
  shareOf(group: string, topic: string): LaneShare | 'wait' | null {
    const { lanes, topics } = this.#options.tables;
    const own = lanes.get(group);
    if (own !== undefined || this.#definitions.has(group)) {
      if (own?.state !== 'open' || topics.get(topic)?.config.type === 'LITE') return 'wait';
      if (groupOfGroupTopic(topic) === group) return null;
      return { lane: own, isLane: true, has: (record) => belongsToLane(own, record) };
    }
    const lane = lanes.of(group);
    if (lane === undefined) return null;
    if (lane.topics.has(topic)) return this.#shareOfGroup(lane, topic);
    if (lane.state !== 'open' || !this.#isDivided(lane, topic)) return null;
    getOrInsert(this.#awaited, lane, () => new Set<string>()).add(topic);
    this.#task.wake(this.#problems.has(lane.name) ? RECHECK_MS : 0);
    return 'wait';
  }

  /** The lane that a consumer group is, or else the one that it has and that is not closed. */
  statusOf(group: string): LaneStatus | null {
    const { lanes } = this.#options.tables;
    const name = this.#definitions.has(group) ? group : lanes.unfinished(group)?.name;
    return name === undefined ? null : this.#status(name);
  }

  list(): LaneStatus[] {
    return [...this.#names()].sort().map((name) => this.#status(name));
  }

  /**
   * Writes the record of a lane. Each broker group then follows it in the background.
   * @throws MqError see `ClusterMetadata.put`
   */
  async define(name: string, definition: LaneDefinition): Promise<void> {
    const { tables, cluster } = this.#options;
    const value = encodeLane(definition);
    if (tables.metadata.value(laneKey(name))?.equals(value) !== true)
      await cluster.put(laneKey(name), value);
  }

  #status(name: string): LaneStatus {
    const lane = this.#options.tables.lanes.get(name);
    const wanted = this.#definitions.get(name);
    const group = wanted?.group ?? lane?.group;
    const rule = wanted?.rule ?? lane?.rules[0];
    assert(group !== undefined && rule !== undefined, 'a listed lane has a record or a row');
    const { where, percent } = rule;
    const state = shownState(lane, wanted);
    const remaining = lane?.state === 'closing' ? this.#returns.remaining(lane) : 0;
    const problem = this.#problems.get(name) ?? '';
    return { name, group, where, percent, state, remaining, problem };
  }

  #names(): Set<string> {
    const rows = Array.from(this.#options.tables.lanes.rows(), ({ name }) => name);
    return new Set([...rows, ...this.#definitions.keys()]);
  }

  #isDivided({ name, group }: LaneRow, topic: string): boolean {
    const type = this.#options.tables.topics.get(topic)?.config.type;
    const isOwn = topic === retryTopic(group) || groupOfGroupTopic(topic) === name;
    return type !== undefined && type !== 'LITE' && !isOwn;
  }

  /** After the lane is closed, a group that goes back in a queue gets all messages. */
  #shareOfGroup(lane: LaneRow, topic: string): LaneShare | null {
    if (lane.state !== 'closed')
      return { lane, isLane: false, has: (record) => !belongsToLane(lane, record) };
    if (this.#passed.get(lane)?.has(topic) === true) return null;
    const { tables, consumeQueues } = this.#options;
    const skipsFrom = (queueId: number): number => {
      const state = tables.delivery(lane.group, topic, queueId)?.state;
      if ((state?.epoch ?? 0) > lane.closedAtIndex) return Infinity;
      return Math.max(state?.committedOffset ?? 0, consumeQueues.minOffset(topic, queueId));
    };
    const endOffsets = lane.topics.get(topic);
    assert(
      endOffsets !== undefined,
      "a group passes its lane's messages only in the lane's topics",
    );
    if (endOffsets.every((endOffset, queueId) => endOffset <= skipsFrom(queueId))) {
      getOrInsert(this.#passed, lane, () => new Set<string>()).add(topic);
      return null;
    }
    const has = (record: Buffer): boolean =>
      storedQueueOffset(record) < skipsFrom(storedQueueId(record)) || !belongsToLane(lane, record);
    return { lane, isLane: false, has };
  }

  /** Takes one step for each lane, and runs again at once if one of them had work. */
  async #follow(): Promise<void> {
    const { leadership, logger } = this.#options;
    const { term } = leadership;
    for (const name of this.#names()) {
      try {
        if (term.aborted) return;
        if (await this.#step(name)) this.#task.wake();
        this.#problems.delete(name);
      } catch (error) {
        const problem = errorText(error);
        if (!term.aborted && this.#problems.get(name) !== problem) {
          const level = isMqError(error) ? 'warn' : 'error';
          logger[level]({ lane: name, problem }, 'lane is waiting');
        }
        this.#problems.set(name, problem);
      }
    }
  }

  /** @returns whether it has changed something */
  async #step(name: string): Promise<boolean> {
    const { tables } = this.#options;
    const lane = tables.lanes.get(name);
    const definition = this.#definitions.get(name);
    const wanted = definition?.isOpen === true ? definition : null;
    switch (lane?.state) {
      case 'open':
        if (wanted?.group !== lane.group) return this.#change({ name, step: 'close' });
        return isFollowed(lane, wanted) ? this.#addTopic(lane) : this.#putRule(name, wanted);
      case 'closing':
        if (await this.#returns.step(lane)) return true;
        return this.#change({ name, step: 'finish' });
      case 'closed':
        if (await this.#returns.step(lane)) return true;
        // A member that still runs can commit an offset after the lane is closed.
        if (topicsReadBy(tables, name).length > 0) return this.#change({ name, step: 'finish' });
        return wanted !== null && this.#putRule(name, wanted);
      case undefined:
        return wanted !== null && this.#putRule(name, wanted);
    }
  }

  async #putRule(name: string, wanted: LaneDefinition): Promise<true> {
    const { tables, proposer } = this.#options;
    const { group, rule } = wanted;
    const config = tables.groups.get(group)?.config;
    if (config !== undefined && !tables.groups.has(name)) {
      const { maxAttempts, retryPolicy } = config;
      const own = { name, fifo: false, maxAttempts, ...(retryPolicy && { retryPolicy }) };
      await proposer.command({ kind: 'put-group', group: own, ifMissing: true });
    }
    if (config !== undefined && tables.lanes.of(group)?.state !== 'closing')
      await this.#change({ name, step: 'rule', group, rule });
    if (isFollowed(tables.lanes.get(name), wanted)) return true;
    throw new MqError(
      'PRECONDITION_FAILED',
      `consumer group ${group} does not exist here, or has another lane; see "raftmq lane list"`,
    );
  }

  /** Gives the lane offsets in one more topic that its group reads. */
  async #addTopic(lane: LaneRow): Promise<boolean> {
    const { tables, groupOffsets } = this.#options;
    const topic = [...(this.#awaited.get(lane) ?? []), ...topicsReadBy(tables, lane.group)].find(
      (one) => !lane.topics.has(one) && this.#isDivided(lane, one),
    );
    if (topic === undefined) return false;
    await groupOffsets.open(lane.name, topic);
    await this.#change({ name: lane.name, step: 'topic', topic });
    this.#awaited.get(lane)?.delete(topic);
    return true;
  }

  async #change(step: WithoutKind<ChangeLane>): Promise<true> {
    await this.#options.proposer.command({ kind: 'change-lane', ...step });
    return true;
  }
}

type WithoutKind<Command> = Command extends unknown ? Omit<Command, 'kind'> : never;

/**
 * | The record     | The row                 | Shown   |
 * |----------------|-------------------------|---------|
 * | open           | has the record's rule   | open    |
 * | open           | any other, or none      | opening |
 * | closed or none | open or closing         | closing |
 * | closed or none | closed, or none         | closed  |
 */
function shownState(
  lane: LaneRow | undefined,
  wanted: LaneDefinition | undefined,
): LaneStatus['state'] {
  if (wanted?.isOpen === true) return isFollowed(lane, wanted) ? 'open' : 'opening';
  return lane === undefined || lane.state === 'closed' ? 'closed' : 'closing';
}

function isFollowed(lane: LaneRow | undefined, { group, rule }: LaneDefinition): boolean {
  const { where, percent } = lane?.rules.at(-1) ?? {};
  return (
    lane?.state === 'open' &&
    lane.group === group &&
    where === rule.where &&
    percent === rule.percent
  );
}
