import { assert, RingQueue } from '@raftmq/base';
import { type Entry } from '../core/entry.js';
import { type Proposal, type RejectReason } from '../ports.js';

interface Waiting {
  readonly index: number;
  readonly term: number;
  readonly sealedAtMs: number;
  readonly proposals: readonly Proposal[];
}

/** An entry whose proposals were rejected as "unknown", with those that define `committedLate`. */
interface Expired {
  readonly index: number;
  readonly term: number;
  readonly proposals: readonly { readonly proposal: Proposal; readonly from: number }[];
}

/** The outcome for the waiting entries of applying one entry. */
export interface Settled {
  committedEntries: number;
  lostProposals: number;
  /** When the committed entry was sealed. */
  sealedAtMs: number;
}

/**
 * Sealed entries without an outcome, ordered by term and then by index. They are kept after
 * leadership ends, because a later leader may still commit them. None is dropped before its outcome
 * is known; `maxUncommittedEntries` bounds their number.
 */
export class WaitingEntries {
  readonly #ring = new RingQueue<Waiting>();
  /** Timed-out entries, oldest first. All are older than those in `#ring`. */
  readonly #expired = new RingQueue<Expired>();
  readonly #settled: Settled = { committedEntries: 0, lostProposals: 0, sealedAtMs: 0 };

  /** Entries whose proposers wait. */
  get size(): number {
    return this.#ring.size;
  }

  /** Whether no proposal is waiting for an outcome, even a late one. */
  get isEmpty(): boolean {
    return this.#ring.size === 0 && this.#expired.size === 0;
  }

  add(entry: Entry, proposals: readonly Proposal[], sealedAtMs: number): void {
    this.#ring.push({ index: entry.index, term: entry.term, sealedAtMs, proposals });
  }

  /** Whether a proposal needs the results of this entry, which is about to be applied. */
  expects(entry: Entry): boolean {
    return isAwaited(this.#expired, entry) || isAwaited(this.#ring, entry);
  }

  /**
   * Settles the proposals of the applied `entry`. Rejects waiting entries of earlier terms as lost,
   * because no log can have them after a committed entry of a later term.
   * @param results one value per record of the entry; read only if a proposal is waiting
   * @returns the counts, in an object that the next call reuses
   */
  applied(entry: Entry, results: readonly unknown[] | null): Settled {
    this.#appliedLate(entry, results);
    const settled = this.#settled;
    settled.committedEntries = 0;
    settled.lostProposals = 0;
    for (
      let head = this.#ring.peek();
      head !== undefined && head.term <= entry.term;
      head = this.#ring.peek()
    ) {
      if (head.term === entry.term) {
        assert(head.index >= entry.index, 'no waiting entry is skipped');
        if (head.index > entry.index) break;
        this.#ring.shift();
        assert(results !== null, 'results were collected for an entry someone waits for');
        settle(head, results);
        settled.committedEntries++;
        settled.sealedAtMs = head.sealedAtMs;
        break;
      }
      this.#ring.shift();
      settled.lostProposals += reject(head, 'lost');
    }
    return settled;
  }

  /** Rejects proposals sealed before `sealedBeforeMs` as "unknown" and returns their number. */
  expire(sealedBeforeMs: number): number {
    let count = 0;
    for (
      let head = this.#ring.peek();
      head !== undefined && head.sealedAtMs < sealedBeforeMs;
      head = this.#ring.peek()
    ) {
      this.#ring.shift();
      count += reject(head, 'unknown');
      this.#remember(head);
    }
    return count;
  }

  #remember({ index, term, proposals }: Waiting): void {
    const lateListeners: { proposal: Proposal; from: number }[] = [];
    let from = 0;
    for (const proposal of proposals) {
      if (proposal.committedLate !== undefined) lateListeners.push({ proposal, from });
      from += proposal.recordCount;
    }
    if (lateListeners.length === 0) return;
    this.#expired.push({ index, term, proposals: lateListeners });
  }

  #appliedLate(entry: Entry, results: readonly unknown[] | null): void {
    for (
      let head = this.#expired.peek();
      head !== undefined && head.term <= entry.term;
      head = this.#expired.peek()
    ) {
      const same = head.term === entry.term;
      if (same && head.index > entry.index) return;
      this.#expired.shift();
      // An entry of an earlier term is lost, so there is nothing to undo.
      if (!same) continue;
      assert(head.index === entry.index, 'no expired entry is skipped');
      assert(results !== null, 'results were collected for an entry someone waits for');
      for (const { proposal, from } of head.proposals) proposal.committedLate!(results, from);
      return;
    }
  }
}

function isAwaited(
  ring: RingQueue<{ readonly index: number; readonly term: number }>,
  entry: Entry,
): boolean {
  for (let i = 0; ; i++) {
    const waiting = ring.at(i);
    if (waiting === undefined || waiting.term > entry.term) return false;
    if (waiting.term === entry.term) return waiting.index === entry.index;
  }
}

function settle(waiting: Waiting, results: readonly unknown[]): void {
  let from = 0;
  for (const proposal of waiting.proposals) {
    proposal.committed(results, from);
    from += proposal.recordCount;
  }
  assert(from === results.length, 'there is one result per record');
}

function reject(waiting: Waiting, reason: RejectReason): number {
  for (const proposal of waiting.proposals) proposal.rejected(reason);
  return waiting.proposals.length;
}
