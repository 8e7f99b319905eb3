import { readdirSync } from 'node:fs';
import { join } from 'node:path';
import { waitFor } from '@raftmq/base/testing';
import { type Cluster } from './cluster.js';
import { type ClusterNode } from './node.js';

/** The positions at which the segments of a replica start, ascending. */
export function segmentStartsOf({ dataDir }: ClusterNode): number[] {
  return readdirSync(join(dataDir, 'commitlog'))
    .filter((name) => /^\d{20}$/.test(name))
    .map(Number);
}

/**
 * Lowers `archiveAfterMs` until no replica has any of its present segments. An idle broker can keep
 * a smaller log than 1 MiB, so send more than that first.
 */
export async function archiveLog(cluster: Cluster, replicas = cluster.brokers()): Promise<void> {
  const last = Math.max(...replicas.flatMap(segmentStartsOf));
  await cluster.admin.settings.set('archiveAfterMs', '1s');
  await waitFor(
    () => replicas.every((node) => segmentStartsOf(node)[0]! > last),
    'the log is archived',
  );
  await cluster.admin.settings.unset('archiveAfterMs');
}
