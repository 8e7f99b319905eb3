import {
  LogRateLimiter,
  type Clock,
  type Logger,
  gauge,
  type ProbedMetric,
  sleep,
} from '@raftmq/base';
import { EMPTY_REPORT, failureRisks, stopObstacleOf, type MemberReport } from '@raftmq/protocol';
import { type RaftStatus } from '@raftmq/raft';
import { type adminProto } from '@raftmq/rpc';

const RETRY_MS = 500;
const LOG_INTERVAL_MS = 30_000;
/** Longer than a DNS server usually caches the old address of a restarted replica. */
const UNCONFIRMED_MS = 45_000;

/** `waiting` for the quorum to allow a stop, or `stopping`: about to stop, or checking for it. */
type StopState = 'running' | 'waiting' | 'stopping';

/** The status of another replica. */
export type OtherReplica = Pick<
  adminProto.RaftStatusResponse,
  | 'term'
  | 'leaderId'
  | 'lastIndex'
  | 'connectedIds'
  | 'recovery'
  | 'installedBytes'
  | 'appliedIndex'
  | 'stopState'
  | 'storageCondition'
  | 'isDiskHanging'
  | 'witness'
>;

export interface StopCheckOptions {
  readonly status: () => Pick<
    RaftStatus,
    'id' | 'members' | 'leaderId' | 'recovery' | 'peersConnected' | 'witness'
  >;
  /** Resolves with null if the replica does not respond. */
  readonly statusOf: (nodeId: number) => Promise<OtherReplica | null>;
  /** See `FailoverCheck.collect`. */
  readonly reports: () => Promise<readonly MemberReport[]>;
  /** See `MemberReports.olderIds`. */
  readonly olderIds: () => readonly number[];
  readonly draining: () => boolean;
  readonly maxLagEntries: number;
  readonly clock: Clock;
  readonly logger: Logger;
}

interface Obstacle {
  readonly reason: string;
  /** No connected replica has confirmed that it keeps running. */
  readonly isUnconfirmed: boolean;
}

/**
 * Decides whether this replica may stop: whether its broker group survives its failure (ADR 0111), or
 * has no quorum to keep (ADR 0048), and whether no other replica may need its data for a repair.
 */
export class StopCheck {
  readonly #options: StopCheckOptions;
  #state: StopState = 'running';
  #shared: Promise<string | null> | null = null;

  constructor(options: StopCheckOptions) {
    this.#options = options;
  }

  get state(): StopState {
    return this.#options.draining() ? 'stopping' : this.#state;
  }

