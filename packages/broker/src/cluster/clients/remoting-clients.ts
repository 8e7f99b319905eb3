import { MqError } from '@raftmq/base';
import { requestCode } from '@raftmq/protocol';
import { type RemotingConnection } from '@raftmq/rpc';

/** What a classic consumer takes from one topic. */
export interface Subscription {
  readonly topic: string;
  readonly expressionType: string;
  readonly subString: string;
  /** Grows when the client subscribes anew. */
  readonly subVersion: number;
}

/** What a heartbeat says of one consumer group. */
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
  readonly seenAtMs: number;
}

/** A client as the member of one group; `raftmq.peer.v1.RemotingClientInfo`. */
export interface RemotingClientInfo extends Identity, Membership {
  /** `host:port` of its connection. */
  readonly address: string;
}

/** Which clients are meant: the members of a group ('' = of all), or those with a client id. */
export interface ClientSearch {
  readonly kind: 'consumer' | 'producer' | 'client';
  readonly name: string;
}

interface Client {
  readonly connection: RemotingConnection;
  identity: Identity;
  consumers: Map<string, Membership>;
  producers: Set<string>;
  /** Of its last heartbeat. */
  sizeBytes: number;
}

/** The last heartbeats of all clients together. */
const HEARTBEATS_BYTES_MAX = 64 * 1024 * 1024;
/** Groups of a connection beyond which a send adds none. */
const PRODUCER_GROUPS_MAX = 64;
const NO_MEMBERSHIP = {
  consumeType: '',
  messageModel: '',
  consumeFromWhere: '',
  subscriptions: [],
};

/** The classic clients of this replica. One is known for as long as its connection lasts, which ends when it is silent. */
export class RemotingClients {
  readonly #byAddress = new Map<string, Client>();
  readonly #members = new Map<string, Set<Client>>();
  #sizeBytes = 0;
  #sharing: (group: string, isSharing: boolean) => void = () => undefined;

  /** Who wants to know whether a group has members here that share queues out; it may hear the same twice. */
  watchSharing(changed: (group: string, isSharing: boolean) => void): void {
    this.#sharing = changed;
  }

  /** Replaces what is known of a client. @throws MqError TOO_MANY_REQUESTS */
  heartbeat(
    connection: RemotingConnection,
    identity: Identity,
    said: { consumers: readonly Membership[]; producers: readonly string[]; sizeBytes: number },
  ): void {
    const client = this.#client(connection, identity);
    const sizeBytes = this.#sizeBytes - client.sizeBytes + said.sizeBytes;
    if (sizeBytes > HEARTBEATS_BYTES_MAX) {
      throw new MqError(
        'TOO_MANY_REQUESTS',
        `the heartbeats of classic clients take ${HEARTBEATS_BYTES_MAX} bytes here, which is the limit; use fewer clients or subscriptions`,
      );
    }
    this.#sizeBytes = sizeBytes;
    client.sizeBytes = said.sizeBytes;
    client.identity = identity;
    client.producers = new Set(said.producers);
    const before = client.consumers;
    client.consumers = new Map(said.consumers.map((one) => [one.group, one]));
    for (const group of before.keys()) if (!client.consumers.has(group)) this.#leave(client, group);
    for (const group of client.consumers.keys()) {
      if (before.has(group)) continue;
      this.#members.set(group, (this.#members.get(group) ?? new Set<Client>()).add(client));
      this.notify(group);
    }
  }

  /** A producer waits for a question or a reply, and its heartbeat may be 30 s away. @param identity its id is '' when not told */
  produces(connection: RemotingConnection, identity: Identity, group: string): void {
    const client = this.#client(connection, identity);
    if (client.identity.clientId === '') client.identity = identity;
    if (client.producers.size < PRODUCER_GROUPS_MAX) client.producers.add(group);
  }

  /** A client says goodbye to these groups. */
  unregister(address: string, producerGroup: string, consumerGroup: string): void {
    const client = this.#byAddress.get(address);
    client?.producers.delete(producerGroup);
    if (client?.consumers.delete(consumerGroup) === true) this.#leave(client, consumerGroup);
  }

  membership(address: string, group: string): Membership | undefined {
    return this.#byAddress.get(address)?.consumers.get(group);
  }

  connection(address: string): RemotingConnection | undefined {
    return this.#byAddress.get(address)?.connection;
  }

  find({ kind, name }: ClientSearch): RemotingClientInfo[] {
    const clients =
      kind === 'consumer' && name !== ''
        ? (this.#members.get(name) ?? [])
        : this.#byAddress.values();
    return [...clients].flatMap(({ connection, identity, consumers, producers }) => {
      const member = (group: string): RemotingClientInfo => ({
        ...identity,
        ...(kind === 'consumer' ? consumers.get(group)! : NO_MEMBERSHIP),
        group,
        address: connection.peer,
      });
      if (kind === 'client') return identity.clientId === name ? [member('')] : [];
      const groups = kind === 'consumer' ? consumers : producers;
      if (name === '') return [...groups.keys()].map(member);
      return groups.has(name) ? [member(name)] : [];
    });
  }

  /** The members share the queues out anew. */
  notify(consumerGroup: string): void {
    const sharing = [...(this.#members.get(consumerGroup) ?? [])].filter(
      ({ consumers }) => consumers.get(consumerGroup)!.messageModel !== 'BROADCASTING',
    );
    this.#sharing(consumerGroup, sharing.length > 0);
    for (const { connection } of sharing)
      connection.invokeOneway({
        code: requestCode.NOTIFY_CONSUMER_IDS_CHANGED,
        fields: { consumerGroup },
      });
  }

  /** The connection is open. */
  #client(connection: RemotingConnection, identity: Identity): Client {
    const known = this.#byAddress.get(connection.peer);
    if (known?.connection === connection) return known;
    const client: Client = {
      connection,
      identity,
      consumers: new Map(),
      producers: new Set(),
      sizeBytes: 0,
    };
    this.#byAddress.set(connection.peer, client);
    connection.signal.addEventListener('abort', () => {
      if (this.#byAddress.get(connection.peer) === client) this.#byAddress.delete(connection.peer);
      this.#sizeBytes -= client.sizeBytes;
      for (const group of client.consumers.keys()) this.#leave(client, group);
    });
    return client;
  }

  #leave(client: Client, group: string): void {
    const members = this.#members.get(group)!;
    members.delete(client);
    if (members.size === 0) this.#members.delete(group);
    this.notify(group);
  }
}
