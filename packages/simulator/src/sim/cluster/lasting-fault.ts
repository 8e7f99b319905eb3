/*
 * Faults that last for the whole safety phase and that a group must tolerate: slow disks, a hanging
 * disk and starved CPUs, mostly together with the loss of the leader (R28, R38). The other faults
 * end, so the liveness phase would hide that the group made no progress while they lasted.
 */
import { type Prng } from '@raftmq/base';
import { type Entry, type RoleStatus } from '@raftmq/raft';
import { type World } from '../world.js';
import { type Invariant, type WatchedNode } from './invariants.js';
import { type SimNode } from './node.js';
import { type LastingFaultPlan, type Scenario } from './scenario.js';

/**
 * How long the syncs of slow disks take, in units of the minimum election timeout. A leader resigns
 * only if its syncs take far longer than the slowest round trips.
 */
const SYNC_UNITS: Readonly<Record<LastingFaultPlan['kind'], readonly number[]>> = {
  'slow-disks': [0.3, 1, 3],
  'slow-followers': [0.3, 1, 3],
  'slow-minority': [0.3, 1, 3],
  'slow-leader': [1, 3],
  'hanging-leader': [0.6],
  'hanging-follower': [0],
  starved: [0],
};
const KINDS = Object.keys(SYNC_UNITS) as LastingFaultPlan['kind'][];

/** Times in units of the minimum election timeout. */
const BEGIN_UNITS = 5;
const PAUSE_UNITS_MAX = 0.2;
/** How often leadership moves while a replica with a slow disk has to save each term. */
const TRANSFERS = 20;

/** Gives the scenario a lasting fault, and no other fault. `turn` selects its kind. */
export function withLastingFault(scenario: Scenario, random: Prng, turn: number): Scenario {
  const { core, network } = scenario;
  if (scenario.leaderStays || scenario.changesReplicas) return scenario;
  const unitMs = core.minElectionTimeoutMs!;
  const kind = KINDS[Math.floor(turn) % KINDS.length]!;
  const nodeCount = kind === 'hanging-follower' ? 5 : random.pick([3, 3, 5]);
  const syncMs = unitMs * random.pick(SYNC_UNITS[kind]);
  // With more than two candidates, a vote can be split several times.
  const gapMaxMs = (8 * unitMs + 14 * syncMs) * (nodeCount === 3 ? 1 : 3);
  const killAfterMs = 12 * unitMs + (kind === 'slow-minority' ? 0 : 10 * syncMs);
  return {
    ...scenario,
    lastingFault: { kind, syncMs, gapMaxMs, killAfterMs },
    nodeCount,
    core: {
      ...core,
      maxAppendBytes: 65_536,
      maxInflightAppends: 256,
      maxReplicationDelayMs: Math.round((core.maxReplicationDelayMs! * unitMs) / 1_000),
    },
    network: {
      ...network,
      latencyMinMs: unitMs * 0.0002,
      latencyMeanMs: unitMs * random.pick([0.0005, 0.01]),
      loss: 0,
      duplicates: 0,
      reorders: false,
    },
    disk: {
      writeMinMs: unitMs * 0.0001,
      writeMaxMs: unitMs * 0.0002,
      syncMinMs: unitMs * 0.001,
      syncMaxMs: unitMs * 0.0015,
    },
    flushDiskType: 'SYNC_FLUSH',
    segmentSizeBytes: 1_048_576,
    faults: [],
    newLeaderFaultProbability: 0,
    safetyMs: (BEGIN_UNITS + 3) * unitMs + killAfterMs + gapMaxMs,
    clients: 1,
    thinkMs: unitMs * 0.2,
    burstMax: 1,
    recordBytesMax: 16,
  };
}

/**
 * Injects the scenario's lasting fault, and checks that the group keeps committing writes, without
 * more elections than the fault requires.
 */
export class LastingFault implements Invariant {
  readonly name = 'progress-during-fault';
  readonly #world: World;
  readonly #random: Prng;
  readonly #scenario: Scenario;
  readonly #plan: LastingFaultPlan;
  readonly #nodes: readonly SimNode[];
  readonly #unitMs: number;
  #committedIndex = 0;
  #committedAtMs = 0;
  #termMax = Infinity;

  constructor(
    world: World,
    random: Prng,
    scenario: Scenario,
    plan: LastingFaultPlan,
    nodes: readonly SimNode[],
  ) {
    this.#world = world;
    this.#random = random;
    this.#scenario = scenario;
    this.#plan = plan;
    this.#nodes = nodes;
    this.#unitMs = scenario.core.minElectionTimeoutMs!;
  }

