import { randomInt } from 'node:crypto';
import { existsSync, readdirSync } from 'node:fs';
import { resolve } from 'node:path';
import { bytes, count, errorText, ms, nearest } from '@raftmq/base';
import { type CommandSpec, parseArguments } from '@raftmq/base/arguments';
import { apacheSdkPath } from './clients/apache-sdk.js';
import { CLIENTS, GRPC_CLIENTS, type ClientName } from './clients/sdk.js';
import { FAMILIES, FAULTS } from './faults/catalog.js';
import { FAULTS_OF_A_PAIR } from './faults/pairs.js';
import { WORKLOADS, type Workload } from './history/events.js';
import { externalTarget } from './targets/external.js';
import { localTarget } from './targets/local.js';
import { DURABILITIES, type Durability } from './targets/raftmq-cluster.js';
import { rocketMqTarget } from './targets/rocketmq.js';
import { type Capability, type Target } from './targets/target.js';

/** The checkers hold the whole history in memory. */
export const MESSAGES_MAX = 1_000_000;

const MODES = Object.keys(DURABILITIES) as Durability[];

const MIX = [...FAULTS.keys(), ...Object.keys(FAMILIES)];
const SWITCHES = [
  'switchover',
  'secure',
  'two-groups',
  'pair',
  'witness',
  'remoting-defaults',
] as const;
const heading = 'To test another cluster:';

const COMMAND = {
  name: 'chaos',
  summary: 'Inject faults into a real cluster and check its guarantees',
  example: 'raftmq chaos --time 2m --mix kill-leader,network',
  options: {
    time: {
      value: 'DURATION',
      doc: 'how long to inject faults; after Ctrl-C the history is still checked',
      default: '5m',
    },
    rounds: { value: 'N', doc: 'inject each kind of fault N times, instead of --time' },
    mix: {
      value: 'LIST',
      doc: 'comma-separated faults or fault families, as listed below',
      default: 'all',
      choices: MIX,
    },
    workloads: { value: 'LIST', doc: WORKLOADS.join(', '), default: 'all', choices: WORKLOADS },
    clients: {
      value: 'LIST',
      doc:
        'raftmq (@raftmq/client), apache (the official SDK, rocketmq-client-nodejs), remoting ' +
        '(the Java remoting client; requires --remoting-jars)',
      default: 'all',
      choices: CLIENTS,
    },
    'remoting-jars': {
      value: 'DIR',
      doc: 'the jars of rocketmq-client and its dependencies; requires a JDK',
    },
    'remoting-defaults': {
      doc: 'keep the default intervals and timeouts of the remoting client, which then polls routes every 30 s',
    },
    switchover: {
      doc:
        'mirror to a standby cluster, and end with a planned switchover to it; implies ' +
        '--durability SYNC_FLUSH',
    },
    pair: {
      doc:
        'test a synchronous master and its slave, with slaveReadEnable, under the faults that a ' +
        'pair survives; implies --durability SYNC_FLUSH',
    },
    witness: { doc: 'test two replicas and a witness' },
    secure: {
      doc: 'enforce authentication and mutual TLS, revoke users, and check that no broker serves them or a client without credentials',
    },
    'two-groups': {
      doc: 'add a second broker group of the same layout, which shares the users but has no load; requires --secure',
    },
    'small-disks': {
      value: 'SIZE',
      doc:
        'give each broker a file system of this size, and write it 15 times per hour, with dead ' +
        'letters, abandoned groups and S3 outages; implies --durability SYNC_FLUSH',
    },
    minio: {
      value: 'PROGRAM',
      doc:
        'start this MinIO server, move messages to the archive and to S3 within seconds, and ' +
        'fail if a selected fault never has an effect; implies --durability SYNC_FLUSH',
    },
    'old-build': {
      value: 'DIR',
      doc: 'a built checkout of an older RaftMQ; each broker switches between it and this build at every start',
    },
    durability: {
      value: 'LIST',
      doc:
        `${MODES.join(', ')}. Each names a flushDiskType; the prefix ASYNC+ adds brokerRole ` +
        'ASYNC. The first mode gets three quarters of the time',
      default: 'all',
      choices: MODES,
    },
    replicas: { value: 'N', doc: 'replicas: 3 or 5', default: '3', choices: ['3', '5'] },
    set: {
      value: 'NAME=VALUE',
      doc: 'a broker setting; the checkers do not take it into account',
      multiple: true,
    },
    rate: { value: 'N', doc: 'messages per second', default: '200' },
    hold: {
      value: 'DURATION',
      doc:
        'maximum duration of a fault; each lasts at least half as long. Below 1s, the pause ' +
        'between faults also shrinks. From 5s on, a fault also lasts until "raftmq doctor" names it',
      default: '5s',
    },
    timeout: {
      value: 'DURATION',
      doc: 'how long to wait for the cluster to recover, and for a missing message',
      default: '150s',
    },
    seed: { value: 'N', doc: 'selects the faults and their targets; timing is not reproducible' },
    out: {
      value: 'DIR',
      doc: 'directory for report.html, summary.json, histories and logs',
      default: 'raftmq-chaos/TIMESTAMP',
    },
    rocketmq: {
      value: 'DIR',
      doc: 'start Apache RocketMQ 5 from this directory (requires Java 17)',
      heading,
    },
    endpoints: {
      value: 'ADDRESS',
      doc: 'a running RaftMQ cluster that may be disrupted; requires --control',
      heading,
    },
    control: {
      value: 'COMMAND',
      doc: 'run as: COMMAND kill|stop|start|pause|unpause GROUP-ID',
      heading,
    },
    'broker-group': { value: 'NAME', doc: 'the broker group', default: 'broker-a', heading },
  },
  notes: [
    ...Object.entries(FAMILIES).map(([family, kinds]) =>
      [
        `Fault family "${family}":`,
        ...Object.entries(kinds).map(([name, { what }]) => `  ${name.padEnd(17)} ${what}`),
      ].join('\n'),
    ),
    'Exit codes: 0 all guarantees held, 1 a guarantee was violated or the cluster did not start, ' +
      '2 usage error.',
  ],
} satisfies CommandSpec;

