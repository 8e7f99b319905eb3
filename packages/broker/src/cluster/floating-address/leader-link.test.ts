import { beforeEach, expect, test } from '@jest/globals';
import { ManualClock } from '../../testing/single-node.js';
import { LeaderLink } from './leader-link.js';

const HEARS = { term: 4, leaderId: 0 };
const NO_LEADER = { term: 4, leaderId: -1 };

let clock: ManualClock;
/** Of replica 1. Replica 0 leads, and never responds. */
let link: LeaderLink;
let status: { id: number; term: number; leaderId: number | null; hasLeader: boolean };
/** The report of member 2. */
let report: typeof HEARS | null;
let asked: number;

beforeEach(() => {
  [clock, report, asked] = [new ManualClock(), HEARS, 0];
  status = { id: 1, ...HEARS, hasLeader: true };
  link = new LeaderLink({
    status: () => status,
    connectedIds: () => (report === null ? [0] : [0, 2]),
    reportOf: (nodeId) => (asked++, nodeId === 0 ? new Promise(() => 0) : Promise.resolve(report)),
    clock,
  });
});

/** @returns whether the link counted as cut at any check */
async function pass(durationMs: number): Promise<boolean> {
  let wasCut = false;
  for (let i = 0; i < durationMs / 100; i++) {
    link.check();
    await clock.advance(100);
    wasCut ||= link.isCut;
  }
  return wasCut;
}

test('the link is cut while only a third member hears the leader', async () => {
  expect([await pass(1_000), asked]).toEqual([false, 0]);
  status.hasLeader = false;
  expect(await pass(300)).toBe(true);
  status.hasLeader = true;
  expect(await pass(100)).toBe(false);
});

test('a lost leader is no cut link, although the third member hears it for a heartbeat longer', async () => {
  await pass(100);
  status.hasLeader = false;
  expect(await pass(200)).toBe(false);
  report = NO_LEADER;
  expect([await pass(5_000), asked]).toEqual([false, 1]);
});

test.each([
  ['loses the leader too', NO_LEADER],
  ['has a new leader', { term: 5, leaderId: 2 }],
  ['has the same leader in a new term', { term: 5, leaderId: 0 }],
  ['disconnects', null],
])('the link no longer counts as cut when the third member %s', async (_, next) => {
  await pass(100);
  status.hasLeader = false;
  await pass(1_000);
  report = next;
  expect(await pass(1_000)).toBe(false);
});

test.each([
  ['has just started', { leaderId: null, hasLeader: false }, HEARS],
  ['has stepped down', { leaderId: 1 }, { term: 4, leaderId: 1 }],
])('a replica that %s has no link to lose', async (_, before, theirs) => {
  Object.assign(status, before);
  report = theirs;
  await pass(100);
  status.hasLeader = false;
  expect(await pass(2_000)).toBe(false);
});
