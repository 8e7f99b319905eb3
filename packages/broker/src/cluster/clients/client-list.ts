import { type Steps, type GroupMs } from '@raftmq/base';
import { clientType } from '@raftmq/protocol';
import { addressOfConnection, type adminProto } from '@raftmq/rpc';
import { type DeliveryRow } from '../../state/tables/tables.js';
import { type ClientRegistry } from './client-registry.js';
import { type ConnectedClient } from './connected-client.js';
import { type SubscriptionWatch } from '../../leader/subscriptions/subscription-watch.js';

export type ClientQuery = adminProto.ListClientsRequest;

interface ClientSource {
  readonly registry: ClientRegistry;
  readonly subscriptions: SubscriptionWatch;
  /** Delivery state per group and queue; empty unless this replica is the leader. */
  readonly deliveries: Iterable<DeliveryRow>;
  /** The broker group's time. */
  readonly nowMs: GroupMs;
  /** Whether the caller may see a consumer group or a topic. */
  readonly shows: Readonly<Record<'group' | 'topic', (name: string) => boolean>>;
}

interface ClientTopic {
  readonly topic: string;
  readonly filter: string;
  held: number;
  heldMs: number;
}

interface KnownClient extends adminProto.KnownClient {
  readonly topics: ClientTopic[];
}

const COUNT_MAX = 20_000;

/** Lists clients with unacknowledged messages first, connected or not, then all other clients. */
export function* listClients(
  source: ClientSource,
  query: ClientQuery,
): Steps<{ readonly clients: readonly KnownClient[]; readonly more: boolean }> {
  const clients = new Map<string, KnownClient>();
  let more = false;
  const add = (key: string, client: KnownClient): void => {
    if (clients.size < Math.min(query.countMax, COUNT_MAX)) clients.set(key, client);
    else more = true;
  };
  for (const { group, topic, state } of source.deliveries) {
    yield;
    if (!fits(query.group, group) || !fits(query.topic, topic)) continue;
    if (!source.shows.group(group) || !source.shows.topic(topic)) continue;
    for (const { clientId: holder, count, grantedAtMs } of state.holdings(source.nowMs)) {
      yield;
      if (count === 0) continue;
      const client = source.registry.leaseHolder(holder, group);
      // Tools match a remoting holder to its entry at another replica by the address.
      const name = client?.clientId ?? addressOfConnection(holder);
      if (!fits(query.clientId, name)) continue;
      const key = client === null ? holder : keyOf(client);
      if (!clients.has(key))
        add(key, describe(source, query, { ...(client ?? unknown(name)), group }));
      const topics = clients.get(key)?.topics ?? [];
      let entry = topics.find((one) => one.topic === topic);
      if (entry === undefined) topics.push((entry = { topic, filter: '', held: 0, heldMs: 0 }));
      entry.held += count;
      entry.heldMs = Math.max(entry.heldMs, Math.round(source.nowMs - grantedAtMs));
    }
  }
  for (const client of source.registry.clients()) {
    yield;
    if (more) break;
    if (!fits(query.clientId, client.clientId) || !fits(query.group, client.group)) continue;
    const isMember = client.group !== '' && client.clientType !== clientType.PRODUCER;
    if (isMember && !source.shows.group(client.group)) continue;
    const key = keyOf(client);
    if (clients.has(key)) continue;
    const described = describe(source, query, client);
    if (query.topic === '' || described.topics.length > 0) add(key, described);
  }
  return { clients: [...clients.values()], more };
}

function fits(wanted: string, name: string): boolean {
  return wanted === '' || wanted === name;
}

/** A remoting client is listed once per role. */
function keyOf({ protocol, clientId, clientType: type, group }: ConnectedClient): string {
  return protocol === 'grpc' ? clientId : `${clientId} ${type === clientType.PRODUCER} ${group}`;
}

type ListedClient = Omit<ConnectedClient, 'protocol'> & Pick<KnownClient, 'protocol'>;

/** A lease holder that is disconnected, or connected only to another replica. */
function unknown(clientId: string): ListedClient {
  const blank = { protocol: '', group: '', language: '', version: '', address: '' };
  return { ...blank, clientId, clientType: clientType.UNSPECIFIED, subscriptions: new Map() };
}

function describe(
  source: ClientSource,
  query: ClientQuery,
  { language, version, subscriptions, ...client }: ListedClient,
): KnownClient {
  // The filters in recent requests take precedence over the declared ones.
  const used = source.subscriptions.ofMember(client.clientId, client.group);
  const user =
    client.protocol === 'remoting' ? client.user : source.registry.owners.userOf(client.clientId);
  return {
    ...client,
    user: user ?? '',
    sdk: `${language} ${version}`.trim(),
    topics: [...new Map([...subscriptions, ...used])]
      .filter(([topic]) => fits(query.topic, topic) && source.shows.topic(topic))
      .map(([topic, filter]) => ({ topic, filter, held: 0, heldMs: 0 })),
  };
}
