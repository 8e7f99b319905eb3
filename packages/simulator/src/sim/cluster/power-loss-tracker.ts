import { type CommittedHistory } from './invariants.js';
import { type LogChain } from './log-chain.js';

/** Tracks which entries a machine with ASYNC_FLUSH may have lost in power losses. */
export class PowerLossTracker {
  /** The highest index that the log held at a power loss. */
  #hadThrough = 0;
  /** No process has opened the log since the last power loss. */
  #unseen = false;
  #boots = 1;

  /** Changes with each power loss. */
  get bootId(): string {
    return `boot ${this.#boots}`;
  }

  /** @param chain the log just before the power loss */
  cut(chain: LogChain): void {
    this.#hadThrough = Math.max(this.#hadThrough, chain.lastIndex);
    this.#unseen = true;
    this.#boots++;
  }

  /** Called when an old copy replaces the disk. */
  copied(chain: LogChain): void {
    this.#hadThrough = Math.max(this.#hadThrough, chain.lastIndex);
  }

  /** A process has read what is on the disk. */
  seen(): void {
    this.#unseen = false;
  }

  mayHaveLost(index: number): boolean {
    return index <= this.#hadThrough;
  }

  /** Whether the log lacks a committed entry that it once had. True until the log is reopened. */
  hasLostEntries(chain: LogChain, committed: CommittedHistory): boolean {
    if (this.#unseen) return true;
    return committed.heldBy(chain) < Math.min(this.#hadThrough, committed.lastIndex);
  }
}
