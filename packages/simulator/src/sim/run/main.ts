import { errorText, nearest } from '@raftmq/base';
import { type CommandSpec, parseArguments } from '@raftmq/base/arguments';
import { NO_LANES, type LaneCounts } from '../../model/lane-ledger.js';
import {
  isMutation,
  mutations,
  mutationSeeds,
  needsRemoting,
  type Mutation,
} from '../cluster/mutations.js';
import { testMutations } from './mutation-testing.js';
import { mutatedProgram } from './mutated-program.js';
import { failureReport } from './report.js';
import { type RunResult, type WorkloadName } from './run-seed.js';

const WORKLOADS: readonly WorkloadName[] = [
  'raft',
  'broker',
  'groups',
  'replicas',
  'pairs',
  'disks',
  'subscriptions',
  'deployments',
  'archive',
  'clocks',
  'modes',
  'lanes',
  'witness',
  'recovery',
  'failover',
];

const COMMAND = {
  name: 'sim',
  summary: 'Run the deterministic simulator and check its invariants',
  example: 'raftmq sim --workload broker --seeds 200',
  options: {
    workload: {
      value: 'NAME',
      doc:
        'raft (replication only), broker (messaging and clients on top of it), groups (two ' +
        'broker groups), replicas (membership changes), pairs (master-slave pairs and follower ' +
        'reads), disks (damaged and slow disks), subscriptions (members that change their filters), ' +
        'deployments (such members on pairs and on two broker groups), archive (archive files ' +
        'and the S3 tier), clocks (steps and corrections), ' +
        'modes (client rebalancing, server-side PULL and POP), lanes (releases ' +
        'with a canary lane), witness (two replicas and a witness), recovery (disasters and ' +
        '"raftmq raft recover"), failover (what "raftmq doctor" says about single failures), or all',
      default: 'all',
      choices: [...WORKLOADS, 'all'],
    },
    protocols: {
      value: 'NAME',
      doc: 'the client protocols of the broker workload: grpc, or both (gRPC and remoting). With both, the groups workload has a lane',
      default: 'both in half of the seeds',
      choices: ['grpc', 'both'],
    },
    seed: { value: 'N', doc: 'run only this seed' },
    seeds: { value: 'N', doc: 'number of seeds to run', default: '100' },
    from: {
      value: 'N',
      doc: 'the first seed',
      default: 'derived from the current time; for a mutation, a seed known to detect it',
    },
    trace: { doc: 'print every simulated event' },
    mutation: {
      value: 'LIST',
      doc:
        'inject a bug, and expect the checkers to detect it. With several comma-separated names ' +
        'or "all", print the first seed that detects each (by default among 2000 seeds)',
      choices: [...Object.keys(mutations), 'all'],
    },
    json: { doc: 'print the summary as one line of JSON' },
  },
  notes: [
    [
      'Mutations:',
      ...Object.entries(mutations).map(([name, { what }]) => `  ${name.padEnd(25)} ${what}`),
    ].join('\n'),
    'Exit codes: 0 all invariants held (with --mutation: the bug was detected), 1 otherwise, ' +
      '2 usage error.',
  ],
} satisfies CommandSpec;

interface SimArguments {
  /** The seeds to run with a mutation, or without one. */
  readonly seedsFor: (mutation: Mutation | null) => readonly number[];
  readonly workloads: readonly WorkloadName[];
  /** See `RunOptions.remoting`. */
  readonly remoting: boolean | undefined;
  readonly trace: boolean;
  readonly mutation: Mutation | null;
  /** Mutations to test one by one, instead of a single run. */
  readonly tested: readonly Mutation[];
  readonly json: boolean;
}

/** Totals over several runs. */
interface Totals {
  seeds: number;
  virtualMs: number;
  steps: number;
  faults: number;
  entries: number;
  acked: number;
  reads: number;
  remotingSends: number;
  remotingDeliveries: number;
  installs: number;
  replicaChanges: number;
  pops: number;
  overlaps: number;
  deferrals: number;
  promotions: number;
  readonly lanes: LaneCounts;
}

