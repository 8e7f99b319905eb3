import { afterEach, beforeEach, expect, test } from '@jest/globals';
import {
  decodeReceiveMessageRequest,
  decodeReceiveMessageResponse,
  encodeReceiveMessagePart,
  encodeReceiveMessageRequest,
  encodeStatusResponse,
  encodeTopicResource,
  OK_STATUS,
  prepareStoredMessage,
  type ReceiveMessageRequest,
  type Status,
  statusCode,
  writeStoredMessage,
} from '@raftmq/protocol';
import { RpcError, type RpcChannel } from '@raftmq/rpc';
import { type DeliveredMessage } from '../../messaging.js';
import { callContext, callStream, ApiFixture } from '../../testing/api-fixture.js';
import { testMessage } from '../../testing/service-fixture.js';
import { receiveMessage } from './receive-message.js';

/* Three broker groups with a topic; a SimpleConsumer asks `broker-a`. */

const topic = { namespace: '', name: 'orders' };
const NOTHING: Status = { code: statusCode.MESSAGE_NOT_FOUND, message: 'no new message' };
let api: ApiFixture;
/** Requests that other broker groups got, as `group waited`. */
let polled: string[];
/** The deadlines that other broker groups were given. */
let latestMs: number;
/** A broker group's response. */
let responses: Record<string, () => readonly Buffer[]>;

beforeEach(() => {
  polled = [];
  latestMs = 0;
  const nothing = (): readonly Buffer[] => [encodeStatusResponse(NOTHING)];
  responses = { 'broker-b': nothing, 'broker-c': nothing };
  const group = (name: string, host: string) => ({
    brokerGroup: name,
    leaderId: 0,
    replicas: [{ nodeId: 0, grpcAddress: `${host}:8081` }],
    topic: { name: 'orders', type: 'NORMAL', readQueues: 4, writeQueues: 4, permission: 6 },
  });
  const names = ['broker-a', 'broker-b', 'broker-c'];
  api = new ApiFixture({
    lookup: () => Promise.resolve(names.map((name) => group(name, name))),
    channel: (address) => {
      const name = address.split(':')[0]!;
      async function* serverStream(
        _: string,
        request: Buffer,
        { deadlineMs }: { readonly deadlineMs: number },
      ): AsyncGenerator<Buffer> {
        latestMs = Math.max(latestMs, deadlineMs);
        const { brokerName, longPollingMs } = decodeReceiveMessageRequest(request);
        expect(brokerName).toBe(name);
        polled.push(`${name} ${longPollingMs}`);
        yield* responses[name]!();
      }
      return { serverStream } as unknown as RpcChannel;
    },
    holdMs: 0,
  });
  api.addTopic({ name: 'orders' });
});

afterEach(() => {
  api.registry.close();
  api.forwarder.close();
});

function message(): DeliveredMessage {
  const prepared = prepareStoredMessage(testMessage('a'), 'orders');
  const record = Buffer.alloc(prepared.sizeBytes);
  const place = { queueId: 0, queueOffset: 0, physicalOffset: 0, storeTimestampMs: 5 };
  writeStoredMessage(record, 0, prepared, place);
  return { record, receiptHandle: 'h', deliveryAttempt: 1, invisibleMs: 10_000 };
}

function withMessage(): readonly Buffer[] {
  const part = encodeReceiveMessagePart(message(), encodeTopicResource(topic), 'MD5');
  return [encodeStatusResponse(OK_STATUS), part];
}

/** @returns the status codes and message ids of the response */
async function receive(
  more: Partial<ReceiveMessageRequest> = {},
  deadlineMs: number | null = null,
): Promise<unknown[]> {
  const method = receiveMessage(api.services);
  const request = encodeReceiveMessageRequest({
    group: { namespace: '', name: 'g' },
    topic,
    brokerName: 'broker-a',
    queueId: 0,
    filterType: 1,
    filterExpression: '*',
    batchSize: 8,
    invisibleMs: 10_000,
    autoRenew: false,
    longPollingMs: 2_500,
    attemptId: null,
    ...more,
  });
  const parts = await callStream(method, request, callContext(method.path, undefined, deadlineMs));
  return parts
    .map((part) => decodeReceiveMessageResponse(part))
    .map((part) => part.status?.code ?? part.message?.messageId)
    .filter((part) => part !== undefined);
}

test('a message in another broker group is found at once', async () => {
  responses['broker-c'] = withMessage;
  expect(await receive()).toEqual([statusCode.OK, 'id-a']);
  expect(polled).toEqual(['broker-b 0', 'broker-c 0']);
});

test('the polling time is split between broker groups, with one empty response', async () => {
  expect(await receive()).toEqual([statusCode.MESSAGE_NOT_FOUND]);
  expect(api.messaging.received.map(({ pollingMs }) => pollingMs)).toEqual([0, 1_000]);
  expect(polled).toEqual(['broker-b 0', 'broker-c 0', 'broker-b 1000', 'broker-c 500']);
});

test('no other broker group is polled when a local message is available', async () => {
  api.messaging.nextDelivery = [message()];
  expect(await receive()).toEqual([statusCode.OK, 'id-a']);
  expect(polled).toEqual([]);
});

test('a broker group that fails is left out', async () => {
  responses['broker-b'] = () => {
    throw new RpcError('UNAVAILABLE', 'down', { neverBegun: true });
  };
  responses['broker-c'] = () => [
    encodeStatusResponse({ code: statusCode.TOPIC_NOT_FOUND, message: '' }),
  ];
  expect(await receive()).toEqual([statusCode.MESSAGE_NOT_FOUND]);
  expect(polled).toEqual(['broker-b 0', 'broker-c 0']);
  expect(api.messaging.received.map(({ pollingMs }) => pollingMs)).toEqual([0, 2_500]);
});

test('an unresponsive broker group leaves time to respond to the client', async () => {
  const deadlineMs = api.clock.wallMs() + 800;
  await receive({ longPollingMs: 800 }, deadlineMs);
  expect(latestMs).toBeLessThanOrEqual(deadlineMs - 300);
});

test('a PushConsumer polls each broker group by itself', async () => {
  expect(await receive({ autoRenew: true })).toEqual([statusCode.MESSAGE_NOT_FOUND]);
  expect(api.messaging.received.map(({ pollingMs }) => pollingMs)).toEqual([2_500]);
  expect(polled).toEqual([]);
});
