/*
 * Runs one seed of one workload: draws the scenario, runs both phases, and returns the first
 * invariant violation.
 *
 * The result depends only on the seed, the workload and the mutation. Called by `raftmq sim`
 * (main.ts), by mutation testing, and by test/sim.
 */
import { createPrng, errorText, type Prng } from '@raftmq/base';
import { NO_LANES, type LaneCounts } from '../../model/lane-ledger.js';
import { ArchiveLoad } from '../archive/archive-load.js';
import { withArchive } from '../archive/archive-scenario.js';
import { type BrokerApplication } from '../broker/broker-application.js';
import { BrokerLoad } from '../broker/broker-load.js';
import {
  drawBrokerScenario,
  withSharedRuns,
  type BrokerScenario,
} from '../broker/broker-scenario.js';
import {
  withChangingSubscriptions,
  withOnlyDeployments,
} from '../broker/changing-subscriptions.js';
import { withClockSteps } from '../broker/clock-operator.js';
import { withConsumeModes } from '../broker/consume-modes.js';
import { withLane, withOnlyReleases, withSharedLane } from '../broker/lane-operator.js';
import { withFollowerReads, withRemoting } from '../broker/remoting-scenario.js';
import { withBias, withDamagedTail, withLogDamage } from '../cluster/scenario-bias.js';
import { Cluster } from '../cluster/cluster.js';
import { withLastingFault } from '../cluster/lasting-fault.js';
import { type LoadCounts } from '../cluster/load.js';
import { type Mutation } from '../cluster/mutations.js';
import { drawScenario, withReplicaChanges, type Scenario } from '../cluster/scenario.js';
import { onlyGroup } from '../groups/only-group.js';
import { TwoGroups } from '../groups/two-groups.js';
import { Pair, withPair } from '../pairs/pair.js';
import { CheckedGroup, failoverScenario } from '../failover/checked-group.js';
import { RecoveredGroup } from '../recovery/recovered-group.js';
import { withRecoveries } from '../recovery/recovery-scenario.js';
import { ValueLoad } from '../values/value-load.js';
import { withWitness } from '../cluster/witness-scenario.js';
import { type Violation, World } from '../world.js';

/**
 * What the simulated machines run. `raft`: replication with a checksum as state machine. `broker`:
 * the broker with its clients. `groups`: two broker groups of one cluster. `replicas`: membership
 * changes, with the broker for every fourth seed. `pairs`: a master-slave pair; every fourth seed
 * instead runs the broker with remoting consumers that read from followers. `disks`: storage faults
 * in every seed, under the `raft`, `broker` and `pairs` workloads. `subscriptions`: the broker with
 * members that change their filters, as in a fifth of the `broker` seeds without `remoting`.
 * `deployments`: only such members, on a pair, on two broker groups, or on two pairs. `archive`: the
 * broker with archive files and a bucket, on three replicas, a pair or a single broker. `modes`: the
 * broker with remoting groups in all three consume modes, and switches between them. `lanes`:
 * releases with a canary lane, on two broker groups for every fourth seed. `clocks`: the broker
 * with wall clocks that step by hours, and their correction. `witness`: the `raft` workload on two
 * replicas and a witness. `recovery`: disasters, and an operator who follows the recovery plan.
 * `failover`: lasting faults, and the failure of each member that the group is said to survive.
 */
export type WorkloadName =
  | 'raft'
  | 'broker'
  | 'groups'
  | 'replicas'
  | 'pairs'
  | 'disks'
  | 'subscriptions'
  | 'deployments'
  | 'archive'
  | 'clocks'
  | 'modes'
  | 'lanes'
  | 'witness'
  | 'recovery'
  | 'failover';

export interface RunOptions {
  readonly seed: number;
  /** `raft` when left out. */
  readonly workload?: WorkloadName;
  readonly mutation?: Mutation | null;
  /** Whether the `broker` workload also has remoting clients. Default: in half of the seeds. */
  readonly remoting?: boolean | undefined;
  /** Gets a line per event. */
  readonly trace?: ((line: string) => void) | null;
}

/** What one seed did. */
export interface RunResult {
  readonly seed: number;
  readonly workload: WorkloadName;
  readonly scenario: Scenario;
  readonly failure: RunFailure | null;
  readonly virtualMs: number;
  readonly steps: number;
  /** Equal for equal seeds, unless some code used real time or unseeded randomness. */
  readonly hash: number;
  readonly faultsInjected: number;
  readonly entriesCommitted: number;
  /** How often committed entries were lost, in a promotion or in power losses with ASYNC_FLUSH. */
  readonly losses: number;
  /** The number of snapshot installs. */
  readonly installs: number;
  readonly replicaChanges: number;
  readonly valuesAcked: number;
  readonly readsServed: number;
  /** The option `remoting` of this run. */
  readonly remoting: boolean | undefined;
  /** Messages that remoting producers had acknowledged, and that remoting consumers pulled. */
  readonly remotingSends: number;
  readonly remotingDeliveries: number;
  /** See {@link LoadCounts}. */
  readonly pops: number;
  readonly overlaps: number;
  readonly deferrals: number;
  readonly lanes: LaneCounts;
  readonly promotions: number;
  readonly coverage: Readonly<Record<string, number>>;
}

