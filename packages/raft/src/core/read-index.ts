import { assert } from '@raftmq/base';
import { type ReadResult } from './types.js';

/**
 * Linearizable reads without a log entry (ReadIndex; Raft thesis, section 6.4). The leader records
 * its commit index and confirms its leadership with a heartbeat round that starts after the
 * request. Reads that arrive during a round are batched into the next round.
 */
export class ReadIndex {
  readonly #maxReads: number;
  #waiting: number[] = [];
  #confirming: number[] = [];
  #round = 0;
  #index = 0;

  constructor(maxReads: number) {
    this.#maxReads = maxReads;
  }

  /** Number of the latest round; every request from the leader carries it. */
  get round(): number {
    return this.#round;
  }

  /** Number of reads in the current round or waiting for the next. */
  get size(): number {
    return this.#waiting.length + this.#confirming.length;
  }

  get roundInFlight(): boolean {
    return this.#confirming.length > 0;
  }

  /** Queues a read. Returns false at the limit; the caller must then reject the read. */
  add(id: number): boolean {
    if (this.size >= this.#maxReads) return false;
    this.#waiting.push(id);
    return true;
  }

  /**
   * Starts a round for all waiting reads, unless a round is in flight or no read is waiting.
   * @param commitIndex the leader's commit index, which must include an entry of its own term
   * @returns whether a round started; the caller then sends a heartbeat to all followers
   */
  startRound(commitIndex: number): boolean {
    if (this.roundInFlight || this.#waiting.length === 0) return false;
    assert(commitIndex >= this.#index, 'read indexes never go back');
    this.#round++;
    this.#index = commitIndex;
    [this.#confirming, this.#waiting] = [this.#waiting, this.#confirming];
    return true;
  }

  /**
   * Completes the round after a majority responded: adds its reads to `results` with their index.
   */
  confirm(results: ReadResult[]): void {
    assert(this.roundInFlight, 'only a round in flight can be confirmed');
    for (const id of this.#confirming) results.push({ id, index: this.#index });
    this.#confirming = [];
  }

  /** Fails all reads when leadership ends, by adding them to `results` without an index. */
  refuseAll(results: ReadResult[]): void {
    for (const id of this.#confirming) results.push({ id, index: null });
    for (const id of this.#waiting) results.push({ id, index: null });
    this.#confirming = [];
    this.#waiting = [];
  }
}
