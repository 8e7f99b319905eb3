/*
 * Configuration: typed settings tables, and loading their values from flags, environment variables
 * and a configuration file, in that order of precedence.
 *
 * A table is the only definition of its settings: flags, help and the reference page are generated
 * from it. An unknown name or an invalid value is an error; neither is ignored. Callers are the
 * broker, the NameServer and the test kit. Applications load this file with `@raftmq/client`, so it
 * must not import `commander` or `yaml` (see `command-line.ts`).
 */
import { parseDurationMs } from '../duration.js';
import { errorText, MqError } from '../errors.js';

/** What every kind of setting declares. */
interface Common {
  /** The description in help and in the reference page. */
  readonly doc: string;
  /** `cluster`: must be equal on all nodes. Otherwise it may differ from node to node. */
  readonly scope?: 'cluster';
  /** An environment variable that sets it, in addition to `RAFTMQ_<NAME>`, unless it is empty. */
  readonly env?: string;
  /** Can change at run time. Code must read it on each use, and never in the state machine. */
  readonly live?: boolean;
  /** Tunes the implementation: hidden from help, and may change or be removed in any release. */
  readonly advanced?: boolean;
}

/** The definition of one setting. Create it with one of the functions below. */
export interface Setting<T> extends Common {
  readonly kind: string;
  readonly default: T;
  /** The heading in help and in the reference page; see {@link subject}. */
  readonly subject?: string;
  /** The allowed values, for help. */
  readonly range: string;
  /** @throws Error with the reason if `text` is not a valid value */
  readonly parse: (text: string) => T;
}

export type SettingsTable = Readonly<Record<string, Setting<unknown>>>;
export type SettingsOf<T extends SettingsTable> = {
  readonly [K in keyof T]: T[K] extends Setting<infer V> ? V : never;
};

/** Returns the default of every setting, for tests and for components that run standalone. */
export function defaultsOf<T extends SettingsTable>(table: T): SettingsOf<T> {
  const defaults: Record<string, unknown> = {};
  for (const [name, { default: value }] of Object.entries(table)) defaults[name] = value;
  return defaults as SettingsOf<T>;
}

/** Returns the settings with `title` as the subject of each. */
export function subject<T extends SettingsTable>(title: string, table: T): T {
  const entries = Object.entries(table).map(([name, one]) => [name, { ...one, subject: title }]);
  return Object.fromEntries(entries) as T;
}

function setting<T>(
  kind: string,
  range: string,
  options: Common & { readonly default: T },
  parse: (text: string) => T,
): Setting<T> {
  return { ...options, kind, range, parse };
}

/** Free text. */
export function text(
  options: Common & { readonly default: string; readonly pattern?: RegExp },
): Setting<string> {
  return setting(
    'text',
    options.pattern === undefined ? '' : String(options.pattern),
    options,
    (value) => {
      if (options.pattern !== undefined && !options.pattern.test(value))
        throw new Error(`must match ${options.pattern}`);
      return value;
    },
  );
}

/** A list written with `;` between its items. */
export function list(
  options: Common & {
    readonly default: readonly string[];
    /** @throws Error with the reason if an item is not valid */
    readonly check?: (items: readonly string[]) => void;
  },
): Setting<readonly string[]> {
  return setting('list', 'items separated by ;', options, (value) => {
    const items = value
      .split(';')
      .map((item) => item.trim())
      .filter((item) => item !== '');
    options.check?.(items);
    return items;
  });
}

/** true or false. */
export function flag(options: Common & { readonly default: boolean }): Setting<boolean> {
  return setting('flag', 'true | false', options, (value) => {
    if (value === 'true' || value === '') return true;
    if (value === 'false') return false;
    throw new Error('must be true or false');
  });
}

/** One of a fixed list of words. */
export function choice<const T extends string>(
  options: Common & { readonly default: T; readonly of: readonly T[] },
): Setting<T> {
  return setting<T>('choice', options.of.join(' | '), options, (value) => {
    const found = options.of.find((word) => word === value);
    if (found === undefined) throw new Error(`must be one of ${options.of.join(', ')}`);
    return found;
  });
}

interface Bounds extends Common {
  readonly default: number;
  readonly min: number;
  readonly max: number;
}

/** @param toNumber parses an unsigned value; returns null if the text is invalid */
function bounded(
  kind: string,
  units: string,
  options: Bounds,
  toNumber: (text: string) => number | null,
): Setting<number> {
  return setting(kind, `${options.min} .. ${options.max}`, options, (value) => {
    const trimmed = value.trim();
    const magnitude = toNumber(trimmed.replace(/^-/, ''));
    if (magnitude === null)
      throw new Error(`must be a number${units === '' ? '' : ` with one of the units ${units}`}`);
    const number = trimmed.startsWith('-') ? -magnitude : magnitude;
    if (!(number >= options.min && number <= options.max))
      throw new Error(`must be between ${options.min} and ${options.max}`);
    return number;
  });
}

const BYTE_UNITS = ['', 'KiB', 'MiB', 'GiB'];

/** A plain number. */
export const count = (options: Bounds): Setting<number> =>
  bounded('count', '', options, (value) => (/^\d+(\.\d+)?$/.test(value) ? Number(value) : null));
/** A duration in milliseconds; `ms`, `s`, `m`, `h` or `d` may follow the number. */
export const ms = (options: Bounds): Setting<number> =>
  bounded('ms', 'ms, s, m, h, d', options, (value) => parseDurationMs(value, 'ms'));
