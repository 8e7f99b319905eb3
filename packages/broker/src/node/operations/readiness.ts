import { type NodeId, type RecoveryKind, type RoleStatus } from '@raftmq/raft';

/** What readiness is judged by. */
export interface ReadinessSource {
  readonly role: () => RoleStatus;
  readonly recovery: () => RecoveryKind;
  readonly isVoter: () => boolean;
  /** Replicas of the group that this one is not connected to. */
  readonly missing: () => readonly NodeId[];
  /** Bytes that came so far of a state that this replica takes over; null = it does not. */
  readonly installedBytes: () => number | null;
  /** Why that has to wait; null = it does not. */
  readonly installObstacle: () => string | null;
  readonly commitIndex: () => number;
  readonly appliedIndex: () => number;
  /** Why a new broker group does not serve yet; null = it does. */
  readonly joinsAfter: () => string | null;
  readonly diskRefusing: () => boolean;
  readonly draining: () => boolean;
  readonly lagEntriesMax: number;
}

/** Why a replica is not ready, by a fixed word and in a sentence. */
export interface UnreadyReason {
  readonly reason:
    | 'joining'
    | 'no-leader'
    | 'learning'
    | 'recovering'
    | 'installing'
    | 'catching-up'
    | 'behind'
    | 'disk-full'
    | 'draining';
  readonly detail: string;
}

/**
 * Judges whether clients should be sent here. A replica is ready when it knows a leader (or is a writable one), has once
 * since its start applied all that was committed, keeps up, has a full vote, has disk space, and does not stop.
 */
export class Readiness {
  readonly #source: ReadinessSource;
  #caughtUp = false;

  constructor(source: ReadinessSource) {
    this.#source = source;
  }

  /** @returns nothing when ready */
  reasons(): readonly UnreadyReason[] {
    const { role, commitIndex, appliedIndex, diskRefusing, draining, lagEntriesMax } = this.#source;
    const reasons: UnreadyReason[] = [];
    const status = role();
    const lag = Math.max(0, commitIndex() - appliedIndex());
    const led = status.role === 'leader' ? status.writable : status.leaderId !== null;
    if (!led) {
      const detail =
        status.role === 'leader'
          ? 'this replica is elected, and serves when it has applied its log'
          : `no leader is known in term ${status.term}`;
      reasons.push({ reason: 'no-leader', detail });
    } else if (lag === 0 && commitIndex() > 0) {
      this.#caughtUp = true;
    }
    if (!this.#source.isVoter()) {
      const detail = led
        ? 'this replica gets the log of its group, and votes when it has caught up'
        : 'this replica waits for "raftmq raft add" or "raftmq raft replace"';
      reasons.push({ reason: 'learning', detail });
    }
    const recovering = this.#recovering(led);
    if (recovering !== null) reasons.push({ reason: 'recovering', detail: recovering });
    const installedBytes = this.#source.installedBytes();
    const installObstacle = this.#source.installObstacle();
    if (installObstacle !== null) {
      reasons.push({ reason: 'disk-full', detail: installObstacle });
      // Who lets a full disk pass must not take this replica for a whole one.
      reasons.push({
        reason: 'installing',
        detail: 'it waits for room for the state of the leader',
      });
    } else if (installedBytes !== null) {
      reasons.push({
        reason: 'installing',
        detail:
          'the log of the leader no longer reaches back to what this replica has: it takes over the state, ' +
          `${installedBytes} bytes came so far`,
      });
    }
    if (!this.#caughtUp) {
      const detail =
        commitIndex() > 0 && (led || lag > 0)
          ? `${lag} committed entries are not applied yet since the start`
          : 'no leader has told yet since the start what is committed';
      reasons.push({ reason: 'catching-up', detail });
    } else if (lag > lagEntriesMax) {
      reasons.push({
        reason: 'behind',
        detail: `${lag} committed entries are not applied yet; at most ${lagEntriesMax} may be`,
      });
    }
    const joinsAfter = this.#source.joinsAfter();
    if (joinsAfter !== null) {
      const detail = `this broker group is new, and has yet to take over topics and consumer groups: ${joinsAfter}`;
      reasons.push({ reason: 'joining', detail });
    }
    if (diskRefusing())
      reasons.push({
        reason: 'disk-full',
        detail: 'the disk is above the upper mark; sends are refused',
      });
    if (draining()) reasons.push({ reason: 'draining', detail: 'the process is stopping' });
    return reasons;
  }

  /** A group that is restarted one by one must not go on before this one's vote counts again. */
  #recovering(led: boolean): string | null {
    const recovery = this.#source.recovery();
    if (recovery === 'none') return null;
    if (recovery === 'lost-disk')
      return 'this replica is new to its group, lost its disk, or runs on a copy of it: it waits for a leader to admit it';
    const why = 'the end of the log may be missing after a power cut or a disk error';
    if (led) return `${why}: the leader brings this replica up to date`;
    const missing = this.#source.missing();
    const which = missing.length === 0 ? 'all are there' : `not there: ${missing.join(', ')}`;
    return `${why}: without a leader, one is elected when all replicas are there (${which})`;
  }
}
