/*
 * Canary lanes: a second consumer group that takes a part of a group's messages (ADRs 0094, 0102).
 *
 * Invariants:
 * - The log position of a message decides which rule applies to it, so every replica gives it to
 *   the same one of the two groups, at any time.
 * - A lane reads only topics that its group reads, and the group passes a message of its lane only
 *   in a topic in which the lane has offsets.
 * - In each topic, a lane takes only what one fixed filter selects: the one that its group had when
 *   the topic was divided. So no later subscription changes the owner of a message.
 * - A canary reads a topic only with a filter that covers that one. So a lane's offset passes an
 *   unconsumed message only in the entry that copies the message to the group (lane-returns.ts).
 * - A client adds to a lane's retries and dead letters only while it is open, and can send back only
 *   the lane's own messages. A close gives them to a group on which the client has no permission.
 * - The rules of a closed lane stay until its group has passed its messages, also if the lane is
 *   deleted or opened again.
 *
 * An operator changes the lane's metadata record, which all broker groups share. The leader of each
 * brings its own `LaneRow` into line, so no change depends on the command that began it.
 *
 * Callers: receive/read-rules.ts, before every scan; the admission of sends; the admin API.
 */

import { assert, errorText, isMqError, MqError, PeriodicTask } from '@raftmq/base';
import { type LaneDefinition, type LaneRule, metadataEntry } from '@raftmq/broker-store/schema';
import {
  FilterSlicer,
  groupOfGroupTopic,
  retryTopic,
  storedQueueId,
  storedQueueOffset,
  storedTopic,
  type Evaluation,
  type MessageFilter,
} from '@raftmq/protocol';
import {
  isAheadOfGroup,
  passesLaneFrom,
  topicsReadBy,
  type ChangeLane,
} from '../../state/commands/lanes.js';
import { type LaneRow, type LaneState } from '../../state/tables/lane-table.js';
import { RECHECK_MS } from '../consumers/timings.js';
import { type ClusterMetadata } from '../metadata/cluster-metadata.js';
import { isPaused } from '../metadata/group-behavior.js';
import { coversLane, differencesOf } from './lane-subscriptions.js';
import { LaneReturns, type LaneReturnsOptions } from './lane-returns.js';
import { belongsToLane, type LaneShare } from '../receive/lane-share.js';
import { getOrInsert } from '../common/maps.js';

export interface LanesOptions extends LaneReturnsOptions {
  readonly cluster: Pick<ClusterMetadata, 'put' | 'settle'>;
}

/** A lane at this broker group. */
export interface LaneStatus extends LaneRule {
  readonly name: string;
  readonly group: string;
  /** `opening` until the rule that the record has applies here. */
  readonly state: 'opening' | LaneState;
  /** While closing: the messages that are still to be examined. */
  readonly remaining: number;
  /** Why the last step failed, or why messages of an open lane wait; '' otherwise. */
  readonly problem: string;
  /** How the subscriptions of the canary differ from those of the group. */
  readonly differences: readonly string[];
  /** Whether its group is paused, which pauses the lane too. */
  readonly paused: boolean;
}

/** Opens, changes and closes lanes, and tells readers which messages are theirs. */
export class Lanes {
  readonly #options: LanesOptions;
  readonly #returns: LaneReturns;
  readonly #task: PeriodicTask;
  readonly #definitions = new Map<string, LaneDefinition>();
  /** By lane: the topics at which its group waits, with the filter key of a waiting member. */
  readonly #awaited = new WeakMap<LaneRow, Map<string, string>>();
  /** By closed lane: the topics in which its group has passed all of the lane's messages. */
  readonly #passed = new WeakMap<LaneRow, Set<string>>();
  readonly #problems = new Map<string, string>();

