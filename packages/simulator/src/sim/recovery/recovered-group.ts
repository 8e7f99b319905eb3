/*
 * The `recovery` workload: a broker group suffers disasters that leave it without a leader, and an
 * operator follows the recovery plan (ADR 0109).
 *
 *   disasters.ts            lost machines and disks, power loss, copied directories
 *   recovery-operator.ts    follows the plan, and restores redundancy
 *   recovery-invariants.ts  what may be lost, and what a recovery may change
 *   site.ts, machine.ts     the machines and the NameServer
 *   served-site.ts          the clients
 *
 * Once the faults end, the group must get a leader while its lost machines stay away, and become
 * complete again. Called by run/run-seed.ts.
 */
import { errorText, type Prng } from '@raftmq/base';
import { type LoadCounts } from '../cluster/load.js';
import { type Mutation } from '../cluster/mutations.js';
import { type Scenario } from '../cluster/scenario.js';
import { type World } from '../world.js';
import { Disasters } from './disasters.js';
import { RecoveryOperator } from './recovery-operator.js';
import { ServedSite } from './served-site.js';

/** One broker group of production replicas, with its clients, its disasters and its operator. */
export class RecoveredGroup extends ServedSite {
  readonly #disasters: Disasters;
  readonly #operator: RecoveryOperator;

  constructor(world: World, scenario: Scenario, random: Prng, mutation: Mutation | null) {
    super(world, scenario, random, mutation);
    this.#disasters = new Disasters(this.site, random.fork('disasters'));
    this.#operator = new RecoveryOperator(this.site, random.fork('operator'));
  }

  /** Counts recoveries as membership changes. */
  get operator(): { readonly changes: number } {
    return { changes: this.site.invariants.counts.recoveries };
  }

  get load(): { readonly counts: LoadCounts } {
    return { counts: { acked: this.acked, reads: 0, coverage: this.#operator.coverage } };
  }

  /** Several disasters. Some strike before the group has recovered from the previous one. */
  async safetyPhase(): Promise<void> {
    const random = this.random;
    const operator = this.#operator;
    const disasters = this.#disasters;
    const copyIfComplete = (probability: number): void => {
      if (operator.isComplete) disasters.takeCopies(probability);
    };
    this.#start();
    await this.run(40, () => operator.isComplete);
    for (let left = random.integer(2, 4); left > 0; left--) {
      copyIfComplete(0.5);
      await this.run(3 * random.next());
      const endDelay = disasters.delayFollowers();
      await this.run(random.pick([2, 8]) * random.next());
      copyIfComplete(0.3);
      disasters.strike(operator.isComplete);
      endDelay();
      await this.run(2);
      await this.run(random.pick([5, 40, 40]) * random.next(), () => operator.isComplete);
    }
  }

  async livenessPhase(): Promise<void> {
    const site = this.site;
    const { livenessMs } = this.scenario;
    const expect = async (what: string, done: () => boolean): Promise<void> => {
      if (await this.run(livenessMs / this.unitMs, done)) return;
      this.world.violate('convergence', `${what}, although the operator followed the plan`);
    };
    this.nemesis.heal();
    await expect('the group got no leader', () => site.leader !== undefined);
    await expect('the group did not become complete', () => this.#operator.isComplete);
    const before = this.acked;
    await expect('no send was acknowledged', () => this.acked > before);
    this.sends = false;
    await expect('the replicas did not converge', () => this.#hasConverged());
    site.invariants.checkHolds(site.leader!, Infinity);
    await this.world.run(() => true);
  }

  #start(): void {
    const { compactEveryMs } = this.scenario;
    this.serve();
    if (compactEveryMs !== Infinity) this.repeat(compactEveryMs, () => this.#compact());
    this.#operator.run().catch((error: unknown) => this.world.report('no-crash', errorText(error)));
  }

  /** Only while faults last, so that the replicas can converge. */
  #compact(): void {
    for (const node of this.nemesis.running ? this.site.nodes : [])
      if (node.serving && this.random.withProbability(0.5))
        node.compact(Math.min(node.application!.durableIndex, node.durableIndex));
  }

  /** Also requires that no former member still leads. */
  #hasConverged(): boolean {
    if (!this.#operator.isComplete) return false;
    const { leader, nodes } = this.site;
    const { members, lastIndex } = leader!.driver!.status();
    return nodes.every(({ id, role, application }) =>
      members.some((member) => member.id === id)
        ? application!.appliedIndex === lastIndex &&
          application!.digest() === leader!.application!.digest()
        : role.role !== 'leader',
    );
  }
}
