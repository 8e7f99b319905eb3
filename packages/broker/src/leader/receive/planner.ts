import { type GroupMs } from '@raftmq/base';
import { consumeLimits } from '@raftmq/protocol';
import { filterFor, type QueueReader } from '../../state/lite/delivery-queues.js';
import { type WildcardReader } from '../../state/lite/lite-table.js';
import { deliveryEpoch } from '../../state/deliveries/group-deliveries.js';
import { type GroupRow, type TopicRow } from '../../state/tables/tables.js';
import { optionsOf } from '../metadata/options.js';
import { type Placement } from '../placement/placement.js';
import { readsLiteTopics } from './lite-readers.js';
import { type FilterSkipTracker } from './filter-skip-tracker.js';
import {
  backOff,
  newLock,
  type GroupQueues,
  type PlannedCall,
  type QueueLock,
  type QueuePlan,
} from './queue-locks.js';
import { type QueueDivision } from './queue-division.js';
import { filterOf, type Access, type ReadRules } from './read-rules.js';
import {
  SCAN_BUDGET,
  ScanBudget,
  SKIP_RECORD_MIN,
  select,
  type CachedRecordLookup,
  type SelectRequest,
  type TakenBefore,
} from './selection.js';
import { type ReceiveCall } from './waiting-calls.js';
import { type LeaderContext } from '../common/context.js';

export interface PlannerOptions extends LeaderContext {
  readonly consumeQueues: QueueReader;
  readonly placement: Pick<Placement, 'isAwaited'>;
  readonly skipped: FilterSkipTracker;
  readonly division: Pick<QueueDivision, 'noteReceive'>;
  readonly rules: ReadRules;
}

/** What stays the same during a scan for one call. */
interface ScanScope {
  readonly call: ReceiveCall;
  readonly topic: TopicRow;
  readonly group: GroupRow;
  readonly cachedRecordLookup: CachedRecordLookup;
  /** See `ReadRules.inTopic`. */
  readonly inTopic: Access;
}

/** The running totals of a multi-queue scan when it reaches the next queue. */
interface ScanTotals {
  readonly scanBudget: ScanBudget;
  readonly messages: number;
  readonly sizeBytes: number;
  readonly behind: TakenBefore | null;
  readonly access: Access;
}

/** Above this number of queues, scanning every queue is expensive, so idle queues are skipped. */
const QUEUES_OF_SMALL_TOPICS = 16;
/** The maximum number of calls whose deliveries share one proposal. */
const CALLS_TOGETHER_MAX = 32;
/** The maximum number of lite topics that one delivery takes messages from. */
const LITE_TOPICS_MAX = 256;
/** The older lite topics that one scan adds for a wildcard group. */
const UNSEEN_PER_SCAN = 4_096;
/** The part of the scan budget for examining a lite topic, and for one that is not idle. */
const LITE_TOPIC_COST = { examined: 4, ready: 5 };
/** The part of the scan budget for a queue that cannot be read. */
const UNAVAILABLE_COST = 100;

/** A scan of a reader's lite topics that takes several attempts. */
interface LitePass {
  /** The number of lite topics still to examine. */
  left: number;
  recheckAtMs: GroupMs;
}

/** The queues that a call may read. The scan starts at index `first` and wraps around. */
interface ScanOrder {
  readonly queues: readonly QueueLock[];
  readonly first: number;
}

/** Selects the messages that a receive call may take. It does not lease them. */
export class Planner {
  readonly #options: PlannerOptions;
  /** By the set of lite topics, whose rotation is the position of the pass. */
  readonly #passes = new WeakMap<ReadonlySet<number>, LitePass>();

  constructor(options: PlannerOptions) {
    this.#options = options;
  }

