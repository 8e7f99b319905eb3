import { VERSION, unreclaimableBytes } from '@raftmq/base';
import { type adminProto } from '@raftmq/rpc';
import { type DiskWatermark } from './disk-watermark.js';

interface NodeFactsSource {
  readonly disk: Pick<DiskWatermark, 'freeBytes' | 'totalBytes'>;
  readonly memory: { readonly limitBytes: number };
  readonly log: { readonly firstPosition: number; readonly endPosition: number };
  readonly archive: { readonly sizeBytes: number };
}

/**
 * The version and resource usage of this replica.
 * @param replicasInProcess the replicas that share the memory of this process equally
 */
export function nodeFacts(
  { disk, memory, log, archive }: NodeFactsSource,
  replicasInProcess: number,
): Omit<adminProto.NodeFacts, 'nameservers' | 'unregisteredNameservers' | 'plaintextHosts'> {
  return {
    version: VERSION,
    nodeVersion: process.versions.node,
    uptimeMs: Math.round(process.uptime() * 1000),
    diskUsedBytes: disk.totalBytes - disk.freeBytes,
    diskTotalBytes: disk.totalBytes,
    logBytes: log.endPosition - log.firstPosition,
    archiveBytes: archive.sizeBytes,
    memoryUsedBytes: Math.round(unreclaimableBytes() / replicasInProcess),
    memoryLimitBytes: Math.round(memory.limitBytes),
  };
}
