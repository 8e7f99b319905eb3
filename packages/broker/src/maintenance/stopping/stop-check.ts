import {
  LogRateLimiter,
  type Clock,
  type Logger,
  gauge,
  type ProbedMetric,
  sleep,
} from '@raftmq/base';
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
  | 'leaderId'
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
    'id' | 'members' | 'leaderId' | 'recovery' | 'commitIndex' | 'peersConnected' | 'witness'
  >;
  /** Resolves with null if the replica does not respond. */
  readonly statusOf: (nodeId: number) => Promise<OtherReplica | null>;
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
 * Decides whether this replica may stop: whether its broker group keeps a majority without it, or
 * has none to keep (docs/internals/adr/0048-kubernetes-changes.md), and whether no other replica
 * may need its data for a repair.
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
    const majority = Math.floor(voters.length / 2) + 1;
    const others = await Promise.all(
      holders
        .filter((id) => id !== own.id && (!isPair || own.peersConnected.includes(id)))
        .map(async (id) => {
          const other = await statusOf(id);
          return { id, other, problem: this.#problemOf(other, own.commitIndex) };
        }),
    );
    const present = others.filter(
      ({ id, other }) => other !== null || own.peersConnected.includes(id),
    );
    // If every running replica was told to stop, the whole broker group is meant to stop.
    const remaining = present.filter(({ other }) => !isLeaving(other));
    const isSoleLeader = own.leaderId === own.id && own.witness?.soleId === own.id;
    if (remaining.length === 0 && !(isSoleLeader && present.length === 0)) return null;
    const repairs = others.flatMap(({ id, other }) => repairOf(id, other) ?? []);
    if (repairs.length > 0)
      return {
        reason: `${repairs.join('; ')}, and this replica may hold the only intact copy`,
        isUnconfirmed: false,
      };
    if (isPair || voters.length <= 1) return null;
    if (own.witness?.voter === true) {
      const reason = witnessObstacle(own, others[0]!);
      return reason === null ? null : { reason, isUnconfirmed: !own.witness.isConnected };
    }
    const healthyCount = others.filter(({ problem }) => problem === null).length;
    if (healthyCount >= majority) return null;
    const electors = present.filter(({ other }) => other?.recovery !== 'lost-disk').length + 1;
    if (own.leaderId === null && electors < majority) return null;
    const problems = others.flatMap(({ id, problem }) =>
      problem === null ? [] : `replica ${id} ${problem}`,
    );
    return {
      reason: `only ${healthyCount} of ${voters.length} replicas would remain, and ${majority} are needed: ${problems.join('; ')}`,
      isUnconfirmed: remaining.every(({ other }) => other === null),
    };
  }

  /** Why the quorum cannot rely on another replica; null if it can. */
  #problemOf(other: OtherReplica | null, commitIndex: number): string | null {
    if (other === null) return 'does not respond';
    if (other.stopState === 'stopping') return 'is stopping';
    if (other.recovery !== 'none') return 'is recovering';
    if (other.installedBytes > 0) return 'is installing a snapshot';
    // It still applies the entries that the others commit, so it has no lag.
    if (other.isDiskHanging) return 'has a hanging disk';
    if (other.leaderId < 0) return 'knows no leader';
    const lag = commitIndex - other.appliedIndex;
    return lag > this.#options.maxLagEntries ? `is ${lag} entries behind` : null;
  }
}

/** Why the other replica and the witness could not go on without this replica; null if they could. */
function witnessObstacle(
  { id: ownId, leaderId, witness }: ReturnType<StopCheckOptions['status']>,
  { id, other, problem }: { id: number; other: OtherReplica | null; problem: string | null },
): string | null {
  const isLeader = leaderId === ownId;
  const view = isLeader ? witness : other?.witness;
  if (isLeader && witness?.soleId === ownId)
    return `only this replica has the newest messages: replica ${id} ${problem ?? 'is catching up'}`;
  if (problem !== null) return `only the witness would remain: replica ${id} ${problem}`;
  if (view?.isActive !== true) return `witness ${witness?.id} does not respond, or is not admitted`;
  return isLeader && !view.canFailOver ? `replica ${id} cannot take over yet` : null;
}

function repairOf(id: number, other: OtherReplica | null): string | null {
  if (other === null || other.storageCondition === '') return null;
  const isRebuilding = other.storageCondition === 'rebuilding';
  return `replica ${id} ${isRebuilding ? 'is rebuilding its data' : 'has unrepaired damage'}`;
}

function isLeaving(other: OtherReplica | null): boolean {
  return other?.stopState === 'waiting' || other?.stopState === 'stopping';
}
