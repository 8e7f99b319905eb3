/*
 * The monitoring endpoint of brokers and NameServers: Prometheus metrics and the liveness and
 * readiness health checks.
 *
 * Components keep plain counters, which metrics.ts reads only during a scrape. Metrics therefore
 * add no allocation to the message path.
 */
import { listen } from '../os/sockets.js';
import { type IncomingMessage, type Server, type ServerResponse } from 'node:http';
import { type AddressInfo, type Socket } from 'node:net';
import { errorText, MqError } from '../errors.js';
import { type Logger } from '../logger.js';
import { showFirstBytes } from '../first-bytes.js';
import { createHttpServer, inPieces } from '../net/http-limits.js';
import { PortLimits } from '../net/port-limits.js';
import { TLS_HANDSHAKE, type PortTls } from '../port-tls.js';
import { counter } from './metric-kinds.js';
import { type MetricsRegistry, type ProbedMetric } from './metrics.js';
import { coalesced, Scrapes } from './scrapes.js';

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
/** The timeout is above Prometheus's default of 10 s for a scrape. */
const LIMITS = { connectionsMax: 256, timeoutMs: 30_000, workClass: 'monitoring' } as const;
const REQUEST_BYTES_MAX = 32 * 1024;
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
  readonly #limits = new PortLimits(LIMITS);
  readonly #scrapes: Scrapes;
  readonly #endpoints: NonNullable<ObservabilityOptions['endpoints']>;
  #port: number;

  constructor(options: ObservabilityOptions) {
    this.#options = options;
    this.#port = options.port;
    this.#scrapes = new Scrapes(() => options.registry.metrics(), this.#limits);
    this.#endpoints = new Map(
      [...(options.endpoints ?? [])].map(([path, endpoint]) => [path, coalesced(endpoint)]),
    );
    this.#server = createHttpServer({
      limits: this.#limits,
      requestTimeoutMs: REQUEST_TIMEOUT_MS,
      requestBytesMax: REQUEST_BYTES_MAX,
      route: (socket, serve) => this.#route(socket, serve),
      handle: (request, response) => {
        this.#respond(request, response).catch((error: unknown) => {
          options.logger.error({ error: errorText(error) }, 'metrics collection failed');
          if (!response.headersSent) response.writeHead(500);
          response.end();
        });
      },
    });
  }

  #route(socket: Socket, serve: (socket: Socket) => void): void {
    showFirstBytes(socket, REQUEST_TIMEOUT_MS, (bytes) => {
      const { unknownPeer, tls } = this.#options;
      if (tls !== undefined && bytes[0] === TLS_HANDSHAKE && !('encrypted' in socket)) {
        tls.secure(socket, (secured) => this.#route(secured, serve));
      } else if (unknownPeer === undefined || HTTP1_START.test(bytes.toString('latin1', 0, 3))) {
        serve(socket);
        socket.resume();
      } else unknownPeer(socket);
    });
  }

  /** The metrics of this port, for the owner to expose. */
  metrics(): ProbedMetric[] {
    return [
      counter(
        'raftmq_metrics_connections_closed_total',
        'Connections to the metrics port that were closed at a limit for unauthenticated connections.',
        () => this.#limits.closed(),
        ['reason'],
      ),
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
      this.#limits.closeAll();
    });
  }

  async #respond(request: IncomingMessage, response: ServerResponse): Promise<void> {
    if (request.method !== 'GET' && request.method !== 'HEAD') {
      send(response, 405, 'application/json', JSON.stringify({ error: 'only GET is allowed' }), {
        allow: 'GET, HEAD',
      });
      return;
    }
    const [path, query] = (request.url ?? '').split('?', 2);
    const endpoint = this.#endpoints.get(path!);
    if (endpoint !== undefined) {
      const { status, body } = await this.#limits.work(request.socket, endpoint);
      return send(response, status, 'application/json', JSON.stringify(body));
    }
    switch (path) {
      case '/metrics': {
        const { registry, tls } = this.#options;
        const error = tls?.refusalOf(request.socket) ?? null;
        if (error !== null)
          return send(response, 403, 'application/json', JSON.stringify({ error }));
        const body = await this.#scrapes.bodyFor(response);
        response.writeHead(200, {
          'content-type': registry.contentType,
          'content-length': body.length,
        });
        inPieces(body).pipe(response);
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
  body: string,
  headers: Record<string, string> = {},
): void {
  response.writeHead(status, {
    'content-type': type,
    'content-length': Buffer.byteLength(body),
    ...headers,
  });
  response.end(body);
}
