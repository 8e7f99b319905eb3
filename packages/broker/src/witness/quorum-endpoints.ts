import { failureRisks, stopObstacleOf } from '@raftmq/protocol';
import { type MemberReports } from '../cluster/replicas/member-reports.js';

type Reports = Pick<MemberReports, 'own' | 'ofPeers' | 'olderIds'>;

/** The stop check on the metrics port. */
export function quorumEndpoints(
  reports: Reports,
): ReadonlyMap<string, () => Promise<{ status: number; body: object }>> {
  const check = async (): Promise<{ status: number; body: object }> => {
    const reason = await obstacleOf(reports);
    return { status: reason === null ? 200 : 503, body: { mayStop: reason === null, reason } };
  };
  return new Map([['/stopz', check]]);
}

async function obstacleOf(reports: Reports): Promise<string | null> {
  const own = reports.own();
  const { nodeId, leaderId, soleId, recovery } = own;
  // Without a leader, there is no quorum to keep.
  if (leaderId < 0 || recovery !== 'none') return null;
  if (soleId >= 0) return `replica ${soleId} commits only with this witness`;
  const [olderId] = reports.olderIds;
  if (olderId !== undefined)
    return `replica ${olderId} runs an older version, which does not report its state to a witness: upgrade it first, or stop this witness by hand if "raftmq doctor" finds no problem`;
  const others = await reports.ofPeers();
  if (!others.some((one) => one.nodeId === leaderId)) return `replica ${leaderId} does not respond`;
  // A follower that lags far behind has made its leader the sole copy.
  const risks = failureRisks([...others, own], Infinity);
  return stopObstacleOf(risks.find((risk) => risk.nodeId === nodeId));
}
