import { type Steps } from '@raftmq/base';
import { type DeliveryRow } from '../../state/tables/tables.js';
import { type ClientRegistry } from './client-registry.js';
import { type SubscriptionWatch } from './subscription-watch.js';

/** `ListClientsRequest`; '' = any. */
export interface ClientQuery {
  readonly group: string;
  readonly topic: string;
  readonly clientId: string;
  readonly countMax: number;
}

interface ClientSource {
  readonly registry: ClientRegistry;
  readonly subscriptions: SubscriptionWatch;
  /** Where messages are out; none unless this replica leads. */
  readonly deliveries: Iterable<DeliveryRow>;
  /** Time of the group. */
  readonly nowMs: number;
}

interface ClientTopic {
  readonly topic: string;
  readonly filter: string;
  held: number;
  heldMs: number;
}

/** As `KnownClient` of the administration service. */
interface KnownClient {
  readonly clientId: string;
  readonly clientType: number;
  readonly group: string;
  readonly sdk: string;
  readonly address: string;
  readonly topics: ClientTopic[];
}

const COUNT_MAX = 20_000;
const LOOKS_PER_STEP = 8;

/** Those that hold messages, connected or not, and then the other clients that this replica has heard of. */
export function* listClients(
  source: ClientSource,
  query: ClientQuery,
): Steps<{ readonly clients: readonly KnownClient[]; readonly more: boolean }> {
  const clients = new Map<string, KnownClient>();
  let more = false;
  let looks = 0;
  const take = (client: KnownClient): void => {
    if (clients.size < Math.min(query.countMax, COUNT_MAX)) clients.set(client.clientId, client);
    else more = true;
  };
  for (const { group, topic, state } of source.deliveries) {
    if (++looks % LOOKS_PER_STEP === 0) yield;
    if (!fits(query.group, group) || !fits(query.topic, topic)) continue;
    for (const { clientId, count, grantedAtMs } of state.holdings(source.nowMs)) {
      if (++looks % LOOKS_PER_STEP === 0) yield;
      if (count === 0 || !fits(query.clientId, clientId)) continue;
      if (!clients.has(clientId)) take(describe(source, query, clientId, group));
      const topics = clients.get(clientId)?.topics ?? [];
      let entry = topics.find((one) => one.topic === topic);
      if (entry === undefined) topics.push((entry = { topic, filter: '', held: 0, heldMs: 0 }));
      entry.held += count;
      entry.heldMs = Math.max(entry.heldMs, Math.round(source.nowMs - grantedAtMs));
    }
  }
  for (const clientId of source.registry.ids()) {
    if (++looks % LOOKS_PER_STEP === 0) yield;
    if (more) break;
    const group = source.registry.describe(clientId)?.group ?? '';
    if (clients.has(clientId) || !fits(query.clientId, clientId) || !fits(query.group, group))
      continue;
    const client = describe(source, query, clientId, group);
    if (query.topic === '' || client.topics.length > 0) take(client);
  }
  return { clients: [...clients.values()], more };
}

function fits(wanted: string, name: string): boolean {
  return wanted === '' || wanted === name;
}

function describe(
  { registry, subscriptions }: ClientSource,
  query: ClientQuery,
  clientId: string,
  group: string,
): KnownClient {
  const { clientType = 0, topics = [] } = registry.describe(clientId) ?? {};
  const stream = registry.streamOf(clientId);
  const filters = subscriptions.ofMember(clientId, group);
  return {
    clientId,
    clientType,
    group,
    sdk: `${stream?.language ?? ''} ${stream?.origin?.clientVersion ?? ''}`.trim(),
    address: stream?.origin?.peer ?? '',
    topics: [...new Set([...topics, ...filters.keys()])]
      .filter((topic) => fits(query.topic, topic))
      .map((topic) => ({ topic, filter: filters.get(topic) ?? '', held: 0, heldMs: 0 })),
  };
}
