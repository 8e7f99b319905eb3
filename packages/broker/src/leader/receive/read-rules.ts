/*
 * Decides what a member of a consumer group may read. See ADR 0108.
 *
 * Invariants:
 * - Every rule that holds back or hides messages is a row in this file. It applies to every reader,
 *   unless the row itself makes an exception. Callers see only the combined `Access`.
 * - A rule only narrows the access, and allocates nothing for a group to which it does not apply.
 * - A decision for an observer changes nothing.
 *
 * Callers: the receiver and its planner, the puller, follower reads, the lag and the diagnosis.
 */

import { isMqError, MqError } from '@raftmq/base';
import {
  ALL_MESSAGES,
  filterOfKey,
  groupOfGroupTopic,
  passesFilter,
  storedQueueOffset,
  type MessageFilter,
  type Question,
} from '@raftmq/protocol';
import { type GroupQueue, type PullRequest, type ReceiveRequest } from '../../messaging.js';
import { laneFloorOffset } from '../../state/commands/lanes.js';
import { type Delivery } from '../../state/deliveries/rows.js';
import { filterFor, type QueueReader } from '../../state/lite/delivery-queues.js';
import { isLiteQueueId } from '../../state/lite/lite-queue-ids.js';
import { type LeaderContext } from '../common/context.js';
import { type ConsumerTable } from '../consumers/consumer-table.js';
import { RECHECK_MS } from '../consumers/timings.js';
import { isPaused } from '../metadata/group-behavior.js';
import { isHeld } from '../metadata/migration-records.js';
import { type Placement } from '../placement/placement.js';
import { type MemberView } from '../subscriptions/member-view.js';
import { type Overlaps } from '../subscriptions/overlaps.js';
import { type SubscriptionWatch } from '../subscriptions/subscription-watch.js';
import { laneFilter, withinShare, type LaneShare, type LaneShares } from './lane-share.js';
import { openEnd, type ScanPosition } from './older-queues.js';
import { firstUnconsumed, type QueueDivision } from './queue-division.js';

export interface ReadRulesOptions extends Pick<LeaderContext, 'tables'> {
  readonly consumeQueues: QueueReader;
  readonly consumerTable: Pick<ConsumerTable, 'isOrderly'>;
  readonly placement: Placement;
  readonly division: QueueDivision;
  readonly overlaps: Overlaps;
  readonly subscriptions: Pick<SubscriptionWatch, 'filtersOf'>;
  readonly lanes: LaneShares;
  /** See `Skips`. */
  readonly skips: { stopOffset(queue: GroupQueue): number };
}

/** A member that takes leases. It continues where its group is, and also gets redeliveries. */
export interface ReceivingReader {
  readonly kind: 'receive';
  readonly request: ReceiveRequest;
  /** How far the group has scanned each queue of the topic. */
  readonly scans: readonly ScanPosition[];
}

/** A consumer that names its offset. */
export interface PullingReader {
  readonly kind: 'pull';
  readonly request: PullRequest;
  readonly nextOffset: number;
}

/** Asks what a member would get, for the lag and the diagnosis. */
interface Observer {
  readonly kind: 'observer';
  readonly request: Pick<PullRequest, 'group' | 'topic' | 'filter'>;
  readonly nextOffset: number;
}

type Reader = ReceivingReader | PullingReader | Observer;

export type ReadRule =
  | 'paused'
  | 'migration'
  | 'lane-wait'
  | 'lane-share'
  | 'lane-floor'
  | 'subscriptions'
  | 'division'
  | 'fence'
  | 'skip';

/** What a reader may get: nothing for now, or the messages in a range that pass {@link filterOf}. */
export interface Access {
  /** The first rule that gives the reader nothing for now; null if it may read. */
  readonly waitsFor: ReadRule | null;
  /** Set if the call must fail instead of waiting. */
  readonly refusal: MqError | null;
  /** When a wait or `endOffset` may end without waking the reader's poll. */
  readonly recheckMs: number;
  readonly fromOffset: number;
  /** Whether the application has asked for less than `fromOffset`, and must learn that. */
  readonly isSeekRefused: boolean;
  /** It does not hold back redeliveries. */
  readonly endOffset: number;
  /** Set if the filter also selects the messages of other members, which `view.divide` removes. */
  readonly view: MemberView | null;
  readonly share: LaneShare | null;
  /** Set if the messages that were consumed under these leases are hidden. */
  readonly leases: Delivery | null;
}

