import { statusCode } from '@raftmq/protocol';
import { type peerProto, type RpcChannel } from '@raftmq/rpc';
import { type SyncMetadataRequest, type SyncMetadataResponse } from './metadata-exchange.js';

/** The gRPC service for calls between broker groups. */
export const CLUSTER_SERVICE = 'raftmq.peer.v1.Cluster';

/**
 * Calls `SyncMetadata` at a broker of another broker group.
 * @throws RpcError if the call fails; Error for a failed result
 */
export async function callSyncMetadata(
  channel: RpcChannel,
  request: SyncMetadataRequest,
  timeoutMs: number,
): Promise<SyncMetadataResponse> {
  const settings = { deadlineMs: Date.now() + timeoutMs };
  const response = await channel
    .service(CLUSTER_SERVICE)
    .unary<peerProto.SyncMetadataResponse>('SyncMetadata', request, settings);
  const { code = 0, message = '' } = response.result ?? {};
  if (code !== statusCode.OK) throw new Error(message);
  return response;
}
