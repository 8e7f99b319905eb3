import { type OffsetCall } from '../history/events.js';
import { type Evidence } from './evidence.js';

/**
 * The offset of a consumer group is a register that keeps the highest value: a read gives what somebody has begun to commit,
 * and no less than any call that was over before it began.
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
      evidence.find('rewound', toMs, `the offset was ${floor}, and then ${offset}`);
    else if ((committedFromMs.get(offset) ?? Infinity) > toMs)
      evidence.find('rewound', toMs, `nobody had committed offset ${offset}`);
  }
}
