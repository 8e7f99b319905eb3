import { waitFor } from '@raftmq/base/testing';
import { type Cluster } from './cluster.js';

/**
 * Starts and stops a member that receives nothing. The leaders then take its subscription to all
 * messages of one topic for that of the group. Each broker group must have only one replica.
 */
export async function subscribeOnce(cluster: Cluster, group: string, topic: string): Promise<void> {
  const member = await cluster.simpleConsumer({ group, subscriptions: { [topic]: '*' } });
  const members = async (): Promise<number> =>
    (await cluster.admin.consumerGroups.inspect(group)).summary.members;
  await waitFor(async () => (await members()) > 0, `${group} has a member`);
  await member.close();
  await waitFor(async () => (await members()) === 0, `${group} has no member`);
}