  /**
   * Scans the queues of the topic.
   * @returns the selection for each queue that has work, or else the group time of the next
   *   scan
   */
  plan(scope: ScanScope, own: GroupQueues): readonly QueuePlan[] | GroupMs {
    const { call, topic, group } = scope;
    if (!readsLiteTopics(this.#options.tables, call.request))
      return this.#scan(scope, this.#inOrder(call, topic, own));
    const { lite } = this.#options.tables;
    const wildcard =
      group.config.liteWildcard === true ? lite.wildcard(call.topic, call.group) : undefined;
    const { ready } = wildcard ?? lite.client(call.topic, call.group, call.request.clientId) ?? {};
    if (ready === undefined) return Infinity;
    const nowMs = this.#options.clock.wallMs();
    const isGrowing = wildcard !== undefined && wildcard.unseen !== null;
    const recheckAtMs = isGrowing && addUnseen(wildcard) ? nowMs : Infinity;
    // After a wake-up, a lite topic that the pass has examined may have a message to deliver.
    const continues = !isGrowing && call.place?.waitQueue.isWoken === false;
    const pass = (continues ? this.#passes.get(ready) : null) ?? { left: ready.size, recheckAtMs };
    this.#passes.delete(ready);
    const budget = new ScanBudget();
    // Lite topics that wait for acknowledgments must not hide those after them.
    while (pass.left > 0) {
      if (budget.left <= 0) {
        this.#passes.set(ready, pass);
        call.isUnfinished = true;
        return nowMs;
      }
      const sizeBefore = ready.size;
      const queues = this.#readyLiteTopics(call.topic, ready, group, own, budget);
      pass.left -= queues.length + sizeBefore - ready.size;
      const scanBudget = new ScanBudget();
      const found = this.#scan(scope, { queues, first: 0 }, scanBudget);
      // Lite topics that a full batch did not reach must not move behind those that are blocked.
      const isPartial = typeof found !== 'number' && queues.length < ready.size;
      rotate(ready, queues, isPartial ? found.at(-1)!.lock : null);
      if (typeof found !== 'number') return found;
      budget.left -= SCAN_BUDGET - scanBudget.left;
      pass.recheckAtMs = Math.min(pass.recheckAtMs, found);
      if (queues.length === ready.size) break;
    }
    return pass.recheckAtMs;
  }

  #scan(
    scope: ScanScope,
    { queues, first }: ScanOrder,
    scanBudget = new ScanBudget(),
  ): readonly QueuePlan[] | GroupMs {
    const { call, topic, group } = scope;
    const batchSize = call.batchSizeMax;
    const isLarge = queues.length > QUEUES_OF_SMALL_TOPICS;
    const { rules, division, clock } = this.#options;
    division.noteReceive(call);
    const queueSteps = rules.queueSteps(call, scope.inTopic);
    // A FIFO push consumer processes a batch sequentially, so a hung listener would block every
    // queue in the batch.
    const { autoRenew, isSequential = false } = call.request;
    const isOneQueue = group.config.fifo && autoRenew && (isSequential || queues[0]?.lite !== true);
    const plans: QueuePlan[] = [];
    let unread: QueuePlan | null = null;
    let together: readonly PlannedCall[] | null = null;
    let messages = 0;
    let sizeBytes = 0;
    let recheckAtMs = Infinity;
    let limitedQueues = 0;
    for (let i = 0; i < queues.length && messages < batchSize && scanBudget.left > 0; i++) {
      const lock = queues[(first + i) % queues.length]!;
      const backoffMs = this.#backoffMs(call, lock);
      if (backoffMs > 0) {
        recheckAtMs = Math.min(recheckAtMs, clock.wallMs() + backoffMs);
        continue;
      }
      const idleUntilMs = isLarge ? this.#idleUntil(topic, group, lock) : null;
      if (idleUntilMs !== null) {
        recheckAtMs = Math.min(recheckAtMs, idleUntilMs);
        continue;
      }
      const behind = lock.open;
      if (lock.locked && (behind === null || !admits(behind.calls, together))) {
        call.sawLocked = true;
        continue;
      }
      const access = rules.decide(call, lock.queueId, scope.inTopic, queueSteps);
      if (access.recheckMs < Infinity)
        recheckAtMs = Math.min(recheckAtMs, clock.wallMs() + access.recheckMs);
      if (access.waitsFor !== null) continue;
      const totals = { scanBudget, messages, sizeBytes, behind, access };
      const plan = this.#planQueue(scope, lock, totals);
      if (plan === null) {
        recheckAtMs = Math.min(recheckAtMs, clock.wallMs() + this.#backoffMs(call, lock));
        continue;
      }
      const { selection } = plan;
      if (behind !== null) {
        // The earlier calls' proposal may still fail, so this call must scan again afterwards.
        call.sawLocked = true;
        if (!selection.hasWork) continue;
        together = behind.calls;
      }
      recheckAtMs = Math.min(recheckAtMs, selection.recheckAtMs);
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
      if (selection.isLast || (isOneQueue && messages > 0)) break;
    }
    call.sawLimit = limitedQueues > 0 && limitedQueues === queues.length && plans.length === 0;
    if (plans.length > 0) return plans;
    if (unread !== null) return [unread];
    call.isUnfinished ||= scanBudget.left <= 0;
    // If the filter used up the scan budget, serve other calls and then continue immediately.
    return scanBudget.left <= 0 ? clock.wallMs() : recheckAtMs;
  }

  /**
   * Scans a locked queue again after more records were loaded for the filter.
   * @returns false if the call must now wait
   */
  planAgain(call: ReceiveCall, plan: QueuePlan, cachedRecordLookup: CachedRecordLookup): boolean {
    const { tables, rules } = this.#options;
    const { lock, topic, group } = plan;
    const access = rules.decide(call, lock.queueId);
    if (access.waitsFor !== null) return false;
    const scanBudget = new ScanBudget();
    const totals = { scanBudget, messages: 0, sizeBytes: 0, behind: null, access };
    const request = this.#request({ call, topic, group, cachedRecordLookup }, lock, totals);
    const row = tables.delivery(call.group, call.topic, lock.queueId);
    plan.access = access;
    plan.selection = select(request, row?.state ?? null, scanStart(lock, access));
    if (!plan.selection.hasWork) this.#scanned(call, lock, plan.selection.endOffset);
    return true;
  }

  /** Records that no message below `endOffset` matches the filter. */
  #scanned(call: ReceiveCall, lock: QueueLock, endOffset: number): void {
    if (endOffset <= lock.scanFrom) return;
    lock.scanFrom = endOffset;
    this.#options.skipped.moved(lock, call);
  }

  /**
   * A cheap check for an idle queue, which spares most full scans in a topic with many queues.
   * @returns the group time at which a message may become visible again; null if the queue
   *   must be scanned
   */
  #idleUntil(topic: TopicRow, group: GroupRow, lock: QueueLock): GroupMs | null {
    const { clock, settings } = this.#options;
    if (lock.lite || lock.locked) return null;
    const { name } = topic.config;
    const endOffset = topic.queues[lock.queueId]?.endOffset ?? 0;
    const row = group.deliveries.get(name, lock.queueId, group.config.fifo);
    if (row === undefined) return endOffset === 0 ? Infinity : null;
    const { state } = row;
    const scanFrom = isBeingRemoved(topic, lock) ? 0 : lock.scanFrom;
    const isPast = endOffset <= Math.max(state.nextOffset, scanFrom);
    if (!isPast || lock.epoch !== deliveryEpoch(topic, group, row)) return null;
    if (state.quiet) return Infinity;
    if (state.kind === 'ordered' || state.openCount >= settings.maxOpenMessages) return null;
    const dueMs = state.earliestVisibleAtMs();
    return dueMs > clock.wallMs() ? dueMs : null;
  }

  /** The time for which scans still skip the queue because of an unavailable archive file. */
  #backoffMs(call: ReceiveCall, { backoff }: QueueLock): number {
    if (backoff === null) return 0;
    const leftMs = backoff.untilMs - this.#options.clock.monotonicMs();
    if (leftMs > 0) call.unavailable = backoff.error;
    return leftMs;
  }

