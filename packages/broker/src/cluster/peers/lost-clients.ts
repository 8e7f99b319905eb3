import { type Clock } from '@raftmq/base';
import { type RoleStatus } from '@raftmq/raft';
import { type Messaging } from '../../messaging.js';
import { LOST_SILENCE_MS, type GrpcClients } from '../clients/grpc-clients.js';
import { type PeerCalls } from './peer-calls.js';

export interface LostClientsOptions {
  readonly registry: GrpcClients;
  readonly messaging: Messaging;
  readonly role: () => RoleStatus;
  readonly peers: PeerCalls;
  readonly clock: Clock;
}

/** When a machine or a link vanishes, many connections end at about the same time: their clients go in one call. */
const GATHER_MS = 100;
const TELL_TIMEOUT_MS = 3_000;

/**
 * Tells the leader of clients whose connections to this replica broke after a silence, so that it does not prolong what they
 * hold until they expire. The leader decides: a client may live on through another replica.
 */
export class LostClients {
  readonly #options: LostClientsOptions;
  #gathered: string[] = [];

  constructor(options: LostClientsOptions) {
    this.#options = options;
  }

  add(clientId: string): void {
    this.#gathered.push(clientId);
    if (this.#gathered.length === 1)
      this.#options.clock.setTimer(GATHER_MS, () => void this.#tell());
  }

  /** A replica of the group lost these clients. Only at the leader this has a meaning. */
  take(clientIds: readonly string[]): void {
    const { registry, messaging } = this.#options;
    for (const clientId of clientIds) {
      const isHere = registry.streamOf(clientId) !== null;
      if (!isHere) messaging.consumers.clientLost(clientId, LOST_SILENCE_MS);
    }
  }

  async #tell(): Promise<void> {
    const { role, peers } = this.#options;
    const clientIds = this.#gathered;
    this.#gathered = [];
    const { leaderId } = role();
    if (leaderId === peers.nodeId) this.take(clientIds);
    // A leader that cannot be told now finds out when the clients expire.
    else if (leaderId !== null)
      await peers.ask(leaderId, 'ClientsLost', { clientIds }, TELL_TIMEOUT_MS);
  }
}