  constructor(options: LanesOptions) {
    const { tables, clock, logger } = options;
    this.#options = options;
    this.#returns = new LaneReturns(options);
    this.#task = new PeriodicTask({
      clock,
      // Also for a closed lane: a member can still commit, and a retry can have been in flight.
      intervalMs: () => (this.#names().size > 0 ? RECHECK_MS : Infinity),
      run: () => this.#follow(),
    });
    const take = (name: string): void => {
      try {
        const definition = tables.metadata.get('lane', name);
        if (definition === null) this.#definitions.delete(name);
        else this.#definitions.set(name, definition);
      } catch (error) {
        logger.warn({ lane: name, error: errorText(error) }, 'ignoring an unreadable lane');
      }
      this.#task.wake();
    };
    tables.metadata.watchKind('lane', take);
    for (const { path } of tables.metadata.current('lane')) take(...path);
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
   * Whether a member gets nothing from a topic for now. Any replica can tell.
   * @param filter that of the member; null if it is not known
   */
  mustWait(group: string, topic: string, filter: MessageFilter | null): boolean {
    const { lanes } = this.#options.tables;
    const own = lanes.get(group);
    if (own !== undefined || this.#definitions.has(group)) {
      if (own?.state !== 'open' || this.#isPaused(own.group)) return true;
      if (groupOfGroupTopic(topic) === group) return false;
      if (!own.topics.has(topic) || filter === null) return true;
      return !coversLane(this.#options, own, topic, filter);
    }
    const lane = lanes.of(group);
    if (lane?.state !== 'open') return false;
    return !lane.topics.has(topic) && this.#isDivided(lane, topic);
  }

  /** Called for a member that {@link mustWait}. The lane of its group then divides the topic. */
  noteWaiting(group: string, topic: string, filter: MessageFilter | null): void {
    const { lanes } = this.#options.tables;
    const lane = lanes.of(group);
    if (lane === undefined || lanes.get(group) !== undefined || this.#definitions.has(group))
      return;
    if (filter !== null)
      getOrInsert(this.#awaited, lane, () => new Map<string, string>()).set(topic, filter.key);
    this.#task.wake(this.#problems.has(lane.name) ? RECHECK_MS : 0);
  }

  /**
   * The messages of a topic that belong to a consumer group. Any replica can tell.
   * @param canSeek whether the application chooses the offsets of the reader
   * @returns null for all
   */
  shareOf(group: string, topic: string, canSeek = false): LaneShare | null {
    const { tables } = this.#options;
    const own = tables.lanes.get(group);
    if (own !== undefined) {
      if (groupOfGroupTopic(topic) === group) return null;
      return {
        lanes: [own],
        isLane: true,
        has: (record, evaluation) => belongsToLane(own, topic, record, evaluation),
      };
    }
    const all = tables.lanes.allOf(group);
    if (all.length === 0) return null;
    const lanes = all.filter((lane) => this.#hasMessagesAhead(lane, topic));
    if (lanes.length === 0) return null;
    // After a lane is closed, a reset or a seek asks for all messages.
    const isAskedFor = (lane: LaneRow, record: Buffer): boolean => {
      const fromOffset = passesLaneFrom(tables, lane, topic, storedQueueId(record));
      return fromOffset === Infinity || (canSeek && storedQueueOffset(record) < fromOffset);
    };
    const takes = (lane: LaneRow, record: Buffer, evaluation: Evaluation): boolean =>
      (lane.state !== 'closed' || !isAskedFor(lane, record)) &&
      belongsToLane(lane, topic, record, evaluation);
    return {
      lanes,
      isLane: false,
      has: (record, evaluation) => !lanes.some((lane) => takes(lane, record, evaluation)),
    };
  }

  /**
   * Checks a client's write to a retry or dead-letter topic. A consumer that is refused does not
   * commit the message, so the close returns it.
   * @throws MqError FORBIDDEN if the consumer group is a lane that is not open
   */
  checkWrite(group: string): void {
    const lane = this.#options.tables.lanes.get(group);
    if (lane === undefined ? !this.#definitions.has(group) : lane.state === 'open') return;
    throw this.refusal(
      `lane ${group} is not open, so it takes no retries or dead letters; stop this consumer, because a close gives its unconsumed messages to the lane's consumer group`,
    );
  }

  /** Counts a refused retry or dead letter of a canary, and returns its error. */
  refusal(message: string): MqError {
    this.#options.probe.laneWritesRefused++;
    return new MqError('FORBIDDEN', message);
  }

  /** Whether a consumer group may make a retry of a stored message. A lane may only of its own. */
  async maySendBack(group: string, record: Buffer): Promise<boolean> {
    const { tables, clock } = this.#options;
    const lane = tables.lanes.get(group);
    const topic = storedTopic(record);
    if (lane === undefined || groupOfGroupTopic(topic) === group) return true;
    if (!lane.topics.has(topic)) return false;
    return new FilterSlicer(clock, 'deliveries').ask(record, (one, evaluation) =>
      belongsToLane(lane, topic, one, evaluation),
    );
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
    const [key, value] = metadataEntry('lane', [name], definition);
    if (tables.metadata.find('lane', name)?.record.value!.equals(value!) !== true)
      await cluster.put(key, value);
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
    const all = lane !== undefined && state === 'open' ? differencesOf(this.#options, lane) : [];
    const problem = this.#problems.get(name) ?? all.find((one) => one.isBlocking)?.text ?? '';
    const differences = all.map(({ text }) => text);
    const paused = this.#isPaused(group);
    return { name, group, where, percent, state, remaining, problem, differences, paused };
  }

  #names(): Set<string> {
    const rows = [...this.#options.tables.lanes.rows()].filter(({ isRemnant }) => !isRemnant);
    return new Set([...rows.map(({ name }) => name), ...this.#definitions.keys()]);
  }

  #isPaused(group: string): boolean {
    const row = this.#options.tables.groups.get(group);
    return row !== undefined && isPaused(row.config);
  }

  #isDivided({ name, group }: LaneRow, topic: string): boolean {
    const type = this.#options.tables.topics.get(topic)?.config.type;
    const isOwn = topic === retryTopic(group) || groupOfGroupTopic(topic) === name;
    return type !== undefined && type !== 'LITE' && !isOwn;
  }

  /** Whether the group may still meet messages of the lane in a topic. */
  #hasMessagesAhead(lane: LaneRow, topic: string): boolean {
    if (lane.state !== 'closed') return lane.topics.has(topic);
    if (this.#passed.get(lane)?.has(topic) === true) return false;
    if (isAheadOfGroup(this.#options.tables, lane, topic)) return true;
    getOrInsert(this.#passed, lane, () => new Set<string>()).add(topic);
    return false;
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
        if (wanted?.group === lane.group) return this.#putRule(name, wanted);
        if (await this.#returns.step(lane)) return true;
        // A retry whose timer was firing is in neither place, and the deletion of the lane would drop it.
        await this.#options.cluster.settle();
        return this.#returns.remaining(lane) > 0 || this.#change({ name, step: 'finish' });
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
    if (config !== undefined && (tables.lanes.unfinished(group)?.name ?? name) === name)
      await this.#change({ name, step: 'rule', group, rule });
    if (isFollowed(tables.lanes.get(name), wanted)) return true;
    throw new MqError(
      'PRECONDITION_FAILED',
      `consumer group ${group} does not exist here, or has another lane; see "raftmq lane list"`,
    );
  }

  /** Divides one more topic that the group reads with a known filter. */
  async #addTopic(lane: LaneRow): Promise<boolean> {
    const { tables, groupOffsets, watch } = this.#options;
    const { name, group } = lane;
    const awaited = this.#awaited.get(lane);
    for (const topic of [...(awaited?.keys() ?? []), ...topicsReadBy(tables, group)]) {
      if (lane.scopes.has(topic) || !this.#isDivided(lane, topic)) continue;
      // If the members differ, any of their filters is safe, because the group keeps the rest.
      const known = watch.isUnsubscribed(group, topic) ? [] : watch.filtersOf(group, topic);
      const filter = known.at(-1) ?? awaited?.get(topic);
      if (filter === undefined) continue;
      await groupOffsets.open(name, topic);
      await this.#change({ name, step: 'scope', topic, filter });
      this.#awaited.get(lane)?.delete(topic);
      return true;
    }
    return false;
  }

  async #change(step: WithoutKind<ChangeLane>): Promise<true> {
    await this.#options.proposer.command({ kind: 'change-lane', ...step });
    return true;
  }
}

/** The differences and problems of a lane name the topics and filters of both consumer groups. */
export function shownLane(status: LaneStatus, maySee: (group: string) => boolean): LaneStatus {
  const hidden = [status.name, status.group].find((one) => !maySee(one));
  if (hidden === undefined) return status;
  const text = `the details need permission to get or list consumer group ${hidden}`;
  const differences = status.differences.length > 0 ? [text] : [];
  return { ...status, problem: status.problem && text, differences };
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
