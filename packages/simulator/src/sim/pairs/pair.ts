/*
 * The `pairs` workload: a master and its slave under faults, with an operator who promotes the
 * slave, takes away its disk, and sometimes grows the pair into a group of three.
 *
 * The operator promotes whenever the slave allows it, also while the master is only cut off, and a
 * master restarts without asking a NameServer. The invariants must hold without those checks.
 * Called by run/run-seed.ts.
 */
import { type Prng } from '@raftmq/base';
import { type RaftDriver } from '@raftmq/raft';
import { CommittedHistory } from '../cluster/invariants.js';
import { type Mutation } from '../cluster/mutations.js';
import { Nemesis } from '../cluster/nemesis.js';
import { SimNode } from '../cluster/node.js';
import { damagesLogs, nodeIds, withReplicaChanges, type Scenario } from '../cluster/scenario.js';
import { SimNetwork } from '../network.js';
import {
  HashHost,
  type HashStateMachine,
  VALUE_RECORD_SIZE_BYTES_MIN,
  writeValueRecord,
} from '../values/hash-state-machine.js';
import { type World } from '../world.js';
import { PairInvariants } from './pair-invariants.js';

type PairNode = SimNode<HashStateMachine>;

const SLAVE_ID = 1;
const THIRD_ID = 2;
const NO_ADDRESSES = new Map<number, string>();

/** Adapts a scenario to a pair and a spare machine. One seed in five is asynchronous. */
export function withPair(drawn: Scenario): Scenario {
  const scenario = withReplicaChanges(drawn);
  const unitMs = scenario.core.minElectionTimeoutMs!;
  const brokerRole = scenario.seed % 5 === 4 ? 'ASYNC_MASTER' : 'SYNC_MASTER';
  return {
    ...scenario,
    nodeCount: 3,
    driver: { ...scenario.driver, brokerRole, slaveTimeoutMs: unitMs },
    thinkMs: unitMs / 5,
    safetyMs: unitMs * 60,
  };
}

/** A master-slave pair of production replicas, with its clients and its operator. */
export class Pair {
  readonly scenario: Scenario;
  readonly nemesis: Nemesis;
  /** Only its length is used: a pair has more than one history. */
  readonly committed = new CommittedHistory();
  /** Counts promotions and other membership changes. */
  readonly operator = { changes: 0 };
  readonly pairOperator = { promotions: 0 };
  readonly load = { counts: { acked: 0, reads: 0 } };
  readonly losses = 0;
  readonly installs = 0;
  readonly #world: World;
  readonly #random: Prng;
  readonly #nodes: readonly PairNode[];
  readonly #invariants: PairInvariants;
  readonly #unitMs: number;
  readonly #growsAtMs: number;
  /** The slave whose promotion has started and is not durable yet. */
  #promoting: PairNode | null = null;
  /** The highest term in which a replica became writable. */
  #term = 0;
  #sends = true;
  #nextValue = 1;

