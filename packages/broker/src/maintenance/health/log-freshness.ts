import { type UserFreshness } from '@raftmq/auth';
import { PeriodicTask, type Clock } from '@raftmq/base';
import { type RaftStatus } from '@raftmq/raft';

type Status = Pick<
  RaftStatus,
  'role' | 'writable' | 'leaderId' | 'leaderCommitIndex' | 'appliedIndex'
> &
  Partial<Pick<RaftStatus, 'isWithoutMaster'>>;

const SAMPLE_MS = 50;
const STALE_MS_MIN = 5_000;
/** An election, and a second one after a split vote, end within this many election timeouts. */
const ELECTION_TIMEOUTS = 5;
/** Long enough to restart a master or to promote its slave. The user guide states this time. */
const SLAVE_TRUST_MS = 3_600_000;

/**
 * Tracks how old this replica's state may be: the last time at which it had a leader, and for which
 * it has applied everything that the leader had committed. The users are current while that time is
 * recent. A slave without a master has to serve consumers, so it trusts its users for longer.
 */
export class LogFreshness {
  readonly #status: () => Status;
  readonly #clock: Clock;
  readonly #staleMs: number;
  #currentAtMs = -Infinity;
  #withoutMasterAtMs = -Infinity;
  /** See {@link confirm}. A slave that starts alone cannot tell how old its users are. */
  #confirmedAtMs: number;
  /** A commit index of the leader that is not applied yet, and when it was seen. */
  #target: { readonly index: number; readonly atMs: number } | null = null;
  readonly task: PeriodicTask;

  constructor(status: () => Status, clock: Clock, electionTimeoutMs: number) {
    this.#status = status;
    this.#clock = clock;
    this.#confirmedAtMs = clock.monotonicMs();
    this.#staleMs = Math.max(STALE_MS_MIN, ELECTION_TIMEOUTS * electionTimeoutMs);
    this.task = new PeriodicTask({ clock, intervalMs: SAMPLE_MS, run: () => this.#sample() });
  }

  get isCurrent(): boolean {
    return this.#clock.monotonicMs() - this.#currentAtMs < this.#staleMs;
  }

  get ofUsers(): UserFreshness {
    if (this.isCurrent) return 'current';
    const nowMs = this.#clock.monotonicMs();
    // A slave whose master has returned needs a moment to catch up.
    const isWithoutMaster = nowMs - this.#withoutMasterAtMs < this.#staleMs;
    const ageMs = nowMs - Math.max(this.#currentAtMs, this.#confirmedAtMs);
    return isWithoutMaster && ageMs < SLAVE_TRUST_MS ? 'trusted' : 'outdated';
  }

  /** This replica has just read the users of a broker that is current. */
  confirm(): void {
    this.#confirmedAtMs = this.#clock.monotonicMs();
  }

  #sample(): void {
    const status = this.#status();
    if (status.isWithoutMaster === true) this.#withoutMasterAtMs = this.#clock.monotonicMs();
    const { role, writable, leaderId, leaderCommitIndex: index, appliedIndex } = status;
    const isLed = role === 'leader' ? writable : leaderId !== null && index > 0;
    if (this.#target !== null && appliedIndex >= this.#target.index) {
      this.#currentAtMs = this.#target.atMs;
      this.#target = null;
    }
    if (!isLed) return;
    const atMs = this.#clock.monotonicMs();
    if (appliedIndex >= index) this.#currentAtMs = atMs;
    else this.#target ??= { index, atMs };
  }
}
