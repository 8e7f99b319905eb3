import { type Prng } from '@raftmq/base';
import { type Recovery } from '@raftmq/protocol';
import { type MemberChange, type NodeId } from '@raftmq/raft';
import { type SimNode } from '../cluster/node.js';
import { neededRecovery, RecoveryTool } from '../cluster/recovery-tool.js';
import { ReplicaMachine, WitnessMachine, type Machine } from './machine.js';
import { type HashNode, type Site } from './site.js';

/** More than the disk operations of a recovery, up to the start of the next process. */
const DISK_STEPS_MAX = 14;

/**
 * Follows the plan, without knowing what has happened: starts the members for which it waits, and
 * applies its recovery if none of them can start. Once there is a leader, it restores redundancy.
 *
 * While faults last, it also confirms plans late, or although the awaited members could start.
 */
export class RecoveryOperator {
  /** How often each verdict was given, and how the calls of `apply` ended. */
  readonly coverage: Record<string, number> = {};
  readonly #site: Site;
  readonly #random: Prng;
  readonly #tool: RecoveryTool;
  readonly #unitMs: number;
  #checkCall: () => void = () => undefined;

  constructor(site: Site, random: Prng) {
    this.#site = site;
    this.#random = random;
    this.#unitMs = site.scenario.core.minElectionTimeoutMs!;
    this.#tool = new RecoveryTool(site.world, (leader, recovery) => {
      this.#checkCall = site.invariants.applying(leader, recovery);
      if (site.nemesis.running) this.#disturb(leader, recovery);
    });
  }

  /** Whether the group has a leader and all its members again, and each of them votes. */
  get isComplete(): boolean {
    const { leader, machines, nodes, scenario } = this.#site;
    if (leader === undefined) return false;
    const { members, membersCommitted, witness } = leader.driver!.status();
    const votes = ({ id, serving, takesPart, membership }: HashNode): boolean =>
      serving &&
      takesPart &&
      membership?.index === leader.membership?.index &&
      members.some((member) => member.id === id && member.voter);
    return (
      membersCommitted &&
      members.length >= scenario.nodeCount &&
      nodes.filter(votes).length === members.length &&
      (!this.#wantsWitness(members.length) || witness?.canFailOver === true) &&
      machines.every(({ presence }) => presence === 'up' || presence === 'retired')
    );
  }

  /** Never resolves. */
  async run(): Promise<void> {
    for (;;) {
      await this.#sleep(2);
      await this.#step();
    }
  }

  async #step(): Promise<void> {
    const { nemesis, machines } = this.#site;
    // A broker registers, and stops if it is excluded, sooner than an operator can ask it.
    this.#site.heartbeat();
    const plan = await this.#tool.assess(this.#reachable());
    this.#count(plan?.verdict ?? 'no response');
    // Without data, no replica knows all members, so the advice is to start whichever exist.
    const lacksData = plan?.recovery === null && ['wait', 'no-data'].includes(plan.verdict);
    if (plan === null || lacksData) return machines.forEach(({ id }) => this.#start(id));
    if (plan.verdict === 'led') return this.restoreRedundancy();
    const isCareless = nemesis.running && this.#random.withProbability(0.2);
    const needed = neededRecovery(plan, (id) => this.#start(id));
    const recovery = needed ?? (isCareless ? plan.recovery : null);
    if (recovery === null) return;
    if (isCareless) await this.#sleep(3);
    const isApplied = await this.#tool.apply(this.#reachable(), recovery);
    this.#checkCall();
    this.#checkCall = () => undefined;
    this.#count(!isApplied ? 'not applied' : recovery.isLossless ? 'lossless' : 'lossy');
  }

  #reachable(): HashNode[] {
    const { nodes, machines } = this.#site;
    return nodes.filter(({ id }) => machines[id]!.isReachable);
  }

  #start(id: NodeId): boolean {
    const machine = this.#site.machines[id]!;
    const canStart = machine.presence === 'up' || machine.presence === 'down';
    if (canStart) machine.become('up');
    return canStart;
  }

  /** May crash a machine at one of the steps of the recovery, or let the lost members return then. */
  #disturb(leader: SimNode, { followerIds, excludedIds }: Recovery): void {
    const { world, machines, nodes, scenario } = this.#site;
    const random = this.#random;
    const stayers = [leader, ...nodes.filter(({ id }) => followerIds.includes(id))];
    const crashed = random.pick([[], [], [leader], [leader], [random.pick(stayers)], stayers]);
    const returning = random.withProbability(0.35) ? excludedIds : [];
    const disturb = (): void => {
      for (const id of returning) machines[id]!.return();
      for (const node of crashed) {
        if (random.withProbability(0.5)) node.kill();
        else node.powerLoss();
        world.schedule(random.next() * 4 * this.#unitMs, null, 'repair', () => node.boot());
      }
    };
    let steps = random.integer(0, DISK_STEPS_MAX);
    for (const { disk } of stayers)
      disk.onStart = (label) => {
        if (steps-- !== 0 || !this.#site.nemesis.running) return;
        if (crashed.length > 0)
          this.#count(`crash at ${label.replace(/\/n\d+\/|-[ab]\b| ?@?\d+/g, '')}`);
        world.schedule(random.next() * scenario.disk.syncMaxMs, null, 'disturbance', disturb);
      };
  }

  /** Makes at most one membership change. Meanwhile, the lost machines return. */
  restoreRedundancy(): void {
    const { world, leader, machines } = this.#site;
    if (leader === undefined) return;
    for (const machine of machines) if (this.#random.withProbability(0.3)) machine.return();
    const driver = leader.driver!;
    world.schedule(0, leader.simProcess, 'change', () => {
      const change = leader.role.writable ? this.#nextChange(leader) : null;
      if (change !== null) driver.changeMembers(change, new Map());
    });
  }

  #nextChange({ driver }: HashNode): MemberChange | null {
    const site = this.#site;
    const { members, witness } = driver!.status();
    const ids = members.concat(witness ?? []).map(({ id }) => id);
    const retiredId = ids.find((id) => site.machines[id]!.presence === 'retired');
    if (retiredId !== undefined) return { kind: 'remove', id: witness?.id ?? retiredId };
    const spare = (kind: typeof ReplicaMachine | typeof WitnessMachine): Machine | undefined =>
      site.machines.find(
        (one) => one instanceof kind && one.presence === 'up' && !ids.includes(one.id),
      );
    if (members.length < site.scenario.nodeCount) {
      const { id } = spare(ReplicaMachine) ?? site.addReplica();
      return { kind: 'add', id, address: 'first' };
    }
    if (witness !== null || !this.#wantsWitness(members.length)) return null;
    const { id } = spare(WitnessMachine) ?? site.addWitness();
    return { kind: 'add-witness', id, address: 'first' };
  }

  #wantsWitness(replicas: number): boolean {
    return this.#site.scenario.recoveries!.hasWitness && replicas === 2;
  }

  #count(name: string): void {
    this.coverage[name] = (this.coverage[name] ?? 0) + 1;
  }

  #sleep(timeoutsMax: number): Promise<void> {
    const delayMs = this.#random.next() * timeoutsMax * this.#unitMs;
    return new Promise((resolve) => this.#site.world.schedule(delayMs, null, 'operator', resolve));
  }
}
