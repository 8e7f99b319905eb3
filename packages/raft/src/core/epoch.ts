/*
 * A promotion (R35) and a recovery (R42) choose a leader without an election, and can lose committed
 * entries. Each starts an *epoch*: it skips to the next multiple of a million terms, which no replica
 * outside it can have used. Any term thus shows whether its replica is from before such a step.
 */

const EPOCH_TERMS = 1_000_000;

/** The first term of the epoch after that of `term`. */
export function nextEpochTerm(term: number): number {
  return (Math.floor(term / EPOCH_TERMS) + 1) * EPOCH_TERMS;
}

/** Whether a promotion or a recovery happened between these two terms of one broker group. */
export function isPromotedSince(ownTerm: number, otherTerm: number): boolean {
  return otherTerm - ownTerm >= EPOCH_TERMS / 2;
}
