import { type RaftCore } from '../core/raft-core.js';

/**
 * Measures for how long the group has been unable to commit, as far as this replica can tell.
 *
 * It follows the leader's commit index and not the local one, so a replica that is behind or whose
 * own disk hangs does not blame the group. A master commits alone, so its slave does not count.
 */
export class CommitWatch {
  #commitIndex = 0;
  /** Infinity while there is a leader and nothing to commit. */
  #sinceMs = Infinity;

  /** See `RaftDriver.commitStalledMs`. */
  stalledMs(nowMs: number): number {
    return Math.max(0, nowMs - this.#sinceMs);
  }

  /** Call after each step of the core. */
  stepped(core: RaftCore, hasQueuedProposals: boolean, nowMs: number): void {
    const commitIndex = Math.max(core.commitIndex, core.leaderCommitIndex);
    const hasAdvanced = commitIndex > this.#commitIndex;
    this.#commitIndex = commitIndex;
    const isWaiting = core.leaderId === null || hasQueuedProposals || core.lastIndex > commitIndex;
    if (!isWaiting) this.#sinceMs = Infinity;
    else if (hasAdvanced || this.#sinceMs === Infinity) this.#sinceMs = nowMs;
  }
}
