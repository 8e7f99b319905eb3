/*
 * The `recovery` workload: a broker group suffers disasters that leave it without a leader, and an
 * operator follows the recovery plan (ADR 0109).
 *
 *   disasters.ts            lost machines and disks, power loss, copied directories
 *   recovery-operator.ts    follows the plan, and restores redundancy
 *   recovery-invariants.ts  what may be lost, and what a recovery may change
 *   site.ts, machine.ts     the machines and the NameServer
 *
 * Once the faults end, the group must get a leader while its lost machines stay away, and become
 * complete again. Called by run/run-seed.ts.
 */
import { errorText, type Prng } from '@raftmq/base';
import { type CommittedHistory } from '../cluster/invariants.js';
import { type LoadCounts } from '../cluster/load.js';
import { type Mutation } from '../cluster/mutations.js';
import { type Nemesis } from '../cluster/nemesis.js';
import { type Scenario } from '../cluster/scenario.js';
import { VALUE_RECORD_SIZE_BYTES_MIN, writeValueRecord } from '../values/hash-state-machine.js';
import { type World } from '../world.js';
import { Disasters } from './disasters.js';
import { RecoveryOperator } from './recovery-operator.js';
import { Site, type HashNode } from './site.js';

/** One broker group of production replicas, with its clients, its disasters and its operator. */
export class RecoveredGroup {
  readonly scenario: Scenario;
  readonly nemesis: Nemesis;
  readonly committed: CommittedHistory;
  readonly #world: World;
  readonly #random: Prng;
  readonly #site: Site;
  readonly #disasters: Disasters;
  readonly #operator: RecoveryOperator;
  readonly #unitMs: number;
  #sends = true;
  #nextValue = 1;
  #acked = 0;

  constructor(world: World, scenario: Scenario, random: Prng, mutation: Mutation | null) {
    this.scenario = scenario;
    this.#world = world;
    this.#random = random.fork('group');
    this.#site = new Site(world, scenario, random, mutation);
    this.#disasters = new Disasters(this.#site, random.fork('disasters'));
    this.#operator = new RecoveryOperator(this.#site, random.fork('operator'));
    this.#unitMs = scenario.core.minElectionTimeoutMs!;
    this.nemesis = this.#site.nemesis;
    this.committed = this.#site.committed;
  }

