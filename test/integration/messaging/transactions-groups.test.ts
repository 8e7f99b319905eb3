import { beforeAll, expect, test } from '@jest/globals';
import { waitFor } from '@raftmq/base/testing';
import { type AdminClient, type Producer, type SendReceipt } from '@raftmq/client';
import {
  decodeStatusResponse,
  encodeEndTransactionRequest,
  NameserverClient,
  statusCode,
  transactionResolution,
  type Status,
} from '@raftmq/protocol';
import { startCluster, type Cluster } from '../../harness/index.js';

/* Some SDKs send a transaction decision to a broker group that does not have the message. */

const GROUPS = ['broker-a', 'broker-b'];

let cluster: Cluster;
let admin: AdminClient;
let producer: Producer;

beforeAll(async () => {
  cluster = await startCluster({ groups: 2 });
  admin = cluster.admin;
  await cluster.createTopic('orders', 'TRANSACTION');
  // The producer asks for its route when it starts, and not again soon.
  const nameserver = new NameserverClient({
    addresses: [cluster.nameserver.grpc],
    timeoutMs: 10_000,
  });
  const routed = async (): Promise<boolean> =>
    (await nameserver.topicRoute('orders')).length === GROUPS.length;
  await waitFor(routed, 'the topic is registered by both groups');
  nameserver.close();
  producer = await cluster.producer({
    endpoints: cluster.node().grpc,
    topics: ['orders'],
    checker: { check: () => 'unknown' },
  });
});

async function end(group: string, transactionId: string, resolution: number): Promise<Status> {
  const request = encodeEndTransactionRequest({
    topic: { namespace: '', name: 'orders' },
    messageId: transactionId,
    transactionId,
    resolution,
    source: 0,
    traceContext: '',
  });
  const response = await cluster
    .grpc(cluster.node(0, group))
    .channel.unary('/apache.rocketmq.v2.MessagingService/EndTransaction', request, {
      deadlineMs: Date.now() + 60_000,
      headers: { 'x-mq-client-id': 'test@1' },
    });
  return decodeStatusResponse(response);
}

const otherThan = (group: string): string => GROUPS.find((name) => name !== group)!;

test('a decision that is sent to another broker group reaches its transaction', async () => {
  const receipts: SendReceipt[] = [];
  // The producer alternates between the broker groups of its route.
  while (new Set(receipts.map(({ brokerName }) => brokerName)).size < 2) {
    expect(receipts.length).toBeLessThan(50);
    const transaction = producer.beginTransaction();
    receipts.push(await producer.send({ topic: 'orders', body: 'x' }, transaction));
  }
  let committed = 0;
  for (const [i, { transactionId, brokerName }] of receipts.entries()) {
    const commit = i % 2 === 0;
    const { COMMIT, ROLLBACK } = transactionResolution;
    const [mine, contrary] = commit ? [COMMIT, ROLLBACK] : [ROLLBACK, COMMIT];
    const other = otherThan(brokerName);
    expect((await end(other, transactionId, mine)).code).toBe(statusCode.OK);
    expect((await end(brokerName, transactionId, mine)).code).toBe(statusCode.OK);
    const refused = await end(other, transactionId, contrary);
    expect(refused.code).toBe(statusCode.INVALID_TRANSACTION_ID);
    expect(refused.message).toContain('first decision stands');
    if (commit) committed++;
    expect(await admin.transactions.describe(transactionId)).toMatchObject([
      { brokerGroup: brokerName, state: commit ? 'committed' : 'rolled-back' },
    ]);
  }
  const topics = await admin.topics.describe('orders');
  const stored = topics.flatMap(({ queues }) => queues.map(({ maxOffset }) => maxOffset));
  expect(stored.reduce((sum, count) => sum + count, 0)).toBe(committed);
  for (const group of GROUPS) {
    const status = await end(group, 'never', transactionResolution.COMMIT);
    expect(status.code).toBe(statusCode.INVALID_TRANSACTION_ID);
  }
});
