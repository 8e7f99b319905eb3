import { onGroup, onTopic, type Caller, type Permission } from '@raftmq/auth';
import {
  SharedPool,
  Slicer,
  type Clock,
  type ShareUser,
  type Steps,
  PeriodicTask,
} from '@raftmq/base';
import { grpcSdk, type ClientLanguage } from '@raftmq/protocol';
import { RECONNECT_MARGIN_MS, SWEEP_INTERVAL_MS } from '../../leader/consumers/timings.js';
import {
  type ClientCapacity,
  type ConnectedClient,
  type GroupMember,
  type LostMember,
} from './connected-client.js';

/** What a client has reported about itself. */
export interface ClientDescription {
  /** A number of ClientType; 0 = not reported. */
  readonly clientType: number;
  /** Full name of the consumer group, null for producers. */
  readonly group: string | null;
  /** Full names of the topics it declared. */
  readonly topics: readonly string[];
}

/** An open Telemetry stream, as the registry needs it. */
export interface ClientStream {
  /** The language of the client's SDK. */
  readonly language: ClientLanguage;
  /** The version of that SDK, the `host:port` that it connects from, and its user. */
  readonly origin?: {
    readonly clientVersion: string;
    readonly peer: string;
    readonly caller?: Caller;
  };
  /** Ends the stream, because a newer one of the same client replaces it or the broker stops. */
  displace(): void;
  /**
   * Writes an encoded TelemetryCommand.
   * @returns false if the stream is closed or the client is not reading it
   */
  send(command: Buffer): boolean;
}

interface Client {
  readonly user: ShareUser;
  lastSeenMs: number;
  description: ClientDescription;
  /** The size of the topics and filters that it declared last. They outlive its streams. */
  declaredBytes: number;
  /** Newest last. */
  streams: ClientStream[];
  /** Silent for `expiryMs`; kept only because a stream is open. */
  expired: boolean;
}

export interface GrpcClientsOptions {
  readonly clock: Clock;
  readonly capacity: ClientCapacity;
  readonly streamsMax: number;
  /** The limit of {@link GrpcClients.memory}. Default: none. */
  readonly telemetryBytesMax?: number;
  readonly expiryMs: number;
  /** Called when a consumer's last stream has ended. */
  readonly lost: (member: LostMember) => void;
}

const NOT_REMOTING = { connectionId: '', dividesQueues: false, connectedMs: 0, silentMs: 0 };
const unknown: ClientDescription = { clientType: 0, group: null, topics: [] };

/**
 * Whether the user of a client's newest stream has a permission. The description of the client may
 * come from an earlier stream, whose permission was revoked.
 */
function may(streams: readonly ClientStream[], permission: Permission): boolean {
  return streams.at(-1)!.origin?.caller?.may(permission) ?? true;
}

/**
 * The gRPC part of the `ClientRegistry`: clients whose heartbeats reached this replica recently,
 * directly or forwarded, and their Telemetry streams. Sending and receiving do not depend on it, and
 * the `ConsumerTable` alone decides whether a member has left its group.
 */
export class GrpcClients {
  streams = 0;
  /** What Telemetry streams hold, and what their clients have declared. */
  readonly memory = new SharedPool({
    name: 'telemetry_bytes',
    unit: 'bytes of Telemetry streams and their Settings',
    remedy: 'stop unused clients, declare fewer topics in each, or give the broker more memory',
    limit: () => this.#options.telemetryBytesMax ?? Infinity,
  });
  readonly #options: GrpcClientsOptions;
  readonly #clients = new Map<string, Client>();
  readonly #scans: PeriodicTask;

