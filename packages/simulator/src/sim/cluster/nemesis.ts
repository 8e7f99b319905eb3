import { type Prng } from '@raftmq/base';
import { type DiskError } from '../disk.js';
import { type SimNetwork, type LinkMode } from '../network.js';
import { LogDamage } from './log-damage.js';
import { type SimNode } from './node.js';
import { WITNESS_IDS, type FaultKind, type Scenario } from './scenario.js';
import { type World } from '../world.js';

/**
 * The syncs whose failure matters most: the active log segment, each vote file, the boot manifest,
 * the state store, a ConsumeQueue, and an incoming snapshot.
 */
const CRITICAL_SYNC_PATHS: readonly RegExp[] = [
  /commitlog\/\d+$/,
  /raft\/vote-a/,
  /raft\/vote-b/,
  /raft/,
  /kv sync/,
  /queues/,
  /install/,
];

type Machine = Pick<SimNode, 'id'>;

/** Injects the scenario's faults. Faults last a random time, and may overlap on any nodes. */
export class Nemesis {
  readonly damage: LogDamage;
  readonly #world: World;
  readonly #random: Prng;
  readonly #scenario: Scenario;
  readonly #nodes: readonly SimNode[];
  readonly #network: SimNetwork;
  #running = true;
  #injected = 0;

  constructor(
    world: World,
    random: Prng,
    scenario: Scenario,
    nodes: readonly SimNode[],
    network: SimNetwork,
  ) {
    this.#world = world;
    this.#random = random;
    this.#scenario = scenario;
    this.#nodes = nodes;
    this.#network = network;
    this.damage = new LogDamage(world, random.fork('log damage'), nodes);
  }

  /** Whether faults are still being injected. */
  get running(): boolean {
    return this.#running;
  }

  /** Faults so far. */
  get injected(): number {
    return this.#injected;
  }

  start(): void {
    if (this.#scenario.faults.length > 0) this.#next();
  }

  /** May inject a fault into a new leader, whose first moments are the most error-prone. */
  leaderElected(node: SimNode): void {
    const { newLeaderFaultProbability, newLeaderFaultWithinMs } = this.#scenario;
    if (
      !this.#running ||
      newLeaderFaultProbability === 0 ||
      !this.#random.withProbability(newLeaderFaultProbability)
    )
      return;
    this.injectSoon(node, newLeaderFaultWithinMs);
  }

  /** Within `withinMs`, kills, powers off, pauses or partitions the node. */
  injectSoon(node: SimNode, withinMs: number): void {
    this.#world.schedule(this.#random.next() * withinMs, null, 'hunt', () => {
      if (!this.#running) return;
      this.#injected++;
      const lengthMs = this.#lengthMs();
      switch (this.#random.integer(0, 5)) {
        case 0:
          node.kill();
          return this.#later(lengthMs, () => node.boot());
        case 1:
          node.powerLoss();
          return this.#later(lengthMs, () => node.boot());
        case 2:
          return node.pause(lengthMs);
        default:
          return this.#partition(this.#minorityAround(node), lengthMs);
      }
    });
  }

