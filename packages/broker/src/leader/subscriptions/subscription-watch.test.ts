import { beforeEach, describe, expect, test } from '@jest/globals';
import { silentLogger, type Logger } from '@raftmq/base';
import { ManualClock } from '../../testing/single-node.js';
import { ConsumerTable } from '../consumers/consumer-table.js';
import { SWEEP_INTERVAL_MS } from '../consumers/timings.js';
import { SubscriptionWatch } from './subscription-watch.js';

let clock: ManualClock;
let consumerTable: ConsumerTable;
let watch: SubscriptionWatch;
let warnings: Record<string, unknown>[];

beforeEach(() => {
  clock = new ManualClock();
  warnings = [];
  const logger: Logger = {
    ...silentLogger,
    warn: (fields: object) => warnings.push(fields as Record<string, unknown>),
  };
  consumerTable = new ConsumerTable({
    clock,
    maxClients: 5,
    expiryMs: 1_000,
    sweepCursors: () => undefined,
  });
  watch = new SubscriptionWatch({ clock, logger, consumerTable });
});

function declare(clientId: string, topics: Record<string, string>, group = 'g'): void {
  watch.declared(clientId, group, new Map(Object.entries(topics)));
}

describe('members that receive', () => {
  test('with the same filters, or in different groups, do not conflict', () => {
    watch.used('a', 'g', 't', 'TAG x');
    watch.used('b', 'g', 't', 'TAG x');
    watch.used('b', 'g', 'u', '*');
    watch.used('c', 'h', 't', '*');
    expect(watch.conflicts('g')).toEqual([]);
    expect([watch.mismatches, watch.inconsistentGroupNames().length, warnings.length]).toEqual([
      0, 0, 0,
    ]);
  });

  test('with different filters are reported with both names and both filters', () => {
    watch.used('a', 'g', 't', 'TAG x');
    watch.used('b', 'g', 't', 'TAG x');
    watch.used('c', 'g', 't', 'SQL a > 5');
    expect(warnings).toEqual([
      {
        group: 'g',
        topic: 't',
        clientId: 'c',
        filter: 'SQL a > 5',
        otherClientId: 'a',
        otherFilter: 'TAG x',
        suppressed: 0,
      },
    ]);
    expect(watch.conflicts('g')).toEqual([
      {
        topic: 't',
        choices: [
          { filter: 'TAG x', clientCount: 2, clientIds: ['a', 'b'] },
          { filter: 'SQL a > 5', clientCount: 1, clientIds: ['c'] },
        ],
      },
    ]);
    expect([watch.mismatches, watch.inconsistentGroupNames().length]).toEqual([1, 1]);
  });

  test('stop conflicting once their filters match again', () => {
    watch.used('a', 'g', 't', 'TAG x');
    watch.used('b', 'g', 't', '*');
    expect(watch.inconsistentGroupNames().length).toBe(1);
    watch.used('a', 'g', 't', '*');
    expect(watch.inconsistentGroupNames().length).toBe(0);
  });

  test('are forgotten when they time out or unregister', async () => {
    watch.used('a', 'g', 't', 'TAG x');
    await clock.advance(900);
    watch.used('b', 'g', 't', '*');
    expect(watch.conflicts('g')).toHaveLength(1);
    await clock.advance(200);
    watch.used('b', 'g', 't', '*');
    expect(watch.conflicts('g')).toEqual([]);
    watch.used('c', 'g', 't', 'TAG x');
    watch.gone('c', 'g');
    expect(watch.inconsistentGroupNames().length).toBe(0);
    watch.gone('b', 'g');
    watch.gone('b', 'g');
    expect(consumerTable.size).toBe(0);
  });

  test('cause one warning per minute and group', () => {
    declare('a', { t: '*' });
    for (let i = 0; i < 5; i++) watch.used('b', 'g', 't', `TAG x${i}`);
    expect(warnings).toHaveLength(1);
    watch.used('c', 'h', 't', '*');
    watch.used('d', 'h', 't', 'TAG x');
    expect(warnings).toHaveLength(2);
    clock.nowMs += 60_000;
    watch.used('a', 'g', 't', '*');
    watch.used('b', 'g', 't', 'TAG x');
    expect(warnings[2]).toMatchObject({ group: 'g', suppressed: 4 });
  });
});

