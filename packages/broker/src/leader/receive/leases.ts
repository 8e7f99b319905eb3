import { isMqError } from '@raftmq/base';
import { type DeliveredMessage } from '../../messaging.js';
import { type DeliveryGrant, type DeliveryRun } from '../../state/deliveries/delivery.js';
import {
  returnRecord,
  type ReceiveDeduplicator,
  type PlacedLease,
} from './receive-deduplicator.js';
import { type ProposedRecord } from '../common/proposals.js';
import { type ReceiptSecret } from '../common/receipt-secret.js';
import { type QueuePlan } from './queue-locks.js';
import { type LeaseRenewer } from './lease-renewer.js';
import { type LoadedRecords } from './selected-records.js';
import { type ReceiveCall } from './waiting-calls.js';
import { type LeaderContext } from '../common/context.js';

/** The messages that a call takes from one queue, with their records loaded. */
export interface LoadedPlan
  extends Pick<QueuePlan, 'lock' | 'selection' | 'epoch'>, LoadedRecords {}

/** A receive call and the messages selected for it. */
export interface LoadedCall {
  readonly call: ReceiveCall;
  readonly plans: readonly LoadedPlan[];
}

export interface LeasesOptions extends LeaderContext {
  readonly attempts: ReceiveDeduplicator;
  readonly renewals: LeaseRenewer;
  readonly secret: ReceiptSecret;
}

/**
 * Proposes leases, and responds to the receive calls when the leases are committed. A lease hides
 * its messages from other consumers for the invisible duration.
 */
export class Leases {
  readonly #options: LeasesOptions;

  constructor(options: LeasesOptions) {
    this.#options = options;
  }

  /**
   * Proposes the leases of several calls atomically and in order. A later call may take messages
   * after those of an earlier call, which would be skipped permanently if only the later lease took
   * effect.
   * @returns for each call, whether it was granted messages (even if it had ended and returned
   *   them); an empty array if there was nothing to propose
   */
  async grant(calls: readonly LoadedCall[]): Promise<readonly boolean[]> {
    if (calls.every(({ plans }) => plans.length === 0)) return [];
    if (calls.every(({ call }) => call.settled)) return [];
    const grants = await this.#propose(calls);
    let from = 0;
    return calls.map(({ call, plans }) => {
      const own = grants.slice(from, from + plans.length);
      from += plans.length;
      return this.#respondWith(call, plans, own);
    });
  }

  async #propose(calls: readonly LoadedCall[]): Promise<readonly DeliveryGrant[]> {
    try {
      const granted = await this.#options.proposer.propose(
        calls.flatMap(({ call, plans }) => plans.map((plan) => deliverRecord(call, plan))),
        // On a late commit no consumer gets the messages. Return them, or they would stay hidden
        // for the whole invisible duration.
        (late) => this.#returnAll(calls, late as readonly DeliveryGrant[]),
      );
      return granted as readonly DeliveryGrant[];
    } catch (error) {
      if (isMqError(error) && error.code === 'REQUEST_TIMEOUT')
        for (const { call } of calls) call.inFlight++;
      throw error;
    }
  }

  #respondWith(
    call: ReceiveCall,
    plans: readonly LoadedPlan[],
    grants: readonly DeliveryGrant[],
  ): boolean {
    if (call.settled) {
      this.#returnMessages(call, plans, grants);
      return true;
    }
    const messages: DeliveredMessage[] = [];
    for (let i = 0; i < plans.length; i++) this.#addMessages(messages, call, plans[i]!, grants[i]!);
    if (messages.length === 0) return false;
    this.#options.probe.messagesDelivered += messages.length;
    const { attemptId, autoRenew } = call.request;
    const { outcomes } = this.#options;
    outcomes.countLeased(call.group, messages.length);
    if (!autoRenew) outcomes.count(call.group, 'failed', redeliveredCount(messages));
    if (attemptId !== null || autoRenew) this.#remember(call, plans, grants);
    call.respond(messages);
    return true;
  }

  /** Remembers the call's leases in case the response is lost. */
  #remember(
    call: ReceiveCall,
    plans: readonly LoadedPlan[],
    grants: readonly DeliveryGrant[],
  ): void {
    const { attempts, renewals } = this.#options;
    const leases = leasesOf(plans, grants);
    attempts.responded(call, leases);
    if (!call.request.autoRenew) return;
    for (const { leaseId } of leases) renewals.responded(leaseId);
  }

  #returnAll(calls: readonly LoadedCall[], grants: readonly DeliveryGrant[]): void {
    let from = 0;
    for (const { call, plans } of calls) {
      this.#returnMessages(call, plans, grants.slice(from, from + plans.length));
      from += plans.length;
      call.proposalSettled();
    }
  }

  #addMessages(
    messages: DeliveredMessage[],
    call: ReceiveCall,
    plan: LoadedPlan,
    grant: DeliveryGrant,
  ): void {
    if (grant.offsets.length === 0) return;
    const { secret, probe } = this.#options;
    const lease = secret.handles.lease(call.group, call.topic, plan.lock.queueId, grant.leaseId);
    const { invisibleMs } = call.request;
    for (let i = 0; i < grant.offsets.length; i++) {
      const offset = grant.offsets[i]!;
      const deliveryAttempt = grant.attempts[i]!;
      if (deliveryAttempt > 1) probe.messagesRedelivered++;
      const receiptHandle = lease.handle(offset, deliveryAttempt);
      messages.push({
        record: plan.records.get(offset)!,
        receiptHandle,
        deliveryAttempt,
        invisibleMs,
      });
    }
  }

  /**
   * Returns the messages of a call that was canceled while its leases were being committed. Another
   * consumer gets them, and the delivery attempt does not count.
   */
  #returnMessages(
    call: ReceiveCall,
    plans: readonly LoadedPlan[],
    grants: readonly DeliveryGrant[],
  ): void {
    const { proposer, attempts, probe, logger } = this.#options;
    const records: ProposedRecord[] = [];
    for (let i = 0; i < plans.length; i++) {
      const { leaseId, offsets } = grants[i]!;
      if (offsets.length === 0) continue;
      const { queueId } = plans[i]!.lock;
      records.push(
        returnRecord({ group: call.group, topic: call.topic, queueId }, leaseId, offsets),
      );
    }
    if (records.length === 0) return;
    probe.deliveriesAborted++;
    call.inFlight++;
    const returned = proposer.propose(records).catch((error: unknown) => {
      const leases = leasesOf(plans, grants);
      attempts.responded(call, leases);
      attempts.returnLater(call, leases);
      logger.debug(
        { error: String(error) },
        'failed to return undelivered messages; the leader tries again',
      );
    });
    void returned.then(() => call.proposalSettled());
  }
}

