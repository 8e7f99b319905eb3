import { afterEach, beforeEach, expect, jest, test } from '@jest/globals';
import { waitFor } from '@raftmq/base/testing';
import { encodeQueryAssignmentResponse, OK_STATUS } from '@raftmq/protocol';
import { FakeBroker, fakeMessage } from '../testing/fake-broker.js';
import { PushConsumer } from './push-consumer.js';

let broker: FakeBroker;
let consumer: PushConsumer;
/** Does at once what the consumer does every five seconds. */
let refreshAssignment: () => void;

beforeEach(async () => {
  broker = new FakeBroker();
  await broker.start();
  consumer = new PushConsumer({
    endpoints: broker.endpoints,
    group: 'group',
    subscriptions: { topic: '*' },
    listener: () => undefined,
  });
  const intervals = jest.spyOn(globalThis, 'setInterval');
  await consumer.start();
  refreshAssignment = intervals.mock.calls.find(([, delayMs]) => delayMs === 5_000)![0];
  intervals.mockRestore();
  await waitFor(() => broker.received.length > 0);
});

afterEach(async () => {
  await consumer.close(0);
  await broker.stop();
});

test('a poll that follows its broker to other addresses is the same attempt', async () => {
  const moved = new FakeBroker();
  await moved.start();
  broker.routeAddresses = [{ host: '127.0.0.1', port: moved.port }];
  refreshAssignment();
  await waitFor(() => moved.received.length > 0).finally(() => moved.stop());
  expect(moved.received[0]!.attemptId).toBe(broker.received[0]!.attemptId);
});

test('the last poll of an unassigned queue still delivers its messages', async () => {
  broker.onRoute = () => encodeQueryAssignmentResponse({ status: OK_STATUS, queues: [] });
  refreshAssignment();
  await waitFor(() => broker.calls('queryAssignment') > 1);
  await new Promise((resolve) => setTimeout(resolve, 200));
  broker.offer('topic', fakeMessage('m1'));
  await waitFor(() => broker.acked.length === 1);
});
