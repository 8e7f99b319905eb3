import { type Entry, type RoleStatus } from '@raftmq/raft';
import { WALL_START_MS } from '../clock.js';
import { type World } from '../world.js';
import { type CommittedHistory, type Invariant, type WatchedNode } from './invariants.js';

/** Monotonic clocks drift by up to 1%; the group clock slews toward wall clocks by 0.1%. */
const PACE = 0.012;
/** Times are whole milliseconds. */
const ROUNDING_MS = 3;

/** The error of the group clock when an entry was timestamped. */
interface Stamp {
  readonly nodeId: number;
  readonly errorMs: number;
  readonly atMs: number;
}

/**
 * Log timestamps advance at the rate of monotonic clocks, whatever wall clocks do (R29). At a
 * leader change they may shift by the longest message delay, compared with the last committed entry.
 * A leader that has committed nothing may have had a time that no majority has adopted.
 */
export class SteadyTime implements Invariant {
  readonly name = 'steady-time';
  readonly #world: World;
  readonly #committed: CommittedHistory;
  /** Keyed by the chain checksum of the entry. */
  readonly #stamps = new Map<number, Stamp>();
  readonly #lateMaxMs: number;
  readonly #firstOfTerm = new Map<number, Stamp>();

  /** @param lateMaxMs the longest message delay */
  constructor(world: World, committed: CommittedHistory, lateMaxMs: number) {
    this.#world = world;
    this.#committed = committed;
    this.#lateMaxMs = lateMaxMs;
  }

  appended(node: WatchedNode, entry: Entry, chainChecksum: number): void {
    const { role, term } = node.role;
    if (role !== 'leader' || entry.term !== term) return;
    const atMs = this.#world.nowMs;
    const stamp = { nodeId: node.id, errorMs: entry.storeTimestampMs - WALL_START_MS - atMs, atMs };
    const first = this.#firstOfTerm.get(term);
    if (first === undefined) {
      this.#firstOfTerm.set(term, stamp);
      // If no voter has followed an earlier leader, the group clock restarts.
      if (!node.hasFollowed) this.#stamps.clear();
      const before = this.#stamps.get(node.chain.at(this.#committed.heldBy(node.chain)) ?? -1);
      // The node may not have heard from a leader since the start of the run.
      if (before !== undefined) this.#check(node, before, stamp, atMs * 2, this.#lateMaxMs);
    } else {
      this.#check(node, first, stamp, atMs - first.atMs, 0);
    }
    this.#stamps.set(chainChecksum, stamp);
  }

  /** A promotion whose entry was never stored is repeated in the same term. */
  booted(node: WatchedNode): void {
    for (const [term, { nodeId }] of this.#firstOfTerm)
      if (nodeId === node.id) this.#firstOfTerm.delete(term);
  }

  /** @param apartMs how long the clocks behind the two timestamps have run independently */
  #check(node: WatchedNode, before: Stamp, now: Stamp, apartMs: number, lateMs: number): void {
    const movedMs = now.errorMs - before.errorMs;
    if (Math.abs(movedMs) <= apartMs * PACE + ROUNDING_MS + lateMs) return;
    this.#world.violate(
      this.name,
      `log timestamps shifted by ${movedMs.toFixed(0)} ms on n${node.id} within ${(now.atMs - before.atMs).toFixed(0)} ms`,
    );
  }
}

/** If no fault justifies an election, the first writable leader stays leader until the end. */
export class LeaderStays implements Invariant {
  readonly name = 'leader-stays';
  readonly #world: World;
  readonly #untilMs: number;
  #term = Infinity;

  constructor(world: World, untilMs: number) {
    this.#world = world;
    this.#untilMs = untilMs;
  }

  roleChanged(node: WatchedNode, { role, term, writable }: RoleStatus): void {
    if (role !== 'leader' || this.#world.nowMs >= this.#untilMs) return;
    if (writable && this.#term === Infinity) this.#term = term;
    if (term > this.#term)
      this.#world.violate(
        this.name,
        `n${node.id} is leader in term ${term}, although the leader of term ${this.#term} should have stayed`,
      );
  }
}

/** No entry expires before its retention time has really passed, whatever wall clocks do (R29). */
export class MinimumRetention implements Invariant {
  readonly name = 'kept-long-enough';
  readonly #world: World;
  readonly #retentionMs: number;
  /** By index, when an entry with that index was first appended. */
  readonly #bornMs: number[] = [];

  constructor(world: World, retentionMs: number) {
    this.#world = world;
    this.#retentionMs = retentionMs;
  }

  appended(_node: WatchedNode, { index }: Entry): void {
    this.#bornMs[index] ??= this.#world.nowMs;
  }

  expired({ id }: WatchedNode, throughIndex: number): void {
    const ageMs = this.#world.nowMs - this.#bornMs[throughIndex]!;
    // The clock that stamped the entry and the clock that expires it may have drifted apart.
    if (ageMs + this.#world.nowMs * 2 * PACE + ROUNDING_MS < this.#retentionMs)
      this.#world.report(
        this.name,
        `n${id} deletes entry ${throughIndex} after ${ageMs.toFixed(0)} of ${this.#retentionMs} ms`,
      );
  }
}
