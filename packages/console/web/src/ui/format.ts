/* Numbers and times as text in the current language. A missing value is "unknown", never 0. */
import { locale } from './i18n.js';
import { common } from './texts.js';

export type Measure = number | null | undefined;

const formatters = new Map<string, Intl.NumberFormat>();

function number(value: number, maximumFractionDigits = 0, isCompact = false): string {
  const key = `${locale()} ${maximumFractionDigits} ${isCompact}`;
  const notation = isCompact ? 'compact' : 'standard';
  if (!formatters.has(key))
    formatters.set(key, new Intl.NumberFormat(locale(), { maximumFractionDigits, notation }));
  return formatters.get(key)!.format(value);
}

/** One decimal for small values, and two for those that would otherwise look like 0. */
const rounded = (value: number): string => number(value, value < 0.1 ? 2 : value < 10 ? 1 : 0);

const known =
  (text: (value: number) => string) =>
  (value: Measure): string =>
    value === null || value === undefined || Number.isNaN(value) ? common('unknown') : text(value);

function bytes(value: number): string {
  const power = Math.min(4, Math.floor(Math.log2(Math.max(1, value)) / 10));
  return `${rounded(value / 1024 ** power)} ${['B', 'KiB', 'MiB', 'GiB', 'TiB'][power]!}`;
}

const TIME_UNITS = [
  ['days', 86_400_000],
  ['hours', 3_600_000],
  ['minutes', 60_000],
  ['seconds', 1_000],
] as const;

function duration(ms: number): string {
  const [unit, unitMs] = TIME_UNITS.find(([, size]) => ms >= size) ?? ['milliseconds', 1];
  return common(unit, { value: rounded(ms / unitMs) });
}

function relative(timeMs: number): string {
  const seconds = Math.trunc((timeMs - Date.now()) / 1_000);
  if (seconds === 0) return common('now');
  return common(seconds < 0 ? 'ago' : 'fromNow', { duration: duration(Math.abs(seconds) * 1_000) });
}

/** `2026-01-31 14:05:09.123` in the browser's time zone, which reads the same in both languages. */
const localTime = (ms: number): string =>
  new Date(ms - new Date(ms).getTimezoneOffset() * 60_000)
    .toISOString()
    .replace('T', ' ')
    .slice(0, -1);

export const format = {
  count: known((value) => number(value)),
  /** For chart axes: 12K. */
  compact: known((value) => number(value, value < 1 ? 2 : 1, true)),
  rate: known((value) => common('perSecond', { value: rounded(value) })),
  /** Of a ratio from 0 to 1. */
  percent: known((value) => `${number(value * 100)}%`),
  bytes: known(bytes),
  /** Of milliseconds. */
  duration: known(duration),
  /** This and the following take Unix milliseconds. */
  time: known((ms) => localTime(ms).slice(0, -4)),
  preciseTime: known(localTime),
  clock: known((ms) => localTime(ms).slice(11, -4)),
  relative: known(relative),
};
