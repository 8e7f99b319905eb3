import { readdirSync } from 'node:fs';
import { join } from 'node:path';
import { type Cluster } from './cluster.js';
import { type ClusterNode } from './node.js';

/**
 * Returns when no broker's log has anything that was written before the call.
 * @param leader the only broker to wait for, if the others are down
 */
export async function archiveLog(cluster: Cluster, leader?: ClusterNode): Promise<void> {
  const brokers = leader === undefined ? cluster.brokers() : [leader];
  const segments = (): string[] =>
    brokers.flatMap(({ dataDir }) =>
      readdirSync(join(dataDir, 'commitlog'))
        .filter((name) => /^\d{20}/.test(name))
        .map((name) => join(dataDir, name)),
    );
  await cluster.createTopic('filler');
  if (leader === undefined)
    for (const group of cluster.groups) await cluster.converged(cluster.brokers(group));
  const old = new Set(segments());
  const clients = brokers.map((node) => cluster.remoting(node));
  await cluster.admin.settings.set('archiveAfterMs', '1s');
  await cluster.eventually('the log is archived', async () => {
    // Entries without messages are archived only together with a later message.
    await Promise.all(clients.map((client) => client.send('filler', 'x')));
    await Promise.all(clients.map((client) => client.ok('DELETE_EXPIRED_COMMITLOG')));
    return !segments().some((segment) => old.has(segment));
  });
  await cluster.admin.settings.unset('archiveAfterMs');
}
