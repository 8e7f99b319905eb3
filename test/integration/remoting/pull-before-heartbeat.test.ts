/* The Go client pulls from a new address before it sends a heartbeat there, and names no filter. */

import { beforeAll, expect, jest, test } from '@jest/globals';
import { messagesIn, remotingSdk, responseCode } from '@raftmq/protocol';
import { startCluster, type Cluster } from '../../harness/index.js';
import { heartbeatOf, pullFields } from '../../harness/remoting-client.js';

const PULL = { ...pullFields('orders'), sysFlag: 2, subscription: '', subVersion: 0 };

let cluster: Cluster;
beforeAll(async () => {
  // The test client is Java by its frames.
  jest.spyOn(remotingSdk, 'reportsRunningInfo').mockReturnValue(false);
  cluster = await startCluster();
  await cluster.createTopic('orders');
  for (const TAGS of ['created', 'paid']) await cluster.remoting().send('orders', TAGS, { TAGS });
});

test('the pull waits for the heartbeat, and uses its filter', async () => {
  const client = cluster.remoting();
  const pull = client.call('PULL_MESSAGE', PULL);
  await client.ok('GET_MIN_OFFSET', { topic: 'orders', queueId: 0 });
  await client.ok('HEART_BEAT', {}, heartbeatOf('one', 'orders', 'paid'));
  expect(messagesIn(await pull).map(({ body }) => String(body))).toEqual(['paid']);
});

test('without a heartbeat, it fails at the end of its polling time', async () => {
  const pull = await cluster.remoting().call('PULL_MESSAGE', { ...PULL, suspendTimeoutMillis: 1 });
  expect(pull.code).not.toBe(responseCode.SUCCESS);
  expect(pull.remark).toContain('subscription');
});
