import { isMqError, nearest, parseDurationMs } from '@raftmq/base';
import { type CommandSpec, type FlagSpec, parseArguments } from '@raftmq/base/arguments';
import { type Output } from './output.js';

/** An invalid command line. It is printed with a pointer to `--help`, and the exit code is 2. */
export class UsageError extends Error {
  override readonly name = 'UsageError';
}

/** The flags of a command by name: the only definition of their defaults, variables and help. */
export type OptionTable = Readonly<Record<string, FlagSpec>>;

/** Environment variables by name. */
export type Variables = Readonly<Record<string, string | undefined>>;

/** The inputs of a command handler. */
export interface CommandContext {
  readonly positionals: readonly string[];
  readonly options: ParsedOptions;
  readonly output: Output;
  /** Environment variables, for child processes. */
  readonly variables: Variables;
  /** Aborted on SIGINT and SIGTERM; the handler should then stop cleanly. */
  readonly signal: AbortSignal;
}

/** The arguments and handler of a command. Its name and summary are in `commands/catalog.ts`. */
export interface Command extends Pick<
  CommandSpec,
  'positionals' | 'choices' | 'options' | 'notes' | 'readsPassword'
> {
  /** The handler watches `signal` and returns by itself. Others are abandoned on a signal. */
  readonly endsBySignal?: true;
  /** The command runs unattended, so it drops lines instead of waiting for the reader of its output. */
  readonly isServer?: true;
  /** The command measures or examines the cluster, so no other diagnostic requests are sent while it runs. */
  readonly measures?: true;
  /** The command takes connection flags but does not connect, so no context applies. */
  readonly isOffline?: true;
  /** @returns the exit code */
  readonly run: (context: CommandContext) => Promise<number>;
}

/** The flag values of one invocation. Each getter validates the value that it reads. */
export class ParsedOptions {
  readonly #table: OptionTable;
  readonly #values: ReadonlyMap<string, readonly string[]>;
  readonly #flags: ReadonlySet<string>;

  /** @param flags the names that were given on the command line rather than by a variable */
  constructor(
    table: OptionTable,
    values: ReadonlyMap<string, readonly string[]>,
    flags: ReadonlySet<string> = new Set(values.keys()),
  ) {
    this.#table = table;
    this.#values = values;
    this.#flags = flags;
  }

  /** Returns a copy in which these values count as flags. Undefined removes a value. */
  with(changes: Readonly<Record<string, string | undefined>>): ParsedOptions {
    const values = new Map(this.#values);
    const flags = new Set(this.#flags);
    for (const [name, value] of Object.entries(changes)) {
      values.delete(name);
      flags.delete(name);
      if (value === undefined) continue;
      values.set(name, [value]);
      flags.add(name);
    }
    return new ParsedOptions(this.#table, values, flags);
  }

  /** Whether a flag or a variable gives a value. A default does not count. */
  isGiven(name: string): boolean {
    return this.#values.has(name);
  }

  /** Whether the flag was given on the command line rather than by a variable. */
  isFlag(name: string): boolean {
    return this.#flags.has(name);
  }

  /** Whether the flag, its environment variable or its default gives a value. */
  has(name: string): boolean {
    return this.text(name) !== '';
  }

  /** The last value given, or the default, or ''. */
  text(name: string): string {
    return this.#values.get(name)?.at(-1) ?? this.#table[name]?.default ?? '';
  }

  /**
   * Returns the value of a required flag.
   *
   * @throws UsageError if it is missing
   */
  required(name: string): string {
    const value = this.text(name);
    if (value === '') throw new UsageError(`--${name} is missing: ${this.#table[name]!.doc}`);
    return value;
  }

  /** All values of a flag that may be repeated. */
  list(name: string): readonly string[] {
    return this.#values.get(name) ?? [];
  }

  flag(name: string): boolean {
    const value = this.text(name);
    if (value === '' || value === 'false') return false;
    if (value === 'true') return true;
    throw new UsageError(`--${name} is "${value}"; it must be true or false`);
  }

  /** @throws UsageError if the value is not an integer within the bounds */
  integer(name: string, min: number, max: number): number {
    const value = this.text(name);
    const number = Number(value);
    if (!/^-?\d+$/.test(value) || number < min || number > max) {
      throw new UsageError(`--${name} is "${value}"; it must be an integer, ${min} .. ${max}`);
    }
    return number;
  }

  /** Parses a duration such as `500ms`, `30s` or `1d`. A plain number means seconds. */
  durationMs(name: string, minMs: number, maxMs: number): number {
    const value = this.text(name);
    const ms = parseDurationMs(value, 's') ?? NaN;
    if (!(ms >= minMs && ms <= maxMs)) {
      throw new UsageError(
        `--${name} is "${value}"; it must be a duration such as 30s, from ${minMs} ms to ${maxMs} ms`,
      );
    }
    return ms;
  }

  /** Returns one of a fixed list of words, ignoring case. */
  choice<const T extends string>(name: string, words: readonly T[]): T {
    const value = this.text(name);
    const found = words.find((word) => word.toLowerCase() === value.toLowerCase());
    if (found !== undefined) return found;
    const near = nearest(value, words);
    throw new UsageError(
      `--${name} is "${value}"; it must be one of ${words.join(', ')}; did you mean "${near}"?`,
    );
  }
}

/** Resolves when a command that runs until Ctrl-C should stop. */
export function aborted(signal: AbortSignal): Promise<void> {
  if (signal.aborted) return Promise.resolve();
  return new Promise((done) => signal.addEventListener('abort', () => done(), { once: true }));
}

/** For commands that print data. */
export const JSON_OPTION: OptionTable = { json: { doc: 'print JSON instead of text' } };

/** Prints `value` as one line of JSON and returns exit code 0. */
export function printJson(output: Output, value: object): number {
  output.data(JSON.stringify(value));
  return 0;
}

/** Reports a change: as `sentence`, or with `--json` as the object `change`. */
export function printChange(
  { options, output }: Pick<CommandContext, 'options' | 'output'>,
  sentence: string,
  change: object,
  warnings: readonly string[] = [],
): void {
  const fields = warnings.length === 0 ? change : { ...change, warnings };
  output.data(options.flag('json') ? JSON.stringify(fields) : sentence);
  for (const warning of warnings) output.note(`warning: ${warning}`);
}

/** Text to print (help or completions), or the arguments for the handler. */
type ParsedCommandLine =
  | { readonly kind: 'print'; readonly text: string }
  | {
      readonly kind: 'run';
      readonly positionals: readonly string[];
      readonly options: ParsedOptions;
    };

/**
 * Parses the words after the name of a command.
 *
 * @param environment variables that supply the flags that are not on the command line
 * @throws UsageError for an unknown flag, a missing value, or a wrong number of arguments
 */
export function parseCommandLine(
  spec: CommandSpec,
  words: readonly string[],
  environment: Variables,
): ParsedCommandLine {
  let parsed;
  try {
    parsed = parseArguments(spec, words);
  } catch (error) {
    throw isMqError(error) ? new UsageError(error.message) : error;
  }
  if (parsed.kind === 'print') return parsed;
  const values = new Map(parsed.values);
  for (const [name, { env }] of Object.entries(spec.options)) {
    const variable = env?.find((candidate) => (environment[candidate] ?? '') !== '');
    if (variable !== undefined && !values.has(name)) values.set(name, [environment[variable]!]);
  }
  const options = new ParsedOptions(spec.options, values, new Set(parsed.values.keys()));
  return { kind: 'run', positionals: parsed.positionals, options };
}
