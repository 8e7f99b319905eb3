import { type Clock } from '@raftmq/base';
import { consumeLimits } from '@raftmq/protocol';
import { type QueueReader } from '../../state/lite/delivery-queues.js';
import { deliveryEpoch } from '../../state/deliveries/group-deliveries.js';
import { type GroupRow, type Tables, type TopicRow } from '../../state/tables/tables.js';
import { type MessagingSettings } from '../common/settings.js';
import { type Placement } from '../placement/placement.js';
import { openEnd } from './older-queues.js';
import { type FilterSkipTracker } from './filter-skip-tracker.js';
import {
  newLock,
  type GroupQueues,
  type PlannedCall,
  type QueueLock,
  type QueuePlan,
} from './queue-locks.js';
import { type QueueShares } from './queue-shares.js';
import {
  EFFORT_MAX,
  SKIP_RECORD_MIN,
  select,
  type Effort,
  type RecordAtHand,
  type SelectRequest,
  type TakenBefore,
} from './selection.js';
import { type ReceiveCall } from './waiting-calls.js';

export interface PlannerOptions {
  readonly tables: Tables;
  readonly consumeQueues: QueueReader;
  readonly clock: Clock;
  readonly settings: MessagingSettings;
  readonly placement: Placement;
  readonly skipped: FilterSkipTracker;
  readonly shares: QueueShares;
}

/** How far a look at several queues has come when it reaches the next one. */
interface LookSoFar {
  readonly effort: Effort;
  readonly messages: number;
  readonly sizeBytes: number;
  readonly behind: TakenBefore | null;
  readonly recordAtHand: RecordAtHand;
  /** See {@link openEnd}. */
  readonly openEnd: number;
}

/** With more, a look at each of them begins to take time. */
const QUEUES_OF_SMALL_TOPICS = 16;
/** Calls whose deliveries become one proposal. */
const CALLS_TOGETHER_MAX = 32;
/** Acknowledgements in other queues wake who waits for them; what a filter passes over there does not. */
const OTHER_QUEUES_LOOK_MS = 500;
/** Lite topics that one receive call looks at. */
const LITE_TOPICS_MAX = 256;

/** Finds out what a receive call may take, without taking it. */
export class Planner {
  readonly #options: PlannerOptions;

  constructor(options: PlannerOptions) {
    this.#options = options;
  }

