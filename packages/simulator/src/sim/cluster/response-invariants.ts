import { type Entry, type NodeId, type PeerMessage } from '@raftmq/raft';
import { type World } from '../world.js';
import { type Invariant, type WatchedNode } from './invariants.js';
import { type Scenario } from './scenario.js';

/** The monotonic clocks of the nodes are off by up to 1 %. */
const PACE = 1.011;

interface Responses {
  lastMs: number;
  term: number;
  /** The highest in that term. */
  matchIndex: number;
}

/**
 * What a leader tells clients without a commit must be backed by a majority. A read needs responses
 * sent after the read started (R10). An early acknowledgment needs responses within the lease that
 * cover all but the newest entries. Assumes fixed membership.
 */
export class BackedByMajority implements Invariant {
  readonly name = 'backed-by-majority';
  readonly #world: World;
  readonly #scenario: Scenario;
  /** By leader and follower. */
  readonly #responses = new Map<NodeId, Map<NodeId, Responses>>();
  /** By term and index, of entries with records. */
  readonly #sealedMs = new Map<number, number>();

  constructor(world: World, scenario: Scenario) {
    this.#world = world;
    this.#scenario = scenario;
  }

  sentByWitness(message: PeerMessage): void {
    this.sent(message);
  }

  sent(message: PeerMessage): void {
    if (message.kind !== 'append-response' && message.kind !== 'witness-response') return;
    const { from, to, term } = message;
    if (!this.#responses.has(to)) this.#responses.set(to, new Map());
    const responses = this.#responses.get(to)!;
    const known = responses.get(from) ?? { lastMs: 0, term, matchIndex: 0 };
    responses.set(from, known);
    known.lastMs = this.#world.nowMs;
    if (message.kind === 'witness-response' || !message.success || term < known.term) return;
    known.matchIndex = Math.max(term === known.term ? known.matchIndex : 0, message.matchIndex);
    known.term = term;
  }

  appended({ role }: WatchedNode, { term, index, recordCount }: Entry): void {
    if (role.role === 'leader' && recordCount > 0)
      this.#sealedMs.set(keyOf(term, index), this.#world.nowMs);
  }

  readServed({ id }: WatchedNode, requestedMs: number): void {
    if (this.#ofMost(id, 'lastMs') < requestedMs)
      this.#world.report(
        this.name,
        `n${id} serves a read, but no majority has responded since the read started`,
      );
  }

  ackedEarly({ id, durable }: WatchedNode, entry: Entry): void {
    const { nowMs } = this.#world;
    const { core, driver } = this.#scenario;
    const wrong = (reason: string): void =>
      this.#world.violate(this.name, `n${id} acknowledges entry ${entry.index} ${reason}`);
    if (!durable.hasStored(entry)) wrong('before it is on its own disk');
    if (nowMs - this.#ofMost(id, 'lastMs') > core.leaseMs! * PACE) wrong('after its lease expired');
    const lacking = this.#ofMost(id, 'matchIndex') + 1;
    const lagMs = nowMs - (this.#sealedMs.get(keyOf(entry.term, lacking)) ?? nowMs);
    if (lagMs > driver.maxAsyncLagMs! * PACE)
      wrong(`while a majority lacks entry ${lacking}, which is ${lagMs.toFixed(0)} ms old`);
  }

  /**
   * The highest value of `field` reached by enough followers to form a majority with the leader.
   */
  #ofMost(leader: NodeId, field: keyof Responses): number {
    const values = [...(this.#responses.get(leader)?.values() ?? [])].map((one) => one[field]);
    return [Infinity, ...values.sort((a, b) => b - a)][this.#scenario.nodeCount >> 1] ?? -Infinity;
  }
}

const keyOf = (term: number, index: number): number => index * 0x10_0000 + term;
