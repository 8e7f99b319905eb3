import { crc32, isMqError } from '@raftmq/base';
import { type Command, type DeliveryName } from '@raftmq/broker/internal';
import { deadLetterTopic, isGroupTopic, propertyName, retryTopic } from '@raftmq/protocol';
import { type DeliveryModel } from './delivery-model.js';
import { type LoggedMessage } from './logged-message.js';
import { NarrowedReads } from './narrowed-reads.js';
import { type LedgerEntry, type TimerLedger, type Violate } from './timer-ledger.js';

/** What the ledger reads of the `LogOracle` that owns it. */
interface LogModel {
  readonly topics: ReadonlyMap<
    string,
    { readonly epoch: number; readonly queues: LoggedMessage[][] }
  >;
  readonly groups: ReadonlyMap<
    string,
    {
      readonly paused: boolean;
      readonly epoch: number;
      readonly deliveries: ReadonlyMap<string, DeliveryModel>;
    }
  >;
  readonly timers: TimerLedger;
  places(messageId: string): readonly LoggedMessage[];
  deletedAt(message: LoggedMessage): number;
  delivery(group: string, topic: string, queueId: number): DeliveryModel | null;
}

type CommandOf<K extends Command['kind']> = Extract<Command, { readonly kind: K }>;
export type LaneRule = Extract<CommandOf<'change-lane'>, { step: 'rule' }>['rule'];

/** A lane from the entry that opened it. Opening it again makes a new one. */
interface Lane {
  readonly name: string;
  readonly group: string;
  rule: LaneRule;
  state: 'open' | 'closing' | 'closed';
  /** The entry that began the close. */
  closedAt: number;
  /** Whether a close has begun, which may have been undone. */
  hasReturned: boolean;
  /** The topics in which the lane has had offsets; see {@link topicKey}. */
  readonly topics: Set<string>;
  /** By {@link topicKey}: the key of the filter that limits the lane. */
  readonly filters: Map<string, string>;
  /** Its messages that were consumed when the close began. */
  readonly consumed: Set<LoggedMessage>;
}

/** What the lanes of a run did. */
export const NO_LANES = {
  opened: 0,
  changed: 0,
  closed: 0,
  undone: 0,
  deleted: 0,
  deliveries: 0,
  returnedMessages: 0,
  returnedRetries: 0,
  returnedDeadLetters: 0,
};
export type LaneCounts = typeof NO_LANES;

/** The condition that selects a tag. The model understands no other. */
export function whereTag(tag: string): string {
  return `TAGS = '${tag}'`;
}

/**
 * The reference model of canary lanes. A message gets its owner when the log stores it, by the rule
 * that the log has set until then, and by the filter that the lane has in its topic.
 * What a group selects must reach
 * exactly one of the two: `isOwed` finds a loss, and `delivered` a delivery to the other one.
 */
export class LaneLedger {
  readonly counts = { ...NO_LANES };
  readonly narrowed = new NarrowedReads();
  readonly #oracle: LogModel;
  readonly #violate: Violate;
  /** The last lane of each name. */
  readonly #lanes = new Map<string, Lane>();
  readonly #owners = new Map<LoggedMessage, Lane>();
  /** The messages, retries and dead letters of lanes that were copied to their groups, and by which entry. */
  readonly #returned = new Map<LoggedMessage, number>();

  /** By consumer group: the entry since which it is paused. */
  readonly #pausedAt = new Map<string, number>();
  /** The names of the lanes whose close has finished at some time. */
  readonly #ended = new Set<string>();

  /** By `group/topic/queueId`: the entry of an operator's last reset. */
  readonly #resetAt = new Map<string, number>();

  constructor(oracle: LogModel, violate: Violate) {
    this.#oracle = oracle;
    this.#violate = violate;
  }

  stateOf(name: string): Lane['state'] | null {
    return this.#lanes.get(name)?.state ?? null;
  }

  /** Whether a close has ever deleted the offsets of this lane. */
  hasEnded(name: string): boolean {
    return this.#ended.has(name);
  }

