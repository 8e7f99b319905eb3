import { type Evidence, type MessageHistory } from './evidence.js';

/** Brokers go by a clock of their own, which a new leader takes over by way of the network. */
const CLOCK_TOLERANCE_MS = 100;

/** What can be said of one message by itself. */
export function checkMessage(evidence: Evidence, messageHistory: MessageHistory): void {
  const { id, send, deliveries, places } = messageHistory;
  const seen = [...deliveries, ...places];
  const first = deliveries[0];
  if (send === null) return evidence.find('invented', first?.toMs ?? null, `${id} was never sent`);
  if (send.outcome === 'refused' || send.decision === 'rollback') {
    const why = send.outcome === 'refused' ? `refused (${send.error})` : 'rolled back';
    if (seen.length > 0) evidence.find('invented', send.toMs, `${id} was ${why}`);
    return;
  }
  if (seen.some(({ workload }) => workload !== send.workload))
    evidence.find('invented', send.toMs, `${id} was sent to another topic`);

  const observed = send.outcome === 'ok' ? [send, ...deliveries] : deliveries;
  const guaranteed = observed.filter((call) => evidence.isGuaranteed(call));
  if (places.length === 0 && observed.length > 0) {
    const how = send.outcome === 'ok' ? 'acknowledged' : 'delivered';
    evidence.find('lost', observed[0]!.toMs, `${id} was ${how}`, guaranteed.length === 0);
  }
  if (places.length > 0 && first === undefined)
    evidence.find('undelivered', send.toMs, `${id} is at ${placesOf(messageHistory)}`);
  if (places.length > 1)
    evidence.find('duplicated', send.toMs, `${id} is at ${placesOf(messageHistory)}`);
  else checkRepeats(evidence, messageHistory);

  // Further attempts may come out of a queue for retries.
  const mismatch = guaranteed
    .filter((call) => (call.op === 'send' ? call.offset !== undefined : call.attempt === 1))
    .find((call) => places.length > 0 && !places.some(({ offset }) => offset === call.offset));
  if (mismatch !== undefined)
    evidence.find(
      'moved',
      mismatch.toMs,
      `${id} had offset ${mismatch.offset} at its ${mismatch.op}, and is at ${placesOf(messageHistory)}`,
    );

  const earlyMs = (send.dueMs ?? -Infinity) - (first?.toMs ?? Infinity);
  if (earlyMs > (send.decision === undefined ? CLOCK_TOLERANCE_MS : 0))
    evidence.find('early', first!.toMs, `${id} came ${Math.round(earlyMs)} ms early`);
}

function checkRepeats(evidence: Evidence, { id, deliveries, ack }: MessageHistory): void {
  for (const [i, delivery] of deliveries.entries()) {
    if (ack !== null && delivery.fromMs > ack.toMs)
      return evidence.find(
        'repeated',
        delivery.toMs,
        `${id} came ${Math.round(delivery.toMs - ack.toMs)} ms after its acknowledgement`,
      );
    const before = deliveries[i - 1];
    if (before === undefined || !evidence.isGuaranteed(before) || !evidence.isGuaranteed(delivery))
      continue;
    // Both were handed out within this time, whichever was first.
    const apartMs = delivery.toMs - Math.min(before.fromMs, delivery.fromMs);
    if (apartMs < before.invisibleMs - CLOCK_TOLERANCE_MS)
      return evidence.find(
        'repeated',
        delivery.toMs,
        `${id} came twice in ${Math.round(apartMs)} ms, though invisible for ${before.invisibleMs}`,
      );
  }
}

function placesOf({ places }: MessageHistory): string {
  return places.map(({ queue, offset }) => `${offset} of ${queue}`).join(' and ');
}