  /**
   * Called for a granted vote. Stalls candidates and restarts voters, so that a second vote request
   * in the same term reaches a new process.
   */
  voted({ pre, from, to }: { pre: boolean; from: number; to: number }): void {
    const { voteFaultProbability, core } = this.#scenario;
    if (voteFaultProbability === undefined || !this.#random.withProbability(voteFaultProbability))
      return;
    const node = this.#nodes.find(({ id }) => id === (pre ? to : from))!;
    this.#later(0, () => {
      this.#injected++;
      if (pre)
        return node.disk.stallUntil(
          this.#world.nowMs + this.#random.next() * core.minElectionTimeoutMs! * 0.4,
        );
      node.kill();
      node.boot();
    });
  }

  /** No new faults; everything is repaired but the wall clocks, and every node is started. */
  heal(): void {
    this.#running = false;
    this.#world.note(null, 'heal');
    this.#network.heal();
    for (const node of this.#nodes) {
      node.disk.heal();
      node.keepUp();
    }
  }

  #next(): void {
    const delayMs = -this.#scenario.faultEveryMs * Math.log(1 - this.#random.next());
    this.#world.schedule(delayMs, null, 'nemesis', () => {
      if (!this.#running) return;
      this.#injected++;
      this.#inject(this.#random.pick(this.#scenario.faults));
      this.#next();
    });
  }

  /** A minority that includes `node`. Entries appended on that side stay uncommitted. */
  #minorityAround(node: SimNode): SimNode[] {
    const others = this.#nodes.filter((other) => other !== node);
    const company = this.#random.integer(0, Math.max(0, Math.ceil(this.#nodes.length / 2) - 2));
    const side = [node];
    for (let i = 0; i < company; i++)
      side.push(...others.splice(this.#random.integer(0, others.length - 1), 1));
    return side;
  }

  #lengthMs(): number {
    return this.#random.next() * this.#scenario.faultLengthMaxMs;
  }

  #later(lengthMs: number, repair: () => void): void {
    this.#world.schedule(lengthMs, null, 'repair', () => {
      if (this.#running) repair();
    });
  }

  /** The leader with probability 0.5, otherwise a random node. */
  #victim(): SimNode {
    const leader = this.#leader();
    return leader !== null && this.#random.withProbability(0.5)
      ? leader
      : this.#random.pick(this.#nodes);
  }

  #leader(): SimNode | null {
    return this.#nodes.find((node) => node.role.role === 'leader') ?? null;
  }

  #inject(kind: FaultKind): void {
    const victim = this.#victim();
    const lengthMs = this.#lengthMs();
    switch (kind) {
      case 'kill':
        victim.kill();
        return this.#later(lengthMs, () => victim.boot());
      case 'power-loss':
        victim.powerLoss();
        return this.#later(lengthMs, () => victim.boot());
      case 'power-loss-all':
        for (const node of this.#nodes) {
          node.powerLoss();
          this.#later(this.#lengthMs(), () => node.boot());
        }
        return;
      case 'power-loss-behind':
        return this.#loseBehind(lengthMs, (node) => node.powerLoss());
      case 'log-damage':
        for (const node of this.#nodes.filter(() => this.#random.withProbability(0.5))) {
          // Retention deletes the segment from which a damaged header would be rebuilt.
          this.damage.anywhere(node, this.#scenario.compactEveryMs === Infinity);
          this.#later(lengthMs, () => node.boot());
        }
        return;
      case 'index-damage':
        return this.damage.indexAndHeader(victim);
      case 'damaged-last-entry':
        return this.#loseBehind(lengthMs, (node) => {
          node.kill();
          this.damage.lastEntry(node);
          // The leader has the only intact copy, and the others try to elect a leader without it.
          const leader = this.#leader();
          if (leader !== null) this.#partition([leader], 2 * lengthMs);
        });
      case 'damaged-uncommitted-entry':
        return this.#damageUncommitted(lengthMs);
      case 'old-copy':
        return this.#restoreOldCopy(lengthMs);
      case 'clean-restart':
        victim.stopCleanly();
        return this.#later(lengthMs, () => this.#restart(victim));
      case 'partition':
        return this.#partition(
          this.#nodes.filter(() => this.#random.withProbability(0.5)),
          lengthMs,
        );
      case 'isolate-leader':
        return this.#partition([victim], lengthMs);
      case 'one-way-cut':
        return this.#cutOneWay(victim, lengthMs);
      case 'hold-link':
        return this.#setModes([[victim, this.#random.pick(this.#nodes)]], 'hold', lengthMs);
      case 'reset':
        return this.#network.reset(victim.id, this.#random.pick(this.#nodes).id);
      case 'pause':
        return victim.pause(lengthMs);
      case 'disk-stall':
        this.#world.note(victim.id, `disk stalls for ${lengthMs.toFixed(0)} ms`);
        return victim.disk.stallUntil(this.#world.nowMs + lengthMs);
      case 'sync-error':
        return this.#failDisk(victim, { operation: 'sync', code: 'EIO' }, lengthMs);
      case 'write-error':
        return this.#failDisk(victim, { operation: 'write', code: 'EIO' }, lengthMs);
      case 'disk-full': {
        const operation = this.#random.pick(['write', 'sync'] as const);
        return this.#failDisk(victim, { operation, code: 'ENOSPC' }, lengthMs);
      }
      case 'failed-sync-then-power-loss':
        return this.#powerLossAfterFailedSync(victim, lengthMs);
      case 'slow-sync': {
        const slowness = this.#random.pick([5, 30, 200]);
        this.#world.note(victim.id, `syncs are ${slowness} times slower`);
        return victim.disk.slowUntil(this.#world.nowMs + lengthMs, slowness);
      }
      case 'lose-state':
        return this.#loseState(victim, lengthMs);
      case 'transfer':
        return this.#transfer();
      case 'wall-jump':
        return this.#jump([victim], Infinity);
      case 'clock-glitch':
        // One machine, or all machines that share a time server.
        return this.#jump(this.#random.withProbability(0.5) ? [victim] : this.#nodes, lengthMs);
      case 'clock-drift':
        return this.#drift(victim, this.#random.pick([-0.5, -0.01, 0.01, 0.5]), lengthMs);
      case 'stall-follower':
        return this.#stallFollower(lengthMs);
      case 'narrow-link':
        return this.#narrow(victim, this.#random.pick(this.#nodes), lengthMs);
    }
  }

  /** Removes the saved state of one node, or of all nodes at once if they can rebuild it. */
  #loseState(victim: SimNode, lengthMs: number): void {
    const { rebuildsState } = victim;
    if (!rebuildsState && this.#nodes.some((node) => node !== victim && !node.hasState)) return;
    for (const node of rebuildsState && this.#random.withProbability(0.4)
      ? this.#nodes
      : [victim]) {
      node.kill();
      node.wipeState();
      this.#later(lengthMs, () => node.boot());
    }
  }

  /** A leader writes entries that no follower receives. One is damaged before it restarts. */
  #damageUncommitted(lengthMs: number): void {
    const leader = this.#leader();
    const isHealthy = (node: SimNode): boolean =>
      node.driver?.status().recovery === 'none' && this.damage.isIntact(node);
    if (leader === null || !this.#nodes.every(isHealthy)) return;
    const unitMs = this.#scenario.core.minElectionTimeoutMs!;
    this.#partition([leader], unitMs + lengthMs);
    this.#later(unitMs / 2, () => {
      if (!this.#nodes.every(isHealthy) || !this.damage.soleCopy(leader)) return;
      leader.kill();
      leader.boot();
    });
  }

  /** Affects one node at a time: if a majority lost data, no guarantee would hold. */
  #restoreOldCopy(lengthMs: number): void {
    const copies = new Map(this.#nodes.map((node) => [node, node.disk.copy()]));
    this.#loseBehind(lengthMs, (node) => {
      if (
        this.#nodes.every((other) => other === node || (other.takesPart && other.hasState)) &&
        node.allowDiskLoss()
      )
        node.restore(copies.get(node)!);
    });
  }

  /**
   * Makes some followers lag. Then another follower loses data and restarts while the leader is
   * partitioned. The others must not elect a leader that lacks the committed entries.
   */
  #loseBehind(lengthMs: number, lose: (victim: SimNode) => void): void {
    const leader = this.#leader();
    if (leader === null) return;
    const unitMs = this.#scenario.core.minElectionTimeoutMs!;
    const soonMs = (): number => this.#random.next() * unitMs;
    const others = this.#nodes.filter((node) => node !== leader);
    const [victim] = others.splice(this.#random.integer(0, others.length - 1), 1);
    const behindMs = soonMs() * 2;
    this.#partition(others.slice(0, Math.ceil(this.#nodes.length / 2) - 1), behindMs);
    this.#later(behindMs, () => {
      lose(victim!);
      this.#later(soonMs() / 4, () => victim!.boot());
      this.#later(soonMs(), () => this.#partition([leader], lengthMs));
      // The record that the node may have lost data must survive another restart.
      if (!this.#random.withProbability(0.5)) return;
      this.#later(soonMs(), () => {
        victim!.kill();
        victim!.boot();
      });
    });
  }

  /** Checks that what a process treats as durable after a failed sync survives a power loss. */
  #powerLossAfterFailedSync(victim: SimNode, lengthMs: number): void {
    const simProcess = victim.simProcess;
    const where = this.#random.pick(CRITICAL_SYNC_PATHS);
    this.#world.note(victim.id, `the next sync of ${where.source} fails`);
    victim.planDiskError({ operation: 'sync', code: 'EIO', where });
    const unitMs = this.#scenario.core.minElectionTimeoutMs!;
    const giveUpAtMs = this.#world.nowMs + unitMs * 10;
    const poll = (): void => {
      if (victim.simProcess === simProcess) {
        if (this.#world.nowMs < giveUpAtMs) this.#later(unitMs / 20, poll);
        return;
      }
      victim.boot();
      this.#later(unitMs / 4 + this.#random.next() * lengthMs, () => {
        victim.powerLoss();
        this.#later(this.#random.next() * unitMs, () => victim.boot());
      });
    };
    this.#later(unitMs / 20, poll);
  }

  /** Shifts wall clocks, and shifts them back after a finite `lengthMs`. */
  #jump(nodes: readonly SimNode[], lengthMs: number): void {
    const byMs = this.#random.pick(this.#scenario.wallJumpsMs);
    this.#world.note(
      null,
      `clocks of ${nodes.map(({ id }) => `n${id}`).join(' ')} jump by ${byMs}`,
    );
    for (const { skew } of nodes) skew.wallOffsetMs += byMs;
    if (lengthMs === Infinity) return;
    this.#later(lengthMs, () => {
      for (const { skew } of nodes) skew.wallOffsetMs -= byMs;
    });
  }

  /** Makes a wall clock run fast or slow for a while. */
  #drift(node: SimNode, rate: number, leftMs: number): void {
    const stepMs = this.#scenario.core.minElectionTimeoutMs! / 20;
    node.skew.wallOffsetMs += stepMs * rate;
    if (leftMs > stepMs) this.#later(stepMs, () => this.#drift(node, rate, leftMs - stepMs));
  }

  /** Stalls the same follower each time, as long as the leader does not change. */
  #stallFollower(lengthMs: number): void {
    const leader = this.#leader();
    const follower = this.#nodes.find((node) => node !== leader);
    if (leader === null || follower === undefined) return;
    const pairs = [[leader, follower] as const, [follower, leader] as const];
    this.#setModes(pairs, 'hold', lengthMs);
  }

  #narrow(a: SimNode, b: SimNode, lengthMs: number): void {
    if (a === b) return;
    const bytesPerMs = this.#random.pick([2, 50, 1_000]);
    this.#world.note(a.id, `link to n${b.id} limited to ${bytesPerMs} bytes/ms`);
    this.#network.setBytesPerMs(a.id, b.id, bytesPerMs);
    this.#later(lengthMs, () => this.#network.setBytesPerMs(a.id, b.id, Infinity));
  }

  #failDisk(victim: SimNode, error: DiskError, lengthMs: number): void {
    this.#world.note(victim.id, `the next ${error.operation} fails with ${error.code}`);
    victim.planDiskError(error);
    this.#later(lengthMs + 1, () => victim.boot());
  }

  /** Restarts a node, retrying while its clean shutdown is in progress. */
  #restart(node: SimNode): void {
    if (node.simProcess === null) return node.boot();
    if (!node.serving) this.#later(this.#scenario.faultLengthMaxMs / 4, () => this.#restart(node));
  }

  #partition(side: readonly SimNode[], lengthMs: number): void {
    const others: Machine[] = this.#nodes.filter((node) => !side.includes(node));
    // A witness is on the other side, or reaches both.
    if (this.#scenario.witness !== undefined && this.#random.withProbability(0.6))
      others.push(...WITNESS_IDS.map((id) => ({ id })));
    const pairs = side.flatMap((a) => others.flatMap((b) => [[a, b] as const, [b, a] as const]));
    if (pairs.length === 0) return;
    if (this.#random.withProbability(0.5))
      for (const [a, b] of pairs) this.#network.reset(a.id, b.id);
    this.#setModes(pairs, 'drop', lengthMs);
  }

  #cutOneWay(victim: SimNode, lengthMs: number): void {
    const outward = this.#random.withProbability(0.5);
    const others = this.#nodes.filter(
      (node) => node !== victim && this.#random.withProbability(0.7),
    );
    this.#setModes(
      others.map((other) => (outward ? [victim, other] : [other, victim])),
      'drop',
      lengthMs,
    );
  }

  #setModes(
    pairs: readonly (readonly [Machine, Machine])[],
    mode: LinkMode,
    lengthMs: number,
  ): void {
    const different = pairs.filter(([a, b]) => a !== b);
    if (different.length === 0) return;
    this.#world.note(
      null,
      `${mode} ${different.map(([a, b]) => `${a.id}>${b.id}`).join(' ')} for ${lengthMs.toFixed(0)} ms`,
    );
    for (const [a, b] of different) this.#network.setMode(a.id, b.id, mode);
    this.#later(lengthMs, () => {
      for (const [a, b] of different) this.#network.setMode(a.id, b.id, 'open');
    });
  }

  #transfer(): void {
    const leader = this.#leader();
    if (leader?.simProcess === null || leader?.simProcess === undefined) return;
    const target = this.#random.withProbability(0.3) ? null : this.#random.pick(this.#nodes).id;
    this.#world.schedule(0, leader.simProcess, 'transfer', () => {
      leader.driver
        ?.transferLeadership(target === leader.id ? null : target)
        .catch(() => undefined);
    });
  }
}
