import { Slicer, type Clock } from '@raftmq/base';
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

/** A machine or network failure ends many connections at once; they are reported in one call. */
const GATHER_MS = 100;
const REPORT_TIMEOUT_MS = 3_000;

/**
 * Reports clients whose connections went silent and closed, so that the leader stops renewing their
 * leases early. The leader decides, because the client may be alive at another replica.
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
      this.#options.clock.setTimer(GATHER_MS, () => void this.#report());
  }

  /** Handles a replica's report of lost clients. Has an effect only on the leader. */
  take(clientIds: readonly string[]): Promise<void> {
    const { registry, messaging, clock } = this.#options;
    return new Slicer(clock).each(clientIds, (clientId) => {
      const isHere = registry.streamOf(clientId) !== null;
      if (!isHere) messaging.consumers.clientLost(clientId, LOST_SILENCE_MS);
    });
  }

  async #report(): Promise<void> {
    const { role, peers } = this.#options;
    const clientIds = this.#gathered;
    this.#gathered = [];
    const { leaderId } = role();
    if (leaderId === peers.nodeId) await this.take(clientIds);
    // If the leader is unreachable, it expires the clients later.
    else if (leaderId !== null)
      await peers.ask(leaderId, 'ClientsLost', { clientIds }, REPORT_TIMEOUT_MS);
  }
}
