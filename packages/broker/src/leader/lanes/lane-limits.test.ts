import { beforeEach, expect, test } from '@jest/globals';
import { type LaneDefinition } from '@raftmq/broker-store/schema';
import { LaneRow, LaneTable } from '../../state/tables/lane-table.js';
import { LaneLimits } from './lane-limits.js';

const LONG = 'x'.repeat(16_000);
let definitions: Map<string, LaneDefinition>;
let lanes: LaneTable;
let limits: LaneLimits;

beforeEach(() => {
  definitions = new Map();
  lanes = new LaneTable({ changed: () => undefined, dropped: () => undefined });
  limits = new LaneLimits({ lanes }, definitions);
});

function put(user: string | null, name: string, where = ''): Promise<void> {
  const rule = { where, percent: where === '' ? 1 : 0 };
  return limits.admit(name, rule, user, async () => {
    await Promise.resolve();
    definitions.set(name, { group: `of-${name}`, rule, isOpen: true });
  });
}

/** Makes all requests at once, and returns how many were admitted. */
async function putMany(user: string | null, count: number, where = ''): Promise<number> {
  const all = Array.from({ length: count }, (_, i) => put(user, `${user}-${i}`, where));
  return (await Promise.allSettled(all)).filter(({ status }) => status === 'fulfilled').length;
}

const limited = () => limits.userShares.map((one) => one.usersAtShare().map(({ user }) => user));

test('one user cannot open all lanes, can change its own, and can open another after a deletion', async () => {
  expect(await putMany('a', 1_000)).toBe(909);
  await expect(put('a', 'more')).rejects.toThrow('user a has 909 lanes');
  expect(limited()).toEqual([['a'], []]);
  await put('a', 'a-0', 'x = 1');
  definitions.delete('a-1');
  expect(limited()).toEqual([[], []]);
  await put('a', 'more');
  await put('b', 'other');
  await put(null, 'super');
});

test('without shares, all lanes can be used, and no more', async () => {
  expect(await putMany(null, 1_001)).toBe(1_000);
  await expect(put(null, 'more')).rejects.toThrow('the limit is 1000');
});

test('long conditions count, and leave capacity for others', async () => {
  expect(await putMany('a', 500, LONG)).toBe(459);
  expect(limited()).toEqual([[], ['a']]);
  await put('a', 'a-0', LONG);
  await put('b', 'other', LONG);
});

test('earlier rules count, also after their lane was deleted', async () => {
  await put('a', 'lane');
  const row = new LaneRow('lane', 'g');
  for (let i = 0; i < 500; i++) row.rules.push({ fromPosition: i, where: LONG, percent: 0 });
  row.state = 'closed';
  const remnant = row.toRemnant();
  lanes.put(remnant);
  definitions.delete('lane');
  await expect(put('a', 'next')).rejects.toThrow('bytes of lane rules');
  lanes.drop(remnant);
  await put('a', 'next');
});
