import {
  assert,
  LogRateLimiter,
  type CancelTimer,
  type Clock,
  type Logger,
  counter,
  gauge,
  withLabels,
  type ProbedMetric,
  schedulerOf,
  type Scheduler,
  type GroupMs,
} from '@raftmq/base';

/**
 * The maximum rate at which group time slews toward the leader's wall clock. It is enough to follow
 * an NTP-disciplined clock, and too small to change any wait noticeably.
 */
export const SLEW_MAX = 0.001;
/**
 * A wall clock change of this size relative to the monotonic clock is a clock step or a suspend.
 */
const JUMP_MS = 1_000;
const LOG_INTERVAL_MS = 10_000;
/** The maximum plausible message delay. A larger difference means that group time has changed. */
const LATE_MAX_MS = 5_000;
/** Upper bound on the clock drift between two monotonic clocks. */
const DRIFT_MAX = 0.05;
const LAG_INTERVAL_MS = 1_000;
/** A smaller change of the lag is not worth a write. */
const LAG_STEP_MS = 25;
const LEAD_SECONDS_MAX = 2 ** 31 - 1;

/** Persists across restarts how far group time lags the machine's wall clock. */
export interface LagStore {
  readonly lagMs: number;
  /** The wall clock minus group time, while a step forward awaits its correction; otherwise 0. */
  readonly leadSeconds?: number;
  saveLag(lagMs: number, leadSeconds: number): Promise<void>;
}

/**
 * A clock whose wall time is the broker group's time, which does not follow jumps of this machine's
 * wall clock (clock skew; see `docs/internals/adr/0013-group-time.md`).
 *
 *   leader     advances by its monotonic clock, and slews toward its wall clock by at most 0.1 %
 *   follower   adopts the time in the leader's requests, and continues from it if elected
 *
 * Until a process learns group time from a leader or a voter, it uses its wall clock minus the lag
 * saved by the previous process, but no less than the timestamp of the last log entry.
 */
export class GroupClock implements Clock<GroupMs> {
  readonly #machine: Clock;
  readonly #logger: Logger;
  readonly #logLimiter = new LogRateLimiter(LOG_INTERVAL_MS);
  #timeMs: number;
  #atMs: number;
  /** When another replica last reported group time. */
  #observedAtMs = -Infinity;
  #observedTerm = 0;
  /** The wall clock minus the monotonic clock, at the last reading. */
  #wallLeadMs: number;
  #sleptMs: number;
  /** Number of wall clock jumps detected. */
  jumps = 0;
  /** How far a right wall clock is ahead of group time, since an operator's correction (ADR 0104). */
  #offsetMs = (): number => 0;
  #lagStore: LagStore | null = null;
  #isCorrected = false;
  /** How far the wall clock was taken to be ahead of group time at startup. */
  startOffsetMs = 0;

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

