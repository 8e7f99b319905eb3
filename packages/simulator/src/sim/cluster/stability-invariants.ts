import { type Entry, type RoleStatus } from '@raftmq/raft';
import { WALL_START_MS } from '../clock.js';
import { type World } from '../world.js';
import { type Invariant, type WatchedNode } from './invariants.js';

/** The monotonic clocks of the nodes are off by up to 1 %; group time comes closer to wall clocks by 0.1 %. */
const PACE = 0.012;
/** Times are whole milliseconds. */
const ROUNDING_MS = 3;

/** How far the group's time was from the right one when an entry was stamped. */
interface Stamp {
  readonly errorMs: number;
  readonly atMs: number;
}

/**
 * The stamps of the log go on by the pace of monotonic clocks, whatever wall clocks do (R29). Between two leaders they may
 * move by as much as messages were held up.
 */
export class SteadyTime implements Invariant {
  readonly name = 'steady-time';
  readonly #world: World;
  /** By the sum of the log through the entry. */
  readonly #stamps = new Map<number, Stamp>();
  readonly #lateMaxMs: number;
  readonly #firstOfTerm = new Map<number, Stamp>();

  /** @param lateMaxMs how long messages are held up at most */
  constructor(world: World, lateMaxMs: number) {
    this.#world = world;
    this.#lateMaxMs = lateMaxMs;
  }

  appended(node: WatchedNode, entry: Entry, chainChecksum: number): void {
    const { role, term } = node.role;
    if (role !== 'leader' || entry.term !== term) return;
    const atMs = this.#world.nowMs;
    const stamp = { errorMs: entry.storeTimestampMs - WALL_START_MS - atMs, atMs };
    const first = this.#firstOfTerm.get(term);
    if (first === undefined) {
      this.#firstOfTerm.set(term, stamp);
      // Where nobody who voted has followed the leaders before, the group's time begins anew.
      if (!node.hasFollowed) this.#stamps.clear();
      const before = this.#stamps.get(node.chain.at(entry.index - 1) ?? -1);
      // It may have heard no leader since whenever.
      if (before !== undefined) this.#check(node, before, stamp, atMs * 2, this.#lateMaxMs);
    } else {
      this.#check(node, first, stamp, atMs - first.atMs, 0);
    }
    this.#stamps.set(chainChecksum, stamp);
  }

  /** @param apartMs how long the clocks that the two stamps are from have gone on by themselves */
  #check(node: WatchedNode, before: Stamp, now: Stamp, apartMs: number, lateMs: number): void {
    const movedMs = now.errorMs - before.errorMs;
    if (Math.abs(movedMs) <= apartMs * PACE + ROUNDING_MS + lateMs) return;
    this.#world.violate(
      this.name,
      `the time of the log moved by ${movedMs.toFixed(0)} ms on n${node.id} while ${(now.atMs - before.atMs).toFixed(0)} ms passed`,
    );
  }
}

/** Where nothing happens that may cost a leader its place, the first one that took writes leads until the end. */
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
      this.#world.violate(this.name, `n${node.id} leads in term ${term}, after ${this.#term}`);
  }
}

/** No entry goes by its age before that time has really passed, whatever wall clocks do (R29). */
export class MinimumRetention implements Invariant {
  readonly name = 'kept-long-enough';
  readonly #world: World;
  readonly #retentionMs: number;
  /** By index, when there first was such an entry. */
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
    // The clock that stamped it and the one that judges it may have drifted apart since the start.
    if (ageMs + this.#world.nowMs * 2 * PACE + ROUNDING_MS < this.#retentionMs)
      this.#world.report(
        this.name,
        `n${id} deletes entry ${throughIndex} after ${ageMs.toFixed(0)} of ${this.#retentionMs} ms`,
      );
  }
}
