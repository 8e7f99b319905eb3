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
import { type RecoveryTool } from './recovery-tool.js';
import { type Scenario } from './scenario.js';

/** A coroutine that advances at each poll, and yields what it is waiting for. */
type Work<T = void> = Generator<string, T>;

interface OperatedGroup {
  readonly world: World;
  readonly scenario: Scenario;
  readonly nodes: readonly SimNode[];
  readonly committed: CommittedHistory;
  readonly nemesis: Nemesis;
  readonly recoveryTool: RecoveryTool;
}

/**
 * Tests membership changes (R13). Grows a group from one replica to five, shrinks it to three,
 * replaces a machine, goes down to one by removals or by losing the majority, and grows it to three
 * again. Faults are injected when a membership entry is appended or applied, and when a new replica
 * is admitted. Removed replicas keep running, and must not disrupt the group.
 */
export class Operator implements Invariant {
  readonly name = 'learns-before-it-votes';
  /** The number of completed changes. */
  changes = 0;
  /** What it waits for; null = all is done. */
  waitsFor: string | null = 'its first poll';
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
    const poll = (): void => {
      this.waitsFor = plan.next().value ?? null;
      const pauseMs = (this.#random.next() * scenario.core.minElectionTimeoutMs!) / 2;
      if (this.waitsFor !== null) world.schedule(pauseMs, null, 'operator', poll);
    };
    poll();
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
        `n${node.id} changes the membership before it has committed an entry in term ${entry.term}`,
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
      const address = (node.nodeConfig.address = 'first');
      yield* this.#applyChange(node, { kind: 'add', id: node.id, address });
      this.members = [...this.members, node];
    }
    while (this.members.length > count) {
      const node = this.#random.pick(this.members);
      yield* this.#applyChange(node, { kind: 'remove', id: node.id });
      this.members = this.members.filter((member) => member !== node);
    }
  }

  *#replace(): Work {
    // If more than one disk were lost, no guarantee would hold.
    while (!this.members.every((node) => node.takesPart && node.hasState)) yield 'healthy replicas';
    const node = this.#random.pick(this.members);
    node.nodeConfig.isEmpty = node.nodeConfig.join = true;
    node.restore(new Map());
    const address = (node.nodeConfig.address = `next ${this.changes}`);
    yield* this.#applyChange(node, { kind: 'replace', id: node.id, address });
  }

  /** The survivor has all committed entries, so that client guarantees can still be checked. */
  *#loseMajority(): Work {
    const { committed, world, recoveryTool } = this.#group;
    const hasAll = (node: SimNode): boolean =>
      node.serving &&
      node.hasState &&
      node.role.term === this.#term &&
      Math.min(node.durableIndex, committed.heldBy(node.chain)) === committed.lastIndex;
    while (!this.members.some(hasAll)) yield 'a replica with all committed entries';
    const survivor = this.#random.pick(this.members.filter(hasAll));
    world.note(survivor.id, 'is the only survivor');
    for (const node of this.members) {
      node.nodeConfig.isEmpty = node !== survivor;
      node.kill();
    }
    this.members = [(this.#subject = survivor)];
    survivor.boot();
    this.#maybeInjectFault(survivor);
    while (!survivor.role.writable) {
      recoveryTool.follow([survivor], () => false);
      yield `n${survivor.id} to lead alone`;
    }
    this.changes++;
  }

  /** Like the CLI, retries at the current leader until the change is complete. */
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
    // A deposed leader that has not stepped down yet may have a stale membership.
    if (commitIndex < this.#appliedIndex) return false;
    const member = members.find((each) => each.id === change.id);
    const isBegun =
      change.kind === 'remove' ? member === undefined : member?.address === change.address;
    if (change.kind === 'replace' && subject.nodeConfig.isEmpty === isBegun) {
      // Only a leader that knows the replacement's address can reach it.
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

  /** May inject a fault into the node of this step, the node being changed, or all members. */
  #maybeInjectFault({ id }: WatchedNode): void {
    if (!this.#random.withProbability(this.#faultProbability)) return;
    const { nodes, nemesis, scenario } = this.#group;
    const here = [nodes[id]!];
    const subject = [this.#subject];
    const withinMs = this.#random.pick([0, 1, 5]) * scenario.disk.syncMaxMs;
    for (const node of this.#random.pick([here, here, subject, subject, this.members]))
      nemesis.injectSoon(node, withinMs);
  }
}
