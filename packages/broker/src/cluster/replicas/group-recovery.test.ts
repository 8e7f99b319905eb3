import { afterEach, beforeEach, expect, jest, test } from '@jest/globals';
import { silentLogger, type Clock } from '@raftmq/base';
import { EMPTY_REPORT } from '@raftmq/protocol';
import { GroupRecovery, type GroupRecoveryOptions } from './group-recovery.js';

const REPORT = { ...EMPTY_REPORT, nodeId: 0, recovery: 'none', voters: [0, 1, 2] };
const clock: Clock = {
  monotonicMs: () => Date.now(),
  wallMs: () => Date.now(),
  setTimer(delayMs, fire) {
    const timer = setTimeout(fire, delayMs);
    return () => clearTimeout(timer);
  },
};

let hasLeader: boolean;
let levels: string[];

beforeEach(() => {
  jest.useFakeTimers();
  hasLeader = false;
  levels = [];
  const options = {
    brokerGroup: 'broker-a',
    driver: { status: () => ({ hasLeader, members: [{ id: 0 }] }) },
    reports: { own: () => REPORT, ofPeers: () => Promise.resolve([]) },
    listing: () => Promise.resolve(null),
    clock,
    logger: { ...silentLogger, info: () => levels.push('info'), warn: () => levels.push('warn') },
  };
  new GroupRecovery(options as unknown as GroupRecoveryOptions).task.start();
});
afterEach(() => void jest.useRealTimers());

test('a replica that starts before the others warns only if they stay away', async () => {
  await jest.advanceTimersByTimeAsync(25_000);
  expect(levels).toEqual(['info']);
  await jest.advanceTimersByTimeAsync(25_000);
  expect(levels).toEqual(['info', 'warn']);
});

test('a replica that loses its leader warns at once', async () => {
  hasLeader = true;
  await jest.advanceTimersByTimeAsync(2_500);
  hasLeader = false;
  await jest.advanceTimersByTimeAsync(3_000);
  expect(levels).toEqual(['warn']);
});
