import { clientType } from '@raftmq/protocol';
import { type adminProto } from '@raftmq/rpc';
import { describeFailures, type ReplicaResponse } from './every-replica.js';

/** A topic that a client produces to or consumes from. */
interface ClientTopic extends adminProto.ClientTopic {}

/** A producer or consumer, as the brokers see it. */
export interface ConnectedClient {
  /** The ID that the client chose. */
  readonly clientId: string;
  /** `PRODUCER`, `PUSH_CONSUMER`, `SIMPLE_CONSUMER` and so on; `UNSPECIFIED` if unknown. */
  readonly type: string;
  /** `grpc` or `remoting`; '' for a lease holder that no replica knows. */
  readonly protocol: string;
  /**
   * The consumer or producer group; empty for gRPC producers. A remoting client has one entry per
   * group.
   */
  readonly group: string;
  /** The language and version; empty if the client is disconnected but has in-flight messages. */
  readonly sdk: string;
  /** `host:port` of one of its connections. */
  readonly address: string;
  /** The user that the client authenticated as; empty if there is none, or it is unknown. */
  readonly user: string;
  /** The topics that the client uses. */
  readonly topics: readonly ClientTopic[];
}

/** The result of `AdminClient.clients.list`. */
export interface ConnectedClients {
  /** The clients, with those that have the most in-flight messages first. */
  readonly clients: readonly ConnectedClient[];
  /** Whether the limit was reached. Clients are then missing, and entries may be incomplete. */
  readonly more: boolean;
  /** One message for each replica that did not respond. */
  readonly warnings: readonly string[];
}

/** Merges the reports of all replicas into one entry per client. */
export function mergeClients(
  replicas: readonly ReplicaResponse<adminProto.ListClientsResponse>[],
  countMax: number,
): ConnectedClients {
  const merged = new Map<string, adminProto.KnownClient>();
  // Leaders come first: they see each request's filter, followers only the declared one.
  const leads = ({ status }: ReplicaResponse<adminProto.ListClientsResponse>): number =>
    Number(status?.role === 'leader');
  const all = [...replicas]
    .sort((a, b) => leads(b) - leads(a))
    .flatMap(({ response }) => response?.clients ?? []);
  // The leader knows a POP consumer that is connected to another replica only by its address.
  const byAddress = new Map(
    all
      .filter((one) => one.protocol === 'remoting' && one.clientType !== clientType.PRODUCER)
      .map((one) => [`${one.address} ${one.group}`, one]),
  );
  for (const client of all) {
    const key = keyOf(byAddress.get(`${client.clientId} ${client.group}`) ?? client);
    const before = merged.get(key) ?? { ...client, topics: [] };
    merged.set(key, {
      ...(before.sdk === '' ? client : before),
      user: before.user || client.user,
      group: before.group || client.group,
      topics: mergeTopics([...before.topics, ...client.topics]),
    });
  }
  const types = new Map<number, string>(
    Object.entries(clientType).map(([name, number]) => [number, name]),
  );
  const clients = [...merged.values()]
    .map(({ clientType: number, ...client }) => ({
      ...client,
      type: types.get(number) ?? 'UNSPECIFIED',
    }))
    .filter((client) => client.sdk !== '' || heldBy(client) > 0)
    .sort((a, b) => heldBy(b) - heldBy(a) || (a.clientId < b.clientId ? -1 : 1));
  return {
    clients: clients.slice(0, countMax),
    more: clients.length > countMax || replicas.some(({ response }) => response?.more),
    warnings: describeFailures(replicas),
  };
}

function keyOf(client: adminProto.KnownClient): string {
  if (client.protocol !== 'remoting') return client.clientId;
  return `${client.clientId} ${client.clientType === clientType.PRODUCER} ${client.group}`;
}

function heldBy({ topics }: ConnectedClient): number {
  return topics.reduce((sum, { held }) => sum + held, 0);
}

function mergeTopics(topics: readonly ClientTopic[]): readonly ClientTopic[] {
  const merged = new Map<string, ClientTopic>();
  for (const one of topics) {
    const { filter = '', held = 0, heldMs = 0 } = merged.get(one.topic) ?? {};
    merged.set(one.topic, {
      topic: one.topic,
      filter: filter || one.filter,
      held: held + one.held,
      heldMs: Math.max(heldMs, one.heldMs),
    });
  }
  return [...merged.values()];
}
