/** A list costs the leader time for each of its rows, so a long list is refreshed less often. */
const MS_PER_ROW = 6;
const INTERVAL_MIN_MS = 1_000;
const INTERVAL_MAX_MS = 30_000;

/** The size of a list of topics or consumer groups. */
interface ListSize {
  readonly total: number;
  /** The broker groups that did not respond. */
  readonly missing: readonly unknown[];
}

/** How long a list is reused: 1 s for a small or incomplete one, and 12 s for 2,000 rows. */
export function listIntervalMs(list: ListSize | null): number {
  const rows = list === null || list.missing.length > 0 ? 0 : list.total;
  return Math.min(INTERVAL_MAX_MS, Math.max(INTERVAL_MIN_MS, rows * MS_PER_ROW));
}
