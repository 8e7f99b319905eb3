import { onGroup, onTopic, type Caller, type Permission, shareUserOf } from '@raftmq/auth';
import {
  Listeners,
  MqError,
  SharedPool,
  UserShares,
  type ShareUser,
  type Clock,
  Slicer,
  type WallMs,
} from '@raftmq/base';
import { clientType, remotingSdk, requestCode, retryTopic } from '@raftmq/protocol';
import { type RemotingConnection, type peerProto } from '@raftmq/rpc';
import { RECONNECT_MARGIN_MS } from '../../leader/consumers/timings.js';
import {
  type ClientCapacity,
  type ConnectedClient,
  type GroupMember,
  type LostMember,
} from './connected-client.js';
import { foreignClientId } from './client-owners.js';

/** A remoting consumer's subscription to one topic. */
export type Subscription = peerProto.RemotingSubscription;

/** One consumer group in a heartbeat. */
export interface Membership {
  readonly group: string;
  readonly consumeType: string;
  readonly messageModel: string;
  readonly consumeFromWhere: string;
  readonly subscriptions: readonly Subscription[];
}

interface Identity {
  readonly clientId: string;
  readonly language: string;
  readonly version: number;
  /** Unix milliseconds. */
  readonly seenAtMs: WallMs;
}

/** A client as the member of one group; `raftmq.peer.v1.RemotingClientInfo`. */
export interface RemotingClientInfo extends Identity, Membership {
  /** The `id` of its connection. */
  readonly connectionId: string;
}

/**
 * Selects the members of a consumer or producer group ('' = all groups), a client by id, or the
 * client that sent a request message, by its {@link requestKey}.
 */
export interface ClientSearch {
  readonly kind: 'consumer' | 'producer' | 'client' | 'requester';
  readonly name: string;
  /** Selects only clients whose user may publish to this topic; '' = all. */
  readonly publishesTo?: string;
}

/** Identifies a request message of request-reply, by the properties that its reply repeats. */
export function requestKey(clientId: string, correlationId = ''): string {
  return `${correlationId.slice(0, CORRELATION_ID_LENGTH_MAX)}\n${clientId}`;
}

interface Client {
  /** The user that registered the connection. Later heartbeats count for this user too. */
  readonly user: ShareUser;
  readonly connection: RemotingConnection;
  /** On the monotonic clock. */
  readonly registeredAtMs: number;
  /** Its last heartbeat or request as a consumer. */
  usedAtMs: number;
  identity: Identity;
  caller: Caller;
  /** Ends the watch on the permissions of the registration. */
  stopWatch: () => void;
  readonly remove: () => void;
  consumers: Map<string, Membership>;
  producers: Set<string>;
  /** The size of the last heartbeat. */
  sizeBytes: number;
}

/** The limit on the total size of all clients' last heartbeats. */
const HEARTBEATS_BYTES_MAX = 64 * 1024 * 1024;
/** Enough for all the memberships that fit into those heartbeats, so a mass start is not refused. */
const NOTIFICATIONS_MAX = 500_000;
/** The number of recent request messages, of all clients, that can get a reply. */
const REQUESTS_MAX = 100_000;
const CORRELATION_ID_LENGTH_MAX = 64;
/** Sends register at most this many producer groups per connection. */
const PRODUCER_GROUPS_MAX = 64;
/** The Java client registers this producer group in every process, for its own use. */
const INNER_PRODUCER_GROUP = 'CLIENT_INNER_PRODUCER';
const NO_MEMBERSHIP = {
  consumeType: '',
  messageModel: '',
  consumeFromWhere: '',
  subscriptions: [],
};

/**
 * The remoting part of the `ClientRegistry`. A client is registered for as long as its connection
 * is open; the server closes idle connections.
 */
