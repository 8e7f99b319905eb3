import { clientType } from '@raftmq/protocol';
import { type adminProto } from '@raftmq/rpc';
import { describeFailures, type ReplicaResponse } from './every-replica.js';

interface ClientTopic {
  readonly topic: string;
  /** `*`, `TAG a || b` or `SQL a > 5`; '' of producers. */
  readonly filter: string;
  /** Messages that it got and has not acknowledged, and that are still invisible to its group. */
  readonly held: number;
  /** For how long it has had the oldest of them. */
  readonly heldMs: number;
}

export interface ConnectedClient {
  readonly clientId: string;
  /** `PRODUCER`, `PUSH_CONSUMER`, `SIMPLE_CONSUMER` and so on; `UNSPECIFIED` when it has not said. */
  readonly type: string;
  /** `grpc` or `remoting`; '' for a lease holder that no replica knows. */
  readonly protocol: string;
  /** The consumer or producer group; '' for gRPC producers. A remoting client is listed per group. */
  readonly group: string;
  /** Language and version; '' = it is not connected, but holds messages. */
  readonly sdk: string;
  /** `host:port` of one of its connections. */
  readonly address: string;
  readonly topics: readonly ClientTopic[];
}

export interface ConnectedClients {
  /** Those that hold most come first. */
  readonly clients: readonly ConnectedClient[];
  /** The limit was reached: clients are missing, and so may be what some replica knows of those here. */
  readonly more: boolean;
  /** Replicas whose clients are missing, a sentence each. */
  readonly warnings: readonly string[];
}

/** Each client once, out of what the replicas know of it. */
export function mergeClients(
  replicas: readonly ReplicaResponse<adminProto.ListClientsResponse>[],
  countMax: number,
): ConnectedClients {
  const merged = new Map<string, adminProto.KnownClient>();
  // Leaders first: they see the filter of each call, the others only what a client declared.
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
