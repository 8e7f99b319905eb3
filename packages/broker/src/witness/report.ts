import { EMPTY_REPORT, type MemberReport } from '@raftmq/protocol';
import { type WitnessDriver } from '@raftmq/raft';

/** What a witness tells a replica that has no leader. */
export function witnessReport(
  nodeId: number,
  driver: Pick<WitnessDriver, 'status'>,
  connectedIds: readonly number[],
): MemberReport {
  const { term, leaderId, participates, mark } = driver.status();
  return {
    ...EMPTY_REPORT,
    nodeId,
    isWitness: true,
    term,
    leaderId: leaderId ?? -1,
    connectedIds,
    recovery: participates ? 'none' : 'lost-disk',
    markTerm: mark.term,
    markIndex: mark.index,
    soleId: mark.soleId ?? -1,
  };
}
