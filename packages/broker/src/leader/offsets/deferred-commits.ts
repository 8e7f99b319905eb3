/*
 * The offset commits that no client waits for. A push consumer adds one to every pull, so each would
 * cost a log entry and a sync. The leader keeps the highest of each queue, and proposes them together.
 *
 * Invariant: a deferred commit precedes, in the log, every command that the leader's
 * `RecordsProposer` proposes after it was accepted. It is proposed within `DEFER_MS`, and before a
 * leadership transfer begins (G11).
 */

import { assert, type CancelTimer } from '@raftmq/base';
import { type CommitOffset } from '../../state/commands/offsets.js';
import { type DeliveryRow } from '../../state/deliveries/group-deliveries.js';
import { type LeaderContext } from '../common/context.js';

/** Half of the second that G11 promises. The other half is for replication. */
const DEFER_MS = 500;
/** Bounds the work of one turn, on every replica. */
const COMMITS_MAX = 1_024;

type Commits = Map<DeliveryRow, CommitOffset>;

export class DeferredCommits {
  readonly #options: LeaderContext;
  #waiting: Commits = new Map();
  /** The proposals without an outcome, oldest first. Their promises never reject. */
  readonly #proposed = new Map<Commits, Promise<void>>();
  #cancelTimer: CancelTimer | null = null;
  #isClosed = false;

  constructor(options: LeaderContext) {
    this.#options = options;
  }

  /** Whether a commit that is added now can still be proposed by this leader. */
  get isOpen(): boolean {
    return !this.#isClosed && !this.#options.proposer.isTransferring;
  }

  /** Whether a commit is accepted and not yet proposed. */
  get hasWaiting(): boolean {
    return this.#waiting.size > 0;
  }

  /** The highest offset of a queue that is accepted and not yet applied; -1 if there is none. */
  offsetOf(row: DeliveryRow): number {
    let offset = this.#waiting.get(row)?.offset ?? -1;
    for (const commits of this.#proposed.keys())
      offset = Math.max(offset, commits.get(row)?.offset ?? -1);
    return offset;
  }

  /** @param command is beyond {@link offsetOf} */
  add(row: DeliveryRow, command: CommitOffset): void {
    assert(this.isOpen, 'no commit is deferred once a transfer or a stop has begun');
    assert(command.offset > this.offsetOf(row), 'a deferred commit moves its offset forward');
    this.#waiting.set(row, command);
    if (this.#waiting.size >= COMMITS_MAX) this.propose();
    else this.#cancelTimer ??= this.#options.clock.setTimer(DEFER_MS, () => void this.propose());
  }

  /** @returns whether any commit is now proposed and not yet applied */
  propose(): boolean {
    const commits = this.#waiting;
    if (commits.size > 0) {
      this.#clear();
      this.#proposed.set(commits, this.#write(commits));
    }
    return this.#proposed.size > 0;
  }

  /** Resolves when the commits of a queue so far have been applied, or have failed. */
  async flush(row: DeliveryRow | undefined): Promise<void> {
    if (row === undefined) return;
    if (this.#waiting.has(row)) this.propose();
    const proposals = [...this.#proposed].filter(([commits]) => commits.has(row));
    await Promise.all(proposals.map(([, done]) => done));
  }

  /** Defers no further commit. Resolves when all have been applied, or have failed. */
  async close(): Promise<void> {
    this.#isClosed = true;
    this.propose();
    await Promise.all(this.#proposed.values());
  }

  /** Forgets the commits, at the end of a term. */
  stop(): void {
    this.#clear();
    this.#proposed.clear();
  }

  #clear(): void {
    this.#cancelTimer?.();
    this.#cancelTimer = null;
    this.#waiting = new Map();
  }

  #write(commits: Commits): Promise<void> {
    const { proposer, probe, outcomes } = this.#options;
    const records = Array.from(commits, ([row, command]) => ({
      command,
      count: command.offset - Math.max(row.state.committedOffset, this.offsetOf(row)),
    }));
    return proposer.propose(records).then(
      () => {
        this.#proposed.delete(commits);
        probe.offsetUpdates += records.length;
        for (const { command, count } of records) outcomes.countCommitted(command.group, count);
      },
      // Proposed again, they could follow a later reset. The consumers repeat them.
      () => {
        this.#proposed.delete(commits);
        probe.offsetUpdatesFailed += records.length;
      },
    );
  }
}