  /** @returns null if the queue needs an unavailable archive file */
  #planQueue(scope: ScanScope, lock: QueueLock, totals: ScanTotals): QueuePlan | null {
    const { call, topic, group } = scope;
    const { fifo } = group.config;
    const row = group.deliveries.get(call.topic, lock.queueId, fifo);
    const epoch = deliveryEpoch(topic, group, row);
    // A new epoch, as after an offset reset, invalidates the earlier scan position.
    if (epoch !== lock.epoch) lock.scanFrom = 0;
    lock.epoch = epoch;
    const state = row?.state ?? null;
    const { access } = totals;
    const shareable = !fifo && state?.kind !== 'ordered' && !lock.lite && access.view === null;
    const request = this.#request(scope, lock, totals);
    try {
      const selection = select(request, state, scanStart(lock, access));
      return { lock, topic, group, epoch, shareable, access, selection };
    } catch (error) {
      backOff(lock, error, this.#options.clock);
      totals.scanBudget.left -= UNAVAILABLE_COST;
      return null;
    }
  }

  #request(scope: Omit<ScanScope, 'inTopic'>, lock: QueueLock, totals: ScanTotals): SelectRequest {
    const { call, topic, group } = scope;
    const { tables, consumeQueues, clock, settings, placement } = this.#options;
    const { attemptId, filter } = call.request;
    const { committedOffset } = group.deliveries.progress(call.topic, lock.queueId);
    return {
      consumeQueues,
      topic: call.topic,
      queueId: lock.queueId,
      group: group.config,
      behind: totals.behind,
      filter: filterFor(topic.config.type, filterOf(totals.access, filter)),
      cachedRecordLookup: scope.cachedRecordLookup,
      openEnd: totals.access.endOffset,
      skipRecordMin:
        isBeingRemoved(topic, lock) || placement.isAwaited(topic, lock.queueId, committedOffset)
          ? 1
          : SKIP_RECORD_MIN,
      scanBudget: totals.scanBudget,
      attemptId,
      countMax: call.batchSizeMax - totals.messages,
      bytesMax: consumeLimits.receiveFrameSizeBytesMax - totals.sizeBytes,
      firstAlways: totals.messages === 0,
      openMax: settings.maxOpenMessages,
      nowMs: Math.max(clock.wallMs(), tables.appliedAtMs),
      preferFresh: lock.deliveries % 4 === 3,
      suspectCredit: lock.suspectCredit,
    };
  }

  #inOrder(call: ReceiveCall, topic: TopicRow, own: GroupQueues): ScanOrder {
    const { type } = topic.config;
    const { queues } = own;
    if (call.queueId !== null) {
      return { queues: queues.slice(call.queueId, call.queueId + 1), first: 0 };
    }
    if (type !== 'PRIORITY')
      return { queues, first: call.firstQueueId ?? own.rotation++ % queues.length };
    // A message's priority is its queue id. Of 100 scans, `priorityFactor` start at the highest
    // priority. The others, evenly spread, start at each priority in turn.
    const { priorityFactor } = optionsOf(
      this.#options.tables.metadata,
      'options/group',
      call.group,
    );
    const turnAt = (scans: number): number => Math.floor((scans * (100 - priorityFactor)) / 100);
    const turn = turnAt(++own.rotation);
    const first = turn === turnAt(own.rotation - 1) ? 0 : turn % queues.length;
    return { queues: queues.toReversed(), first };
  }

  /**
   * The next lite topics of `ids` that have new or unacknowledged messages. Other lite topics are
   * removed from `ids` until a message arrives.
   */
  #readyLiteTopics(
    topic: string,
    ids: Set<number>,
    group: GroupRow,
    own: GroupQueues,
    budget: ScanBudget,
  ): QueueLock[] {
    const { lite: liteTopics } = this.#options.tables;
    const ready: QueueLock[] = [];
    for (const id of ids) {
      if (budget.left <= 0) break;
      budget.left -= LITE_TOPIC_COST.examined;
      const lite = liteTopics.byId(topic, id);
      // Start at the committed offset, not the first undelivered offset: a redelivered FIFO batch
      // may be smaller than the original batch.
      const { committedOffset, open } = group.deliveries.progress(topic, id);
      const known = own.lite.get(id);
      const isCurrent = known !== undefined && known.epoch >= group.deliveries.epochOf(topic, id);
      const next = Math.max(committedOffset, isCurrent ? known.scanFrom : 0);
      const waiting = lite !== undefined && next < lite.endOffset;
      if (!waiting && open === 0) {
        ids.delete(id);
        if (known?.locked !== true) own.lite.delete(id);
        continue;
      }
      const lock = known ?? newLock(id, true);
      own.lite.set(id, lock);
      ready.push(lock);
      budget.left -= LITE_TOPIC_COST.ready;
      if (ready.length >= LITE_TOPICS_MAX) break;
    }
    return ready;
  }
}