/** The result if no rule restricts the reader. Compare it by identity. */
export const UNRESTRICTED: Access = {
  waitsFor: null,
  refusal: null,
  recheckMs: Infinity,
  fromOffset: -Infinity,
  isSeekRefused: false,
  endOffset: Infinity,
  view: null,
  share: null,
  leases: null,
};

type TopicStep<Result> = (access: Access, reader: Reader, from: ReadRulesOptions) => Result;

interface QueueStep {
  /** Whether `inQueue` can narrow the access to any queue of the topic. */
  readonly concerns: TopicStep<boolean>;
  readonly inQueue: (
    access: Access,
    reader: Reader,
    from: ReadRulesOptions,
    queueId: number,
  ) => Access;
}

/** A rule has a step that is the same in all queues of a topic, a step for one queue, or both. */
type Rule = { readonly inTopic?: TopicStep<Access> } & (QueueStep | { readonly inQueue?: never });

/** The steps for the topic run first, and then those for the queue, each in this order. */
const RULES: Record<ReadRule, Rule> = {
  paused: {
    inTopic(access, { request }, { tables }) {
      const group = tables.groups.get(request.group);
      // An update of the consumer group, such as resuming it, wakes its polls.
      return group !== undefined && isPaused(group.config)
        ? waiting(access, 'paused', Infinity)
        : access;
    },
  },

  migration: {
    inTopic: (access, { request: { group, topic } }, { tables }) =>
      isHeld(tables.metadata, group, topic) ? waiting(access, 'migration') : access,
  },

  'lane-wait': {
    inTopic(access, reader, { tables, lanes }) {
      const { group, topic, filter } = reader.request;
      if (isBroadcasting(reader))
        return tables.lanes.get(group) === undefined
          ? access
          : refused(access, 'lane-wait', broadcastingLane(group));
      // The client would drop the messages that its own filter rejects.
      const isAssumed = reader.kind === 'pull' && reader.request.member?.isFilterAssumed === true;
      const known = isAssumed ? null : filter;
      if (access.waitsFor !== null || !lanes.mustWait(group, topic, known)) return access;
      if (reader.kind !== 'observer') lanes.noteWaiting(group, topic, known);
      return waiting(access, 'lane-wait');
    },
  },

  'lane-share': {
    inTopic(access, reader, { lanes }) {
      if (isBroadcasting(reader)) return access;
      const share = lanes.shareOf(reader.request.group, reader.request.topic, canSeek(reader));
      return share === null ? access : narrowed(access, { share });
    },
  },

  subscriptions: {
    inTopic(access, reader, { overlaps }) {
      // This step records that the member reads. The group as a whole gets all members' messages.
      if (access.waitsFor !== null || reader.kind === 'observer') return access;
      const view =
        reader.kind === 'pull'
          ? overlaps.ofPull(reader.request)
          : overlaps.ofReceive(reader.request);
      if (view === null) return access;
      return isMqError(view) ? refused(access, 'subscriptions', view) : narrowed(access, { view });
    },
    concerns: ({ view }) => view !== null,
    inQueue(access, reader, _, queueId) {
      const stopOffset = access.view!.stopOffset(queueId);
      if (stopOffset === Infinity || stopOffset < nextOffsetOf(reader, access)) return access;
      // A lite topic can also stop at a redelivery.
      if (isLiteQueueId(queueId)) return waiting(access, 'subscriptions');
      return endingAt(access, reader, 'subscriptions', stopOffset);
    },
  },

  division: {
    // For an observer, one side or the other reads each queue.
    concerns: (_, reader, { division }) =>
      reader.kind !== 'observer' &&
      !isBroadcasting(reader) &&
      division.hasRemoting(reader.request.group),
    inQueue(access, reader, { tables, division }, queueId) {
      const { group, topic } = reader.request;
      if (reader.kind !== 'pull') {
        const heldMs = division.heldMs(group, topic, queueId);
        return heldMs > 0 ? waiting(access, 'division', heldMs) : access;
      }
      if (!division.sharesWithLeases(reader.request)) return access;
      if (division.awaitsLeases(reader.request)) return waiting(access, 'division');
      const leases = tables.delivery(group, topic, queueId)?.state;
      if (leases === undefined) return access;
      return narrowed(access, { leases, fromOffset: firstUnconsumed(leases, reader.nextOffset) });
    },
  },

  'lane-floor': {
    // Other readers start at the committed offset, which is never below the floor.
    concerns: (_, { kind }) => kind === 'pull',
    inQueue(access, reader, { tables }, queueId) {
      const { group, topic } = reader.request;
      const isSeekRefused = canSeek(reader);
      // A pull consumer of the group may ask for the messages below the floor.
      if (isSeekRefused && tables.lanes.get(group) === undefined) return access;
      const fromOffset = laneFloorOffset(tables, group, topic, queueId);
      if (fromOffset <= Math.max(0, nextOffsetOf(reader, access))) return access;
      return narrowed(access, { fromOffset, isSeekRefused });
    },
  },

  fence: {
    concerns: (_, reader, from) => isOrdered(reader, from) || mayReadLiteTopics(reader, from),
    inQueue(access, reader, from, queueId) {
      if (access.waitsFor !== null) return access;
      const { tables, consumeQueues, placement } = from;
      const { request } = reader;
      const topic = tables.topics.get(request.topic);
      const group = tables.groups.get(request.group);
      if (topic === undefined || group === undefined) return access;
      if (isLiteQueueId(queueId))
        return endingAt(access, reader, 'fence', placement.openEnd(topic, request.group, queueId));
      if (topic.config.type === 'LITE' && !isOrdered(reader, from)) return access;
      const filter = filterFor(topic.config.type, filterOf(access, request.filter));
      const scans = reader.kind === 'receive' ? reader.scans : [];
      const endOffset = openEnd({ topic, group, consumeQueues, placement, filter, scans }, queueId);
      return endingAt(access, reader, 'fence', endOffset);
    },
  },

  skip: {
    // A message that keeps failing under a lease ends up alone in its batch without a stop.
    concerns: (_, reader, from) => reader.kind !== 'receive' && isOrdered(reader, from),
    inQueue(access, reader, from, queueId) {
      const { group, topic } = reader.request;
      const queue = reader.kind === 'pull' ? reader.request : { group, topic, queueId };
      return endingAt(access, reader, 'skip', from.skips.stopOffset(queue));
    },
  },
};

