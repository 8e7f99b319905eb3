/*
 * The drain before a planned stop (docs/internals/adr/0075-drain.md). A remoting client uses the
 * address in its route until it next polls a NameServer, even if that address refuses connections.
 * So a replica first gives up its leadership and leaves the routes, and forwards requests meanwhile.
 */

import {
  gauge,
  sleep,
  type CancelSignal,
  type Clock,
  type Logger,
  type ProbedMetric,
} from '@raftmq/base';
import { requestCode } from '@raftmq/protocol';
import { type RaftStatus } from '@raftmq/raft';

const CHECK_INTERVAL_MS = 250;
/** An idle client sends a heartbeat every 30 s, and then keeps its route for up to 30 s. */
const IN_USE_MS = 60_000;
/** Each transfer delays writes, so a replica that keeps its leadership does not try forever. */
const TRANSFERS_MAX = 3;

export interface ClientDrainOptions {
  readonly status: () => Pick<RaftStatus, 'id' | 'members' | 'peersConnected' | 'witness'>;
  readonly isLeader: () => boolean;
  /** Resolves with null if the replica does not respond. */
  readonly statusOf: (
    nodeId: number,
  ) => Promise<{ readonly stopState: string; readonly storageCondition?: string } | null>;
  /** Whether a NameServer gives remoting clients an address that only this replica has. */
  readonly isInRoutes: () => boolean;
  /** Never rejects. A null target is the best follower. */
  readonly transferLeadership: (target: number | null) => Promise<void>;
  readonly leaveRoutes: () => void;
  readonly isStopped: () => boolean;
  readonly clock: Clock;
  readonly logger: Logger;
}

/** Tracks whether remoting clients depend on this replica, and waits until they have moved. */
export class ClientDrain {
  /** True from the start of a drain until {@link cancel}. */
  isActive = false;
  readonly #options: ClientDrainOptions;
  readonly #connections = new Set<CancelSignal>();
  #usedAtMs = -Infinity;

  constructor(options: ClientDrainOptions) {
    this.#options = options;
  }

  /**
   * Records an authorized remoting request.
   * @param closed the signal of its connection
   */
  noteRequest(code: number, closed: CancelSignal): void {
    // Consumers send these to every replica in the route, and ignore a failure.
    const isForAll = code === requestCode.HEART_BEAT || code === requestCode.UNREGISTER_CLIENT;
    if (isForAll && !this.#options.isLeader()) return;
    this.#usedAtMs = this.#options.clock.monotonicMs();
    if (!this.#connections.has(closed) && !closed.aborted) this.#track(closed);
  }

  /**
   * Resolves when no client gains from a longer wait, or after `timeoutMs`. Silence does not end
   * the wait, because an idle producer may still have the old route.
   * @param onWait receives a sentence for the operator if there is a wait
   */
  async run(timeoutMs: number, onWait?: (text: string) => void): Promise<void> {
    const { clock, logger, isLeader, isInRoutes, isStopped } = this.#options;
    const startMs = clock.monotonicMs();
    const isInUse = isLeader() || startMs - this.#usedAtMs < IN_USE_MS;
    if (timeoutMs === 0 || !isInUse || this.#connections.size === 0 || !isInRoutes()) return;
    // Set first, so that replicas that stop together see each other.
    this.isActive = true;
    let transfers = 0;
    let hasLeft = false;
    while (this.#connections.size > 0 && clock.monotonicMs() - startMs < timeoutMs) {
      const successor = await this.#successor();
      if (successor === 'none' || isStopped()) break;
      if (isLeader() && transfers++ < TRANSFERS_MAX)
        await this.#options.transferLeadership(successor === 'any' ? null : successor);
      if (!hasLeft) {
        hasLeft = true;
        this.#options.leaveRoutes();
        logger.info(
          { connections: this.#connections.size, timeoutMs },
          'waiting for remoting clients to refresh their routes; a second signal exits at once',
        );
        onWait?.(
          `Waiting up to ${timeoutMs / 1000} s for remoting clients to refresh their routes.`,
        );
      }
      await sleep(clock, CHECK_INTERVAL_MS);
    }
  }

  /** Call if the replica keeps running after {@link run}. */
  cancel(): void {
    this.isActive = false;
  }

  metrics(): ProbedMetric[] {
    return [
      gauge(
        'raftmq_drain_connections',
        'Remoting connections for which this replica delays its stop.',
        () => (this.isActive ? this.#connections.size : 0),
      ),
    ];
  }

  #track(closed: CancelSignal): void {
    this.#connections.add(closed);
    closed.addEventListener('abort', () => this.#connections.delete(closed));
  }

  /** The voter that can take over; `none` if the broker group does not outlast this replica. */
  async #successor(): Promise<number | 'any' | 'none'> {
    const { id: ownId, members, peersConnected, witness } = this.#options.status();
    const voters = members.filter(({ voter }) => voter).map(({ id }) => id);
    const others = voters.filter((id) => id !== ownId && peersConnected.includes(id));
    const witnessVotes = Number(witness?.voter === true && witness.isConnected);
    if (others.length + witnessVotes <= voters.length / 2) return 'none';
    const statuses = await Promise.all(others.map((id) => this.#options.statusOf(id)));
    const staying = others.filter((_, i) => statuses[i]?.stopState !== 'stopping');
    const intact = staying.filter((id) => !statuses[others.indexOf(id)]?.storageCondition);
    return intact.length === others.length ? 'any' : (intact[0] ?? staying[0] ?? 'none');
  }
}
