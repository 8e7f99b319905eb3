import { only, type Event } from '../history/events.js';
import { Evidence } from './evidence.js';
import { checkMessage } from './messages.js';
import { checkOffsets } from './offsets.js';
import { checkMessageGroups, checkQueues } from './order.js';
import { type Finding, type Guarantees } from './rules.js';

export interface Verdict {
  readonly findings: readonly Finding[];
  /** Sends by their outcome, and those of the unknown ones that were stored. */
  readonly sends: { ok: number; refused: number; unknown: number; unknownStored: number };
  /** How long before its power cut the oldest lost message was acknowledged, of those that may be lost. */
  readonly oldestLossMs: number;
  /** Messages that were lost with a leader as the promise allows, and the longest stretch of them. */
  readonly failoverLoss: { count: number; longestMs: number };
}

/** Judges a history. Knows nothing but the events: no code of a broker or a client is behind it. */
export function check(events: readonly Event[], guarantees: Guarantees): Verdict {
  const evidence = new Evidence(events, guarantees);
  const sends = { ok: 0, refused: 0, unknown: 0, unknownStored: 0 };
  let oldestLossMs = 0;
  const failoverLoss = { count: 0, longestMs: 0 };
  for (const messageHistory of evidence.messageHistories.values()) {
    checkMessage(evidence, messageHistory);
    const { send, places } = messageHistory;
    if (send === null) continue;
    sends[send.outcome]++;
    if (send.outcome === 'unknown' && places.length > 0) sends.unknownStored++;
    const afterMs = evidence.failoverLosses.get(send);
    if (afterMs !== undefined && places.length + messageHistory.deliveries.length === 0) {
      failoverLoss.count++;
      failoverLoss.longestMs = Math.max(failoverLoss.longestMs, Math.round(afterMs));
    }
    if (send.outcome === 'ok' && send.decision !== 'rollback' && places.length === 0)
      oldestLossMs = Math.max(
        oldestLossMs,
        (evidence.blackoutAfter(send)?.fromMs ?? 0) - send.toMs,
      );
  }
  checkQueues(evidence);
  checkMessageGroups(evidence);
  checkOffsets(evidence, only(events, 'commit-offset', 'read-offset'));
  checkProgress(evidence, events);
  for (const { rule, atMs, text } of only(events, 'trouble')) evidence.find(rule, atMs, text);
  return {
    findings: evidence.findings,
    sends,
    oldestLossMs: Math.round(oldestLossMs),
    failoverLoss,
  };
}

/** Who refuses everything breaks no other rule. */
function checkProgress(evidence: Evidence, events: readonly Event[]): void {
  const succeeded = new Map<string, boolean>();
  for (const call of only(events, 'send', 'ack', 'commit-offset', 'read-offset')) {
    const what = `${call.op} of ${call.client}${call.op === 'send' ? ` in ${call.workload}` : ''}`;
    if (succeeded.get(what) !== true) succeeded.set(what, call.outcome === 'ok');
  }
  if (succeeded.size === 0) evidence.find('stuck', null, 'no client made a call');
  for (const [what, did] of succeeded)
    if (!did) evidence.find('stuck', null, `no ${what} succeeded`);
}
