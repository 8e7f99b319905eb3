/*
 * The monitoring endpoint of brokers and NameServers: Prometheus metrics and the liveness and
 * readiness health checks.
 *
 * Components keep plain counters, which metrics.ts reads only during a scrape. Metrics therefore
 * add no allocation to the message path.
 */
import { listen } from '../os/sockets.js';
import { createServer, type IncomingMessage, type Server, type ServerResponse } from 'node:http';
import { type AddressInfo, type Socket } from 'node:net';
import { errorText, MqError } from '../errors.js';
import { type Logger } from '../logger.js';
import { showFirstBytes } from '../first-bytes.js';
import { TLS_HANDSHAKE, type PortTls } from '../port-tls.js';
import { type MetricsRegistry, type ProbedMetric } from './metrics.js';

export interface ObservabilityOptions {
  readonly host: string;
  /** 0 = any free port; see `ObservabilityServer.port`. */
  readonly port: number;
  /**
   * If the port is taken, use the next free one. Set when the port is a default, so that a broker
   * and a NameServer can share a machine.
   */
  readonly orNext?: boolean;
  readonly registry: MetricsRegistry;
  /** The reasons why this node is not ready; empty when it is. Called for each request. */
  readonly notReady: () => readonly string[];
  /** Further JSON endpoints by path. Like the health checks, they are never restricted. */
  readonly endpoints?: ReadonlyMap<string, () => Promise<{ status: number; body: object }>>;
  /**
   * Takes over connections that are not HTTP/1, with their bytes unread. By default they are
   * rejected as bad HTTP.
   */
  readonly unknownPeer?: (socket: Socket) => void;
  /** Adds HTTPS, and restricts `/metrics`. Health checks are never restricted. */
  readonly tls?: PortTls;
  readonly logger: Logger;
}

/** The most ports to try with `orNext`. */
const PORTS_TRIED_MAX = 100;
/** At this limit, each new connection closes an old one, so that health checks still get through. */
const CONNECTIONS_MAX = 256;
const REQUEST_TIMEOUT_MS = 10_000;
/** The first letter of an HTTP method, except `PRI`, which starts HTTP/2. */
const HTTP1_START = /^(?!PRI)[A-Z]/;

/**
 * Serves `/metrics` (Prometheus text), `/livez` (200 while the event loop runs) and `/readyz` (200,
 * or 503 with the reasons, as JSON `{"ready":false,"reasons":["…"]}`). `/readyz?exclude=NAME`
 * ignores reasons that start with `NAME:`.
 */
export class ObservabilityServer {
  readonly #options: ObservabilityOptions;
  readonly #server: Server;
  /** The open connections, least recently used first, with their requests in flight. */
  readonly #sockets = new Map<Socket, number>();
  #evicted = 0;
  #lastScrape: Promise<unknown> = Promise.resolve();
  #nextScrape: Promise<Buffer> | null = null;
  #port: number;

