/*
 * The offset commits that no client waits for. A push consumer adds one to every pull, so each would
 * cost a log entry and a sync. The leader keeps the highest of each queue, and proposes them together.
 *
 * Invariant: a deferred commit precedes, in the log, every command that is proposed after it was
 * accepted. It is proposed within `DEFER_MS`, and before a leadership transfer begins (G11).
 */

import { type CancelTimer } from '@raftmq/base';
import { type CommitOffset } from '../../state/commands/offsets.js';
import { type DeliveryRow } from '../../state/deliveries/group-deliveries.js';
import { type LeaderContext } from '../common/context.js';

/** Half of the second that G11 promises. The other half is for replication. */
const DEFER_MS = 500;
/** Bounds the work of one turn, on every replica. */
const COMMITS_MAX = 1_024;

export class DeferredCommits {
  readonly #options: LeaderContext;
  readonly #commits = new Map<DeliveryRow, CommitOffset>();
  #cancelTimer: CancelTimer | null = null;
  /** The outcome of the last proposal, which follows those of all earlier ones. */
  #outcome: Promise<unknown> = Promise.resolve();

  constructor(options: LeaderContext) {
    this.#options = options;
    // They share the command's entry, so this costs no sync.
    options.proposer.beforeCommand = () => void this.propose();
  }

  /** The offset that waits to be proposed for a queue; -1 if there is none. */
  offsetOf(row: DeliveryRow): number {
    return this.#commits.get(row)?.offset ?? -1;
  }

  /** @param command is beyond {@link offsetOf} */
  add(row: DeliveryRow, command: CommitOffset): void {
    this.#commits.set(row, command);
    if (this.#commits.size >= COMMITS_MAX) this.propose();
    else this.#cancelTimer ??= this.#options.clock.setTimer(DEFER_MS, () => void this.propose());
  }

  /** @returns whether any commit was waiting */
  propose(): boolean {
    if (this.#commits.size === 0) return false;
    const { proposer, probe, outcomes } = this.#options;
    const records = Array.from(this.#commits, ([row, command]) => ({
      command,
      count: Math.max(0, command.offset - row.state.committedOffset),
    }));
    this.stop();
    this.#outcome = proposer.propose(records).then(
      () => {
        probe.offsetUpdates += records.length;
        for (const { command, count } of records) outcomes.countCommitted(command.group, count);
      },
      // The consumers commit again every few seconds.
      () => (probe.offsetUpdatesFailed += records.length),
    );
    return true;
  }

  /** Resolves when every commit so far has been applied, or has failed. Never rejects. */
  flush(): Promise<unknown> {
    this.propose();
    return this.#outcome;
  }

  /** Forgets the commits, at the end of a term. */
  stop(): void {
    this.#cancelTimer?.();
    this.#cancelTimer = null;
    this.#commits.clear();
  }
}
