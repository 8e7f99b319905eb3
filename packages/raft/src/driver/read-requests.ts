import { MqError } from '@raftmq/base';
import { type ReadResult } from '../core/types.js';

interface Waiter {
  readonly resolve: (index: number) => void;
  readonly reject: (error: MqError) => void;
}

interface Round {
  readonly id: number;
  readonly requestedAtMs: number;
  readonly waiters: readonly Waiter[];
  /** Set by the core's result. The waiters are resolved when this index is applied. */
  index: number | null;
}

/**
 * Batches linearizable reads (R10). All reads of one event loop turn share one request to the core,
 * made after the last of them arrived. A read never joins an earlier round.
 */
export class ReadRequests {
  readonly #waitingMax: number;
  readonly #timeoutMs: number;
  #gathering: Waiter[] = [];
  /** Open rounds by ID, oldest first. */
  readonly #rounds = new Map<number, Round>();
  #nextId = 1;
  #waiting = 0;

  constructor(waitingMax: number, timeoutMs: number) {
    this.#waitingMax = waitingMax;
    this.#timeoutMs = timeoutMs;
  }

  /** Whether reads are waiting for the next round. */
  get gathering(): boolean {
    return this.#gathering.length > 0;
  }

  /** Number of unresolved reads. */
  get waiting(): number {
    return this.#waiting;
  }

  /**
   * @returns the read index, which is applied locally when the promise resolves
   * @throws MqError TOO_MANY_REQUESTS at the limit; HA_NOT_AVAILABLE if this replica is not the
   *   leader; REQUEST_TIMEOUT
   */
  add(): Promise<number> {
    if (this.#waiting >= this.#waitingMax) {
      return Promise.reject(
        new MqError(
          'TOO_MANY_REQUESTS',
          `${this.#waiting} reads are already waiting; try again later`,
        ),
      );
    }
    this.#waiting++;
    return new Promise<number>((resolve, reject) => this.#gathering.push({ resolve, reject }));
  }

  /** Starts a round for the gathered reads. Returns its ID for the core, or null without reads. */
  startRound(nowMs: number): number | null {
    if (this.#gathering.length === 0) return null;
    const id = this.#nextId++;
    this.#rounds.set(id, { id, requestedAtMs: nowMs, waiters: this.#gathering, index: null });
    this.#gathering = [];
    return id;
  }

  /** Handles the core's result for one round. Ignores results for closed rounds. */
  responded(result: ReadResult): void {
    const round = this.#rounds.get(result.id);
    if (round === undefined) return;
    if (result.index !== null) round.index = result.index;
    else
      this.#fail(
        round,
        'HA_NOT_AVAILABLE',
        'this replica is not the leader; send the request to the leader',
      );
  }

  /** Serves the rounds whose index is applied. */
  applied(appliedIndex: number): void {
    for (const round of this.#rounds.values()) {
      if (round.index === null || round.index > appliedIndex) continue;
      this.#close(round);
      for (const waiter of round.waiters) waiter.resolve(round.index);
    }
  }

  /** Fails the rounds that have waited too long. */
  expire(nowMs: number): void {
    for (const round of this.#rounds.values()) {
      if (nowMs - round.requestedAtMs <= this.#timeoutMs) return;
      this.#fail(round, 'REQUEST_TIMEOUT', 'no majority confirmed the leader in time; try again');
    }
  }

  /** Rejects all reads when the driver stops. */
  rejectAll(): void {
    this.startRound(0);
    for (const round of this.#rounds.values())
      this.#fail(
        round,
        'HA_NOT_AVAILABLE',
        'this replica is stopping; send the request to the leader',
      );
  }

  #fail(round: Round, code: 'HA_NOT_AVAILABLE' | 'REQUEST_TIMEOUT', message: string): void {
    this.#close(round);
    const error = new MqError(code, message);
    for (const waiter of round.waiters) waiter.reject(error);
  }

  #close(round: Round): void {
    this.#rounds.delete(round.id);
    this.#waiting -= round.waiters.length;
  }
}
