/* A pull has the right bytes on every route, even if each page is overwritten at its release. */
import { beforeAll, expect, test } from '@jest/globals';
import { OverwrittenPages, waitFor } from '@raftmq/base/testing';
import { storedBody, storedSizeBytes } from '@raftmq/protocol';
import { autoClose, startCluster, type Cluster, type ClusterNode } from '../../harness/index.js';
import { batchOf, pullFields, sendFields } from '../../harness/remoting-client.js';

const COUNT = 600;
const BATCH = 200;
const TOPICS = ['a', 'b'];
const bodiesOf = (topic: string): string[] =>
  Array.from({ length: COUNT }, (_, i) => `${topic}${i} `.padEnd(2_000, topic));
let cluster: Cluster;
let pages: OverwrittenPages;

beforeAll(async () => {
  pages = autoClose(new OverwrittenPages());
  const settings = { cacheBytes: 65_536, maxRemotingPullMessages: BATCH };
  cluster = await startCluster({ replicas: 3, settings });
  const client = cluster.remoting(await cluster.leader());
  for (const topic of TOPICS) await cluster.createTopic(topic);
  for (let from = 0; from < COUNT; from += 20)
    for (const topic of TOPICS) {
      const batch = batchOf(bodiesOf(topic).slice(from, from + 20));
      await client.ok('SEND_BATCH_MESSAGE', sendFields(topic), batch);
    }
  await cluster.converged();
});

async function overRemoting(node: ClusterNode, topic: string): Promise<string[]> {
  const client = cluster.remoting(node);
  const bodies: string[] = [];
  while (bodies.length < COUNT) {
    const fields = { ...pullFields(topic), queueOffset: bodies.length, maxMsgNums: BATCH };
    const { body } = await client.ok('PULL_MESSAGE', fields);
    for (let at = 0; at < body.length; at += storedSizeBytes(body, at))
      bodies.push(storedBody(body.subarray(at)).toString());
  }
  return bodies;
}

async function overGrpc(node: ClusterNode, topic: string): Promise<string[]> {
  const caller = cluster.grpc(node);
  const messageQueue = { topic: { name: topic }, id: 0, broker: { name: 'broker-a' } };
  const bodies: string[] = [];
  while (bodies.length < COUNT) {
    const request = { group: { name: 'G' }, messageQueue, offset: bodies.length, batchSize: BATCH };
    const call = caller.open('PullMessage', request);
    await call.closed;
    const parts = call.responses as { message?: { body: Buffer } | null }[];
    const pulled = parts.flatMap(({ message }) => message?.body.toString() ?? []);
    expect(pulled.length).toBeGreaterThan(0);
    bodies.push(...pulled);
  }
  return bodies;
}

async function expectOwnBodies(read: typeof overGrpc, node: ClusterNode): Promise<void> {
  const { inUseCount, releasedCount } = pages;
  expect(await Promise.all(TOPICS.map((topic) => read(node, topic)))).toEqual(TOPICS.map(bodiesOf));
  await waitFor(() => pages.inUseCount <= inUseCount, 'all pages of the pulls are released');
  expect(pages.releasedCount).toBeGreaterThan(releasedCount);
}

test.each([
  ['remoting', 'leader', overRemoting],
  ['remoting', 'follower', overRemoting],
  ['gRPC', 'leader', overGrpc],
  ['gRPC', 'follower', overGrpc],
] as const)('over %s, at a %s', async (_, role, read) => {
  await expectOwnBodies(read, await cluster[role]());
});

test('a follower keeps what it has read until the leader has checked the pull', async () => {
  const follower = await cluster.follower();
  await cluster.admin.settings.set('slaveReadLagBytes', '0');
  await cluster.admin.settings.set('slaveReadEnable', 'true');
  await cluster.converged();
  await expectOwnBodies(overRemoting, follower);
  expect(await follower.metric('raftmq_follower_read_messages_total')).toBeGreaterThan(0);
});