/** The two phases of a run: with faults (safety), then without faults (liveness). */
interface Phases {
  safetyPhase(): Promise<void>;
  livenessPhase(): Promise<void>;
}

/** What a run reports about one broker group. */
type Reported = Pick<
  Cluster,
  'scenario' | 'nemesis' | 'committed' | 'losses' | 'installs' | 'table'
> & {
  readonly operator: { readonly changes: number } | null;
  readonly pairOperator?: { readonly promotions: number } | null;
  readonly load: { readonly counts: LoadCounts };
};

interface RunFailure {
  readonly invariant: string;
  readonly message: string;
  readonly virtualMs: number;
  readonly step: number;
  readonly nodes: readonly string[];
  readonly recent: readonly string[];
}

/** Runs one seed. Never rejects: any error is reported in the result's `failure`. */
export async function runSeed(options: RunOptions): Promise<RunResult> {
  const world = new World(options.trace ?? null);
  return runners[options.workload ?? 'raft'](options, world);
}

const runners: Readonly<
  Record<WorkloadName, (options: RunOptions, world: World) => Promise<RunResult>>
> = {
  raft: runRaft,
  witness: runRaft,
  recovery: runRecovery,
  failover: runFailover,
  broker: runBroker,
  subscriptions: runBroker,
  archive: runBroker,
  clocks: runBroker,
  modes: runBroker,
  groups: runGroups,
  lanes: (options, world) => (options.seed % 4 === 3 ? runGroups : runBroker)(options, world),
  deployments: (options, world) => (options.seed % 2 === 0 ? runBroker : runGroups)(options, world),
  replicas: (options, world) => (options.seed % 4 === 3 ? runBroker : runRaft)(options, world),
  pairs: (options, world) => (options.seed % 4 === 3 ? runBroker : runPair)(options, world),
  disks: (options, world) => {
    const kind = options.seed % 8;
    return (kind === 6 ? runBroker : kind === 7 ? runPair : runRaft)(options, world);
  },
};

function adapted({ workload }: RunOptions, scenario: Scenario): Scenario {
  if (workload === 'disks') return withLogDamage(scenario);
  return workload === 'replicas' ? withReplicaChanges(scenario) : scenario;
}

/** By seed, in the `deployments` workload. The odd seeds have two broker groups. */
const PAIRS = ['lossy', undefined, 'lossy', 'lossless'] as const;

function brokerScenario({ seed, workload, remoting }: RunOptions, random: Prng): BrokerScenario {
  const drawn = drawBrokerScenario(seed, random.fork('broker scenario'));
  const scenario = workload === 'broker' && seed % 20 === 10 ? withSharedRuns(drawn) : drawn;
  if (workload === 'pairs') return withFollowerReads(scenario, random.fork('remoting scenario'));
  if (workload === 'archive') return withArchive(scenario, random.fork('archive scenario'));
  if (workload === 'clocks')
    return withClockSteps(withRemoting(scenario, random.fork('remoting')), random.fork('clocks'));
  if (workload === 'modes')
    return withConsumeModes(withRemoting(scenario, random.fork('remoting')), random.fork('modes'));
  if (workload === 'lanes')
    return withOnlyReleases(
      withSharedLane(withRemoting(scenario, random.fork('remoting')), random.fork('lane')),
    );
  if (workload === 'groups' && remoting === true)
    return withSharedLane(withRemoting(scenario, random.fork('remoting')), random.fork('lane'));
  const changes = random.fork('changing subscriptions');
  const mayChange = workload === 'broker' && remoting === undefined;
  const isDeployment = workload === 'deployments';
  if (isDeployment || workload === 'subscriptions' || (mayChange && changes.withProbability(0.2))) {
    const withClients = changes.withProbability(0.25) ? withFollowerReads : withRemoting;
    const changing = withChangingSubscriptions(withClients(scenario, changes), changes);
    return isDeployment ? withOnlyDeployments(changing, PAIRS[seed % 4]) : changing;
  }
  const hasRemoting =
    workload === 'broker' && (remoting ?? random.fork('protocols').withProbability(0.5));
  if (!hasRemoting) return scenario;
  const both = withRemoting(scenario, random.fork('remoting scenario'));
  return seed % 4 < 2 ? withLane(both, random.fork('lane scenario')) : both;
}

function raftScenario(options: RunOptions, random: Prng): Scenario {
  const { seed, workload } = options;
  const drawn = drawScenario(seed, random.fork('scenario'));
  if (workload === 'witness') return withWitness(drawn, random.fork('witness'));
  const lasting = random.fork('lasting fault scenario');
  if (workload !== 'disks') {
    const scenario = withBias(adapted(options, drawn));
    return seed % 20 === 7 ? withLastingFault(scenario, lasting, seed / 20) : scenario;
  }
  if (seed % 8 === 3) return withLastingFault(drawn, lasting, seed / 8);
  return seed % 8 === 4 ? withDamagedTail(drawn, random.fork('tail')) : withLogDamage(drawn);
}

