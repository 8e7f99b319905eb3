import { randomInt } from 'node:crypto';
import { resolve } from 'node:path';
import { parseArgs } from 'node:util';
import { count, errorText, ms, nearest } from '@raftmq/base';
import { apacheSdkPath } from './clients/apache-sdk.js';
import { CLIENTS, type ClientName } from './clients/sdk.js';
import { FAMILIES, FAULTS } from './faults/catalog.js';
import { WORKLOADS, type Workload } from './history/events.js';
import { externalTarget } from './targets/external.js';
import { localTarget } from './targets/local.js';
import { DURABILITIES, type Durability } from './targets/raftmq-cluster.js';
import { rocketMqTarget } from './targets/rocketmq.js';
import { type Target } from './targets/target.js';

/** The judges hold a history in memory. */
export const MESSAGES_MAX = 1_000_000;

const MODES = Object.keys(DURABILITIES) as Durability[];

export const HELP = `raftmq chaos: breaks a cluster of real processes while real clients use it, and judges what they were told

usage: raftmq chaos [--time T | --rounds N] [--mix FAULTS] [FLAG ...]

  --time T          how long faults go on, as 90s or 60m (default 5m). Ctrl-C ends them early; the verdict still comes
  --rounds N        instead: until each kind of fault has struck N times
  --mix LIST        faults or families of them, as below, separated by commas (default all)
  --workloads LIST  ${WORKLOADS.join(', ')} (default all)
  --clients LIST    raftmq (@raftmq/client), apache (the official SDK, rocketmq-client-nodejs) (default all)
  --durability LIST ${MODES.join(', ')}: the flushDiskType, behind ASYNC+
                    with brokerRole ASYNC (default all: the first gets three quarters of the time)
  --replicas N      3 or 5 (default 3)
  --set NAME=VALUE  a setting of the brokers; may be repeated. The judges are not told
  --rate N          messages a second (default 200)
  --hold T          a fault lasts between half of this and all of it (default 5s); below 1s the next comes sooner too
  --patience T      longest wait for the cluster to come back, and for a missing message (default 150s)
  --seed N          decides the order of faults and their victims; timing cannot be repeated
  --out DIRECTORY   for report.html, summary.json, histories and logs (default raftmq-chaos/ and the time)

Instead of a cluster of its own:
  --rocketmq DIRECTORY  Apache RocketMQ 5, started from this installation (takes Java 17)
  --endpoints ADDRESS   a cluster of RaftMQ that runs already, and may be broken; with
  --control COMMAND     which is run as: COMMAND kill|stop|start|pause|unpause GROUP-ID
  --broker-group NAME   (default broker-a)

${Object.entries(FAMILIES)
  .flatMap(([family, kinds]) => [
    family,
    ...Object.entries(kinds).map(([name, { what }]) => `  ${name.padEnd(17)} ${what}`),
  ])
  .join('\n')}

Exit code 0: every promise held. 1: not so, or the cluster did not start. 2: wrong usage.
`;

const FLAGS = {
  time: { type: 'string' },
  rounds: { type: 'string' },
  mix: { type: 'string', default: 'all' },
  workloads: { type: 'string', default: 'all' },
  clients: { type: 'string', default: 'all' },
  durability: { type: 'string' },
  replicas: { type: 'string' },
  set: { type: 'string', multiple: true },
  rate: { type: 'string', default: '200' },
  hold: { type: 'string', default: '5s' },
  timeout: { type: 'string', default: '150s' },
  seed: { type: 'string' },
  out: { type: 'string' },
  rocketmq: { type: 'string' },
  endpoints: { type: 'string' },
  control: { type: 'string' },
  'broker-group': { type: 'string' },
  help: { type: 'boolean', short: 'h' },
} as const;

export interface Options {
  readonly targets: readonly Target[];
  readonly faults: readonly string[];
  readonly workloads: readonly Workload[];
  readonly clients: readonly ClientName[];
  /** One of the two is Infinity. */
  readonly timeMs: number;
  readonly rounds: number;
  readonly rate: number;
  readonly holdMs: number;
  readonly timeoutMs: number;
  readonly seed: number;
  readonly directory: string;
  /** What repeats the run. */
  readonly command: string;
}

