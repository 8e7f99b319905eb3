import {
  type Entry,
  type Member,
  type Membership,
  type NodeId,
  type PeerMessage,
  type RoleStatus,
} from '@raftmq/raft';
import { type DurableView } from './durable-view.js';
import { type LogChain } from './log-chain.js';
import { type World } from '../world.js';

/** What invariants may look at on one node. */
export interface WatchedNode {
  readonly id: NodeId;
  readonly role: RoleStatus;
  /** The membership recorded in its log, if any. */
  readonly membership: Membership | null;
  readonly nodeConfig: { readonly voters: readonly NodeId[] };
  readonly chain: LogChain;
  readonly durable: DurableView;
  /** Its process has followed a leader. */
  readonly hasFollowed: boolean;
  /** Whether the entry at `index` may be damaged, or lost in a power loss with ASYNC_FLUSH. */
  mayHaveLost(index: number): boolean;
  mayBeDamaged(index: number): boolean;
  /** Whether the entry at `index` was compacted, so that the saved state covers it. */
  isPast(index: number): boolean;
  /** Entries `fromIndex` .. `throughIndex` of the log as the process sees it. */
  read(fromIndex: number, throughIndex: number): readonly Entry[];
}

/** Where a log begins and ends. */
interface OpenedLog {
  readonly firstIndex: number;
  readonly lastIndex: number;
}

/** A property that must always hold. Each hook is called synchronously when its event happens. */
export interface Invariant {
  readonly name: string;
  sent?(message: PeerMessage, from: WatchedNode): void;
  sentByWitness?(message: PeerMessage): void;
  roleChanged?(node: WatchedNode, status: RoleStatus): void;
  /** Called before `entries` are appended to the log. */
  appending?(node: WatchedNode, entries: readonly Entry[]): void;
  /** Called after an entry is added to the node's checksum chain. */
  appended?(node: WatchedNode, entry: Entry, chainChecksum: number): void;
  applied?(node: WatchedNode, entry: Entry, digest: string): void;
  /** A process started from an installed snapshot at `index`. */
  installed?(node: WatchedNode, index: number, digest: string): void;
  /** A client got an acknowledgment for this entry. Called once per entry. */
  acked?(node: WatchedNode, entry: Entry): void;
  /** Like `acked`, but before the commit, with asynchronous replication. */
  ackedEarly?(node: WatchedNode, entry: Entry): void;
  readServed?(node: WatchedNode, requestedMs: number): void;
  /** Time-based retention deleted entries. */
  expired?(node: WatchedNode, throughIndex: number): void;
  /** A process opened its log. The node's chain still describes the previous process. */
  opened?(node: WatchedNode, log: OpenedLog): void;
  /** A process came up with the log and applied index it recovered. */
  booted?(node: WatchedNode): void;
  /** A process ended, for any reason. */
  died?(node: WatchedNode): void;
}

/** One history of committed entries, as first seen on any node. */
export class CommittedHistory {
  /** In scenarios that damage logs: every entry that any node has appended, by index and term. */
  readonly appended = new Map<string, Entry>();
  readonly #checksums: number[] = [0];
  readonly #digests: string[] = [''];
  readonly #seenInTerm: number[] = [0];

  /** Highest index seen committed anywhere. */
  get lastIndex(): number {
    return this.#checksums.length - 1;
  }

  /** The chain checksum at a committed index. */
  checksumAt(index: number): number {
    return this.#checksums[index]!;
  }

  digestAt(index: number): string {
    return this.#digests[index]!;
  }

