import { type Violate } from './timer-ledger.js';

/** A queue lock that an orderly consumer has got or renewed. */
export interface GrantedLock {
  /** The consumer group, the topic and the queue ID. */
  readonly queue: string;
  readonly clientId: string;
  /** See {@link LockLedger.epochOf}. */
  readonly epoch: string | null;
  /** False once the lock may have expired at the broker, or the consumer's process has exited. */
  readonly isValid: () => boolean;
}

/** Checks that two orderly listeners never work on one queue while both have a valid lock. */
export class LockLedger {
  readonly #violate: Violate;
  readonly #running = new Set<GrantedLock>();
  #deletedGroups = 0;

  constructor(violate: Violate) {
    this.#violate = violate;
  }

  /**
   * Locks are not in the log, so only those of one leader are compared. Deleting a group ends its locks.
   * @param leaderTerms the terms of all replicas that consider themselves the leader
   * @returns null if it is unknown which leader has granted a lock
   */
  epochOf(leaderTerms: readonly number[]): string | null {
    return leaderTerms.length === 1 ? `${leaderTerms[0]}/${this.#deletedGroups}` : null;
  }

  groupDeleted(): void {
    this.#deletedGroups++;
  }

  listenerStarts(lock: GrantedLock): void {
    const { queue, clientId, epoch } = lock;
    for (const other of this.#running)
      if (!other.isValid()) this.#running.delete(other);
      else if (other.queue === queue && other.clientId !== clientId && other.epoch === epoch)
        if (epoch !== null && lock.isValid())
          this.#violate(
            'one-listener-per-queue',
            `${clientId} consumes ${queue} while the listener of ${other.clientId} still runs`,
          );
    this.#running.add(lock);
  }

  listenerEnds(lock: GrantedLock): void {
    this.#running.delete(lock);
  }
}
