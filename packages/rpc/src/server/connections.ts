import { type Socket } from 'node:net';
import { errorText, LogRateLimiter, type Logger } from '@raftmq/base';
import { type Connection } from '../http2/connection.js';
import { FlushTurn } from '../http2/flush-turn.js';
import { ConnectionClock } from '../http2/connection-clock.js';
import { type ConnectionLimits, ConnectionProbe } from '../http2/frames/limits.js';
import { ByteBudget } from '../http2/message-memory.js';
import { type ConnectionError } from '../http2/frames/protocol.js';
import { type ServerHandlers } from './server-call.js';
import { ServerConnection, type ServerHost } from './server-connection.js';
import { type UnauthenticatedConnections } from '../remoting/unauthenticated.js';
import { isAssertionFailure } from '../status.js';
import { type ByteReceiver } from './socket-reader.js';

const LOG_INTERVAL_MS = 10_000;
/** The timer resolution for call deadlines. */
const DEADLINE_RESOLUTION_MS = 100;
/** The timer resolution for all other timeouts; short timeouts reduce it. */
const TICK_MAX_MS = 1_000;
const TICK_MIN_MS = 10;

/** The HTTP/2 connections of a server, which share one timer and one flush scheduler. */
export class Connections implements ServerHost {
  readonly turn = new FlushTurn();
  readonly probe = new ConnectionProbe();
  readonly partialMemory: ByteBudget;
  readonly handlers: ServerHandlers;
  readonly pendingBytesMax: number;
  readonly uncountedBytesMax: number;
  readonly anonymousCallsMax: number;
  anonymousCalls = 0;
  pendingBytes = 0;
  unauthenticated: UnauthenticatedConnections | null = null;
  readonly #limits: ConnectionLimits;
  readonly #logger: Logger;
  readonly #clock: ConnectionClock;
  readonly #open = new Set<ServerConnection>();
  readonly #logRateLimiter = new LogRateLimiter(LOG_INTERVAL_MS);
  #draining = false;

  /**
   * @param limits of each connection
   * @param all memory limits over all connections, for partial requests and unread responses
   */
  constructor(
    handlers: ServerHandlers,
    limits: ConnectionLimits,
    all: Pick<ConnectionLimits, 'partialBytesMax' | 'pendingBytesMax'> &
      Pick<ServerHost, 'uncountedBytesMax' | 'anonymousCallsMax'>,
    logger: Logger,
  ) {
    this.handlers = handlers;
    this.#limits = limits;
    this.partialMemory = new ByteBudget(all.partialBytesMax);
    this.pendingBytesMax = all.pendingBytesMax;
    this.uncountedBytesMax = all.uncountedBytesMax;
    this.anonymousCallsMax = all.anonymousCallsMax;
    this.#logger = logger;
    const { idleMs, keepaliveMs, keepaliveTimeoutMs, openingMs } = limits;
    const shortestMs = Math.min(idleMs, keepaliveMs, keepaliveTimeoutMs, openingMs);
    const intervalMs = Math.max(TICK_MIN_MS, Math.min(TICK_MAX_MS, shortestMs / 4));
    this.#clock = new ConnectionClock(intervalMs, DEADLINE_RESOLUTION_MS);
  }

  /**
   * Starts serving a connection.
   *
   * @param client `host:port` from a PROXY protocol header; null = use the socket's address
   * @returns the function that receives the connection's bytes
   */
  add(socket: Socket, client: string | null, lacksNodeCertificate = false): ByteReceiver {
    // A destroyed socket would never emit `close`.
    if (socket.destroyed) return () => undefined;
    const nowMs = performance.now();
    const connection = new ServerConnection(socket, client, this, this.#limits, nowMs);
    connection.lacksNodeCertificate = lacksNodeCertificate;
    connection.isSecure = 'encrypted' in socket;
    this.#open.add(connection);
    if (this.#draining) connection.drain();
    this.#clock.add(connection, nowMs);
    return (bytes) => connection.received(bytes);
  }

  due(atMs: number): void {
    this.#clock.due(atMs);
  }

  /** The connections whose last call was to this service. */
  callersOf(serviceName: string): ServerConnection[] {
    const prefix = `/${serviceName}/`;
    return [...this.#open].filter(({ lastPath }) => lastPath.startsWith(prefix));
  }

  /** Sends GOAWAY to all clients. */
  drain(): void {
    this.#draining = true;
    for (const connection of this.#open) connection.drain();
  }

  violated(connection: Connection, { code, message }: ConnectionError): void {
    this.#log({ peer: connection.peer, code, reason: message }, 'connection ended: protocol error');
  }

  crashed(connection: Connection, error: unknown): void {
    if (isAssertionFailure(error)) {
      process.nextTick(() => {
        throw error;
      });
    }
    const stack = error instanceof Error ? error.stack : undefined;
    this.#logger.error(
      { peer: connection.peer, error: errorText(error), stack },
      'connection ended: internal server error',
    );
  }

  left(connection: Connection): void {
    this.#open.delete(connection as ServerConnection);
    this.#clock.delete(connection);
  }

  #log(fields: Record<string, unknown>, message: string): void {
    const suppressed = this.#logRateLimiter.pass(performance.now());
    if (suppressed !== null) this.#logger.warn({ ...fields, suppressed }, message);
  }
}