  /** Last index that was seen committed by a node in a term below `term`. */
  lastIndexBefore(term: number): number {
    let index = this.lastIndex;
    while (index > 0 && this.#seenInTerm[index]! >= term) index--;
    return index;
  }

  /** The last index through which a log holds what was committed. */
  heldBy(chain: LogChain): number {
    let index = Math.min(chain.lastIndex, this.lastIndex);
    while (chain.at(index) !== null && chain.at(index) !== this.#checksums[index]) index--;
    return index;
  }

  /** Truncates the history after `index`, because no log holds the later entries any more. */
  loseBehind(index: number): void {
    for (const list of [this.#checksums, this.#digests, this.#seenInTerm]) list.length = index + 1;
  }

  /** The next index, applied first by a node that is in `term`. */
  add(checksum: number, digest: string, term: number): void {
    this.#checksums.push(checksum);
    this.#digests.push(digest);
    this.#seenInTerm.push(term);
  }
}

/** At most one leader per term, as seen in append requests, their responses, and role changes. */
class ElectionSafety implements Invariant {
  readonly name = 'election-safety';
  readonly #world: World;
  readonly #leaders = new Map<number, NodeId>();

  constructor(world: World) {
    this.#world = world;
  }

  sent(message: PeerMessage): void {
    if (message.kind === 'append-request') this.#leads(message.from, message.term);
    if (message.kind === 'append-response' && message.success)
      this.#leads(message.to, message.term);
  }

  roleChanged(node: WatchedNode, status: RoleStatus): void {
    if (status.role === 'leader') this.#leads(node.id, status.term);
  }

  #leads(id: NodeId, term: number): void {
    const known = this.#leaders.get(term);
    if (known === undefined) this.#leaders.set(term, id);
    else if (known !== id)
      this.#world.violate(this.name, `n${known} and n${id} are both leader in term ${term}`);
  }
}

/** A leader never overwrites or deletes entries in its log. */
class LeaderAppendOnly implements Invariant {
  readonly name = 'leader-append-only';
  readonly #world: World;

  constructor(world: World) {
    this.#world = world;
  }

  appending(node: WatchedNode, entries: readonly Entry[]): void {
    const from = entries[0]!.index;
    if (node.role.role !== 'leader' || from > node.chain.lastIndex) return;
    this.#world.violate(
      this.name,
      `n${node.id} is leader in term ${node.role.term} but replaces its entries from ${from} (last index ${node.chain.lastIndex})`,
    );
  }
}

/** Two entries with the same index and term are equal, and so are the logs before them. */
class LogMatching implements Invariant {
  readonly name = 'log-matching';
  readonly #world: World;
  readonly #checksums = new Map<number, number>();

  constructor(world: World) {
    this.#world = world;
  }

  appended(node: WatchedNode, entry: Entry, chainChecksum: number): void {
    // A sole voter may reuse a term that it has not persisted; no other node has seen that term
    // (effects-after-sync).
    if (node.role.role === 'leader' && !node.role.writable && node.durable.vote().term < entry.term)
      return;
    const key = entry.index * 0x10_0000 + entry.term;
    const known = this.#checksums.get(key);
    if (known === undefined) this.#checksums.set(key, chainChecksum);
    else if (known !== chainChecksum) {
      this.#world.violate(
        this.name,
        `the log of n${node.id} through entry ${entry.index} of term ${entry.term} differs from another replica's`,
      );
    }
  }
}

/**
 * A new leader has every entry committed in an earlier term. If the scenario allows losses, entries
 * that no log holds any more are exempt.
 */
export class LeaderCompleteness implements Invariant {
  readonly name = 'leader-completeness';
  readonly #world: World;
  readonly #committed: CommittedHistory;
  readonly #nodes: readonly WatchedNode[];
  /** Called when committed entries are lost from all logs; null if that is a violation. */
  readonly #lost: ((throughIndex: number) => void) | null;

  constructor(
    world: World,
    committed: CommittedHistory,
    nodes: readonly WatchedNode[],
    lost: ((throughIndex: number) => void) | null,
  ) {
    this.#world = world;
    this.#committed = committed;
    this.#nodes = nodes;
    this.#lost = lost;
  }

