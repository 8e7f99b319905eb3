import { type adminProto } from '@raftmq/rpc';
import {
  type BrokerGroupInfo,
  type RaftGroupStatus,
  type RaftReplicaStatus,
  type ReplicaRole,
} from './model.js';

/** A broker group as one of its replicas describes it. */
export function brokerGroupOf(
  status: adminProto.RaftStatusResponse,
  calledAddress: string,
): BrokerGroupInfo {
  const replicas = status.replicas.map(({ nodeId, grpcAddress }) => ({
    nodeId,
    grpcAddress,
    remotingAddress: '',
    metricsAddress: '',
    ...pairRoleOf(status, nodeId),
    ...(nodeId === status.nodeId && grpcAddress !== calledAddress
      ? { reachedAt: calledAddress }
      : {}),
  }));
  const own = {
    nodeId: status.nodeId,
    grpcAddress: calledAddress,
    remotingAddress: '',
    metricsAddress: '',
  };
  return {
    cluster: status.cluster,
    name: status.brokerGroup,
    term: status.term,
    leaderId: status.leaderId,
    replicas: replicas.length === 0 ? [own] : replicas,
  };
}

/** The role of a replica in a master-slave pair according to a status; nothing in other groups. */
function pairRoleOf(
  status: adminProto.RaftStatusResponse | null | undefined,
  nodeId: number,
): Pick<RaftReplicaStatus, 'pairRole'> {
  if (!status?.pairMode) return {};
  if (nodeId === status.slaveId) return { pairRole: 'slave' };
  return status.voters.includes(nodeId) ? { pairRole: 'master' } : {};
}

/** A broker group of which no replica is registered. */
export function downBrokerGroup(
  cluster: string,
  { name, replicas }: adminProto.KnownBrokerGroup,
): BrokerGroupInfo {
  const shown = replicas.map(({ nodeId, grpcAddress }) => ({
    nodeId,
    grpcAddress,
    remotingAddress: '',
    metricsAddress: '',
  }));
  return { cluster, name, term: 0, leaderId: -1, replicas: shown, isDown: true };
}

/** The gRPC addresses of a broker group, with the leader first. */
export function leaderFirst(group: BrokerGroupInfo): readonly string[] {
  const { leaderId, replicas } = group;
  return [...replicas]
    .sort((a, b) => Number(b.nodeId === leaderId) - Number(a.nodeId === leaderId))
    .map((replica) => replica.grpcAddress)
    .filter((address) => address !== '');
}

/**
 * The status with the highest commit index. A lagging replica may report an old membership. In a
 * pair the term decides first, because an old master may have committed more than its successor.
 */
export function mostUpToDate(
  responses: ReadonlyMap<number, adminProto.RaftStatusResponse>,
): adminProto.RaftStatusResponse | undefined {
  return [...responses.values()].sort(
    (a, b) => (a.pairMode && b.pairMode ? b.term - a.term : 0) || b.commitIndex - a.commitIndex,
  )[0];
}

/** Merges the statuses. The highest term wins: a partitioned replica may report an old leader. */
export function summarize(
  group: BrokerGroupInfo,
  ids: readonly number[],
  responses: ReadonlyMap<number, adminProto.RaftStatusResponse>,
  refusals: ReadonlyMap<number, Error> = new Map(),
): RaftGroupStatus {
  let term = -1;
  let leaderId = -1;
  for (const response of responses.values()) {
    if (response.term < term || (response.term === term && response.leaderId < 0)) continue;
    term = response.term;
    leaderId = response.leaderId;
  }
  if (responses.size === 0) ({ term, leaderId } = group);
  const best = mostUpToDate(responses);
  const isLearner = (id: number): boolean =>
    best !== undefined &&
    !best.voters.includes(id) &&
    pairRoleOf(best, id).pairRole === undefined &&
    best.replicas.some(({ nodeId }) => nodeId === id);
  const isSuperseded = (id: number): boolean =>
    pairRoleOf(best, id).pairRole === 'slave' &&
    pairRoleOf(responses.get(id), id).pairRole === 'master' &&
    responses.get(id)?.recovery !== 'lost-disk';
  return {
    group: group.name,
    term,
    leader: leaderId,
    ...(best?.pairMode ? { pairMode: best.pairMode as 'sync' | 'async' } : {}),
    replicas: ids.map((id) => ({
      ...replicaStatus(id, responses.get(id), responses.get(leaderId)),
      ...(refusals.has(id) && { up: true, refusal: refusals.get(id)!.message }),
      ...pairRoleOf(best, id),
      ...(responses.get(id)?.heldAddress ? { heldAddress: responses.get(id)!.heldAddress } : {}),
      ...(isSuperseded(id) ? { superseded: true as const } : {}),
      ...(isLearner(id) ? { learner: true as const } : {}),
    })),
    ...witnessOf(responses.get(leaderId) ?? best, [...responses.values()]),
  };
}

/** A witness runs if any replica is connected to it. */
function witnessOf(
  status: adminProto.RaftStatusResponse | undefined,
  all: readonly adminProto.RaftStatusResponse[],
): Pick<RaftGroupStatus, 'witness'> {
  if (!status?.witness) return {};
  const { id, address, isActive, soleId } = status.witness;
  const isConnected = all.some(({ witness }) => witness?.id === id && witness.isConnected);
  const reached = isConnected ? 'connected' : 'down';
  return { witness: { id, address, state: isActive ? 'active' : reached, soleId } };
}

/** A recovery ends when the leader knows that it has: only then does the replica count again. */
function replicaStatus(
  id: number,
  response: adminProto.RaftStatusResponse | undefined,
  leader: adminProto.RaftStatusResponse | undefined,
): RaftReplicaStatus {
  if (response === undefined) {
    return {
      id,
      role: 'unknown',
      up: false,
      lastIndex: -1,
      commitIndex: -1,
      appliedIndex: -1,
      digest: '',
      ...(leader?.connectedIds.includes(id) === true && { connected: true as const }),
    };
  }
  const { role, lastIndex, commitIndex, appliedIndex, digest, installedBytes } = response;
  const { missingArchiveFiles } = response;
  const recovery = ['', 'none'].includes(response.recovery)
    ? leader?.recovering.find(({ nodeId }) => nodeId === id)?.recovery
    : response.recovery;
  return {
    id,
    role: role as ReplicaRole,
    up: true,
    lastIndex,
    commitIndex,
    appliedIndex,
    digest,
    ...(recovery === undefined ? {} : { recovery }),
    ...(installedBytes === 0 ? {} : { installedBytes }),
    ...(missingArchiveFiles > 0 && { missingArchiveFiles }),
  };
}
