import { parseArgs } from 'node:util';
import { errorText, nearest } from '@raftmq/base';
import { isMutation, mutations, type Mutation } from '../cluster/mutations.js';
import { testMutations } from './mutation-testing.js';
import { mutatedProgram } from './mutated-program.js';
import { failureReport } from './report.js';
import { type RunResult, type WorkloadName } from './run-seed.js';

const HELP = `raftmq sim: runs a broker group's replication on simulated machines, with faults, and checks its promises

usage: raftmq sim [--seed N | --seeds N [--from S]] [--workload W] [--trace] [--mutation NAME] [--json]
       raftmq sim --mutation all [--workload W]

  --workload W  raft (replication alone), broker (messages, deliveries and their clients on it), groups (two such broker
                groups of one cluster), replicas (a group whose replicas come and go),
                or all of them one after the other (default)
  --seed N      run one seed
  --seeds N     run N seeds (default 100)
  --from S      the first of them; without it, one is made from the date
  --trace       print every event of the virtual world
  --mutation NAME  plant a mistake on purpose, and expect it to be found. With several names, separated by commas, or
                all: a table with the first seed that finds each (by default of 2000 seeds from 0)
${Object.entries(mutations)
  .map(([name, { what }]) => `                  ${name.padEnd(24)} ${what}`)
  .join('\n')}
  --json        print the summary as one line of JSON

Exit code 0: every invariant held (or the planted mistake was found). 1: not so. 2: wrong usage.
`;

const WORKLOADS: readonly WorkloadName[] = ['raft', 'broker', 'groups', 'replicas'];

interface SimArguments {
  readonly seeds: readonly number[];
  readonly workloads: readonly WorkloadName[];
  readonly trace: boolean;
  readonly mutation: Mutation | null;
  /** Mistakes to make a table of, instead. */
  readonly hunted: readonly Mutation[];
  readonly json: boolean;
}

/** Sums over several runs. */
interface Totals {
  seeds: number;
  virtualMs: number;
  steps: number;
  faults: number;
  entries: number;
  acked: number;
  reads: number;
  installs: number;
  replicaChanges: number;
}

/**
 * The command `raftmq sim`. Prints to stdout and stderr.
 * @param argv what follows the command's name
 * @returns the exit code
 */
export async function main(argv: readonly string[]): Promise<number> {
  let parsed: SimArguments | null;
  try {
    parsed = parse(argv);
  } catch (error) {
    process.stderr.write(`raftmq sim: ${errorText(error)}\n\n${HELP}`);
    return 2;
  }
  if (parsed === null) {
    process.stdout.write(HELP);
    return 0;
  }
  if (parsed.hunted.length > 0) return (await testMutations(parsed.hunted, parsed.seeds)) ? 0 : 1;
  const runSeed = mutatedProgram(parsed.mutation);
  const startedAtMs = performance.now();
  const totals: Totals = {
    seeds: 0,
    virtualMs: 0,
    steps: 0,
    faults: 0,
    entries: 0,
    acked: 0,
    reads: 0,
    installs: 0,
    replicaChanges: 0,
  };
  let failed: RunResult | null = null;
  const runs = parsed.seeds.flatMap((seed) =>
    parsed.workloads.map((workload) => ({ seed, workload })),
  );
  for (const run of runs) {
    const result = await runSeed({
      ...run,
      mutation: parsed.mutation,
      trace: parsed.trace ? (line) => void process.stdout.write(line + '\n') : null,
    });
    add(totals, result);
    if (result.failure !== null) {
      failed = result;
      break;
    }
    if (totals.seeds % 10 === 0) progress(totals, runs.length, performance.now() - startedAtMs);
    // Lets signals and streams have their turn.
    await new Promise<void>((resolve) => setImmediate(resolve));
  }
  if (process.stderr.isTTY) process.stderr.write('\n');
  if (failed !== null) process.stdout.write(failureReport(failed, parsed.mutation) + '\n');
  process.stdout.write(
    summary(totals, failed, performance.now() - startedAtMs, parsed.json) + '\n',
  );
  return (failed !== null) === (parsed.mutation !== null) ? 0 : 1;
}

const FLAGS = {
  seed: { type: 'string' },
  seeds: { type: 'string' },
  from: { type: 'string' },
  trace: { type: 'boolean', default: false },
  workload: { type: 'string', default: 'all' },
  mutation: { type: 'string' },
  json: { type: 'boolean', default: false },
  help: { type: 'boolean', default: false },
} as const;

