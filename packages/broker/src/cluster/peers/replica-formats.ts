import { FORMAT_VERSION_MAX, VERSION } from '@raftmq/base';
import { type peerProto, type UnaryHandlers } from '@raftmq/rpc';
import { type PeerCalls } from './peer-calls.js';

const CALL_TIMEOUT_MS = 3_000;

/** What a running replica supports. */
export interface ReplicaFormat extends peerProto.GetFeaturesResponse {
  readonly nodeId: number;
}

/** Serves {@link formatsOfOthers}. */
export function formatHandlers(dataFormatVersion: () => number): UnaryHandlers<peerProto.Peer> {
  return {
    GetFeatures: {
      unary: () => ({
        version: VERSION,
        formatVersionMax: FORMAT_VERSION_MAX,
        dataFormatVersion: dataFormatVersion(),
      }),
    },
  };
}

/** Asks the other replicas of this broker group. Omits those that do not respond. */
export async function formatsOfOthers(
  peers: Pick<PeerCalls, 'askOthers'>,
): Promise<readonly ReplicaFormat[]> {
  const responses = await peers.askOthers('GetFeatures', {}, CALL_TIMEOUT_MS);
  return responses.map(({ nodeId, response }) => ({
    nodeId,
    version: response.version,
    formatVersionMax: response.formatVersionMax,
    dataFormatVersion: response.dataFormatVersion,
  }));
}