const TOPIC_STEPS = Object.values(RULES).flatMap(({ inTopic }) => inTopic ?? []);
const QUEUE_STEPS = Object.values(RULES).filter((rule) => rule.inQueue !== undefined);

/** Applies the rules. It runs on every replica. */
export class ReadRules {
  readonly #options: ReadRulesOptions;

  constructor(options: ReadRulesOptions) {
    this.#options = options;
  }

  /**
   * What a reader may get from a queue.
   * A call that scans many queues computes the last two arguments only once.
   * @throws ReadFailure if a ConsumeQueue cannot be read
   */
  decide(
    reader: Reader,
    queueId: number,
    inTopic = this.inTopic(reader),
    queueSteps = this.queueSteps(reader, inTopic),
  ): Access {
    let access = inTopic;
    for (let i = 0, left = queueSteps; left !== 0; i++, left >>= 1)
      if ((left & 1) !== 0)
        access = QUEUE_STEPS[i]!.inQueue(access, reader, this.#options, queueId);
    return access;
  }

  /** The steps that {@link decide} must run for each queue of the topic, as a bit set. */
  queueSteps(reader: Reader, inTopic: Access): number {
    let steps = 0;
    for (let i = 0; i < QUEUE_STEPS.length; i++)
      if (QUEUE_STEPS[i]!.concerns(inTopic, reader, this.#options)) steps |= 1 << i;
    return steps;
  }

  /** The part of {@link decide} that is the same in all queues of the topic. */
  inTopic(reader: Reader): Access {
    let access = UNRESTRICTED;
    for (const step of TOPIC_STEPS) access = step(access, reader, this.#options);
    return access;
  }

  /**
   * The filters that select what a group has to consume in a topic, also while it waits.
   * @returns none if they are not known, and no rule hides a message
   */
  filtersOf(group: string, topic: string): MessageFilter[] {
    const request = { group, topic, filter: ALL_MESSAGES };
    const access = this.inTopic({ kind: 'observer', request, nextOffset: 0 });
    const owed = this.#owedFilters(group, topic);
    if (owed.length > 0) return owed.map((filter) => filterOf(access, filter));
    return hidesMessages(access) ? [filterOf(access, ALL_MESSAGES)] : [];
  }

  /** The rule for which a member waits at an offset; null if none does. @throws as {@link decide} */
  waitAt({ group, topic, queueId }: GroupQueue, nextOffset: number): ReadRule | null {
    const known = this.#subscribedFilters(group, topic);
    for (const filter of known.length > 0 ? known : [ALL_MESSAGES]) {
      const request = { group, topic, filter };
      const { waitsFor } = this.decide({ kind: 'observer', request, nextOffset }, queueId);
      // A lane divides a topic as soon as a member asks for it with a filter.
      if (waitsFor === 'lane-wait' && known.length === 0) return null;
      if (waitsFor !== null) return waitsFor;
    }
    return null;
  }

  /** The messages of a lane wait for it, whatever its members subscribe to. */
  #owedFilters(group: string, topic: string): MessageFilter[] {
    const own = this.#subscribedFilters(group, topic);
    const lane = this.#options.tables.lanes.get(group);
    if (lane === undefined || groupOfGroupTopic(topic) === group) return own;
    const scope = laneFilter(lane, topic);
    if (scope !== null) return [scope];
    const ofGroup = this.#subscribedFilters(lane.group, topic);
    return ofGroup.length === 0 ? [] : [...new Set([...ofGroup, ...own])];
  }

  #subscribedFilters(group: string, topic: string): MessageFilter[] {
    return this.#options.subscriptions.filtersOf(group, topic).map(filterOfKey);
  }
}

/** The filter to read with, for a reader that subscribes with `own`. It cannot be rebuilt from its key. */
export function filterOf({ view, share, leases }: Access, own: MessageFilter): MessageFilter {
  const filter = withinShare(view?.filter ?? own, share);
  if (leases === null) return filter;
  const matches: Question<boolean> = (record, evaluation) =>
    !leases.isConsumed(storedQueueOffset(record)) && passesFilter(filter, record, evaluation);
  const { key, tagHashes } = filter;
  return { key, tags: null, tagHashes, sql: { expression: '', matches } };
}

/** Whether {@link filterOf} may reject most of the messages that its tag hashes select. */
export function isSparse({ view, share }: Access, own: MessageFilter): boolean {
  return (view?.filter ?? own).sql !== null || share?.isLane === true;
}

function hidesMessages(access: Access): boolean {
  return filterOf(access, ALL_MESSAGES) !== ALL_MESSAGES;
}

function narrowed(access: Access, changes: Partial<Access>): Access {
  // In Node.js 20, a spread followed by more properties takes several microseconds.
  return Object.assign({ ...access }, changes);
}

function waiting(access: Access, rule: ReadRule, recheckMs = RECHECK_MS): Access {
  if (access.waitsFor !== null) return access;
  return narrowed(access, { waitsFor: rule, recheckMs: Math.min(recheckMs, access.recheckMs) });
}

function refused(access: Access, rule: ReadRule, refusal: MqError): Access {
  return narrowed(waiting(access, rule), { refusal });
}

/** A reader that has reached the end waits. Messages that a filter skips do not wake its poll. */
function endingAt(access: Access, reader: Reader, rule: ReadRule, endOffset: number): Access {
  if (access.waitsFor !== null || endOffset >= access.endOffset) return access;
  if (nextOffsetOf(reader, access) >= endOffset) return waiting(access, rule);
  return narrowed(access, { endOffset, recheckMs: RECHECK_MS });
}

function nextOffsetOf(reader: Reader, { fromOffset }: Access): number {
  return reader.kind === 'receive' ? fromOffset : Math.max(reader.nextOffset, fromOffset);
}

/** A broadcasting consumer has its own offsets, so no lane or lease takes anything from it. */
function isBroadcasting(reader: Reader): boolean {
  return reader.kind === 'pull' && reader.request.isBroadcasting === true;
}

/** Whether the application chooses the offsets. */
function canSeek(reader: Reader): boolean {
  return reader.kind === 'pull' && reader.request.member?.isPush !== true;
}

function isOrdered(reader: Reader, { tables, consumerTable }: ReadRulesOptions): boolean {
  if (reader.kind === 'pull') return reader.request.isOrdered === true && !isBroadcasting(reader);
  const { group, topic } = reader.request;
  if (tables.groups.get(group)?.config.fifo === true) return true;
  return reader.kind === 'observer' && consumerTable.isOrderly(group, topic);
}

function mayReadLiteTopics({ kind, request }: Reader, { tables }: ReadRulesOptions): boolean {
  return kind !== 'pull' && tables.topics.get(request.topic)?.config.type === 'LITE';
}

function broadcastingLane(group: string): MqError {
  return new MqError(
    'FORBIDDEN',
    `${group} is a lane, and a broadcasting consumer would also get the messages of its group; use clustering mode`,
  );
}
