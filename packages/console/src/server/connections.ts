import { type Socket } from 'node:net';

/**
 * Limits the open connections. At the limit, a new connection replaces the one that has been idle
 * longest. A connection is idle unless the console is handling a complete API request from it.
 */
export class Connections {
  /** The number of connections that were closed at the limit. */
  evicted = 0;
  readonly #maxConnections: number;
  /** Least recently used first. */
  readonly #open = new Map<string, { readonly socket: Socket; requests: number }>();

  constructor(maxConnections: number) {
    this.#maxConnections = maxConnections;
  }

  add(socket: Socket): void {
    // The peer has already reset the connection.
    if (socket.remoteAddress === undefined) {
      socket.destroy();
      return;
    }
    const key = keyOf(socket);
    this.#open.set(key, { socket, requests: 0 });
    socket.once('close', () => this.#open.get(key)?.socket === socket && this.#open.delete(key));
    for (const [oldKey, old] of this.#open) {
      if (this.#open.size <= this.#maxConnections) return;
      if (old.requests > 0) continue;
      this.#open.delete(oldKey);
      old.socket.destroy();
      this.evicted++;
    }
  }

  /** Protects a connection from eviction while `handle` runs. */
  async use<T>(socket: Socket, handle: () => Promise<T>): Promise<T> {
    const key = keyOf(socket);
    const connection = this.#open.get(key);
    if (connection === undefined) return handle();
    connection.requests++;
    try {
      return await handle();
    } finally {
      connection.requests--;
      if (this.#open.get(key) === connection) {
        this.#open.delete(key);
        this.#open.set(key, connection);
      }
    }
  }
}

/** Equal for a TCP socket and the TLS socket on top of it. */
function keyOf({ localAddress, remoteAddress, remotePort }: Socket): string {
  return `${localAddress} ${remoteAddress} ${remotePort}`;
}
