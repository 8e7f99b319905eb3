import { only, type Event } from '../history/events.js';
import { type Evidence } from './evidence.js';

/** A transaction check that was sent before the decision may arrive this much later. */
const IN_FLIGHT_MS = 2_000;

/** Checks that a promoted slave does not ask for a decision that its master has confirmed. */
export function checkDecisions(evidence: Evidence, events: readonly Event[]): void {
  const promotions = only(events, 'fault').filter(({ kind }) => kind.startsWith('promote'));
  const decidedAtMs = new Map(only(events, 'decided').map(({ id, atMs }) => [id, atMs]));
  for (const { id, atMs } of only(events, 'checked')) {
    const decidedMs = decidedAtMs.get(id) ?? Infinity;
    if (atMs < decidedMs + IN_FLIGHT_MS) continue;
    const between = promotions.filter(({ fromMs, toMs }) => decidedMs < toMs && fromMs < atMs);
    // An old master that continues sends the checks of its own history.
    if (between.length > 0 && between.every(({ kind }) => kind !== 'promote-paused'))
      evidence.find('undone', atMs, `${id} was checked after its decision was confirmed`);
  }
}