  constructor(world: World, scenario: Scenario, random: Prng, mutation: Mutation | null) {
    this.#world = world;
    this.scenario = scenario;
    this.#random = random.fork('pair');
    this.#unitMs = scenario.core.minElectionTimeoutMs!;
    this.#growsAtMs = scenario.safetyMs * this.#random.pick([0.3, 0.7, Infinity, Infinity]);
    this.#invariants = new PairInvariants(world);
    const ids = nodeIds(scenario);
    const network = new SimNetwork(world, random.fork('network'), scenario.network, ids);
    const invariants = [this.#invariants, { name: 'operator', roleChanged: () => this.#observe() }];
    const shared = {
      world,
      network,
      scenario,
      mutation,
      committed: this.committed,
      invariants: () => invariants,
      onCommitted: () => this.committed.add(0, '', 0),
      digestAt: () => true,
      onElected: (node: SimNode) => this.nemesis.leaderElected(node),
      onDeath: () => undefined,
      mayLoseWrites: () => false,
      onSuperseded: ({ id, simProcess }: SimNode) =>
        void world.schedule(0, simProcess, 'superseded', () => this.#wipe(this.#nodes[id]!)),
    };
    this.#nodes = ids.map((id) => {
      const host = new HashHost(random.fork(`host ${id}`), scenario.checkpointProbability);
      return new SimNode(id, shared, host, random.fork(`node ${id}`));
    });
    this.nemesis = new Nemesis(world, random.fork('nemesis'), scenario, this.#nodes, network);
  }

  async safetyPhase(): Promise<void> {
    for (const node of this.#nodes) node.boot();
    this.nemesis.start();
    this.#repeat(this.scenario.thinkMs, () => this.#send());
    this.#repeat(this.#unitMs, () => this.#operate());
    await this.#world.run(() => this.#world.nowMs >= this.scenario.safetyMs);
  }

  /** Without faults, the pair must confirm a send again, and its members must converge. */
  async livenessPhase(): Promise<void> {
    const world = this.#world;
    this.nemesis.heal();
    const deadlineMs = world.nowMs + this.scenario.livenessMs;
    const runUntil = async (what: string, done: () => boolean): Promise<void> => {
      await world.run(() => world.nowMs >= deadlineMs || done());
      if (!done()) world.violate('convergence', `${what} after all faults ended`);
    };
    const { counts } = this.load;
    const before = counts.acked;
    await runUntil('no send was confirmed', () => counts.acked > before);
    this.#sends = false;
    await runUntil('the replicas did not converge', () => this.#hasConverged());
    this.#invariants.checkHolds(this.#master()!);
    if (damagesLogs(this.scenario)) await this.nemesis.damage.expectRepairs(this.scenario);
    await world.run(() => true);
  }

  /** One line per node. */
  table(): string[] {
    return this.#nodes.map(({ id, driver }) => {
      if (driver === null) return `n${id} down`;
      const { role, term, lastIndex, appliedIndex, recovery, members, repair } = driver.status();
      return `n${id} ${role} term=${term} last=${lastIndex} applied=${appliedIndex} recovery=${recovery} damage=${repair?.damage.map(({ fromIndex }) => fromIndex).join() ?? '-'} ${JSON.stringify(members)}`;
    });
  }

  #repeat(meanMs: number, run: () => void): void {
    this.#world.schedule(2 * meanMs * this.#random.next(), null, 'timer', () => {
      run();
      this.#repeat(meanMs, run);
    });
  }

  /** Clients send to every replica that takes itself for the master. */
  #send(): void {
    for (const node of this.#sends ? this.#nodes : [])
      if (node.role.writable)
        this.#world.schedule(0, node.simProcess, 'send', () => this.#propose(node, node.driver!));
  }

  #propose(node: PairNode, driver: RaftDriver): void {
    const { recordBytesMax, driver: config } = this.scenario;
    const sizeBytes = this.#random.integer(VALUE_RECORD_SIZE_BYTES_MIN, recordBytesMax);
    const value = this.#nextValue++;
    let place = { term: 0, index: 0 };
    const confirm = async (checksum: number): Promise<void> => {
      // The broker also responds outside the step that applies the entry.
      await Promise.resolve();
      const outcome = (await driver.awaitSlave()) ?? 'stored';
      if (outcome !== 'stored' || node.driver !== driver) return;
      this.load.counts.acked++;
      if (config.brokerRole === 'SYNC_MASTER') this.#invariants.confirmed({ ...place, checksum });
    };
    driver.propose({
      sizeBytes,
      recordCount: 1,
      write(frame, at, { term, index }) {
        place = { term, index };
        return writeValueRecord(frame, at, sizeBytes, value);
      },
      committed: () => void confirm(node.chain.at(place.index)!),
      rejected: () => undefined,
    });
  }

  #observe(): void {
    for (const { role } of this.#nodes)
      if (role.writable) this.#term = Math.max(this.#term, role.term);
    if (this.#promoting?.role.writable === true) this.#promoting = null;
  }

  /** The writable replica of the newest history. */
  #master(): PairNode | undefined {
    if (this.#promoting !== null) return undefined;
    return this.#nodes.find(({ role }) => role.writable && role.term === this.#term);
  }

  #operate(): void {
    const random = this.#random;
    const master = this.#master();
    if (master !== undefined) this.#completeMembers(master.driver!);
    for (const node of this.#nodes) this.#release(node);
    const slave = this.#nodes.find(({ id, driver }) => driver?.status().slaveId === id);
    if (slave === undefined || slave.simProcess!.pausedUntilMs > this.#world.nowMs) return;
    // An interrupted promotion is repeated, unless it left no trace and the master has returned.
    if (slave === this.#promoting && slave.role.leaderId !== null) this.#promoting = null;
    if (slave === this.#promoting) return this.#promote(slave);
    // A promotion or a new disk could take the last intact copy of an entry.
    if (!this.nemesis.running || damagesLogs(this.scenario)) return;
    if (random.withProbability(0.5)) this.#promote(slave);
    if (master?.driver?.status().slaveId !== slave.id || this.#promoting !== null) return;
    if (random.withProbability(0.1)) this.#failMaster(master, slave);
    // A group of two voters would not survive the loss of a disk.
    else if (random.withProbability(0.04) && this.#world.nowMs < this.#growsAtMs) this.#wipe(slave);
  }

  /** Lets a held replica lead, unless it is a master that may lack entries of another member. */
  #release({ id, driver, simProcess }: PairNode): void {
    if (driver === null || !damagesLogs(this.scenario)) return;
    const { slaveId, lastIndex, members } = driver.status();
    const isMaster = slaveId !== null && members.some((one) => one.id === id && one.voter);
    const isAhead = (member: { readonly id: number }): boolean =>
      (this.#nodes[member.id]!.driver?.status().lastIndex ?? Infinity) > lastIndex;
    if (!isMaster || slaveId === id || !members.some(isAhead))
      this.#world.schedule(0, simProcess, 'release', () => driver.hold(false));
  }

  /** Ends the master, and sometimes restarts the slave, which then serves its whole log. */
  #failMaster(master: PairNode, slave: PairNode): void {
    const random = this.#random;
    const later = (ms: number, run: () => void): void =>
      void this.#world.schedule(ms * random.next(), null, 'operator', run);
    this.#propose(master, master.driver!);
    later(this.scenario.disk.syncMaxMs, () => {
      if (random.withProbability(0.5)) master.kill();
      else master.powerLoss();
      later(6 * this.#unitMs, () => master.boot());
      if (random.withProbability(0.5)) later(this.#unitMs, () => (slave.kill(), slave.boot()));
    });
  }

  #completeMembers(driver: RaftDriver): void {
    const { members, slaveMode } = driver.status();
    const grows = members.length === 2 && this.#world.nowMs >= this.#growsAtMs;
    if (members.length > 1 && !grows) return;
    const change = grows
      ? ({ kind: 'add', id: THIRD_ID, address: 'third' } as const)
      : ({ kind: 'attach', id: SLAVE_ID, address: 'slave', mode: slaveMode! } as const);
    if (driver.changeMembers(change, NO_ADDRESSES) === null) this.operator.changes++;
  }

  #promote(slave: PairNode): void {
    if (slave.driver!.promote() !== null) return;
    this.#world.note(slave.id, 'promoted');
    this.operator.changes++;
    this.pairOperator.promotions++;
    this.#promoting = slave;
  }

  /** Starts the machine with an empty data directory, as a replica that joins. */
  #wipe(node: PairNode): void {
    node.kill();
    node.disk.restore(new Map());
    node.wipeState();
    node.nodeConfig.join = true;
    node.boot();
  }

  #hasConverged(): boolean {
    const master = this.#master();
    if (master === undefined) return false;
    const { members, lastIndex } = master.driver!.status();
    const isComplete =
      this.#world.nowMs >= this.#growsAtMs
        ? members.filter(({ voter }) => voter).length === 3
        : members.length === 2;
    return (
      isComplete &&
      members.every(({ id }) => {
        const { application, takesPart } = this.#nodes[id]!;
        return (
          takesPart &&
          application?.appliedIndex === lastIndex &&
          application.digest() === master.application!.digest()
        );
      })
    );
  }
}
