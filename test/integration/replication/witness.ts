/* What the tests of a witness share. */
import { type Cluster, type ClusterNode } from '../../harness/index.js';

export const TOPIC = 'orders';

/** Waits until either replica could take over. @returns the leader and the follower */
export async function inSync(cluster: Cluster): Promise<[ClusterNode, ClusterNode]> {
  await cluster.eventually('the leader may stop', async () => {
    const { witness } = await cluster.raftStatus(undefined, false);
    const { status, body } = await (await cluster.leader()).get('/stopz');
    const hasNoDefect = status === 200 || body.includes('because minInSyncReplicas is 2');
    return witness?.state === 'active' && witness.soleId < 0 && hasNoDefect;
  });
  return [await cluster.leader(), await cluster.follower()];
}

/** Sends messages through one broker, and repeats each until it is acknowledged. */
export async function sendThrough(
  cluster: Cluster,
  { grpc }: ClusterNode,
  bodies: readonly string[],
): Promise<void> {
  const producer = await cluster.producer({ endpoints: grpc });
  for (const body of bodies)
    await cluster.eventually(`${body} is stored`, () => producer.send({ topic: TOPIC, body }));
  await producer.close();
}

/** What `raftmq doctor` prints. */
export function doctorAt(cluster: Cluster, node: ClusterNode): Promise<string> {
  return cluster.transcript(['doctor', '--endpoints', node.grpc]);
}
