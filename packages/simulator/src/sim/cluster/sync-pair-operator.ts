import { type Prng } from '@raftmq/base';
import { type Entry } from '@raftmq/raft';
import { type Invariant, type WatchedNode } from './invariants.js';
import { type Load } from './load.js';
import { type SimNode } from './node.js';
import { type OperatedPair } from './pair-operator.js';

/**
 * Operates a synchronous pair. It attaches the slave, takes it away for a while, and fails the
 * master, often right after the slave has returned or installed a snapshot.
 * It never forces a promotion: if the slave
 * refuses, it starts the master again. After a promotion, the old master mostly returns with its data.
 */
export class SyncPairOperator implements Invariant {
  readonly name = 'operator';
  promotions = 0;
  readonly #pair: OperatedPair & { readonly load: Load };
  readonly #random: Prng;
  readonly #unitMs: number;
  /** The failed master, until its slave is writable or the operator gives up. */
  #failed: SimNode | null = null;
  #absent: SimNode | null = null;
  /** The time of the next step. */
  #dueAtMs = 0;
  #failsNext = false;
  /** The committed entries that the slave had yet to sync when its promotion began. */
  #unsynced: readonly Entry[] = [];

  constructor(pair: OperatedPair & { readonly load: Load }, random: Prng) {
    this.#pair = pair;
    this.#random = random;
    this.#unitMs = pair.scenario.core.minElectionTimeoutMs!;
  }

  start(): void {
    this.#wait(6);
    this.#repeat();
  }

  /** Often fails the master while its slave has a snapshot, but not yet the log up to it. */
  installed({ id }: WatchedNode): void {
    const { world, nodes, nemesis } = this.#pair;
    world.schedule(this.#random.next() * this.#unitMs * 0.05, null, 'operator', () => {
      const master = nodes.find((node) => node.id !== id && node.role.writable);
      if (master === undefined || !nemesis.running || (this.#failed ?? this.#absent) !== null)
        return;
      this.#failsNext = this.#random.withProbability(0.5);
      if (this.#failsNext) this.#disturb(master, this.#other(master));
    });
  }

  /** A crash during a promotion ends the history before the first entry that is not durable. */
  died(slave: WatchedNode): void {
    const lost = this.#unsynced.find(
      (one) => !slave.isPast(one.index) && !slave.durable.holds(one),
    );
    this.#unsynced = [];
    if (lost !== undefined) this.#loseBehind(slave, lost.index - 1);
  }

  #wait(unitsMax: number): void {
    this.#dueAtMs = this.#pair.world.nowMs + this.#unitMs * unitsMax * this.#random.next();
  }

  #repeat(): void {
    const { world, nodes, nemesis } = this.#pair;
    world.schedule((this.#random.next() * this.#unitMs) / 4, null, 'operator', () => {
      this.#repeat();
      for (const node of nodes) this.#release(node);
      const isDue = world.nowMs >= this.#dueAtMs;
      if (this.#failed !== null) return this.#promote(this.#failed, isDue || !nemesis.running);
      if (this.#absent !== null && (isDue || !nemesis.running)) return this.#return(this.#absent);
      const master = nodes.find(({ role }) => role.writable);
      if (master === undefined || !this.#responds(master)) return;
      const slave = this.#other(master);
      const { slaveId } = master.driver!.status();
      if (slaveId === null) {
        const change = { kind: 'attach', id: slave.id, address: 'slave', mode: 'sync' } as const;
        master.driver!.changeMembers(change, new Map());
      } else if (isDue && nemesis.running && !slave.isReplaced) this.#disturb(master, slave);
    });
  }

  #other(node: SimNode): SimNode {
    return this.#pair.nodes.find((other) => other !== node)!;
  }

  #responds({ serving, simProcess }: SimNode): boolean {
    return serving && simProcess!.pausedUntilMs <= this.#pair.world.nowMs;
  }

  /** As `PairSupervisor` does, lets a master lead unless it was replaced, or may lack entries. */
  #release(node: SimNode): void {
    if (node.role.role === 'leader' || node.isReplaced || !this.#responds(node)) return;
    const other = this.#other(node);
    const { slaveId, lastIndex, recovery } = node.driver!.status();
    const mayLack =
      other.driver === null || other.isReplaced
        ? recovery === 'log-unverified' && !other.isReplaced
        : other.driver.status().lastIndex > lastIndex;
    if (slaveId === node.id || !mayLack) node.driver!.hold(false);
  }

  #disturb(master: SimNode, slave: SimNode): void {
    const fails = this.#failsNext || this.#random.withProbability(0.5);
    const node = fails ? master : slave;
    this.#pair.world.note(node.id, fails ? 'the master fails' : 'the slave leaves');
    node.nodeConfig.isEmpty = true;
    if (this.#random.withProbability(0.5)) node.kill();
    else node.powerLoss();
    this.#failsNext = false;
    if (fails) this.#failed = master;
    else this.#absent = slave;
    this.#wait(fails ? 5 : 10);
  }

  #return(node: SimNode): void {
    this.#failsNext = node === this.#absent && this.#random.withProbability(0.7);
    this.#failed = this.#absent = null;
    node.nodeConfig.isEmpty = false;
    node.boot();
    this.#wait(this.#failsNext ? 1.5 : 8);
  }

  #promote(failed: SimNode, givesUp: boolean): void {
    const { world, load, nemesis } = this.#pair;
    const slave = this.#other(failed);
    if (slave.role.writable) {
      world.note(slave.id, 'promoted');
      this.promotions++;
      this.#unsynced = [];
      if (this.#random.withProbability(0.2)) failed.replaceDisk();
      return this.#return(failed);
    }
    if (load.isPromoting!(slave)) return;
    if (givesUp && !failed.isReplaced) return this.#return(failed);
    if (!this.#responds(slave)) return;
    // The loss of the master must not take the last copy of an entry whose damage is unnoticed.
    const isUnnoticed = !nemesis.damage.isIntact(slave, slave.log!.damage);
    if (failed.isReplaced || !isUnnoticed) load.promote!(slave, () => this.#replace(failed, slave));
  }

  #replace(failed: SimNode, slave: SimNode): void {
    failed.isReplaced = true;
    const heldIndex = this.#pair.committed.heldBy(slave.chain);
    this.#unsynced = slave.read(slave.durableIndex + 1, heldIndex);
    this.#loseBehind(slave, heldIndex);
  }

  /** `confirmed-survives` checks each loss. */
  #loseBehind(slave: WatchedNode, index: number): void {
    const { world, committed } = this.#pair;
    if (index >= committed.lastIndex) return;
    world.note(slave.id, `entries ${index + 1}..${committed.lastIndex} are lost`);
    committed.loseBehind(index);
    this.#pair.lostBehind(index);
  }
}
