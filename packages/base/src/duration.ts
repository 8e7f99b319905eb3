/** Milliseconds per duration unit, smallest unit first. */
const UNITS_MS = { ms: 1, s: 1000, m: 60_000, h: 3_600_000, d: 86_400_000 } as const;
const DURATION = /^(\d+(?:\.\d+)?) *(ms|s|m|h|d)?$/;

type Unit = keyof typeof UNITS_MS;

/**
 * Parses a duration such as `500ms`, `30s`, `1.5m`, `2h` or `7d`.
 *
 * @param defaultUnit the unit of a number that has none; if omitted, the unit is required
 * @returns milliseconds, or null if `text` is not a duration
 */
export function parseDurationMs(text: string, defaultUnit?: Unit): number | null {
  const match = DURATION.exec(text);
  const unit = (match?.[2] as Unit | undefined) ?? defaultUnit;
  if (match === null || unit === undefined) return null;
  const ms = Number(match[1]) * UNITS_MS[unit];
  // In floating point, 1.1 * 3,600,000 is 3960000.0000000005.
  return Number.isInteger(ms) ? ms : Number(ms.toFixed(3));
}

/** Formats a duration in the largest unit that fits, with at most one decimal: `450ms`, `1.5s`. */
export function formatDuration(ms: number): string {
  const [unit, unitMs] = Object.entries(UNITS_MS).findLast(([, size]) => ms >= size) ?? ['ms', 1];
  return `${Number((ms / unitMs).toFixed(1))}${unit}`;
}
