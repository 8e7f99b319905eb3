import { type Socket } from 'node:net';
import { errorText, LogRateLimiter, type Logger, type ProbedMetric } from '@raftmq/base';
import { type ByteBudget } from '../http2/message-memory.js';
import {
  RemotingConnection,
  type CloseReason,
  type RemotingHandler,
  type RemotingHost,
  type RemotingLimits,
} from './connection.js';
import { type UnauthenticatedConnections } from './unauthenticated.js';

const LOG_INTERVAL_MS = 10_000;
const ORDINARY_ENDS: readonly CloseReason[] = ['hung_up', 'idle', 'stopping'];

/** The remoting connections of a server. */
export class RemotingConnections implements RemotingHost {
  readonly handler: RemotingHandler;
  readonly limits: RemotingLimits;
  readonly partialMemory: ByteBudget;
  pendingBytes = 0;
  refused = 0;
  unauthenticated: UnauthenticatedConnections | null = null;
  readonly #logger: Logger;
  readonly #open = new Set<RemotingConnection>();
  readonly #closed = new Map<CloseReason, number>();
  readonly #logRateLimiter = new LogRateLimiter(LOG_INTERVAL_MS);

  constructor(
    handler: RemotingHandler,
    limits: RemotingLimits,
    partialMemory: ByteBudget,
    logger: Logger,
  ) {
    this.handler = handler;
    this.limits = limits;
    this.partialMemory = partialMemory;
    this.#logger = logger;
  }

  /**
   * Starts serving a connection.
   *
   * @param client `host:port` from a PROXY protocol header; null = use the socket's address
   * @returns the function that receives the connection's bytes
   */
  add(socket: Socket, client: string | null): (bytes: Buffer) => void {
    if (socket.destroyed) return () => undefined;
    const host = (socket.remoteAddress ?? '').replace(/^::ffff:/, '');
    const connection = new RemotingConnection(
      socket,
      client ?? `${host}:${socket.remotePort}`,
      this,
    );
    this.#open.add(connection);
    return (bytes) => connection.received(bytes);
  }

  /** Closes each connection once its requests have their responses. */
  drain(): void {
    for (const connection of this.#open) connection.drain();
  }

  left(connection: RemotingConnection, reason: CloseReason, error?: unknown): void {
    this.#open.delete(connection);
    this.#closed.set(reason, (this.#closed.get(reason) ?? 0) + 1);
    const suppressed = ORDINARY_ENDS.includes(reason)
      ? null
      : this.#logRateLimiter.pass(performance.now());
    if (suppressed === null) return;
    const cause = error === undefined ? {} : { error: errorText(error) };
    this.#logger.warn(
      { peer: connection.peer, reason, ...cause, suppressed },
      'remoting connection closed',
    );
  }

  metrics(): ProbedMetric[] {
    return [
      {
        name: 'raftmq_remoting_connections',
        help: 'Open remoting connections.',
        kind: 'gauge',
        read: () => this.#open.size,
      },
      {
        name: 'raftmq_remoting_connections_closed_total',
        help: 'Remoting connections closed, by reason.',
        kind: 'counter',
        labels: ['reason'],
        read: () => [...this.#closed].map(([reason, value]) => ({ labels: { reason }, value })),
      },
      {
        name: 'raftmq_remoting_requests_refused_total',
        help: 'Remoting requests rejected because their connection reached a limit.',
        kind: 'counter',
        read: () => this.refused,
      },
      {
        name: 'raftmq_remoting_buffered_bytes',
        help: 'Bytes of unread remoting responses, and of partially received requests of any protocol.',
        kind: 'gauge',
        read: () => this.pendingBytes + this.partialMemory.usedBytes,
      },
    ];
  }
}
