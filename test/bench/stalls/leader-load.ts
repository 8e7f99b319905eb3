/* State that a leader rebuilds, sweeps or reports, for the rows of background tasks and peers. */
import { type Cluster, type ClusterNode } from '../../harness/index.js';
import { pullFields } from '../../harness/remoting-client.js';
import { inParallel } from '../../large-cluster.js';
import { grpcCall, type RowContext } from './row.js';

export const QUEUES_MAX = 1_024;

export const listOf = <T>(length: number, item: (i: number) => T): T[] =>
  Array.from({ length }, (_, i) => item(i));

/** Sends `thousands` times 1,000 messages with these system properties. */
export function sendMany(
  { cluster, leader }: RowContext,
  topic: string,
  thousands: number,
  fields = {},
): Promise<void> {
  const caller = cluster.grpc(leader);
  return inParallel(thousands, 2, (batch) => {
    const messages = listOf(1_000, (i) => ({
      topic: { name: topic },
      systemProperties: { messageId: `id-${batch}-${i}`, ...fields },
      body: Buffer.from('body'),
    }));
    return grpcCall(caller, 'SendMessage', { messages })();
  });
}

/** Connects a remoting client that is a broadcasting member of these groups. */
export async function joinGroups(
  { cluster, leader, name }: RowContext,
  clientID: string,
  groups: readonly string[],
) {
  const client = cluster.remoting(leader);
  const subscriptionDataSet = [{ topic: name, subString: '*', expressionType: 'TAG' }];
  const member = { consumeType: 'CONSUME_PASSIVELY', messageModel: 'BROADCASTING' };
  const consumerDataSet = groups.map((groupName) => ({
    groupName,
    ...member,
    subscriptionDataSet,
  }));
  await client.ok('HEART_BEAT', {}, { clientID, consumerDataSet });
  return client;
}

/** Gives the leader almost 200,000 stale cursors, which the next leader loads. */
export async function addCursors(context: RowContext): Promise<void> {
  const { cluster, name: topic } = context;
  await cluster.createTopic(topic, 'NORMAL', QUEUES_MAX);
  const groups = listOf(195, (i) => `${topic}-${i}`);
  const client = await joinGroups(context, topic, groups);
  await client.send(topic, 'body', {}, { e: QUEUES_MAX - 1 });
  await inParallel(groups.length, 4, async (i) => {
    const group = groups[i]!;
    await client.call('PULL_MESSAGE', { ...pullFields(topic), consumerGroup: group });
    await client.ok('INVOKE_BROKER_TO_RESET_OFFSET', {
      topic,
      group,
      timestamp: -1,
      isForce: true,
    });
  });
}

/** @returns the new leader */
export async function changeLeader(cluster: Cluster): Promise<ClusterNode> {
  const next = await cluster.follower();
  await cluster.admin.brokerGroups.transferLeadership(next.group, { to: next.id });
  await cluster.eventually('the leader changes', async () => (await cluster.leader()) === next);
  return next;
}
