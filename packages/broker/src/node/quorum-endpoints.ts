import { formatHostPort } from '@raftmq/base';
import { MEMBERSHIP_PATH, type MembershipReport } from '@raftmq/protocol';
import { namedMembers } from '@raftmq/raft';
import { type adminProto } from '@raftmq/rpc';
import { adminStub } from '../cluster/peers/peer-calls.js';
import { type FailoverCheck } from '../cluster/replicas/failover-check.js';
import { type MemberReports } from '../cluster/replicas/member-reports.js';
import { type MessagingService } from '../leader/messaging-service.js';
import { type ApiServices } from '../api/common/services.js';
import { StopCheck } from '../maintenance/stopping/stop-check.js';
import { type Replica } from './replica.js';
import { type NodeContext } from './context.js';

const STATUS_TIMEOUT_MS = 2_000;

interface QuorumParts extends NodeContext {
  readonly replica: Replica;
  readonly messaging: MessagingService;
  readonly services: ApiServices;
  readonly reports: MemberReports;
  readonly failover: FailoverCheck;
  readonly draining: () => boolean;
}

/** The status of another replica of this broker group; null if it does not respond. */
export async function replicaStatus(
  { settings, addresses, services }: Pick<QuorumParts, 'settings' | 'addresses' | 'services'>,
  nodeId: number,
): Promise<adminProto.RaftStatusResponse | null> {
  const peer = addresses.forPeers().find((one) => one.nodeId === nodeId);
  if (peer === undefined) return null;
  const deadlineMs = Date.now() + STATUS_TIMEOUT_MS;
  const status = await adminStub(services.channel(formatHostPort(peer.host, peer.port)))
    .unary('GetRaftStatus', { withoutDigest: true, checkStop: false }, { deadlineMs })
    .catch(() => null);
  // A cached address may belong to another broker by now.
  return status?.brokerGroup === settings.brokerGroup && status.nodeId === nodeId ? status : null;
}

export function openStopCheck(parts: QuorumParts): StopCheck {
  const { settings, replica, draining, clock, logger } = parts;
  return new StopCheck({
    status: () => replica.driver.status(),
    statusOf: (nodeId) => replicaStatus(parts, nodeId),
    reports: () => parts.failover.collect(),
    olderIds: () => parts.reports.olderIds,
    draining,
    maxLagEntries: settings.maxReadyLagEntries,
    clock,
    logger,
  });
}

/** `/stopz` and `/membership` of the metrics port. */
export function quorumEndpoints(
  parts: QuorumParts,
  check: StopCheck,
): ReadonlyMap<string, () => Promise<{ status: number; body: object }>> {
  const mayStop = async (): Promise<{ status: number; body: object }> => {
    const reason = await check.obstacle();
    return { status: reason === null ? 200 : 503, body: { mayStop: reason === null, reason } };
  };
  return new Map([
    ['/stopz', mayStop],
    [MEMBERSHIP_PATH, () => Promise.resolve({ status: 200, body: membershipOf(parts) })],
  ]);
}

function membershipOf({ settings, replica, messaging }: QuorumParts): MembershipReport {
  const { id, term, leaderId, commitIndex, recovery, members } = replica.driver.status();
  const { membership } = replica.log;
  const witness = membership?.witness;
  return {
    brokerGroup: settings.brokerGroup,
    nodeId: id,
    term,
    leaderId,
    commitIndex,
    participates: recovery !== 'lost-disk' && members.length > 0,
    isLogged: namedMembers(membership) !== null,
    members: members.map((member) => ({ id: member.id, voter: member.voter })),
    ...(witness && { witness: { id: witness.id, voter: witness.voter } }),
    removed: membership?.removed ?? [],
    brokerGroups: messaging.metadata.brokerGroups().map(({ name }) => name),
  };
}
