import { type Entry, type NodeId, type PeerMessage } from '@raftmq/raft';
import { type Invariant, type WatchedNode } from './invariants.js';
import { type SimNode } from './node.js';
import { type World } from '../world.js';
import { type SimWitness } from './sim-witness.js';

/**
 * The safety invariants of a witness. `LeaderCompleteness` checks their consequence, and
 * `WitnessOperator` checks liveness.
 */
export class WitnessInvariants implements Invariant {
  readonly name = 'one-copy-is-marked';
  readonly #world: World;
  readonly #nodes: readonly SimNode[];
  readonly #witnesses: readonly SimWitness[];
  /** By candidate and term: whether its log was unverified when it requested votes. */
  readonly #wasUnverified = new Map<string, boolean>();
  /** The last acknowledged entry, until both replicas have it. */
  #newest: { readonly entry: Entry; readonly witness: SimWitness } | null = null;

  constructor(world: World, nodes: readonly SimNode[], witnesses: readonly SimWitness[]) {
    this.#world = world;
    this.#nodes = nodes;
    this.#witnesses = witnesses;
  }

  sent(message: PeerMessage): void {
    const { kind, from, to, term } = message;
    if (this.#witnessOf(to) !== undefined && kind !== 'witness-request' && kind !== 'vote-request')
      this.#world.violate('witness-has-no-log', `n${from} sends ${kind} to the witness`);
    if (kind !== 'vote-request' || message.pre) return;
    const isUnverified = this.#nodes[from]!.driver!.status().recovery === 'log-unverified';
    this.#wasUnverified.set(`${from}/${term}`, isUnverified);
  }

  /** Checks a message of a witness. Its votes are durable, and none hides a possible loss (W5). */
  sentByWitness(message: PeerMessage): void {
    this.#checkNewest();
    if (message.kind !== 'vote-response' || message.pre || !message.granted) return;
    const { from, to, term, logUnverified } = message;
    const { durable } = this.#witnessOf(from)!;
    if (durable.term < term || (durable.term === term && durable.votedFor !== to))
      this.#world.violate('effects-after-sync', `the witness votes for n${to} before its sync`);
    const { chain } = this.#nodes[to]!;
    const isSole = durable.soleId === to && chain.lastIndex > 0;
    if (!isSole || logUnverified || this.#wasUnverified.get(`${to}/${term}`) !== true) return;
    const { log } = this.#nodes[to]!;
    if (log !== null && log.termAt(log.lastIndex) <= durable.markTerm)
      this.#world.violate(
        'loss-is-flagged',
        `the witness vouches for the unverified log of n${to}`,
      );
  }

  acked({ membership }: WatchedNode, entry: Entry): void {
    const member = [membership?.witness, membership?.before?.witness].find((one) => one?.voter);
    if (member === undefined) return;
    this.#newest = { entry, witness: this.#witnessOf(member.id)! };
    this.#checkNewest();
  }

  /** An entry is on both replicas, or synced on one while the mark excludes every log without it. */
  #checkNewest(): void {
    if (this.#newest === null) return;
    const { entry, witness } = this.#newest;
    const holds = (node: SimNode, isCacheEnough?: boolean): boolean =>
      node.durable.holds(entry, isCacheEnough) ||
      node.isPast(entry.index) ||
      node.mayHaveLost(entry.index);
    if (this.#nodes.every((node) => holds(node))) {
      this.#newest = null;
      return;
    }
    const { durable, mayVote } = witness;
    const { markTerm, markIndex, soleId } = durable;
    const isMarked = ({ id }: SimNode): boolean =>
      !mayVote ||
      markTerm > entry.term ||
      (markTerm === entry.term && (soleId === id || markIndex >= entry.index));
    const holders = this.#nodes.filter((node) => holds(node, false));
    if (holders.some(isMarked)) return;
    this.#world.violate(
      this.name,
      `entry ${entry.index} of term ${entry.term} is acknowledged, and durable on ` +
        `[${holders.map(({ id }) => id).join()}] with the mark ${JSON.stringify(durable)}`,
    );
  }

  #witnessOf(id: NodeId): SimWitness | undefined {
    return this.#witnesses.find((witness) => witness.id === id);
  }
}
