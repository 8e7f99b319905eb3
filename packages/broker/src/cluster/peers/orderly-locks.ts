import { type peerProto } from '@raftmq/rpc';
import { type Clock, type ShareUser, within } from '@raftmq/base';
import { type MessagingService } from '../../leader/messaging-service.js';
import { queueOf } from '../../leader/receive/lock-keeper.js';
import { type QueueClaim } from '../../state/commands/index.js';
import { type PeerCalls } from './peer-calls.js';
import {
  LOCK_OWNED_MS,
  REQUEST_TIMEOUT_MS,
  SHORT_WAIT_MS,
} from '../../leader/consumers/timings.js';

export const ORDERLY_LOCK_LIMITS = {
  /** How long a lock lasts after its last renewal. */
  ownedMs: LOCK_OWNED_MS,
  /** Before format version 12: how long a response waits for the followers to learn of it. */
  followerWaitMs: SHORT_WAIT_MS,
};

interface OrderlyLocksOptions {
  readonly messaging: Pick<MessagingService, 'consumerTable' | 'lockKeeper'>;
  readonly peers: Pick<PeerCalls, 'askOthers'>;
  readonly clock: Clock;
  readonly limits?: typeof ORDERLY_LOCK_LIMITS;
}

/**
 * Grants the queue locks of orderly remoting consumers (LOCK_BATCH_MQ). See ADR 0119.
 *
 * Invariant: a client gets a queue only when the previous owner has released it, or can no longer
 * believe that it holds it. A response therefore waits until its decision is committed.
 * Checked by orderly-locks.test.ts.
 *
 * Before format version 12, the leader only tells the followers, and a failover can lose a lock.
 */
export class OrderlyLocks {
  readonly #options: Required<OrderlyLocksOptions>;

  constructor(options: OrderlyLocksOptions) {
    this.#options = { limits: ORDERLY_LOCK_LIMITS, ...options };
  }

  /**
   * @returns the queues that the client owns now.
   * @throws MqError TOO_MANY_REQUESTS; see also `LockKeeper.propose`
   */
  async lock(claim: QueueClaim, user: ShareUser = null): Promise<readonly string[]> {
    const { messaging, limits } = this.#options;
    const { consumerTable } = messaging;
    // This saves an entry for each refusal, and respects the locks from before an upgrade.
    const owners = claim.queues.map((name) => consumerTable.lockOwner(queueOf(claim.group, name)));
    const queues = claim.queues.filter((_, i) => (owners[i] ?? claim.clientId) === claim.clientId);
    const release = consumerTable.reserveLocks(user, owners.filter((one) => one === null).length);
    this.#noteRefused(claim, queues);
    const granted = await this.#decide({ ...claim, queues }, user, limits.ownedMs).finally(release);
    this.#noteRefused({ ...claim, queues }, granted);
    return granted;
  }

  /**
   * Releases the client's own locks; locks of other clients are kept.
   * @throws MqError see `LockKeeper.propose`
   */
  async unlock(claim: QueueClaim): Promise<void> {
    await this.#decide(claim, null, 0);
  }

  /** Applies a decision of a leader that does not write locks to the log. */
  note({ owns, ...claim }: peerProto.NoteQueueOwnerRequest): void {
    const { messaging, limits } = this.#options;
    messaging.lockKeeper.note(claim, null, owns ? limits.ownedMs : 0);
  }

  #noteRefused({ group, queues }: QueueClaim, granted: readonly string[]): void {
    if (granted.length === queues.length) return;
    const own = new Set(granted);
    for (const name of queues.filter((one) => !own.has(one))) {
      const lock = this.#options.messaging.consumerTable.lockOf(queueOf(group, name));
      if (lock !== undefined) lock.isContended = true;
    }
  }

  async #decide(claim: QueueClaim, user: ShareUser, ownedMs: number): Promise<readonly string[]> {
    const { messaging, clock, peers, limits } = this.#options;
    const { group, clientId, queues } = claim;
    if (queues.length === 0) return queues;
    if (messaging.lockKeeper.usesLog) return messaging.lockKeeper.propose(claim, user, ownedMs);
    messaging.lockKeeper.note(claim, user, ownedMs);
    const decision = { group, clientId, queues: [...queues], owns: ownedMs > 0 };
    // A slower follower is still informed after the response.
    const informed = peers.askOthers('NoteQueueOwner', decision, REQUEST_TIMEOUT_MS);
    await within(clock, limits.followerWaitMs, informed);
    return queues;
  }
}
