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
