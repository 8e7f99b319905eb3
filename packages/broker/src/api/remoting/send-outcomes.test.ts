import { expect, jest, test } from '@jest/globals';
import { INTERNAL_CALLER } from '@raftmq/auth';
import { METADATA } from '@raftmq/broker-store/schema';
import {
  encodeSendMessageRequest,
  messageType,
  parseStoredHost,
  requestCode,
  responseCode,
} from '@raftmq/protocol';
import { decodeFrame, encodeFrame, frameFlag, type RemotingConnection } from '@raftmq/rpc';
import { ApiFixture, callUnary } from '../../testing/api-fixture.js';
import { sendMessage } from '../grpc/send-message.js';
import { type RemotingServices } from './call.js';
import { RemotingApi } from './remoting-api.js';

const body = Buffer.from('paid');
let sends = 0;

function sendRemoting({ services }: ApiFixture, flag = 0): Promise<unknown> {
  const i = `UNIQ_KEY\u0001ID${sends++}\u0002`;
  const fields = { a: 'senders', b: 'orders', d: '4', e: '0', f: '0', g: '1', h: '0', i };
  const more = {
    stored: { positionsOf: () => [0] },
    storeHost: () => parseStoredHost('10.0.0.1:10911'),
    delayLevelsMs: [],
  };
  return new RemotingApi({ ...services, ...more } as unknown as RemotingServices).handler(
    { ...decodeFrame(encodeFrame({ code: requestCode.SEND_MESSAGE_V2, fields, body }))!, flag },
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

test.each([
  ['NORMAL', responseCode.NO_PERMISSION, '2'],
  ['FIFO', responseCode.SUCCESS, '3'],
] as const)(
  'a send to a %s topic gets code %d once a drain is older than any route, unless it is one-way',
  async (type, code, queueOffset) => {
    const api = await ApiFixture.start();
    api.addTopic({ name: 'orders', type });
    const { cluster } = api.messaging;
    await cluster.open('broker-a', true);
    await api.clock.advance(40_000);
    await cluster.put(METADATA.key('drained', 'broker-a'), Buffer.of(1));
    await api.clock.advance(30_000);
    expect(await sendRemoting(api)).toMatchObject({ code: responseCode.SUCCESS });
    await api.clock.advance(5_000);
    expect(await sendRemoting(api)).toMatchObject({ code });
    await sendRemoting(api, frameFlag.ONE_WAY);
    await cluster.put(METADATA.key('drained', 'broker-a'), Buffer.of(0));
    expect(await sendRemoting(api)).toMatchObject({ fields: { queueOffset } });
  },
);
