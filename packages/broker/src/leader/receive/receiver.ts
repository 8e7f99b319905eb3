/*
 * The consume path on the leader: receive (pop) with long polling, pull, acknowledgments, invisible
 * duration, lease renewal, message filters and FIFO delivery.
 *
 * Invariants:
 * - A receive call gets messages only after their lease is committed, so a new leader knows what is
 *   in flight. The leases themselves are replicated state (state/deliveries).
 * - At most one delivery proposal is in flight per (group, topic, queue).
 * - A message that has used up its delivery attempts goes to the dead-letter queue.
 * - A queue whose archived messages cannot be read is skipped without a lease. A call that finds
 *   nothing else ends with ARCHIVE_UNAVAILABLE.
 *
 * Callers: the messaging service, through consumer-calls.ts and receipt-calls.ts.
 */

import { assert, isMqError, MqError, schedulerOf, type GroupMs } from '@raftmq/base';
import { ReadFailure } from '@raftmq/broker-store';
import { FilterSlicer, storedQueueOffset } from '@raftmq/protocol';
import { type DeliveredMessage, type ReceiveRequest } from '../../messaging.js';
import { responseMs } from '../common/delivery-cost.js';
import { type ReceiptSecret } from '../common/receipt-secret.js';
import { type DeadLetters } from '../dead-letters/dead-letters.js';
import { type MemberView } from '../subscriptions/member-view.js';
import { type Overlaps } from '../subscriptions/overlaps.js';
import { groupGone } from '../metadata/group-behavior.js';
import { type ReceiveDeduplicator } from './receive-deduplicator.js';
import { Leases, type LoadedCall, type LoadedPlan } from './leases.js';
import { FilterSkipTracker } from './filter-skip-tracker.js';
import { readsLiteTopics } from './lite-readers.js';
import { Planner, type PlannerOptions } from './planner.js';
import { type PollRegistry } from './poll-registry.js';
import {
  backOff,
  QueueLocks,
  type PlannedCall,
  type QueueLock,
  type QueuePlan,
} from './queue-locks.js';
import { filterOf } from './read-rules.js';
import { type LeaseRenewer } from './lease-renewer.js';
import { SelectedRecords, type RecordLog } from './selected-records.js';
import { type CachedRecordLookup } from './selection.js';
import { ReceiveCall, type ReceiveServer } from './waiting-calls.js';

export interface ReceiverOptions extends Omit<PlannerOptions, 'skipped'> {
  readonly log: RecordLog;
  readonly deadLetters: DeadLetters;
  readonly secret: ReceiptSecret;
  readonly attempts: ReceiveDeduplicator;
  readonly renewals: LeaseRenewer;
  readonly overlaps: Pick<Overlaps, 'recorded'>;
  readonly polls: PollRegistry;
}

/** Disk reads per queue for a filter without a match, before other calls are served. */
const READ_ROUNDS_MAX = 16;

/**
 * Serves a receive call in three steps: select messages and lock their queues, propose the leases,
 * and respond when the leases are committed.
 *
 * Calls that arrive before the proposal is submitted join it. A call that finds a queue locked
 * after that, or finds no message, long polls in the {@link PollRegistry}.
 */
export class Receiver implements ReceiveServer {
  readonly attempts: ReceiveDeduplicator;
  readonly #options: ReceiverOptions;
  readonly locks = new QueueLocks();
  readonly #skipped: FilterSkipTracker;
  readonly #planner: Planner;
  readonly #leases: Leases;
  readonly #cached: CachedRecordLookup = (position, sizeBytes) =>
    this.#options.log.cachedRecord(position, sizeBytes) ?? undefined;

  constructor(options: ReceiverOptions) {
    this.#options = options;
    this.attempts = options.attempts;
    this.#skipped = new FilterSkipTracker(options);
    this.#planner = new Planner({ ...options, skipped: this.#skipped });
    this.#leases = new Leases(options);
  }

  /** Discards all per-queue state when leadership begins or ends. */
  reset(): void {
    this.locks.clear();
    this.#skipped.clear();
  }

