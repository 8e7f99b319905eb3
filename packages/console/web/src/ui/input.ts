/* Form values in the notation of the `raftmq` command, so that the form and the command agree. */

const DURATION_UNITS = { d: 86_400_000, h: 3_600_000, m: 60_000, s: 1_000, ms: 1 };
const SIZE_UNITS = { TiB: 2 ** 40, GiB: 2 ** 30, MiB: 2 ** 20, KiB: 2 ** 10, B: 1 };

type Units = Readonly<Record<string, number>>;

function parse(units: Units, text: string): number | null {
  const [, number, unit = ''] = /^(\d+(?:\.\d+)?)([a-zA-Z]+)$/.exec(text) ?? [];
  const value = Math.round(Number(number) * (Object.hasOwn(units, unit) ? units[unit]! : NaN));
  return Number.isSafeInteger(value) ? value : null;
}

/** Uses the largest unit that is exact. */
function print(units: Units, value: number): string {
  const [unit, size] = Object.entries(units).find(([, one]) => value % one === 0)!;
  return `${value / size}${unit}`;
}

/** `30m` in milliseconds; null if the text is invalid. */
export const parseDuration = (text: string): number | null => parse(DURATION_UNITS, text);
export const printDuration = (ms: number): string => print(DURATION_UNITS, ms);
/** `2GiB` in bytes; null if the text is invalid. */
export const parseSize = (text: string): number | null => parse(SIZE_UNITS, text);
export const printSize = (bytes: number): string => print(SIZE_UNITS, bytes);

/** Whether the text is a valid name of a topic or a consumer group. */
export const isName = (text: string): boolean => /^[\w%|-]+$/.test(text);

/** Whether the value of a number field is a whole number from 1 to `max`. */
export const isCount = (value: string | number, max: number): boolean =>
  Number.isInteger(value) && Number(value) >= 1 && Number(value) <= max;