  /** Resolves with the reason not to stop now, or null. Concurrent callers share one check. */
  obstacle(): Promise<string | null> {
    this.#shared ??= this.#check()
      .then((obstacle) => obstacle?.reason ?? null)
      .finally(() => (this.#shared = null));
    return this.#shared;
  }

  /**
   * Resolves when this replica may stop, or after `timeoutMs`. The replica reports `stopping`
   * before it reads the state of the others, so of two replicas that check at the same time, at
   * least one sees the other.
   * @returns whether a check has allowed the stop
   */
  async wait(timeoutMs: number): Promise<boolean> {
    const { clock, logger, draining } = this.#options;
    const limiter = new LogRateLimiter(LOG_INTERVAL_MS);
    const startMs = clock.monotonicMs();
    let confirmedMs = startMs;
    while (timeoutMs > 0 && !draining()) {
      this.#state = 'stopping';
      const obstacle = await this.#check();
      if (obstacle === null) return true;
      const { reason, isUnconfirmed } = obstacle;
      const nowMs = clock.monotonicMs();
      if (!isUnconfirmed) confirmedMs = nowMs;
      // When a whole installation is deleted, the host names of the replicas disappear first.
      if (nowMs - startMs >= timeoutMs || nowMs - confirmedMs >= UNCONFIRMED_MS) {
        logger.warn({ reason }, 'stopping although the broker group may lose its quorum');
        break;
      }
      this.#state = 'waiting';
      if (limiter.pass(nowMs) !== null)
        logger.warn({ reason }, 'stop delayed to keep the quorum; still serving');
      await sleep(clock, RETRY_MS * (0.5 + Math.random()));
    }
    return false;
  }

  metrics(): ProbedMetric[] {
    return [
      gauge('raftmq_stop_waiting', '1 from a stop signal until the exit; see maxStopWaitMs.', () =>
        this.state === 'running' ? 0 : 1,
      ),
    ];
  }

  async #check(): Promise<Obstacle | null> {
    const { status, statusOf } = this.#options;
    const own = status();
    const voters = own.members.filter(({ voter }) => voter).map(({ id }) => id);
    const isPair = own.members.some(({ slave }) => slave !== undefined);
    const holders = isPair ? own.members.map(({ id }) => id) : voters;
    if (!holders.includes(own.id) || own.recovery === 'lost-disk') return null;
    const collecting = this.#options.reports();
    const others = await Promise.all(
      holders
        .filter((id) => id !== own.id && (!isPair || own.peersConnected.includes(id)))
        .map(async (id) => ({ id, other: await statusOf(id) })),
    );
    const present = others.filter(
      ({ id, other }) => other !== null || own.peersConnected.includes(id),
    );
    // If every running replica was told to stop, the whole broker group is meant to stop.
    const remaining = present.filter(({ other }) => !isLeaving(other));
    const isSoleLeader = own.leaderId === own.id && own.witness?.soleId === own.id;
    if (remaining.length === 0 && present.length > 0)
      return this.state !== 'running' || isPair
        ? null
        : { reason: 'every other running replica is stopping', isUnconfirmed: false };
    if (present.length === 0 && !isSoleLeader) return null;
    const repairs = others.flatMap(({ id, other }) => repairOf(id, other) ?? []);
    if (repairs.length > 0)
      return {
        reason: `${repairs.join('; ')}, and this replica may hold the only intact copy`,
        isUnconfirmed: false,
      };
    if (isPair || voters.length <= 1) return null;
    const electors = present.filter(({ other }) => other?.recovery !== 'lost-disk').length + 1;
    const hasWitness = own.witness?.voter === true;
    if (own.leaderId === null && !hasWitness && 2 * electors <= voters.length) return null;

    const collected = await collecting;
    const derived = [...new Set([...others.map(({ id }) => id), ...this.#options.olderIds()])]
      .filter((id) => !collected.some(({ nodeId }) => nodeId === id))
      .flatMap((id) => reportFromStatus(id, collected[0]!, own, others));
    // A shared report can predate this replica's own announcement, whereas the status cannot.
    const reports = [...collected, ...derived].map((report) => ({
      ...report,
      isStopping: others.some(
        ({ id, other }) => id === report.nodeId && other?.stopState === 'stopping',
      ),
    }));
    const risks = failureRisks(reports, this.#options.maxLagEntries);
    const reason = stopObstacleOf(risks.find(({ nodeId }) => nodeId === own.id));
    const isUnconfirmed = hasWitness
      ? !own.witness.isConnected
      : remaining.every(({ other }) => other === null);
    return reason === null ? null : { reason, isUnconfirmed };
  }
}

/** For a replica that this one reaches only at its client port, and a member of an older build. */
function reportFromStatus(
  nodeId: number,
  ownReport: MemberReport,
  own: ReturnType<StopCheckOptions['status']>,
  others: readonly { id: number; other: OtherReplica | null }[],
): MemberReport[] {
  const statusOf = (id: number | null): OtherReplica | null =>
    others.find((one) => one.id === id)?.other ?? null;
  if (nodeId === own.witness?.id) {
    const view = own.leaderId === own.id ? own.witness : statusOf(own.leaderId)?.witness;
    if (view?.isActive !== true) return [];
    const soleId = view.canFailOver ? -1 : own.leaderId!;
    const reachedIds = ownReport.voters;
    return [{ ...EMPTY_REPORT, nodeId, isWitness: true, recovery: 'none', reachedIds, soleId }];
  }
  const other = statusOf(nodeId);
  if (other === null) return [];
  const { term, leaderId, lastIndex, recovery, isDiskHanging, connectedIds, witness } = other;
  return [
    {
      ...ownReport,
      nodeId,
      leaderId,
      lastIndex,
      recovery,
      isDiskHanging,
      lastTerm: term,
      stateIndex: other.appliedIndex,
      isInstalling: other.installedBytes > 0,
      reachedIds: [...connectedIds, ...(witness?.isConnected === true ? [witness.id] : [])],
    },
  ];
}

function repairOf(id: number, other: OtherReplica | null): string | null {
  if (other === null || other.storageCondition === '') return null;
  const isRebuilding = other.storageCondition === 'rebuilding';
  return `replica ${id} ${isRebuilding ? 'is rebuilding its data' : 'has unrepaired damage'}`;
}

function isLeaving(other: OtherReplica | null): boolean {
  return other?.stopState === 'waiting' || other?.stopState === 'stopping';
}
