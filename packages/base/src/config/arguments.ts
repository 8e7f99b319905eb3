/*
 * Command-line argument parsing, help and shell completion for every `raftmq` command, built on
 * `commander`. A command is described by a `CommandSpec`; parsing never prints and never exits.
 *
 * This is the entry point `@raftmq/base/arguments`, so that applications that load
 * `@raftmq/client` do not load `commander`. Callers are the CLI, the servers (through
 * `command-line.ts`), the simulator and the chaos test.
 */
import { Command, CommanderError, Option } from 'commander';
import { MqError } from '../errors.js';

/** One long flag. */
export interface FlagSpec {
  /** A one-letter form, without its dash. */
  readonly short?: string;
  /** The placeholder for the value in help, such as `DURATION`. Omit it for a boolean flag. */
  readonly value?: string;
  /** The value may be left out, which means `true`. */
  readonly valueIsOptional?: boolean;
  /** The description in help. */
  readonly doc: string;
  /** Shown in help. The caller applies it. */
  readonly default?: string;
  /** Environment variables that set the flag, shown in help. The caller reads them. */
  readonly env?: readonly string[];
  /** The flag can be repeated, and all values count. Otherwise the last value counts. */
  readonly multiple?: boolean;
  /** Values that shell completion offers. */
  readonly choices?: readonly string[];
  /** The help section that lists the flag. */
  readonly heading?: string;
  /** Accepted, but left out of help and shell completion. */
  readonly hidden?: boolean;
}

/** A command in the help of its parent. */
export interface Subcommand {
  readonly name: string;
  readonly summary: string;
}

/** The arguments and the help of one command. */
export interface CommandSpec {
  /** The words after `raftmq`, such as `topic create`. */
  readonly name: string;
  readonly summary: string;
  /** A complete command line. */
  readonly example: string;
  /** `NAME` is required, `[NAME]` is optional. */
  readonly positionals?: readonly string[];
  /** Values that shell completion offers for a positional argument. */
  readonly choices?: readonly string[];
  /** Flags by name, without the leading dashes. */
  readonly options: Readonly<Record<string, FlagSpec>>;
  /** Further paragraphs of the help. */
  readonly notes?: readonly string[];
  /** An unexpected argument may be a password, so errors do not quote it. */
  readonly readsPassword?: true;
  /** Listed in help. The caller selects the subcommand before it parses the arguments. */
  readonly subcommands?: readonly Subcommand[];
  /** Replaces the generated help. */
  readonly help?: string;
}

/** Text to print on stdout (help or completions), or the arguments to run the command with. */
export type ParsedArguments =
  | { readonly kind: 'print'; readonly text: string }
  | {
      readonly kind: 'run';
      readonly positionals: readonly string[];
      /** The flags that were given, by name. A boolean flag has `true` or `false`. */
      readonly values: ReadonlyMap<string, readonly string[]>;
    };

/** The servers, which have bundles of their own. The CLI lists them without loading them. */
export const PROGRAMS = {
  namesrv: {
    name: 'namesrv',
    summary: 'Run a NameServer in the foreground',
    example: 'raftmq namesrv --port 9876',
  },
  broker: {
    name: 'broker',
    summary: 'Run a broker in the foreground',
    example: 'raftmq broker --config broker.yaml',
  },
  witness: {
    name: 'witness',
    summary: 'Run a witness, the third voter of two replicas, in the foreground',
    example: 'raftmq witness --broker-group broker-a --witness-key-file witness-key',
  },
} as const;

/** The first argument of a call from a shell completion script. The last is the partial word. */
export const COMPLETE = '__complete';

const PASSWORD_FLAG = /^--((admin|new|from|to)-?)?(password|secret-?key)(=|$)/i;

const MIN_HELP_COLUMNS = 80;
const MAX_HELP_COLUMNS = 100;

/**
 * Parses the words after the name of a command.
 *
 * @throws MqError CONFIG_INVALID for an unknown flag (with a suggestion), a missing value, or a
 *   wrong number of positional arguments
 */
export function parseArguments(spec: CommandSpec, words: readonly string[]): ParsedArguments {
  if (words[0] === COMPLETE) return { kind: 'print', text: completions(spec, words.slice(1)) };
  if (words.some((word) => PASSWORD_FLAG.test(word))) throw passwordRefusal(spec);
  const command = toCommander(spec);
  const values = collectFlags(command, spec);
  let text = '';
  command.configureOutput({ writeOut: (part) => (text += part), outputError: () => undefined });
  try {
    command.parse(words, { from: 'user' });
  } catch (error) {
    if (!(error instanceof CommanderError)) throw error;
    if (error.code === 'commander.helpDisplayed') return { kind: 'print', text: spec.help ?? text };
    throw invalid(error.message.replace(/^error: /, '').replace(/\n\(Did (.*)\)/, '; did $1'));
  }
  const excess = command.args[spec.positionals?.length ?? 0];
  if (excess !== undefined) {
    if (spec.readsPassword) throw passwordRefusal(spec);
    const flag = ['group', 'topic'].find((name) => Object.hasOwn(spec.options, name));
    const hint = flag === undefined ? '' : `; did you mean --${flag} ${excess}?`;
    throw invalid(`raftmq ${spec.name} does not take "${excess}"${hint}`);
  }
  return { kind: 'run', positionals: command.args, values };
}

