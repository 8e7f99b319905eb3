import { type Clock, type Logger } from '@raftmq/base';
import { type Input, type NodeId } from '../core/types.js';

/** What one replica saw of the end of a leader. `stalled` and `no-majority` are known to that leader alone. */
type Cause =
  'start' | 'handed-over' | 'connection-lost' | 'silent' | 'no-majority' | 'stalled' | 'outvoted';

export interface LeaderChange {
  readonly term: number;
  readonly leaderId: NodeId;
  /** The leader that this replica knew before; both -1 when it knew none since its start. */
  readonly previousTerm: number;
  readonly previousId: NodeId;
  readonly cause: Cause;
  /** Unix milliseconds at which this replica heard of the new one. */
  readonly electedAtMs: number;
  /** Time before that in which it had none. */
  readonly leaderlessMs: number;
}

interface ReplicaState {
  readonly term: number;
  readonly leaderId: NodeId | null;
}

interface LeaderHistoryOptions {
  readonly id: NodeId;
  readonly clock: Pick<Clock, 'wallMs'>;
  readonly logger: Logger;
}

const CHANGES_MAX = 32;

/** Why leaders changed, told by the input that ended each of them. It only watches the core, and is not saved. */
export class LeaderHistory {
  /** Oldest first. */
  readonly changes: LeaderChange[] = [];
  readonly #options: LeaderHistoryOptions;
  #term = -1;
  #leaderId = -1;
  /** null while that leader is followed. */
  #cause: Cause | null = 'start';
  /** Its last sign of life. */
  #aliveAtMs: number | null = null;
  #stalledAtMs = -1;

  constructor(options: LeaderHistoryOptions) {
    this.#options = options;
  }

  /** The event loop stood still until `nowMs`. */
  stalled(nowMs: number): void {
    this.#stalledAtMs = nowMs;
  }

  /** After each step of the core. @param nowMs monotonic */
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
      // Of the other ends nobody knows the moment.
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
    logger.info(change, 'the group has a new leader');
    if (this.changes.length === CHANGES_MAX) this.changes.shift();
    this.changes.push({ ...change, electedAtMs: Math.round(clock.wallMs()) });
    this.#term = term;
    this.#leaderId = leaderId;
    this.#cause = null;
    this.#aliveAtMs = nowMs;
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
