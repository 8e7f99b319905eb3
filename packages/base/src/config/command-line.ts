/*
 * The command line of the servers: one flag per entry of a settings table, plus
 * `--config` and `--print-config`. This is the entry point `@raftmq/base/command-line`, so that
 * applications that load `@raftmq/client` load neither `commander` nor `yaml`.
 */
import { type CommandSpec, type FlagSpec, parseArguments, PROGRAMS } from './arguments.js';
import { readConfigFile } from './config-file.js';
import {
  environmentName,
  flagName,
  loadConfig,
  type Setting,
  type SettingsOf,
  type SettingsTable,
} from './config.js';

type Server = keyof typeof PROGRAMS;

/** The settings to run with, or text to print on stdout instead. */
export type CommandLine<T extends SettingsTable> =
  | {
      readonly kind: 'run';
      readonly settings: SettingsOf<T>;
      /** The names of the settings that a flag, a variable or the file sets. */
      readonly given: ReadonlySet<string>;
    }
  | { readonly kind: 'print'; readonly text: string };

/**
 * Loads the settings of a server from its arguments, the environment and the `--config` file.
 *
 * @throws MqError CONFIG_INVALID that says what is wrong, with a suggestion for an unknown name
 */
export function readCommandLine<T extends SettingsTable>(
  server: Server,
  table: T,
  argv: readonly string[],
  environment: Readonly<Record<string, string | undefined>>,
): CommandLine<T> {
  const parsed = parseArguments(specOf(server, table), argv);
  if (parsed.kind === 'print') return parsed;
  const valueOf = (flag: string): string | undefined => parsed.values.get(flag)?.[0];
  const flags: Record<string, string> = {};
  for (const name of Object.keys(table)) {
    const value =
      valueOf(flagName(name)) ?? (name === 'namesrvAddr' ? valueOf('namesrv') : undefined);
    if (value !== undefined) flags[name] = value;
  }
  const path = valueOf('config');
  const file = path === undefined ? {} : { file: readConfigFile(path) };
  const given = new Set<string>();
  const settings = loadConfig(table, { flags, environment, ...file }, given);
  return valueOf('print-config') === 'true'
    ? { kind: 'print', text: `${JSON.stringify(settings, null, 2)}\n` }
    : { kind: 'run', settings, given };
}

function specOf(server: Server, table: SettingsTable): CommandSpec {
  const settings = Object.entries(table).map(
    ([name, setting]) => [flagName(name), flagOf(name, setting)] as const,
  );
  return {
    ...PROGRAMS[server],
    options: {
      config: { value: 'FILE', doc: 'read settings from a YAML or JSON file' },
      'print-config': { doc: 'print the effective settings as JSON and exit' },
      ...('namesrvAddr' in table && {
        namesrv: { value: 'LIST', doc: 'short for --namesrv-addr' },
      }),
      ...Object.fromEntries(settings),
    },
    notes: [
      'A flag overrides the environment, which overrides the file. In the file, write setting ' +
        'names in camelCase: "logLevel: debug" for --log-level. Durations accept the units ms, ' +
        's, m, h and d. Sizes accept KiB, MiB and GiB.',
    ],
  };
}

function flagOf(name: string, setting: Setting<unknown>): FlagSpec {
  const { kind, doc, range, env } = setting;
  const isChoice = kind === 'choice' || kind === 'flag';
  return {
    value: kind === 'flag' ? 'BOOL' : kind.toUpperCase(),
    valueIsOptional: kind === 'flag',
    doc: range === '' || kind === 'flag' ? doc : `${doc} Allowed: ${range}`,
    default: [setting.default].flat().join(';') || 'empty',
    env: [environmentName(name), ...(env === undefined ? [] : [env])],
    choices: isChoice ? range.split(' | ') : [],
    heading: `${setting.subject ?? 'Settings'}:`,
    hidden: setting.advanced === true,
  };
}
