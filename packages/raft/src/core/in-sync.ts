/*
 * Decides whether the follower of a group with a witness is in sync (W2, W3;
 * `docs/internals/adr/0113-slow-follower.md`). `marks.ts` acts on it.
 *
 * The leader times the follower in rounds. A round ends when the follower has stored all that the
 * leader had stored at its start, so it lasts as long as a send waits for the follower alone.
 *
 *            no progress for an election timeout, or a round of maxFollowerLagMs
 *   in sync ---------------------------------------------------------------------> excluded
 *           <---------------------------------------------------------------------
 *                   only rounds of a third of that, for the whole probation
 *
 * Invariant: time in which the follower stores at full speed is never held against it. The producers
 * are then the cause of the lag, and get backpressure.
 */
import { type RaftCoreConfig } from './config.js';
import { type Progress } from './progress.js';

/**
 * Why a follower is late. `disk`: it responds, but does not store what it has received. `network`:
 * entries or responses do not arrive in time, which a lack of CPU time on the follower causes too.
 * `leader-network`: the responses of the witness are late as well (W7).
 */
export type LagCause = 'disk' | 'network' | 'leader-network';

/** A live view of the input 'accept-one-copy'. */
export interface CopyPolicy {
  readonly acceptsOneCopy: boolean;
}

/** Full speed is at least this fraction of the highest rate that the follower has sustained. */
const FULL_SPEED_FRACTION = 1 / 4;
/** The first probation, in `maxFollowerLagMs`, and the factor for each further one. */
const FIRST_PROBATION = 2;
const PROBATION_FACTOR = 4;
/** In `maxProbationMs`: earlier exclusions are forgotten after this long in sync. */
const EXCLUSION_MEMORY = 10;
/** A sole copy may append this share of the bytes that its follower stores, so that the gap closes. */
const CATCH_UP_SHARE = 3 / 4;

/** Why a late follower is late. It responds to heartbeats without waiting for its disk. */
export function lagCauseOf(
  { link, contactMs }: Pick<Progress, 'link' | 'contactMs'>,
  { leaseMs, maxFollowerLagMs }: RaftCoreConfig,
  nowMs: number,
): LagCause {
  const responds = nowMs - contactMs < Math.min(leaseMs, maxFollowerLagMs) / 2;
  return link.hasCapacity && responds ? 'disk' : 'network';
}

/** The leader's measurements of its follower. Performs no I/O. */
export class InSync {
  /** Null if the follower keeps up, is disconnected, or catches up at full speed after an absence. */
  cause: LagCause | null = null;
  /** Whether it has finished a round since it connected to this leader. */
  hasFollowed = false;
  readonly #config: RaftCoreConfig;
  readonly #policy: CopyPolicy;
  /** When the follower last made progress; -Infinity after it has disconnected. */
  #progressMs = 0;
  #roundEndIndex = 0;
  #roundBeganMs = 0;
  /** When the leader last had no entries flowing to it, as before it connected. */
  #idleMs = 0;
  /** Each stored byte extends this by the time that it takes at full speed. */
  #fullSpeedUntilMs = -Infinity;
  #bestBytesPerMs = 0;
  #sample = { beganMs: -Infinity, sizeBytes: 0 };
  /** When it last stalled, or neither kept up nor stored at full speed. */
  #slowMs = -Infinity;
  #probationMs = 0;
  #lastProbationMs = 0;
  #returnedMs = Infinity;
  /** How far a sole copy has exceeded its share of the follower's rate. */
  #excessBytes = 0;

  constructor(config: RaftCoreConfig, policy: CopyPolicy) {
    this.#config = config;
    this.#policy = policy;
  }

