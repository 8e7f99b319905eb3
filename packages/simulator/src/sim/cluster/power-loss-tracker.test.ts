import { describe, expect, it } from '@jest/globals';
import { sealEntry, ENTRY_HEADER_SIZE_BYTES, entryType, type Entry } from '@raftmq/raft';
import { CommittedHistory, LeaderCompleteness, type WatchedNode } from './invariants.js';
import { LogChain } from './log-chain.js';
import { PowerLossTracker } from './power-loss-tracker.js';
import { World } from '../world.js';

const entry = (index: number, term: number): Entry =>
  sealEntry(Buffer.alloc(ENTRY_HEADER_SIZE_BYTES), {
    index,
    term,
    position: (index - 1) * ENTRY_HEADER_SIZE_BYTES,
    type: entryType.noop,
    storeTimestampMs: 0,
    recordCount: 0,
  });

/** A log whose entries have these terms. */
function chainOf(...terms: number[]): LogChain {
  const chain = new LogChain();
  terms.forEach((term, i) => chain.append(entry(i + 1, term)));
  return chain;
}

function committedAs(chain: LogChain): CommittedHistory {
  const committed = new CommittedHistory();
  for (let index = 1; index <= chain.lastIndex; index++) committed.add(chain.at(index)!, '', 1);
  return committed;
}

describe('PowerLossTracker', () => {
  it('reports lost entries until the log has its committed entries again', () => {
    const power = new PowerLossTracker();
    const committed = committedAs(chainOf(1, 1, 1));
    const had = chainOf(1, 1, 1, 1);
    expect(power.hasLostEntries(chainOf(1), committed)).toBe(false);
    const { bootId } = power;
    power.cut(had);
    expect(power.bootId).not.toBe(bootId);
    expect(power.hasLostEntries(had, committed)).toBe(true);
    power.seen();
    expect(
      [1, 2, 3, 4].map((count) =>
        power.hasLostEntries(chainOf(...Array<number>(count).fill(1)), committed),
      ),
    ).toEqual([true, true, false, false]);
    expect([power.mayHaveLost(4), power.mayHaveLost(5)]).toEqual([true, false]);
    // Another log of the same length is not the one that was committed.
    expect(power.hasLostEntries(chainOf(1, 2, 2), committed)).toBe(true);
  });
});

describe('leader completeness where entries may be lost', () => {
  const node = (id: number, chain: LogChain): WatchedNode => ({ id, chain }) as WatchedNode;
  const elect = (leader: LogChain, other: LogChain, mayLose: boolean): number[] => {
    const committed = committedAs(chainOf(1, 1, 1));
    const lost = [] as number[];
    const nodes = [node(0, leader), node(1, other)];
    const note = mayLose ? (index: number): void => void lost.push(index) : null;
    const invariant = new LeaderCompleteness(new World(null), committed, nodes, note);
    invariant.roleChanged(nodes[0]!, { role: 'leader', term: 2, leaderId: 0, writable: false });
    expect(committed.lastIndex).toBe(lost[0] ?? 3);
    return lost;
  };

  it('allows a leader to lack entries that no log holds, and truncates the history', () => {
    expect(elect(chainOf(1, 1), chainOf(1), true)).toEqual([2]);
    expect(elect(chainOf(1, 1, 1, 1), chainOf(1), true)).toEqual([]);
  });

  it('rejects a leader that lacks entries which another log holds, or when no loss is allowed', () => {
    expect(() => elect(chainOf(1, 1), chainOf(1, 1, 1), true)).toThrow('without the committed');
    expect(() => elect(chainOf(1, 1), chainOf(1), false)).toThrow('without the committed');
  });
});
