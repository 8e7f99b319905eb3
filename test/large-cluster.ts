/* Fills a cluster with many topics and consumer groups, for benchmarks and tests. */
import { readdirSync } from 'node:fs';
import { constants, setPriority } from 'node:os';
import { Producer } from '@raftmq/client';
import { isOk, messagingPath, statusToError } from '@raftmq/client/internal';
import { decodeStatusResponse, encodeGroupOffsetRequest } from '@raftmq/protocol';
import { RpcChannel } from '@raftmq/rpc';
import { signedHeaders } from './harness/grpc-caller.js';
import { type Cluster } from './harness/index.js';

export const TIMEOUT_MS = 60_000;

export const named = (name: string) => ({ namespace: '', name });

export async function inParallel(
  count: number,
  width: number,
  work: (i: number) => Promise<unknown>,
): Promise<void> {
  let next = 0;
  const worker = async (): Promise<void> => {
    while (next < count) await work(next++);
  };
  await Promise.all(Array.from({ length: Math.min(width, count) }, worker));
}

/** A raw call that must succeed. */
export async function call(
  channel: RpcChannel,
  path: string,
  request: Buffer,
  clientId: string,
  signature = {},
) {
  const deadlineMs = Date.now() + TIMEOUT_MS;
  const headers = { ...signature, 'x-mq-client-id': clientId };
  const status = decodeStatusResponse(await channel.unary(path, request, { deadlineMs, headers }));
  if (!isOk(status)) throw statusToError(status);
}

/** In production a leader has its own cores, so waiting for the CPU must not count as its pause. */
export async function giveWayToLeaders(clusters: readonly Cluster[]): Promise<void> {
  const leaders = await Promise.all(clusters.map(async (one) => (await one.leader()).pid));
  const all = [process.pid, ...clusters.flatMap((one) => one.brokers().map(({ pid }) => pid))];
  for (const pid of all.filter((one) => !leaders.includes(one))) {
    const threads = process.platform === 'linux' ? readdirSync(`/proc/${pid}/task`) : [pid];
    for (const thread of threads) setPriority(Number(thread), constants.priority.PRIORITY_LOW);
  }
}

/** The number of topics with messages in {@link fillCluster}. */
export const LAGGING_TOPICS = 50;

/**
 * Creates the topics `t-N` with 8 queues, and the consumer groups `g-N`. Topic `t-N` has N + 1
 * messages if N is below {@link LAGGING_TOPICS}, and each group lags in one of these topics.
 */
export async function fillCluster(cluster: Cluster, topics: number, groups: number): Promise<void> {
  const channel = new RpcChannel({ address: (await cluster.leader()).grpc, tls: null });
  const headers = signedHeaders(cluster.credentials);
  const admin = channel.service('raftmq.admin.v1.Admin');
  await inParallel(topics, 256, (i) =>
    admin.unary(
      'PutTopic',
      { topic: { name: `t-${i}`, queues: 8 } },
      { deadlineMs: Date.now() + TIMEOUT_MS, headers },
    ),
  );
  const producer = new Producer(cluster.clientOptions);
  await producer.start();
  await inParallel(LAGGING_TOPICS, LAGGING_TOPICS, async (i) => {
    for (let n = 0; n <= i; n++) await producer.send({ topic: `t-${i}`, body: 'x' });
  });
  await producer.close();
  await inParallel(groups, 256, (i) => {
    const request = encodeGroupOffsetRequest({
      group: named(`g-${i}`),
      topic: named(`t-${i % LAGGING_TOPICS}`),
      brokerName: 'broker-a',
      queueId: 0,
      offset: 0,
    });
    return call(channel, messagingPath.updateOffset, request, 'fill', headers);
  });
  channel.close();
}
