import { parseDurationMs } from '@raftmq/base';

/** Parses a duration with its unit, rounded to whole milliseconds. Returns null if invalid. */
export function durationMsOf(text: string): number | null {
  const ms = parseDurationMs(text);
  return ms === null ? null : Math.round(ms);
}

/**
 * Parses a point in time: ISO 8601 (`2026-01-31T12:00:00Z`; local time if it has no zone), `@`
 * followed by Unix milliseconds, or a duration before `nowMs` (`30m` or `-30m`).
 *
 * @returns Unix milliseconds, or null for any other text, including a plain number
 */
export function timeOf(text: string, nowMs: number): number | null {
  const ago = durationMsOf(text.replace(/^-/, ''));
  if (ago !== null) return Math.max(0, nowMs - ago);
  const exact = /^@(\d{1,15})$/.exec(text);
  if (exact !== null) return Number(exact[1]);
  if (!/^\d{4}-\d{2}-\d{2}/.test(text)) return null;
  // Date.parse moves a day that does not exist, such as February 31, into the next month.
  if (new Date(text.slice(0, 10)).getUTCDate() !== Number(text.slice(8, 10))) return null;
  const timeMs = Date.parse(text);
  return Number.isNaN(timeMs) || timeMs < 0 ? null : timeMs;
}
