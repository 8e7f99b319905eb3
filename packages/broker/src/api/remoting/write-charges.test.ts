import { expect, jest, test } from '@jest/globals';
import { INTERNAL_CALLER } from '@raftmq/auth';
import { MqError } from '@raftmq/base';
import { requestCode, responseCode } from '@raftmq/protocol';
import { decodeFrame, encodeFrame, type RemotingConnection } from '@raftmq/rpc';
import { ApiFixture } from '../../testing/api-fixture.js';
import { type RemotingServices } from './call.js';
import { RemotingApi } from './remoting-api.js';

/** Handles a request without fields from the user `a`. */
function handle(api: ApiFixture, name: keyof typeof requestCode, body = Buffer.alloc(0)) {
  return new RemotingApi(api.services as unknown as RemotingServices).handler(
    decodeFrame(encodeFrame({ code: requestCode[name], body }))!,
    { peer: 'host:1', id: 'host:1' } as RemotingConnection,
    { ...INTERNAL_CALLER, userName: 'a', isChecked: true },
    new AbortController().signal,
  );
}

test.each([
  ['ACK_MESSAGE', true],
  ['CHANGE_MESSAGE_INVISIBLETIME', true],
  ['UPDATE_AND_CREATE_TOPIC', true],
  ['END_TRANSACTION', false],
  ['QUERY_CONSUMER_OFFSET', false],
] as const)('an exhausted write budget refuses %s: %s', async (name, isRefused) => {
  const api = await ApiFixture.start();
  const { writes } = api.services.quotas;
  jest.spyOn(writes, 'admit').mockImplementation(() => {
    throw new MqError('TOO_MANY_REQUESTS');
  });
  const { code } = await handle(api, name);
  expect([code === responseCode.SYSTEM_BUSY, writes.inFlight.heldBy('a')]).toEqual([isRefused, 0]);
});

test.each([
  ['LOCK_BATCH_MQ', 1, 1],
  ['LOCK_BATCH_MQ', 10, 6],
  ['UNLOCK_BATCH_MQ', 10, 6],
] as const)('%s for %d queue names of 32 bytes costs %d writes', async (name, length, count) => {
  const api = await ApiFixture.start();
  const decide = () => Promise.resolve([]);
  Object.assign(api.services, { orderlyLocks: { lock: decide, unlock: decide } });
  const admit = jest.spyOn(api.services.quotas.writes, 'admit');
  const mqSet = Array.from({ length }, (_, queueId) => ({ topic: 't'.repeat(30), queueId }));
  await handle(
    api,
    name,
    Buffer.from(JSON.stringify({ consumerGroup: 'g', clientId: 'c', mqSet })),
  );
  expect(admit.mock.calls.reduce((sum, [, writes = 1]) => sum + writes, 0)).toBe(count);
});

test('BATCH_ACK_MESSAGE costs one write for each message', async () => {
  const api = await ApiFixture.start();
  const admit = jest.spyOn(api.services.quotas.writes, 'admit');
  const acks = [[0b101], [0, 1]].map((b) => ({ c: 'g', t: 't', b }));
  await handle(api, 'BATCH_ACK_MESSAGE', Buffer.from(JSON.stringify({ acks })));
  expect(admit.mock.calls).toEqual([['a', 3]]);
});

test.each([
  ['SEND_MESSAGE_V2', 1],
  ['PULL_MESSAGE', 0],
] as const)('%s counts as %d write requests until its response', async (name, count) => {
  const api = await ApiFixture.start();
  const { inFlight } = api.services.quotas.writes;
  const take = jest.spyOn(inFlight, 'take');
  await handle(api, name);
  expect([take.mock.calls.length, inFlight.heldBy('a')]).toEqual([count, 0]);
});
