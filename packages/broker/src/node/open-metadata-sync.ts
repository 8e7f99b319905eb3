import { type HostPort } from '@raftmq/base';
import { MetadataSync } from '../cluster/metadata/metadata-sync.js';
import { type MessagingService } from '../leader/messaging-service.js';
import { type Tables } from '../state/tables/tables.js';
import { type ApiServices } from '../api/common/services.js';
import { type NodeContext } from './context.js';

export interface MetadataSyncParts extends NodeContext {
  readonly messaging: MessagingService;
  readonly tables: Tables;
  readonly api: ApiServices;
  readonly isFromBackup: (remembered: readonly HostPort[]) => boolean;
  /** See `MetadataSyncOptions`. */
  readonly afterSync: () => Promise<void>;
}

/** Sets up the metadata sync, through which topics and groups are also deleted. */
export function openMetadataSync(parts: MetadataSyncParts): MetadataSync {
  const { settings, addresses, messaging, tables, api, lifecycle } = parts;
  const sync = new MetadataSync({
    ...settings,
    ...api,
    ...parts,
    role: () => messaging.role,
    metadata: messaging.cluster,
    format: messaging.format,
    sweep: () => messaging.fences.sweep(),
    isEmpty: () => tables.topics.size + tables.groups.size === 0,
    replicas: () => addresses.forInternalRoutes(),
  });
  lifecycle.opened('shared topics and groups', () => sync.stop());
  return sync;
}
