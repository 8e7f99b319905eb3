import { describe, expect, jest, test } from '@jest/globals';
import { MqError } from '@raftmq/base';
import { FORWARDED_HEADER } from '@raftmq/auth';
import {
  decodeStatusResponse,
  encodeEndTransactionRequest,
  encodeReason,
  encodeStatusResponse,
  messageType,
  OK_STATUS,
  statusCode,
  transactionResolution,
  transactionSource,
  type EndTransactionRequest,
  type Status,
} from '@raftmq/protocol';
import { RpcError, type RpcChannel } from '@raftmq/rpc';
import {
  callContext,
  callUnary,
  ApiFixture,
  type ApiFixtureOptions,
} from '../../testing/api-fixture.js';
import { testMessage } from '../../testing/service-fixture.js';
import { endTransaction } from './end-transaction.js';

const unknown: Status = {
  code: statusCode.INVALID_TRANSACTION_ID,
  message: encodeReason('unknown-transaction', 't is known'),
};

let api: ApiFixture;
/** Requests that other groups' leaders got, by address. */
let forwarded: string[];

async function open(options: ApiFixtureOptions = {}): Promise<void> {
  api = await ApiFixture.start(options);
  api.addTopic({ name: 'orders', type: 'TRANSACTION' });
}

/** A cluster of three groups with the topic; this one is `broker-a`. */
async function openThree(responses: Readonly<Record<string, Status | Error>>): Promise<void> {
  forwarded = [];
  const group = (name: string, host: string) => ({
    brokerGroup: name,
    leaderId: 0,
    replicas: [{ nodeId: 0, grpcAddress: `${host}:8081` }],
    topic: { name: 'orders', type: 'TRANSACTION', readQueues: 1, writeQueues: 1, permission: 6 },
  });
  const channel = (address: string): RpcChannel =>
    ({
      unary: (path: string) => {
        forwarded.push(`${address}${path}`);
        const response = responses[address]!;
        if (response instanceof Error) return Promise.reject(response);
        return Promise.resolve(encodeStatusResponse(response));
      },
    }) as unknown as RpcChannel;
  await open({
    lookup: () => Promise.resolve([group('broker-b', '10.0.1.1'), group('broker-c', '10.0.2.1')]),
    channel,
    forwardHoldMs: 0,
  });
}

function refuse(error: MqError): void {
  jest.spyOn(api.messaging.transactions, 'end').mockRejectedValue(error);
}

/** Stores the half message `t`. */
async function begin(topic: string): Promise<{ transactionId: string }> {
  const half = { ...testMessage('body', { messageId: 't' }), messageType: messageType.TRANSACTION };
  const { outcomes } = await api.messaging.sends.send(topic, [half]);
  return { transactionId: outcomes![0]!.transactionId! };
}

async function states(): Promise<string[]> {
  const found = await api.messaging.transactions.find('t');
  return found.map((one) => `${one.topic} ${one.state} ${one.decidedByCheck}`).sort();
}

async function end(
  fields: Partial<EndTransactionRequest> = {},
  headers: Readonly<Record<string, string>> = {},
): Promise<Status> {
  const method = endTransaction(api.services);
  const request = encodeEndTransactionRequest({
    topic: { namespace: '', name: 'orders' },
    messageId: 't',
    transactionId: 't',
    resolution: transactionResolution.COMMIT,
    source: transactionSource.CLIENT,
    traceContext: '',
    ...fields,
  });
  const context = callContext(method.path, { 'x-mq-client-id': 'c1', ...headers });
  return decodeStatusResponse(await callUnary(method, request, context));
}