  roleChanged(node: WatchedNode, status: RoleStatus): void {
    if (status.role !== 'leader' || status.writable) return;
    // A late winner of an old term may lack entries of a later term. It cannot commit anything.
    const index = this.#committed.lastIndexBefore(status.term);
    if (index === 0 || node.chain.at(index) === this.#committed.checksumAt(index)) return;
    const held = this.#committed.heldBy(node.chain);
    const best = Math.max(...this.#nodes.map(({ chain }) => this.#committed.heldBy(chain)));
    if (this.#lost !== null && held === best) {
      this.#world.note(node.id, `entries ${held + 1}..${this.#committed.lastIndex} are lost`);
      this.#committed.loseBehind(held);
      return this.#lost(held);
    }
    this.#world.violate(
      this.name,
      `n${node.id} is leader in term ${status.term} without the committed entry ${index} (its log ends at ${node.chain.lastIndex})`,
    );
  }
}

/** All nodes apply the same entry at an index, and reach the same state. */
class StateMachineSafety implements Invariant {
  readonly name = 'state-machine-safety';
  readonly #world: World;
  readonly #committed: CommittedHistory;

  constructor(world: World, committed: CommittedHistory) {
    this.#world = world;
    this.#committed = committed;
  }

  applied(node: WatchedNode, entry: Entry, digest: string): void {
    const checksum = node.chain.at(entry.index);
    if (entry.index > this.#committed.lastIndex + 1) {
      this.#world.violate(
        this.name,
        `n${node.id} applies ${entry.index}, but ${this.#committed.lastIndex + 1} was never applied`,
      );
    }
    if (entry.index === this.#committed.lastIndex + 1)
      return this.#committed.add(checksum ?? 0, digest, node.role.term);
    if (checksum !== this.#committed.checksumAt(entry.index)) {
      this.#world.violate(
        this.name,
        `n${node.id} applies entry ${entry.index} of term ${entry.term}, which differs from the entry applied earlier`,
      );
    }
    const expected = this.#committed.digestAt(entry.index);
    if (digest === expected) return;
    this.#world.violate(
      this.name,
      `n${node.id} gets a different state or result from entry ${entry.index}: ${digest}, expected ${expected}`,
    );
  }

  installed(node: WatchedNode, index: number, digest: string): void {
    if (index > this.#committed.lastIndex) {
      this.#world.violate(
        this.name,
        `n${node.id} installed a snapshot at entry ${index}, which was never applied`,
      );
    }
    const expected = this.#committed.digestAt(index).split('/')[1];
    if (expected === '' || digest === expected) return;
    this.#world.violate(
      this.name,
      `n${node.id} installed a snapshot at entry ${index} with digest ${digest}, expected ${expected}`,
    );
  }
}

/**
 * When an entry is acknowledged, a majority of disks would keep it through a power loss on all
 * nodes. With ASYNC_FLUSH, a majority has it or had it.
 */
class AckDurability implements Invariant {
  readonly name = 'ack-durability';
  readonly #world: World;
  readonly #nodes: readonly WatchedNode[];

  constructor(world: World, nodes: readonly WatchedNode[]) {
    this.#world = world;
    this.#nodes = nodes;
  }

  acked({ membership, nodeConfig }: WatchedNode, entry: Entry): void {
    // `WitnessInvariants` checks those entries.
    if (membership?.witness?.voter === true || membership?.before?.witness?.voter === true) return;
    const holders = this.#nodes
      .filter(
        (node) =>
          node.durable.holds(entry) || node.isPast(entry.index) || node.mayHaveLost(entry.index),
      )
      .map((node) => node.id);
    const areMajority = (members: readonly Member[] | undefined): boolean => {
      const voters = members?.filter(({ voter }) => voter).map(({ id }) => id) ?? nodeConfig.voters;
      return voters.filter((id) => holders.includes(id)).length * 2 > voters.length;
    };
    if (areMajority(membership?.members)) return;
    // The entry may have been committed before the last membership change started.
    if (entry.index < (membership?.index ?? 0) && areMajority(membership?.before?.members)) return;
    this.#world.violate(
      this.name,
      `entry ${entry.index} of term ${entry.term} is acknowledged, but durable only on [${holders.join(', ')}]`,
    );
  }
}