  groupPut(name: string, index: number): void {
    if (this.#oracle.groups.get(name)?.paused !== true) this.#pausedAt.delete(name);
    else if (!this.#pausedAt.has(name)) this.#pausedAt.set(name, index);
  }

  wasReset({ group, topic, queueId }: DeliveryName, index: number): void {
    this.#resetAt.set(`${group}/${topic}/${queueId}`, index);
  }

  groupDeleted(name: string): void {
    this.#pausedAt.delete(name);
    if (this.#lanes.delete(name)) this.counts.deleted++;
  }

  /** Whether the group must not pass a message without consuming it, as far as lanes decide. */
  isOwed(group: string, message: LoggedMessage): boolean {
    const lane = this.#lanes.get(group);
    const owner = this.#owners.get(message);
    if (lane === undefined && this.narrowed.mayHavePassed(group, message)) return false;
    if (lane === undefined) return owner?.group !== group || !owner.topics.has(topicKey(message));
    if (this.#returned.has(message)) return false;
    return isGroupTopic(message.topic) || (owner === lane && lane.state !== 'closed');
  }

  /** The dead letters of a lane that its group does not have. */
  waitingLetters(name: string): LoggedMessage[] {
    return this.#messagesOf(deadLetterTopic(name)).filter((one) => !this.#returned.has(one));
  }

  stored(message: LoggedMessage): void {
    if (isGroupTopic(message.topic)) return;
    for (const lane of this.#lanes.values())
      if (lane.state === 'open' && selects(lane.rule, message) && isInScope(lane, message))
        this.#owners.set(message, lane);
  }

  /**
   * Checks a delivery to a consumer.
   * @param sinceIndex the last entry that the broker had applied when the call began
   */
  delivered(group: string, message: LoggedMessage, sinceIndex: number, what: string): void {
    const lane = this.#lanes.get(group);
    const isRetry = isGroupTopic(message.topic);
    if (lane !== undefined) {
      this.counts.deliveries++;
      const owner = isRetry ? lane : this.#owners.get(message);
      if (owner === undefined)
        this.#violate('lane-owner', `${what}, which belongs to ${lane.group}`);
      if (owner.closedAt <= sinceIndex)
        this.#violate('lane-closed', `${what}, but entry ${owner.closedAt} closed the lane`);
      if (!isRetry && !owner.topics.has(topicKey(message)))
        this.#violate('lane-owner', `${what}, but ${lane.group} does not read that topic`);
      if ((this.#returned.get(message) ?? Infinity) <= sinceIndex)
        this.#violate('lane-owner', `${what}, which a close has given to ${lane.group}`);
      if ((this.#pausedAt.get(lane.group) ?? Infinity) <= sinceIndex)
        this.#violate('lane-paused', `${what}, but ${lane.group} is paused`);
      return;
    }
    const originals = isRetry
      ? this.#oracle.places(message.messageId).filter(({ topic }) => !isGroupTopic(topic))
      : [message];
    const isAllowed = (original: LoggedMessage): boolean => {
      const owner = this.#owners.get(original);
      if (owner?.group !== group) return true;
      return isRetry
        ? owner.hasReturned
        : owner.state !== 'open' && this.#isGivenBack(owner, original);
    };
    if (!originals.some(isAllowed))
      this.#violate('lane-owner', `${what}, which belongs to its lane`);
  }

  /** Whether the group may read a message of its lane, after the close, where the message is stored. */
  #isGivenBack(owner: Lane, message: LoggedMessage): boolean {
    if (owner.state !== 'closed') return false;
    // No simulated member seeks, so only an operator asks for the messages again.
    const resetAt = this.#resetAt.get(`${owner.group}/${message.topic}/${message.queueId}`) ?? 0;
    const createdAt = this.#oracle.groups.get(owner.group)?.epoch ?? Infinity;
    const isReplay = Math.max(resetAt, createdAt) > owner.closedAt;
    return isReplay || this.#oracle.deletedAt(message) < Infinity;
  }

  /**
   * @param passing checks that the lane may move to an offset
   * @returns whether the command deletes the lane's offsets
   */
  changed(
    entry: LedgerEntry,
    command: CommandOf<'change-lane'>,
    passing: (name: DeliveryName, offset: number) => void,
  ): boolean {
    const { groups, topics } = this.#oracle;
    const { name } = command;
    const lane = this.#lanes.get(name);
    if (command.step === 'rule') return this.#ruleSet(command);
    if (lane === undefined || (lane.state === 'open') === (command.step === 'finish')) return false;
    if (command.step === 'scope') {
      const { topic } = command;
      if (![...groups.get(name)!.deliveries.keys()].some((key) => key.startsWith(`${topic}/`)))
        return false;
      const key = topicKey({ topic, topicEpoch: topics.get(topic)!.epoch });
      lane.topics.add(key);
      if (!lane.filters.has(key)) lane.filters.set(key, command.filter);
      this.#disown(lane, (message) => !isInScope(lane, message));
    } else if (command.step === 'close') {
      lane.state = 'closing';
      lane.closedAt = entry.index;
      lane.hasReturned = true;
      this.#disown(lane, (message) => !lane.topics.has(topicKey(message)));
      for (const [message, owner] of this.#owners) {
        const model = this.#oracle.delivery(name, message.topic, message.queueId);
        if (owner === lane && model?.isConsumed(message.queueOffset)) lane.consumed.add(message);
      }
    } else if (lane.state === 'closing') {
      this.#checkEmpty(entry, lane, passing);
      lane.state = 'closed';
      this.#ended.add(name);
      this.counts.closed++;
    }
    return command.step === 'finish';
  }

  /** Gives messages to the group, in a topic that neither has read since the lane was opened. */
  #disown(lane: Lane, isOfGroup: (message: LoggedMessage) => boolean): void {
    for (const [message, owner] of this.#owners)
      if (owner === lane && isOfGroup(message)) this.#owners.delete(message);
  }

  /** @returns whether it opens the lane */
  #ruleSet({ name, group, rule }: { name: string; group: string; rule: LaneRule }): boolean {
    const { groups } = this.#oracle;
    const lane = this.#lanes.get(name);
    if (lane?.state === 'closing') {
      lane.state = 'open';
      lane.closedAt = Infinity;
      this.counts.undone++;
    }
    if (lane?.state === 'open') {
      lane.rule = rule;
      this.counts.changed++;
      return false;
    }
    if (!groups.has(name) || !groups.has(group)) return false;
    const empty = {
      topics: new Set<string>(),
      filters: new Map<string, string>(),
      consumed: new Set<LoggedMessage>(),
    };
    this.#lanes.set(name, {
      name,
      group,
      rule,
      state: 'open',
      closedAt: Infinity,
      hasReturned: false,
      ...empty,
    });
    this.counts.opened++;
    return true;
  }

  /** At the end of a close, the lane has nothing that it had at the beginning. */
  #checkEmpty(
    entry: LedgerEntry,
    { name, closedAt, topics }: Lane,
    passing: (name: DeliveryName, offset: number) => void,
  ): void {
    const retries = retryTopic(name);
    const isFromBefore = ({ messageId, topic, index }: LoggedMessage): boolean =>
      index < closedAt ||
      (topic === retries &&
        this.#oracle.timers
          .of(messageId)
          .some((one) => one.endIndex === index && one.index < closedAt));
    for (const [topic, { epoch, queues }] of this.#oracle.topics) {
      if (topic !== retries && !topics.has(topicKey({ topic, topicEpoch: epoch }))) continue;
      queues.forEach((queue, queueId) =>
        passing({ group: name, topic, queueId }, queue.findLastIndex(isFromBefore) + 1),
      );
    }
    const epoch = entry.topicEpoch(retries);
    const timers = [...this.#oracle.timers.timers.values()].filter(
      ({ topic, topicEpoch, state }) =>
        topic === retries && topicEpoch === epoch && state === 'waiting',
    );
    const left = [...timers, ...this.waitingLetters(name)].find(({ index }) => index < closedAt);
    if (left !== undefined)
      this.#violate(
        'lane-returns',
        `entry ${entry.index} ends the close of ${name}, while ${left.messageId} waits for ${left.topic}`,
      );
  }

  /**
   * Called before a commit. The copies that a close makes must be those of the messages it passes.
   * @param copies the messages between the creation of their topic and the commit, in one entry
   */
  committing(commit: CommandOf<'commit-offset'>, copies: readonly LoggedMessage[]): void {
    const lane = this.#lanes.get(commit.group);
    if (lane === undefined || lane.state === 'open') return;
    const { topic, queueId, offset } = commit;
    const isRetry = isGroupTopic(topic);
    const isLeft = (one: LoggedMessage): boolean =>
      !this.#returned.has(one) && !lane.consumed.has(one);
    const passed = (this.#oracle.topics.get(topic)?.queues[queueId] ?? [])
      .slice(0, offset)
      .filter((one) => isRetry || this.#owners.get(one) === lane)
      .filter(isLeft);
    const model = this.#oracle.delivery(lane.name, topic, queueId);
    // A retry that the canary has sent itself, and a message that the group no longer selects.
    const isReturn = (copy: LoggedMessage): boolean =>
      copy.topic === retryTopic(lane.group) ||
      (copy.topic === deadLetterTopic(lane.group) &&
        (isRetry || this.narrowed.hasRejected(lane.group, copy)));
    for (const copy of copies.filter(isReturn)) {
      const alike = passed.filter(({ messageId }) => messageId === copy.messageId);
      // The canary may have consumed it while the copy was in flight.
      const original = alike.find((one) => !model?.isConsumed(one.queueOffset)) ?? alike[0];
      if (original === undefined)
        this.#violate(
          'lane-returns',
          `entry ${copy.index} copies ${copy.messageId} to ${lane.group}, but ${lane.name} has not left it`,
        );
      passed.splice(passed.indexOf(original), 1);
      this.#returned.set(original, copy.index);
      this.counts[isRetry ? 'returnedRetries' : 'returnedMessages']++;
    }
  }

  /** A dead letter of a lane is resolved only in the entry that copies it to the group. */
  resolved(entry: LedgerEntry, topic: string, offsets: readonly number[]): void {
    const lane = [...this.#lanes.values()].find(({ name }) => deadLetterTopic(name) === topic);
    if (lane === undefined) return;
    for (const letter of this.waitingLetters(lane.name)) {
      if (!offsets.includes(letter.queueOffset)) continue;
      if (!entry.takeMessage(deadLetterTopic(lane.group), letter.messageId))
        this.#violate(
          'lane-returns',
          `entry ${entry.index} removes the dead letter ${letter.messageId} of ${lane.name} without a copy`,
        );
      this.#returned.set(letter, entry.index);
      this.counts.returnedDeadLetters++;
    }
  }

  /** Checks the result of a group's deletion. @returns whether a lane prevents it */
  refusesDeletion(name: string, result: unknown): boolean {
    const isRefused = [...this.#lanes.values()].some(
      (lane) => lane.state !== 'closed' && [lane.name, lane.group].includes(name),
    );
    if (isRefused && !isMqError(result))
      this.#violate('lane-returns', `${name} is deleted before the lane is closed`);
    return isRefused;
  }

  #messagesOf(topic: string): LoggedMessage[] {
    return this.#oracle.topics.get(topic)?.queues.flat() ?? [];
  }
}

/** The key of a simulated filter names its tags, each a lowercase letter, unless it selects all. */
function isInScope({ filters }: Lane, message: LoggedMessage): boolean {
  const tags = filters.get(topicKey(message))?.match(/\b[a-z]\b/g);
  return tags?.some((tag) => tag === message.tag) ?? true;
}

/** A simulated message has at most one key. */
function selects(
  { where, percent }: LaneRule,
  { tag, messageId, properties }: LoggedMessage,
): boolean {
  if (where !== '') return tag !== null && where === whereTag(tag);
  return crc32(Buffer.from(properties.get(propertyName.KEYS) ?? messageId)) % 100 < percent;
}

function topicKey({ topic, topicEpoch }: Pick<LoggedMessage, 'topic' | 'topicEpoch'>): string {
  return `${topic}/${topicEpoch}`;
}