  /** When the leader stops waiting for the follower. */
  get deadlineMs(): number {
    const lagEndMs = this.#policy.acceptsOneCopy
      ? this.#lateMs(this.#config.maxFollowerLagMs)
      : Infinity;
    return Math.min(this.#stallEndMs, lagEndMs);
  }

  /** @param heardMs when the follower was last heard; -Infinity if it has disconnected */
  restart(heardMs: number): void {
    this.#progressMs = this.#roundBeganMs = heardMs;
    this.cause = null;
    this.hasFollowed = false;
  }

  /** @param blockedMs how late the tick is; responses may have waited that long to be read */
  ticked(follower: Progress, isExcluded: boolean, blockedMs: number, nowMs: number): void {
    const { maxFollowerLagMs } = this.#config;
    this.#roundBeganMs = Math.min(nowMs, this.#roundBeganMs + blockedMs);
    this.#progressMs = Math.min(nowMs, this.#progressMs + blockedMs);
    this.#fullSpeedUntilMs += blockedMs;
    if (follower.state !== 'replicate') this.#idleMs = nowMs;
    const isLate = nowMs >= this.#lateMs(isExcluded ? this.#keepUpMs : maxFollowerLagMs);
    if (isLate && nowMs - this.#idleMs >= maxFollowerLagMs)
      this.cause = lagCauseOf(follower, this.#config, nowMs);
  }

  /** @param isProgress false for entries that let nothing commit while commits wait */
  stored(sizeBytes: number, isProgress: boolean, nowMs: number): void {
    const { maxFollowerLagMs, minFollowerBytesPerMs } = this.#config;
    this.#noteSlowness(nowMs);
    if (isProgress) this.#progressMs = nowMs;
    this.#excessBytes = Math.max(0, this.#excessBytes - sizeBytes * CATCH_UP_SHARE);
    const sampleMs = nowMs - this.#sample.beganMs;
    if (sampleMs >= maxFollowerLagMs) {
      this.#bestBytesPerMs = Math.max(this.#bestBytesPerMs, this.#sample.sizeBytes / sampleMs);
      this.#sample = { beganMs: nowMs, sizeBytes: 0 };
    }
    this.#sample.sizeBytes += sizeBytes;
    const bytesPerMs = Math.max(minFollowerBytesPerMs, FULL_SPEED_FRACTION * this.#bestBytesPerMs);
    const untilMs = Math.max(this.#fullSpeedUntilMs, nowMs) + sizeBytes / bytesPerMs;
    this.#fullSpeedUntilMs = Math.min(untilMs, nowMs + maxFollowerLagMs);
  }

  /**
   * Starts the next round if the follower has finished the present one.
   * @param durableIndex the leader's
   * @returns whether it has just finished a round in time
   */
  endRound(matchIndex: number, durableIndex: number, nowMs: number): boolean {
    if (matchIndex < this.#roundEndIndex) return false;
    const keepsUp = nowMs - this.#roundBeganMs < this.#keepUpMs;
    this.#noteSlowness(nowMs);
    this.#roundEndIndex = durableIndex;
    this.#progressMs = this.#roundBeganMs = nowMs;
    this.hasFollowed = true;
    if (keepsUp) this.#excessBytes = 0;
    return keepsUp;
  }

  /** Starts a probation, unless the follower is only absent, or sends are refused without it. */
  excluded(follower: Progress, nowMs: number): void {
    const { maxFollowerLagMs, maxProbationMs } = this.#config;
    if (nowMs - this.#returnedMs >= EXCLUSION_MEMORY * maxProbationMs) this.#lastProbationMs = 0;
    this.#returnedMs = Infinity;
    this.#excessBytes = 0;
    if (!this.hasFollowed) return;
    this.cause = lagCauseOf(follower, this.#config, nowMs);
    if (!this.#policy.acceptsOneCopy) return;
    const nextMs = PROBATION_FACTOR * this.#lastProbationMs || FIRST_PROBATION * maxFollowerLagMs;
    this.#probationMs = this.#lastProbationMs = Math.min(nextMs, maxProbationMs);
    this.#slowMs = nowMs;
  }

  isOnProbation(nowMs: number): boolean {
    return this.#policy.acceptsOneCopy && nowMs - this.#slowMs < this.#probationMs;
  }

  /** The follower keeps up, and counts. */
  counts(nowMs: number): void {
    this.cause = null;
    this.#probationMs = 0;
    this.#returnedMs = Math.min(this.#returnedMs, nowMs);
  }

  /** Counts an entry that a sole copy has appended. */
  appended(sizeBytes: number, nowMs: number): void {
    this.#excessBytes = this.#isWorthWaiting(nowMs) ? this.#excessBytes + sizeBytes : 0;
  }

  /** Whether a sole copy must hold its proposals back, so that the follower can catch up. */
  throttles(nowMs: number): boolean {
    return this.#excessBytes >= this.#config.maxUncommittedBytes && this.#isWorthWaiting(nowMs);
  }

  /** The longest round of a follower that keeps up. */
  get #keepUpMs(): number {
    const lagMs = this.#policy.acceptsOneCopy ? this.#config.maxFollowerLagMs : Infinity;
    return Math.min(lagMs / 3, this.#config.minElectionTimeoutMs / 2);
  }

  get #stallEndMs(): number {
    return this.#progressMs + this.#config.minElectionTimeoutMs;
  }

  #isWorthWaiting(nowMs: number): boolean {
    return nowMs < Math.min(this.#stallEndMs, this.#fullSpeedUntilMs);
  }

  /** From when the present round has lasted `limitMs`, and the follower is below its full speed. */
  #lateMs(limitMs: number): number {
    return Math.max(this.#roundBeganMs + limitMs, this.#fullSpeedUntilMs);
  }

  #noteSlowness(nowMs: number): void {
    if (nowMs >= Math.min(this.#stallEndMs, this.#lateMs(this.#keepUpMs))) this.#slowMs = nowMs;
  }
}
