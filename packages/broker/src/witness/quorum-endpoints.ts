import { failureRisks, stopObstacleOf } from '@raftmq/protocol';
import { type MemberReports } from '../cluster/replicas/member-reports.js';

/** The stop check on the metrics port. */
export function quorumEndpoints(
  reports: MemberReports,
): ReadonlyMap<string, () => Promise<{ status: number; body: object }>> {
  const check = async (): Promise<{ status: number; body: object }> => {
    const reason = await obstacleOf(reports);
    return { status: reason === null ? 200 : 503, body: { mayStop: reason === null, reason } };
  };
  return new Map([['/stopz', check]]);
}

async function obstacleOf(reports: MemberReports): Promise<string | null> {
  const own = reports.own();
  const { nodeId, leaderId, soleId, recovery } = own;
  // Without a leader, there is no quorum to keep.
  if (leaderId < 0 || recovery !== 'none') return null;
  if (soleId >= 0) return `replica ${soleId} commits only with this witness`;
  if (reports.olderIds.length > 0) return null;
  const others = await reports.ofPeers();
  if (!others.some((one) => one.nodeId === leaderId)) return `replica ${leaderId} does not respond`;
  const stopping = others.find(({ isStopping }) => isStopping);
  if (stopping !== undefined) return `replica ${stopping.nodeId} is stopping`;
  // A follower that lags far behind has made its leader the sole copy.
  const risks = failureRisks([...others, own], Infinity);
  return stopObstacleOf(risks.find((risk) => risk.nodeId === nodeId));
}
