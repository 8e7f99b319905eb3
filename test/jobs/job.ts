/* What a job is, and when it may start. This file is pure. */
import { type Tool } from '../tools.js';

/**
 * A check passes or fails. A measurement only reports its figures, and fails on none of them; it
 * does fail if it crashes or loses a message.
 */
export type JobKind = 'check' | 'measurement';

/**
 * How a job depends on free processors. One timed job and one untimed job run at the same time.
 *
 * - `untimed`: a busy machine only makes it slower.
 * - `timed`: it has limits in real time, or clients with short timeouts.
 * - `exclusive`: it measures rates or CPU time, or needs all processors, so no other job may run.
 */
export type Timing = 'untimed' | 'timed' | 'exclusive';

export interface Job {
  readonly name: string;
  readonly kind: JobKind;
  /** Its test file, its program, or a folder of test files, as a path from the root of the checkout. */
  readonly source: string;
  readonly command: readonly [string, readonly string[]];
  /** Test files look for their tools themselves. */
  readonly tools: readonly Tool[];
  readonly timing: Timing;
  /** Its duration on two cores, as a part of its tier. */
  readonly minutes: number;
  /** The folders and files whose faults it is the most likely to find, as paths like `source`. */
  readonly covers: readonly string[];
  /** It runs tests that its code does not name. */
  readonly readsAll?: boolean;
  /** Gets a random `RAFTMQ_TEST_SEED`, unless that variable is set. */
  readonly drawsSeed?: boolean;
}

/** Whether one of two jobs must wait for the other. */
export const conflict = (a: Pick<Job, 'timing'>, b: Pick<Job, 'timing'>): boolean =>
  a.timing === b.timing || a.timing === 'exclusive' || b.timing === 'exclusive';

/** The time until all jobs have ended, if each waits for the earlier ones that it conflicts with. */
export function totalMinutes(jobs: readonly Pick<Job, 'timing' | 'minutes'>[]): number {
  const ends: number[] = [];
  for (const job of jobs)
    ends.push(Math.max(0, ...ends.filter((_, i) => conflict(jobs[i]!, job))) + job.minutes);
  return Math.max(0, ...ends);
}