  constructor(options: ObservabilityOptions) {
    this.#options = options;
    this.#port = options.port;
    this.#server = createServer(
      { headersTimeout: REQUEST_TIMEOUT_MS, requestTimeout: REQUEST_TIMEOUT_MS },
      (request, response) => {
        const { socket } = request;
        this.#used(socket, 1);
        response.once('close', () => this.#used(socket, -1));
        this.#respond(request, response).catch((error: unknown) => {
          options.logger.error({ error: errorText(error) }, 'metrics collection failed');
          if (!response.headersSent) response.writeHead(500);
          response.end();
        });
      },
    );
    const [serve] = this.#server.listeners('connection') as [(socket: Socket) => void];
    this.#server.off('connection', serve);
    this.#server.on('connection', (socket) => this.#arrived(socket, serve));
  }

  #arrived(socket: Socket, serve: (socket: Socket) => void): void {
    if (this.#sockets.size >= CONNECTIONS_MAX) this.#evict();
    this.#sockets.set(socket, 0);
    socket.once('close', () => this.#sockets.delete(socket));
    showFirstBytes(socket, REQUEST_TIMEOUT_MS, (bytes) => {
      const { unknownPeer, tls } = this.#options;
      if (tls !== undefined && bytes[0] === TLS_HANDSHAKE && !('encrypted' in socket)) {
        tls.secure(socket, (secured) => {
          this.#sockets.delete(socket);
          this.#arrived(secured, serve);
        });
      } else if (unknownPeer === undefined || HTTP1_START.test(bytes.toString('latin1', 0, 3))) {
        serve.call(this.#server, socket);
        socket.resume();
      } else unknownPeer(socket);
    });
  }

  #used(socket: Socket, moreRequests: number): void {
    const requests = this.#sockets.get(socket);
    if (requests === undefined) return;
    this.#sockets.delete(socket);
    this.#sockets.set(socket, requests + moreRequests);
  }

  /** Closes the connection that has been idle the longest; if none is idle, the oldest request. */
  #evict(): void {
    const open = [...this.#sockets];
    const [socket] = open.find(([, requests]) => requests === 0) ?? open[0]!;
    this.#sockets.delete(socket);
    this.#evicted++;
    socket.destroy();
  }

  /** The metrics of this port, for the owner to expose. */
  metrics(): ProbedMetric[] {
    return [
      {
        name: 'raftmq_metrics_connections_evicted_total',
        help: 'Connections to the metrics port that were closed to admit a new connection.',
        kind: 'counter',
        read: () => this.#evicted,
      },
    ];
  }

  /** The bound port; the configured port before `start`. */
  get port(): number {
    return this.#port;
  }

  /** @throws MqError CONFIG_INVALID when the port is taken */
  async start(): Promise<void> {
    const { port: first, orNext = false, logger } = this.#options;
    for (let port = first; ; port++) {
      try {
        await this.#listen(port);
        if (port !== first)
          logger.warn({ taken: first, port }, 'metrics port is in use; listening on another port');
        return;
      } catch (error) {
        const cause = (error as MqError).cause as NodeJS.ErrnoException;
        const last = port + 1 === first + PORTS_TRIED_MAX;
        if (!orNext || last || cause.code !== 'EADDRINUSE') throw error;
      }
    }
  }

  async #listen(port: number): Promise<void> {
    const { host, logger } = this.#options;
    await listen(this.#server, { host, port }).catch((error: unknown) => {
      const what = `cannot listen on ${host}:${port} for metrics: ${errorText(error)}`;
      throw new MqError('CONFIG_INVALID', `${what}; choose another port`, { cause: error });
    });
    this.#port = (this.#server.address() as AddressInfo).port;
    this.#server.on('error', (error) =>
      logger.warn({ error: errorText(error) }, 'metrics listener failed'),
    );
  }

  /** Closes the port and every connection. */
  close(): Promise<void> {
    return new Promise((resolve) => {
      this.#server.close(() => resolve());
      for (const socket of this.#sockets.keys()) socket.destroy();
    });
  }

  /** One collection runs at a time. The requests that arrive during it share the next one. */
  #scrape(): Promise<Buffer> {
    if (this.#nextScrape !== null) return this.#nextScrape;
    this.#nextScrape = this.#lastScrape.then(() => {
      this.#nextScrape = null;
      return this.#options.registry.metrics();
    });
    this.#lastScrape = this.#nextScrape.then(
      () => null,
      () => null,
    );
    return this.#nextScrape;
  }

  async #respond(request: IncomingMessage, response: ServerResponse): Promise<void> {
    if (request.method !== 'GET' && request.method !== 'HEAD') {
      send(response, 405, 'application/json', JSON.stringify({ error: 'only GET is allowed' }), {
        allow: 'GET, HEAD',
      });
      return;
    }
    const [path, query] = (request.url ?? '').split('?', 2);
    const endpoint = this.#options.endpoints?.get(path!);
    if (endpoint !== undefined) {
      const { status, body } = await endpoint();
      return send(response, status, 'application/json', JSON.stringify(body));
    }
    switch (path) {
      case '/metrics': {
        const { registry, tls } = this.#options;
        const error = tls?.refusalOf(request.socket) ?? null;
        if (error === null) send(response, 200, registry.contentType, await this.#scrape());
        else send(response, 403, 'application/json', JSON.stringify({ error }));
        break;
      }
      case '/livez':
        send(response, 200, 'application/json', '{"live":true}');
        break;
      case '/readyz': {
        const excluded = new URLSearchParams(query).getAll('exclude');
        const reasons = this.#options
          .notReady()
          .filter((one) => !excluded.includes(one.split(':', 1)[0]!));
        const ready = reasons.length === 0;
        send(response, ready ? 200 : 503, 'application/json', JSON.stringify({ ready, reasons }));
        break;
      }
      default:
        send(
          response,
          404,
          'application/json',
          JSON.stringify({ error: 'not found; use /metrics, /livez or /readyz' }),
        );
    }
  }
}

function send(
  response: ServerResponse,
  status: number,
  type: string,
  body: string | Buffer,
  headers: Record<string, string> = {},
): void {
  response.writeHead(status, {
    'content-type': type,
    'content-length': Buffer.byteLength(body),
    ...headers,
  });
  response.end(body);
}
