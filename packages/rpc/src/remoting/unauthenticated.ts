/*
 * The limits of connections on which no user or broker has authenticated yet. Such a connection has
 * a short life and a low request rate, shares a small memory budget with its kind, and gives way
 * when the server is full. A server without access control has no such connections.
 */

import { type Socket } from 'node:net';
import { type ProbedMetric } from '@raftmq/base';
import { ByteBudget } from '../http2/message-memory.js';

/** Time for the requests in flight after a graceful close has begun. */
const GRACE_MS = 2_000;
/** Two remoting frames of the largest size: a signature covers its whole frame. */
const FRAME_MEMORY_BYTES = 32 * 1024 * 1024;
/** A connection is read at up to 200 requests or about 1 MB per second, after a burst of 1 s. */
const REQUEST_COST_MS = 5;
const BYTES_PER_MS = 1_024;
const BURST_MS = 1_000;

type CloseReason = 'expired' | 'connections' | 'memory';

/** A TLS socket and the socket under it have the same key. */
const keyOf = (socket: Socket): string =>
  `${socket.remoteAddress} ${socket.remotePort} ${socket.localAddress} ${socket.localPort}`;

/** One connection, from its accept until it is authenticated or closed. */
export class UnauthenticatedConnection {
  /** Closes the connection gracefully. Set once its protocol is known. */
  drain: (() => void) | null = null;
  /** See `ClientConnection.pauseReads`. Set once its protocol is known. */
  pauseReads: ((isPaused: boolean) => void) | null = null;
  /** The memory for its partially received remoting frames. */
  readonly memory: ByteBudget;
  readonly address: string;
  readonly #socket: Socket;
  readonly #hooks: Hooks;
  #timer: NodeJS.Timeout;
  /** Runs while the reads are paused. */
  #resumeTimer: NodeJS.Timeout | null = null;
  /** When the requests so far are within the rate, in monotonic milliseconds. */
  #repaidAtMs = 0;

  constructor(socket: Socket, lifetimeMs: number, memory: ByteBudget, hooks: Hooks) {
    this.#socket = socket;
    this.address = socket.remoteAddress ?? '';
    this.memory = memory;
    this.#hooks = hooks;
    this.#timer = setTimeout(() => {
      hooks.expired();
      this.#timer = setTimeout(() => this.destroy(), GRACE_MS).unref();
      this.drain?.();
    }, lifetimeMs).unref();
    socket.once('close', () => this.release());
  }

  /** Counts a request that did not authenticate the connection, and pauses reads above the rate. */
  charge(sizeBytes: number): void {
    const nowMs = performance.now();
    this.#repaidAtMs =
      Math.max(this.#repaidAtMs, nowMs) + REQUEST_COST_MS + sizeBytes / BYTES_PER_MS;
    const waitMs = this.#repaidAtMs - BURST_MS - nowMs;
    if (waitMs <= 0) return;
    if (this.#resumeTimer === null) {
      this.#hooks.paused();
      this.pauseReads?.(true);
    } else clearTimeout(this.#resumeTimer);
    this.#resumeTimer = setTimeout(() => this.#resume(), waitMs).unref();
  }

  /** Lifts the limits. */
  release(): void {
    clearTimeout(this.#timer);
    this.#resume();
    this.#hooks.left();
  }

  destroy(): void {
    this.release();
    this.#socket.destroy();
  }

  #resume(): void {
    if (this.#resumeTimer === null) return;
    clearTimeout(this.#resumeTimer);
    this.#resumeTimer = null;
    this.pauseReads?.(false);
  }
}

interface Hooks {
  readonly expired: () => void;
  readonly paused: () => void;
  readonly left: () => void;
}

/** The unauthenticated connections of a server, oldest first. */
export class UnauthenticatedConnections {
  readonly #lifetimeMs: number;
  readonly #open = new Map<string, UnauthenticatedConnection>();
  readonly #memory = new ByteBudget(FRAME_MEMORY_BYTES);
  readonly #closed: Record<CloseReason, number> = { expired: 0, connections: 0, memory: 0 };
  #pauses = 0;

  constructor(lifetimeMs: number) {
    this.#lifetimeMs = lifetimeMs;
  }

  add(socket: Socket): void {
    const key = keyOf(socket);
    const memory = new ByteBudget(Infinity, this.#memory);
    const connection = new UnauthenticatedConnection(socket, this.#lifetimeMs, memory, {
      expired: () => this.#closed.expired++,
      paused: () => this.#pauses++,
      left: () => this.#open.get(key) === connection && this.#open.delete(key),
    });
    this.#open.set(key, connection);
  }

  of(socket: Socket): UnauthenticatedConnection | null {
    return this.#open.get(keyOf(socket)) ?? null;
  }

  /**
   * Closes the oldest connection, so that a new one can be accepted.
   *
   * @param address null = of any address
   * @returns false if there is none
   */
  evict(address: string | null): boolean {
    return this.#evict('connections', (one) => address === null || one.address === address);
  }

  /**
   * The memory for the frames of a remoting connection. When the shared budget is used up, the
   * oldest other connection that holds memory is closed, so that stalled frames cannot keep out the
   * first request of a client.
   */
  frameMemoryOf(connection: UnauthenticatedConnection): Pick<ByteBudget, 'take' | 'free'> {
    const freesMemory = (other: UnauthenticatedConnection): boolean => {
      if (other === connection || other.memory.usedBytes === 0) return false;
      other.memory.abandon();
      return true;
    };
    return {
      take: (sizeBytes) => {
        while (!connection.memory.take(sizeBytes))
          if (!this.#evict('memory', freesMemory)) return false;
        return true;
      },
      free: (sizeBytes) => connection.memory.free(sizeBytes),
    };
  }

  metrics(): ProbedMetric[] {
    return [
      {
        name: 'raftmq_access_unauthenticated_connections',
        help: 'Open connections on which no user or broker has authenticated. Only with accessControl=enforce.',
        kind: 'gauge',
        read: () => this.#open.size,
      },
      {
        name: 'raftmq_access_unauthenticated_pauses_total',
        help: 'Times that an unauthenticated connection exceeded its request rate, and its reads were paused.',
        kind: 'counter',
        read: () => this.#pauses,
      },
      {
        name: 'raftmq_access_unauthenticated_closed_total',
        help: 'Unauthenticated connections that were closed: at the end of their life, or to free connections or memory.',
        kind: 'counter',
        labels: ['reason'],
        read: () =>
          Object.entries(this.#closed).map(([reason, value]) => ({ labels: { reason }, value })),
      },
    ];
  }

  #evict(reason: CloseReason, picks: (one: UnauthenticatedConnection) => boolean): boolean {
    for (const one of this.#open.values()) {
      if (!picks(one)) continue;
      this.#closed[reason]++;
      one.destroy();
      return true;
    }
    return false;
  }
}
