/*
 * A simulated Raft group: its nodes, the nemesis that injects faults, and the invariants (election
 * safety, log matching, leader completeness, state machine safety, durability).
 *
 * A run has a safety phase with faults, then a liveness phase in which the replicas must converge.
 * Called by run/run-seed.ts and groups/two-groups.ts.
 */
import { type Prng } from '@raftmq/base';
import { ENTRY_HEADER_SIZE_BYTES, type Entry } from '@raftmq/raft';
import { BackedByMajority } from './response-invariants.js';
import { type Application } from './application.js';
import { MinimumRetention, LeaderStays, SteadyTime } from './stability-invariants.js';
import { CheckQuorum, OneVote } from './election-invariants.js';
import { CommittedHistory, createInvariants, type Invariant } from './invariants.js';
import { LastingFault } from './lasting-fault.js';
import { type Load } from './load.js';
import { Nemesis } from './nemesis.js';
import { SimNetwork } from '../network.js';
import { SimNode } from './node.js';
import { Operator } from './operator.js';
import { PairOperator } from './pair-operator.js';
import { type Mutation } from './mutations.js';
import { RecoveryTool } from './recovery-tool.js';
import { damagesLogs, nodeIds, WITNESS_IDS, type Scenario } from './scenario.js';
import { SyncPairOperator } from './sync-pair-operator.js';
import { WitnessOperator } from './witness-operator.js';
import { type World } from '../world.js';

/** Creates a workload. `acked` reports that an entry of a node's log was acknowledged. */
type LoadFactory<A extends Application> = (
  random: Prng,
  acked: (node: SimNode<A>, index: number) => void,
) => Load<A>;

/**
 * One Raft group of production replicas on simulated machines, with workload, faults and
 * invariants.
 */
export class Cluster<A extends Application = Application> {
  readonly world: World;
  readonly scenario: Scenario;
  readonly nodes: readonly SimNode<A>[];
  readonly load: Load<A>;
  readonly nemesis: Nemesis;
  readonly operator: Operator | WitnessOperator | null;
  readonly pairOperator: PairOperator | SyncPairOperator | null;
  readonly recoveryTool: RecoveryTool;
  readonly committed = new CommittedHistory();
  readonly #witness: WitnessOperator | null;
  readonly #lastingFault: LastingFault | null;
  #invariants: readonly Invariant[];
  /** The nodes that clients know, which must converge at the end. */
  readonly #members: SimNode<A>[];
  readonly #random: Prng;
  readonly #retention: Prng;
  #ackedIndex = 0;
  #losses = 0;
  #hasRecovered = false;