function passwordRefusal({ options }: CommandSpec): Error {
  const files = Object.keys(options).filter((name) => name.endsWith('password-file'));
  const remedy = files.length === 0 ? '' : `; use --${files.join(' or --')}`;
  return invalid(`a password cannot be on the command line, which process lists show${remedy}`);
}

function toCommander(spec: CommandSpec): Command {
  const { name, summary, example, positionals = [], notes = [], subcommands = [] } = spec;
  const columns = process.stdout.isTTY ? process.stdout.columns : MAX_HELP_COLUMNS;
  const helpWidth = Math.max(MIN_HELP_COLUMNS, Math.min(columns, MAX_HELP_COLUMNS));
  const listed = subcommands.map((one) => new Command(one.name).summary(one.summary));
  const commandWord = Object.keys(spec.options).length === 0 ? 'COMMAND' : '[COMMAND]';
  const command = new Command(`raftmq ${name}`.trim())
    .description(summary)
    .usage([...(listed.length > 0 ? [commandWord] : []), ...positionals, '[options]'].join(' '))
    .helpOption('-h, --help', 'show this help')
    .allowExcessArguments()
    .exitOverride()
    .configureHelp({
      helpWidth,
      minWidthToWrap: 20,
      visibleCommands: () => listed,
      subcommandTerm: (subcommand) => subcommand.name(),
    });
  for (const one of positionals) command.argument(one.startsWith('[') ? one : `<${one}>`);
  return command.addHelpText('after', () => {
    const help = command.createHelp();
    // An indented note is a table, and keeps its layout.
    const wrapped = notes.map((note) =>
      help.preformatted(note) ? note : help.boxWrap(note, helpWidth),
    );
    return [...wrapped, `Example:\n  ${example}`].map((paragraph) => `\n${paragraph}`).join('\n');
  });
}

/** Adds the flags. The returned map is filled while `command` parses. */
function collectFlags(command: Command, spec: CommandSpec): Map<string, readonly string[]> {
  const values = new Map<string, readonly string[]>();
  for (const [name, flag] of Object.entries(spec.options)) {
    const take = (value: string): void =>
      void values.set(name, flag.multiple ? [...(values.get(name) ?? []), value] : [value]);
    const placeholder = flag.valueIsOptional ? ` [${flag.value}]` : ` <${flag.value}>`;
    const short = flag.short !== undefined ? `-${flag.short}, ` : '';
    const option = new Option(
      `${short}--${name}${flag.value === undefined ? '' : placeholder}`,
      describeFlag(flag),
    );
    if (flag.heading !== undefined) option.helpGroup(flag.heading);
    command.addOption(option.hideHelp(flag.hidden === true));
    command.on(`option:${name}`, (value?: string | null) => take(value ?? 'true'));
    if (flag.value !== undefined) continue;
    // Scripts write `--fifo=false`, but commander gives a boolean flag no value.
    for (const value of ['true', 'false']) {
      command.addOption(new Option(`--${name}=${value}`).hideHelp());
      command.on(`option:${name}=${value}`, () => take(value));
    }
  }
  return values;
}

function describeFlag(flag: FlagSpec): string {
  const remarks = [
    ...(flag.default === undefined ? [] : [`default: ${flag.default}`]),
    ...(flag.multiple ? ['repeatable'] : []),
    ...(flag.env === undefined ? [] : [`env: ${flag.env.join(', ')}`]),
  ];
  return remarks.length === 0 ? flag.doc : `${flag.doc} (${remarks.join('; ')})`;
}

/** Returns a line `word<TAB>description` for every way to complete the last of `words`. */
function completions(spec: CommandSpec, words: readonly string[]): string {
  const partial = words.at(-1) ?? '';
  const lines = (candidates: readonly (readonly [word: string, description?: string])[]): string =>
    candidates
      .filter(([word]) => word.startsWith(partial))
      .map(([word, description = '']) => `${word}\t${description.split(/[.;] /)[0]!}\n`)
      .join('');
  const flags = Object.entries(spec.options).filter(([, { hidden }]) => !hidden);
  const previous = flags.find(([name]) => words.at(-2) === `--${name}`)?.[1];
  if (previous?.value !== undefined && !(previous.valueIsOptional && partial.startsWith('-'))) {
    const earlierItems = partial.slice(0, partial.lastIndexOf(',') + 1);
    return lines((previous.choices ?? []).map((choice) => [earlierItems + choice]));
  }
  if (partial.startsWith('-') && partial.includes('='))
    return lines(
      flags.flatMap(([name, { choices = [] }]) =>
        choices.map((one) => [`--${name}=${one}`] as const),
      ),
    );
  if (partial.startsWith('-'))
    return lines([
      ...flags.map(([name, { doc }]) => [`--${name}`, doc] as const),
      ['--help', 'show this help'],
    ]);
  if (words.length > 1) return '';
  const names = (spec.subcommands ?? []).map(({ name, summary }) => [name, summary] as const);
  return lines([...names, ...(spec.choices ?? []).map((choice) => [choice] as const)]);
}

function invalid(message: string): MqError {
  return new MqError('CONFIG_INVALID', message);
}