  /**
   * Requires that this replica is the leader, and that the topic and the group exist.
   * @param sinceMs the call's arrival on the monotonic clock, which starts its long polling timeout
   * @throws MqError see `ConsumerCalls.receive`
   */
  async receive(request: ReceiveRequest, sinceMs: number): Promise<readonly DeliveredMessage[]> {
    const { tables, polls, leadership, overlaps } = this.#options;
    // A failure after the lease would cost a delivery attempt.
    const recorded = overlaps.recorded(request.group);
    if (recorded !== null) {
      await recorded;
      leadership.requireLeader();
    }
    if (request.signal.aborted) return [];
    // The members of a wildcard group wait together, like those of any other group.
    const lite =
      readsLiteTopics(tables, request) &&
      tables.groups.get(request.group)?.config.liteWildcard !== true;
    let call!: ReceiveCall;
    const response = new Promise<readonly DeliveredMessage[]>((resolve, reject) => {
      call = new ReceiveCall(request, sinceMs, lite, this, polls, { resolve, reject });
    });
    try {
      // A canceled call must not replace its own retry.
      while (!call.settled) {
        const before = this.attempts.begin(call);
        if (before === null) {
          this.#serve(call);
          break;
        }
        await before;
        leadership.requireLeader();
      }
    } catch (error) {
      call.failed(error);
    }
    return response;
  }

  /** Sends an empty response. That ends the attempt id, so its leases are returned first. */
  foundNothing(call: ReceiveCall): void {
    if (call.unavailable !== null) return call.failed(call.unavailable);
    const given = this.attempts.ended(call);
    if (given === null) return call.respond([]);
    call.inFlight++;
    const responded = given.then(
      () => call.respond([]),
      (error: unknown) => call.failed(error),
    );
    void responded.then(() => call.proposalSettled());
  }

  attempt(call: ReceiveCall): GroupMs | null {
    try {
      return this.#attempt(call);
    } catch (error) {
      // A poll is also retried by timers and by applied entries, which must not see the error.
      if (!(error instanceof ReadFailure)) throw error;
      call.failed(error);
      return null;
    }
  }

