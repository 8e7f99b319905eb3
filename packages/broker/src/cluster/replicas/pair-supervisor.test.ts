import { expect, test } from '@jest/globals';
import { silentLogger } from '@raftmq/base';
import { ManualClock } from '../../testing/single-node.js';
import { PairSupervisor } from './pair-supervisor.js';

test('a promoted slave no longer reports what kept it from attaching', async () => {
  const clock = new ManualClock();
  const status = { id: 1, slaveId: 0, writable: true, peersConnected: [0], members: [] };
  const supervisor = new PairSupervisor({
    settings: { brokerRole: 'SLAVE' },
    replica: { driver: { status: () => status, role: status }, startsHeld: false },
    addresses: { voters: [1] },
    messaging: { replicaReads: { pendingCount: 0 } },
    clock,
    logger: silentLogger,
  } as never);
  supervisor.obstacle = 'cannot attach to the old master';
  supervisor.start();
  await clock.advance(1_000);
  supervisor.close();
  expect(supervisor.obstacle).toBeNull();
});

test.each([
  ['leads beside the longer log of the old master', 1, true],
  ['waits if its slave has entries from after the promotion', 1_000_000, false],
])('a promoted slave that restarts %s', async (_, term, leads) => {
  const clock = new ManualClock();
  const status = { id: 1, slaveId: 0, term: 1_000_000, lastIndex: 10, recovery: 'none' };
  const other = { brokerGroup: 'a', nodeId: 0, term, lastIndex: 20 };
  let isHeld = true;
  const driver = { status: () => status, role: {}, hold: (held: boolean) => (isHeld = held) };
  const supervisor = new PairSupervisor({
    settings: { brokerRole: 'SLAVE', brokerGroup: 'a' },
    replica: { driver, startsHeld: true },
    addresses: { voters: [1], forPeers: () => [{ nodeId: 0, host: 'old', port: 8081 }] },
    channel: () => ({ service: () => ({ unary: () => Promise.resolve(other) }) }),
    clock,
    logger: silentLogger,
  } as never);
  supervisor.start();
  await clock.advance(1_000);
  supervisor.close();
  expect([!isHeld, supervisor.obstacle === null]).toEqual([leads, leads]);
});

test.each([
  ['waits for a new replica that has more entries', 'log-unverified', 11, /copying .* replica 2/],
  ['waits for a new replica that is down', 'log-unverified', null, /waits for replica 2/],
  ['leads if the new replica has no more entries', 'log-unverified', 10, null],
  ['leads without the new replica if its own log is complete', 'none', null, null],
])('the master of a growing pair %s', async (_, recovery, addedLastIndex, obstacle) => {
  const clock = new ManualClock();
  const members = [0, 1, 2].map((id) => ({ id }));
  const status = { id: 0, slaveId: 1, term: 1, lastIndex: 10, recovery, members };
  const statusAt = async (nodeId: number): Promise<object> => {
    const lastIndex = nodeId === 1 ? 5 : addedLastIndex;
    if (lastIndex === null) throw new Error('connection refused');
    return { brokerGroup: 'a', nodeId, term: 1, lastIndex };
  };
  let isHeld = true;
  const driver = { status: () => status, role: {}, hold: (held: boolean) => (isHeld = held) };
  const peers = members.map(({ id }) => ({ nodeId: id, host: 'replica', port: id }));
  const supervisor = new PairSupervisor({
    settings: { brokerRole: 'SYNC_MASTER', brokerGroup: 'a' },
    replica: { driver, startsHeld: true },
    addresses: { voters: [0], forPeers: () => peers },
    channel: (address: string) => ({
      service: () => ({ unary: () => statusAt(Number(address.split(':')[1])) }),
    }),
    clock,
    logger: silentLogger,
  } as never);
  supervisor.start();
  await clock.advance(1_000);
  supervisor.close();
  expect(isHeld).toBe(obstacle !== null);
  expect(supervisor.obstacle).toEqual(obstacle && expect.stringMatching(obstacle));
});
