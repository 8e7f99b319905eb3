import { describe, expect, test } from '@jest/globals';
import {
  fifoBrokerGroup,
  fifoQueueId,
  javaStringHashCode,
  jumpConsistentHash,
} from './fifo-queue.js';

describe('javaStringHashCode', () => {
  test.each([
    ['', 0],
    ['TagA', 2_598_919],
    ['polygenelubricants', -2_147_483_648],
    ['ü', 252],
    ['😀', 1_772_899],
  ])('%j', (text, hash) => expect(javaStringHashCode(text)).toBe(hash));
});

describe('jumpConsistentHash', () => {
  // Values that Guava's Hashing.consistentHash(long, int) documents in its own tests.
  test.each([
    [10863919174838991n, 11, 6],
    [2016238256797177309n, 11, 3],
    [1673758223894951030n, 11, 5],
    [2n, 100001, 80343],
    [2201n, 100001, 22152],
    [2202n, 100001, 15018],
  ])('%d over %d', (key, buckets, expected) =>
    expect(jumpConsistentHash(key, buckets)).toBe(expected),
  );

  test('a new bucket only takes keys, it never shuffles the others', () => {
    for (let key = -500n; key < 500n; key++) {
      let before = jumpConsistentHash(key, 1);
      expect(before).toBe(0);
      for (let buckets = 2; buckets < 20; buckets++) {
        const now = jumpConsistentHash(key, buckets);
        if (now !== before) expect(now).toBe(buckets - 1);
        before = now;
      }
    }
  });

  test('refuses zero buckets', () =>
    expect(() => jumpConsistentHash(1n, 0)).toThrow(/at least one bucket/));
});

test('groups spread over all queues', () => {
  const used = new Set<number>();
  for (let i = 0; i < 200; i++) used.add(fifoQueueId(`order-${i}`, 8));
  expect([...used].sort()).toEqual([0, 1, 2, 3, 4, 5, 6, 7]);
  expect(fifoQueueId('anything', 1)).toBe(0);
});

describe('the broker group of a message group', () => {
  const names = ['broker-a', 'broker-b', 'broker-c', 'broker-d'];
  const groups = Array.from({ length: 12_000 }, (_, i) => `order-${i}`);

  test('does not depend on the order of the names, and moves only to a new broker group', () => {
    for (const group of groups.slice(0, 1_000)) {
      const before = fifoBrokerGroup(group, names.slice(0, 3));
      const now = fifoBrokerGroup(group, names);
      expect(fifoBrokerGroup(group, names.toReversed())).toBe(now);
      if (now !== before) expect(now).toBe('broker-d');
    }
  });

  test('spreads message groups evenly, also over the queues there', () => {
    const counts = new Map<string, number>();
    for (const group of groups) {
      const place = `${fifoBrokerGroup(group, names.slice(0, 3))}/${fifoQueueId(group, 4)}`;
      counts.set(place, (counts.get(place) ?? 0) + 1);
    }
    expect(counts.size).toBe(12);
    for (const count of counts.values()) expect(Math.abs(count - 1_000)).toBeLessThan(200);
  });
});
