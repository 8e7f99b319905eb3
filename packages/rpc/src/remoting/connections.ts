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
import { WritePages } from './write-pages.js';

const LOG_INTERVAL_MS = 10_000;
const ORDINARY_ENDS: readonly CloseReason[] = ['hung_up', 'idle', 'stopping'];

/** The connections of a server that speak the classic protocol. */
export class RemotingConnections implements RemotingHost {
  readonly handler: RemotingHandler;
  readonly limits: RemotingLimits;
  readonly partialMemory: ByteBudget;
  readonly pages = new WritePages();
  pendingBytes = 0;
  refused = 0;
  readonly #logger: Logger;
  readonly #open = new Set<RemotingConnection>();
  readonly #closed = new Map<CloseReason, number>();
  readonly #gate = new LogRateLimiter(LOG_INTERVAL_MS);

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
   * Serves a connection from now on.
   * @param client `host:port` that a load balancer told; null = the socket knows
   * @returns who gets its bytes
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

  /** Hangs up on each client when it has its answers. */
  drain(): void {
    for (const connection of this.#open) connection.drain();
  }

  left(connection: RemotingConnection, reason: CloseReason, error?: unknown): void {
    this.#open.delete(connection);
    this.#closed.set(reason, (this.#closed.get(reason) ?? 0) + 1);
    const suppressed = ORDINARY_ENDS.includes(reason) ? null : this.#gate.pass(performance.now());
    if (suppressed === null) return;
    const cause = error === undefined ? {} : { error: errorText(error) };
    this.#logger.warn(
      { peer: connection.peer, reason, ...cause, suppressed },
      'connection of a classic client ended',
    );
  }

  metrics(): ProbedMetric[] {
    return [
      {
        name: 'raftmq_remoting_connections',
        help: 'Open connections that speak the classic protocol.',
        kind: 'gauge',
        read: () => this.#open.size,
      },
      {
        name: 'raftmq_remoting_connections_closed_total',
        help: 'Connections of the classic protocol that ended.',
        kind: 'counter',
        labels: ['reason'],
        read: () => [...this.#closed].map(([reason, value]) => ({ labels: { reason }, value })),
      },
      {
        name: 'raftmq_remoting_requests_refused_total',
        help: 'Classic requests refused at a limit of their connection.',
        kind: 'counter',
        read: () => this.refused,
      },
      {
        name: 'raftmq_remoting_buffered_bytes',
        help: 'Classic answers that wait to be read, and requests of any protocol that have not come in whole.',
        kind: 'gauge',
        read: () => this.pendingBytes + this.partialMemory.usedBytes,
      },
    ];
  }
}