  /**
   * Looks through the queues of the topic.
   * @returns what to take from each of some queues, or when to look again, wall clock
   */
  plan(
    call: ReceiveCall,
    topic: TopicRow,
    group: GroupRow,
    own: GroupQueues,
    recordAtHand: RecordAtHand,
  ): readonly QueuePlan[] | number {
    const { queues, first } = this.#inOrder(call, topic, group, own);
    const batchSize = call.batchSizeMax;
    const effort = { left: EFFORT_MAX };
    const isLarge = queues.length > QUEUES_OF_SMALL_TOPICS;
    const heldFor = this.#options.shares.heldFor(call);
    const plans: QueuePlan[] = [];
    let unread: QueuePlan | null = null;
    let together: readonly PlannedCall[] | null = null;
    let messages = 0;
    let sizeBytes = 0;
    let lookAgainAtMs = Infinity;
    let limitedQueues = 0;
    for (let i = 0; i < queues.length && messages < batchSize && effort.left > 0; i++) {
      const lock = queues[(first + i) % queues.length]!;
      const heldMs = heldFor?.(lock.queueId) ?? 0;
      if (heldMs > 0) {
        lookAgainAtMs = Math.min(lookAgainAtMs, this.#options.clock.wallMs() + heldMs);
        continue;
      }
      const restsUntilMs = isLarge ? this.#restsUntil(topic, group, lock) : null;
      if (restsUntilMs !== null) {
        lookAgainAtMs = Math.min(lookAgainAtMs, restsUntilMs);
        continue;
      }
      const behind = lock.open;
      if (lock.locked && (behind === null || !admits(behind.calls, together))) {
        call.sawLocked = true;
        continue;
      }
      const end = group.config.fifo ? this.#openEnd(call, topic, group, own, lock) : Infinity;
      if (end !== Infinity) {
        const lookAtMs = this.#options.clock.wallMs() + OTHER_QUEUES_LOOK_MS;
        lookAgainAtMs = Math.min(lookAgainAtMs, lookAtMs);
      }
      const so = { effort, messages, sizeBytes, behind, recordAtHand, openEnd: end };
      const plan = this.#planQueue(call, topic, group, lock, so);
      const { selection } = plan;
      if (behind !== null) {
        // What is not taken now stays with those before: it is not known yet whether they get theirs.
        call.sawLocked = true;
        if (!selection.hasWork) continue;
        together = behind.calls;
      }
      lookAgainAtMs = Math.min(lookAgainAtMs, selection.lookAgainAtMs);
      if (selection.limited) limitedQueues++;
      if (!selection.hasWork) {
        this.#scanned(call, lock, selection.endOffset);
        if (selection.unread.length > 0) unread ??= plan;
        if (selection.isLast) break;
        continue;
      }
      plans.push(plan);
      messages += selection.retries.length + selection.fresh.length;
      sizeBytes += selection.sizeBytes;
      if (selection.isLast) break;
    }
    call.sawLimit = limitedQueues > 0 && limitedQueues === queues.length && plans.length === 0;
    if (plans.length > 0) return plans;
    if (unread !== null) return [unread];
    // The filter passed over all that there was time for: others are served, then it goes on.
    return effort.left <= 0 ? this.#options.clock.wallMs() : lookAgainAtMs;
  }

  /** Looks at a locked queue once more: the filter has more records at hand now. */
  planAgain(call: ReceiveCall, plan: QueuePlan, recordAtHand: RecordAtHand): void {
    const { lock, topic, group, openEnd: end } = plan;
    const so = {
      effort: { left: EFFORT_MAX },
      messages: 0,
      sizeBytes: 0,
      behind: null,
      recordAtHand,
      openEnd: end,
    };
    const request = this.#request(call, topic, group, lock, so);
    const row = this.#options.tables.delivery(call.group, call.topic, lock.queueId);
    plan.selection = select(request, row?.state ?? null, lock.scanFrom);
    if (!plan.selection.hasWork) this.#scanned(call, lock, plan.selection.endOffset);
  }

  /** Nothing below fits the filter. */
  #scanned(call: ReceiveCall, lock: QueueLock, endOffset: number): void {
    if (endOffset <= lock.scanFrom) return;
    lock.scanFrom = endOffset;
    this.#options.skipped.moved(lock, call);
  }

