/*
 * Background tasks and health of a running replica: readiness (`/readyz`), the findings of `raftmq
 * doctor`, the disk and memory watermarks (backpressure), and GC tuning.
 *
 * All of it is local to the replica and never writes to the Raft log. `node/broker.ts` starts the
 * tasks; `node/servers.ts` exposes readiness and findings.
 */

import { type RoleStatus, type RaftStatus } from '@raftmq/raft';
import { gauge, type ProbedMetric } from '@raftmq/base';

/** The inputs of the readiness check. */
export interface ReadinessSource {
  readonly role: () => RoleStatus;
  readonly raft: () => RaftStatus;
  /** Also true for a slave, which never votes. */
  readonly isVoter: () => boolean;
  /** Whether `brokerRole` is that of a master or slave. Default: false. */
  readonly isPaired?: () => boolean;
  /** See `Isolation`. Default: false. */
  readonly isIsolated?: () => boolean;
  /** See `FloatingAddress.isCutOff`. Default: false. */
  readonly isCutOff?: () => boolean;
  /** See `PairSupervisor.obstacle`. */
  readonly pairObstacle?: () => string | null;
  /** See `GroupRecovery.plan`. Default: null. */
  readonly advice?: () => { readonly reason: string; readonly remedy: string } | null;
  /** See `Completeness.awaited`. Default: null. */
  readonly shortfall?: () => { readonly kind: string; readonly detail: string } | null;
  /** Why a new broker group does not serve yet; null = it does. */
  readonly joinsAfter: () => string | null;
  /** False while access control refuses all clients. Default: true. */
  readonly knowsUsers?: () => boolean;
  readonly diskRefusing: () => boolean;
  readonly lacksOnlyInodes?: () => boolean;
  readonly draining: () => boolean;
  readonly lagEntriesMax: number;
}

/** Why a replica is not ready, by a fixed word and in a sentence. */
export interface UnreadyReason {
  readonly reason:
    | 'joining'
    | 'no-leader'
    | 'isolated'
    | 'learning'
    | 'recovering'
    | 'installing'
    | 'incomplete'
    | 'catching-up'
    | 'behind'
    | 'users-unknown'
    | 'disk-full'
    | 'draining';
  readonly detail: string;
  /** Replaces `detail` at `/readyz`, if that may have a path or the text of another server. */
  readonly publicDetail?: string;
  /** What to do, if that depends on the other members. */
  readonly remedy?: string;
}

/** The text of a reason for `/readyz`, which needs no credentials. */
export function publicText({
  reason,
  detail,
  publicDetail = detail,
  remedy,
}: UnreadyReason): string {
  return `${reason}: ${publicDetail}${remedy === undefined ? '' : `. To do: ${remedy}`}`;
}

/**
 * Decides whether clients should be sent here. A replica is ready if it knows a leader (or is a
 * writable one), has caught up once since startup, is not lagging, has a full vote, is complete, has disk space,
 * and is not shutting down.
 */
export class Readiness {
  readonly #source: ReadinessSource;
  /** The first commit index of a leader that a check has seen; 0 until then. */
  #firstLeaderIndex = 0;
  #caughtUp = false;

  constructor(source: ReadinessSource) {
    this.#source = source;
  }