function runRaft(options: RunOptions, world: World): Promise<RunResult> {
  const random = createPrng(options.seed);
  const scenario = raftScenario(options, random);
  const mutation = options.mutation ?? null;
  const cluster = new Cluster(
    world,
    scenario,
    random,
    mutation,
    (forLoad, acked) => new ValueLoad(world, forLoad, scenario, acked),
  );
  return run(options, world, [cluster], cluster);
}

function runPair(options: RunOptions, world: World): Promise<RunResult> {
  const random = createPrng(options.seed);
  const scenario = adapted(options, withPair(drawScenario(options.seed, random.fork('scenario'))));
  const pair = new Pair(world, scenario, random, options.mutation ?? null);
  return run(options, world, [pair], pair);
}

function runRecovery(options: RunOptions, world: World): Promise<RunResult> {
  const random = createPrng(options.seed);
  const drawn = drawScenario(options.seed, random.fork('scenario'));
  const scenario = withRecoveries(drawn, random.fork('recoveries'));
  const group = new RecoveredGroup(world, scenario, random, options.mutation ?? null);
  return run(options, world, [group], group);
}

function runFailover(options: RunOptions, world: World): Promise<RunResult> {
  const random = createPrng(options.seed);
  const scenario = failoverScenario(options.seed, random.fork('scenario'));
  const group = new CheckedGroup(world, scenario, random, options.mutation ?? null);
  return run(options, world, [group], group);
}

function runBroker(options: RunOptions, world: World): Promise<RunResult> {
  const random = createPrng(options.seed);
  const drawn = brokerScenario(options, random);
  const scenario = { ...drawn, cluster: adapted(options, drawn.cluster) };
  const mutation = options.mutation ?? null;
  const Load = options.workload === 'archive' ? ArchiveLoad : BrokerLoad;
  let load: BrokerLoad;
  const clusterContext =
    scenario.remoting === undefined
      ? null
      : onlyGroup(world, random.fork('only group'), scenario, () => ({
          nodes: cluster.nodes,
          load,
        }));
  const cluster: Cluster<BrokerApplication> = new Cluster<BrokerApplication>(
    world,
    scenario.cluster,
    random,
    mutation,
    (forLoad, acked) =>
      (load = new Load(world, forLoad, scenario, mutation, acked, clusterContext)),
  );
  return run(options, world, [cluster], cluster);
}

function runGroups(options: RunOptions, world: World): Promise<RunResult> {
  const random = createPrng(options.seed);
  const scenario = brokerScenario(options, random);
  const both = new TwoGroups(world, scenario, random, options.mutation ?? null);
  return run(
    options,
    world,
    both.groups.map(({ cluster }) => cluster),
    both,
  );
}

async function run(
  { seed, workload = 'raft', remoting }: RunOptions,
  world: World,
  clusters: readonly Reported[],
  phases: Phases,
): Promise<RunResult> {
  let failure: RunFailure | null = null;
  try {
    await phases.safetyPhase();
    await phases.livenessPhase();
  } catch (error) {
    failure = describe(error, world, clusters);
  }
  const sum = (count: (cluster: Reported) => number): number =>
    clusters.reduce((total, cluster) => total + count(cluster), 0);
  return {
    seed,
    workload,
    scenario: clusters[0]!.scenario,
    failure,
    virtualMs: world.nowMs,
    steps: world.steps,
    hash: world.hash,
    faultsInjected: sum(({ nemesis }) => nemesis.injected),
    entriesCommitted: sum(({ committed }) => committed.lastIndex),
    losses: sum(({ losses }) => losses),
    installs: sum(({ installs }) => installs),
    replicaChanges: sum(({ operator }) => operator?.changes ?? 0),
    valuesAcked: sum(({ load }) => load.counts.acked),
    readsServed: sum(({ load }) => load.counts.reads),
    remoting,
    remotingSends: sum(({ load }) => load.counts.remotingAcked ?? 0),
    remotingDeliveries: sum(({ load }) => load.counts.remotingReads ?? 0),
    pops: sum(({ load }) => load.counts.pops ?? 0),
    overlaps: sum(({ load }) => load.counts.overlaps ?? 0),
    deferrals: sum(({ load }) => load.counts.deferrals ?? 0),
    lanes: clusters[0]!.load.counts.lanes ?? NO_LANES,
    promotions: sum(({ pairOperator }) => pairOperator?.promotions ?? 0),
    coverage: clusters[0]!.load.counts.coverage ?? {},
  };
}

function describe(error: unknown, world: World, clusters: readonly Reported[]): RunFailure {
  const known =
    typeof error === 'object' &&
    error !== null &&
    (error as { name?: unknown }).name === 'Violation';
  const stack =
    typeof error === 'object' && error !== null && 'stack' in error
      ? String(error.stack)
      : errorText(error);
  return {
    invariant: known ? (error as Violation).invariant : 'no-crash',
    message: known ? errorText(error) : stack,
    virtualMs: world.nowMs,
    step: world.steps,
    nodes: clusters.flatMap((cluster) => cluster.table()),
    recent: [...world.recent],
  };
}
