import { assert, LogRateLimiter, type CancelTimer, type Clock, type Logger } from '@raftmq/base';

/**
 * How much faster or slower than the monotonic clock group time may run, to come closer to the leader's wall clock. Enough
 * to follow any clock that a time service disciplines; so little that no wait is noticeably shorter or longer.
 */
export const SLEW_MAX = 0.001;
/** A wall clock that moves so much against the monotonic one was set, or the machine slept. */
const JUMP_MS = 1_000;
const LOG_INTERVAL_MS = 10_000;
/** What others tell is no older than this: if it seems so, it is another time. */
const LATE_MAX_MS = 5_000;
/** More than two monotonic clocks ever differ in their pace. */
const DRIFT_MAX = 0.05;
const LAG_INTERVAL_MS = 1_000;
/** A smaller change of the lag is not worth a write. */
const LAG_STEP_MS = 25;

/** Keeps, from one process to the next, what the group's time is behind the wall clock of the machine. */
export interface LagStore {
  readonly lagMs: number;
  saveLag(lagMs: number): Promise<void>;
}

/**
 * A clock whose wall time is the time of the broker group: it never jumps, whatever this machine's wall clock does
 * (`docs/adr/0013-group-time.md`).
 *
 *   the leader   goes on by its monotonic clock, and comes closer to its wall clock by at most 0.1 %
 *   a follower   has the time that its leader's requests tell, so that it can go on from there when it is elected
 *
 * A process that has heard neither a leader nor a voter that had begins with its wall clock, less the lag that the
 * process before it had, but not before the last entry of its log.
 */
export class GroupClock implements Clock {
  readonly #machine: Clock;
  readonly #logger: Logger;
  readonly #gate = new LogRateLimiter(LOG_INTERVAL_MS);
  #timeMs: number;
  #atMs: number;
  /** Another replica told the group's time. */
  #heardAtMs = -Infinity;
  #heardTerm = 0;
  /** What this machine's wall clock was ahead of its monotonic one at the last look. */
  #wallLeadMs: number;
  #sleptMs: number;
  /** Times that this machine's wall clock jumped. */
  jumps = 0;

  constructor(machine: Clock, logger: Logger) {
    this.#machine = machine;
    this.#logger = logger;
    this.#atMs = machine.monotonicMs();
    this.#timeMs = machine.wallMs();
    this.#wallLeadMs = this.#timeMs - this.#atMs;
    this.#sleptMs = machine.sleptMs?.() ?? 0;
  }

  monotonicMs(): number {
    return this.#machine.monotonicMs();
  }

  setTimer(delayMs: number, fire: () => void): CancelTimer {
    return this.#machine.setTimer(delayMs, fire);
  }

  /** Group time: milliseconds since 1970-01-01T00:00:00Z as the group counts them. */
  wallMs(): number {
    const nowMs = this.#machine.monotonicMs();
    const passedMs = nowMs - this.#atMs;
    assert(passedMs >= 0, 'monotonic time does not go back');
    const wallMs = this.#machine.wallMs();
    this.#noticeJump(wallMs - nowMs, nowMs);
    const aheadMs = wallMs - (this.#timeMs + passedMs);
    const slewMs = passedMs * SLEW_MAX;
    this.#timeMs += passedMs + Math.max(-slewMs, Math.min(slewMs, aheadMs));
    this.#atMs = nowMs;
    return Math.floor(this.#timeMs);
  }

  /** What this machine's wall clock is ahead of the group's time. */
  get differenceMs(): number {
    const timeMs = this.wallMs();
    return this.#machine.wallMs() - timeMs;
  }

  /**
   * The group's time, as it was when another replica told it. It is later by now: so what came soonest counts, and only as
   * much of the others as two clocks may have drifted apart.
   * @param leaderTerm of the leader that told it, 0 for a voter. The first word of a leader counts in full: the group's time may
   *   have begun anew with it
   */
  heard(timeMs: number, leaderTerm = 0): void {
    const nowMs = this.#machine.monotonicMs();
    const aheadMs = this.wallMs() - timeMs;
    const isLate = leaderTerm <= this.#heardTerm && aheadMs > 0 && aheadMs < LATE_MAX_MS;
    const driftMs = (nowMs - this.#heardAtMs) * DRIFT_MAX;
    this.#timeMs -= isLate ? Math.min(aheadMs, driftMs) : aheadMs;
    this.#heardAtMs = nowMs;
    this.#heardTerm = Math.max(this.#heardTerm, leaderTerm);
  }

  /**
   * Goes on as far behind the wall clock as the process before was, and keeps that for the next: else the group's time would
   * jump ahead when all replicas start anew. A lag of 5 s or more is a wrong clock, and is not kept. Called once, at the start.
   * @returns ends the keeping
   */
  keepLag(store: LagStore, onFailure: (error: unknown) => void): CancelTimer {
    this.#timeMs -= store.lagMs;
    let isSaving = false;
    const look = (): void => {
      cancel = this.setTimer(LAG_INTERVAL_MS, look);
      const behindMs = Math.round(this.differenceMs);
      const lagMs = behindMs >= LAG_STEP_MS && behindMs < LATE_MAX_MS ? behindMs : 0;
      if (isSaving || Math.abs(lagMs - store.lagMs) < LAG_STEP_MS) return;
      isSaving = true;
      store.saveLag(lagMs).then(() => (isSaving = false), onFailure);
    };
    let cancel = this.setTimer(LAG_INTERVAL_MS, look);
    return () => cancel();
  }

  /** The log has this time already: it goes on from there, and does not stand still until this clock has caught up. */
  passed(timeMs: number): void {
    if (this.wallMs() < timeMs) this.#timeMs = timeMs;
  }

  #noticeJump(wallLeadMs: number, nowMs: number): void {
    const jumpMs = wallLeadMs - this.#wallLeadMs;
    this.#wallLeadMs = wallLeadMs;
    if (Math.abs(jumpMs) < JUMP_MS || this.#hasSlept(jumpMs)) return;
    this.jumps++;
    const suppressed = this.#gate.pass(nowMs);
    if (suppressed === null) return;
    this.#logger.warn(
      { jumpMs: Math.round(jumpMs), suppressed },
      'the wall clock of this machine jumped: leases, delays and retention do not follow; check its time service',
    );
  }

  /** While a machine sleeps, time passes for everyone: then the group's goes on as well. */
  #hasSlept(jumpMs: number): boolean {
    const sleptMs = this.#machine.sleptMs?.() ?? 0;
    const lengthMs = sleptMs - this.#sleptMs;
    this.#sleptMs = sleptMs;
    if (lengthMs < JUMP_MS || Math.abs(jumpMs - lengthMs) > 2 * JUMP_MS) return false;
    this.#timeMs += jumpMs;
    this.#logger.info({ lengthMs: Math.round(lengthMs) }, 'the machine has slept');
    return true;
  }
}
