/*
 * The history checkers of `raftmq chaos`, in the style of Jepsen: they detect lost, duplicated,
 * reordered and early messages, and consumer offsets that go back.
 *
 * The checkers read only the recorded events and import no broker or client code, so that a bug in
 * RaftMQ cannot hide itself. Called by the test runner and by main.ts.
 */
import { only, type Event } from '../history/events.js';
import { checkArchive, type ArchiveFigures } from './archive.js';
import { checkDecisions } from './decisions.js';
import { checkDoctor } from './doctor.js';
import { Evidence } from './evidence.js';
import { checkMessage } from './messages.js';
import { checkOffsets } from './offsets.js';
import { checkMessageGroups, checkQueues } from './order.js';
import { type Finding, type Guarantees } from './rules.js';
import { checkSmallDisks, checkStorage, type StorageFigures } from './storage.js';
import { activeView, standbyView } from './switchover.js';

export interface Verdict {
  readonly findings: readonly Finding[];
  /** Send counts by outcome. `unknownStored` counts the unknown sends that were stored. */
  readonly sends: { ok: number; refused: number; unknown: number; unknownStored: number };
  /** Among the allowed losses, the longest time from acknowledgment to power loss. */
  readonly oldestLossMs: number;
  /** Allowed losses at leader failures: the message count and the longest loss window. */
  readonly failoverLoss: { count: number; longestMs: number };
  /** null unless the run used small disks. */
  readonly storage: StorageFigures | null;
  /** null unless the run used MinIO. */
  readonly archive: ArchiveFigures | null;
}

/** Checks a history against every rule. After a switchover, the rules apply to both clusters. */
export function check(events: readonly Event[], guarantees: Guarantees): Verdict {
  if (!events.some(({ op }) => op === 'switchover')) return checkCluster(events, guarantees);
  // The consumers finish at the standby, so only its history shows what was never consumed.
  const active = checkCluster(activeView(events), guarantees).findings.filter(
    ({ rule }) => rule !== 'undelivered',
  );
  // The text of a finding starts with its message id or its queue.
  const keyOf = ({ rule, text, allowed }: Finding): string =>
    `${rule} ${allowed} ${text.split(' ', 1)[0]}`;
  const known = new Set(active.map(keyOf));
  const standby = checkCluster(standbyView(events), guarantees);
  const added = standby.findings
    .filter((finding) => !known.has(keyOf(finding)))
    .map((finding) => ({ ...finding, text: `${finding.text} (standby)` }));
  return { ...standby, findings: [...active, ...added] };
}

function checkCluster(events: readonly Event[], guarantees: Guarantees): Verdict {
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
  checkDecisions(evidence, events);
  checkProgress(evidence, events);
  checkDoctor(evidence, events);
  checkSmallDisks(evidence, events);
  const storage = checkStorage(evidence, events);
  const archive = checkArchive(evidence, events);
  for (const { rule, atMs, text } of only(events, 'trouble')) evidence.find(rule, atMs, text);
  return {
    findings: evidence.findings,
    sends,
    oldestLossMs: Math.round(oldestLossMs),
    failoverLoss,
    storage,
    archive,
  };
}

/** Liveness check: a cluster that rejects every call would violate no safety rule. */
function checkProgress(evidence: Evidence, events: readonly Event[]): void {
  const succeeded = new Map<string, boolean>();
  for (const call of only(events, 'send', 'ack', 'commit-offset', 'read-offset')) {
    const what = `${call.op} of client ${call.client}${call.op === 'send' ? ` in workload ${call.workload}` : ''}`;
    if (succeeded.get(what) !== true) succeeded.set(what, call.outcome === 'ok');
  }
  if (succeeded.size === 0) evidence.find('stuck', null, 'no client made a call');
  for (const [what, did] of succeeded)
    if (!did) evidence.find('stuck', null, `no ${what} succeeded`);
}
