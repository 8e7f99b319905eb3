/**
 * How long after startup the wall clock is distrusted. An unset clock looks like hours of downtime,
 * and NTP corrects it within this time.
 */
export const START_GUARD_MS = 5 * 60_000;

/** The retention limits and the current clock readings. */
export interface RetentionRequest {
  readonly maxAgeMs: number;
  /** 0 = no limit. */
  readonly maxTotalBytes: number;
  /** Group time, which the entries are stamped with. */
  readonly nowWallMs: number;
  /** This machine's wall clock, which may be wrong and may be corrected later. */
  readonly machineWallMs: number;
  readonly nowMonotonicMs: number;
  /** Entries from this index on are still needed: not yet applied, or a follower lacks them. */
  readonly keepFromIndex: number;
  /**
   * Called for a segment that is due for deletion: whether any data below `endPosition` is still
   * needed. `activeTimeMs` is the log's time without the downtime before this process started.
   */
  readonly isNeeded: (endPosition: number, activeTimeMs: number) => Promise<boolean>;
  /** Why a segment that is within both limits must be deleted anyway; null if it is not. */
  readonly earlyReason?: ((segment: SegmentRange) => RetentionReason | null) | undefined;
}

/** The log positions of a segment, and its last entry. */
export interface SegmentRange {
  readonly start: number;
  readonly end: number;
  readonly lastIndex: number;
  readonly firstStoreTimestampMs: number;
  readonly lastStoreTimestampMs: number;
}

/** The next candidate for deletion. */
export interface OldestSegment {
  readonly lastIndex: number;
  readonly lastStoreTimestampMs: number;
}

export type RetentionReason = 'age' | 'size' | 'purged' | 'consumed' | 'unconsumed';

/**
 * Decides whether retention may delete the oldest segment. A segment's age comes from the timestamp
 * of its last entry, but is capped at the time that is known to have passed. That cap is the sum of
 * the uptime, the log time between the segment and the end of the log at startup, and, once the
 * wall clock is trusted, the downtime. A start with a wrong clock therefore neither deletes data
 * early nor extends the retention of later data. The size limit is independent of clocks.
 */
export class RetentionGuard {
  readonly #startLogMs: number;
  readonly #startMonotonicMs: number;
  /** The downtime between the last entry and startup: the lowest estimate by the wall clock. */
  #downtimeMs = Infinity;

  /** @param lastStoreTimestampMs of the last entry at start, 0 for an empty log */
  constructor(lastStoreTimestampMs: number, monotonicMs: number) {
    this.#startLogMs = lastStoreTimestampMs;
    this.#startMonotonicMs = monotonicMs;
  }

  /** See {@link RetentionRequest.isNeeded}. */
  activeTimeMs({ nowMonotonicMs, nowWallMs }: RetentionRequest): number {
    if (this.#startLogMs === 0) return nowWallMs;
    return this.#startLogMs + nowMonotonicMs - this.#startMonotonicMs;
  }

  /** Returns why the oldest segment may be deleted now, or null if it must be kept. */
  reasonToDelete(
    oldest: OldestSegment,
    totalBytes: number,
    request: RetentionRequest,
  ): RetentionReason | null {
    const { maxAgeMs, maxTotalBytes, nowWallMs, nowMonotonicMs, keepFromIndex } = request;
    const uptimeMs = nowMonotonicMs - this.#startMonotonicMs;
    const downtimeMs = this.#downtimeBeforeStart(request.machineWallMs - uptimeMs, uptimeMs);
    if (oldest.lastIndex >= keepFromIndex) return null;
    if (maxTotalBytes > 0 && totalBytes > maxTotalBytes) return 'size';
    const lastMs = oldest.lastStoreTimestampMs;
    const beforeMs = lastMs > this.#startLogMs ? 0 : this.#startLogMs - lastMs + downtimeMs;
    return Math.min(nowWallMs - lastMs, uptimeMs + beforeMs) > maxAgeMs ? 'age' : null;
  }

  #downtimeBeforeStart(startWallMs: number, uptimeMs: number): number {
    const isWithinStartGuard = uptimeMs < START_GUARD_MS;
    if (isWithinStartGuard || this.#downtimeMs === Infinity)
      this.#downtimeMs = Math.min(this.#downtimeMs, Math.max(0, startWallMs - this.#startLogMs));
    return isWithinStartGuard ? 0 : this.#downtimeMs;
  }
}