function redeliveredCount(messages: readonly DeliveredMessage[]): number {
  let count = 0;
  for (const { deliveryAttempt } of messages) if (deliveryAttempt > 1) count++;
  return count;
}

function leasesOf(plans: readonly LoadedPlan[], grants: readonly DeliveryGrant[]): PlacedLease[] {
  const leases: PlacedLease[] = [];
  for (let i = 0; i < plans.length; i++) {
    const { leaseId, offsets } = grants[i]!;
    if (offsets.length > 0) leases.push({ queueId: plans[i]!.lock.queueId, leaseId });
  }
  return leases;
}

function deliverRecord(call: ReceiveCall, plan: LoadedPlan): ProposedRecord {
  const { clientId, autoRenew, invisibleMs, attemptId } = call.request;
  return {
    command: {
      kind: 'deliver',
      group: call.group,
      topic: call.topic,
      queueId: plan.lock.queueId,
      epoch: plan.epoch,
      runs: runsOf(plan),
      endOffset: plan.selection.endOffset,
      clientId,
      autoRenew,
      invisibleMs,
      attemptId,
    },
  };
}

/** Builds the runs of a delivery command: redeliveries first, then new offsets, each ascending. */
function runsOf(plan: LoadedPlan): DeliveryRun[] {
  const { selection, records } = plan;
  const runs: { fromOffset: number; count: number; dropped: boolean }[] = [];
  const add = (offset: number, dropped: boolean): void => {
    const last = runs.length === 0 ? null : runs[runs.length - 1]!;
    if (last !== null && last.dropped === dropped && last.fromOffset + last.count === offset)
      last.count++;
    else runs.push({ fromOffset: offset, count: 1, dropped });
  };
  if (plan.dropped.length + selection.retries.length > 0)
    for (const { offset, dropped } of redeliveriesOf(plan)) add(offset, dropped);
  for (const { offset } of selection.fresh) if (records.has(offset)) add(offset, false);
  return runs;
}

/** The offsets that are delivered again or dropped, ascending. */
function redeliveriesOf(plan: LoadedPlan): { offset: number; dropped: boolean }[] {
  const { selection, records } = plan;
  const again = plan.dropped.map((offset) => ({ offset, dropped: true }));
  for (const { offset } of selection.retries) {
    if (records.has(offset)) again.push({ offset, dropped: false });
  }
  // New offsets without a record are below endOffset, so they need no run.
  const freshOffsets = new Set(selection.fresh.map(({ offset }) => offset));
  return again
    .filter(({ offset }) => !freshOffsets.has(offset) || records.has(offset))
    .sort((a, b) => a.offset - b.offset);
}
