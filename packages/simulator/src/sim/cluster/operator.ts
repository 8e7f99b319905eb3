import { type Prng } from '@raftmq/base';
import {
  entryType,
  membershipAfter,
  type Entry,
  type MemberChange,
  type NodeId,
  type PeerMessage,
  type RoleStatus,
} from '@raftmq/raft';
import { type World } from '../world.js';
import { type CommittedHistory, type Invariant, type WatchedNode } from './invariants.js';
import { type Nemesis } from './nemesis.js';
import { type SimNode } from './node.js';
import { type Scenario } from './scenario.js';

/** Goes on at each look, and says what it waits for. */
type Work<T = void> = Generator<string, T>;

interface OperatedGroup {
  readonly world: World;
  readonly scenario: Scenario;
  readonly nodes: readonly SimNode[];
  readonly committed: CommittedHistory;
  readonly nemesis: Nemesis;
}

/**
 * Takes a group from one replica to five and back to three, replaces a machine, goes down to one by removals or by the loss of
 * the majority, and up to three again (R13). Machines are struck at each step of each change: when its entry reaches a log, when
 * it is applied, and when a newcomer is admitted. Removed replicas run on, and must disturb nobody.
 */
export class Operator implements Invariant {
  readonly name = 'learns-before-it-votes';
  /** Changes that are done. */
  changes = 0;
  /** What it waits for; null = all is done. */
  waitsFor: string | null = 'its first look';
  /** As of the last change that is done. */
  members: readonly SimNode[];
  readonly #group: OperatedGroup;
  readonly #random: Prng;
  readonly #faultProbability: number;
  readonly #spares: SimNode[];
  #subject: SimNode;
  /** By term, the index of its first entry. */
  readonly #firstIndexes: number[] = [];
  #term = 0;
  #appliedIndex = 0;
  #admissionIndex = 0;

