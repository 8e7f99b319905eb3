import { type OffsetCall } from '../history/events.js';
import { type Evidence } from './evidence.js';

/**
 * Checks that a consumer offset behaves as a linearizable register that keeps its highest value. A
 * read must return a value whose commit has started, and no less than the value of any call that
 * completed before the read started.
 */
export function checkOffsets(evidence: Evidence, calls: readonly OffsetCall[]): void {
  const begun = calls.toSorted((a, b) => a.fromMs - b.fromMs);
  const over = calls
    .filter((call) => call.outcome === 'ok' && evidence.isGuaranteed(call))
    .sort((a, b) => a.toMs - b.toMs);
  const committedFromMs = new Map([[0, -Infinity]]);
  for (const { op, offset, fromMs } of begun)
    if (op === 'commit-offset' && !committedFromMs.has(offset)) committedFromMs.set(offset, fromMs);

  let floor = 0;
  let next = 0;
  for (const { op, outcome, offset, fromMs, toMs } of begun) {
    if (op !== 'read-offset' || outcome !== 'ok') continue;
    while (next < over.length && over[next]!.toMs < fromMs)
      floor = Math.max(floor, over[next++]!.offset);
    if (offset < floor)
      evidence.find('rewound', toMs, `the offset went back from ${floor} to ${offset}`);
    else if ((committedFromMs.get(offset) ?? Infinity) > toMs)
      evidence.find('rewound', toMs, `offset ${offset} was read but never committed`);
  }
}
