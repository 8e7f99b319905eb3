/*
 * Operates two replicas and a witness: adds the witness, injects its faults, replaces members, and
 * checks that commits resume, that a sole copy ends, and that a healthy witness writes nothing.
 */
import { type Prng } from '@raftmq/base';
import { type MemberChange, type RaftStatus } from '@raftmq/raft';
import { type SimNode } from './node.js';
import { type OperatedPair } from './pair-operator.js';
import { damagesLogs, WITNESS_IDS } from './scenario.js';
import { type SimNetwork } from '../network.js';
import { SickMember, type Work } from './sick-member.js';
import { SimWitness } from './sim-witness.js';
import { WitnessInvariants } from './witness-invariants.js';

export class WitnessOperator {
  /** The number of completed changes. */
  changes = 0;
  /** What it waits for; null = all is done. */
  waitsFor: string | null = 'its first poll';
  readonly invariants: WitnessInvariants;
  readonly #group: OperatedPair;
  readonly #network: SimNetwork;
  readonly #random: Prng;
  readonly #unitMs: number;
  readonly #witnesses: readonly SimWitness[];
  #witness: SimWitness;

  constructor(group: OperatedPair, network: SimNetwork, random: Prng) {
    const { world, scenario, nodes } = group;
    this.#group = group;
    this.#network = network;
    this.#random = random;
    this.#unitMs = scenario.core.minElectionTimeoutMs!;
    this.#witnesses = WITNESS_IDS.map(
      (id) => new SimWitness(id, world, network, scenario, random.fork(`witness ${id}`)),
    );
    this.#witness = this.#witnesses[0]!;
    this.invariants = new WitnessInvariants(world, nodes, this.#witnesses);
  }

  get members(): readonly SimNode[] {
    return this.#group.nodes;
  }

  /** Whether the witness has been admitted. */
  get mayVote(): boolean {
    return this.#witness.mayVote;
  }

  /** Whether the durable mark lets either replica lead, and the leader knows that. */
  get isInSync(): boolean {
    const { soleId, markTerm } = this.#witness.durable;
    return soleId < 0 && markTerm > 0 && this.#leaderStatus()?.witness?.canFailOver === true;
  }

  start(): void {
    const { world, scenario } = this.#group;
    const plan = this.#plan();
    const poll = (): void => {
      this.waitsFor = plan.next().value ?? null;
      if (this.waitsFor !== null)
        world.schedule((this.#random.next() * this.#unitMs) / 4, null, 'operator', poll);
    };
    this.#witness.boot();
    poll();
    if (scenario.witness === 'faults') this.#nextFault();
  }

  heal(): void {
    this.#witness.disk.heal();
    this.#witness.pause(0);
    this.#witness.boot();
  }

  /** One line for the report of a failure. */
  describe(): string {
    const { id, driver, durable } = this.#witness;
    return `n${id} witness ${JSON.stringify(driver?.status() ?? durable)}; leader sees ${JSON.stringify(this.#leaderStatus()?.witness)}`;
  }

  *#plan(): Work {
    const { scenario, nemesis } = this.#group;
    if (scenario.changesReplicas) {
      const attach = { kind: 'attach', id: 1, address: 'first', mode: 'sync' } as const;
      yield* this.#change(attach, ({ members }) => members.length === 2);
    }
    yield* this.#addWitness();
    if (scenario.changesReplicas) {
      yield* this.#replaceReplica();
      yield* this.#replaceWitness();
    }
    if (scenario.sickness !== undefined) {
      while (!this.isInSync) yield 'both replicas in sync';
      yield* new SickMember(this.#group, this.#network, this.#random, () => this.isInSync).run();
    }
    while (nemesis.running && scenario.sickness === undefined) {
      if (scenario.witness === 'one-down') yield* this.#stopOne();
      else if (!damagesLogs(scenario) && this.#random.withProbability(0.005))
        this.#replaceWitnessDisk();
      yield 'the end of the faults';
    }
    this.changes++;
  }

  *#addWitness(): Work {
    const { id } = this.#witness;
    const isAdmitted = ({ witness }: RaftStatus): boolean =>
      witness?.id === id && witness.isActive && this.#witness.mayVote;
    yield* this.#change({ kind: 'add-witness', id, address: 'first' }, isAdmitted);
  }

  /** The removed witness keeps running, and must not disrupt the group. */
  *#replaceWitness(): Work {
    yield* this.#change({ kind: 'remove', id: this.#witness.id }, ({ witness }) => !witness);
    this.#witness = this.#witnesses[1]!;
    this.#witness.boot();
    yield* this.#addWitness();
  }

  #replaceWitnessDisk(): void {
    this.#witness.replaceDisk();
    this.#witness.boot();
  }

