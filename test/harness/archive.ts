import { readdirSync } from 'node:fs';
import { join } from 'node:path';
import { type Cluster } from './cluster.js';

/** Returns when no broker's log has anything that was written before the call. */
export async function archiveLog(cluster: Cluster): Promise<void> {
  const segments = (): string[] =>
    cluster.brokers().flatMap(({ dataDir }) =>
      readdirSync(join(dataDir, 'commitlog'))
        .filter((name) => /^\d{20}/.test(name))
        .map((name) => join(dataDir, name)),
    );
  await cluster.createTopic('filler');
  for (const group of cluster.groups) await cluster.converged(cluster.brokers(group));
  const old = new Set(segments());
  const clients = cluster.brokers().map((node) => cluster.remoting(node));
  await cluster.admin.settings.set('archiveAfterMs', '1s');
  await cluster.eventually('the log is archived', async () => {
    // Entries without messages are archived only together with a later message.
    await Promise.all(clients.map((client) => client.send('filler', 'x')));
    await Promise.all(clients.map((client) => client.ok('DELETE_EXPIRED_COMMITLOG')));
    return !segments().some((segment) => old.has(segment));
  });
  await cluster.admin.settings.unset('archiveAfterMs');
}