  constructor(group: OperatedGroup, random: Prng) {
    this.#group = group;
    this.#random = random;
    this.#faultProbability = random.pick([0.05, 0.15, 0.4]);
    this.#subject = group.nodes[0]!;
    this.members = [this.#subject];
    this.#spares = group.nodes.slice(1);
    for (const { nodeConfig } of this.#spares) nodeConfig.isEmpty = true;
  }

  start(): void {
    const { world, scenario } = this.#group;
    const plan = this.#plan();
    const look = (): void => {
      this.waitsFor = plan.next().value ?? null;
      const pauseMs = (this.#random.next() * scenario.core.minElectionTimeoutMs!) / 2;
      if (this.waitsFor !== null) world.schedule(pauseMs, null, 'operator', look);
    };
    look();
  }

  roleChanged(_node: WatchedNode, { term }: RoleStatus): void {
    this.#term = Math.max(this.#term, term);
  }

  sent(message: PeerMessage, from: WatchedNode): void {
    if (message.kind !== 'admission' || message.index === this.#admissionIndex) return;
    this.#admissionIndex = message.index;
    this.#maybeInjectFault(from);
  }

  appended(node: WatchedNode, entry: Entry): void {
    this.#firstIndexes[entry.term] ??= entry.index;
    if (entry.type !== entryType.membership || entry.index <= this.#appliedIndex) return;
    this.#maybeInjectFault(node);
    if (node.role.role !== 'leader') return;
    if (this.#group.nodes[node.id]!.driver!.status().commitIndex < this.#firstIndexes[entry.term]!)
      this.#group.world.violate(
        'own-term-first',
        `n${node.id} changes the members before it has committed in term ${entry.term}`,
      );
    const { members, before } = membershipAfter(null, entry)!;
    for (const { id, voter } of members) {
      const was = before?.members.find((member) => member.id === id);
      if (!voter || id === node.id || was?.voter === true) continue;
      const { chain, takesPart } = this.#group.nodes[id]!;
      if (was === undefined || !takesPart || chain.lastIndex < before!.index)
        this.#group.world.violate(this.name, `entry ${entry.index} gives n${id} a vote too early`);
    }
  }

  applied(node: WatchedNode, entry: Entry): void {
    if (entry.type !== entryType.membership || entry.index <= this.#appliedIndex) return;
    this.#appliedIndex = entry.index;
    this.#maybeInjectFault(node);
  }

  *#plan(): Work {
    yield* this.#resize(5);
    if (this.#random.withProbability(0.3)) yield* this.#replace();
    yield* this.#resize(3);
    yield* this.#replace();
    yield* this.#random.withProbability(0.5) ? this.#resize(1) : this.#loseMajority();
    yield* this.#resize(3);
  }

  *#resize(count: number): Work {
    while (this.members.length < count) {
      const node = this.#spares.shift()!;
      node.nodeConfig.isEmpty = false;
      node.boot();
      yield* this.#applyChange(node, { kind: 'add', id: node.id, address: 'first' });
      this.members = [...this.members, node];
    }
    while (this.members.length > count) {
      const node = this.#random.pick(this.members);
      yield* this.#applyChange(node, { kind: 'remove', id: node.id });
      this.members = this.members.filter((member) => member !== node);
    }
  }

  *#replace(): Work {
    // With more than one disk gone nothing can be promised.
    while (!this.members.every((node) => node.takesPart && node.hasState)) yield 'whole replicas';
    const node = this.#random.pick(this.members);
    node.nodeConfig.isEmpty = node.nodeConfig.join = true;
    node.restore(new Map());
    yield* this.#applyChange(node, {
      kind: 'replace',
      id: node.id,
      address: `next ${this.changes}`,
    });
  }

  /** The survivor is one that has all that was committed, so that every promise to clients can still be checked. */
  *#loseMajority(): Work {
    const { committed, world } = this.#group;
    const hasAll = (node: SimNode): boolean =>
      node.serving &&
      node.hasState &&
      node.role.term === this.#term &&
      Math.min(node.durableIndex, committed.heldBy(node.chain)) === committed.lastIndex;
    while (!this.members.some(hasAll)) yield 'a replica that has everything';
    const survivor = this.#random.pick(this.members.filter(hasAll));
    world.note(survivor.id, 'is the only one left');
    for (const node of this.members) {
      node.nodeConfig.isEmpty = node !== survivor;
      node.kill();
    }
    this.members = [(this.#subject = survivor)];
    survivor.nodeConfig.forgetPeers = true;
    survivor.boot();
    this.#maybeInjectFault(survivor);
    while (!survivor.role.writable) yield `n${survivor.id} to go on alone`;
    survivor.nodeConfig.forgetPeers = false;
    this.changes++;
  }

  /** As the commands do: asks whoever leads, again and again, until it is so. */
  *#applyChange(subject: SimNode, change: MemberChange): Work {
    const { world, nodes } = this.#group;
    const what = `${change.kind} n${change.id}`;
    world.note(null, what);
    this.#subject = subject;
    const outcome = { isDone: false };
    while (!outcome.isDone) {
      for (const node of nodes.filter(({ role }) => role.writable))
        world.schedule(0, node.simProcess, 'change', () => {
          outcome.isDone ||= this.#ask(node, subject, change);
        });
      yield what;
    }
    this.changes++;
  }

  /** @returns whether the change is done */
  #ask({ driver, serving }: SimNode, subject: SimNode, change: MemberChange): boolean {
    if (driver === null || !serving || !driver.role.writable) return false;
    const { id, members, membersCommitted, peers, commitIndex } = driver.status();
    // One that does not know yet that it is deposed may have the members of long ago.
    if (commitIndex < this.#appliedIndex) return false;
    const member = members.find((each) => each.id === change.id);
    const isBegun =
      change.kind === 'remove' ? member === undefined : member?.address === change.address;
    if (change.kind === 'replace' && subject.nodeConfig.isEmpty === isBegun) {
      // Only a leader that has its address reaches a successor.
      subject.nodeConfig.isEmpty = !isBegun;
      this.#group.world.schedule(0, null, 'successor', () =>
        isBegun ? subject.boot() : subject.kill(),
      );
      return false;
    }
    if (!isBegun) {
      if (driver.changeMembers(change, new Map<NodeId, string>()) === 'leads')
        driver.transferLeadership(null).catch(() => undefined);
      return false;
    }
    if (member === undefined || id === change.id) return membersCommitted;
    const { state, recovery } = peers.find((peer) => peer.id === change.id)!;
    return membersCommitted && member.voter && state === 'replicate' && recovery === 'none';
  }

  /** Perhaps strikes the one at which a step happened, the one that it is about, or all. */
  #maybeInjectFault({ id }: WatchedNode): void {
    if (!this.#random.withProbability(this.#faultProbability)) return;
    const { nodes, nemesis, scenario } = this.#group;
    const [here, subject] = [[nodes[id]!], [this.#subject]];
    const withinMs = this.#random.pick([0, 1, 5]) * scenario.disk.syncMaxMs;
    for (const node of this.#random.pick([here, here, subject, subject, this.members]))
      nemesis.injectSoon(node, withinMs);
  }
}