  /** Loses the machine of the replica that the mark does not name. */
  *#replaceReplica(): Work {
    while (!this.isInSync) yield 'both replicas in sync';
    const node = this.#random.pick(this.members);
    const other = this.members.find((each) => each !== node)!;
    node.nodeConfig.isEmpty = true;
    node.kill();
    for (
      let polls = 0;
      this.#witness.durable.soleId !== other.id || !other.role.writable;
      polls++
    ) {
      // A fault came between, and the other replica is outdated.
      if (polls === 400) return this.#bringBack(node);
      yield 'the other replica to lead alone';
    }
    node.nodeConfig.isEmpty = true;
    node.nodeConfig.address = 'next';
    node.replaceDisk();
    const isMoved = ({ members }: RaftStatus): boolean => members[node.id]!.address === 'next';
    yield* this.#change({ kind: 'replace', id: node.id, address: 'next' }, isMoved);
    this.#bringBack(node);
    while (!node.takesPart || !this.isInSync) yield 'the new replica to catch up';
  }

  #bringBack(node: SimNode): void {
    node.nodeConfig.isEmpty = false;
    node.boot();
  }

  /** Like the CLI, retries at the current leader until the change is committed. */
  *#change(change: MemberChange, isDone: (status: RaftStatus) => boolean): Work {
    const { world, nodes, committed } = this.#group;
    const what = `${change.kind} n${change.id}`;
    const outcome = { isDone: false };
    const ask = ({ driver, serving }: SimNode): void => {
      if (driver === null || !serving || !driver.role.writable || outcome.isDone) return;
      const status = driver.status();
      // A deposed leader that has not stepped down yet may have a stale membership.
      if (status.commitIndex < committed.lastIndex || !status.membersCommitted) return;
      outcome.isDone = isDone(status);
      if (!outcome.isDone) driver.changeMembers(change, new Map());
    };
    world.note(null, what);
    while (!outcome.isDone) {
      for (const node of nodes.filter(({ role }) => role.writable))
        world.schedule(0, node.simProcess, 'change', () => ask(node));
      yield what;
    }
    this.changes++;
  }

  /** With any one member down, commits resume within three election timeouts. */
  *#stopOne(): Work {
    const { world, nemesis, committed } = this.#group;
    while (!this.isInSync) yield 'both replicas in sync';
    const { diskOperations } = this.#witness;
    yield* this.#wait(2);
    if (this.#witness.diskOperations > diskOperations)
      world.violate('witness-is-idle', 'the witness uses its disk without a fault');
    if (!nemesis.running) return;
    const victim = this.#random.pick([...this.members, this.#witness]);
    const fault = this.#random.pick(['kill', 'power loss', 'pause', 'disk'] as const);
    if (fault === 'kill') victim.kill();
    else if (fault === 'power loss') victim.powerLoss();
    else if (fault === 'pause') victim.pause(this.#unitMs * 8);
    else victim.disk.stallUntil(world.nowMs + this.#unitMs * 8);
    world.note(victim.id, `is the one member with a fault: ${fault}`);
    // A leader keeps a disk that hangs for longer, because a transfer disrupts clients too (R28).
    const timeouts = fault === 'disk' ? 7 : 3;
    const failedAtMs = world.nowMs;
    const lastIndex = Math.max(...this.members.map(({ chain }) => chain.lastIndex));
    const hasWork = ({ driver }: SimNode): boolean => driver?.hasProposals === true;
    const canCommit = (): boolean =>
      committed.lastIndex > lastIndex ||
      this.members.some((node) => node !== victim && node.role.writable && !hasWork(node));
    world.schedule(this.#unitMs * timeouts, null, 'resumed', () => {
      if (!canCommit())
        world.violate('commits-resume', `no commit since ${fault} at ${failedAtMs.toFixed(0)} ms`);
    });
    yield* this.#wait(timeouts + 1);
    victim.boot();
    yield* this.#wait(8 - timeouts);
  }

  *#wait(timeouts: number): Work {
    const { world } = this.#group;
    for (const endMs = world.nowMs + timeouts * this.#unitMs; world.nowMs < endMs;) yield 'a pause';
  }

  #nextFault(): void {
    const { world, scenario, nemesis } = this.#group;
    const delayMs = -2 * scenario.faultEveryMs * Math.log(1 - this.#random.next());
    world.schedule(delayMs, null, 'witness fault', () => {
      if (!nemesis.running) return;
      this.#nextFault();
      const lengthMs = this.#random.next() * Math.min(scenario.faultLengthMaxMs, 3 * this.#unitMs);
      const repair = this.#inject(this.#witness, lengthMs);
      world.schedule(lengthMs, null, 'repair', repair);
    });
  }

  /** @returns what ends the fault */
  #inject(witness: SimWitness, lengthMs: number): () => void {
    const { id } = this.#random.pick(this.members);
    const fault = this.#random.pick(['kill', 'power', 'pause', 'disk', 'hold', 'drop'] as const);
    if (fault === 'kill') witness.kill();
    else if (fault === 'power') witness.powerLoss();
    else if (fault === 'pause') witness.pause(lengthMs);
    else if (fault === 'disk') witness.disk.stallUntil(this.#group.world.nowMs + lengthMs);
    else {
      const link = this.#random.withProbability(0.5) ? [id, witness.id] : [witness.id, id];
      this.#group.world.note(null, `${fault} ${link.join('>')} for ${lengthMs.toFixed(0)} ms`);
      this.#network.setMode(link[0]!, link[1]!, fault);
      return () => this.#network.setMode(link[0]!, link[1]!, 'open');
    }
    return () => witness.boot();
  }

  #leaderStatus(): RaftStatus | undefined {
    return this.members.find(({ role }) => role.writable)?.driver?.status();
  }
}