  /** @returns nothing when ready */
  reasons(): readonly UnreadyReason[] {
    const { role, raft, diskRefusing, draining, lagEntriesMax } = this.#source;
    const { commitIndex, appliedIndex, installedBytes, installObstacle } = raft();
    const reasons: UnreadyReason[] = [];
    const status = role();
    const lag = Math.max(0, commitIndex - appliedIndex);
    // After a restart, the own commit index says nothing about what this replica has missed.
    const leaderIndex = raft().leaderCommitIndex;
    this.#firstLeaderIndex = Math.min(this.#firstLeaderIndex || leaderIndex, leaderIndex);
    const startLag = Math.max(lag, this.#firstLeaderIndex - appliedIndex);
    const advice = this.#source.advice?.() ?? null;
    const led =
      status.role === 'leader' ? status.writable : status.leaderId !== null && advice === null;
    if (!led) {
      reasons.push({
        reason: 'no-leader',
        ...this.#withoutLeader(status, advice?.reason),
        ...(advice && { remedy: advice.remedy }),
      });
      if (this.#source.isIsolated?.() === true)
        reasons.push({ reason: 'isolated', detail: 'a majority of the hosts is unreachable' });
    } else if (startLag === 0 && leaderIndex > 0) {
      this.#caughtUp = true;
    }
    if (this.#source.isCutOff?.() === true) {
      const detail = 'the leader or the holder of the floating address runs, but is unreachable';
      reasons.push({ reason: 'isolated', detail });
    }
    if (!this.#source.isVoter() && this.#source.isPaired?.() !== true) {
      const detail = led
        ? 'this replica is a learner, and becomes a voter when it has caught up'
        : 'this replica waits for "raftmq raft add" or "raftmq raft replace"';
      reasons.push({ reason: 'learning', detail });
    }
    const recovering = this.#recovering(led);
    if (recovering !== null) reasons.push({ reason: 'recovering', detail: recovering });
    if (installObstacle !== null) {
      reasons.push({
        reason: 'disk-full',
        detail: installObstacle,
        publicDetail: 'the disk has no space for a snapshot; see "raftmq doctor"',
      });
      // A caller that tolerates `disk-full` must still see that this replica is incomplete.
      reasons.push({
        reason: 'installing',
        detail: 'waiting for disk space for the snapshot from the leader',
      });
    } else if (installedBytes !== null) {
      reasons.push({
        reason: 'installing',
        detail:
          'this replica is behind the start of the log of the leader and is installing a snapshot, ' +
          `${installedBytes} bytes received so far`,
      });
    }
    const shortfall = this.#source.shortfall?.() ?? null;
    if (shortfall !== null && (shortfall.kind !== 'behind' || installedBytes === null)) {
      const reason = shortfall.kind === 'behind' ? 'installing' : 'incomplete';
      reasons.push({ reason, detail: `this replica ${shortfall.detail}` });
    }
    if (!this.#caughtUp) {
      const detail =
        startLag > 0 || leaderIndex > 0
          ? `${startLag} committed entries are not applied yet since the start`
          : 'no leader has sent its commit index since startup';
      reasons.push({ reason: 'catching-up', detail });
    } else if (lag > lagEntriesMax) {
      reasons.push({
        reason: 'behind',
        detail: `${lag} committed entries are not applied yet; at most ${lagEntriesMax} may be`,
      });
    }
    const joinsAfter = this.#source.joinsAfter();
    if (joinsAfter !== null) {
      const publicDetail =
        'this broker group is new, and has not yet synced topics and consumer groups';
      reasons.push({ reason: 'joining', detail: `${publicDetail}: ${joinsAfter}`, publicDetail });
    }
    if (this.#source.knowsUsers?.() === false) {
      const detail =
        'this replica does not know the current users, so it serves only its own diagnosis';
      reasons.push({ reason: 'users-unknown', detail });
    }
    if (diskRefusing())
      reasons.push({
        reason: 'disk-full',
        detail: `${this.#source.lacksOnlyInodes?.() === true ? 'inode' : 'disk'} usage is above diskRefusePercent; sends are refused`,
      });
    if (draining()) reasons.push({ reason: 'draining', detail: 'the process is stopping' });
    return reasons;
  }

  metrics(): ProbedMetric[] {
    return [
      gauge('raftmq_ready', '1 while /readyz says ready.', () =>
        this.reasons().length === 0 ? 1 : 0,
      ),
    ];
  }

  #withoutLeader({ role, term }: RoleStatus, cause?: string): Omit<UnreadyReason, 'reason'> {
    if (role === 'leader')
      return { detail: 'this replica is elected, and serves when it has applied its log' };
    const detail = this.#source.pairObstacle?.() ?? null;
    if (detail === null)
      return {
        detail: `no leader is known in term ${term}${cause === undefined ? '' : `: ${cause}`}`,
      };
    return { detail, publicDetail: 'the pair has no active master; see the log of this broker' };
  }

  /** A rolling restart must not continue until this replica's vote counts again. */
  #recovering(led: boolean): string | null {
    const { recovery, repair } = this.#source.raft();
    if (repair?.isBlocking === true)
      return 'the log is damaged: this replica fetches intact copies from the other replicas';
    if (recovery === 'none') return null;
    if (recovery === 'lost-disk')
      return 'this replica is new to its group, lost its disk, or runs on a copy of it: it waits for a leader to admit it';
    const why = 'the end of the log may be missing after a power loss or a disk error';
    return led ? `${why}: the leader brings this replica up to date` : why;
  }
}
