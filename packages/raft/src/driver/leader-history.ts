import { type Clock, type Logger, type GroupMs } from '@raftmq/base';
import { type Input, type NodeId } from '../core/types.js';

/**
 * Why a leader's term ended, as seen locally. Only that leader sees `stalled` and `no-majority`.
 */
type Cause =
  'start' | 'handed-over' | 'connection-lost' | 'silent' | 'no-majority' | 'stalled' | 'outvoted';

export interface LeaderChange {
  readonly term: number;
  readonly leaderId: NodeId;
  /** The previous known leader; both fields are -1 if there was none since startup. */
  readonly previousTerm: number;
  readonly previousId: NodeId;
  readonly cause: Cause;
  /** When this replica learned of the new leader, in Unix milliseconds. */
  readonly electedAtMs: GroupMs;
  /** How long this replica had no leader before that. */
  readonly leaderlessMs: number;
}

interface ReplicaState {
  readonly term: number;
  readonly leaderId: NodeId | null;
}

/** Keeps the leader changes across restarts. */
export interface LeaderChangeStore {
  /** The changes that earlier runs saved, oldest first. */
  readonly saved: readonly LeaderChange[];
  /** Replaces the saved changes in the background. A failure must not affect the replica. */
  save(changes: readonly LeaderChange[]): void;
}

interface LeaderHistoryOptions {
  readonly id: NodeId;
  readonly clock: Pick<Clock<GroupMs>, 'wallMs'>;
  readonly logger: Logger;
  readonly leaderChangeStore?: LeaderChangeStore;
}

const CHANGES_MAX = 256;

/** Records recent leader changes and their causes. It only observes the core. */
export class LeaderHistory {
  /** Oldest first. */
  changes: readonly LeaderChange[];
  readonly #options: LeaderHistoryOptions;
  #term = -1;
  #leaderId = -1;
  /** Null while the recorded leader is current. */
  #cause: Cause | null = 'start';
  /** When the recorded leader was last heard from. */
  #aliveAtMs: number | null = null;
  #stalledAtMs = -1;

  constructor(options: LeaderHistoryOptions) {
    this.#options = options;
    this.changes = options.leaderChangeStore?.saved ?? [];
  }

  /** Records that the event loop was blocked until `nowMs`. */
  stalled(nowMs: number): void {
    this.#stalledAtMs = nowMs;
  }

  /**
   * Call after each step of the core.
   * @param nowMs the monotonic clock
   */
  stepped(input: Input, { term, leaderId }: ReplicaState, nowMs: number): void {
    const { id, clock, logger } = this.#options;
    if (term === this.#term && leaderId === this.#leaderId) {
      this.#cause = null;
      if (leaderId === id || (input.kind === 'message' && input.message.from === leaderId))
        this.#aliveAtMs = nowMs;
      return;
    }
    if (this.#cause === null) {
      this.#cause = this.#causeOf(input, term, nowMs);
      // Only for these causes is the exact end of the leadership known.
      if (this.#cause === 'handed-over' || this.#cause === 'connection-lost')
        this.#aliveAtMs = nowMs;
    }
    this.#aliveAtMs ??= nowMs;
    if (leaderId === null) return;
    const change = {
      term,
      leaderId,
      previousTerm: this.#term,
      previousId: this.#leaderId,
      cause: this.#cause,
      leaderlessMs: Math.round(nowMs - this.#aliveAtMs),
    };
    logger.info(change, 'leader changed');
    this.#record({ ...change, electedAtMs: Math.round(clock.wallMs()) });
    this.#term = term;
    this.#leaderId = leaderId;
    this.#cause = null;
    this.#aliveAtMs = nowMs;
  }

  #record(change: LeaderChange): void {
    // After a restart, the replica may find the leader whose election it has already recorded.
    if (this.changes.at(-1)?.term === change.term) return;
    this.changes = [...this.changes, change].slice(-CHANGES_MAX);
    this.#options.leaderChangeStore?.save(this.changes);
  }

  #causeOf(input: Input, term: number, nowMs: number): Cause {
    const message = input.kind === 'message' ? input.message : null;
    if (message?.kind === 'timeout-now' || (message?.kind === 'vote-request' && message.transfer))
      return 'handed-over';
    const led = this.#leaderId === this.#options.id;
    if (led && this.#stalledAtMs === nowMs) return 'stalled';
    if (term > this.#term) return 'outvoted';
    if (led) return 'no-majority';
    return input.kind === 'peer-lost' ? 'connection-lost' : 'silent';
  }
}
