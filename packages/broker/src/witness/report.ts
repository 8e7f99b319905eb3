import { EMPTY_REPORT, type MemberReport } from '@raftmq/protocol';
import { type WitnessDriver } from '@raftmq/raft';
import { MemberReports, type MemberReportsOptions } from '../cluster/replicas/member-reports.js';
import { HANGING_MS } from '../maintenance/health/disk-findings.js';

/** The reports of a witness. */
export function witnessReports(
  nodeId: number,
  driver: WitnessDriver,
  { transport, clock }: Pick<MemberReportsOptions, 'transport' | 'clock'>,
): MemberReports {
  const own = (): MemberReport => witnessReport(nodeId, driver);
  return new MemberReports({ own, transport, leaseMs: driver.leaseMs, clock });
}

function witnessReport(nodeId: number, driver: WitnessDriver): MemberReport {
  const { term, leaderId, participates, mark, diskWaitMs } = driver.status();
  return {
    ...EMPTY_REPORT,
    nodeId,
    isWitness: true,
    term,
    leaderId: leaderId ?? -1,
    isDiskHanging: diskWaitMs >= HANGING_MS,
    recovery: participates ? 'none' : 'lost-disk',
    markTerm: mark.term,
    markIndex: mark.index,
    soleId: mark.soleId ?? -1,
  };
}
