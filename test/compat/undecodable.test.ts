/*
 * One message among 1,000 claims to be compressed and is not valid. The Node.js and Python SDKs
 * discard its whole response; the Java and Go SDKs fail only that message. The Rust SDK does not
 * decompress bodies, so it has no undecodable message.
 */
import { gzipSync } from 'node:zlib';
import { expect, test } from '@jest/globals';
import { waitFor } from '@raftmq/base/testing';
import { goSdk } from '../conformance/harness/go.js';
import { javaSdk } from '../conformance/harness/java.js';
import { nodeSdk } from '../conformance/harness/node.js';
import { Program } from '../conformance/harness/program.js';
import { pythonSdk } from '../conformance/harness/python.js';
import { type Sdk } from '../conformance/harness/sdk.js';
import { onCleanup, startCluster, type Cluster } from '../harness/index.js';
import { describeWith } from '../with-tools.js';

const SDKS = [nodeSdk, pythonSdk, javaSdk, goSdk];
const COUNT = 1_000;
const MAX_ATTEMPTS = 6;
const TIMEOUT_MS = 600_000;
const TOPIC = 'orders';
const BAD_ID = 'undecodable';

async function sendBacklog(cluster: Cluster): Promise<void> {
  await cluster.createTopic(TOPIC);
  const producer = await cluster.producer();
  const half = Array.from({ length: COUNT / 2 }, () => ({ topic: TOPIC, body: 'readable' }));
  const original = { messageId: BAD_ID, bornTimestampMs: 1, bornHost: 'host', gzip: true };
  await producer.sendBatch(half.slice(1));
  await producer.send({ topic: TOPIC, body: gzipSync('truncated').subarray(0, 12), original });
  await producer.sendBatch(half);
}

/** Starts a consumer in a new group. @returns the name of the group */
async function startConsumer(
  cluster: Cluster,
  sdk: Sdk,
  kind: 'push' | 'simple',
  failures: number,
): Promise<string> {
  const name = `${sdk.id}-${kind}`;
  const retryPolicy = { kind: 'list', waitsMs: [1_000] } as const;
  const group = { name, fifo: false, maxAttempts: MAX_ATTEMPTS, retryPolicy };
  await cluster.admin.consumerGroups.create(group);
  const endpoints = sdk.singleAddress ? (await cluster.follower()).grpc : cluster.endpoints;
  const options = { endpoints, topic: TOPIC, group: name, failures, timeout: TIMEOUT_MS };
  const flags = Object.entries(options).flatMap(([key, value]) => [`--${key}`, String(value)]);
  if (kind === 'simple') flags.push('--simple');
  const { command, args, env = {} } = sdk.program('outage');
  const program = new Program({ command, args: [...args, ...flags], env, timeoutMs: TIMEOUT_MS });
  onCleanup(() => program.stop());
  return name;
}

async function killLeaderInOutage(cluster: Cluster, groupCount: number): Promise<void> {
  const redelivered = () => cluster.metricSum(/^raftmq_delivery_redelivered_total/);
  const hasBegun = async (): Promise<boolean> => (await redelivered()) > (COUNT * groupCount) / 2;
  await waitFor(hasBegun, 'the outage has begun', TIMEOUT_MS);
  await (await cluster.leader()).kill();
  await cluster.leader();
}

/** A lag of 0 is not enough: a group has no lag before its first receive call. */
async function hasFinishedBacklog(cluster: Cluster, group: string): Promise<boolean> {
  const { summary, queues } = await cluster.admin.consumerGroups.inspect(group);
  const committed = queues.reduce((sum, queue) => sum + queue.committedOffset, 0);
  return summary.lag === 0 && committed === COUNT;
}

describeWith(...SDKS.flatMap(({ tools }) => tools))('push and simple consumers of each SDK', () => {
  test.each([
    ['without other failures', 0, false],
    ['in an outage', 2, false],
    ['in an outage with a failover', 2, true],
  ])(
    'make only the undecodable message a dead letter, %s',
    async (_, failures, killsLeader) => {
      for (const sdk of SDKS) sdk.prepare();
      const cluster = await startCluster({ replicas: 3, processes: true });
      await sendBacklog(cluster);
      const groups: string[] = [];
      for (const sdk of SDKS)
        for (const kind of ['push', 'simple'] as const)
          groups.push(await startConsumer(cluster, sdk, kind, failures));
      if (killsLeader) await killLeaderInOutage(cluster, groups.length);
      const { deadLetters } = cluster.admin;
      for (const consumerGroup of groups) {
        const isDone = () => hasFinishedBacklog(cluster, consumerGroup);
        await waitFor(isDone, `${consumerGroup} has finished the backlog`, TIMEOUT_MS);
        const ids = (await deadLetters.page({ consumerGroup })).letters.map((one) => one.messageId);
        expect([consumerGroup, ids]).toEqual([consumerGroup, [BAD_ID]]);
      }
    },
    TIMEOUT_MS,
  );
});