  constructor(options: GrpcClientsOptions) {
    this.#options = options;
    const { clock } = options;
    this.#scans = new PeriodicTask({
      clock,
      intervalMs: SWEEP_INTERVAL_MS,
      run: () => new Slicer(clock, 'clients').run(this.#scan()),
    });
    this.#scans.start();
  }

  get size(): number {
    return this.#clients.size;
  }

  /**
   * Records a heartbeat or Settings. Fields that are not given keep their value.
   * @throws MqError TOO_MANY_REQUESTS for a new client beyond the limit
   */
  seen(clientId: string, told?: Partial<ClientDescription>, user: ShareUser = null): void {
    const client = this.#seen(clientId, user);
    if (told !== undefined) client.description = { ...client.description, ...told };
  }

  /**
   * Like {@link seen}, for Settings.
   * @param sizeBytes what the broker keeps of their topics and filters
   * @throws MqError TOO_MANY_REQUESTS
   */
  declare(clientId: string, told: ClientDescription, sizeBytes: number, user: ShareUser): void {
    const client = this.#seen(clientId, user);
    this.memory.take(client.user, sizeBytes - client.declaredBytes);
    client.declaredBytes = sizeBytes;
    client.description = told;
  }

  *clients(): Iterable<ConnectedClient> {
    for (const clientId of this.#clients.keys()) yield this.client(clientId)!;
  }

  client(clientId: string): ConnectedClient | null {
    const client = this.#clients.get(clientId);
    if (client === undefined) return null;
    const { clientType, group, topics } = client.description;
    const stream = client.streams.at(-1);
    return {
      protocol: 'grpc',
      clientId,
      clientType,
      group: group ?? '',
      language: stream?.language ?? '',
      version: stream?.origin?.clientVersion ?? '',
      address: stream?.origin?.peer ?? '',
      subscriptions: new Map(topics.map((topic) => [topic, ''])),
    };
  }

  /** What is known of a client; null when nothing is. */
  describe(clientId: string): ClientDescription | null {
    return this.#clients.get(clientId)?.description ?? null;
  }

  /**
   * Adds a stream as the client's newest; at the limit the oldest one is displaced.
   * @throws MqError TOO_MANY_REQUESTS for a client beyond the limit
   */
  attach(clientId: string, stream: ClientStream, user: ShareUser = null): void {
    const client = this.#seen(clientId, user);
    client.streams.push(stream);
    this.streams++;
    if (client.streams.length > this.#options.streamsMax) {
      const oldest = client.streams.shift();
      this.streams--;
      oldest?.displace();
    }
  }

  /** Removes a closed stream. The client stays registered until it terminates or expires. */
  detach(clientId: string, stream: ClientStream): void {
    const client = this.#clients.get(clientId);
    const at = client?.streams.indexOf(stream) ?? -1;
    if (client === undefined || at < 0) return;
    client.streams.splice(at, 1);
    this.streams--;
    if (client.streams.length > 0) return;
    if (client.expired) this.#remove(clientId, client);
    const { group } = client.description;
    const reconnectMs = grpcSdk.heartbeatIntervalMs(stream) + RECONNECT_MARGIN_MS;
    if (group !== null) this.#options.lost({ clientId, group, reconnectMs });
  }

  /** The stream that carries commands to a client: the newest one. */
  streamOf(clientId: string): ClientStream | null {
    return this.#clients.get(clientId)?.streams.at(-1) ?? null;
  }

  /** Up to `countMax` live producers with an open stream that declared the topic (full name). */
  producersOf(topic: string, countMax: number): readonly string[] {
    const found: string[] = [];
    for (const [clientId, { description, streams, expired }] of this.#clients) {
      if (found.length >= countMax) break;
      if (expired || streams.length === 0 || description.group !== null) continue;
      if (description.topics.includes(topic) && may(streams, onTopic(topic, 'Pub')))
        found.push(clientId);
    }
    return found;
  }

  /** The live consumers with an open stream, of one consumer group or (with '') of all. */
  *members(wanted: string): Iterable<GroupMember> {
    for (const [clientId, { description, streams, expired }] of this.#clients) {
      const { group, clientType } = description;
      const stream = streams.at(-1);
      if (group === null || (wanted || group) !== group || stream === undefined || expired)
        continue;
      if (may(streams, onGroup(group, 'Sub')))
        yield { group, clientId, clientType, language: stream.language, ...NOT_REMOTING };
    }
  }

  /** The newest stream of each client of these groups that has one open here. */
  streamsOfGroups(groups: ReadonlySet<string>): readonly ClientStream[] {
    const found: ClientStream[] = [];
    for (const { description, streams } of this.#clients.values()) {
      const stream = streams.at(-1);
      if (stream !== undefined && groups.has(description.group ?? '')) found.push(stream);
    }
    return found;
  }

  /** All open streams, as of now. */
  openStreams(): readonly ClientStream[] {
    return [...this.#clients.values()].flatMap((client) => client.streams);
  }

  /**
   * Unregisters a client; its streams end on their own.
   * @returns its description, or null if it was unknown
   */
  terminate(clientId: string): ClientDescription | null {
    const client = this.#clients.get(clientId);
    if (client === undefined) return null;
    this.#remove(clientId, client);
    this.streams -= client.streams.length;
    return client.description;
  }

  close(): void {
    this.#scans.stop();
  }

  #remove(clientId: string, { user, declaredBytes }: Client): void {
    this.memory.add(user, -declaredBytes);
    this.#clients.delete(clientId);
    this.#options.capacity.release(user);
  }

  #seen(clientId: string, user: ShareUser): Client {
    let client = this.#clients.get(clientId);
    if (client === undefined) {
      this.#options.capacity.take(user);
      client = {
        user,
        lastSeenMs: 0,
        description: unknown,
        declaredBytes: 0,
        streams: [],
        expired: false,
      };
      this.#clients.set(clientId, client);
    }
    client.lastSeenMs = this.#options.clock.monotonicMs();
    client.expired = false;
    return client;
  }

  *#scan(): Steps<void> {
    const oldestMs = this.#options.clock.monotonicMs() - this.#options.expiryMs;
    for (const [clientId, client] of this.#clients) {
      if (!this.#scans.isStarted) return;
      // An open stream alone proves nothing: a half-open connection looks the same. Heartbeats come
      // every 10 to 30 s.
      if (client.lastSeenMs <= oldestMs && !client.expired) {
        // Keep the stream: the client may only be suspended, and one SDK never reopens it.
        client.expired = true;
        if (client.streams.length === 0) this.#remove(clientId, client);
      }
      yield;
    }
  }
}
