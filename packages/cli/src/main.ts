/*
 * The entry point of the `raftmq` command-line tool: selects a command from `commands/catalog.ts`,
 * parses its arguments, runs it, and maps errors to exit codes.
 *
 * Data goes to stdout and everything else to stderr. `bin/raftmq.js` calls `main` for every command
 * that has no bundle of its own.
 */
import { errorText, isMqError, nearest, stopSignal, unknownVariables, VERSION } from '@raftmq/base';
import { type CommandSpec, COMPLETE } from '@raftmq/base/arguments';
import { type AdminClient } from '@raftmq/client';
import {
  aborted,
  type Command,
  parseCommandLine,
  type ParsedOptions,
  UsageError,
} from './command.js';
import { COMMANDS, FAMILIES, OVERVIEW, TOP_COMMANDS } from './commands/catalog.js';
import { type Output, processOutput } from './output.js';
import { explainLostQuorum } from './lost-quorum.js';

/** The process environment of `main`. Tests pass their own. */
export interface MainEnvironment {
  readonly variables: Readonly<Record<string, string | undefined>>;
  readonly output: Output;
  readonly signal: AbortSignal;
}

const SUMMARY = 'Run and manage RaftMQ, a RocketMQ-compatible message broker';

/** With the next prompt, it must fit 24 lines of 80 columns. */
const HELP = `Usage: raftmq COMMAND [SUBCOMMAND] [options]

${SUMMARY}

Commands:
${OVERVIEW}

Examples:
  raftmq dev --quickstart   Run a local cluster, and send test messages
  raftmq doctor             Check cluster health and suggest fixes
  raftmq topic --help       Show what a command does, and its subcommands
  raftmq topic create -h    Show the options of a subcommand
  raftmq --version          Show the version`;

const ROOT: CommandSpec = {
  name: '',
  summary: SUMMARY,
  example: 'raftmq dev --quickstart',
  options: { version: { doc: 'show the version' } },
  subcommands: TOP_COMMANDS,
  help: HELP,
};

/**
 * Runs the `raftmq` command.
 *
 * @param argv the words after `raftmq`
 * @returns the exit code: 0 success, 1 failure, 2 usage error, 70 failed assertion
 */
export async function main(
  argv: readonly string[],
  environment: MainEnvironment = processEnvironment(),
): Promise<number> {
  const code = await run(argv, environment);
  await Promise.race([environment.output.flush?.(), aborted(environment.signal)]);
  return code;
}

async function run(argv: readonly string[], environment: MainEnvironment): Promise<number> {
  const { output } = environment;
  let name = '';
  let options: ParsedOptions | null = null;
  try {
    if (argv[0] === '--version' || argv[0] === 'version') {
      output.data(`raftmq ${VERSION}`);
      return 0;
    }
    if (argv[0] === 'tools.sh' || argv[0] === 'mqadmin') {
      const { runJavaTool } = await import('./java-tools.js');
      return await runJavaTool(argv[0], argv.slice(1), environment, (own) =>
        main(own, environment),
      );
    }
    const { spec, command, words } = await select(argv);
    name = spec.name;
    const lacksCommand = command === undefined && words.length === 0;
    const parsed = parseCommandLine(spec, lacksCommand ? ['--help'] : words, environment.variables);
    if (parsed.kind === 'print') {
      if (parsed.text !== '') output.data(parsed.text.replace(/\n$/, ''));
      return lacksCommand ? 2 : 0;
    }
    if (command === undefined) throw new UsageError('the command is missing');
    if (command.isServer) output.neverBlock?.();
    for (const { variable, nearest: near } of unknownVariables(environment.variables))
      output.note(`${variable} is not a known environment variable; did you mean ${near}?`);
    const connects = 'endpoints' in command.options && !command.isOffline;
    options = connects ? await connectionOptions(parsed.options, environment) : parsed.options;
    const work = command.run({
      positionals: parsed.positionals,
      options,
      output,
      variables: environment.variables,
      signal: environment.signal,
    });
    const ended = command.endsBySignal
      ? work
      : Promise.race([work, interrupted(environment.signal)]);
    const code = await (connects && !command.measures
      ? withDiagnosis(ended, options, output)
      : ended);
    return code === 0 && output.isIncomplete === true ? 1 : code;
  } catch (error) {
    return report(error, output, name, options);
  }
}

async function connectionOptions(
  options: ParsedOptions,
  { variables, output }: MainEnvironment,
): Promise<ParsedOptions> {
  const { disabledContextWarnings, withConnection } = await import('./connection.js');
  for (const warning of disabledContextWarnings(variables, options))
    output.note(`warning: ${warning}`);
  return withConnection(options, variables);
}

