import { isAfterLoss, type Entry } from '@raftmq/raft';
import { type WatchedNode } from '../cluster/invariants.js';

/** An entry that some replica has appended, with all entries before it. */
export interface Stored {
  readonly index: number;
  readonly term: number;
  readonly previous: Stored | null;
  /** When it was first appended. */
  readonly bornMs: number;
  /** Its timestamp, and when a replica's clock first showed it. A recovery repeats the previous one. */
  readonly stamp: { readonly wallMs: number; readonly atMs: number };
  /** Whether it tells clients that earlier entries may be lost (ADR 0067). */
  readonly followsLoss: boolean;
  /** The state after it, once a replica has applied it. */
  digest?: string;
  /** When a client got its acknowledgment, and the term of the replica that gave it. */
  ack?: { readonly atMs: number; readonly term: number };
}

const START: Stored = {
  index: 0,
  term: 0,
  previous: null,
  bornMs: 0,
  stamp: { wallMs: 0, atMs: 0 },
  followsLoss: false,
};

/** The tree of all logs of a run. Each recovery that loses entries starts a branch. */
export class Histories {
  readonly #byChecksum = new Map<number, Stored>([[0, START]]);
  readonly #checksums = new Map<string, number>([['0/0', 0]]);

  /** Call when the entry is the last one in the chain of the node. */
  add(node: WatchedNode, entry: Entry, checksum: number, nowMs: number): void {
    const { index, term, storeTimestampMs: wallMs } = entry;
    this.#checksums.set(`${index}/${term}`, checksum);
    if (this.#byChecksum.has(checksum)) return;
    const previous = this.at(node, index - 1);
    const followsLoss = isAfterLoss(entry);
    const stamp = wallMs === previous.stamp.wallMs ? previous.stamp : { wallMs, atMs: nowMs };
    this.#byChecksum.set(checksum, { index, term, previous, bornMs: nowMs, stamp, followsLoss });
  }

  /** The chain checksum of an entry that a log has deleted. */
  checksumOf(index: number, term: number): number {
    return this.#checksums.get(`${index}/${term}`)!;
  }

  at({ chain }: WatchedNode, index = chain.lastIndex): Stored {
    return this.#byChecksum.get(chain.at(index)!)!;
  }

  /** The entries that the node has in its log or in its state. */
  of(node: WatchedNode): Set<Stored> {
    const entries = new Set<Stored>();
    for (let one = this.at(node); one.previous !== null; one = one.previous) entries.add(one);
    return entries;
  }
}
