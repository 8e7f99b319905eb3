import { waitFor } from '@raftmq/base/testing';
import { compiled } from '../checkout.js';
import { type Cluster, type ClusterNode } from '../harness/index.js';

const MIB = 1024 * 1024;

/** The memory of each broker in MiB: resident, heap used and allocated, and off-heap buffers. */
export async function brokerMemory(cluster: Cluster): Promise<string> {
  const texts = cluster.brokers().map(async ({ id, metrics }) => {
    const page = await (await fetch(`http://${metrics}/metrics`)).text();
    const mib = (name: string): number => {
      const line = new RegExp(`^${name} ([0-9.e+]+)$`, 'm').exec(page);
      return Math.round(Number(line?.[1] ?? NaN) / MIB);
    };
    const heap = `${mib('nodejs_heap_size_used_bytes')}/${mib('nodejs_heap_size_total_bytes')}`;
    const rss = mib('process_resident_memory_bytes');
    return `${id}: ${rss} (heap ${heap}, external ${mib('nodejs_external_memory_bytes')})`;
  });
  return (await Promise.all(texts)).join(', ');
}

/** The environment variables of nodes for {@link collectGarbage}. */
export const COLLECT_ON_SIGNAL = {
  NODE_OPTIONS: `${process.env['NODE_OPTIONS'] ?? ''} --require "${compiled('soak/collect-on-signal.ts')}"`,
};

/** Runs a full garbage collection in a node that has the variables of {@link COLLECT_ON_SIGNAL}. */
export async function collectGarbage(cluster: Cluster, node: ClusterNode): Promise<void> {
  const { pid } = node;
  // A process that has never collected has no such series, but always one of the second name.
  const series = /gc_duration_seconds_count.*"major"|process_start_time_seconds/;
  const before = await cluster.metricSum(series, [node]);
  await waitFor(async () => {
    if ((await cluster.metricSum(series, [node])) > before) return true;
    // Repeated, because prom-client counts only the first of the collections in one turn.
    process.kill(pid, 'SIGUSR2');
    return false;
  }, `process ${pid} has collected its garbage`);
}
