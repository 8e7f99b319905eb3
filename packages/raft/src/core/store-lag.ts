/*
 * Finds the replicas that store entries far more slowly than the majority (R28). The leader times
 * one entry at a time for each replica, including itself:
 *
 *   appended        committed without this replica            stored by this replica
 *      |---------------------|-----------------------------------------|
 *
 * Invariant: only an entry that the others committed alone counts. Disks that are all equally slow
 * therefore have no lag, and neither has a replica that every commit needs.
 */
import { type RaftCoreConfig } from './config.js';

/** An entry is stored late if that takes this many times as long as its commit. */
const LATE_FACTOR = 4;

export type StoreLagLimits = Pick<RaftCoreConfig, 'minElectionTimeoutMs' | 'maxReplicationDelayMs'>;

/** How long one replica has been storing every timed entry late. */
export class StoreLag {
  /** An entry that is stored within this time is never late, even if it was deferred (R37). */
  readonly #earlyMs: number;
  /** An entry that is stored this long after its commit is always late. */
  readonly #lateMs: number;
  /** The entry that is being timed, or Infinity. */
  #index = Infinity;
  #appendedAtMs = 0;
  /** From when the timed entry is late; Infinity until it is committed. */
  #lateAtMs = Infinity;
  /** The total time of the consecutive late entries before it. */
  #earlierMs = 0;

  constructor({ minElectionTimeoutMs, maxReplicationDelayMs }: StoreLagLimits) {
    this.#earlyMs = minElectionTimeoutMs / 10 + maxReplicationDelayMs;
    this.#lateMs = minElectionTimeoutMs * 10;
  }

  /** 0 if the replica keeps up with the majority. It keeps growing while a disk hangs. */
  lagMs(nowMs: number): number {
    return this.#earlierMs + (nowMs >= this.#lateAtMs ? nowMs - this.#appendedAtMs : 0);
  }

  appended(index: number, nowMs: number): void {
    if (this.#index !== Infinity) return;
    this.#index = index;
    this.#appendedAtMs = nowMs;
  }

  committed(commitIndex: number, nowMs: number): void {
    if (commitIndex < this.#index || this.#lateAtMs !== Infinity) return;
    const commitMs = nowMs - this.#appendedAtMs;
    const allowedMs = Math.max(this.#earlyMs, LATE_FACTOR * commitMs);
    this.#lateAtMs = Math.min(this.#appendedAtMs + allowedMs, nowMs + this.#lateMs);
  }

  /** Call before {@link committed}, if one event causes both. */
  stored(throughIndex: number, nowMs: number): void {
    if (throughIndex < this.#index) return;
    const lagMs = nowMs >= this.#lateAtMs ? this.lagMs(nowMs) : 0;
    this.reset();
    this.#earlierMs = lagMs;
  }

  reset(): void {
    this.#index = Infinity;
    this.#lateAtMs = Infinity;
    this.#earlierMs = 0;
  }
}