/** A size in bytes; `KiB`, `MiB` or `GiB` may follow the number. */
export const bytes = (options: Bounds): Setting<number> =>
  bounded('bytes', 'KiB, MiB, GiB', options, (value) => {
    const match = /^(\d+(?:\.\d+)?)\s*([KMG]iB|)$/.exec(value);
    return match === null ? null : Number(match[1]) * 1024 ** BYTE_UNITS.indexOf(match[2]!);
  });

/** A parsed configuration file; see `readConfigFile`. */
export interface ConfigFile {
  readonly path: string;
  readonly entries: readonly {
    readonly name: string;
    readonly line: number;
    /** The text as written in the file, or the items of a list. */
    readonly value: string | readonly string[];
    /** The value of a number written with an exponent. Only numeric settings use it. */
    readonly number?: number;
  }[];
}

/** Flags override the environment, which overrides the file, which overrides the defaults. */
export interface ConfigSources {
  /** Values by setting name. */
  readonly flags?: Readonly<Record<string, string>>;
  readonly environment?: Readonly<Record<string, string | undefined>>;
  readonly file?: ConfigFile;
}

/** `segmentSizeBytes` becomes `RAFTMQ_SEGMENT_SIZE_BYTES`. */
export function environmentName(name: string): string {
  return 'RAFTMQ_' + name.replace(/[A-Z]/g, (letter) => '_' + letter).toUpperCase();
}

/** `segmentSizeBytes` becomes `segment-size-bytes`. */
export function flagName(name: string): string {
  return name.replace(/[A-Z]/g, (letter) => `-${letter.toLowerCase()}`);
}

/** One value that a source gives for a setting. */
interface Assignment {
  /** The source, for error messages. */
  readonly from: string;
  readonly value: string | readonly string[];
  readonly number?: number;
}

/**
 * Loads all settings of `table`.
 *
 * Unknown names in flags and in the file are errors. Unknown environment variables are not,
 * because several programs share an environment; see `unknownVariables`.
 *
 * @param given receives the name of every setting that some source sets
 * @throws MqError CONFIG_INVALID with the name, the value, its source and the allowed values
 */
export function loadConfig<T extends SettingsTable>(
  table: T,
  sources: ConfigSources,
  given: Set<string> = new Set(),
): SettingsOf<T> {
  const { flags = {}, environment = {}, file } = sources;
  const inFlags = Object.entries(flags).map(([name, value]) => ({ name, value, from: 'flag' }));
  const inFile = (file?.entries ?? []).map((entry) => ({
    ...entry,
    from: `file ${file!.path}:${entry.line}`,
  }));
  const inEnvironment = (variable: string): Assignment | undefined => {
    const value = environment[variable];
    return value === undefined ? undefined : { value, from: variable };
  };
  for (const { name, from } of [...inFile, ...inFlags]) {
    if (Object.hasOwn(table, name)) continue;
    const where = from === 'flag' ? 'flags' : from;
    const near = nearest(name, Object.keys(table));
    throw invalid(
      `unknown setting "${name}" in ${where}; did you mean "${near}"? If only an earlier version had this setting, remove it`,
    );
  }
  const result: Record<string, unknown> = {};
  for (const [key, entry] of Object.entries(table)) {
    const found =
      inFlags.find(({ name }) => name === key) ??
      inEnvironment(environmentName(key)) ??
      (entry.env !== undefined && environment[entry.env] ? inEnvironment(entry.env) : undefined) ??
      inFile.find(({ name }) => name === key);
    if (found !== undefined) given.add(key);
    result[key] = found === undefined ? entry.default : parseAssignment(key, entry, found);
  }
  return result as SettingsOf<T>;
}

function parseAssignment(key: string, entry: Setting<unknown>, assignment: Assignment): unknown {
  const { value, number, from } = assignment;
  const written = typeof value === 'string' ? value : value.join(';');
  try {
    if (typeof value !== 'string' && entry.kind !== 'list')
      throw new Error('must be a single value, not a list');
    const isNumeric = number !== undefined && typeof entry.default === 'number';
    return entry.parse(isNumeric ? String(number) : written);
  } catch (error) {
    throw invalid(`setting "${key}" (from ${from}) is "${written}": ${errorText(error)}`);
  }
}

function invalid(message: string): MqError {
  return new MqError('CONFIG_INVALID', message);
}

/** The candidate with the smallest edit distance to `word`. */
export function nearest(word: string, candidates: readonly string[]): string {
  let best = candidates[0] ?? '';
  let bestDistance = Infinity;
  for (const candidate of candidates) {
    const distance = editDistance(word.toLowerCase(), candidate.toLowerCase());
    if (distance < bestDistance) [best, bestDistance] = [candidate, distance];
  }
  return best;
}

/** The number of characters to insert, delete or replace to turn `a` into `b`. */
export function editDistance(a: string, b: string): number {
  let row = Array.from({ length: b.length + 1 }, (_, i) => i);
  for (let i = 1; i <= a.length; i++) {
    const next = [i];
    for (let j = 1; j <= b.length; j++) {
      next.push(
        Math.min(row[j]! + 1, next[j - 1]! + 1, row[j - 1]! + (a[i - 1] === b[j - 1] ? 0 : 1)),
      );
    }
    row = next;
  }
  return row[b.length]!;
}
