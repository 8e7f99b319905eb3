/*
 * Tells clients at once that their connection is dead, with a TCP reset (ADR 0092). A
 * consumer with pending pulls writes almost nothing, so it would otherwise wait for 30 s.
 *
 * Node.js can neither set SO_LINGER nor connect from a port on which it listens. `resetOnClose`
 * and this file have the workarounds. If one fails, the server still serves.
 */

import { connect, type Server, type Socket } from 'node:net';
import { setImmediate } from 'node:timers/promises';
import { BACKLOG, errorText, type Logger, resetOnClose } from '@raftmq/base';

/** A connection by its two ends. The server's IP address is known from the context. */
export interface TcpConnection {
  readonly localPort: number;
  readonly remoteHost: string;
  readonly remotePort: number;
}

/** What {@link ConnectionResets} needs from a listener. */
export interface ListeningPorts {
  /** By port. */
  readonly servers: ReadonlyMap<number, Server>;
  readonly sockets: ReadonlySet<Socket>;
  /** Listens on a port whose server was closed. Does nothing after a shutdown. */
  listenAgain(port: number): Promise<unknown>;
  readonly logger: Logger;
}

/** Sockets for one child process, and connects for one closing of a listener. */
const BATCH = 512;
/** Long enough for one retransmission of the SYN. */
const CONNECT_MS = 2_500;
const LISTEN_RETRY_MS = 100;
/** These errors of a connect mean that no SYN was sent. */
const NOT_SENT: ReadonlySet<string> = new Set(['EADDRINUSE', 'EACCES', 'EMFILE', 'ENFILE']);

/** Resets the connections of some ports when this process ends, and those that another host has lost. */
export class ConnectionResets {
  /** Why the last attempt to use a workaround failed; '' if it succeeded. */
  failure = '';
  /** The connections of other hosts for which a reset was attempted. */
  attempts = 0;
  readonly #listener: ListeningPorts;
  #ports: readonly number[] = [];
  /** A child process keeps the listeners open, so no work overlaps another. */
  #work = Promise.resolve();

  constructor(listener: ListeningPorts) {
    this.#listener = listener;
  }

  /** Whether closing this socket discards what its client has not yet received. */
  covers({ localPort = 0 }: Socket): boolean {
    return this.#ports.includes(localPort);
  }

  /** Makes the kernel reset the connections of these ports when they close. Never rejects. */
  enable(ports: readonly number[]): Promise<void> {
    this.#ports = ports;
    return this.#run(() => this.#setLinger());
  }

  /** The open connections to one IP address of this host. */
  connectionsAt(host: string): TcpConnection[] {
    return this.#socketsAt(host).flatMap(({ localPort, remoteAddress, remotePort }) =>
      remoteAddress === undefined
        ? []
        : { localPort: localPort!, remoteHost: unmapped(remoteAddress), remotePort: remotePort! },
    );
  }

  /** Closes them, because this host no longer has the address. */
  closeAt(host: string): void {
    for (const socket of this.#socketsAt(host)) socket.destroy();
  }

  /**
   * Resets connections that another host had at an IP address which is now here. Their clients get a
   * SYN and respond for the old connection, which makes this kernel send the reset (RFC 9293, section
   * 3.5.1). Never rejects.
   */
  resetHalfOpen(host: string, connections: readonly TcpConnection[]): Promise<void> {
    return this.#run(async () => {
      for (const port of [...this.#listener.servers.keys()]) {
        const own = connections.filter(({ localPort }) => localPort === port);
        for (let at = 0; at < own.length; at += BATCH)
          await this.#connectFrom(host, port, own.slice(at, at + BATCH));
      }
      await this.#setLinger();
    });
  }

  #run(step: () => Promise<void>): Promise<void> {
    return (this.#work = this.#work.then(() => {
      this.failure = '';
      return step().catch((error: unknown) => this.#failed(error));
    }));
  }

  #failed(error: unknown): void {
    const failure = errorText(error);
    if (this.failure === '')
      this.#listener.logger.warn(
        { error: failure },
        'cannot reset connections; remoting consumers may pause for 30 s after a failure',
      );
    this.failure = failure;
  }

  #socketsAt(host: string): Socket[] {
    return [...this.#listener.sockets].filter(
      (socket) => unmapped(socket.localAddress ?? '') === host,
    );
  }

  /** The port is closed only within one turn of the event loop. */
  async #connectFrom(
    host: string,
    port: number,
    connections: readonly TcpConnection[],
  ): Promise<void> {
    const server = this.#listener.servers.get(port);
    if (server?.listening !== true) return;
    server.close();
    const sockets = connections.map(({ remoteHost, remotePort }) => {
      const socket = connect({
        localAddress: host,
        localPort: port,
        host: remoteHost,
        port: remotePort,
      });
      socket.on('error', (error: NodeJS.ErrnoException) => {
        if (NOT_SENT.has(error.code ?? '')) this.#failed(error);
      });
      return socket.on('connect', () => socket.destroy()).unref();
    });
    this.attempts += sockets.length;
    setTimeout(() => sockets.forEach((socket) => socket.destroy()), CONNECT_MS).unref();
    // The sockets bind in the next tick.
    await new Promise((resolve) => process.nextTick(resolve));
    for (;;) {
      try {
        await this.#listener.listenAgain(port);
        return await setImmediate();
      } catch (error) {
        this.#failed(error);
        await new Promise((resolve) => setTimeout(resolve, LISTEN_RETRY_MS));
      }
    }
  }

  /** Sets the option on the listeners, and then on the sockets that were accepted without it. */
  async #setLinger(): Promise<void> {
    const { servers, sockets } = this.#listener;
    await resetOnClose(this.#ports.flatMap((port) => servers.get(port) ?? []));
    await this.#emptyBacklogs();
    const accepted = [...sockets].filter((socket) => this.covers(socket));
    for (let at = 0; at < accepted.length; at += BATCH)
      await resetOnClose(accepted.slice(at, at + BATCH));
  }

  /**
   * A connection inherits the option at its handshake, and may then wait in the backlog. Each turn of
   * the event loop accepts at least one of those.
   */
  async #emptyBacklogs(): Promise<void> {
    const servers = [...this.#listener.servers.values()];
    let hasAccepted = true;
    const accepted = (): void => void (hasAccepted = true);
    for (const server of servers) server.on('connection', accepted);
    await setImmediate();
    for (let turn = 0; hasAccepted && turn <= BACKLOG; turn++) {
      hasAccepted = false;
      await setImmediate();
    }
    for (const server of servers) server.off('connection', accepted);
  }
}

/** A listener on `::` shows an IPv4 address with a prefix. */
function unmapped(address: string): string {
  return address.replace(/^::ffff:(?=\d+\.)/, '');
}
