import { rmSync, writeFileSync } from 'node:fs';
import { compiled } from '../checkout.js';
import { type Variables } from './commands.js';
import { type ClusterNode } from './node.js';

/** Lets {@link cutLink} work on the processes of a cluster. Pass these as `variables`. */
export const CUT_LINK_VARIABLES: Variables = {
  NODE_OPTIONS: `--require ${JSON.stringify(compiled('harness/cut-link-preload.ts'))}`,
};

/**
 * Discards what one process writes to the Raft port of another, as a firewall does. Connections in
 * the other direction keep working.
 * @returns a function that repairs the link
 */
export function cutLink(from: ClusterNode, to: ClusterNode): () => void {
  const marker = `${from.dataDir}.cut-${to.ports.raft}`;
  writeFileSync(marker, '');
  return () => rmSync(marker);
}
