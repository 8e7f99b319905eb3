import { isPromotedSince, type Entry, type RoleStatus } from '@raftmq/raft';
import { type Invariant, type WatchedNode } from '../cluster/invariants.js';
import { type World } from '../world.js';

/** An entry that a master confirmed, as it does with SEND_OK. */
interface Confirmed {
  readonly term: number;
  readonly index: number;
  readonly checksum: number;
}

/** The entries that replicas applied between two promotions, by index. */
interface History {
  readonly term: number;
  readonly checksums: number[];
}

/**
 * What must hold in a master-slave pair, although a promotion can lose committed entries:
 *
 * - confirmed-survives: every later master has what a synchronous master confirmed (R34).
 * - one-history: between two promotions, all replicas apply the same entries. So a slave serves
 *   nothing that its master can lose (R33), and an old master serves its own tail to no replica or
 *   client of the new one (R35).
 * - election-safety: a term has one leader, also across promotions (R35).
 */
export class PairInvariants implements Invariant {
  readonly name = 'master-slave pair';
  readonly #world: World;
  /** The last confirmed entry of each term. Its checksum covers the entries before it. */
  readonly #confirmed = new Map<number, Confirmed>();
  readonly #histories: History[] = [];
  readonly #leaders = new Map<number, number>();

  constructor(world: World) {
    this.#world = world;
  }

  confirmed(entry: Confirmed): void {
    if (entry.index > (this.#confirmed.get(entry.term)?.index ?? 0))
      this.#confirmed.set(entry.term, entry);
  }

  roleChanged(node: WatchedNode, { role, term }: RoleStatus): void {
    if (role !== 'leader') return;
    const first = this.#leaders.get(term) ?? node.id;
    if (first !== node.id)
      this.#world.report('election-safety', `n${first} and n${node.id} lead term ${term}`);
    this.#leaders.set(term, first);
    this.checkHolds(node);
  }

  applied(node: WatchedNode, { index }: Entry): void {
    const { term } = node.role;
    const isSame = (other: History): boolean =>
      !isPromotedSince(term, other.term) && !isPromotedSince(other.term, term);
    if (!this.#histories.some(isSame)) this.#histories.push({ term, checksums: [] });
    const { checksums } = this.#histories.find(isSame)!;
    const checksum = node.chain.at(index)!;
    if ((checksums[index] ??= checksum) !== checksum)
      this.#world.report(
        'one-history',
        `n${node.id} applied another entry ${index} in term ${term}`,
      );
  }

  /** Checks that a leader has everything that was confirmed up to its term. */
  checkHolds(node: WatchedNode): void {
    for (const { term, index, checksum } of this.#confirmed.values())
      if (term <= node.role.term && node.chain.at(index) !== checksum)
        this.#world.report(
          'confirmed-survives',
          `n${node.id} leads term ${node.role.term} without entry ${index}, confirmed in term ${term}`,
        );
  }
}
