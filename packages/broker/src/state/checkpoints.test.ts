import { afterEach, beforeEach, expect, test } from '@jest/globals';
import { defaultsOf, silentLogger, systemClock, type Clock } from '@raftmq/base';
import { writeDeliveryRow } from './deliveries/rows.js';
import { ServiceFixture } from '../testing/service-fixture.js';
import { MemoryStateStore, settle, unexpectedFatal } from '../testing/single-node.js';
import { Checkpoints } from './checkpoints.js';
import { type DeliveryRow } from './deliveries/group-deliveries.js';
import { stateSettings } from './settings.js';

/* A queue with thousands of messages in flight, each with a lease of its own. */

const IN_FLIGHT = 20_000;

let fixture: ServiceFixture;
let stateStore: MemoryStateStore;
let checkpoints: Checkpoints;
let row: DeliveryRow;
/** The row when the checkpoint begins. */
let expected: Buffer;

beforeEach(async () => {
  fixture = await ServiceFixture.start();
  const { state, consumeQueues, node } = fixture;
  let nowMs = 0;
  // Four steps use up a slice, and no timer ever fires.
  const clock: Clock<number> = {
    ...systemClock,
    monotonicMs: () => (nowMs += 0.25),
    setTimer: () => () => undefined,
  };
  stateStore = new MemoryStateStore();
  checkpoints = new Checkpoints({
    state,
    consumeQueues,
    stateStore,
    log: node.log,
    clock,
    logger: silentLogger,
    settings: defaultsOf(stateSettings),
    onFatal: unexpectedFatal,
  });
  await fixture.service.metadata.putGroup({ name: 'g', fifo: false, maxAttempts: 17 });
  const { tables } = state;
  row = tables.openDelivery(tables.groups.get('g')!, 'T', 0);
  const order = { clientId: 'client', autoRenew: true, attemptId: null, invisibleMs: 60_000 };
  for (let fromOffset = 0; fromOffset < IN_FLIGHT; fromOffset++) {
    const runs = [{ fromOffset, count: 1, dropped: false }];
    row.state.deliver({ ...order, runs, endOffset: fromOffset + 1 }, tables.shared.take(), 1_000);
  }
  tables.deliveryChanged(row);
  expected = writeDeliveryRow(row.state);
});

afterEach(() => fixture.service.stop());

/** Whatever can happen to a lease. */
function changeAll(): void {
  const { shared } = fixture.state.tables;
  for (let offset = 0; offset < IN_FLIGHT; offset++) {
    const leaseId = offset + 1;
    if (offset % 4 === 0) row.state.ack(offset, leaseId);
    else if (offset % 4 === 1) row.state.changeInvisible([offset], leaseId, 5_000, true, shared);
    else if (offset % 4 === 2) row.state.renew([leaseId], 90_000, offset % 8 === 2, true);
  }
}

test('a large row is written over many event loop iterations, as of the start of the checkpoint', async () => {
  const saved = checkpoints.save();
  await settle();
  expect(stateStore.appliedIndex).toBe(0);
  changeAll();
  await saved;
  expect(stateStore.appliedIndex).toBe(fixture.state.appliedIndex);
  expect(stateStore.rows.get(row.key)!.equals(expected)).toBe(true);
  expect(writeDeliveryRow(row.state).equals(expected)).toBe(false);
});

test('a process that stops does not wait for timers, which would not keep it alive', async () => {
  const saved = checkpoints.save();
  await settle();
  expect(stateStore.appliedIndex).toBe(0);
  await checkpoints.stop();
  await saved;
  expect(stateStore.rows.get(row.key)!.equals(expected)).toBe(true);
});

test('once abandoned, neither the checkpoint in progress nor the stop saves anything', async () => {
  const saved = checkpoints.save();
  await settle();
  checkpoints.abandon();
  await checkpoints.stop();
  await saved;
  expect([stateStore.appliedIndex, checkpoints.savedIndex]).toEqual([0, 0]);
});