export class RemotingClients {
  readonly userShares = new UserShares({
    name: 'heartbeat_bytes',
    unit: 'bytes of remoting heartbeats',
    remedy: 'use fewer clients or subscriptions',
    limit: () => this.#maxSizeBytes,
    used: () => this.#sizeBytes,
  });
  /** Joins and leaves of which the other members of a group have yet to be told. */
  readonly notifications = new SharedPool({
    name: 'group_notifications',
    unit: 'pending notifications of consumer groups',
    remedy: 'start and stop consumers less often',
    limit: () => NOTIFICATIONS_MAX,
  });
  readonly #byConnection = new Map<string, Client>();
  readonly #byClientId = new Map<string, Set<Client>>();
  readonly #members = new Map<string, Set<Client>>();
  /** The connection id for each {@link requestKey}, oldest first. */
  readonly #requests = new Map<string, string>();
  /** The groups whose members are being notified, and whether that must be repeated. */
  readonly #rebalancing = new Map<string, boolean>();
  readonly #clock: Clock;
  readonly #capacity: ClientCapacity;
  readonly #lost: (member: LostMember) => void;
  readonly #maxSizeBytes: number;
  #sizeBytes = 0;
  /** See the setting. */
  floatingAddress: string | null = null;
  /** Reports whether a group has local members in CLUSTERING mode. May repeat the same value. */
  readonly onClustering = new Listeners<[group: string, isSharing: boolean]>();

  /** @param lost called when a connection has stopped being a member of a group */
  constructor(
    capacity: ClientCapacity,
    clock: Clock,
    lost: (member: LostMember) => void,
    maxSizeBytes = HEARTBEATS_BYTES_MAX,
  ) {
    this.#lost = lost;
    this.#capacity = capacity;
    this.#clock = clock;
    this.#maxSizeBytes = maxSizeBytes;
  }

  get size(): number {
    return this.#byConnection.size;
  }

  /** Every client, once per consumer group and producer group. */
  *clients(): Iterable<ConnectedClient> {
    for (const client of this.#byConnection.values()) {
      for (const membership of client.consumers.values()) yield asConsumer(client, membership);
      for (const group of client.producers)
        if (group !== INNER_PRODUCER_GROUP) yield inRole(client, clientType.PRODUCER, group, []);
    }
  }