describe('members that sent their Settings', () => {
  test('leave a group that their heartbeats no longer name', async () => {
    declare('a', { t: '*' });
    declare('a', { t: '*' }, 'h');
    for (let passedMs = 0; passedMs < SWEEP_INTERVAL_MS; passedMs += 500) {
      watch.seen('a', 'h');
      await clock.advance(500);
    }
    expect(consumerTable.groupsOf('a')).toEqual(['h']);
  });

  test('have to subscribe to the same topics', () => {
    declare('a', { t: '*', u: '*' });
    declare('b', { t: '*' });
    expect(warnings).toMatchObject([
      { topic: 'u', clientId: 'b', filter: 'not subscribed', otherClientId: 'a', otherFilter: '*' },
    ]);
    expect(watch.conflicts('g')).toEqual([
      {
        topic: 'u',
        choices: [
          { filter: '*', clientCount: 1, clientIds: ['a'] },
          { filter: null, clientCount: 1, clientIds: ['b'] },
        ],
      },
    ]);
    declare('b', { t: '*', u: '*' });
    expect(watch.conflicts('g')).toEqual([]);
  });

  test('are compared with those that only receive by the topics both name', () => {
    declare('a', { t: '*' });
    watch.used('b', 'g', 't', '*');
    expect(watch.conflicts('g')).toEqual([]);
    watch.used('b', 'g', 'u', '*');
    expect(watch.conflicts('g')).toMatchObject([{ topic: 'u' }]);
  });

  test('are kept while they send heartbeats, until they are reported as gone', async () => {
    declare('a', { t: '*' });
    for (let beats = 0; beats < 20; beats++) {
      await clock.advance(500);
      watch.seen('a', 'g');
    }
    declare('b', { t: 'TAG x' });
    expect(watch.conflicts('g')).toHaveLength(1);
    watch.gone('a', 'g');
    expect(watch.conflicts('g')).toEqual([]);
  });
});

test('members beyond the limit are refused until others leave', async () => {
  for (let i = 0; i < 5; i++) watch.used(`c${i}`, 'g', 't', '*');
  expect(() => watch.used('one more', 'g', 't', 'TAG x')).toThrow('maxClients');
  expect(consumerTable.refusal('c0', 'g')).toBeNull();
  expect([consumerTable.size, watch.mismatches]).toEqual([5, 1]);
  await clock.advance(SWEEP_INTERVAL_MS);
  watch.used('c0', 'h', 't', '*');
  expect(consumerTable.size).toBe(1);
});

test('a topic beyond the limit of a member is refused', () => {
  for (let i = 0; i < 1_024; i++) watch.used('a', 'g', `t${i}`, '*');
  expect(() => watch.used('a', 'g', 'u', '*')).toThrow('1024 topics');
});

describe('filters of a group', () => {
  test('are those of its members, or of the last member if none is left', async () => {
    expect(watch.filtersOf('g', 't')).toEqual([]);
    watch.used('a', 'g', 't', 'TAG x');
    watch.used('b', 'g', 't', 'TAG x');
    watch.used('c', 'g', 't', 'TAG y');
    watch.used('c', 'g', 'u', '*');
    expect(watch.filtersOf('g', 't')).toEqual(['TAG x', 'TAG y']);
    watch.gone('c', 'g');
    expect(watch.filtersOf('g', 't')).toEqual(['TAG x']);
    await clock.advance(2_000);
    expect(watch.filtersOf('g', 't')).toEqual(['TAG x']);
    expect([consumerTable.size, watch.filtersOf('g', 'u')]).toEqual([0, ['*']]);
  });

  test('are replaced by a subscription to everything, and forgotten before there are too many', () => {
    watch.used('a', 'g', 't', 'TAG x');
    watch.gone('a', 'g');
    watch.used('b', 'g', 't', '*');
    expect(watch.filtersOf('g', 't')).toEqual(['*']);
    watch.gone('b', 'g');
    expect(watch.filtersOf('g', 't')).toEqual(['*']);
    for (let i = 0; i <= 1_024; i++) {
      watch.used('a', `g${i}`, 't', 'TAG x');
      watch.gone('a', `g${i}`);
    }
    expect(watch.filtersOf('g0', 't')).toEqual([]);
    expect(watch.filtersOf('g1', 't')).toEqual(['TAG x']);
  });
});
