import { loadService, type RawMethod } from '@raftmq/rpc';
import {
  type MetadataExchange,
  type SyncMetadataRequest,
} from '../../cluster/metadata/metadata-exchange.js';
import { CLUSTER_SERVICE } from '../../cluster/metadata/sync-call.js';
import { type ApiServices } from '../common/services.js';
import { inResult, leaderMethod } from './admin-method.js';
import { type UserSource } from './user-methods.js';

/** Serves `Cluster.SyncMetadata`. */
export function syncMetadataMethods(
  services: ApiServices,
  exchange: Pick<MetadataExchange, 'respond'>,
  users: Pick<UserSource, 'awaitFollowers'>,
): readonly RawMethod[] {
  const context = { services, methods: loadService(CLUSTER_SERVICE) };
  const method = leaderMethod(
    context,
    'SyncMetadata',
    inResult,
    async (request: SyncMetadataRequest) => {
      const response = await exchange.respond(request);
      if (request.awaitFollowers) await users.awaitFollowers();
      return response;
    },
  );
  return [method];
}
