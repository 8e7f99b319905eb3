import { statusCode } from '@raftmq/protocol';
import { isRpcError, loadService, type peerProto, type RpcChannel } from '@raftmq/rpc';
import { type SyncMetadataRequest, type SyncMetadataResponse } from './metadata-exchange.js';

/** The gRPC service for calls between broker groups. */
export const CLUSTER_SERVICE = 'raftmq.peer.v1.Cluster';

/** Older brokers have `SyncMetadata` in the admin service, with the same messages. */
export const LEGACY_SYNC_PATH = '/raftmq.admin.v1.Admin/SyncMetadata';

/**
 * Calls `SyncMetadata` at a broker of any version.
 * @throws RpcError UNIMPLEMENTED if the broker has no metadata sync; Error for a failed result
 */
export async function callSyncMetadata(
  channel: RpcChannel,
  request: SyncMetadataRequest,
  timeoutMs: number,
): Promise<SyncMetadataResponse> {
  const settings = { deadlineMs: Date.now() + timeoutMs };
  const response = await channel
    .service(CLUSTER_SERVICE)
    .unary<peerProto.SyncMetadataResponse>('SyncMetadata', request, settings)
    .catch(async (error: unknown) => {
      if (!isRpcError(error) || error.status !== 'UNIMPLEMENTED') throw error;
      const method = loadService(CLUSTER_SERVICE).get('SyncMetadata')!;
      const bytes = await channel.unary(LEGACY_SYNC_PATH, method.request.encode(request), settings);
      return method.response.decode(bytes) as peerProto.SyncMetadataResponse;
    });
  const { code = 0, message = '' } = response.result ?? {};
  if (code !== statusCode.OK) throw new Error(message);
  return response;
}