  /** The members of one consumer group, or (with '') of all. */
  *members(wanted: string): Iterable<GroupMember> {
    for (const group of wanted === '' ? this.#members.keys() : [wanted])
      for (const client of this.#members.get(group) ?? []) {
        const nowMs = this.#clock.monotonicMs();
        yield {
          group,
          clientId: client.identity.clientId,
          clientType: consumerTypeOf(client.consumers.get(group)!),
          language: client.identity.language,
          connectionId: client.connection.id,
          // A consumer also has a connection to the holder's own address.
          dividesQueues:
            isClustering(client, group) && client.connection.localHost !== this.floatingAddress,
          connectedMs: nowMs - client.registeredAtMs,
          silentMs: nowMs - client.usedAtMs,
        };
      }
  }

  /** The member of `group` on this connection. */
  consumerAt(connectionId: string, group: string): ConnectedClient | null {
    const client = this.#byConnection.get(connectionId);
    const membership = client?.consumers.get(group);
    return membership === undefined ? null : asConsumer(client!, membership);
  }

  /**
   * Replaces a client's registration. It ends when the user loses access to one of its groups or
   * topics.
   * @throws MqError TOO_MANY_REQUESTS; UNAUTHORIZED if a client of another user has the id
   */
  heartbeat(
    connection: RemotingConnection,
    identity: Identity,
    declared: { consumers: readonly Membership[]; producers: readonly string[]; sizeBytes: number },
    caller: Caller,
  ): void {
    if (this.#isForeign(connection, identity.clientId, caller))
      caller.refuse(foreignClientId(caller, identity.clientId));
    const client = this.#client(connection, identity, caller);
    const addedBytes = declared.sizeBytes - client.sizeBytes;
    this.userShares.check(client.user, addedBytes);
    if (this.#sizeBytes + addedBytes > this.#maxSizeBytes) {
      throw new MqError(
        'TOO_MANY_REQUESTS',
        `the heartbeats of remoting clients take ${this.#maxSizeBytes} bytes here, which is the limit; use fewer clients or subscriptions`,
      );
    }
    const before = client.consumers;
    const consumers = new Map(declared.consumers.map((one) => [one.group, one]));
    const joined = [...consumers.keys()].filter((group) => !before.has(group));
    // A leave is never refused, but it counts against the next join.
    this.notifications.check(client.user, joined.length);
    this.#sizeBytes += addedBytes;
    this.userShares.add(client.user, addedBytes);
    client.sizeBytes = declared.sizeBytes;
    this.#identify(client, identity);
    this.used(connection.id);
    this.#watch(client, caller, declared.consumers);
    client.producers = new Set(declared.producers);
    client.consumers = consumers;
    const left = [...before.keys()].filter((group) => !client.consumers.has(group));
    for (const group of joined) addTo(this.#members, group, client);
    this.#leave(client, left);
    this.#notifyAll(client, joined);
  }

  /**
   * Registers a producer that needs transaction checks or replies before its first heartbeat, which
   * may take 30 s.
   * @param identity its `clientId` is '' if unknown
   * @throws MqError TOO_MANY_REQUESTS
   */
  produces(
    connection: RemotingConnection,
    identity: Identity,
    group: string,
    caller: Caller,
  ): void {
    // A client may send a request message of another client again.
    if (this.#isForeign(connection, identity.clientId, caller))
      identity = { ...identity, clientId: '' };
    const client = this.#client(connection, identity, caller);
    if (client.identity.clientId === '') this.#identify(client, identity);
    if (client.producers.size < PRODUCER_GROUPS_MAX) client.producers.add(group);
  }

  /** Records that the client on a connection waits for a reply, if `clientId` is its own. */
  requests(connectionId: string, clientId: string, correlationId: string | undefined): void {
    if (clientId === '' || clientId !== this.clientId(connectionId)) return;
    this.#requests.set(requestKey(clientId, correlationId), connectionId);
    if (this.#requests.size <= REQUESTS_MAX) return;
    // Removing the oldest entry one at a time would make each insertion slow.
    const oldest = [...this.#requests.keys()].slice(0, REQUESTS_MAX / 10);
    for (const key of oldest) this.#requests.delete(key);
  }

  /** Records that a consumer has sent a request on its connection. */
  used(connectionId: string): void {
    const client = this.#byConnection.get(connectionId);
    if (client !== undefined) client.usedAtMs = this.#clock.monotonicMs();
  }

  /** Removes a client from these groups. */
  unregister(connectionId: string, producerGroup: string, consumerGroup: string): void {
    const client = this.#byConnection.get(connectionId);
    client?.producers.delete(producerGroup);
    if (client?.consumers.delete(consumerGroup) === true) this.#leave(client, [consumerGroup], 0);
  }

  /** Whether a member of the group has a connection here. */
  hasMember(clientId: string, group: string): boolean {
    for (const { consumers } of this.#byClientId.get(clientId) ?? [])
      if (consumers.has(group)) return true;
    return false;
  }

  membership(connectionId: string, group: string): Membership | undefined {
    return this.#byConnection.get(connectionId)?.consumers.get(group);
  }

  /** The id of the client on this connection; '' if it is unknown. */
  clientId(connectionId: string): string {
    return this.#byConnection.get(connectionId)?.identity.clientId ?? '';
  }

  connection(connectionId: string): RemotingConnection | undefined {
    return this.#byConnection.get(connectionId)?.connection;
  }

  find(search: ClientSearch): RemotingClientInfo[] {
    return [...this.search(search)];
  }

  /** Like {@link find}. The caller may pause while it iterates. */
  *search({ kind, name, publishesTo = '' }: ClientSearch): Iterable<RemotingClientInfo> {
    if (kind === 'requester') {
      const { identity, connection } = this.#byConnection.get(this.#requests.get(name) ?? '') ?? {};
      if (identity === undefined) return;
      yield { ...identity, ...NO_MEMBERSHIP, group: '', connectionId: connection!.id };
      return;
    }
    const publishing = publishesTo === '' ? null : onTopic(publishesTo, 'Pub');
    const clients =
      kind === 'consumer' && name !== ''
        ? (this.#members.get(name) ?? [])
        : this.#byConnection.values();
    for (const { connection, identity, caller, consumers, producers } of clients) {
      if (publishing !== null && !caller.may(publishing)) continue;
      const member = (group: string): RemotingClientInfo => {
        const membership = kind === 'consumer' ? consumers.get(group)! : NO_MEMBERSHIP;
        return Object.assign({}, identity, membership, { group, connectionId: connection.id });
      };

      const groups = kind === 'consumer' ? consumers : producers;
      if (kind === 'client') {
        if (identity.clientId === name) yield member('');
      } else if (name === '') for (const group of groups.keys()) yield member(group);
      else if (groups.has(name)) yield member(name);
    }
  }

  /** The producer groups of each client. The caller may pause while it iterates. */
  *producers(): Iterable<{ identity: Identity; connectionId: string; groups: Iterable<string> }> {
    for (const { identity, connection, producers } of this.#byConnection.values())
      yield { identity, connectionId: connection.id, groups: producers.keys() };
  }

  /** Makes the group's local members rebalance, and reports that to {@link onClustering}. */
  notify(consumerGroup: string): void {
    this.onClustering.emit(consumerGroup, this.rebalance(consumerGroup));
  }

  /**
   * Makes the group's local members rebalance.
   * @returns whether there are any in CLUSTERING mode
   */
  rebalance(consumerGroup: string): boolean {
    const isRunning = this.#rebalancing.has(consumerGroup);
    this.#rebalancing.set(consumerGroup, true);
    if (!isRunning) void this.#tellMembers(consumerGroup);
    for (const client of this.#members.get(consumerGroup) ?? [])
      if (isClustering(client, consumerGroup)) return true;
    return false;
  }

  /**
   * Each notification is a write to a socket. They are background work, so when many members join or
   * leave, the changes share a round of notifications, and members that have left get none.
   */
  async #tellMembers(consumerGroup: string): Promise<void> {
    const request = { code: requestCode.NOTIFY_CONSUMER_IDS_CHANGED, fields: { consumerGroup } };
    const slicer = new Slicer(this.#clock);
    while (this.#rebalancing.get(consumerGroup) === true) {
      await slicer.pause();
      this.#rebalancing.set(consumerGroup, false);
      await slicer.each(this.#members.get(consumerGroup) ?? [], (client) => {
        if (isClustering(client, consumerGroup)) client.connection.invokeOneway(request);
      });
    }
    this.#rebalancing.delete(consumerGroup);
  }

  #notifyAll({ user }: Client, groups: readonly string[], lost?: Omit<LostMember, 'group'>): void {
    this.notifications.add(user, groups.length);
    void new Slicer(this.#clock, 'clients').each(groups, (group) => {
      this.notifications.add(user, -1);
      if (lost !== undefined) this.#lost({ ...lost, group });
      this.notify(group);
    });
  }

  /** Finds or registers the client of an open connection. */
  #client(connection: RemotingConnection, identity: Identity, caller: Caller): Client {
    const known = this.#byConnection.get(connection.id);
    if (known !== undefined) return known;
    const user = shareUserOf(caller);
    this.#capacity.take(user);
    const nowMs = this.#clock.monotonicMs();
    const client: Client = {
      user,
      connection,
      registeredAtMs: nowMs,
      usedAtMs: nowMs,
      identity,
      caller,
      stopWatch: () => undefined,
      remove: () => this.#remove(client),
      consumers: new Map(),
      producers: new Set(),
      sizeBytes: 0,
    };
    this.#byConnection.set(connection.id, client);
    addTo(this.#byClientId, identity.clientId, client);
    this.#watch(client, caller, []);
    connection.signal.addEventListener('abort', client.remove);
    return client;
  }

  #identify(client: Client, identity: Identity): void {
    removeFrom(this.#byClientId, client.identity.clientId, client);
    client.identity = identity;
    addTo(this.#byClientId, identity.clientId, client);
  }

  #watch(client: Client, caller: Caller, consumers: readonly Membership[]): void {
    const permissions = consumers.flatMap(({ group, subscriptions }): Permission[] => [
      onGroup(group, 'Sub'),
      ...subscriptions.map(({ topic }) => onTopic(topic, 'Sub')),
    ]);
    client.stopWatch();
    client.caller = caller.detached();
    client.stopWatch = client.caller.watch(permissions, client.remove);
  }

  #remove(client: Client): void {
    client.stopWatch();
    client.connection.signal.removeEventListener('abort', client.remove);
    this.#byConnection.delete(client.connection.id);
    removeFrom(this.#byClientId, client.identity.clientId, client);
    this.#sizeBytes -= client.sizeBytes;
    this.userShares.add(client.user, -client.sizeBytes);
    this.#capacity.release(client.user);
    this.#leave(client, [...client.consumers.keys()]);
  }

  /** Whether another user has registered this id on another connection. */
  #isForeign(connection: RemotingConnection, clientId: string, { userName }: Caller): boolean {
    if (userName === null || clientId === '' || clientId === this.clientId(connection.id))
      return false;
    for (const { caller } of this.#byClientId.get(clientId) ?? [])
      if ((caller.userName ?? userName) !== userName) return true;
    return false;
  }

  #leave(
    client: Client,
    groups: readonly string[],
    reconnectMs = remotingSdk.heartbeatIntervalMs + RECONNECT_MARGIN_MS,
  ): void {
    for (const group of groups) removeFrom(this.#members, group, client);
    const { clientId } = client.identity;
    this.#notifyAll(client, groups, { clientId, reconnectMs });
  }
}

function addTo(index: Map<string, Set<Client>>, key: string, client: Client): void {
  index.set(key, (index.get(key) ?? new Set<Client>()).add(client));
}

function removeFrom(index: Map<string, Set<Client>>, key: string, client: Client): void {
  const clients = index.get(key);
  clients?.delete(client);
  if (clients?.size === 0) index.delete(key);
}

function isClustering({ consumers }: Client, group: string): boolean {
  return consumers.get(group)!.messageModel !== 'BROADCASTING';
}

/** The gRPC client type that corresponds to a remoting consumer. */
function consumerTypeOf({ consumeType }: Membership): number {
  return consumeType === 'CONSUME_ACTIVELY' ? clientType.PULL_CONSUMER : clientType.PUSH_CONSUMER;
}

function asConsumer(client: Client, membership: Membership): ConnectedClient {
  const { group, subscriptions } = membership;
  // The SDK subscribes to the retry topic by itself.
  const own = subscriptions.filter(({ topic }) => topic !== retryTopic(group));
  return inRole(client, consumerTypeOf(membership), group, own);
}

function inRole(
  { identity, connection, caller }: Client,
  type: number,
  group: string,
  subscriptions: readonly Subscription[],
): ConnectedClient {
  return {
    protocol: 'remoting',
    // A producer has no id until its first heartbeat.
    clientId: identity.clientId || connection.peer,
    clientType: type,
    group,
    language: identity.language,
    version: versionText(identity.version),
    user: caller.userName,
    address: connection.peer,
    subscriptions: new Map(subscriptions.map((one) => [one.topic, filterText(one)])),
  };
}

function filterText({ expressionType, subString }: Subscription): string {
  if (expressionType === 'SQL92') return `SQL ${subString}`;
  return subString === '' || subString === '*' ? '*' : `TAG ${subString}`;
}

/**
 * Formats an ordinal of RocketMQ's `MQVersion`. From 4.0.0-SNAPSHOT (212) through 5.9.9, each digit
 * runs from 0 to 9 and each release follows its snapshot. Other ordinals are printed as they are.
 */
function versionText(ordinal: number): string {
  const digits = 400 + Math.floor((ordinal - 212) / 2);
  if (digits < 400 || digits > 599) return String(ordinal);
  return `${[...String(digits)].join('.')}${ordinal % 2 === 0 ? '-SNAPSHOT' : ''}`;
}