  constructor(
    world: World,
    scenario: Scenario,
    random: Prng,
    mutation: Mutation | null,
    load: LoadFactory<A>,
  ) {
    this.world = world;
    this.scenario = scenario;
    this.#random = random.fork('last restart');
    this.#retention = random.fork('retention');
    const ids = nodeIds(scenario);
    const hasWitness = scenario.witness !== undefined;
    const connected = hasWitness ? [...ids, ...WITNESS_IDS] : ids;
    const network = new SimNetwork(world, random.fork('network'), scenario.network, connected);
    this.load = load(random.fork('workload'), (node, index) => this.#acked(node, index));
    const shared = {
      world,
      network,
      scenario,
      mutation,
      committed: this.committed,
      invariants: () => this.#invariants,
      onCommitted: (entry: Entry, results: readonly unknown[]) =>
        this.load.committed(entry, results),
      digestAt: (index: number) => this.load.digestAt(index),
    };
    this.nodes = ids.map(
      (id, i) =>
        new SimNode<A>(
          id,
          {
            ...shared,
            onElected: () => this.nemesis.leaderElected(this.nodes[i]!),
            onDeath: () => this.load.nodeDied(this.nodes[i]!),
            mayLoseWrites: () => this.#mayLoseWrites(this.nodes[i]!),
            onSuperseded: (node) => this.#superseded(node),
          },
          this.load.host(id),
          random.fork(`node ${id}`),
        ),
    );
    const { flushDiskType, logUnverified } = scenario;
    const mayLose = flushDiskType === 'ASYNC_FLUSH' && logUnverified === 'any';
    const lost = mayLose ? (index: number): void => this.lostBehind(index) : null;
    this.#members = [...this.nodes];
    this.nemesis = new Nemesis(world, random.fork('nemesis'), scenario, this.nodes, network);
    this.recoveryTool = new RecoveryTool(world, () => this.#recovering());
    const isPair = scenario.pair !== undefined;
    this.pairOperator = !isPair
      ? null
      : scenario.pair === 'synchronous'
        ? new SyncPairOperator(this, random.fork('operator'))
        : new PairOperator(this, network, random.fork('operator'));
    this.#witness = hasWitness ? new WitnessOperator(this, network, random.fork('operator')) : null;
    this.operator =
      this.#witness ??
      (scenario.changesReplicas && !isPair ? new Operator(this, random.fork('operator')) : null);
    const plan = scenario.lastingFault;
    this.#lastingFault =
      plan === undefined
        ? null
        : new LastingFault(world, random.fork('lasting fault'), scenario, plan, this.nodes);
    this.#invariants = [
      ...(this.load.invariants ?? []),
      ...createInvariants(world, this.nodes, this.committed, lost),
      // These assume fixed membership: a replacement reuses an id, and a sole voter needs no
      // responses.
      ...(scenario.changesReplicas || scenario.nodeCount === 1
        ? []
        : [
            new OneVote(world),
            new CheckQuorum(world, scenario.core.leaseMs!),
            new BackedByMajority(world, scenario),
          ]),
      ...(scenario.retentionMs === undefined
        ? []
        : [new MinimumRetention(world, scenario.retentionMs)]),
      new SteadyTime(world, this.committed, scenario.faultLengthMaxMs * 2),
      ...(scenario.leaderStays ? [new LeaderStays(world, scenario.safetyMs)] : []),
      ...(this.operator instanceof Operator ? [this.operator] : []),
      ...(this.#witness === null ? [] : [this.#witness.invariants]),
      ...(this.pairOperator instanceof SyncPairOperator ? [this.pairOperator] : []),
      ...(this.#lastingFault === null ? [] : [this.#lastingFault]),
    ];
    network.onSend = (message) => {
      const from = this.nodes[message.from - scenario.firstNodeId];
      if (from === undefined) {
        for (const invariant of this.#invariants) invariant.sentByWitness?.(message);
        return;
      }
      if (message.kind === 'vote-response' && message.granted) this.nemesis.voted(message);
      // A hole can hide the terms and the membership on which any other message depends (R39).
      if (from.log?.isIncomplete === true && !message.kind.startsWith('repair-'))
        world.report(
          'repair-comes-first',
          `n${from.id} sends ${message.kind} with a hole in its log`,
        );
      for (const invariant of this.#invariants) invariant.sent?.(message, from);
    };
  }

  /** How often committed entries were lost from all disks, which ASYNC_FLUSH allows. */
  get losses(): number {
    return this.#losses;
  }

  /** The number of snapshot installs. */
  get installs(): number {
    return this.nodes.reduce((total, node) => total + node.installs, 0);
  }

  /** Phase one: run the workload while injecting faults. */
  async safetyPhase(): Promise<void> {
    const { world, scenario } = this;
    this.start();
    await world.run(() => world.nowMs >= scenario.safetyMs || this.operator?.waitsFor === null);
  }

  /** Starts the nodes, the clients and the nemesis. */
  start(): void {
    for (const node of this.nodes) node.boot();
    this.load.start(this.#members);
    this.operator?.start();
    this.pairOperator?.start();
    this.nemesis.start();
    this.#lastingFault?.start();
    if (this.scenario.compactEveryMs !== Infinity) this.#compactNext();
  }

  /** Phase two: without faults, the group must converge, respond to all calls, and lose nothing. */
  async livenessPhase(): Promise<void> {
    this.heal();
    if (this.operator === null || (await this.#finishChanges(this.operator))) await this.converge();
  }

  /** @returns false if the group cannot have a leader; see {@link #mustAwaitOperator} */
  async #finishChanges(operator: Operator | WitnessOperator): Promise<boolean> {
    const { world, scenario } = this;
    while (operator.waitsFor !== null) {
      const { changes } = operator;
      const deadlineMs = world.nowMs + scenario.livenessMs;
      await world.run(() => world.nowMs >= deadlineMs || operator.changes > changes);
      if (operator.changes > changes) continue;
      if (this.#leader() === null && this.#mustAwaitOperator()) return false;
      this.#notConverged(`the operator did not get past "${operator.waitsFor}"`);
    }
    for (const node of this.nodes.filter((each) => !operator.members.includes(each))) {
      this.#members.splice(this.#members.indexOf(node), 1);
      node.nodeConfig.isEmpty = true;
      node.kill();
    }
    return true;
  }

  /** Stops faults and new requests, except the requests needed to finish the workload. */
  heal(): void {
    this.nemesis.heal();
    this.#witness?.heal();
    this.load.stop();
    const { flushDiskType, faults } = this.scenario;
    if (
      flushDiskType === 'SYNC_FLUSH' &&
      (!damagesLogs(this.scenario) || faults.includes('old-copy'))
    )
      this.#recoverIfNeeded();
  }

  /**
   * Follows the plan for a group that waits for all replicas after a torn write, while one has
   * lost its disk (R22, R40). The torn entries were never acknowledged, or the third replica has them.
   */
  #recoverIfNeeded(): void {
    this.world.schedule(10 * this.scenario.core.minElectionTimeoutMs!, null, 'operator', () => {
      this.#recoverIfNeeded();
      const voters = this.nodes.filter(({ id }) =>
        this.nodes.some(({ driver }) =>
          driver?.status().members.some((member) => member.id === id && member.voter),
        ),
      );
      if (this.#leader() !== null || voters.every((node) => node.driver && node.takesPart)) return;
      if (!voters.some((node) => node.driver?.status().recovery === 'log-unverified')) return;
      this.recoveryTool.follow(voters, (id) => this.#startAwaited(id));
    });
  }

  /** Starts a replacement that waited for a leader. The members that the operator gave up stay down. */
  #startAwaited(id: number): boolean {
    const node = this.nodes.find((one) => one.id === id);
    if (node === undefined) return true;
    if (this.operator?.members.includes(node) === false) return false;
    node.nodeConfig.isEmpty = false;
    node.boot();
    return true;
  }

  /** A recovered group has one voter at first, which needs no responses. */
  #recovering(): void {
    this.#hasRecovered = true;
    this.#invariants = this.#invariants.filter(
      (one) => !(one instanceof CheckQuorum || one instanceof BackedByMajority),
    );
  }

  /** Only a promotion or a recovery gives a replica a reason to set its data aside (R35, R43). */
  #superseded(node: SimNode): void {
    const { world, pairOperator } = this;
    if (pairOperator instanceof PairOperator) return pairOperator.superseded(node);
    if (!this.#hasRecovered)
      return world.report(
        'no-divergence',
        `n${node.id} has committed entries that its leader lacks`,
      );
    world.schedule(0, node.simProcess, 'superseded', () => {
      node.replaceDisk();
      node.boot();
    });
  }

  /** Finishes the workload, waits for the replicas to converge, and runs the final checks. */
  async converge(): Promise<void> {
    const { world, scenario } = this;
    let deadlineMs = world.nowMs + scenario.livenessMs;
    const within = (done: () => boolean): Promise<void> =>
      world.run(() => world.nowMs >= deadlineMs || done());
    await within(() => this.#leader() !== null);
    if (this.#leader() === null && this.#mustAwaitOperator()) return;
    if (this.#leader() === null && this.#acceptUnprovenCopies()) {
      deadlineMs = world.nowMs + scenario.livenessMs;
      await within(() => this.#leader() !== null);
    }
    if (this.#leader() === null) this.#notConverged('no writable leader was elected');
    const undone = await this.load.finish(() => this.#leader(), within);
    if (undone !== null) this.#notConverged(undone);
    await within(() => this.#settled());
    if (!this.#settled()) this.#notConverged('the replicas did not converge');
    this.#sameDigests();
    await this.load.verdict();
    if (damagesLogs(scenario)) {
      await this.nemesis.damage.expectRepairs(scenario);
      deadlineMs = world.nowMs + scenario.livenessMs;
    }
    this.#restartOne();
    await within(() => this.#leader() !== null && this.#settled());
    if (!this.#settled()) this.#notConverged('a restarted replica did not catch up');
    this.#sameDigests();
  }

  /**
   * Follows the guide for entries without headers that may include the no-op which starts a term.
   * No replica can know their terms (ADR 0063).
   * @returns whether a replica has such entries
   */
  #acceptUnprovenCopies(): boolean {
    const accepted = this.nodes.filter((node) => {
      const { driver, log } = node;
      const repair = driver?.status().repair;
      if (repair?.isBlocking !== true || repair.silentPeers?.length !== 0) return false;
      const { fromIndex, throughIndex } = repair.damage[0] ?? { fromIndex: 0, throughIndex: -1 };
      const lost = node
        .heldEntries()
        .filter(({ index }) => index >= fromIndex && index <= throughIndex);
      const last = lost.at(-1);
      if (last === undefined || log!.termAt(throughIndex) === last.term) return false;
      if (lost.length === 1 && last.frame.length > ENTRY_HEADER_SIZE_BYTES) return false;
      driver!.acceptCopy({ fromIndex, throughIndex, lastTerm: last.term });
      return true;
    });
    return accepted.length > 0;
  }

  /**
   * Whether a replica reports that no replica has a copy of an entry, while no majority is free
   * of damage and losses. That is correct in two cases: the entry is uncommitted, which no replica can
   * know, or retention has deleted its last copy.
   */
  #mustAwaitOperator(): boolean {
    const states = this.nodes.flatMap(({ driver }) => driver?.status() ?? []);
    const doubtful = states.filter(
      ({ repair, recovery }) => repair !== null || recovery !== 'none',
    );
    // Until the witness is admitted, an election needs both replicas.
    const needsAll = this.#witness?.mayVote === false;
    return (
      (needsAll || 2 * doubtful.length > this.nodes.length) &&
      this.nodes.some((node) => {
        const { driver, log, chain } = node;
        const repair = driver?.status().repair;
        const index =
          repair?.silentPeers?.length === 0 ? repair.damage[0]?.throughIndex : undefined;
        if (index === undefined) return false;
        if (log!.nextKnownIndex(index) > this.committed.heldBy(chain)) return true;
        return this.#isLastCopyDeleted(node, repair!.damage[0]!.fromIndex);
      })
    );
  }

  #isLastCopyDeleted(damaged: SimNode<A>, index: number): boolean {
    const entry = damaged.heldEntries().find((one) => one.index === index);
    return (
      entry !== undefined &&
      this.nodes.some(({ log }) => log !== null && log.firstIndex > index) &&
      !this.nodes.some(({ durable }) => durable.holds(entry))
    );
  }

  /** Restarts one process from its disk. */
  #restartOne(): void {
    const node = this.#random.pick(this.#members);
    if (this.#random.withProbability(0.5)) node.kill();
    else node.powerLoss();
    this.load.beforeLastStart(node);
  }

  /** One line per node. */
  table(): string[] {
    const lines = this.nodes.map((node) => {
      const { driver, role } = node;
      if (driver === null) return `n${node.id} down`;
      const status = driver.status();
      const paused = node.simProcess !== null && node.simProcess.pausedUntilMs > this.world.nowMs;
      return (
        `n${node.id} ${role.role}${role.writable ? '*' : ''} term=${status.term} leader=${status.leaderId ?? '-'} ` +
        `log=${status.firstIndex}..${status.lastIndex} durable=${status.durableIndex} commit=${status.commitIndex} ` +
        `applied=${status.appliedIndex} digest=${node.application?.digest() ?? '-'} queued=${status.queuedProposals} ` +
        `waiting=${status.waitingEntries} recovery=${status.recovery} damage=${status.repair?.damage.map(({ fromIndex }) => fromIndex).join() ?? '-'}${paused ? ' paused' : ''}`
      );
    });
    return lines.concat(this.#witness?.describe() ?? []);
  }

  #leader(): SimNode<A> | null {
    return this.nodes.find((node) => node.role.writable) ?? null;
  }

  #settled(): boolean {
    const lastIndex = this.committed.lastIndex;
    // A cheap check first: this runs before every event.
    if (this.#members.some(({ application }) => application?.appliedIndex !== lastIndex))
      return false;
    if (this.#witness?.isInSync === false) return false;
    return this.#members.every(({ driver }) => {
      const status = driver?.status();
      return (
        status !== undefined &&
        status.lastIndex === lastIndex &&
        status.appliedIndex === lastIndex &&
        status.queuedProposals === 0 &&
        status.waitingEntries === 0
      );
    });
  }

  #sameDigests(): void {
    const expected = this.#members[0]!.application!.digest();
    for (const node of this.#members) {
      const digest = node.application!.digest();
      if (digest === expected) continue;
      this.world.violate(
        'convergence',
        `n${node.id} has digest ${digest}, but the first replica has ${expected}`,
      );
    }
  }

  #notConverged(what: string): never {
    this.world.violate(
      'convergence',
      `${what} within ${this.scenario.livenessMs.toFixed(0)} ms after all faults ended`,
    );
  }

  /** The records of an entry are acknowledged consecutively; the entry is checked only once. */
  #acked(node: SimNode<A>, index: number): void {
    if (index === this.#ackedIndex) return;
    this.#ackedIndex = index;
    const entry: Entry = node.read(index, index)[0]!;
    for (const invariant of this.#invariants) invariant.acked?.(node, entry);
  }

  /** Whether the scenario allows this node to lose its unsynced writes now. */
  #mayLoseWrites(node: SimNode<A>): boolean {
    const { logUnverified } = this.scenario;
    const nodeCount = this.scenario.nodeCount + Number(this.#witness !== null);
    if (logUnverified === 'any') return true;
    const others = this.nodes.filter((other) => other !== node && other.hasLostEntries);
    return (others.length + 1) * 2 < nodeCount;
  }

  /** Called after the committed history was truncated behind `index`. */
  lostBehind(index: number): void {
    this.#losses++;
    // Indexes will be reused.
    this.#ackedIndex = 0;
    this.load.lostBehind(index);
  }

  /** Schedules compaction of the entries that no node needs for a restart. */
  #compactNext(): void {
    this.world.schedule(this.scenario.compactEveryMs, null, 'compact', () => {
      this.#compactNext();
      if (this.scenario.ownRetention) return this.#compactSome();
      let index = this.load.keepFromIndex() - 1;
      for (const node of this.nodes) {
        if (node.driver === null || node.application === null) return;
        index = Math.min(index, node.application.durableIndex, node.durableIndex);
      }
      for (const node of this.nodes) node.compact(index);
    });
  }

  /** Compacts some logs independently. After the faults, so that the replicas can converge, only for damage. */
  #compactSome(): void {
    const keepFromIndex = this.load.keepFromIndex();
    for (const node of this.nodes) {
      if (node.driver === null || node.application === null) continue;
      if (!this.nemesis.running) {
        if (!this.#hasObsoleteDamage(node)) continue;
        // The checkpoint reports its own failure.
        node.application.save().catch(() => undefined);
      }
      if (this.#retention.withProbability(0.5)) continue;
      const ownIndex = Math.min(node.application.durableIndex, node.durableIndex);
      node.compact(Math.min(keepFromIndex - 1, ownIndex), this.#retention.withProbability(0.3));
    }
  }

  /**
   * Whether a follower has applied a damaged entry that another replica has deleted, and that none
   * supplies. The cleaner of a broker then deletes that segment, even if nothing else is due.
   */
  #hasObsoleteDamage({ driver }: SimNode<A>): boolean {
    const { role, repair, appliedIndex } = driver!.status();
    const index = repair?.silentPeers?.length === 0 ? repair.damage[0]?.throughIndex : undefined;
    if (role === 'leader' || index === undefined || index > appliedIndex) return false;
    return this.nodes.some(({ log }) => log !== null && log.firstIndex > index);
  }
}
