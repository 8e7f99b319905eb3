import { renameSync, writeFileSync } from 'node:fs';
import { compiled } from '../checkout.js';
import { type Variables } from './commands.js';
import { type ClusterNode } from './node.js';

/**
 * Makes the syncs of a broker process slow. Pass these as `variables`, and call {@link delaySyncs}.
 * RocksDB's syncs are not delayed.
 */
export const SLOW_DISK_VARIABLES: Variables = {
  NODE_OPTIONS: `--require ${JSON.stringify(compiled('harness/slow-disk-preload.ts'))}`,
};

/**
 * Sets how long each sync of these brokers takes, including the syncs in flight.
 * @param delayMs 0 for a healthy disk; Infinity for a disk that hangs
 */
export function delaySyncs(nodes: readonly ClusterNode[], delayMs: number): void {
  for (const { dataDir } of nodes) {
    writeFileSync(`${dataDir}.next`, String(delayMs));
    renameSync(`${dataDir}.next`, `${dataDir}.sync-delay`);
  }
}
