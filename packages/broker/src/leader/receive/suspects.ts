/*
 * Decides which redeliveries may share a response. An SDK that cannot decode one message (a poison
 * message) discards the whole response, so the other messages in it can lose an attempt too. A
 * *suspect* is a message that may be such a one. It is never delivered with new messages.
 *
 * Invariant: a redelivery that is the last attempt of its message is alone in its response. All
 * other rules are estimates, which decide only how fast a backlog drains. See ADR 0105.
 */

import { type DeliveryHistory } from '../../state/deliveries/delivery.js';
import { type Delivery } from '../../state/deliveries/rows.js';

/** Each acknowledged redelivery earns this much credit, so batches of suspects double in size. */
const CREDIT_PER_ACK = 2;
/** Bounds the suspects of a queue that share batches when no more acknowledgments arrive. */
const CREDIT_MAX = 256;

/** Whether the message was delivered more than once, even if only one delivery counts as an attempt. */
export function isRedelivered({ attempts, firstAtMs, lastAtMs }: DeliveryHistory): boolean {
  return attempts > 1 || lastAtMs > firstAtMs;
}

/** Whether the message at `offset` must not be delivered with messages that are not suspects. */
export function isSuspect(state: Delivery, offset: number, maxAttempts: number): boolean {
  const history = state.history(offset);
  if (history === null || history.attempts === 0) return false;
  if (hasOneAttemptLeft(history, maxAttempts)) return true;
  if (state.kind === 'ordered') return history.attempts > 1;
  // A consumer that has reported a failure has decoded the response.
  return isRedelivered(history) && state.lastOutcome(offset) !== 'reported';
}

/**
 * Whether a suspect may be delivered with other suspects. After such a batch has failed, each of its
 * messages is delivered alone, so a poison message takes at most every second attempt of another.
 */
export function mayJoinSuspects(state: Delivery, offset: number, maxAttempts: number): boolean {
  const history = state.history(offset)!;
  if (state.kind === 'ordered' || hasOneAttemptLeft(history, maxAttempts)) return false;
  const outcome = state.lastOutcome(offset);
  // The second attempt was in an ordinary batch.
  return outcome === 'alone' || (outcome === 'batch expired' && history.attempts === 2);
}

/**
 * The credit of a queue after a redelivery was acknowledged. A batch of suspects costs one credit
 * for each message but the first.
 */
export function creditAfterAck(credit: number): number {
  return Math.min(credit + CREDIT_PER_ACK, CREDIT_MAX);
}

function hasOneAttemptLeft({ attempts }: DeliveryHistory, maxAttempts: number): boolean {
  return attempts >= maxAttempts - 1;
}