  /**
   * Of most queues of a large topic, most calls need to know no more than that there is nothing new.
   * @returns when something may come back, wall clock; null = it is worth a look
   */
  #restsUntil(topic: TopicRow, group: GroupRow, lock: QueueLock): number | null {
    const { clock, settings } = this.#options;
    if (lock.lite || lock.locked) return null;
    const { name } = topic.config;
    const endOffset = topic.queues[lock.queueId]?.endOffset ?? 0;
    const row = group.deliveries.get(name, lock.queueId, group.config.fifo);
    if (row === undefined) return endOffset === 0 ? Infinity : null;
    const { state } = row;
    const scanFrom = isLeaving(topic, lock) ? 0 : lock.scanFrom;
    const isPast = endOffset <= Math.max(state.nextOffset, scanFrom);
    if (!isPast || lock.epoch !== deliveryEpoch(topic, group, row)) return null;
    if (state.quiet) return Infinity;
    if (state.kind === 'ordered' || state.openCount >= settings.maxOpenMessages) return null;
    const dueMs = state.earliestVisibleAtMs();
    return dueMs > clock.wallMs() ? dueMs : null;
  }

  #openEnd(
    call: ReceiveCall,
    topic: TopicRow,
    group: GroupRow,
    own: GroupQueues,
    { lite, queueId }: QueueLock,
  ): number {
    if (lite) return Infinity;
    const { consumeQueues, placement } = this.#options;
    const { filter } = call.request;
    return Math.min(
      openEnd({ topic, group, consumeQueues, filter, locks: own.queues }, queueId),
      placement.openEnd(topic, call.group, queueId),
    );
  }

  #planQueue(
    call: ReceiveCall,
    topic: TopicRow,
    group: GroupRow,
    lock: QueueLock,
    so: LookSoFar,
  ): QueuePlan {
    const { fifo } = group.config;
    const row = group.deliveries.get(call.topic, lock.queueId, fifo);
    const epoch = deliveryEpoch(topic, group, row);
    // What was found out about the queue before the group was put somewhere else in it holds no more.
    if (epoch !== lock.epoch) lock.scanFrom = 0;
    lock.epoch = epoch;
    const state = row?.state ?? null;
    const shareable = !fifo && state?.kind !== 'ordered' && !lock.lite;
    const request = this.#request(call, topic, group, lock, so);
    const selection = select(request, state, lock.scanFrom);
    return { lock, topic, group, epoch, shareable, openEnd: so.openEnd, selection };
  }

  #request(
    call: ReceiveCall,
    topic: TopicRow,
    group: GroupRow,
    lock: QueueLock,
    so: LookSoFar,
  ): SelectRequest {
    const { tables, consumeQueues, clock, settings, placement } = this.#options;
    const { filter, attemptId } = call.request;
    const { committedOffset } = group.deliveries.progress(call.topic, lock.queueId);
    // The index has no tags of lite topics: records are asked instead.
    const askRecords = lock.lite && filter.tagHashes !== null;
    return {
      consumeQueues,
      topic: call.topic,
      queueId: lock.queueId,
      group: group.config,
      behind: so.behind,
      filter: askRecords ? { ...filter, tagHashes: null } : filter,
      recordAtHand: so.recordAtHand,
      openEnd: so.openEnd,
      skipRecordMin:
        isLeaving(topic, lock) || placement.isAwaited(topic, lock.queueId, committedOffset)
          ? 1
          : SKIP_RECORD_MIN,
      effort: so.effort,
      attemptId,
      countMax: call.batchSizeMax - so.messages,
      bytesMax: consumeLimits.receiveFrameSizeBytesMax - so.sizeBytes,
      firstAlways: so.messages === 0,
      openMax: settings.maxOpenMessages,
      nowMs: Math.max(clock.wallMs(), tables.appliedAtMs),
      preferFresh: lock.deliveries % 4 === 3,
    };
  }

  /** The queues that the call may take from: to be looked at from `first` on, and round to the one before it. */
  #inOrder(
    call: ReceiveCall,
    topic: TopicRow,
    group: GroupRow,
    own: GroupQueues,
  ): { readonly queues: readonly QueueLock[]; readonly first: number } {
    const { type } = topic.config;
    const { queues } = own;
    if (type === 'LITE') return { queues: this.#readyLiteTopics(call, group, own), first: 0 };
    if (call.queueId !== null) {
      return { queues: queues.slice(call.queueId, call.queueId + 1), first: 0 };
    }
    // A message's priority is its queue: what is in a higher one goes first.
    if (type === 'PRIORITY') return { queues: queues.toReversed(), first: 0 };
    return { queues, first: call.firstQueueId ?? own.rotation++ % queues.length };
  }

  /**
   * The lite topics of a client that have something new, or something handed out that may come back. What has neither
   * leaves the client's list until a message arrives.
   */
  #readyLiteTopics(call: ReceiveCall, group: GroupRow, own: GroupQueues): QueueLock[] {
    const { topic, request } = call;
    const { lite: liteTopics } = this.#options.tables;
    const client = liteTopics.client(topic, call.group, request.clientId);
    if (client === undefined) return [];
    const ready: QueueLock[] = [];
    for (const id of client.ready) {
      const lite = liteTopics.byId(topic, id);
      // Not what was never out: a batch in order that is repeated may be smaller, and leaves out what was in it before.
      const { committedOffset, open } = group.deliveries.progress(topic, id);
      const known = own.lite.get(id);
      const next = Math.max(committedOffset, known?.scanFrom ?? 0);
      const waiting = lite !== undefined && next < lite.endOffset;
      if (!waiting && open === 0) {
        client.ready.delete(id);
        if (known?.locked !== true) own.lite.delete(id);
        continue;
      }
      const lock = known ?? newLock(id, true);
      own.lite.set(id, lock);
      ready.push(lock);
      if (ready.length >= LITE_TOPICS_MAX) break;
    }
    // The next call begins with others.
    for (const { queueId } of ready) {
      client.ready.delete(queueId);
      client.ready.add(queueId);
    }
    return ready;
  }
}

/** A queue that its topic is to have no more goes when every group has said that it is done: what a filter refuses counts. */
function isLeaving({ config }: TopicRow, { queueId, lite }: QueueLock): boolean {
  return queueId >= config.queues && !lite;
}

/** Whether a call that goes with `own`, if with any, can go with these. */
function admits(calls: readonly PlannedCall[], own: readonly PlannedCall[] | null): boolean {
  return (own === null || own === calls) && calls.length < CALLS_TOGETHER_MAX;
}