/** The last value of each flag that was given. */
type Values = Partial<Record<keyof typeof COMMAND.options, string>>;

export interface Options {
  readonly targets: readonly Target[];
  readonly faults: readonly string[];
  readonly workloads: readonly Workload[];
  readonly clients: readonly ClientName[];
  readonly remotingJars: string | undefined;
  readonly hasRemotingDefaults: boolean;
  /** Either `timeMs` or `rounds` is Infinity. */
  readonly timeMs: number;
  readonly rounds: number;
  readonly rate: number;
  readonly holdMs: number;
  readonly timeoutMs: number;
  readonly seed: number;
  readonly directory: string;
  /** The command line that repeats the run. */
  readonly command: string;
}

/**
 * @returns the options, or text to print instead (help or shell completions)
 * @throws Error that says what is wrong with the arguments
 */
export function readOptions(argv: readonly string[]): Options | string {
  const parsed = parseArguments(COMMAND, argv);
  if (parsed.kind === 'print') return parsed.text;
  const given = [...parsed.values].flatMap(([name, all]) => all.map((one) => [name, one] as const));
  const values: Values = Object.fromEntries(given);
  const valueOf = (name: 'mix' | 'workloads' | 'clients' | 'rate' | 'hold' | 'timeout'): string =>
    values[name] ?? COMMAND.options[name].default;
  if (values.time !== undefined && values.rounds !== undefined)
    throw new Error('give --time or --rounds, not both');

  const rate = number('rate', valueOf('rate'), count, 1, 20_000);
  const timeMs =
    values.rounds === undefined
      ? number('time', values.time ?? COMMAND.options.time.default, ms, 5_000, 86_400_000)
      : Infinity;
  if (timeMs < Infinity && (rate * timeMs) / 1000 > MESSAGES_MAX)
    throw new Error(`one run can check at most ${MESSAGES_MAX} messages: lower --rate or --time`);
  const jars = values['remoting-jars'];
  const clients: readonly ClientName[] =
    valueOf('clients') === 'all' && jars === undefined
      ? GRPC_CLIENTS
      : listOf('client', valueOf('clients'), CLIENTS);
  if (clients.includes('remoting') && !hasRemotingClient(jars))
    throw new Error(
      'the remoting client needs --remoting-jars, a directory that contains rocketmq-client-VERSION.jar',
    );
  const isPair = values.pair === 'true';
  const hasStandby = values.switchover === 'true';
  const hasRemotingDefaults = values['remoting-defaults'] === 'true';
  if (hasRemotingDefaults && !clients.includes('remoting'))
    throw new Error('--remoting-defaults needs the remoting client and --remoting-jars');
  if (clients.includes('apache') && apacheSdkPath() === null)
    throw new Error(
      'the official SDK is not installed: run "npm install rocketmq-client-nodejs" here, or use --clients raftmq',
    );
  const hasSmallDisks = values['small-disks'] !== undefined;
  const hasMinio = values.minio !== undefined;
  if ((hasSmallDisks || hasMinio) && !clients.includes('raftmq'))
    throw new Error(`--${hasMinio ? 'minio' : 'small-disks'} needs the raftmq client in --clients`);
  const lacking: Capability[] = [
    hasSmallDisks || hasMinio ? 'whole-log' : 'archive',
    // S3 refuses the requests of a machine with a wrong clock.
    hasMinio ? 'clock' : 'minio',
    ...(hasStandby ? [] : (['mirror'] as const)),
    ...(isPair ? [] : (['pair'] as const)),
    ...(['secure', 'two-groups', 'witness'] as const).filter((flag) => values[flag] !== 'true'),
    // The replicas of a witness are replaced, and not added or removed.
    ...(values.witness === 'true' ? (['members'] as const) : []),
  ];
  const mix = listOf('fault', valueOf('mix'), MIX);
  const seed =
    values.seed === undefined ? randomInt(1e6) : number('seed', values.seed, count, 0, 2 ** 32);
  const words = given
    .filter(([name]) => !['out', 'seed', ...SWITCHES].includes(name))
    .map(([name, value]) => `--${name} ${quoted(value)}`)
    .concat(SWITCHES.filter((name) => values[name] === 'true').map((name) => `--${name}`));
  return {
    targets: targetsOf(values, parsed.values.get('set') ?? [], hasStandby),
    faults: [...FAULTS]
      .filter(([name, { family }]) => mix.includes(name) || mix.includes(family))
      .filter(([, { needs }]) => !needs.some((one) => lacking.includes(one)))
      .filter(([name]) => !isPair || FAULTS_OF_A_PAIR.includes(name))
      .map(([name]) => name),
    workloads: [
      ...listOf('workload', valueOf('workloads'), WORKLOADS),
      ...(hasSmallDisks ? (['bulk', 'dead'] as const) : []),
      ...(hasMinio ? (['lagging'] as const) : []),
    ],
    clients,
    remotingJars: jars === undefined ? undefined : resolve(jars),
    hasRemotingDefaults,
    timeMs,
    rounds:
      values.rounds === undefined ? Infinity : number('rounds', values.rounds, count, 1, 100_000),
    rate,
    holdMs: number('hold', valueOf('hold'), ms, 100, 600_000),
    timeoutMs: number('timeout', valueOf('timeout'), ms, 10_000, 3_600_000),
    seed,
    directory: resolve(
      values.out ?? `raftmq-chaos/${new Date().toISOString().slice(0, 19).replaceAll(':', '-')}`,
    ),
    command: ['raftmq chaos', ...words, `--seed ${seed}`].join(' '),
  };
}

