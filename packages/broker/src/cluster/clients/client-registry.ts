/*
 * The client registry: the gRPC and remoting clients that this replica knows.
 *
 * `GrpcClients` and `RemotingClients` track liveness and connections, which differ by protocol.
 * The admin API, metrics and the `maxClients` limit see both through `ClientRegistry`, as
 * `ConnectedClient`s. `MemberFinder` and `ProducerFinder` extend the lookup to the other replicas.
 *
 * The registry is in memory and local to the replica; heartbeats rebuild it after a restart.
 */

import {
  gauge,
  MqError,
  Slicer,
  type ProbedMetric,
  type Sample,
  UserShares,
  type SchedulingClock,
} from '@raftmq/base';
import { type ClientCapacity, type ConnectedClient, type GroupMember } from './connected-client.js';
import { GrpcClients, type GrpcClientsOptions } from './grpc-clients.js';
import { RemotingClients } from './remoting-clients.js';
import { ClientOwners } from './client-owners.js';

export interface ClientRegistryOptions extends Omit<GrpcClientsOptions, 'capacity'> {
  /** The limit on gRPC clients and remoting connections together. */
  readonly maxClients: number;
  /** The limit on the total size of the remoting clients' last heartbeats. Default: 64 MiB. */
  readonly maxHeartbeatsBytes?: number;
}

/** The clients of both protocols at one replica. */
export class ClientRegistry {
  readonly grpc: GrpcClients;
  readonly remoting: RemotingClients;
  readonly owners: ClientOwners;
  readonly userShares: readonly UserShares[];
  readonly #clock: SchedulingClock;

  constructor({ maxClients, maxHeartbeatsBytes, ...options }: ClientRegistryOptions) {
    const shares = new UserShares({
      name: 'clients',
      unit: 'registered clients',
      remedy: 'stop unused clients, or raise the setting maxClients',
      limit: () => maxClients,
      used: () => this.size,
    });
    const capacity: ClientCapacity = {
      take: (user) => {
        if (this.size >= maxClients)
          throw new MqError(
            'TOO_MANY_REQUESTS',
            `${maxClients} clients are registered here, which is the limit (setting maxClients)`,
          );
        shares.check(user);
        shares.add(user, 1);
      },
      release: (user) => shares.add(user, -1),
    };
    this.#clock = options.clock;
    this.grpc = new GrpcClients({ ...options, capacity });
    this.remoting = new RemotingClients(capacity, options.clock, options.lost, maxHeartbeatsBytes);
    this.owners = new ClientOwners(options.clock, options.expiryMs, maxClients);
    this.userShares = [
      shares,
      this.owners.userShares,
      this.grpc.memory.userShares,
      this.remoting.userShares,
      this.remoting.notifications.userShares,
    ];
  }

  get size(): number {
    return this.grpc.size + this.remoting.size;
  }

  /** Every client, once per role. The view is live: clients may come and go during iteration. */
  *clients(): Iterable<ConnectedClient> {
    yield* this.grpc.clients();
    yield* this.remoting.clients();
  }

  /** The connected members of one consumer group, or (with '') of all. */
  *members(group = ''): Iterable<GroupMember> {
    yield* this.grpc.members(group);
    yield* this.remoting.members(group);
  }

  /** Whether a member has a Telemetry stream or a registered remoting connection here. */
  isConnected(clientId: string, group: string): boolean {
    return this.grpc.streamOf(clientId) !== null || this.remoting.hasMember(clientId, group);
  }

  /** The client that holds leases as `holder`: a gRPC client id, or a remoting connection id. */
  leaseHolder(holder: string, group: string): ConnectedClient | null {
    return this.grpc.client(holder) ?? this.remoting.consumerAt(holder, group);
  }

  /** The number of {@link clients} for each set of labels; null leaves a client out. */
  async count(labelsOf: (client: ConnectedClient) => Sample['labels'] | null): Promise<Sample[]> {
    const series = new Map<string, Sample>();
    const add = (client: ConnectedClient): void => {
      const labels = labelsOf(client);
      if (labels === null) return;
      const key = Object.values(labels).join('\n');
      series.set(key, { labels, value: (series.get(key)?.value ?? 0) + 1 });
    };
    await new Slicer(this.#clock).each(this.clients(), add);
    return [...series.values()];
  }

  close(): void {
    this.grpc.close();
  }

  metrics(): ProbedMetric[] {
    return [
      gauge(
        'raftmq_api_clients',
        'Registered clients by protocol and ClientType number; a remoting client counts once per group.',
        () => this.count(({ protocol, clientType }) => ({ protocol, type: String(clientType) })),
        ['protocol', 'type'],
      ),
      gauge('raftmq_api_telemetry_streams', 'Open Telemetry streams.', () => this.grpc.streams),
    ];
  }
}