/**
 * The command `raftmq sim`. Prints to stdout and stderr.
 * @param argv what follows the command's name
 * @returns the exit code
 */
export async function main(argv: readonly string[]): Promise<number> {
  let parsed: SimArguments | string;
  try {
    parsed = parse(argv);
  } catch (error) {
    process.stderr.write(`raftmq sim: ${errorText(error)}\n`);
    return 2;
  }
  if (typeof parsed === 'string') {
    process.stdout.write(parsed);
    return 0;
  }
  if (parsed.tested.length > 0)
    return (await testMutations(parsed.tested, parsed.seedsFor)) ? 0 : 1;
  const runSeed = mutatedProgram(parsed.mutation);
  const startedAtMs = performance.now();
  let reportedAtMs = startedAtMs;
  const totals: Totals = {
    seeds: 0,
    virtualMs: 0,
    steps: 0,
    faults: 0,
    entries: 0,
    acked: 0,
    reads: 0,
    remotingSends: 0,
    remotingDeliveries: 0,
    installs: 0,
    replicaChanges: 0,
    pops: 0,
    overlaps: 0,
    deferrals: 0,
    promotions: 0,
    lanes: { ...NO_LANES },
  };
  let failed: RunResult | null = null;
  const runs = parsed
    .seedsFor(parsed.mutation)
    .flatMap((seed) => parsed.workloads.map((workload) => ({ seed, workload })));
  for (const run of runs) {
    const result = await runSeed({
      ...run,
      remoting: parsed.remoting,
      mutation: parsed.mutation,
      trace: parsed.trace ? (line) => void process.stdout.write(line + '\n') : null,
    });
    add(totals, result);
    if (result.failure !== null) {
      failed = result;
      break;
    }
    if (performance.now() - reportedAtMs >= (process.stderr.isTTY ? 200 : 15_000)) {
      reportedAtMs = performance.now();
      progress(totals, runs.length, reportedAtMs - startedAtMs);
    }
    // Yield to the event loop, for signals and output.
    await new Promise<void>((resolve) => setImmediate(resolve));
  }
  if (process.stderr.isTTY) process.stderr.write('\n');
  if (failed !== null) process.stdout.write(failureReport(failed, parsed.mutation) + '\n');
  process.stdout.write(
    summary(totals, failed, performance.now() - startedAtMs, parsed.json) + '\n',
  );
  return (failed !== null) === (parsed.mutation !== null) ? 0 : 1;
}

/** @returns the arguments, or text to print instead (help or shell completions) */
function parse(argv: readonly string[]): SimArguments | string {
  const parsed = parseArguments(COMMAND, argv);
  if (parsed.kind === 'print') return parsed.text;
  const values: Partial<Record<keyof typeof COMMAND.options, string>> = Object.fromEntries(
    [...parsed.values].map(([name, [value]]) => [name, value]),
  );
  const { workload = COMMAND.options.workload.default } = values;
  if (values.seed !== undefined && (values.seeds !== undefined || values.from !== undefined)) {
    throw new Error('--seed cannot be used with --seeds or --from');
  }
  const named = mutationsOf(values.mutation, workload);
  const mutation = named.length === 1 && values.mutation !== 'all' ? named[0]! : null;
  const tested = mutation === null ? named : [];
  const trace = values.trace === 'true';
  const json = values.json === 'true';
  const workloads = workloadsOf(workload, mutation);
  const remoting = remotingOf(values.protocols, mutation);
  const seed = whole('--seed', values.seed);
  const given = seed ?? whole('--from', values.from);
  const count =
    seed === null ? (whole('--seeds', values.seeds) ?? (tested.length > 0 ? 2000 : 100)) : 1;
  const seedsFor = (one: Mutation | null): number[] => {
    const from = given ?? (one === null ? Date.now() % 1_000_000_000 : mutationSeeds[one]);
    return Array.from({ length: count }, (_, i) => from + i);
  };
  return { seedsFor, workloads, remoting, trace, mutation, tested, json };
}

