import { afterEach, beforeEach, describe, expect, test } from '@jest/globals';
import { waitFor } from '@raftmq/base/testing';
import {
  encodeStoredMessage,
  encodeVerifyMessage,
  prepareStoredMessage,
  statusCode,
} from '@raftmq/protocol';
import { telemetryCodec } from '../messaging-rpc.js';
import { Producer } from '../producer/producer.js';
import { FakeBroker, fakeMessage } from '../testing/fake-broker.js';
import { type MessageListener, PushConsumer } from './push-consumer.js';

/*
 * How a client responds to the commands that a broker sends on behalf of an operator.
 */

let broker: FakeBroker;
let client: PushConsumer | Producer;

beforeEach(async () => {
  broker = new FakeBroker();
  await broker.start();
});

afterEach(async () => {
  await client.close(0);
  await broker.stop();
});

async function consume(listener: MessageListener): Promise<void> {
  const { endpoints } = broker;
  client = new PushConsumer({ endpoints, group: 'g', subscriptions: { topic: '*' }, listener });
  await client.start();
}

/**
 * Makes the client verify a message.
 * @returns the status of its response
 */
async function verify(): Promise<unknown> {
  const record = encodeStoredMessage(
    prepareStoredMessage(
      {
        messageId: 'M1',
        body: Buffer.from('try me'),
        tag: null,
        keys: [],
        userProperties: ['a', '1'],
        messageGroup: null,
        traceContext: null,
        bornTimestampMs: 1,
        bornHost: 'laptop',
        gzip: false,
      },
      'topic',
    ),
  );
  broker.push(encodeVerifyMessage(record, 'n-1'));
  await waitFor(() => broker.clientResponses.length > 0);
  const response = broker.clientResponses.pop()!;
  expect(response.verifyMessageResult).toEqual({ nonce: 'n-1' });
  return response.status;
}

async function stack(): Promise<string> {
  broker.push(telemetryCodec().encode({ printThreadStackTraceCommand: { nonce: 'n-2' } }));
  await waitFor(() => broker.clientResponses.length > 0);
  const response = broker.clientResponses.pop()!;
  expect(response).toMatchObject({ status: { code: 20000 }, threadStackTrace: { nonce: 'n-2' } });
  return response.threadStackTrace!.threadStackTrace;
}

describe('a message to verify', () => {
  test('goes to the listener, and the broker receives only the response', async () => {
    const seen: string[] = [];
    await consume((message) => {
      seen.push(`${message.messageId} ${message.body.toString()} ${message.properties.get('a')}`);
      if (seen.length > 1) throw new Error('not twice');
    });
    expect(await verify()).toEqual({ code: statusCode.OK, message: '' });
    expect(await verify()).toEqual({
      code: statusCode.FAILED_TO_CONSUME_MESSAGE,
      message: 'not twice',
    });
    expect(seen).toEqual(['M1 try me 1', 'M1 try me 1']);
    expect([broker.acked, broker.changed]).toEqual([[], []]);
  });

  test('is refused by a FIFO consumer and by a producer', async () => {
    broker.settings = { fifo: true };
    await consume(() => {
      throw new Error('out of turn');
    });
    expect(await verify()).toMatchObject({ code: statusCode.VERIFY_FIFO_MESSAGE_UNSUPPORTED });
    await client.close(0);
    client = new Producer({ endpoints: broker.endpoints, topics: ['topic'] });
    await client.start();
    expect(await verify()).toMatchObject({ code: statusCode.UNSUPPORTED });
  });
});

test('the stack of a consumer says what its listeners work on', async () => {
  let finish: (() => void) | null = null;
  await consume(() => new Promise((resolve) => (finish = resolve)));
  expect(await stack()).toContain('no listener is running');
  broker.offer('topic', fakeMessage('slow'), 3);
  await waitFor(() => finish !== null);
  expect(await stack()).toMatch(
    /listener running for \d+ ms: message slow, topic topic, .* attempt 3/,
  );
  finish!();
  await waitFor(() => broker.acked.length === 1);
  expect(await stack()).toContain('no listener is running');
});