/**
 * Votes and acknowledgments are sent only after they are durable. Acknowledged entries are kept,
 * even when a snapshot install resets the log (R14).
 */
class EffectsAfterSync implements Invariant {
  readonly name = 'effects-after-sync';
  readonly #world: World;
  readonly #committed: CommittedHistory;
  /** Per node: entries through here were found durable since the log last changed there. */
  readonly #verified = new Map<NodeId, number>();
  /** The term of the last append request. */
  #ledTerm = 0;

  constructor(world: World, committed: CommittedHistory) {
    this.#world = world;
    this.#committed = committed;
  }

  sent(message: PeerMessage, from: WatchedNode): void {
    if (message.kind === 'vote-response' && message.granted && !message.pre)
      this.#voted(from, message.term, message.to);
    if (message.kind === 'vote-request' && !message.pre) this.#voted(from, message.term, from.id);
    if (message.kind === 'append-request' && message.term !== this.#ledTerm) {
      this.#ledTerm = message.term;
      this.#voted(from, message.term, from.id);
    }
    if (message.kind === 'append-response' && message.success)
      this.#acknowledged(from, message.matchIndex);
  }

  appending(node: WatchedNode, entries: readonly Entry[]): void {
    this.#lower(node.id, entries[0]!.index - 1);
  }

  opened(node: WatchedNode, { firstIndex, lastIndex }: OpenedLog): void {
    const acknowledged = this.#verified.get(node.id) ?? 0;
    if (acknowledged <= lastIndex || node.mayHaveLost(acknowledged)) return;
    // If the log diverged before its new first index, its later entries could not have counted.
    const baseIndex = firstIndex - 1;
    if (node.chain.at(baseIndex) !== this.#committed.checksumAt(baseIndex)) return;
    this.#world.violate(
      this.name,
      `n${node.id} acknowledged entries through ${acknowledged}, but restarts with a log that ends at ${lastIndex}`,
    );
  }

  booted(node: WatchedNode): void {
    this.#verified.set(node.id, 0);
  }

  #lower(id: NodeId, throughIndex: number): void {
    const verified = this.#verified.get(id) ?? 0;
    if (verified > throughIndex) this.#verified.set(id, throughIndex);
  }

  #voted(node: WatchedNode, term: number, candidate: NodeId): void {
    const durable = node.durable.vote();
    if (durable.term > term || (durable.term === term && durable.votedFor === candidate)) return;
    this.#world.violate(
      this.name,
      `n${node.id} votes for n${candidate} in term ${term}, but its disk has term ${durable.term}, vote ${durable.votedFor ?? 'none'}`,
    );
  }

  #acknowledged(node: WatchedNode, matchIndex: number): void {
    const verified = this.#verified.get(node.id) ?? 0;
    if (matchIndex <= verified) return;
    for (const entry of node.read(verified + 1, matchIndex)) {
      if (node.durable.holds(entry) || node.mayBeDamaged(entry.index)) continue;
      this.#world.violate(
        this.name,
        `n${node.id} acknowledges entries through ${matchIndex}, but entry ${entry.index} is not durable`,
      );
    }
    this.#verified.set(node.id, matchIndex);
  }
}

/** The Raft safety invariants, in the order in which they are checked. */
export function createInvariants(
  world: World,
  nodes: readonly WatchedNode[],
  committed: CommittedHistory,
  lost: ((throughIndex: number) => void) | null,
): readonly Invariant[] {
  return [
    new ElectionSafety(world),
    new LeaderAppendOnly(world),
    new LogMatching(world),
    new LeaderCompleteness(world, committed, nodes, lost),
    new StateMachineSafety(world, committed),
    new AckDurability(world, nodes),
    new EffectsAfterSync(world, committed),
  ];
}
