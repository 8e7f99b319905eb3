import { expect, jest, test } from '@jest/globals';
import { INTERNAL_CALLER } from '@raftmq/auth';
import {
  encodeSendMessageRequest,
  messageType,
  parseStoredHost,
  requestCode,
} from '@raftmq/protocol';
import { decodeFrame, encodeFrame, type RemotingConnection } from '@raftmq/rpc';
import { ApiFixture, callUnary } from '../../testing/api-fixture.js';
import { sendMessage } from '../grpc/send-message.js';
import { type RemotingServices } from './call.js';
import { RemotingApi } from './remoting-api.js';

const body = Buffer.from('paid');

function sendRemoting({ services }: ApiFixture): Promise<unknown> {
  const fields = { a: 'senders', b: 'orders', d: '4', e: '0', f: '0', g: '1', h: '0', i: '' };
  const more = {
    stored: { positionsOf: () => [0] },
    storeHost: () => parseStoredHost('10.0.0.1:10911'),
    delayLevelsMs: [],
  };
  return new RemotingApi({ ...services, ...more } as unknown as RemotingServices).handler(
    decodeFrame(encodeFrame({ code: requestCode.SEND_MESSAGE_V2, fields, body }))!,
    { peer: '10.0.0.7:1', id: 'one' } as RemotingConnection,
    INTERNAL_CALLER,
    new AbortController().signal,
  );
}

function sendGrpc({ services }: ApiFixture): Promise<unknown> {
  const message = {
    messageId: '01AB',
    body,
    tag: null,
    keys: [],
    userProperties: [],
    messageGroup: null,
    traceContext: null,
    bornTimestampMs: 1,
    bornHost: 'host',
    gzip: false,
    messageType: messageType.NORMAL,
    deliveryTimestampMs: null,
    liteTopic: null,
    priority: null,
  };
  const request = encodeSendMessageRequest({ namespace: '', name: 'orders' }, [message]);
  return callUnary(sendMessage(services), request);
}

test.each([
  ['unavailable', 'stored'],
  ['timeout', 'slave-timeout'],
])('with the slave outcome %s, a send of either protocol counts as %s', async (slave, outcome) => {
  const api = await ApiFixture.start();
  api.addTopic({ name: 'orders' });
  Object.assign(api.store.node, { awaitSlave: () => Promise.resolve(slave) });
  const leave = jest.spyOn(api.services.overload, 'leave');
  expect(await sendRemoting(api)).toMatchObject({ fields: { queueOffset: '0' } });
  await sendGrpc(api);
  expect(leave.mock.calls.map((call) => call[1])).toEqual([outcome, outcome]);
});
