import { afterEach, beforeEach, expect, test } from '@jest/globals';
import { isMqError } from '@raftmq/base';
import {
  type DecodedMessage,
  encodeQueryRouteResponse,
  encodeStatusResponse,
  OK_STATUS,
  type RouteQueue,
  statusCode,
  statusWithName,
} from '@raftmq/protocol';
import { RpcError } from '@raftmq/rpc';
import { FakeBroker } from '../testing/fake-broker.js';
import { Producer } from './producer.js';

/* Two broker groups that remember message ids, each its own, as they know nothing of each other's messages. */

const NAMES = ['broker-a', 'broker-b'];
let groups: FakeBroker[];
let stored: Map<string, DecodedMessage>[];
let producer: Producer;

beforeEach(async () => {
  groups = NAMES.map(() => new FakeBroker());
  stored = NAMES.map(() => new Map());
  await Promise.all(groups.map((group) => group.start()));
  const queues = groups.map(({ port }, i): RouteQueue => ({
    topic: { namespace: '', name: 'topic' },
    queueId: 0,
    permission: 4,
    brokerName: NAMES[i]!,
    brokerId: 0,
    endpoints: { scheme: 1, addresses: [{ host: '127.0.0.1', port }] },
    acceptMessageTypes: [1, 2],
  }));
  for (const group of groups) {
    group.onRoute = () => encodeQueryRouteResponse({ status: OK_STATUS, queues });
    group.settings = { backoffPolicy: { exponentialBackoff: { initial: { nanos: 1_000_000 } } } };
  }
  producer = new Producer({ endpoints: groups[0]!.endpoints, topics: ['topic'] });
  await producer.start();
});

afterEach(async () => {
  await producer.close(0);
  await Promise.all(groups.map((group) => group.stop()));
});

function store(group: number, messages: readonly DecodedMessage[]): void {
  for (const message of messages) stored[group]!.set(message.messageId, message);
}

const refusal = (code: number): Buffer => encodeStatusResponse(statusWithName(code));

test('a send with an unknown outcome is not retried at another broker group', async () => {
  const lost = new Set<string>();
  groups.forEach((group, at) => {
    group.onSend = (messages, call) => {
      const id = messages[0]!.messageId;
      if (call % 3 === 0) return refusal(statusCode.TOO_MANY_REQUESTS);
      store(at, messages);
      if (lost.has(id) || call % 2 === 0) return null;
      // The message is stored, but the response never arrives.
      lost.add(id);
      if (call % 5 === 0) return refusal(statusCode.PROXY_TIMEOUT);
      throw new RpcError('UNAVAILABLE', 'connection dropped');
    };
  });
  const sends = await Promise.allSettled(
    Array.from({ length: 60 }, (_, n) => {
      const group = n % 4 === 0 ? { messageGroup: `g${n}` } : {};
      return producer.sendBatch([{ topic: 'topic', body: `${n}`, ...group }]);
    }),
  );
  expect(lost.size).toBeGreaterThan(5);
  expect([...stored[0]!.keys()].filter((id) => stored[1]!.has(id))).toEqual([]);
  const bodies = stored.flatMap((at) => [...at.values()].map(({ body }) => Number(body)));
  const missing = sends.flatMap(({ status }, n) =>
    status === 'fulfilled' && !bodies.includes(n) ? [n] : [],
  );
  expect(missing).toEqual([]);
});

test('a refused send is retried at the other broker group, also among concurrent sends', async () => {
  const refused: string[] = [];
  groups[0]!.onSend = (messages) => {
    refused.push(...messages.map(({ messageId }) => messageId));
    return refusal(statusCode.HA_NOT_AVAILABLE);
  };
  await Promise.all(
    Array.from({ length: 8 }, (_, n) => producer.sendBatch([{ topic: 'topic', body: `${n}` }])),
  );
  expect(refused).toHaveLength(4);
  expect(groups[1]!.stored).toHaveLength(8);
});

test('each of two topics that are used alternately reaches both broker groups', async () => {
  for (const topic of ['one', 'two', 'one', 'two']) await producer.send({ topic, body: topic });
  for (const group of groups)
    expect(group.stored.map(({ body }) => String(body)).sort()).toEqual(['one', 'two']);
});

test('an unresponsive broker group leaves the outcome unknown', async () => {
  groups.forEach((group, at) => {
    group.onSend = (messages) => {
      store(at, messages);
      throw new RpcError('UNAVAILABLE', 'connection dropped');
    };
  });
  const failure: unknown = await producer
    .send({ topic: 'topic', body: 'x' })
    .catch((error: unknown) => error);
  expect(isMqError(failure) && failure.code).toBe('REQUEST_TIMEOUT');
  expect(stored.map((at) => at.size).sort()).toEqual([0, 1]);
});
