/*
 * The state machine that decides whether a broker may leave the cluster: an old broker in
 * `migrate finish`, or RaftMQ in `migrate rollback --leave`.
 *
 * Unknown is not safe. A broker is drained only if it was found empty between two readings of its log's
 * end that are equal, and at least the quiet time apart. What it was found to hold is then a snapshot,
 * however long the search took.
 */

/** What a command has seen of one broker's writes. Times are on its monotonic clock. */
export interface Quiet {
  /** Changes with every stored message. null if the broker does not report it. */
  readonly logEnd: number | null;
  readonly sinceMs: number;
}

/** The messages that a broker has yet to deliver. */
export interface Holdings {
  /** Why it must keep running, one sentence each. This includes whatever could not be read. */
  readonly obstacles: readonly string[];
  /** The unconsumed messages that nobody waits for, and that go away with the broker. */
  readonly leftovers: readonly string[];
}

/** @param atMs a time after `logEnd` was read */
export function quietAfter(before: Quiet | undefined, logEnd: number | null, atMs: number): Quiet {
  return logEnd !== null && before?.logEnd === logEnd ? before : { logEnd, sinceMs: atMs };
}

/**
 * @param startMs when the watch began
 * @param staleMs for how long after that a write is expected, because clients have an earlier route
 * @returns how much longer to watch the broker; 0 if there is a result
 */
export function watchMsLeft(
  { logEnd, sinceMs }: Quiet,
  times: { startMs: number; nowMs: number; staleMs: number; quietMs: number },
): number {
  const { startMs, nowMs, staleMs, quietMs } = times;
  if (logEnd === null || sinceMs > startMs + staleMs) return 0;
  return Math.max(0, sinceMs + quietMs - nowMs);
}

/**
 * @param before as of `searchedAtMs`, when the search for `holdings` began
 * @param logEnd read after that search
 */
export function verdictOf(
  before: Quiet,
  holdings: Holdings,
  logEnd: number | null,
  { searchedAtMs, quietMs }: { searchedAtMs: number; quietMs: number },
): 'drained' | 'holding' | 'written' | 'unknown' {
  if (before.logEnd === null || logEnd === null) return 'unknown';
  if (logEnd !== before.logEnd || searchedAtMs - before.sinceMs < quietMs) return 'written';
  return holdings.obstacles.length === 0 ? 'drained' : 'holding';
}
