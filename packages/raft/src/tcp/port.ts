import { type Socket } from 'node:net';
import { showFirstBytes, TLS_HANDSHAKE, type PortLimits, type PortTls } from '@raftmq/base';
import { Connection, type ConnectionOptions } from './connection.js';

interface RaftPortOptions extends ConnectionOptions {
  readonly limits: PortLimits;
  readonly tls: PortTls | undefined;
  /** A connection must send its first bytes and finish its TLS handshake within this time. */
  readonly timeoutMs: number;
  readonly accept: (connection: Connection, origin: Origin) => void;
}

/** What is known about a connection before its hello. */
export interface Origin {
  /** `host:port`. */
  readonly address: string;
  /** Why the TLS policy refuses the connection; null if it does not. */
  readonly refusal: string | null;
  readonly hasWitnessCertificate: boolean;
  /** Lifts the limits of an unauthenticated connection, once its hello is accepted. */
  readonly identified: () => void;
}

/** Applies the TLS policy to the connections that arrive at the Raft port. */
export class RaftPort {
  readonly #options: RaftPortOptions;
  /** Connections that have not been passed to `accept` yet. */
  readonly #opening = new Set<Socket>();

  constructor(options: RaftPortOptions) {
    this.#options = options;
  }

  /** Takes ownership of a paused, unread socket. */
  take(socket: Socket): void {
    const { limits, tls, timeoutMs, clock, accept } = this.#options;
    const address = `${socket.remoteAddress ?? '?'}:${socket.remotePort ?? 0}`;
    const open = (ready: Socket): Connection => {
      const origin: Origin = {
        address,
        refusal: tls?.refusalOf(ready) ?? null,
        hasWitnessCertificate: tls?.hasWitnessCertificate(ready) ?? false,
        identified: () => limits.authenticated(socket),
      };
      const connection = new Connection(ready, this.#options);
      limits.closeWith(socket, () => connection.destroy());
      limits.progressed(socket);
      accept(connection, origin);
      return connection;
    };
    if (tls === undefined) {
      open(socket);
      return;
    }
    const cancelTimer = clock.setTimer(timeoutMs, () => socket.destroy());
    const opened = (): void => {
      cancelTimer();
      this.#opening.delete(socket);
    };
    const serve = (ready: Socket, first: Buffer | null): void => {
      opened();
      const connection = open(ready);
      if (first !== null) connection.received(first);
    };
    this.#opening.add(socket);
    socket.once('close', opened);
    showFirstBytes(socket, timeoutMs, (bytes) => {
      if (bytes[0] === TLS_HANDSHAKE) tls.secure(socket, (secured) => serve(secured, null));
      // Only a socket without buffered bytes can be adopted for zero-copy reads.
      else serve(socket, socket.read() as Buffer);
    });
    socket.resume();
  }

  close(): void {
    for (const socket of this.#opening) socket.destroy();
  }
}