/** Waits for a command, and explains a delay that is caused by a lost quorum. */
function withDiagnosis(
  ended: Promise<number>,
  options: ParsedOptions,
  output: Output,
): Promise<number> {
  const status = async (): ReturnType<AdminClient['cluster']['raftStatus']> => {
    const { withAdmin } = await import('./connection.js');
    return withAdmin(options, (admin) => admin.cluster.raftStatus({ digest: false }));
  };
  return explainLostQuorum(ended, { output, status });
}

/** Rejects when the user interrupts the command. */
function interrupted(signal: AbortSignal): Promise<never> {
  return new Promise((_, reject) => {
    const stop = (): void => reject(new Error('interrupted; the request may still take effect'));
    if (signal.aborted) stop();
    else signal.addEventListener('abort', stop, { once: true });
  });
}

function processEnvironment(): MainEnvironment {
  const controller = new AbortController();
  void stopSignal().then(() => controller.abort());
  return { variables: process.env, output: processOutput(), signal: controller.signal };
}

/** The node of the command tree that a command line names. */
interface Selection {
  readonly spec: CommandSpec;
  /** Absent for the root and for families, which only have help. */
  readonly command: Command | undefined;
  /** The arguments that remain to be parsed. */
  readonly words: readonly string[];
}

/** @throws UsageError for an unknown command */
async function select(argv: readonly string[]): Promise<Selection> {
  if (argv[0] === 'help') return { ...(await descend(argv.slice(1))), words: ['--help'] };
  if (argv[0] !== COMPLETE) return descend(argv);
  const typed = argv.slice(argv[1] === 'help' && argv.length > 2 ? 2 : 1);
  const found = await descend(typed.slice(0, -1));
  return { ...found, words: [COMPLETE, ...found.words, typed.at(-1) ?? ''] };
}

/** Follows the leading words of `argv` down the command tree, and loads the command there. */
async function descend(argv: readonly string[]): Promise<Selection> {
  const [first = '', second = ''] = argv;
  if (first === '' || first.startsWith('-')) return { spec: ROOT, command: undefined, words: argv };
  const twoWords = `${first} ${second}`;
  const isSubcommand = COMMANDS.some(({ name }) => name === twoWords);
  const name = isSubcommand ? twoWords : first;
  const entry = COMMANDS.find((one) => one.name === name);
  const children = COMMANDS.filter((one) => one.name.startsWith(`${name} `));
  const subcommands = children.map(({ name, summary }) => ({ name: name.split(' ')[1]!, summary }));
  if (entry === undefined && children.length === 0)
    throw new UsageError(`unknown command "${first}"${suggestion(first, second)}`);
  if (children.length > 0 && second !== '' && !second.startsWith('-')) {
    const near = nearest(
      second,
      subcommands.map((one) => one.name),
    );
    throw new UsageError(`unknown command "${twoWords}"; did you mean "raftmq ${first} ${near}"?`);
  }
  const { summary, example } = entry ?? { summary: FAMILIES[name]!, example: children[0]!.example };
  const command = await entry?.load?.();
  const spec = { name, summary, example, subcommands, options: {}, ...command };
  return { spec, command, words: argv.slice(isSubcommand ? 2 : 1) };
}

/** Finds the command that was meant by an unknown first word, which may be that of a subcommand. */
function suggestion(first: string, second: string): string {
  const parents = COMMANDS.map(({ name }) => name.split(' ')).flatMap(([parent, child]) =>
    child === first ? [parent!] : [],
  );
  if (parents.length > 1 && (second === '' || second.startsWith('-')))
    return `; it is a subcommand of ${parents.join(', ')}`;
  const names = TOP_COMMANDS.map(({ name }) => name);
  const near = parents.length > 0 ? `${nearest(second, parents)} ${first}` : nearest(first, names);
  return `; did you mean "raftmq ${near}"?`;
}

/** @param name the command that failed; '' if none was selected */
async function report(
  error: unknown,
  output: Output,
  name: string,
  options: ParsedOptions | null,
): Promise<number> {
  if (error instanceof UsageError) {
    output.note(`raftmq: ${error.message}`);
    output.note(
      name === ''
        ? 'Run "raftmq --help" for the commands.'
        : `Run "raftmq ${name} --help" for its usage.`,
    );
    return 2;
  }
  if (isMqError(error)) {
    output.note(`raftmq: ${error.code}: ${error.message}`);
    const hint = (await import('./hints.js')).hintFor(error, options);
    if (hint !== null) output.note(hint);
    return error.code === 'CONFIG_INVALID' ? 2 : 1;
  }
  const assertion = (error as { name?: unknown } | null)?.name === 'AssertionFailure';
  const stack = (error as { stack?: unknown } | null)?.stack;
  output.note(`raftmq: ${assertion && typeof stack === 'string' ? stack : errorText(error)}`);
  return assertion ? 70 : 1;
}
