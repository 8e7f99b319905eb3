import { assert } from '@raftmq/base';

/** Returns the quorum size: more than half of `voterCount`. */
export function majority(voterCount: number): number {
  assert(voterCount >= 1, 'a group has at least one voter');
  return Math.floor(voterCount / 2) + 1;
}

/**
 * Returns the largest value that a majority of the voters has reached. For match
 * indexes this is the candidate commit index; for contact times, the start of the lease.
 * @param values one per voter; sorted in place, so pass a scratch array
 */
export function quorumValue(values: Float64Array): number {
  // Insertion sort, largest first: a group has few voters, and this runs for every response.
  for (let i = 1; i < values.length; i++) {
    const value = values[i]!;
    let at = i;
    while (at > 0 && values[at - 1]! < value) {
      values[at] = values[at - 1]!;
      at--;
    }
    values[at] = value;
  }
  return values[majority(values.length) - 1]!;
}

/** `log-unverified-yes` is granted by a replica that may have lost the end of its log (R23). */
export type Vote = 'no' | 'yes' | 'log-unverified-yes';
/** `won-by-all`: the win needed votes from replicas with unverified logs. */
export type VoteResult = 'won' | 'won-by-all' | 'lost' | 'pending';

/**
 * Tallies the votes. The result is pending until the missing votes cannot change it.
 *
 * A candidate wins with a majority of voters whose logs are verified. It also wins with all votes,
 * because then no log in the group is more up to date than its own (R23).
 */
export function voteResult(votes: Iterable<Vote>, voterCount: number): VoteResult {
  let yes = 0;
  let logUnverified = 0;
  let no = 0;
  for (const vote of votes) {
    if (vote === 'yes') yes++;
    else if (vote === 'no') no++;
    else logUnverified++;
  }
  assert(yes + logUnverified + no <= voterCount, 'each voter votes at most once');
  if (yes >= majority(voterCount)) return 'won';
  if (yes + logUnverified === voterCount) return 'won-by-all';
  if (no === 0) return 'pending';
  return voterCount - no - logUnverified < majority(voterCount) ? 'lost' : 'pending';
}