function mutationsOf(text: string | undefined, workload: string): readonly Mutation[] {
  const all = Object.keys(mutations).filter(isMutation);
  if (text === 'all')
    return all.filter((one) => ['all', mutations[one].workload].includes(workload));
  return (text?.split(',') ?? []).map((name) => {
    if (isMutation(name)) return name;
    throw new Error(`unknown mutation "${name}"; did you mean ${nearest(name, all)}?`);
  });
}

/** By default, a mutation runs with the workload that can detect it. */
function workloadsOf(name: string, mutation: Mutation | null): readonly WorkloadName[] {
  const known = WORKLOADS.find((one) => one === name);
  if (known !== undefined) return [known];
  if (name !== 'all')
    throw new Error(`--workload must be ${WORKLOADS.join(', ')} or all, not "${name}"`);
  if (mutation !== null) return [mutations[mutation].workload];
  return WORKLOADS;
}

/** By default, a mutation runs with the protocols that can detect it. */
function remotingOf(name: string | undefined, mutation: Mutation | null): boolean | undefined {
  if (name === undefined) return mutation === null ? undefined : needsRemoting(mutation);
  if (name === 'grpc' || name === 'both') return name === 'both';
  throw new Error(`--protocols must be grpc or both, not "${name}"`);
}

function whole(flag: string, text: string | undefined): number | null {
  if (text === undefined) return null;
  const value = Number(text);
  if (!Number.isSafeInteger(value) || value < 0)
    throw new Error(`${flag} must be a non-negative integer, not "${text}"`);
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
  totals.remotingSends += result.remotingSends;
  totals.remotingDeliveries += result.remotingDeliveries;
  totals.replicaChanges += result.replicaChanges;
  totals.installs += result.installs;
  totals.pops += result.pops;
  totals.overlaps += result.overlaps;
  totals.deferrals += result.deferrals;
  totals.promotions += result.promotions;
  for (const name of Object.keys(NO_LANES) as (keyof LaneCounts)[])
    totals.lanes[name] += result.lanes[name];
}

function progress(totals: Totals, count: number, elapsedMs: number): void {
  const line = `${totals.seeds}/${count} seeds, ${((totals.seeds / elapsedMs) * 1000).toFixed(1)}/s, ${totals.faults} faults, ${totals.entries} entries`;
  if (process.stderr.isTTY) process.stderr.write(`\r${line}  `);
  else process.stderr.write(line + '\n');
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
      remotingSends: totals.remotingSends,
      remotingDeliveries: totals.remotingDeliveries,
      statesTakenOver: totals.installs,
      replicaChanges: totals.replicaChanges,
      pops: totals.pops,
      overlaps: totals.overlaps,
      deferrals: totals.deferrals,
      promotions: totals.promotions,
      lanes: totals.lanes,
      elapsedSeconds: Math.round(elapsedMs) / 1000,
    });
  }
  const perSecond = (totals.seeds / elapsedMs) * 1000;
  return (
    `${totals.seeds} runs in ${(elapsedMs / 1000).toFixed(1)} s (${perSecond.toFixed(1)}/s): ` +
    `${(totals.virtualMs / 1000).toFixed(0)} virtual seconds, ${totals.steps} events, ${totals.faults} faults, ` +
    `${totals.entries} entries committed, ${totals.acked} values acknowledged, ${totals.reads} reads, ` +
    `${totals.remotingSends} remoting sends, ${totals.remotingDeliveries} remoting deliveries, ${totals.installs} snapshots installed, ${totals.replicaChanges} membership changes, ` +
    `${totals.pops} popped, ${totals.overlaps} overlaps, ${totals.deferrals} deferrals, ${totals.promotions} promotions, ${totals.lanes.closed} lanes closed; ` +
    (failed === null
      ? 'all invariants held'
      : `seed ${failed.seed} violated ${failed.failure!.invariant}`)
  );
}
