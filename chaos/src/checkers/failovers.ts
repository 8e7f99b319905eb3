import { only, type Event, type Fault, type Send, type Span } from '../history/events.js';

/** The causes that an old leader reports when it has failed by itself, whatever else was injected. */
const OWN_FAILURES = ['stalled', 'no-majority'];

/**
 * An election that the brokers recorded. All sends that were acknowledged before `fromMs` were
 * committed, and the term had begun by `toMs`.
 */
export interface LeaderChange extends Span {
  readonly term: number;
  readonly cause: string;
  /** The fault during which the change was first seen, if any. */
  readonly fault: Fault | undefined;
  /** False if the leadership was transferred, or should have been. */
  readonly isFailure: boolean;
}

/** The leader changes after the first leader that the test runner saw, by term. */
export function leaderChanges(events: readonly Event[]): LeaderChange[] {
  const statuses = only(events, 'leader-status');
  const faults = only(events, 'fault');
  const firstTerm = statuses.reduce((first, { term }) => Math.min(first, term), Infinity);
  const committed = new Map<number, number>();
  for (const { term, commitIndex } of statuses)
    committed.set(term, Math.max(commitIndex, committed.get(term) ?? 0));
  // A later report of an election has a more specific cause.
  const elections = new Map(only(events, 'election').map((one) => [one.term, one]));
  return [...elections.values()]
    .filter(({ term }) => term > firstTerm)
    .sort((a, b) => a.term - b.term)
    .map(({ term, cause, atMs }) => {
      let fromMs = 0;
      let toMs = atMs;
      for (const status of statuses) {
        if (status.term >= term) toMs = Math.min(toMs, status.toMs);
        else if (status.lastIndex <= committed.get(status.term)!)
          fromMs = Math.max(fromMs, status.fromMs);
      }
      const fault = faults.find((one) => one.fromMs < toMs && toMs <= one.wholeMs);
      const isFailure =
        fault?.isOrderly === true ? OWN_FAILURES.includes(cause) : cause !== 'handed-over';
      return { term, cause, fromMs, toMs, fault, isFailure };
    });
}

/**
 * Selects the lost sends that asynchronous replication is allowed to lose. Each leader failure
 * allows one window of `lossMs` within its span.
 * @returns for each such send, a lower bound of its distance from the start of its window, in ms
 */
export function allowedFailoverLosses(
  undone: readonly Send[],
  events: readonly Event[],
  lossMs: number,
): Map<Send, number> {
  const exempt = new Map<Send, number>();
  if (lossMs === 0) return exempt;
  // Delayed messages and transactions wait for a majority in every mode.
  const sends = undone.filter(({ dueMs }) => dueMs === undefined).sort((a, b) => a.toMs - b.toMs);
  for (const { fromMs, toMs } of leaderChanges(events).filter(({ isFailure }) => isFailure)) {
    const near = sends.filter(
      (one) => one.toMs >= fromMs && one.fromMs <= toMs && !exempt.has(one),
    );
    for (const send of near) {
      const afterMs = Math.max(0, send.fromMs - near[0]!.toMs);
      if (afterMs <= lossMs) exempt.set(send, afterMs);
    }
  }
  return exempt;
}
