import { type Clock, type GroupMs } from '@raftmq/base';

/**
 * How long after startup the wall clock is distrusted. An unset clock looks like hours of downtime,
 * and NTP corrects it within this time.
 */
const START_GUARD_MS = 5 * 60_000;

type Readings = Pick<Clock, 'wallMs' | 'monotonicMs'>;

/**
 * Caps the age of a message at the time that is known to have passed: the uptime, plus the log time
 * from the message to the end of the log at startup, plus, once the wall clock is trusted, the
 * downtime. A start with a wrong clock therefore neither deletes messages early nor extends the
 * retention of later ones.
 */
export class RetentionGuard {
  readonly #startLogMs: GroupMs;
  readonly #startMonotonicMs: number;
  readonly #offsetMs: number;
  readonly #clock: Readings;
  /** The downtime between the last entry and startup: the lowest estimate by the wall clock. */
  #downtimeMs = Infinity;

  /**
   * @param lastStoreTimestampMs of the last entry at startup; 0 for an empty log
   * @param clock this machine's, which may be wrong and may be corrected later
   * @param offsetMs see `GroupClock.startOffsetMs`
   */
  constructor(lastStoreTimestampMs: GroupMs, clock: Readings, offsetMs = 0) {
    this.#offsetMs = offsetMs;
    this.#startLogMs = lastStoreTimestampMs;
    this.#startMonotonicMs = clock.monotonicMs();
    this.#clock = clock;
  }

  /**
   * Call it regularly from startup on, so that it sees a correction of the clock.
   * @param nowMs group time, which the entries are stamped with
   * @returns the time without the downtime, and `AgePolicy.cutoffMs`
   */
  read(nowMs: GroupMs): { activeTimeMs: GroupMs; cutoffMs: (ageMs: number) => GroupMs } {
    const startMs = this.#startLogMs;
    const uptimeMs = this.#clock.monotonicMs() - this.#startMonotonicMs;
    const isTrusted = uptimeMs >= START_GUARD_MS;
    if (!isTrusted || this.#downtimeMs === Infinity) {
      const downtimeMs = Math.max(0, this.#clock.wallMs() - this.#offsetMs - uptimeMs - startMs);
      this.#downtimeMs = Math.min(this.#downtimeMs, downtimeMs);
    }
    const passedMs = uptimeMs + (isTrusted ? this.#downtimeMs : 0);
    return {
      activeTimeMs: startMs === 0 ? nowMs : startMs + uptimeMs,
      cutoffMs: (ageMs) =>
        Math.min(nowMs - ageMs, uptimeMs > ageMs ? nowMs : startMs + Math.min(1, passedMs - ageMs)),
    };
  }
}
