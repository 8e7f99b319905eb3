import { type peerProto } from '@raftmq/rpc';
import { type Clock, type ShareUser, within } from '@raftmq/base';
import { type MessagingService } from '../../leader/messaging-service.js';
import { type GroupQueue } from '../../messaging.js';
import { type PeerCalls } from './peer-calls.js';
import {
  LOCK_OWNED_MS,
  REQUEST_TIMEOUT_MS,
  SHORT_WAIT_MS,
} from '../../leader/consumers/timings.js';

/** Queues that a client wants to lock or unlock. */
export type QueueClaim = Omit<peerProto.NoteQueueOwnerRequest, 'owns'>;

export const ORDERLY_LOCK_LIMITS = {
  /** How long a lock lasts after its last renewal. */
  ownedMs: LOCK_OWNED_MS,
  /** How long a response waits for the followers to learn of the decision. */
  followerWaitMs: SHORT_WAIT_MS,
};

interface OrderlyLocksOptions {
  readonly messaging: Pick<MessagingService, 'consumerTable' | 'division'>;
  readonly peers: Pick<PeerCalls, 'askOthers'>;
  readonly clock: Clock;
  readonly limits?: typeof ORDERLY_LOCK_LIMITS;
}

/**
 * Grants the queue locks of orderly remoting consumers (LOCK_BATCH_MQ). The leader informs the
 * followers before it responds, so that locks survive a failover. Locks are in the `ConsumerTable`
 * and not in the Raft log: a replica that was down learns of them at their next renewal.
 */
export class OrderlyLocks {
  readonly #options: OrderlyLocksOptions;

  constructor(options: OrderlyLocksOptions) {
    this.#options = options;
  }

  /**
   * @returns the queues that the client owns now.
   * @throws MqError TOO_MANY_REQUESTS
   */
  async lock(claim: QueueClaim, user: ShareUser = null): Promise<readonly string[]> {
    const { consumerTable } = this.#options.messaging;
    const owners = claim.queues.map((name) => consumerTable.lockOwner(queueOf(claim.group, name)));
    consumerTable.admitLocks(user, owners.filter((owner) => owner === null).length);
    const queues: string[] = [];
    for (const [i, name] of claim.queues.entries()) {
      if ((owners[i] ?? claim.clientId) === claim.clientId) queues.push(name);
      else consumerTable.lockOf(queueOf(claim.group, name))!.isContended = true;
    }
    await this.#publish({ ...claim, queues, owns: true }, user);
    return queues;
  }

  /** Releases the client's own locks; locks of other clients are kept. */
  unlock(claim: QueueClaim): Promise<void> {
    return this.#publish({ ...claim, owns: false });
  }

  /** Applies a decision of the leader. */
  note(
    { group, clientId, queues, owns }: QueueClaim & { readonly owns: boolean },
    user: ShareUser = null,
  ): void {
    const { messaging, limits = ORDERLY_LOCK_LIMITS } = this.#options;
    const { consumerTable, division } = messaging;
    let isAwaited = false;
    for (const name of queues) {
      const queue = queueOf(group, name);
      const lock = consumerTable.lockOf(queue);
      if (!owns && lock?.clientId !== clientId) continue;
      division.used(queue);
      if (owns) consumerTable.lock(queue, clientId, user, limits.ownedMs);
      else {
        consumerTable.unlock(queue);
        division.unlocked(queue);
        isAwaited ||= lock!.isContended;
      }
    }
    // The Java client 4.9 asks for a refused lock again only at its next rebalance, after up to 20 s.
    if (isAwaited) division.onChange.emit(group);
  }

  async #publish(
    decision: QueueClaim & { readonly owns: boolean },
    user: ShareUser = null,
  ): Promise<void> {
    const { clock, peers, limits = ORDERLY_LOCK_LIMITS } = this.#options;
    if (decision.queues.length === 0) return;
    this.note(decision, user);
    // A slower follower is still informed after the response.
    const informed = peers.askOthers('NoteQueueOwner', decision, REQUEST_TIMEOUT_MS);
    await within(clock, limits.followerWaitMs, informed);
  }
}

function queueOf(group: string, name: string): GroupQueue {
  const [topic = '', queueId] = name.split('/');
  return { group, topic, queueId: Number(queueId) };
}