describe('EndTransaction', () => {
  test('decides locally, and counts the committed messages', async () => {
    await open();
    expect(await end(await begin('orders'))).toEqual(OK_STATUS);
    const namespace = { namespace: 'ns', name: 'orders' };
    api.addTopic({ name: 'ns%orders', type: 'TRANSACTION' });
    const other = await begin('ns%orders');
    expect(await end({ ...other, resolution: 2, source: 2, topic: namespace })).toEqual(OK_STATUS);
    expect(await states()).toEqual(['ns%orders rolled-back true', 'orders committed false']);
    expect(api.services.probe.stored.keep(() => true)).toMatchObject([
      { topic: 'orders', label: 'transaction', messages: 1 },
    ]);
  });

  test('a blank id and an unknown resolution are refused; an unspecified one decides nothing', async () => {
    await open();
    const begun = await begin('orders');
    expect((await end({ transactionId: ' ' })).code).toBe(statusCode.INVALID_TRANSACTION_ID);
    expect(await end({ ...begun, resolution: 0 })).toEqual(OK_STATUS);
    expect((await end({ ...begun, resolution: 3 })).code).toBe(statusCode.BAD_REQUEST);
    expect((await end({ topic: { namespace: '', name: 'a b' } })).code).toBe(
      statusCode.ILLEGAL_TOPIC,
    );
    expect((await end({ topic: { namespace: '', name: 'nowhere' } })).code).toBe(
      statusCode.TOPIC_NOT_FOUND,
    );
    expect(await states()).toEqual(['orders pending false']);
  });

  test('the group that knows the transaction decides, whichever it is', async () => {
    await openThree({ '10.0.1.1:8081': unknown, '10.0.2.1:8081': OK_STATUS });
    refuse(new MqError('INVALID_TRANSACTION_ID', unknown.message));
    expect(await end()).toEqual(OK_STATUS);
    expect(forwarded).toHaveLength(2);
  });

  test('the response of the owning broker group takes precedence over a failure of another', async () => {
    const conflict: Status = {
      code: statusCode.INVALID_TRANSACTION_ID,
      message: 'was rolled back',
    };
    await openThree({
      '10.0.1.1:8081': new RpcError('UNAVAILABLE', 'down'),
      '10.0.2.1:8081': conflict,
    });
    refuse(new MqError('INVALID_TRANSACTION_ID', unknown.message));
    expect(await end()).toEqual(conflict);
  });

  test('no broker group knows it: a failure is reported, as that group may be the owner', async () => {
    for (const neverBegun of [true, false]) {
      const down = new RpcError('UNAVAILABLE', 'down', { neverBegun });
      await openThree({ '10.0.1.1:8081': down, '10.0.2.1:8081': unknown });
      refuse(new MqError('INVALID_TRANSACTION_ID', unknown.message));
      const { HA_NOT_AVAILABLE, PROXY_TIMEOUT } = statusCode;
      expect((await end()).code).toBe(neverBegun ? HA_NOT_AVAILABLE : PROXY_TIMEOUT);
    }
    await openThree({ '10.0.1.1:8081': unknown, '10.0.2.1:8081': unknown });
    refuse(new MqError('INVALID_TRANSACTION_ID', unknown.message));
    expect(await end()).toEqual(unknown);
  });

  test('a late decision of a C# client gets OK, because an error would end its process', async () => {
    await open();
    const late = new MqError(
      'INVALID_TRANSACTION_ID',
      'was rolled back; the first decision stands',
    );
    refuse(late);
    const unset = { source: transactionSource.UNSPECIFIED };
    const unknownTopic = { ...unset, topic: { namespace: '', name: 'nowhere' } };
    const csharp = { 'x-mq-language': 'DOTNET' };
    expect(await end(unset, csharp)).toEqual({ code: statusCode.OK, message: late.message });
    expect((await end(unknownTopic, csharp)).code).toBe(statusCode.OK);
    expect((await end({ ...unset, transactionId: '' }, csharp)).code).not.toBe(statusCode.OK);
    // One that says who decides, other clients, and other replicas, are told.
    expect((await end({}, csharp)).code).toBe(statusCode.INVALID_TRANSACTION_ID);
    expect((await end(unset, { 'x-mq-language': 'GO' })).code).toBe(
      statusCode.INVALID_TRANSACTION_ID,
    );
    const forwarded = { ...csharp, [FORWARDED_HEADER]: '1' };
    expect((await end(unset, forwarded)).code).toBe(statusCode.INVALID_TRANSACTION_ID);
    await openThree({
      '10.0.1.1:8081': { code: 40008, message: 'was committed' },
      '10.0.2.1:8081': unknown,
    });
    refuse(new MqError('INVALID_TRANSACTION_ID', unknown.message));
    expect(await end(unset, csharp)).toEqual({ code: statusCode.OK, message: 'was committed' });
    await openThree({
      '10.0.1.1:8081': unknown,
      '10.0.2.1:8081': new RpcError('UNAVAILABLE', 'down'),
    });
    refuse(new MqError('REQUEST_TIMEOUT', 'not known yet'));
    expect((await end(unset, csharp)).code).not.toBe(statusCode.OK);
  });

  test('a forwarded request is not forwarded again', async () => {
    await openThree({ '10.0.1.1:8081': OK_STATUS, '10.0.2.1:8081': OK_STATUS });
    refuse(new MqError('INVALID_TRANSACTION_ID', unknown.message));
    expect(await end({}, { [FORWARDED_HEADER]: '1' })).toEqual(unknown);
    expect(forwarded).toEqual([]);
  });
});
