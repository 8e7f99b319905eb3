import { afterEach, beforeEach, expect, test } from '@jest/globals';
import { schedulerOf, SLICE_MS } from '@raftmq/base';
import { ALL_MESSAGES } from '@raftmq/protocol';
import { codeOf, ServiceFixture, testMessage } from '../../testing/service-fixture.js';

let fixture: ServiceFixture;

beforeEach(async () => {
  fixture = await ServiceFixture.start();
  await fixture.service.metadata.putTopic({ name: 'T', type: 'NORMAL', queues: 1, permission: 6 });
  await fixture.service.metadata.putGroup({ name: 'g', fifo: false, maxAttempts: 2 });
  await fixture.publish(testMessage('large', { body: Buffer.alloc(100_000) }));
});
afterEach(() => fixture.service.stop());

/** Starts three large pulls, and ends the term in the same turn of the event loop. */
async function pullBeforeEndOfTerm(): Promise<string[]> {
  const queue = { group: 'g', topic: 'T', queueId: 0, offset: 0, batchSize: 1, pollingMs: 0 };
  const request = { ...queue, filter: ALL_MESSAGES, signal: new AbortController().signal };
  const pulls = [1, 2, 3].map(() => codeOf(fixture.service.consumers.pull(request)));
  fixture.service.roleChanged({ role: 'follower', term: 2, leaderId: 1, writable: false });
  await fixture.clock.advance(0);
  return Promise.all(pulls);
}

test('large pulls do not wait while deliveries have time', async () => {
  expect(await pullBeforeEndOfTerm()).toEqual(['OK', 'OK', 'OK']);
});

test('large pulls wait for later turns once that time is used up, and fail if the term ends first', async () => {
  await fixture.clock.advance(0);
  schedulerOf(fixture.clock).reserve('deliveries', 0.99 * SLICE_MS);
  expect(await pullBeforeEndOfTerm()).toEqual(['OK', 'HA_NOT_AVAILABLE', 'HA_NOT_AVAILABLE']);
});

test('a consumer that is several pulls behind shortens the slices of sends; one that keeps up does not', async () => {
  const scheduler = schedulerOf(fixture.clock);
  const usualMs = scheduler.sendsSliceMs;
  await fixture.send('1', '2', '3', '4');
  const queue = { group: 'g', topic: 'T', queueId: 0, batchSize: 1, pollingMs: 0 };
  const request = { ...queue, filter: ALL_MESSAGES, signal: new AbortController().signal };
  await fixture.service.consumers.pull({ ...request, offset: 2 });
  expect(scheduler.sendsSliceMs).toBe(usualMs);
  await fixture.service.consumers.pull({ ...request, offset: 1 });
  expect(scheduler.sendsSliceMs).toBeLessThan(usualMs);
});
