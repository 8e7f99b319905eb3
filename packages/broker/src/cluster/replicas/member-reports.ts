/*
 * The reports that the members of a broker group exchange over their Raft connections. The recovery
 * plan (ADR 0109) and the risks of single failures (ADR 0111) follow from them.
 *
 * A request leaves on this member's connection, and the response returns on that of the peer, so
 * each exchange also exercises both directions.
 */
import { type Clock } from '@raftmq/base';
import { decodeMemberReport, EMPTY_REPORT, type MemberReport } from '@raftmq/protocol';
import {
  REPORTS_VERSION,
  type LogStorage,
  type Member,
  type RaftDriver,
  type TcpTransport,
} from '@raftmq/raft';

type ReportTransport = Pick<TcpTransport, 'connectedIds' | 'askReport' | 'versionOf'>;

export interface ReplicaReportOptions {
  readonly driver: Pick<RaftDriver, 'status' | 'acknowledgesEarly' | 'copiesMin' | 'leaseMs'>;
  readonly log: Pick<LogStorage, 'membership' | 'termAt'>;
  /** The parts of the report that Raft does not know. */
  readonly facts: () => Pick<
    MemberReport,
    | 'address'
    | 'lastStoredAtMs'
    | 'missingArchiveFiles'
    | 'isHeld'
    | 'isDiskHanging'
    | 'isDiskFull'
    | 'isStopping'
  >;
}

export interface MemberReportsOptions {
  /** This member's report, apart from its connections. */
  readonly own: () => MemberReport;
  readonly transport: ReportTransport;
  /** A slower exchange would not keep the lease of a leader. */
  readonly leaseMs: number;
  readonly clock: Pick<Clock, 'monotonicMs'>;
}

/** One late response may be due to a pause of either process. */
const MISSES_MAX = 2;

/** Collects the reports of a broker group, and records which peers respond in time. */
export class MemberReports {
  readonly #options: MemberReportsOptions;
  /** By peer: the consecutive requests without a response in time. */
  readonly #misses = new Map<number, number>();

  constructor(options: MemberReportsOptions) {
    this.#options = options;
  }

  own(): MemberReport {
    const { own, transport } = this.#options;
    const { connectedIds } = transport;
    // A witness with the data of another history responds, but gets no Raft messages.
    const reachedIds = connectedIds.filter(
      (id) => transport.versionOf(id) !== null && (this.#misses.get(id) ?? 0) < MISSES_MAX,
    );
    return { ...own(), connectedIds, reachedIds };
  }

  /** The connected peers whose build gives no reports. */
  get olderIds(): number[] {
    const { transport } = this.#options;
    return transport.connectedIds.filter((id) => (transport.versionOf(id) ?? 0) < REPORTS_VERSION);
  }

  /** The reports of the connected peers that respond. Never rejects. */
  async ofPeers(): Promise<MemberReport[]> {
    const asked = this.#options.transport.connectedIds.map((peer) => this.ask(peer, false));
    return (await Promise.all(asked)).flatMap((one) => one ?? []);
  }

  /** See `TcpTransport.askReport`. Never rejects. */
  async ask(peer: number, stopsVoting: boolean): Promise<MemberReport | null> {
    const { transport, leaseMs, clock } = this.#options;
    const askedAtMs = clock.monotonicMs();
    const json = await transport.askReport(peer, stopsVoting);
    const isMissed = json === null || clock.monotonicMs() - askedAtMs >= leaseMs;
    if (!isMissed || !transport.connectedIds.includes(peer)) this.#misses.delete(peer);
    else if (!this.olderIds.includes(peer))
      this.#misses.set(peer, (this.#misses.get(peer) ?? 0) + 1);
    try {
      const report = json === null ? null : decodeMemberReport(json);
      return report?.nodeId === peer ? report : null;
    } catch {
      // The member then counts as one that runs without a usable connection.
      return null;
    }
  }
}

/** See {@link MemberReportsOptions.own}. */
export function replicaReport({ driver, log, facts }: ReplicaReportOptions): MemberReport {
  const status = driver.status();
  const { members, term, recovery, firstIndex, lastIndex } = status;
  const { witness, removed = [] } = log.membership ?? {};
  const idsOf = (matches: (member: Member) => boolean): number[] =>
    members.filter(matches).map(({ id }) => id);
  const known = facts();
  return {
    ...EMPTY_REPORT,
    ...known,
    // A deposed leader appends until its lease ends, while its successor already acknowledges.
    lastStoredAtMs: Math.max(0, Math.floor(known.lastStoredAtMs - driver.leaseMs)),
    nodeId: status.id,
    term,
    leaderId: status.hasLeader ? status.leaderId! : -1,
    recovery,
    firstIndex,
    lastIndex,
    lastTerm: log.termAt(lastIndex),
    isDamaged: status.repair?.isBlocking === true,
    isInstalling: status.installedBytes !== null,
    stateIndex: status.stateIndex ?? -1,
    acknowledgesEarly: driver.acknowledgesEarly,
    copiesMin: driver.copiesMin,
    voters: idsOf(({ voter }) => voter),
    learners: idsOf(({ voter, slave }) => !voter && slave === undefined),
    slaveId: idsOf(({ slave }) => slave !== undefined)[0] ?? -1,
    witnessId: witness?.id ?? -1,
    isWitnessVoter: witness?.voter === true,
    removedIds: removed,
    soleId: status.witness?.soleId === status.id ? status.id : -1,
  };
}