  get scheduler(): Scheduler {
    return schedulerOf(this.#machine);
  }

  resourceUsage(): ReturnType<Required<Clock>['resourceUsage']> {
    return this.#machine.resourceUsage?.();
  }

  /** Group time: milliseconds since 1970-01-01T00:00:00Z as the group counts them. */
  wallMs(): GroupMs {
    const nowMs = this.#machine.monotonicMs();
    const passedMs = nowMs - this.#atMs;
    assert(passedMs >= 0, 'monotonic time does not go back');
    const wallMs = this.#machine.wallMs();
    this.#noticeJump(wallMs - nowMs, nowMs);
    const aheadMs = wallMs - this.#offsetMs() - (this.#timeMs + passedMs);
    const slewMs = passedMs * SLEW_MAX;
    this.#timeMs += passedMs + Math.max(-slewMs, Math.min(slewMs, aheadMs));
    this.#atMs = nowMs;
    return Math.floor(this.#timeMs);
  }

  /** How far this machine's wall clock is ahead of the corrected group time. */
  get differenceMs(): number {
    const timeMs = this.wallMs();
    return this.#machine.wallMs() - this.#offsetMs() - timeMs;
  }

  /**
   * Adopts the group time in a message. Messages are delayed, so the least delayed report wins;
   * other reports move the clock back by no more than the possible drift.
   * @param leaderTerm the term of the reporting leader, or 0 for a voter. A leader's first report
   *   is adopted in full, because group time may have restarted with that leader
   */
  observe(timeMs: GroupMs, leaderTerm = 0): void {
    const nowMs = this.#machine.monotonicMs();
    const aheadMs = this.wallMs() - timeMs;
    const isLate = leaderTerm <= this.#observedTerm && aheadMs > 0 && aheadMs < LATE_MAX_MS;
    const driftMs = (nowMs - this.#observedAtMs) * DRIFT_MAX;
    this.#timeMs -= isLate ? Math.min(aheadMs, driftMs) : aheadMs;
    this.#observedAtMs = nowMs;
    this.#observedTerm = Math.max(this.#observedTerm, leaderTerm);
  }

  /**
   * Restores the previous process's lag behind the wall clock, and saves the lag periodically.
   * Otherwise group time would jump ahead when all replicas restart. A lag of 5 s or more is
   * restored by {@link startCorrected}. Call once, at startup.
   * @returns a function that stops the saving
   */
  persistLag(store: LagStore, onFailure: (error: unknown) => void): CancelTimer {
    this.#timeMs -= store.lagMs;
    this.#lagStore = store;
    let isSaving = false;
    const saveIfChanged = (): void => {
      cancel = this.setTimer(LAG_INTERVAL_MS, saveIfChanged);
      const behindMs = Math.round(this.differenceMs);
      const lagMs = behindMs >= LAG_STEP_MS && behindMs < LATE_MAX_MS ? behindMs : 0;
      const savedSeconds = store.leadSeconds ?? 0;
      const leadSeconds = this.#leadSeconds(behindMs, savedSeconds);
      const isSaved = Math.abs(lagMs - store.lagMs) < LAG_STEP_MS && leadSeconds === savedSeconds;
      if (isSaving || isSaved) return;
      isSaving = true;
      store.saveLag(lagMs, leadSeconds).then(() => (isSaving = false), onFailure);
    };
    let cancel = this.setTimer(LAG_INTERVAL_MS, saveIfChanged);
    return () => cancel();
  }

  /**
   * Corrects the first estimate of group time. Call once, at startup.
   * @param offsetMs how far a right wall clock is ahead of group time at the end of the log
   * @param appliedOffsetMs the same for the applied entries, at any time
   */
  startCorrected(offsetMs: number, appliedOffsetMs: () => number): void {
    const leadMs = (this.#lagStore?.leadSeconds ?? 0) * 1_000;
    this.startOffsetMs = leadMs === 0 ? offsetMs : Math.max(offsetMs, leadMs);
    this.#isCorrected = true;
    this.#offsetMs = appliedOffsetMs;
    this.#timeMs -= this.startOffsetMs;
  }

  /** Advances to a timestamp found in the log, so that store timestamps do not stall. */
  advanceTo(timeMs: GroupMs): void {
    if (this.wallMs() < timeMs) this.#timeMs = timeMs;
  }

  metrics(brokerGroup: string): ProbedMetric[] {
    return withLabels({ broker_group: brokerGroup }, [
      gauge(
        'raftmq_clock_difference_ms',
        "Offset of this machine's wall clock from the time of its broker group; negative = behind.",
        () => this.differenceMs,
      ),
      counter(
        'raftmq_clock_jumps_total',
        'Times that the wall clock of this machine jumped by a second or more.',
        () => this.jumps,
      ),
    ]);
  }

  /** Rounded up, so that nothing ends early. It includes the offset, so it stays true after a correction. */
  #leadSeconds(behindMs: number, savedSeconds: number): number {
    if (!this.#isCorrected) return savedSeconds;
    if (behindMs < LATE_MAX_MS) return 0;
    const seconds = Math.ceil((behindMs + this.#offsetMs()) / 1_000);
    return Math.max(-LEAD_SECONDS_MAX, Math.min(LEAD_SECONDS_MAX, seconds)) || 1;
  }

  #noticeJump(wallLeadMs: number, nowMs: number): void {
    const jumpMs = wallLeadMs - this.#wallLeadMs;
    this.#wallLeadMs = wallLeadMs;
    if (Math.abs(jumpMs) < JUMP_MS || this.#hasSlept(jumpMs)) return;
    this.jumps++;
    const suppressed = this.#logLimiter.pass(nowMs);
    if (suppressed === null) return;
    this.#logger.warn(
      { jumpMs: Math.round(jumpMs), suppressed },
      'wall clock jumped; leases, delays and retention are unaffected. Check the time ' +
        'service of this machine',
    );
  }

  /** Detects a system suspend. Real time passed during it, so group time advances too. */
  #hasSlept(jumpMs: number): boolean {
    const sleptMs = this.#machine.sleptMs?.() ?? 0;
    const lengthMs = sleptMs - this.#sleptMs;
    this.#sleptMs = sleptMs;
    if (lengthMs < JUMP_MS || Math.abs(jumpMs - lengthMs) > 2 * JUMP_MS) return false;
    this.#timeMs += jumpMs;
    this.#logger.info({ lengthMs: Math.round(lengthMs) }, 'machine resumed from suspend');
    return true;
  }
}
