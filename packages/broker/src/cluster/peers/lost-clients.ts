import { Slicer, type Clock } from '@raftmq/base';
import { type MessagingService } from '../../leader/messaging-service.js';
import { type ClientRegistry } from '../clients/client-registry.js';
import { type LostMember } from '../clients/connected-client.js';
import { type PeerCalls } from './peer-calls.js';
import { REQUEST_TIMEOUT_MS } from '../../leader/consumers/timings.js';

export interface LostClientsOptions {
  readonly registry: Pick<ClientRegistry, 'isConnected'>;
  readonly messaging: Pick<MessagingService, 'role' | 'consumerTable'>;
  readonly peers: PeerCalls;
  readonly clock: Clock;
  /** Whether this replica is stopping, and so closes the connections itself. */
  readonly draining: () => boolean;
}

/**
 * Tells this replica and the leader of members whose last connection here has closed. Only the
 * leader hears from a member at every replica, so it decides whether the member has left. If it
 * misses a report, the member expires after `clientExpiryMs`.
 */
export class LostClients {
  readonly #options: LostClientsOptions;
  /** A machine or network failure ends many connections at once; those share the next call. */
  #unreported: LostMember[] = [];
  #isReporting = false;

  constructor(options: LostClientsOptions) {
    this.#options = options;
  }

  add(member: LostMember): void {
    if (this.#options.draining() || !this.#note(member)) return;
    this.#unreported.push(member);
    if (!this.#isReporting) void this.#report();
  }

  /** Handles the report of another replica. */
  take(members: readonly LostMember[]): Promise<void> {
    return new Slicer(this.#options.clock, 'clients').each(
      members,
      (member) => void this.#note(member),
    );
  }

  /** @returns false if the member has another connection here */
  #note({ clientId, group, reconnectMs }: LostMember): boolean {
    const { registry, messaging } = this.#options;
    if (registry.isConnected(clientId, group)) return false;
    messaging.consumerTable.disconnected(clientId, group, reconnectMs);
    return true;
  }

  async #report(): Promise<void> {
    const { messaging, peers, draining } = this.#options;
    this.#isReporting = true;
    while (this.#unreported.length > 0) {
      const members = this.#unreported;
      this.#unreported = [];
      const { leaderId } = messaging.role;
      if (leaderId !== null && leaderId !== peers.nodeId && !draining())
        await peers.ask(leaderId, 'ClientsLost', { members }, REQUEST_TIMEOUT_MS);
    }
    this.#isReporting = false;
  }
}