  start(): void {
    this.#withLeader(BEGIN_UNITS * this.#unitMs, (leader) => {
      this.#world.note(null, `lasting fault: ${this.#plan.kind}`);
      this.#inject(leader);
      this.#checkProgress();
    });
  }

  applied(_node: WatchedNode, { index, recordCount }: Entry): void {
    if (index <= this.#committedIndex || recordCount === 0) return;
    this.#committedIndex = index;
    this.#committedAtMs = this.#world.nowMs;
  }

  roleChanged({ id }: WatchedNode, { term }: RoleStatus): void {
    if (term <= this.#termMax || this.#world.nowMs >= this.#scenario.safetyMs) return;
    this.#violated(`n${id} is in term ${term}, although term ${this.#termMax} was enough`);
  }

  #inject(leader: SimNode): void {
    const { kind, killAfterMs } = this.#plan;
    const followers = this.#nodes.filter((node) => node !== leader);
    const minority = followers.slice(0, followers.length / 2);
    this.#termMax = leader.role.term;
    switch (kind) {
      case 'slow-disks':
        this.#slowDown(this.#nodes);
        break;
      case 'slow-followers':
        this.#slowDown(followers.slice(this.#random.integer(0, followers.length - 1)));
        break;
      case 'slow-minority':
        this.#slowDown(minority);
        this.#termMax = Infinity;
        this.#transfer([leader, followers.at(-1)!], TRANSFERS);
        break;
      case 'slow-leader':
        this.#termMax++;
        return this.#expectHandover([leader, ...minority.slice(0, -1)]);
      case 'hanging-leader':
        this.#termMax++;
        leader.disk.stallUntil(this.#scenario.safetyMs);
        // Of three replicas, no other one may fail.
        if (this.#nodes.length === 3) return;
        // This follower catches up while the leader hangs, but must not succeed it.
        this.#slowDown(followers.slice(0, 1));
        break;
      case 'hanging-follower':
        this.#random.pick(followers).disk.stallUntil(this.#scenario.safetyMs);
        break;
      case 'starved':
        for (const node of this.#nodes) this.#starve(node);
    }
    this.#withLeader(killAfterMs, (current) => this.#kill(current));
  }

  #slowDown(nodes: readonly SimNode[]): void {
    const { safetyMs, disk } = this.#scenario;
    for (const node of nodes) node.disk.slowUntil(safetyMs, this.#plan.syncMs / disk.syncMaxMs);
  }

  #expectHandover(slow: readonly SimNode[]): void {
    this.#slowDown(slow);
    this.#withLeader(this.#plan.killAfterMs, (leader) => {
      if (slow.includes(leader)) this.#violated(`n${leader.id} still leads with its slow disk`);
    });
  }

  /** Moves leadership back and forth between two replicas. */
  #transfer(pair: readonly SimNode[], count: number): void {
    if (count === 0) return;
    this.#withLeader(this.#unitMs / 2, (leader) => {
      const target = pair.find((node) => node !== leader)!;
      leader.driver!.transferLeadership(target.id).catch(() => undefined);
      this.#transfer(pair, count - 1);
    });
  }

  /** Lets the process run only for an instant between two pauses. */
  #starve(node: SimNode): void {
    const pauseMs = this.#random.next() * PAUSE_UNITS_MAX * this.#unitMs;
    node.pause(pauseMs);
    this.#later(pauseMs + this.#unitMs / 1_000, () => this.#starve(node));
  }

  #kill(leader: SimNode): void {
    // Two survivors need one election. More can split the vote, and so can long pauses.
    const maySplit = this.#nodes.length > 3 || this.#plan.kind === 'starved';
    this.#termMax = maySplit ? Infinity : leader.role.term + 1;
    if (this.#random.withProbability(0.7)) leader.kill();
    else leader.powerLoss();
  }

  #checkProgress(): void {
    const gapMs = this.#world.nowMs - this.#committedAtMs;
    if (gapMs > this.#plan.gapMaxMs)
      this.#violated(`no write was committed for ${gapMs.toFixed(0)} ms`);
    this.#later(this.#unitMs, () => this.#checkProgress());
  }

  #violated(what: string): void {
    this.#world.report(this.name, `with the lasting fault ${this.#plan.kind}, ${what}`);
  }

  /** Runs `act` after the delay, as soon as a leader accepts writes. */
  #withLeader(delayMs: number, act: (leader: SimNode) => void): void {
    this.#later(delayMs, () => {
      const leader = this.#nodes.find(({ role }) => role.writable);
      if (leader === undefined) this.#withLeader(this.#unitMs / 10, act);
      else act(leader);
    });
  }

  #later(delayMs: number, run: () => void): void {
    if (this.#world.nowMs + delayMs < this.#scenario.safetyMs)
      this.#world.schedule(delayMs, null, 'lasting fault', run);
  }
}