  #attempt(call: ReceiveCall): GroupMs | null {
    // After a burst of disconnects, the call can be woken before it is told. A lease would cost an attempt.
    if (call.request.signal.aborted) {
      call.handleEvent();
      return null;
    }
    const { tables, rules, clock } = this.#options;
    const topic = tables.topics.get(call.topic);
    const group = tables.groups.get(call.group);
    if (topic === undefined || group === undefined) {
      call.failed(goneError(call, topic === undefined));
      return null;
    }
    call.sawLocked = false;
    call.sawLimit = false;
    call.unavailable = null;
    call.isUnfinished = false;
    const inTopic = rules.inTopic(call);
    if (inTopic.waitsFor !== null) return call.heldBack(inTopic, clock);
    const queues = this.locks.of(call.group, call.topic, topic.readQueues);
    call.scans = queues.queues;
    const plans = this.#planner.plan(
      { call, topic, group, cachedRecordLookup: this.#cached, inTopic },
      queues,
    );
    if (typeof plans === 'number') return plans;
    this.#take(call, plans);
    return null;
  }

  /**
   * Locks the call's queues. The call joins a pending proposal on one of them or starts a new one.
   */
  #take(call: ReceiveCall, plans: readonly QueuePlan[]): void {
    let calls = plans.find(({ lock }) => lock.open !== null)?.lock.open?.calls;
    if (calls === undefined) {
      const together: PlannedCall[] = [];
      calls = together;
      queueMicrotask(() => void this.#deliver(together));
    }
    calls.push({ call, plans });
    call.inFlight++;
    const scheduler = schedulerOf(this.#options.clock);
    for (const { lock, shareable, selection } of plans) {
      assert(
        !lock.locked || lock.open?.calls === calls,
        'a queue has at most one delivery in flight per group',
      );
      lock.locked = true;
      lock.suspectCredit -= selection.spentCredit;
      scheduler.reserve('deliveries', responseMs(selection.sizeBytes));
      const { fresh, retries, dropped, exhausted, unread, endOffset } = selection;
      if (!shareable || exhausted.length + unread.length > 0) {
        lock.open = null;
        continue;
      }
      const again = lock.open?.again ?? new Set();
      for (const { offset } of retries) again.add(offset);
      for (const offset of dropped) again.add(offset);
      lock.open = {
        calls,
        endOffset: Math.max(lock.open?.endOffset ?? 0, endOffset),
        freshCount: (lock.open?.freshCount ?? 0) + fresh.length,
        again,
      };
    }
  }

  /** Tries to serve the call now, and starts long polling if there is no message. */
  #serve(call: ReceiveCall): void {
    const { clock, polls, probe, settings } = this.#options;
    const recheckAtMs = this.attempt(call);
    if (recheckAtMs === null) return;
    let { deadlineMs } = call;
    if (call.sawLocked && call.request.pollingMs === 0) deadlineMs += settings.queueLockWaitMs;
    if (call.isUnfinished) deadlineMs = Math.max(deadlineMs, call.workUntilMs);
    if (call.sawLimit) {
      probe.receivesRefused++;
      return call.failed(limitError(call, settings.maxOpenMessages));
    }
    if (deadlineMs <= clock.monotonicMs()) return call.timedOut();
    try {
      polls.park(call, deadlineMs, recheckAtMs, call.request.user);
    } catch (error) {
      probe.receivesRefused++;
      call.failed(error);
    }
  }

  async #deliver(calls: readonly PlannedCall[]): Promise<void> {
    for (const { plans } of calls) for (const { lock } of plans) lock.open = null;
    let delivered: readonly boolean[] = [];
    try {
      const loaded: LoadedCall[] = [];
      // A later call must not pass the messages that an earlier one could not read.
      const failed: QueueLock[] = [];
      const slicer = new FilterSlicer(this.#options.clock, 'deliveries');
      for (const planned of calls) loaded.push(await this.#load(planned, failed, slicer));
      if (failed.length > 0) await schedulerOf(this.#options.clock).wait('deliveries');
      delivered = await this.#leases.grant(loaded);
    } catch (error) {
      if (!isMqError(error))
        this.#options.logger.error(
          { error: String(error) },
          'delivery failed in an unexpected way',
        );
      for (const { call } of calls) call.failed(error);
    }
    for (const { plans } of calls) {
      for (const { lock } of plans) {
        lock.locked = false;
        lock.deliveries++;
      }
    }
    for (let i = 0; i < calls.length; i++) {
      const { call } = calls[i]!;
      if (delivered[i] !== true) this.#retry(call);
      call.proposalSettled();
    }
    // Wake the calls that found the queues locked.
    const { topic, group, clientId } = calls[0]!.call;
    if (clientId === null) this.#options.polls.wake(topic, group);
    else this.#wakeLite(calls);
  }

  #wakeLite(calls: readonly PlannedCall[]): void {
    const { polls, tables } = this.#options;
    for (const { call, plans } of calls) {
      for (const { lock } of plans) {
        const queue = { topic: call.topic, group: call.group, queueId: lock.queueId };
        for (const client of tables.lite.subscribers(queue)) polls.wakeClient(client);
      }
    }
  }

  /** Retries a call whose delivery contained no message. */
  #retry(call: ReceiveCall): void {
    if (call.settled) return;
    const { clock, leadership } = this.#options;
    // A filter can skip messages indefinitely, so stop here. The next call resumes the scan.
    if (clock.monotonicMs() >= call.workUntilMs) return call.timedOut();
    const refusal = leadership.refusal();
    if (refusal === null) this.#serve(call);
    else call.failed(refusal);
  }

  /**
   * Moves exhausted messages to the dead-letter queue, then loads the call's records.
   * @param failed the queues of this delivery that need an unavailable archive file; it grows
   */
  async #load(
    { call, plans }: PlannedCall,
    failed: QueueLock[],
    slicer: FilterSlicer,
  ): Promise<LoadedCall> {
    const { tables, log, clock, probe } = this.#options;
    const skip = ({ lock }: QueuePlan, error: unknown): void => {
      backOff(lock, error, clock);
      call.unavailable = lock.backoff!.error;
      failed.push(lock);
    };
    await this.#moveExhausted(call, plans, skip);
    const records = new SelectedRecords(log, probe, slicer);
    const loaded: LoadedPlan[] = [];
    for (const plan of plans) {
      if (failed.includes(plan.lock)) continue;
      try {
        if (plan.selection.unread.length > 0) {
          await this.#readOn(call, plan, records);
          // Only now is it known that these exhausted messages match the filter.
          await this.#moveExhausted(call, [plan], skip);
        }
        const { lock, selection, access } = plan;
        if (selection.exhausted.length > 0 || !selection.hasWork) continue;
        const wanted = {
          topic: call.topic,
          lite: lock.lite ? tables.lite.byId(call.topic, lock.queueId)?.name : null,
          filter: filterOf(access, call.request.filter),
          nowMs: Math.max(clock.wallMs(), tables.appliedAtMs),
        };
        const { records: found, dropped } = await records.load(selection, wanted);
        const all = { lock, selection, epoch: plan.epoch, records: found, dropped };
        const own = access.view === null ? all : await ownPart(access.view, all, slicer);
        if (own !== null) loaded.push(own);
        lock.backoff = null;
      } catch (error) {
        skip(plan, error);
      }
    }
    // The call may stop in thousands of lite topics in a row, so let other calls run in between.
    if (loaded.length === 0 && plans[0]!.lock.lite && plans[0]!.access.view !== null)
      await schedulerOf(clock).wait('deliveries');
    return { call, plans: loaded };
  }

  /**
   * Reads records from disk for the filter until one matches, all are read, or the limit is hit.
   */
  async #readOn(call: ReceiveCall, plan: QueuePlan, records: SelectedRecords): Promise<void> {
    for (let round = 0; round < READ_ROUNDS_MAX; round++) {
      const { unread, hasWork, isInterrupted } = plan.selection;
      if (unread.length === 0 || hasWork || call.settled) return;
      await records.read(unread);
      if (isInterrupted)
        await records.filter(unread[0]!, filterOf(plan.access, call.request.filter));
      if (!this.#planner.planAgain(call, plan, records.lookUpCached)) return;
    }
  }

  async #moveExhausted(
    call: ReceiveCall,
    plans: readonly QueuePlan[],
    onError: (plan: QueuePlan, error: unknown) => void,
  ): Promise<void> {
    for (const plan of plans) {
      const { lock, selection } = plan;
      if (selection.exhausted.length === 0) continue;
      const from = { group: call.group, topic: call.topic, queueId: lock.queueId };
      await this.#options.deadLetters
        .move(from, selection.exhausted)
        .catch((error: unknown) => onError(plan, error));
    }
  }
}

