import { describe, expect, test } from '@jest/globals';
import { createPrng } from '@raftmq/base';
import { raftCoreConfig, type RaftCoreConfig } from './config.js';
import {
  DEFERRED_BYTES_MAX,
  LATE_COMMIT_MS_MAX,
  LATE_COMMIT_MS_MIN,
  SHARED_ENTRY_INTERVAL,
} from './deferral.js';
import { Cluster } from './testing/cluster.js';
import { type NodeId } from './types.js';

const DELAY_MS = raftCoreConfig().maxReplicationDelayMs;

/** Replicas 1 to `count`, led by replica 1. Followers with lower ids respond first. */
function ledGroup(count = 3, changes: Partial<RaftCoreConfig> = {}): Cluster {
  const setups = new Map(Array.from({ length: count }, (_, i) => [i + 1, { terms: [] }]));
  const cluster = new Cluster(raftCoreConfig(changes), setups, 1, () => undefined);
  while (cluster.core(1).role !== 'leader') {
    cluster.nowMs++;
    cluster.step(1, { kind: 'tick' });
    cluster.settle();
  }
  return cluster;
}

/** Returns `follower:entry count` for each request with entries in the network. */
function requests({ network }: Cluster): string[] {
  return network.flatMap((message) =>
    message.kind === 'append-request' && message.entries.length > 0
      ? [`${message.to}:${message.entries.length}`]
      : [],
  );
}

/** Proposes one entry, lets it commit, and returns the requests that the proposal caused. */
function commitOne(cluster: Cluster, payloadBytes?: number): string[] {
  cluster.propose(1, payloadBytes);
  const sent = requests(cluster);
  cluster.settle();
  return sent;
}

/** Ticks the leader at its next deadline, and returns the time that has passed. */
function tickAtDeadline(cluster: Cluster): number {
  const beforeMs = cluster.nowMs;
  cluster.nowMs = cluster.core(1).deadlineMs;
  cluster.step(1, { kind: 'tick' });
  return cluster.nowMs - beforeMs;
}

/** Like `settle`, but the disk of one replica finishes nothing. */
function settleWithoutDiskOf(cluster: Cluster, slow: NodeId): void {
  for (let isBusy = true; isBusy;) {
    isBusy = cluster.network.length > 0;
    while (cluster.network.length > 0) cluster.deliver(0);
    for (const id of cluster.nodes.keys()) if (id !== slow && cluster.sync(id)) isBusy = true;
  }
}

