/*
 * The `failover` workload tests what a leader says about single failures (ADR 0111). A broker group
 * gets lasting faults, and then loses each member in turn whose failure is said to be harmless.
 *
 * - failover-works: the others then acknowledge sends, and have every acknowledged entry.
 * - no-false-alarm: a group without faults has no defect.
 *
 * Called by run/run-seed.ts.
 */
import { errorText, type Prng } from '@raftmq/base';
import { type FailureRisk } from '@raftmq/protocol';
import { type LoadCounts } from '../cluster/load.js';
import { type Mutation } from '../cluster/mutations.js';
import { drawScenario, type Scenario } from '../cluster/scenario.js';
import { ReplicaMachine, type Machine } from '../recovery/machine.js';
import { RecoveryOperator } from '../recovery/recovery-operator.js';
import { withRecoveries } from '../recovery/recovery-scenario.js';
import { ServedSite } from '../recovery/served-site.js';
import { type World } from '../world.js';

/** In election timeouts: how long the checks may take to notice a fault, and a failover to end. */
const NOTICE = 14;
const FAILOVER = 30;
const ROUNDS = 2;

const FAULTS = [
  'one-way cut',
  'one-way cut',
  'slow link',
  'slow link',
  'nearly full disk',
  'full disk',
  'hanging disk',
  'down',
] as const;

/** The groups of the `recovery` workload, with the default timeouts, to which the checks are tuned. */
export function failoverScenario(seed: number, random: Prng): Scenario {
  let drawn = drawScenario(seed, random);
  for (let i = 0; drawn.scale !== 'default'; i++) drawn = drawScenario(seed, random.fork(`${i}`));
  const scenario = withRecoveries(drawn, random.fork('recoveries'));
  return {
    ...scenario,
    checksFailover: true,
    // A report that is lost stands for a broken connection.
    network: { ...scenario.network, loss: 0 },
    faults: [],
    newLeaderFaultProbability: 0,
    thinkMs: 500,
  };
}

/** One broker group of production replicas, with the production failover check. */
export class CheckedGroup extends ServedSite {
  readonly #operator: RecoveryOperator;
  readonly #coverage: Record<string, number> = {};
  #failures = 0;

  constructor(world: World, scenario: Scenario, random: Prng, mutation: Mutation | null) {
    super(world, scenario, random, mutation);
    this.#operator = new RecoveryOperator(this.site, random.fork('operator'));
  }

  /** Counts the failures that the group has survived. */
  get operator(): { readonly changes: number } {
    return { changes: this.#failures };
  }

  get load(): { readonly counts: LoadCounts } {
    return { counts: { acked: this.acked, reads: 0, coverage: this.#coverage } };
  }

  async safetyPhase(): Promise<void> {
    this.serve();
    for (let round = 0; round < ROUNDS; round++) {
      await this.#becomeHealthy();
      // Without sends, only the checks use the disks.
      const isIdle = this.random.withProbability(0.5);
      this.sends = !isIdle;
      await this.run(2);
      const faults = Array.from({ length: this.random.pick([1, 1, 2, 3]) }, () => this.#inflict());
      await this.run(NOTICE);
      for (const machine of this.site.machines) await this.#failIfHarmless(machine, faults);
      this.sends = true;
      this.#heal();
    }
  }

  async livenessPhase(): Promise<void> {
    await this.#becomeHealthy();
    await this.world.run(() => true);
  }

  async #becomeHealthy(): Promise<void> {
    const isComplete = (): boolean => {
      this.#operator.restoreRedundancy();
      return this.#operator.isComplete;
    };
    if (!(await this.run(this.scenario.livenessMs / this.unitMs, isComplete)))
      this.world.violate('convergence', 'the group did not become complete');
    await this.run(NOTICE);
    const risks = await this.#risks();
    if (risks?.every(({ defects }) => defects.length === 0) !== true)
      this.world.violate(
        'no-false-alarm',
        `a healthy group has the risks ${JSON.stringify(risks)}`,
      );
  }

  async #failIfHarmless(machine: Machine, faults: readonly string[]): Promise<void> {
    const { site, world } = this;
    const risks = machine.isReachable ? await this.#risks() : null;
    if (risks === null || !machine.isReachable) return;
    const risk = risks.find(({ nodeId }) => nodeId === machine.id);
    for (const { kind } of risk?.defects ?? []) this.#count(kind);
    if (risk !== undefined) return;

    const hadSends = site.leader?.disk.isNearlyFull === false;
    const { losses } = this;
    const { disk } = machine.process;
    const isHanging = disk.slowUntilMs > world.nowMs;
    world.note(machine.id, 'fails, which is said to be harmless');
    machine.process.powerLoss();
    machine.become('gone');
    // Earlier messages of that member may still arrive.
    await this.run(2);
    const { acked } = this;
    this.sends = true;
    const serves = (): boolean => site.leader !== undefined && (!hadSends || this.acked > acked);
    if (!(await this.run(FAILOVER, serves)))
      world.violate('failover-works', `no send is acknowledged without n${machine.id}`);
    site.invariants.checkHolds(site.leader!, Infinity);
    if (this.losses > losses)
      world.violate('failover-works', `acknowledged entries are lost with n${machine.id}`);
    this.#failures++;
    for (const fault of faults) this.#count(`survived with ${fault}`);
    if (isHanging) return;
    machine.return();
    await this.run(NOTICE);
  }

  /** What the leader says; null if there is none, or it loses its leadership meanwhile. */
  async #risks(): Promise<FailureRisk[] | null> {
    const { world } = this;
    const { leader } = this.site;
    if (leader === undefined) return null;
    const response: { risks?: FailureRisk[] | null } = {};
    world.schedule(0, leader.simProcess, 'doctor', () => {
      leader.failover!.risks().then(
        (risks) => (response.risks = risks),
        (error: unknown) => world.report('no-crash', errorText(error)),
      );
    });
    await this.run(3, () => 'risks' in response);
    world.note(leader.id, `risks ${JSON.stringify(response.risks)}`);
    return response.risks ?? null;
  }

  /** @returns the name of the fault, which lasts until {@link #heal} */
  #inflict(): string {
    const { random, world } = this;
    const { machines, network } = this.site;
    const machine = random.pick(machines);
    const { id, process } = machine;
    const peer = random.pick(machines).id;
    const fault = random.pick(FAULTS);
    world.note(id, `gets the fault: ${fault}; peer n${peer}`);
    if (fault === 'one-way cut' && peer !== id) network.setMode(id, peer, 'drop');
    if (fault === 'slow link' && peer !== id)
      network.setBytesPerMs(id, peer, random.pick([0.1, 0.3, 1, 3, 10]));
    if (fault === 'nearly full disk') process.disk.isNearlyFull = machine instanceof ReplicaMachine;
    if (fault === 'full disk') process.planDiskError({ operation: 'write', code: 'ENOSPC' });
    if (fault === 'hanging disk') process.disk.stallUntil(world.nowMs + 1_000 * this.unitMs);
    if (fault === 'down') machine.become('down');
    return fault;
  }

  #heal(): void {
    const { machines, network } = this.site;
    network.heal();
    for (const machine of machines) {
      const { disk } = machine.process;
      // The operations that wait for a stalled disk end only with their process.
      if (disk.slowUntilMs > this.world.nowMs) machine.become('down');
      disk.heal();
      machine.become('up');
    }
  }

  #count(name: string): void {
    this.#coverage[name] = (this.#coverage[name] ?? 0) + 1;
  }
}