function hasRemotingClient(directory = ''): boolean {
  return (
    existsSync(directory) &&
    readdirSync(directory).some((name) => /^rocketmq-client-.*\.jar$/.test(name))
  );
}

function targetsOf(values: Values, assignments: readonly string[], hasStandby: boolean): Target[] {
  const isPair = values.pair === 'true';
  const hasWitness = values.witness === 'true';
  const replicas =
    isPair || hasWitness
      ? 2
      : Number(known('number of replicas', values.replicas ?? '3', ['3', '5']));
  const settings = assignments.map((setting) => {
    const [, name, value] = /^(\w+)=(.*)$/.exec(setting) ?? [];
    if (name === undefined) throw new Error(`--set ${setting}: write it as name=value`);
    return [name, value] as const;
  });
  const refuse = (reason: string, ...flags: (keyof typeof values)[]): void => {
    for (const flag of flags)
      if (values[flag] !== undefined) throw new Error(`--${flag} ${reason}`);
  };
  if (isPair)
    refuse(
      'cannot be used with --pair',
      'durability',
      'replicas',
      'switchover',
      'endpoints',
      'rocketmq',
    );
  if (hasWitness)
    refuse(
      'cannot be used with --witness',
      'pair',
      'replicas',
      'old-build',
      'endpoints',
      'rocketmq',
    );
  if (values['old-build'] !== undefined)
    refuse(
      'cannot be used with --old-build',
      'pair',
      'secure',
      'switchover',
      'endpoints',
      'rocketmq',
    );
  const hasNeighbor = values['two-groups'] === 'true';
  if (values.secure !== 'true') refuse('needs --secure', 'two-groups');
  if (hasNeighbor) refuse('cannot be used with --two-groups', 'switchover', 'minio');
  const diskSize = values['small-disks'];
  if (diskSize !== undefined)
    refuse(
      'cannot be used with --small-disks',
      'durability',
      'pair',
      'secure',
      'switchover',
      'old-build',
      'endpoints',
      'rocketmq',
    );
  if (values.minio !== undefined)
    refuse(
      'cannot be used with --minio',
      'durability',
      'small-disks',
      'switchover',
      'endpoints',
      'rocketmq',
    );
  // In the other modes, the active cluster may lose messages that the standby already has.
  const modes =
    values.durability ?? (hasStandby || isPair || diskSize || values.minio ? 'SYNC_FLUSH' : 'all');
  if (hasStandby && modes !== 'SYNC_FLUSH')
    refuse('must be SYNC_FLUSH with --switchover', 'durability');
  if (hasStandby) refuse('cannot be used with --switchover', 'endpoints', 'rocketmq');
  if ((values.endpoints ?? values.rocketmq) !== undefined)
    refuse('needs a local RaftMQ cluster', 'remoting-jars', 'secure');
  if (values.endpoints !== undefined) {
    refuse('cannot be used with --endpoints', 'rocketmq', 'durability', 'replicas', 'set');
    if (values.control === undefined)
      throw new Error('--endpoints needs --control, a command that kills and starts its brokers');
    return [externalTarget(values.endpoints, values['broker-group'] ?? 'broker-a', values.control)];
  }
  refuse('needs --endpoints', 'control', 'broker-group');
  if (values.rocketmq !== undefined) {
    refuse('cannot be used with --rocketmq', 'durability', 'replicas');
    return [rocketMqTarget(values.rocketmq, Object.fromEntries(settings))];
  }
  return listOf('durability', modes, MODES).map((durability) =>
    localTarget(durability, replicas, Object.fromEntries(settings), {
      hasWitness,
      hasStandby,
      hasNeighbor,
      isSecure: values.secure === 'true',
      hasRemotingDefaults: values['remoting-defaults'] === 'true',
      // A name without a slash is looked up in PATH.
      minioProgram: values.minio?.includes('/') ? resolve(values.minio) : values.minio,
      oldBuild: values['old-build'],
      diskBytes:
        diskSize === undefined
          ? undefined
          : number('small-disks', diskSize, bytes, 2 ** 27, 2 ** 33),
    }),
  );
}

function known<T extends string>(what: string, word: string, words: readonly T[]): T {
  if (words.includes(word as T)) return word as T;
  throw new Error(`unknown ${what} "${word}"; did you mean "${nearest(word, words)}"?`);
}

function listOf<T extends string>(what: string, text: string, words: readonly T[]): readonly T[] {
  return text === 'all'
    ? words
    : [...new Set(text.split(','))].map((word) => known(what, word, words));
}

function number(flag: string, text: string, kind: typeof count, min: number, max: number): number {
  try {
    return kind({ default: min, min, max, doc: '' }).parse(text);
  } catch (error) {
    throw new Error(
      `--${flag} ${text}: ${errorText(error)}${kind === ms ? ' (a bare number is milliseconds)' : ''}`,
    );
  }
}

function quoted(word: string): string {
  return /^[\w,=./+-]+$/.test(word) ? word : `'${word.replaceAll("'", `'\\''`)}'`;
}
