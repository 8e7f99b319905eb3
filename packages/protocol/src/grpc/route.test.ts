import { expect, test } from '@jest/globals';
import { decodeQueryRouteResponse, encodeQueryRouteResponse, type RouteQueue } from './route.js';
import { OK_STATUS } from './status.js';

test('a route keeps the fields of each queue, whichever of them its neighbors share', () => {
  const first: RouteQueue = {
    topic: { namespace: 'shop', name: 'orders' },
    queueId: 0,
    permission: 4,
    brokerName: 'broker-a',
    brokerId: 0,
    endpoints: { scheme: 1, addresses: [{ host: '10.0.0.1', port: 8081 }] },
    acceptMessageTypes: [1],
  };
  const changes: Partial<RouteQueue>[] = [
    { queueId: 1_023, permission: 2 },
    { topic: { namespace: '', name: 'payments' } },
    { brokerName: 'broker-b' },
    { brokerId: 1 },
    { endpoints: { scheme: 3, addresses: [{ host: 'broker.example', port: 1 }] } },
    { acceptMessageTypes: [2, 3] },
  ];
  const queues = changes.flatMap((change) => [first, { ...first, ...change }, first]);
  const response = { status: OK_STATUS, queues };
  expect(decodeQueryRouteResponse(encodeQueryRouteResponse(response))).toEqual(response);
});
