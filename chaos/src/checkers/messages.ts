import { type Evidence, type MessageHistory } from './evidence.js';

/** Brokers use a group clock, which a new leader inherits with a network delay. */
const CLOCK_TOLERANCE_MS = 100;

/** Checks the rules that concern a single message: loss, duplicates, offsets and timing. */
export function checkMessage(evidence: Evidence, messageHistory: MessageHistory): void {
  const { id, send, deliveries, places } = messageHistory;
  const seen = [...deliveries, ...places];
  const first = deliveries[0];
  if (send === null) return evidence.find('invented', first?.toMs ?? null, `${id} was never sent`);
  if (send.outcome === 'refused' || send.decision === 'rollback') {
    const reason = send.outcome === 'refused' ? `rejected (${send.error})` : 'rolled back';
    if (seen.length > 0) evidence.find('invented', send.toMs, `${id} was ${reason}`);
    return;
  }
  if (seen.some(({ workload }) => workload !== send.workload))
    evidence.find('invented', send.toMs, `${id} was sent to another topic`);

  const observed = send.outcome === 'ok' ? [send, ...deliveries] : deliveries;
  const guaranteed = observed.filter((call) => evidence.isGuaranteed(call));
  // Retention deletes these once they are consumed, so the final read skips them.
  const isConsumed = send.workload === 'bulk' && first !== undefined;
  if (places.length === 0 && observed.length > 0 && !isConsumed) {
    const outcome = send.outcome === 'ok' ? 'acknowledged' : 'delivered';
    // A consumer may return a message to another master than it came from. The deliveries of that
    // retry copy say nothing about the original.
    const isCopied = first?.failed === true && !evidence.isGuaranteed(first);
    const isAllowed = guaranteed.every(
      (call) => isCopied && call.op === 'delivery' && call.attempt !== 1,
    );
    evidence.find('lost', observed[0]!.toMs, `${id} was ${outcome}`, isAllowed);
  }
  // In the `dead` workload, a lost response uses up the only attempt.
  if (
    places.length > 0 &&
    send.workload !== 'dead' &&
    deliveries.every(({ failed }) => failed === true)
  )
    evidence.find('undelivered', send.toMs, `${id} is stored at ${placesOf(messageHistory)}`);
  if (places.length > 1)
    evidence.find(
      'duplicated',
      send.toMs,
      `${id} is stored at ${placesOf(messageHistory)}`,
      evidence.allowsDuplicate(send, 'duplicated'),
    );
  else checkRepeats(evidence, messageHistory, evidence.allowsDuplicate(send, 'repeated'));

  // A redelivery may come from a retry queue, with another offset.
  const mismatch = guaranteed
    .filter((call) => call.offset !== undefined && (call.op === 'send' || call.attempt === 1))
    .find((call) => places.length > 0 && !places.some(({ offset }) => offset === call.offset));
  if (mismatch !== undefined)
    evidence.find(
      'moved',
      mismatch.toMs,
      `${id} had offset ${mismatch.offset} at its ${mismatch.op}, but is stored at ${placesOf(messageHistory)}`,
    );

  const earlyMs = (send.dueMs ?? -Infinity) - (first?.toMs ?? Infinity);
  if (earlyMs > (send.decision === undefined ? CLOCK_TOLERANCE_MS : 0))
    evidence.find('early', first!.toMs, `${id} was delivered ${Math.round(earlyMs)} ms early`);
}

function checkRepeats(
  evidence: Evidence,
  { id, deliveries, ack }: MessageHistory,
  isAllowed: boolean,
): void {
  for (const [i, delivery] of deliveries.entries()) {
    if (ack !== null && delivery.fromMs > ack.toMs)
      return evidence.find(
        'repeated',
        delivery.toMs,
        `${id} was delivered ${Math.round(delivery.toMs - ack.toMs)} ms after its acknowledgment`,
        isAllowed,
      );
    const before = deliveries[i - 1];
    if (before === undefined || !evidence.isGuaranteed(before) || !evidence.isGuaranteed(delivery))
      continue;
    // Both deliveries happened within this time, in either order.
    const apartMs = delivery.toMs - Math.min(before.fromMs, delivery.fromMs);
    if (apartMs < before.invisibleMs - CLOCK_TOLERANCE_MS)
      return evidence.find(
        'repeated',
        delivery.toMs,
        `${id} was delivered twice in ${Math.round(apartMs)} ms, with an invisible time of ${before.invisibleMs} ms`,
        isAllowed,
      );
  }
}

function placesOf({ places }: MessageHistory): string {
  return places.map(({ queue, offset }) => `offset ${offset} of ${queue}`).join(' and ');
}