function parse(argv: readonly string[]): SimArguments | null {
  const args = [...argv];
  for (const token of parseArgs({ args, options: FLAGS, strict: false, tokens: true }).tokens) {
    if (token.kind !== 'option' || Object.hasOwn(FLAGS, token.name)) continue;
    const near = nearest(token.name, Object.keys(FLAGS));
    throw new Error(`unknown flag ${token.rawName}; did you mean --${near}?`);
  }
  const { values } = parseArgs({ args, options: FLAGS });
  if (values.help) return null;
  if (values.seed !== undefined && (values.seeds !== undefined || values.from !== undefined)) {
    throw new Error('--seed runs one seed: leave --seeds and --from away');
  }
  const named = mutationsOf(values.mutation, values.workload);
  const mutation = named.length === 1 ? named[0]! : null;
  const hunted = mutation === null ? named : [];
  const { trace, json } = values;
  const workloads = workloadsOf(values.workload, mutation);
  if (values.seed !== undefined)
    return { seeds: [whole('--seed', values.seed)], workloads, trace, mutation, hunted, json };
  const usual =
    hunted.length > 0 ? { from: 0, count: 2000 } : { from: Date.now() % 1_000_000_000, count: 100 };
  const from = values.from === undefined ? usual.from : whole('--from', values.from);
  const count = values.seeds === undefined ? usual.count : whole('--seeds', values.seeds);
  return {
    seeds: Array.from({ length: count }, (_, i) => from + i),
    workloads,
    trace,
    mutation,
    hunted,
    json,
  };
}

function mutationsOf(text: string | undefined, workload: string): readonly Mutation[] {
  const all = Object.keys(mutations).filter(isMutation);
  if (text === 'all')
    return all.filter((one) => ['all', mutations[one].workload].includes(workload));
  return (text?.split(',') ?? []).map((name) => {
    if (isMutation(name)) return name;
    throw new Error(`there is no mistake "${name}" to plant; did you mean ${nearest(name, all)}?`);
  });
}

/** A mistake in the broker's state is looked for where there is one. */
function workloadsOf(name: string, mutation: Mutation | null): readonly WorkloadName[] {
  const known = WORKLOADS.find((one) => one === name);
  if (known !== undefined) return [known];
  if (name !== 'all')
    throw new Error(`--workload must be ${WORKLOADS.join(', ')} or all, not "${name}"`);
  if (mutation !== null) return [mutations[mutation].workload];
  return WORKLOADS;
}

function whole(flag: string, text: string): number {
  const value = Number(text);
  if (!Number.isSafeInteger(value) || value < 0)
    throw new Error(`${flag} must be a whole number from 0 on, not "${text}"`);
  return value;
}

function add(totals: Totals, result: RunResult): void {
  totals.seeds++;
  totals.virtualMs += result.virtualMs;
  totals.steps += result.steps;
  totals.faults += result.faultsInjected;
  totals.entries += result.entriesCommitted;
  totals.acked += result.valuesAcked;
  totals.reads += result.readsServed;
  totals.replicaChanges += result.replicaChanges;
  totals.installs += result.installs;
}

function progress(totals: Totals, count: number, elapsedMs: number): void {
  const line = `${totals.seeds}/${count} seeds, ${((totals.seeds / elapsedMs) * 1000).toFixed(1)}/s, ${totals.faults} faults, ${totals.entries} entries`;
  if (process.stderr.isTTY) process.stderr.write(`\r${line}  `);
  else if (totals.seeds % 100 === 0) process.stderr.write(line + '\n');
}

function summary(
  totals: Totals,
  failed: RunResult | null,
  elapsedMs: number,
  json: boolean,
): string {
  if (json) {
    return JSON.stringify({
      seeds: totals.seeds,
      failedSeed: failed?.seed ?? null,
      invariant: failed?.failure?.invariant ?? null,
      virtualSeconds: Math.round(totals.virtualMs / 1000),
      events: totals.steps,
      faults: totals.faults,
      entriesCommitted: totals.entries,
      valuesAcked: totals.acked,
      readsServed: totals.reads,
      statesTakenOver: totals.installs,
      replicaChanges: totals.replicaChanges,
      elapsedSeconds: Math.round(elapsedMs) / 1000,
    });
  }
  const perSecond = (totals.seeds / elapsedMs) * 1000;
  return (
    `${totals.seeds} runs in ${(elapsedMs / 1000).toFixed(1)} s (${perSecond.toFixed(1)}/s): ` +
    `${(totals.virtualMs / 1000).toFixed(0)} virtual seconds, ${totals.steps} events, ${totals.faults} faults, ` +
    `${totals.entries} entries committed, ${totals.acked} values acknowledged, ${totals.reads} reads, ${totals.installs} states taken over, ${totals.replicaChanges} changes of replicas; ` +
    (failed === null
      ? 'all invariants held'
      : `seed ${failed.seed} broke ${failed.failure!.invariant}`)
  );
}
