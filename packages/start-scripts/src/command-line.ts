/* RocketMQ's flags. `commander` cannot parse them, because `-bc` and `-pc` have two letters. */
import { COMMAND_LINE, invalid, propertiesIn, proxyConfigIn, type Entry } from './entries.js';

export type Script = 'mqnamesrv' | 'mqbroker' | 'mqproxy';

interface Flag {
  readonly names: readonly string[];
  readonly value?: string;
  readonly doc: string;
  readonly forBrokers?: true;
}

const FLAGS = {
  config: {
    names: ['-c', '--configFile', '-bc', '--brokerConfigPath'],
    value: 'FILE',
    doc: 'read keys from a properties file',
  },
  namesrv: {
    names: ['-n', '--namesrvAddr', '--namesrv'],
    value: 'LIST',
    doc: 'NameServers: host:port, separated by ; (default: NAMESRV_ADDR)',
  },
  proxy: { names: ['--enable-proxy'], doc: 'serve gRPC clients on port 8081', forBrokers: true },
  proxyConfig: {
    names: ['-pc', '--proxyConfigPath'],
    value: 'FILE',
    doc: 'read grpcServerPort from the JSON file of a proxy',
    forBrokers: true,
  },
  proxyMode: {
    names: ['-pm', '--proxyMode'],
    value: 'local',
    doc: 'the same as --enable-proxy',
    forBrokers: true,
  },
  all: { names: ['-p', '--printConfigItem'], doc: 'print all settings and exit' },
  important: {
    names: ['-m', '--printImportantConfig'],
    doc: 'print the settings that have a name in RocketMQ, and exit',
  },
  help: { names: ['-h', '--help'], doc: 'show this help' },
} satisfies Record<string, Flag>;

const flagsOf = (script: Script): [keyof typeof FLAGS, Flag][] =>
  (Object.entries(FLAGS) as [keyof typeof FLAGS, Flag][]).filter(
    ([, flag]) => script !== 'mqnamesrv' || flag.forBrokers !== true,
  );

export function helpOf(script: Script): string {
  const server = script === 'mqnamesrv' ? 'NameServer' : 'broker';
  const rows = flagsOf(script).map(([, { names, value = '', doc }]) => {
    return `  ${`${names.slice(0, 2).join(', ')} ${value}`.padEnd(30)}${doc}`;
  });
  return [
    `usage: ${script} [options] [KEY=VALUE]...`,
    `\nRun a RaftMQ ${server} with RocketMQ's options and configuration keys.\n`,
    ...rows,
    `\nA KEY is one of RocketMQ's keys, or a setting of "raftmq ${server === 'broker' ? server : 'namesrv'}". Arguments override the file,`,
    'which overrides the environment. Stop the server with mqshutdown.',
    `\nExample:\n  ${script === 'mqnamesrv' ? 'mqnamesrv listenPort=9876' : 'mqbroker -n localhost:9876 -c broker.conf autoCreateTopicEnable=true'}`,
  ].join('\n');
}

export interface CommandLine {
  readonly action: 'run' | 'help' | 'all' | 'important';
  /** From the files, then from the arguments. */
  readonly entries: readonly Entry[];
  readonly hasProxy: boolean;
  readonly notes: readonly string[];
}

/**
 * Parses the arguments of a start script, and reads the files that they name. A key may also be
 * written as a flag: `--allow-anonymous`, `--listenPort=10921`, `--data-dir store`.
 *
 * @throws MqError CONFIG_INVALID
 */
export function readCommandLine(script: Script, argv: readonly string[]): CommandLine {
  const given = new Map<keyof typeof FLAGS, string>();
  const keys: Entry[] = [];
  const words = [...argv];
  for (let word = words.shift(); word !== undefined; word = words.shift()) {
    const [, name = '', attached] = /^([^=]*)(?:=(.*))?$/s.exec(word)!;
    const known = flagsOf(script).find(([, { names }]) => names.includes(name));
    if (known !== undefined) {
      const value = known[1].value === undefined ? '' : (attached ?? words.shift());
      if (value === undefined) throw invalid(`${name} needs a value; see "${script} -h"`);
      given.set(known[0], value);
    } else if (/^--\w/.test(name)) {
      const key = name.slice(2).replace(/-(\w)/g, (_, letter: string) => letter.toUpperCase());
      const hasValue = words.length > 0 && !/^-|^[\w.]+=/.test(words[0]!);
      keys.push({
        key,
        value: attached ?? (hasValue ? words.shift()! : 'true'),
        from: COMMAND_LINE,
      });
    } else if (attached !== undefined && /^\w/.test(name)) {
      keys.push({ key: name, value: attached, from: COMMAND_LINE });
    } else throw invalid(`"${name}" is neither an option nor KEY=VALUE; see "${script} -h"`);
  }
  if (given.has('help')) return { action: 'help', entries: [], hasProxy: false, notes: [] };
  if (keys.some(({ key }) => key === 'initAuthenticationUser'))
    throw invalid(
      'a password cannot be on the command line, which process lists show; put initAuthenticationUser into the config file',
    );
  const mode =
    given.get('proxyMode')?.toLowerCase() ?? (script === 'mqproxy' ? 'cluster' : 'local');
  if (mode !== 'local')
    throw invalid(
      'RaftMQ has no separate proxy, because every broker serves gRPC. Start the brokers with "mqbroker --enable-proxy", and give gRPC clients their addresses',
    );
  const file = given.get('config');
  const proxyFile = given.get('proxyConfig');
  const namesrv = given.get('namesrv');
  const proxy = proxyFile === undefined ? { entries: [], notes: [] } : proxyConfigIn(proxyFile);
  return {
    action: given.has('all') ? 'all' : given.has('important') ? 'important' : 'run',
    entries: [
      ...(file === undefined ? [] : propertiesIn(file)),
      ...proxy.entries,
      ...(namesrv === undefined ? [] : [{ key: 'namesrvAddr', value: namesrv, from: '-n' }]),
      ...keys,
    ],
    hasProxy: given.has('proxy') || given.has('proxyMode') || proxyFile !== undefined,
    notes: proxy.notes,
  };
}