  /** Counts recoveries as membership changes. */
  get operator(): { readonly changes: number } {
    return { changes: this.#site.invariants.counts.recoveries };
  }

  get load(): { readonly counts: LoadCounts } {
    return { counts: { acked: this.#acked, reads: 0, coverage: this.#operator.coverage } };
  }

  get losses(): number {
    return this.#site.invariants.counts.losses;
  }

  get installs(): number {
    return this.#site.nodes.reduce((total, node) => total + node.installs, 0);
  }

  /** Several disasters. Some strike before the group has recovered from the previous one. */
  async safetyPhase(): Promise<void> {
    const random = this.#random;
    const operator = this.#operator;
    const disasters = this.#disasters;
    const copyIfComplete = (probability: number): void => {
      if (operator.isComplete) disasters.takeCopies(probability);
    };
    this.#start();
    await this.#run(40, () => operator.isComplete);
    for (let left = random.integer(2, 4); left > 0; left--) {
      copyIfComplete(0.5);
      await this.#run(3 * random.next());
      const endDelay = disasters.delayFollowers();
      await this.#run(random.pick([2, 8]) * random.next());
      copyIfComplete(0.3);
      disasters.strike(operator.isComplete);
      endDelay();
      await this.#run(2);
      await this.#run(random.pick([5, 40, 40]) * random.next(), () => operator.isComplete);
    }
  }

  async livenessPhase(): Promise<void> {
    const site = this.#site;
    const { livenessMs } = this.scenario;
    const expect = async (what: string, done: () => boolean): Promise<void> => {
      if (await this.#run(livenessMs / this.#unitMs, done)) return;
      this.#world.violate('convergence', `${what}, although the operator followed the plan`);
    };
    this.nemesis.heal();
    await expect('the group got no leader', () => site.leader !== undefined);
    await expect('the group did not become complete', () => this.#operator.isComplete);
    const before = this.#acked;
    await expect('no send was acknowledged', () => this.#acked > before);
    this.#sends = false;
    await expect('the replicas did not converge', () => this.#hasConverged());
    site.invariants.checkHolds(site.leader!, Infinity);
    await this.#world.run(() => true);
  }

  /** One line per machine. */
  table(): string[] {
    return this.#site.machines.map(({ id, presence, process: { driver } }) => {
      const status = driver?.status();
      if (status === undefined) return `n${id} ${presence}, not running`;
      if (!('role' in status)) return `n${id} ${presence}, witness ${JSON.stringify(status)}`;
      const { role, term, firstIndex, lastIndex, stateIndex, recovery, members, witness } = status;
      const ids = members.concat(witness ?? []).map((one) => `${one.id}${one.voter ? '' : '?'}`);
      return `n${id} ${presence}, ${role} term=${term} log=${firstIndex}..${lastIndex} state=${stateIndex ?? '-'} recovery=${recovery} members=${ids.join()}`;
    });
  }

  #start(): void {
    const { thinkMs, compactEveryMs } = this.scenario;
    this.#site.start();
    this.#repeat(thinkMs, () => this.#send());
    this.#repeat(this.#unitMs, () => this.#site.heartbeat());
    if (compactEveryMs !== Infinity) this.#repeat(compactEveryMs, () => this.#compact());
    this.#operator
      .run()
      .catch((error: unknown) => this.#world.report('no-crash', errorText(error)));
  }

  /**
   * Runs for so many election timeouts, or until `done`, which is checked a few times in each.
   * @returns whether it is done
   */
  async #run(timeouts: number, done = (): boolean => false): Promise<boolean> {
    const world = this.#world;
    const endMs = world.nowMs + timeouts * this.#unitMs;
    while (!done()) {
      if (world.nowMs >= endMs) return false;
      const nextMs = Math.min(endMs, world.nowMs + this.#unitMs / 4);
      await world.run(() => world.nowMs >= nextMs);
    }
    return true;
  }

  #repeat(meanMs: number, run: () => void): void {
    this.#world.schedule(2 * meanMs * this.#random.next(), null, 'timer', () => {
      run();
      this.#repeat(meanMs, run);
    });
  }

  /** Clients send to every replica that takes itself for the leader, also to an excluded one. */
  #send(): void {
    for (const node of this.#sends ? this.#site.nodes : [])
      if (node.role.writable)
        this.#world.schedule(0, node.simProcess, 'send', () => this.#propose(node));
  }

  #propose(node: HashNode): void {
    const { invariants } = this.#site;
    const { recordBytesMax } = this.scenario;
    const sizeBytes = this.#random.integer(VALUE_RECORD_SIZE_BYTES_MIN, recordBytesMax);
    const value = this.#nextValue++;
    let index = 0;
    node.driver!.propose({
      sizeBytes,
      recordCount: 1,
      write(frame, at, context) {
        index = context.index;
        return writeValueRecord(frame, at, sizeBytes, value);
      },
      committed: () => {
        this.#acked++;
        invariants.acknowledged(node, invariants.histories.at(node, index));
      },
      rejected: () => undefined,
    });
  }

  /** Only while faults last, so that the replicas can converge. */
  #compact(): void {
    for (const node of this.nemesis.running ? this.#site.nodes : [])
      if (node.serving && this.#random.withProbability(0.5))
        node.compact(Math.min(node.application!.durableIndex, node.durableIndex));
  }

  /** Also requires that no former member still leads. */
  #hasConverged(): boolean {
    if (!this.#operator.isComplete) return false;
    const { leader, nodes } = this.#site;
    const { members, lastIndex } = leader!.driver!.status();
    return nodes.every(({ id, role, application }) =>
      members.some((member) => member.id === id)
        ? application!.appliedIndex === lastIndex &&
          application!.digest() === leader!.application!.digest()
        : role.role !== 'leader',
    );
  }
}