/** Removes other members' messages from a plan; null if it stops before it has any effect. */
async function ownPart(
  view: MemberView,
  plan: LoadedPlan,
  slicer: FilterSlicer,
): Promise<LoadedPlan | null> {
  const { lock, selection } = plan;
  const leased = new Set(selection.retries.map(({ offset }) => offset));
  const found = [...plan.records].sort(([a], [b]) => a - b).map(([, record]) => record);
  const { own, endOffset, copied } = await view.divide(lock.queueId, found, slicer, leased);
  if (endOffset < Infinity && own.length + copied === 0) return null;
  const records = new Map(own.map((record) => [storedQueueOffset(record), record]));
  const passed = [...leased].filter(
    (at) => at < endOffset && plan.records.has(at) && !records.has(at),
  );
  return {
    ...plan,
    records,
    dropped: [...plan.dropped, ...passed],
    selection: { ...selection, endOffset: Math.min(selection.endOffset, endOffset) },
  };
}

function goneError(call: ReceiveCall, topic: boolean): MqError {
  return topic
    ? new MqError('TOPIC_NOT_FOUND', `topic ${call.topic} does not exist`)
    : groupGone(call.group);
}

function limitError(call: ReceiveCall, openMax: number): MqError {
  return new MqError(
    'TOO_MANY_REQUESTS',
    `group ${call.group} holds ${openMax} messages of a queue of topic ${call.topic} without an ack, which is the limit; ` +
      'acknowledge messages, or wait until their invisible duration expires',
  );
}