describe('deferred replication (R37)', () => {
  test('a spare follower gets its entries in one request, after the delay', () => {
    const cluster = ledGroup();
    for (let i = 0; i < 3; i++) expect(commitOne(cluster)).toEqual(['2:1']);
    expect(cluster.core(1).commitIndex).toBe(4);
    expect(tickAtDeadline(cluster)).toBe(DELAY_MS);
    expect(requests(cluster)).toEqual(['3:3']);
  });

  test('a majority gets every entry at once', () => {
    expect(commitOne(ledGroup(2))).toEqual(['2:1']);
    expect(commitOne(ledGroup(4))).toEqual(['2:1', '3:1']);
    expect(commitOne(ledGroup(5))).toEqual(['2:1', '3:1']);
  });

  test('a delay of 0 defers nothing', () => {
    expect(commitOne(ledGroup(3, { maxReplicationDelayMs: 0 }))).toEqual(['2:1', '3:1']);
  });

  test('a stalled follower delays one commit, and then becomes the spare', () => {
    const cluster = ledGroup();
    commitOne(cluster);
    cluster.nowMs += 3;
    cluster.cut(1, 2);
    commitOne(cluster);
    expect(cluster.core(1).commitIndex).toBe(2);
    expect(tickAtDeadline(cluster)).toBe(LATE_COMMIT_MS_MIN);
    cluster.settle();
    expect(cluster.core(1).commitIndex).toBe(3);
    expect(commitOne(cluster)).toEqual(['3:1']);
    expect(cluster.core(1).commitIndex).toBe(4);
  });

  test.each([
    [2, LATE_COMMIT_MS_MIN],
    [5, 10],
    [20, LATE_COMMIT_MS_MAX],
  ])('after a commit that took %i ms, the next is late after %i ms', (tookMs, lateMs) => {
    const cluster = ledGroup();
    cluster.propose(1);
    cluster.nowMs += tookMs;
    cluster.settle();
    cluster.cut(1, 2);
    expect(commitOne(cluster)).toEqual(['2:1']);
    expect(tickAtDeadline(cluster)).toBe(lateMs);
    expect(requests(cluster)).toEqual([expect.stringMatching(/^3:/)]);
  });

  test('nothing is deferred while commits are late', () => {
    const cluster = ledGroup();
    cluster.propose(1);
    cluster.nowMs += LATE_COMMIT_MS_MAX;
    cluster.step(1, { kind: 'tick' });
    cluster.settle();
    expect(commitOne(cluster)).toEqual(['2:1', '3:1']);
    expect(commitOne(cluster)).toEqual(['2:1']);
  });

  test("nothing is deferred while the leader's own disk is the slowest", () => {
    const cluster = ledGroup();
    cluster.propose(1);
    cluster.read(1, 1); // Ends the deferral before the commit is late.
    settleWithoutDiskOf(cluster, 1);
    expect(cluster.core(1).commitIndex).toBe(2);
    cluster.propose(1);
    expect(requests(cluster)).toEqual(['2:1', '3:1']);
  });

  test('a faster spare follower takes over with the next shared entry', () => {
    const cluster = ledGroup();
    while (cluster.core(1).lastIndex < SHARED_ENTRY_INTERVAL - 1) commitOne(cluster);
    cluster.propose(1);
    expect(requests(cluster)).toEqual(['2:1', `3:${SHARED_ENTRY_INTERVAL - 1}`]);
    cluster.sync(1);
    settleWithoutDiskOf(cluster, 2);
    expect(commitOne(cluster)).toEqual(['3:1']);
  });

  test('the deferred bytes are limited', () => {
    const cluster = ledGroup(3, { minInflightBytes: 16 * DEFERRED_BYTES_MAX });
    expect(commitOne(cluster, DEFERRED_BYTES_MAX / 2)).toEqual(['2:1']);
    expect(commitOne(cluster, DEFERRED_BYTES_MAX / 2)).toEqual(['2:1', '3:2']);
  });

  test('a broken connection to the needed follower ends the deferral at once', () => {
    const cluster = ledGroup();
    commitOne(cluster);
    cluster.crash(2);
    cluster.step(1, { kind: 'peer-lost', peer: 2 });
    expect(requests(cluster)).toEqual(['3:1']);
    cluster.settle();
    commitOne(cluster);
    expect(cluster.core(1).commitIndex).toBe(3);
  });

  test('a leadership transfer to the spare follower does not wait', () => {
    const cluster = ledGroup();
    commitOne(cluster);
    cluster.step(1, { kind: 'transfer', target: 3 });
    cluster.settle();
    expect(cluster.core(3).role).toBe('leader');
  });

  test('a membership change reaches every follower at once', () => {
    const cluster = ledGroup();
    commitOne(cluster);
    const change = { kind: 'remove', id: 2 } as const;
    cluster.step(1, { kind: 'change-members', change, addresses: new Map() });
    cluster.settle();
    expect(cluster.core(3).voters).toEqual([1, 3]);
    expect(cluster.core(1).membersCommitted).toBe(true);
  });

  test.each([3, 5])('both time limits hold for %i replicas, whichever disk stalls', (count) => {
    for (let seed = 0; seed < 10; seed++) {
      const random = createPrng(seed);
      const cluster = ledGroup(count);
      const leader = cluster.core(1);
      /** The leader's last index at the end of each millisecond. */
      const lastIndexes: number[] = [];
      let stalled = 0;
      for (let i = 0; i < 200; i++) {
        cluster.nowMs++;
        if (cluster.nowMs >= leader.deadlineMs) cluster.step(1, { kind: 'tick' });
        if (random.withProbability(0.05)) stalled = random.integer(0, count);
        if (random.withProbability(0.3)) cluster.propose(1);
        settleWithoutDiskOf(cluster, stalled);
        lastIndexes.push(leader.lastIndex);
        const shortest = Math.min(...leader.voters.map((id) => cluster.core(id).lastIndex));
        const isLate =
          leader.commitIndex < (lastIndexes[i - LATE_COMMIT_MS_MAX] ?? 0) ||
          shortest < (lastIndexes[i - DELAY_MS] ?? 0);
        if (isLate) throw new Error(`seed ${seed}: an entry is late after ${i} ms`);
      }
    }
  });
});
