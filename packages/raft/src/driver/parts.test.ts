import { describe, expect, it } from '@jest/globals';
import { defaultsOf, isMqError } from '@raftmq/base';
import { entryType, sealEntry, type Entry } from '../core/entry.js';
import { SyncBarrier, type HeldStep } from './sync-barrier.js';
import { ProposalQueue, type ProposalQueueLimits } from './proposal-queue.js';
import { ReadRequests } from './read-requests.js';
import { raftDriverConfig, raftDriverSettings } from './settings.js';
import { TestProposal } from './testing/group.js';
import { WaitingEntries } from './waiting-entries.js';

const limits: ProposalQueueLimits = {
  maxBatchBytes: 200,
  maxBatchRecords: 5,
  maxQueuedProposalBytes: 1000,
  maxQueuedProposals: 100,
  proposalTimeoutMs: 800,
};
const context = { index: 1, term: 1, position: 0, storeTimestampMs: 1 };

function entry(index: number, term: number, recordCount = 1): Entry {
  return sealEntry(Buffer.alloc(60), {
    index,
    term,
    position: 0,
    type: entryType.records,
    storeTimestampMs: 1,
    recordCount,
  });
}

describe('SyncBarrier', () => {
  const step = (pending: number, term: number): HeldStep => ({
    pending,
    messages: [],
    saves: false,
    appendedThrough: 0,
    term,
  });

  it('releases a step only when it and all before it are durable, in order', () => {
    const released: number[] = [];
    const logLimiter = new SyncBarrier(({ term }) => released.push(term));
    const a = step(2, 1);
    const b = step(1, 2);
    const c = step(0, 3);
    for (const each of [a, b, c]) logLimiter.enter(each);
    logLimiter.done(b);
    logLimiter.done(a);
    expect(released).toEqual([]);
    logLimiter.done(a);
    expect(released).toEqual([1, 2, 3]);
    logLimiter.enter(step(0, 4));
    expect(released).toEqual([1, 2, 3, 4]);
    expect(logLimiter.size).toBe(0);
  });

  it('releases nothing after it was cleared', () => {
    const released: number[] = [];
    const logLimiter = new SyncBarrier(({ term }) => released.push(term));
    const a = step(1, 1);
    logLimiter.enter(a);
    logLimiter.clear();
    logLimiter.done(a);
    expect(released).toEqual([]);
  });
});

describe('ProposalQueue', () => {
  it('fills an entry up to bytes and records, and lets a larger proposal go alone', () => {
    const queue = new ProposalQueue(limits);
    for (const [sizeBytes, records] of [
      [100, 1],
      [40, 1],
      [10, 1],
      [10, 3],
      [10, 1],
      [500, 1],
      [10, 1],
    ] as const) {
      expect(queue.push(new TestProposal(sizeBytes, records))).toBe(true);
    }
    const batches: number[][] = [];
    while (queue.size > 0)
      batches.push(queue.seal(context).proposals.map((proposal) => proposal.sizeBytes));
    // 56 bytes of header + 100 + 40 is all that fits 200; then 3 + 1 + 1 records; then the large one.
    expect(batches).toEqual([[100, 40], [10, 10, 10], [500], [10]]);
    expect(queue.bytes).toBe(0);
  });

  it('lets a queued proposal grow up to the limits of an entry', () => {
    const queue = new ProposalQueue(limits);
    const proposal = new TestProposal(100);
    queue.push(proposal);
    expect(queue.extend(proposal, 45, 1)).toBe(false);
    expect(queue.extend(proposal, 1, limits.maxBatchRecords)).toBe(false);
    expect(queue.extend(proposal, 44, 1)).toBe(true);
    expect(queue.bytes).toBe(144);
  });

  it('refuses at its limits, but never the only proposal', () => {
    const queue = new ProposalQueue({ ...limits, maxQueuedProposals: 3 });
    expect(queue.push(new TestProposal(5000))).toBe(true);
    expect(queue.push(new TestProposal(1))).toBe(false);
    queue.seal(context);
    expect([1, 2, 3, 4].map(() => queue.push(new TestProposal(1)))).toEqual([
      true,
      true,
      true,
      false,
    ]);
  });

  it('expires only proposals that have reached the timeout', () => {
    const queue = new ProposalQueue(limits);
    const old = new TestProposal();
    queue.push(old);
    for (let nowMs = 0; nowMs < 400; nowMs += 20) expect(queue.expire(nowMs)).toBe(0);
    const recent = new TestProposal();
    queue.push(recent);
    let expired = 0;
    for (let nowMs = 400; nowMs <= 1000; nowMs += 20) expired += queue.expire(nowMs);
    expect(expired).toBe(1);
    expect([old.outcome, recent.outcome]).toEqual(['overloaded', 'open']);
    expect(queue.expire(1400)).toBe(1);
    expect(queue.bytes).toBe(0);
  });
});

