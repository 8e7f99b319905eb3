import { errorText, type Logger, MqError } from '@raftmq/base';
import {
  decodeQueryRouteResponse,
  encodeQueryRouteRequest,
  type Endpoints,
  queuePermission,
  type RouteQueue,
} from '@raftmq/protocol';
import { addressesOf, parseEndpoints } from './endpoints.js';
import { type MessagingRpc, messagingPath } from './messaging-rpc.js';
import { clientLimits } from './options.js';
import { isOk, statusToError } from './status-error.js';

/** A broker group in the route of a topic. */
export interface BrokerTarget {
  /** The name of the broker group, which RocketMQ calls the broker name. */
  readonly name: string;
  /** The addresses in the protocol's format. */
  readonly endpoints: Endpoints;
  /** The addresses as `host:port`, with the leader first if the server knows the leader. */
  readonly addresses: readonly string[];
  /** The number of queues that the topic has on this broker group. */
  readonly queues: number;
  /** One of the queue IDs, for requests that must name a queue. */
  readonly queueId: number;
}

/** The queues and broker groups of a topic. */
export interface Route {
  /** The name of the topic. */
  readonly topic: string;
  /** The queues of the topic. */
  readonly queues: readonly RouteQueue[];
  /** The broker groups that have a writable queue, in a stable order. */
  readonly writable: readonly BrokerTarget[];
  /** The broker groups that have a readable queue. */
  readonly readable: readonly BrokerTarget[];
  /** The message types that all queues accept, as values of the protocol's `MessageType` enum. */
  readonly acceptMessageTypes: readonly number[];
}

/**
 * Caches topic routes. A route is fetched on first use, every 30 s, and on `refresh`. Failures are
 * not cached, and a failed refresh keeps the previous route.
 */
export class RouteCache {
  readonly #rpc: MessagingRpc;
  readonly #endpoints: Endpoints;
  readonly #addresses: readonly string[];
  readonly #namespace: string;
  readonly #logger: Logger;
  readonly #routes = new Map<string, Route>();
  readonly #fetching = new Map<string, Promise<Route>>();
  #timer: NodeJS.Timeout | null = null;
  /** Called for every new or changed route. */
  onChange: (route: Route) => void = () => undefined;

  constructor(rpc: MessagingRpc, endpoints: Endpoints, namespace: string, logger: Logger) {
    this.#rpc = rpc;
    this.#endpoints = endpoints;
    this.#addresses = addressesOf(endpoints);
    this.#namespace = namespace;
    this.#logger = logger;
  }

  start(): void {
    this.#timer ??= setInterval(() => {
      for (const topic of this.#routes.keys()) this.refresh(topic);
    }, clientLimits.routeRefreshMs).unref();
  }

  stop(): void {
    if (this.#timer !== null) clearInterval(this.#timer);
    this.#timer = null;
  }

  /**
   * The servers for route queries: the configured addresses, then those from routes. During the
   * life of a client, every configured broker may be replaced.
   */
  get servers(): readonly string[] {
    const advertised = [...this.#routes.values()].flatMap(({ readable, writable }) =>
      [...readable, ...writable].flatMap(({ addresses }) => addresses),
    );
    return [...new Set([...this.#addresses, ...advertised])];
  }

  /**
   * The endpoints to name in a query to `address`. A server repeats unknown endpoints as its own
   * addresses, so one that has replaced the configured brokers must not get theirs.
   */
  endpointsFor(address: string): Endpoints {
    return this.#addresses.includes(address) ? this.#endpoints : parseEndpoints(address);
  }

  /** All cached routes. */
  known(): Iterable<Route> {
    return this.#routes.values();
  }

  /** The cached route, or null. */
  peek(topic: string): Route | null {
    return this.#routes.get(topic) ?? null;
  }

  /**
   * The cached route, which is fetched if necessary.
   * @throws MqError TOPIC_NOT_FOUND, or the error of the call
   */
  async get(topic: string): Promise<Route> {
    return this.#routes.get(topic) ?? (await this.#ask(topic));
  }

  /** Refreshes a route in the background. */
  refresh(topic: string): void {
    this.#ask(topic).catch((error: unknown) => {
      this.#logger.warn({ topic, error: errorText(error) }, 'route refresh failed');
    });
  }

  #ask(topic: string): Promise<Route> {
    const asking = this.#fetching.get(topic);
    if (asking !== undefined) return asking;
    if (this.#routes.size >= clientLimits.maxTopics && !this.#routes.has(topic)) {
      return Promise.reject(
        new MqError(
          'TOO_MANY_REQUESTS',
          `the client has reached its limit of ${clientLimits.maxTopics} topics`,
        ),
      );
    }
    const response = this.#query(topic).finally(() => this.#fetching.delete(topic));
    this.#fetching.set(topic, response);
    return response;
  }

  async #query(topic: string): Promise<Route> {
    const resource = { namespace: this.#namespace, name: topic };
    const bytes = await this.#rpc.unary(this.servers, messagingPath.queryRoute, (address) =>
      encodeQueryRouteRequest(resource, this.endpointsFor(address)),
    );
    const response = decodeQueryRouteResponse(bytes);
    if (!isOk(response.status)) throw statusToError(response.status);
    const route = compileRoute(topic, response.queues);
    const before = this.#routes.get(topic);
    this.#routes.set(topic, route);
    if (before === undefined || JSON.stringify(before.queues) !== JSON.stringify(route.queues)) {
      this.onChange(route);
    }
    return route;
  }
}

/** Builds a route from the queues of a response. Queues of non-master brokers are omitted. */
export function compileRoute(topic: string, queues: readonly RouteQueue[]): Route {
  const masters = queues.filter((queue) => queue.brokerId === 0);
  const { READ, WRITE, READ_WRITE } = queuePermission;
  return {
    topic,
    queues,
    writable: brokersOf(
      masters.filter(({ permission }) => permission === WRITE || permission === READ_WRITE),
    ),
    readable: brokersOf(
      masters.filter(({ permission }) => permission === READ || permission === READ_WRITE),
    ),
    acceptMessageTypes: masters[0]?.acceptMessageTypes ?? [],
  };
}

/**
 * Groups queues by broker. RaftMQ lists a replica that has a host name as a separate broker
 * (`broker-a@1` next to `broker-a`); such entries are merged.
 */
function brokersOf(queues: readonly RouteQueue[]): readonly BrokerTarget[] {
  const byName = new Map<string, RouteQueue[]>();
  for (const queue of queues) {
    const name = queue.brokerName.replace(/@.*$/, '');
    const same = byName.get(name);
    if (same === undefined) byName.set(name, [queue]);
    else same.push(queue);
  }
  return [...byName.entries()]
    .sort(([a], [b]) => (a < b ? -1 : 1))
    .map(([name, own]) => {
      const main = own.find((queue) => queue.brokerName === name) ?? own[0]!;
      return {
        name,
        endpoints: main.endpoints,
        addresses: [...new Set([main, ...own].flatMap(({ endpoints }) => addressesOf(endpoints)))],
        queues: own.filter(({ brokerName }) => brokerName === main.brokerName).length,
        queueId: main.queueId,
      };
    });
}
