import { type Violate } from './timer-ledger.js';

/** A queue lock that an orderly consumer has got or renewed. */
export interface GrantedLock {
  /** The consumer group, the topic and the queue ID. */
  readonly queue: string;
  readonly clientId: string;
  /** {@link LockLedger.epoch} when the consumer asked for the lock. */
  readonly epoch: number;
  /** False once the lock may have expired at the broker, or the consumer's process has exited. */
  readonly isValid: () => boolean;
}

/** Checks that two orderly listeners never work on one queue while both have a valid lock. */
export class LockLedger {
  readonly #violate: Violate;
  readonly #running = new Set<GrantedLock>();
  #epoch = 0;

  constructor(violate: Violate) {
    this.#violate = violate;
  }

  /** Only the locks of one epoch are compared, whichever leaders have granted them. */
  get epoch(): number {
    return this.#epoch;
  }

  /** Called when locks are lost: a group is deleted, or the log loses its end. */
  beginEpoch(): void {
    this.#epoch++;
  }

  listenerStarts(lock: GrantedLock): void {
    const { queue, clientId, epoch } = lock;
    for (const other of this.#running)
      if (!other.isValid()) this.#running.delete(other);
      else if (other.queue === queue && other.clientId !== clientId && other.epoch === epoch)
        if (lock.isValid())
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
