/*
 * The retry limit of a Java or Rust push consumer in POP mode (ADR 0099). The client does not send its
 * `maxReconsumeTimes`, and enforces it by acknowledging messages that it has not consumed. Other
 * clients count as having no limit, so none of this applies to them.
 *
 * Invariants:
 * - No delivery shows a reconsume count at which its client would do that, by the limit that it last
 *   reported. The client therefore reports each failure, and the broker writes the dead letter.
 * - The application can lower the limit at any time. An acknowledgment that a lower limit could have
 *   caused counts only if the client reports a sufficient limit after it has sent it.
 *
 * Both depend on what the client does. test/integration/remoting/pop.test.ts checks them.
 */

import { MqError } from '@raftmq/base';
import { parsePopReceipt, remotingSdk } from '@raftmq/protocol';
import { type RemotingConnection } from '@raftmq/rpc';
import { type Membership } from '../../cluster/clients/remoting-clients.js';
import { type Call, type RemotingServices } from './call.js';
import { askRunningInfo } from './running-info.js';
import { sessionOf, type Confirmation, type LimitFields, type Session } from './session.js';

/**
 * A client's `maxReconsumeTimes`: Infinity if the client enforces none, and null if it may have one
 * that it has not reported.
 */
export type RetryLimit = number | null;

/** At this number of groups, a connection's limits are forgotten, and asked for again. */
const GROUPS_MAX = 1_024;
/** The client reads its clock once to accept a listener's result, and again to judge the age. */
const AGE_MARGIN_MS = 60_000;

/** A `before` step: what the envelope of a POP says about the limit. */
export function retryLimitFields(
  { registry }: RemotingServices,
  { fields, connectionId, request }: Call,
  connection: RemotingConnection,
): LimitFields | Promise<LimitFields> {
  if (!remotingSdk.discardsAboveRetryLimit(request)) return { retryLimit: Infinity };
  const group = fields.group();
  const membership = registry.remoting.membership(connectionId, group);
  // A push consumer that has reconnected, or is behind Apache's proxy, has no membership.
  if (membership === undefined && fields.integer('pollTime', 0) !== remotingSdk.pop.pollingMs)
    return { retryLimit: Infinity };
  return reportedFields(sessionOf(connection), group, membership, request);
}

/** @param mayStall see `remotingSdk.stallsAfterFailedBatch`. A batch of one has no rest. */
function fieldsOf(limit: RetryLimit, mayStall: boolean): LimitFields {
  const popsSingly = (limit ?? 0) <= 0 && mayStall;
  return limit === null ? { popsSingly } : { retryLimit: limit, popsSingly };
}

function reportedFields(
  { connection, memberLimits, otherLimits }: Session,
  group: string,
  membership: Membership | undefined,
  request: Call['request'],
): Promise<LimitFields> {
  const mayStall = remotingSdk.stallsAfterFailedBatch(request);
  const ask = (): Promise<LimitFields> =>
    askRunningInfo(connection, group).then(
      ({ retriesMax, consumesSingly }) => fieldsOf(retriesMax, mayStall && !consumesSingly),
      () => fieldsOf(null, mayStall),
    );
  if (membership !== undefined) {
    otherLimits.delete(group);
    if (!memberLimits.has(membership)) memberLimits.set(membership, ask());
    return memberLimits.get(membership)!;
  }
  if (otherLimits.size >= GROUPS_MAX) otherLimits.clear();
  if (!otherLimits.has(group)) otherLimits.set(group, ask());
  return otherLimits.get(group)!;
}

/**
 * A `before` step of an acknowledgment. Without it, the message returns after its invisible duration.
 * @throws MqError PRECONDITION_FAILED if the client may have discarded the message
 */
export function confirmRetryLimit(
  { registry, probe }: RemotingServices,
  { fields, connectionId }: Call,
  connection: RemotingConnection,
): Promise<LimitFields> | void {
  const { minRetryLimit } = parsePopReceipt(fields.text('extraInfo'));
  if (minRetryLimit === 0) return;
  const group = fields.group();
  const session = sessionOf(connection);
  return limitFromNow(session, group).then((limit) => {
    if ((limit ?? 0) >= minRetryLimit) return {};
    // The next poll must ask again.
    const membership = registry.remoting.membership(connectionId, group);
    if (membership !== undefined) session.memberLimits.delete(membership);
    session.otherLimits.delete(group);
    probe.counts.popAcksRefused++;
    throw new MqError(
      'PRECONDITION_FAILED',
      `the message will be delivered again: a client discards it if its maxReconsumeTimes is below ${minRetryLimit}, and this client now reports ${limit ?? 'none'}`,
    );
  });
}

/** The limit according to a question that has not been sent yet. One is in flight at a time. */
function limitFromNow({ connection, confirmations }: Session, group: string): Promise<RetryLimit> {
  const previous = confirmations.get(group);
  if (previous?.isSent === false) return previous.limit;
  const ask = async (): Promise<RetryLimit> => {
    next.isSent = true;
    const info = await askRunningInfo(connection, group).catch(() => null);
    if (confirmations.get(group) === next) confirmations.delete(group);
    return info?.retriesMax ?? null;
  };
  const next: Confirmation = { limit: Promise.resolve(previous?.limit).then(ask), isSent: false };
  confirmations.set(group, next);
  return next.limit;
}

/**
 * The reconsume count to show, and the lowest limit at which the client keeps the delivery; 0 if it
 * needs no confirmation. Above its limit, the client acknowledges a delivery without calling the
 * listener. At its limit, it acknowledges an old message for which the listener has failed.
 * @param retries the number of earlier deliveries
 * @param ageMs the time from the message's born time to the end of its invisible duration. The client
 *   ignores a result that comes later by its own clock, so that clock may be wrong.
 */
export function shownRetries(
  retries: number,
  limit: RetryLimit,
  ageMs: number,
): { count: number; minRetryLimit: number } {
  const isOld = ageMs + AGE_MARGIN_MS > remotingSdk.pop.givesUpAtAgeMs;
  const margin = isOld ? 1 : 0;
  const count = Math.min(retries, (limit ?? 0) - margin);
  return { count, minRetryLimit: limit === Infinity ? 0 : count + margin };
}
