import { type Prng } from '@raftmq/base';
import { type Nemesis } from './nemesis.js';
import { type CommittedHistory } from './invariants.js';
import { type SimNode } from './node.js';
import { type Scenario } from './scenario.js';
import { type SimNetwork } from '../network.js';
import { type World } from '../world.js';

export interface OperatedPair {
  readonly world: World;
  readonly scenario: Scenario;
  readonly nodes: readonly SimNode[];
  readonly nemesis: Nemesis;
  readonly committed: CommittedHistory;
  lostBehind(index: number): void;
}

/**
 * Attaches the slave of a pair, and then repeatedly fails the master, promotes the slave, and
 * rebuilds the old master as the new slave. In a lossy pair, replication stops some time before
 * the failure. Otherwise, the master fails only when the slave has every entry that was applied.
 */
export class PairOperator {
  promotions = 0;
  readonly #pair: OperatedPair;
  readonly #network: SimNetwork;
  readonly #random: Prng;
  readonly #unitMs: number;
  /** The failed master, until its slave is writable. */
  #failed: SimNode | null = null;
  #failsAtMs = 0;

  constructor(pair: OperatedPair, network: SimNetwork, random: Prng) {
    this.#pair = pair;
    this.#network = network;
    this.#random = random;
    this.#unitMs = pair.scenario.core.minElectionTimeoutMs!;
  }

  start(): void {
    this.#planFailure();
    this.#repeat();
  }

  /**
   * As the broker does, empties a replica whose term predates a promotion. A rebuilt slave has such a
   * term if it stopped after it stored its first entries, but before it saved its master's term.
   */
  superseded(node: SimNode): void {
    this.#pair.world.schedule(0, node.simProcess, 'superseded', () => this.#rebuild(node));
  }

  #rebuild(node: SimNode): void {
    node.nodeConfig.isEmpty = true;
    node.restore(new Map());
    node.nodeConfig.join = true;
    node.nodeConfig.isEmpty = false;
    node.boot();
  }

  #planFailure(): void {
    this.#failsAtMs = this.#pair.world.nowMs + this.#unitMs * this.#random.integer(4, 12);
  }

  #repeat(): void {
    this.#pair.world.schedule((this.#random.next() * this.#unitMs) / 2, null, 'operator', () => {
      this.#repeat();
      const { nodes } = this.#pair;
      const master = this.#failed ?? nodes.find(({ role }) => role.writable);
      const slave = nodes.find((node) => node !== master)!;
      if (this.#failed !== null) this.#promote(slave, this.#failed);
      else if (master !== undefined && this.#responds(master)) this.#operate(master, slave);
    });
  }

  #responds({ serving, simProcess }: SimNode): boolean {
    return serving && simProcess!.pausedUntilMs <= this.#pair.world.nowMs;
  }

  #operate(master: SimNode, slave: SimNode): void {
    const { world, scenario, nemesis, committed } = this.#pair;
    const { slaveId, slaveMode } = master.driver!.status();
    if (slaveId === null) {
      const change = { kind: 'attach', id: slave.id, address: 'slave', mode: slaveMode! } as const;
      master.driver!.changeMembers(change, new Map());
      return;
    }
    if (!nemesis.running || world.nowMs < this.#failsAtMs) return;
    if (!slave.takesPart || slave.driver?.status().slaveId !== slave.id) return;
    if (scenario.pair === 'lossy') {
      if (this.#random.withProbability(0.85))
        return this.#network.setMode(master.id, slave.id, 'drop');
    } else if (slave.durableIndex < committed.lastIndex) {
      // A master whose disk hangs commits nothing, so its slave catches up.
      return master.disk.stallUntil(world.nowMs + this.#unitMs / 4);
    }
    this.#failed = master;
    master.nodeConfig.isEmpty = true;
    master.powerLoss();
  }

  #promote(slave: SimNode, failed: SimNode): void {
    if (!slave.role.writable) {
      if (!this.#responds(slave) || slave.driver!.promote(true) !== null) return;
      const { world, committed } = this.#pair;
      const heldIndex = committed.heldBy(slave.chain);
      if (heldIndex < committed.lastIndex) {
        world.note(slave.id, `entries ${heldIndex + 1}..${committed.lastIndex} are lost`);
        committed.loseBehind(heldIndex);
        this.#pair.lostBehind(heldIndex);
      }
      slave.driver!.promote();
      return;
    }
    this.#pair.world.note(slave.id, 'promoted');
    this.promotions++;
    this.#failed = null;
    this.#planFailure();
    this.#network.setMode(failed.id, slave.id, 'open');
    this.#rebuild(failed);
  }
}
