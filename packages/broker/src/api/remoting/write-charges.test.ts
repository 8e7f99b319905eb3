import { expect, jest, test } from '@jest/globals';
import { INTERNAL_CALLER } from '@raftmq/auth';
import { MqError } from '@raftmq/base';
import { requestCode, responseCode } from '@raftmq/protocol';
import { decodeFrame, encodeFrame, type RemotingConnection } from '@raftmq/rpc';
import { ApiFixture } from '../../testing/api-fixture.js';
import { type RemotingServices } from './call.js';
import { RemotingApi } from './remoting-api.js';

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
  const { code } = await new RemotingApi(api.services as unknown as RemotingServices).handler(
    decodeFrame(encodeFrame({ code: requestCode[name] }))!,
    { peer: 'host:1', id: 'host:1' } as RemotingConnection,
    { ...INTERNAL_CALLER, userName: 'a', isChecked: true },
    new AbortController().signal,
  );
  expect([code === responseCode.SYSTEM_BUSY, writes.inFlight.heldBy('a')]).toEqual([isRefused, 0]);
});