describe('WaitingEntries', () => {
  it('settles the applied entry, and rejects entries of earlier terms as lost', () => {
    const waiting = new WaitingEntries();
    const a = new TestProposal();
    const b = new TestProposal();
    const c = new TestProposal();
    const d = new TestProposal(1, 2);
    waiting.add(entry(5, 3), [a], 0);
    waiting.add(entry(6, 3), [b], 0);
    waiting.add(entry(7, 3), [c], 0);
    waiting.add(entry(7, 9, 2), [d], 0);
    expect(waiting.expects(entry(4, 3))).toBe(false);
    expect(waiting.expects(entry(5, 3))).toBe(true);
    waiting.applied(entry(5, 3), ['x']);
    expect(waiting.applied(entry(6, 8), null).lostProposals).toBe(2);
    expect(waiting.expects(entry(7, 9))).toBe(true);
    waiting.applied(entry(7, 9, 2), ['y', 'z']);
    expect([a, b, c, d].map((each) => each.outcome)).toEqual([
      'committed',
      'lost',
      'lost',
      'committed',
    ]);
    expect(d.results).toEqual(['y', 'z']);
    expect(waiting.size).toBe(0);
  });

  it('settles an entry of an earlier leadership that a later one commits', () => {
    const waiting = new WaitingEntries();
    const old = new TestProposal();
    const own = new TestProposal();
    waiting.add(entry(5, 3), [old], 0);
    waiting.add(entry(7, 9), [own], 1);
    waiting.applied(entry(5, 3), ['x']);
    expect([old.outcome, own.outcome]).toEqual(['committed', 'open']);
  });

  it('expires the oldest first', () => {
    const waiting = new WaitingEntries();
    const a = new TestProposal();
    const b = new TestProposal();
    waiting.add(entry(1, 1), [a], 10);
    waiting.add(entry(2, 1), [b], 20);
    expect(waiting.expire(20)).toBe(1);
    expect([a.outcome, b.outcome]).toEqual(['unknown', 'open']);
  });

  it('reports a late commit to proposals that requested it after an unknown outcome', () => {
    const waiting = new WaitingEntries();
    const late: unknown[][] = [];
    class LateCommitProposal extends TestProposal {
      committedLate(results: readonly unknown[], from: number): void {
        late.push(results.slice(from, from + this.recordCount));
      }
    }
    waiting.add(entry(1, 1, 3), [new TestProposal(), new LateCommitProposal(1, 2)], 10);
    waiting.add(entry(2, 1), [new TestProposal()], 11);
    waiting.add(entry(3, 1), [new LateCommitProposal()], 12);
    waiting.add(entry(4, 1), [new LateCommitProposal()], 13);
    const open = new TestProposal();
    waiting.add(entry(5, 1), [open], 20);
    expect(waiting.expire(20)).toBe(5);
    expect(waiting.size).toBe(1);
    expect([1, 2, 3].map((index) => waiting.expects(entry(index, 1)))).toEqual([
      true,
      false,
      false,
    ]);
    expect(waiting.applied(entry(1, 1, 3), ['x', 'y', 'z'])).toMatchObject({ committedEntries: 0 });
    expect(late).toEqual([['y', 'z']]);
    waiting.applied(entry(2, 1), null);
    expect(waiting.expects(entry(3, 1))).toBe(true);
    waiting.applied(entry(3, 1), ['a']);
    expect(late).toEqual([['y', 'z'], ['a']]);
    // Another leader's entry is where the last two were.
    waiting.applied(entry(4, 2), null);
    expect([late.length, open.outcome, waiting.expects(entry(4, 1))]).toEqual([2, 'lost', false]);
  });

  it('asserts one result per record', () => {
    const waiting = new WaitingEntries();
    waiting.add(entry(1, 1, 2), [new TestProposal(1, 2)], 0);
    expect(() => waiting.applied(entry(1, 1, 2), ['only one'])).toThrow('one result per record');
  });
});

describe('ReadRequests', () => {
  it('shares a round within a turn, and serves it when the index is applied', async () => {
    const reads = new ReadRequests(10, 100);
    const a = reads.add();
    const b = reads.add();
    const first = reads.startRound(0)!;
    const late = reads.add();
    const second = reads.startRound(0)!;
    expect(reads.startRound(0)).toBeNull();
    reads.responded({ id: second, index: 9 });
    reads.responded({ id: first, index: 7 });
    reads.applied(7);
    expect(await Promise.all([a, b])).toEqual([7, 7]);
    expect(reads.waiting).toBe(1);
    reads.applied(9);
    expect(await late).toBe(9);
  });

  it('refuses at the limit, and fails what is refused, late or stopped', async () => {
    const reads = new ReadRequests(3, 100);
    const code = (read: Promise<number>): Promise<unknown> =>
      read.then(
        () => 'served',
        (error: unknown) => (isMqError(error) ? error.code : error),
      );
    const refused = code(reads.add());
    reads.responded({ id: reads.startRound(0)!, index: null });
    const late = code(reads.add());
    reads.startRound(0);
    reads.expire(100);
    expect(reads.waiting).toBe(1);
    reads.expire(101);
    const stopped = [code(reads.add()), code(reads.add()), code(reads.add())];
    const over = code(reads.add());
    reads.rejectAll();
    expect(await Promise.all([refused, late, over, ...stopped])).toEqual([
      'HA_NOT_AVAILABLE',
      'REQUEST_TIMEOUT',
      'TOO_MANY_REQUESTS',
      'HA_NOT_AVAILABLE',
      'HA_NOT_AVAILABLE',
      'HA_NOT_AVAILABLE',
    ]);
    expect(reads.waiting).toBe(0);
  });
});

describe('raftDriverConfig', () => {
  it('applies overrides to the default settings', () => {
    const config = raftDriverConfig({ tickMs: 5 });
    expect(config).toEqual({ ...raftDriverConfig(), tickMs: 5 });
    expect(config).toMatchObject({ maxBatchBytes: 1024 * 1024, ...defaultsOf(raftDriverSettings) });
  });
});