/** @returns null when help is asked for. @throws Error that says what is wrong */
export function readOptions(argv: readonly string[]): Options | null {
  const args = [...argv];
  const given = parseArgs({ args, options: FLAGS, strict: false, tokens: true }).tokens.filter(
    (token) => token.kind === 'option',
  );
  for (const { name } of given) known('flag', name, Object.keys(FLAGS));
  const { values } = parseArgs({ args, options: FLAGS });
  if (values.help === true) return null;
  if (values.time !== undefined && values.rounds !== undefined)
    throw new Error('give --time or --rounds, not both');

  const rate = number('rate', values.rate, count, 10, 20_000);
  const timeMs =
    values.rounds === undefined
      ? number('time', values.time ?? '5m', ms, 5_000, 86_400_000)
      : Infinity;
  if (timeMs < Infinity && (rate * timeMs) / 1000 > MESSAGES_MAX)
    throw new Error(
      `a run judges ${MESSAGES_MAX} messages at most: lower --rate or --time, and run it several times`,
    );
  const clients = listOf('client', values.clients, CLIENTS);
  if (clients.includes('apache') && apacheSdkPath() === null)
    throw new Error(
      'the official SDK is not installed: run "npm install rocketmq-client-nodejs" here, or go without it by --clients raftmq',
    );
  const mix = listOf('fault', values.mix, [...FAULTS.keys(), ...Object.keys(FAMILIES)]);
  const seed =
    values.seed === undefined ? randomInt(1e6) : number('seed', values.seed, count, 0, 2 ** 32);
  const words = given
    .filter(({ name }) => name !== 'out' && name !== 'seed')
    .map(({ name, value = '' }) => `--${name} ${quoted(value)}`);
  return {
    targets: targetsOf(values),
    faults: [...FAULTS]
      .filter(([name, { family }]) => mix.includes(name) || mix.includes(family))
      .map(([name]) => name),
    workloads: listOf('workload', values.workloads, WORKLOADS),
    clients,
    timeMs,
    rounds:
      values.rounds === undefined ? Infinity : number('rounds', values.rounds, count, 1, 100_000),
    rate,
    holdMs: number('hold', values.hold, ms, 100, 600_000),
    timeoutMs: number('patience', values.timeout, ms, 10_000, 3_600_000),
    seed,
    directory: resolve(
      values.out ?? `raftmq-chaos/${new Date().toISOString().slice(0, 19).replaceAll(':', '-')}`,
    ),
    command: ['raftmq chaos', ...words, `--seed ${seed}`].join(' '),
  };
}

function targetsOf(
  values: ReturnType<typeof parseArgs<{ options: typeof FLAGS }>>['values'],
): Target[] {
  const replicas = Number(known('number of replicas', values.replicas ?? '3', ['3', '5']));
  const settings = (values.set ?? []).map((setting) => {
    const [, name, value] = /^(\w+)=(.*)$/.exec(setting) ?? [];
    if (name === undefined) throw new Error(`--set ${setting}: write it as name=value`);
    return [name, value] as const;
  });
  const refuse = (why: string, ...flags: (keyof typeof values)[]): void => {
    for (const flag of flags) if (values[flag] !== undefined) throw new Error(`--${flag} ${why}`);
  };
  if (values.endpoints !== undefined) {
    refuse('does not go with --endpoints', 'rocketmq', 'durability', 'replicas', 'set');
    if (values.control === undefined)
      throw new Error('--endpoints needs --control, a command that kills and starts its brokers');
    return [externalTarget(values.endpoints, values['broker-group'] ?? 'broker-a', values.control)];
  }
  refuse('needs --endpoints', 'control', 'broker-group');
  if (values.rocketmq !== undefined) {
    refuse('does not go with --rocketmq', 'durability', 'replicas');
    return [rocketMqTarget(values.rocketmq, Object.fromEntries(settings))];
  }
  return listOf('durability', values.durability ?? 'all', MODES).map((durability) =>
    localTarget(durability, replicas, Object.fromEntries(settings)),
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
