/*
 * The limits of a listening port, for connections that have not authenticated (ADR 0116). Every
 * server gets its connections through this folder, except the client ports, whose limits are in
 * `@raftmq/rpc`. `test/architecture/listeners.test.ts` enforces that.
 *
 * Invariant: a full port never refuses a new connection. It closes an old one of the address that
 * has the most, so a health check or a peer gets through, also from the address of a flood.
 */
import { createServer, type Server, type Socket } from 'node:net';
import { systemScheduler, type WorkClass } from '../scheduler.js';

type CloseReason = 'connections' | 'timeout' | 'requests' | 'too_large' | 'unread';

/** This part of a port is left to idle connections, so that a new one has time for its request. */
const IDLE_SHARE = 1 / 8;

export interface PortLimitsOptions {
  /** Open connections that have not authenticated. */
  readonly connectionsMax: number;
  /** The longest wait for a client: from the accept, and again from each `progressed`. */
  readonly timeoutMs: number;
  /** The class of the time in which connections are accepted. Default: `clients`. */
  readonly workClass?: WorkClass;
}

interface Entry {
  readonly key: string;
  readonly address: string;
  readonly timer: NodeJS.Timeout;
  destroy: () => void;
  /** The requests on which the server is working. */
  working: number;
}

/**
 * The unauthenticated connections of one port. A method accepts the TCP socket or its TLS socket,
 * and ignores one that has closed or authenticated.
 */
export class PortLimits {
  readonly #closed = { connections: 0, timeout: 0, requests: 0, too_large: 0, unread: 0 };
  readonly #options: PortLimitsOptions;
  /** Least recently used first. */
  readonly #open = new Map<string, Entry>();
  /** A socket forgets its local address when it is destroyed, or its handle moves. */
  readonly #keys = new WeakMap<Socket, string>();
  readonly #perAddress = new Map<string, number>();

  constructor(options: PortLimitsOptions) {
    this.#options = options;
  }

  /** Creates a TCP server with these limits. `serve` gets paused, unread sockets. */
  createServer(serve: (socket: Socket) => void): Server {
    const server = createServer({ noDelay: true, pauseOnConnect: true }, (socket) => {
      if (this.admit(socket)) serve(socket);
    });
    // This leaves as many again for authenticated connections.
    server.maxConnections = 2 * this.#options.connectionsMax;
    return server;
  }

  /** Counts a new connection. Returns false, after closing it, if its peer has already reset it. */
  admit(socket: Socket): boolean {
    // Node.js accepts one connection per turn. Without a class, each would wait for a whole round.
    systemScheduler.enter(this.#options.workClass ?? 'clients');
    // Never removed: a reset while the socket changes owners must not become an uncaught error.
    socket.on('error', () => undefined);
    const { remoteAddress: address } = socket;
    if (address === undefined) {
      socket.destroy();
      return false;
    }
    const key = this.#keyOf(socket);
    // The peer has reused the port of a connection whose close has not been reported yet.
    this.#remove(this.#open.get(key));
    if (this.#open.size >= this.#options.connectionsMax) this.#close(this.#victim(), 'connections');
    const expire = (): void => {
      if (entry.working === 0) this.#close(entry, 'timeout');
    };
    const timer = setTimeout(expire, this.#options.timeoutMs).unref();
    const entry: Entry = { key, address, timer, destroy: () => socket.destroy(), working: 0 };
    this.#open.set(key, entry);
    this.#perAddress.set(address, (this.#perAddress.get(address) ?? 0) + 1);
    socket.once('close', () => this.#remove(entry));
    return true;
  }

  /** Says how to close a connection that another socket has taken over. */
  closeWith(socket: Socket, destroy: () => void): void {
    const entry = this.#entryOf(socket);
    if (entry !== undefined) entry.destroy = destroy;
  }

  /** Lifts the limits. The caller must limit the number of such connections. */
  authenticated(socket: Socket): void {
    this.#remove(this.#entryOf(socket));
  }

  /** Restarts the timeout, after a complete request or response. Single bytes are no progress. */
  progressed(socket: Socket): void {
    const entry = this.#entryOf(socket);
    if (entry === undefined) return;
    entry.timer.refresh();
    this.#open.delete(entry.key);
    this.#open.set(entry.key, entry);
  }

  /** Runs the server's part of a request. Meanwhile the connection is not idle, and cannot time out. */
  async work<T>(socket: Socket, handle: () => Promise<T>): Promise<T> {
    const entry = this.#entryOf(socket);
    if (entry === undefined) return handle();
    entry.working++;
    try {
      return await handle();
    } finally {
      entry.working--;
      this.progressed(socket);
    }
  }

  /** Closes a connection that has exceeded a limit of its protocol, and counts it. */
  close(socket: Socket, reason: CloseReason): void {
    this.#close(this.#entryOf(socket), reason);
    socket.destroy();
  }

  closeAll(): void {
    for (const entry of this.#open.values()) entry.destroy();
  }

  /** The connections that were closed at a limit, as the samples of a counter. */
  closed(): { labels: { reason: string }; value: number }[] {
    return Object.entries(this.#closed).map(([reason, value]) => ({ labels: { reason }, value }));
  }

  /** Equal for a TCP socket and the TLS socket on top of it. */
  #keyOf(socket: Socket): string {
    const key =
      this.#keys.get(socket) ??
      `${socket.remoteAddress} ${socket.remotePort} ${socket.localAddress}`;
    this.#keys.set(socket, key);
    return key;
  }

  #entryOf(socket: Socket): Entry | undefined {
    return this.#open.get(this.#keyOf(socket));
  }

  /** The least recently used connection of the address that has the most; if possible, an idle one. */
  #victim(): Entry {
    const all = [...this.#open.values()];
    const idle = all.filter(({ working }) => working === 0);
    const held = ({ address }: Entry): number => this.#perAddress.get(address)!;
    return (idle.length >= all.length * IDLE_SHARE ? idle : all).reduce((victim, entry) =>
      held(entry) > held(victim) ? entry : victim,
    );
  }

  #close(entry: Entry | undefined, reason: CloseReason): void {
    if (entry === undefined) return;
    this.#closed[reason]++;
    this.#remove(entry);
    entry.destroy();
  }

  #remove(entry: Entry | undefined): void {
    if (entry === undefined || this.#open.get(entry.key) !== entry) return;
    clearTimeout(entry.timer);
    this.#open.delete(entry.key);
    const rest = this.#perAddress.get(entry.address)! - 1;
    if (rest === 0) this.#perAddress.delete(entry.address);
    else this.#perAddress.set(entry.address, rest);
  }
}
