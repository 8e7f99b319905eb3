import { type Fault, type Send } from '../history/events.js';

/**
 * Selects the lost sends that asynchronous replication is allowed to lose. Each leader failure
 * allows one window of `lossMs`, which starts at most `lossMs` before the fault.
 * @returns for each such send, a lower bound of its distance from the start of its window, in ms
 */
export function allowedFailoverLosses(
  undone: readonly Send[],
  faults: readonly Fault[],
  lossMs: number,
): Map<Send, number> {
  const exempt = new Map<Send, number>();
  if (lossMs === 0) return exempt;
  // Delayed messages and transactions wait for a majority in every mode.
  const sends = undone.filter(({ dueMs }) => dueMs === undefined).sort((a, b) => a.toMs - b.toMs);
  for (const fault of faults) {
    const near = sends.filter(
      ({ fromMs, toMs }) => toMs >= fault.fromMs - lossMs && fromMs <= fault.wholeMs,
    );
    for (let i = 0; i < fault.failovers; i++) {
      const left = near.filter((send) => !exempt.has(send));
      for (const send of left) {
        const afterMs = Math.max(0, send.fromMs - left[0]!.toMs);
        if (afterMs <= lossMs) exempt.set(send, afterMs);
      }
    }
  }
  return exempt;
}