function scanStart({ scanFrom }: QueueLock, { fromOffset }: Access): number {
  return fromOffset > scanFrom ? fromOffset : scanFrom;
}

/** Moves `queues`, up to and including `last`, to the end, so that the next scan starts with others. */
function rotate(ids: Set<number>, queues: readonly QueueLock[], last: QueueLock | null): void {
  for (const lock of queues) {
    ids.delete(lock.queueId);
    ids.add(lock.queueId);
    if (lock === last) return;
  }
}

/** @returns whether more lite topics are left */
function addUnseen(reader: WildcardReader): boolean {
  for (let i = 0; i < UNSEEN_PER_SCAN && reader.unseen !== null; i++) {
    const next = reader.unseen.next();
    if (next.done === true) reader.unseen = null;
    else reader.ready.add(next.value);
  }
  return reader.unseen !== null;
}

/**
 * Whether the queue is being removed from its topic. Removal waits until every consumer group has
 * committed the queue's end, so progress from skipped messages must be written immediately.
 */
function isBeingRemoved({ config }: TopicRow, { queueId, lite }: QueueLock): boolean {
  return queueId >= config.queues && !lite;
}

/** Whether a call that already shares the proposal `own` (or none) can join `calls`. */
function admits(calls: readonly PlannedCall[], own: readonly PlannedCall[] | null): boolean {
  return (own === null || own === calls) && calls.length < CALLS_TOGETHER_MAX;
}
