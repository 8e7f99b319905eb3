import { setImmediate } from 'node:timers/promises';
import { beforeEach, expect, jest, test } from '@jest/globals';
import {
  decodeChangeInvisibleDurationRequest,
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
/** The polling times of the requests to this broker group, which end at once. */
let polledHere: number[];
/** Requests that other broker groups got, as `group waited`. */
let polled: string[];
/** How long other broker groups take to respond. */
let delayMs: number;
/** The ChangeInvisibleDuration requests that they got. */
let released: unknown[];
/** A broker group's response. */
let responses: Record<string, () => readonly Buffer[]>;

beforeEach(async () => {
  polled = [];
  delayMs = 0;
  released = [];
  const nothing = (): readonly Buffer[] => [encodeStatusResponse(NOTHING)];
  responses = { 'broker-b': nothing, 'broker-c': nothing };
  const group = (name: string, host: string) => ({
    brokerGroup: name,
    leaderId: 0,
    replicas: [{ nodeId: 0, grpcAddress: `${host}:8081` }],
    topic: { name: 'orders', type: 'NORMAL', readQueues: 4, writeQueues: 4, permission: 6 },
  });
  const names = ['broker-a', 'broker-b', 'broker-c'];
  api = await ApiFixture.start({
    lookup: () => Promise.resolve(names.map((name) => group(name, name))),
    channel: (address) => {
      const name = address.split(':')[0]!;
      async function* serverStream(
        _: string,
        request: Buffer,
        { deadlineMs }: { readonly deadlineMs: number },
      ): AsyncGenerator<Buffer> {
        const { brokerName, longPollingMs } = decodeReceiveMessageRequest(request);
        expect(brokerName).toBe(name);
        polled.push(`${name} ${longPollingMs}`);
        const waitMs = Math.min(delayMs, deadlineMs - api.clock.wallMs());
        if (waitMs > 0) await new Promise<void>((resolve) => api.clock.setTimer(waitMs, resolve));
        if (waitMs < delayMs) throw new RpcError('DEADLINE_EXCEEDED', 'no response');
        yield* responses[name]!();
      }
      function unary(_: string, request: Buffer): Promise<Buffer> {
        released.push(decodeChangeInvisibleDurationRequest(request));
        return Promise.resolve(encodeStatusResponse(OK_STATUS));
      }
      return { serverStream, unary } as unknown as RpcChannel;
    },
    forwardHoldMs: 0,
  });
  api.addTopic({ name: 'orders' });
  polledHere = [];
  const { consumers } = api.messaging;
  const receiveHere = consumers.receive.bind(consumers);
  jest.spyOn(consumers, 'receive').mockImplementation((request) => {
    polledHere.push(request.pollingMs);
    return receiveHere({ ...request, pollingMs: 0 });
  });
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

async function advance(totalMs: number): Promise<void> {
  for (let passedMs = 0; passedMs < totalMs; passedMs += 10) {
    await setImmediate();
    await api.clock.advance(10);
  }
}

test('a message in another broker group is found at once', async () => {
  responses['broker-c'] = withMessage;
  expect(await receive()).toEqual([statusCode.OK, 'id-a']);
  expect(polled).toEqual(['broker-b 0', 'broker-c 0']);
});

test('the polling time is split between broker groups, with one empty response', async () => {
  expect(await receive()).toEqual([statusCode.MESSAGE_NOT_FOUND]);
  expect(polledHere).toEqual([0, 1_000]);
  expect(polled).toEqual(['broker-b 0', 'broker-c 0', 'broker-b 1000', 'broker-c 500']);
});

test('no other broker group is polled when a local message is available', async () => {
  await api.store.publish(testMessage('a'), 'orders');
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
  expect(polledHere).toEqual([0, 2_500]);
});

test('an unresponsive broker group leaves time to respond to the client', async () => {
  const deadlineMs = api.clock.wallMs() + 800;
  delayMs = Infinity;
  const respondedAtMs = receive({ longPollingMs: 800 }, deadlineMs).then(() => api.clock.wallMs());
  await advance(800);
  expect(await respondedAtMs).toBeLessThanOrEqual(deadlineMs - 200);
});

test('the messages of a late broker group are released, and use up no attempt', async () => {
  delayMs = 3_000;
  responses['broker-b'] = withMessage;
  const response = receive({ longPollingMs: 0 });
  await advance(4_000);
  expect(await response).toEqual([statusCode.MESSAGE_NOT_FOUND]);
  expect(released).toMatchObject([{ receiptHandle: 'h', invisibleMs: 0, suspend: true }]);
});

test('a PushConsumer polls each broker group by itself', async () => {
  expect(await receive({ autoRenew: true })).toEqual([statusCode.MESSAGE_NOT_FOUND]);
  expect(polledHere).toEqual([2_500]);
  expect(polled).toEqual([]);
});
