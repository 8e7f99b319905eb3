import { type GroupInfo, type RaftGroupStatus, type RaftReplicaStatus } from './model.js';
import { type WireBrokerGroups, type WireRaftStatus } from './wire.js';

/** A broker group as one of its replicas describes it. */
export function groupOf(status: WireRaftStatus, askedAddress: string): GroupInfo {
  const replicas = status.replicas.map(({ nodeId, grpcAddress }) => ({
    nodeId,
    grpcAddress,
    remotingAddress: '',
    metricsAddress: '',
  }));
  const own = {
    nodeId: status.nodeId,
    grpcAddress: askedAddress,
    remotingAddress: '',
    metricsAddress: '',
  };
  return {
    cluster: status.cluster,
    group: status.group,
    term: status.term,
    leaderId: status.leaderId,
    replicas: replicas.length === 0 ? [own] : replicas,
  };
}

/** A broker group of which no replica is registered. */
export function downGroup(
  cluster: string,
  group: string,
  replicas: WireBrokerGroups['groups'][number]['replicas'],
): GroupInfo {
  const shown = replicas.map(({ nodeId, grpcAddress }) => ({
    nodeId,
    grpcAddress,
    remotingAddress: '',
    metricsAddress: '',
  }));
  return { cluster, group, term: 0, leaderId: -1, replicas: shown, isDown: true };
}

/** Addresses of its replicas, the leader's first. */
export function leaderFirst(group: GroupInfo): readonly string[] {
  const { leaderId, replicas } = group;
  return [...replicas]
    .sort((a, b) => Number(b.nodeId === leaderId) - Number(a.nodeId === leaderId))
    .map((replica) => replica.grpcAddress)
    .filter((address) => address !== '');
}

/** Whom to believe about the members: a replica that is behind may know those of long ago. */
export function bestInformed(
  responses: ReadonlyMap<number, WireRaftStatus>,
): WireRaftStatus | undefined {
  return [...responses.values()].sort((a, b) => b.commitIndex - a.commitIndex)[0];
}

/** The newest term wins: a replica that was cut off may still believe in an older leader. */
export function summarize(
  group: GroupInfo,
  ids: readonly number[],
  responses: ReadonlyMap<number, WireRaftStatus>,
): RaftGroupStatus {
  let term = -1;
  let leaderId = -1;
  for (const response of responses.values()) {
    if (response.term < term || (response.term === term && response.leaderId < 0)) continue;
    term = response.term;
    leaderId = response.leaderId;
  }
  if (responses.size === 0) ({ term, leaderId } = group);
  const best = bestInformed(responses);
  const isLearner = (id: number): boolean =>
    best !== undefined &&
    !best.voters.includes(id) &&
    best.replicas.some(({ nodeId }) => nodeId === id);
  return {
    group: group.group,
    term,
    leader: leaderId,
    replicas: ids.map((id) => ({
      ...replicaStatus(id, responses.get(id)),
      ...(isLearner(id) ? { learner: true as const } : {}),
    })),
  };
}

function replicaStatus(id: number, response: WireRaftStatus | undefined): RaftReplicaStatus {
  if (response === undefined) {
    return {
      id,
      role: 'unknown',
      up: false,
      lastIndex: -1,
      commitIndex: -1,
      appliedIndex: -1,
      digest: '',
    };
  }
  const { role, lastIndex, commitIndex, appliedIndex, digest, recovery, installedBytes } = response;
  return {
    id,
    role,
    up: true,
    lastIndex,
    commitIndex,
    appliedIndex,
    digest,
    ...(recovery === '' || recovery === 'none' ? {} : { recovery }),
    ...(installedBytes === 0 ? {} : { installedBytes }),
  };
}
