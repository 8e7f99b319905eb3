import { type Socket } from 'node:net';
import { type Logger } from '@raftmq/base';
import { type ConnectionLimits } from '../http2/frames/limits.js';
import { rpcStatus } from '../status.js';
import { CallRunner } from './call-runner.js';
import { Connections } from './connections.js';
import { type ByteReceiver } from './socket-reader.js';
import { wrongPortResponse } from './wrong-port-hint.js';

/** How long a refused client may take to send a request and read the explanation. */
const LIFETIME_MS = 5_000;
const PENDING_BYTES_MAX = 1024 * 1024;

/** Explains to clients, in their own protocol, why the TLS policy refuses their connections. */
export class RefusedConnections {
  /** HTTP/2 servers without methods, by explanation. There are only a few different ones. */
  readonly #servers = new Map<string, Connections>();
  readonly #open = new Set<Socket>();
  readonly #limits: ConnectionLimits;
  readonly #logger: Logger;

  constructor(limits: ConnectionLimits, logger: Logger) {
    this.#limits = { ...limits, pendingBytesMax: PENDING_BYTES_MAX };
    this.#logger = logger;
  }

  /** Takes over a connection, and returns the function that receives its bytes. */
  add(socket: Socket, isHttp2: boolean, explanation: string): ByteReceiver {
    const timer = setTimeout(() => socket.destroy(), LIFETIME_MS).unref();
    this.#open.add(socket);
    socket.once('close', () => {
      clearTimeout(timer);
      this.#open.delete(socket);
    });
    if (isHttp2) return this.#serverFor(explanation).add(socket, null);
    let seen: Buffer | null = Buffer.alloc(0);
    return (bytes) => {
      if (seen === null) return;
      seen = Buffer.concat([seen, bytes]);
      const response = wrongPortResponse(seen, explanation);
      if (response === 'partial') return;
      seen = null;
      if (response === null) socket.destroy();
      else socket.end(response);
    };
  }

  close(): void {
    for (const socket of this.#open) socket.destroy();
  }

  #serverFor(details: string): Connections {
    let server = this.#servers.get(details);
    if (server === undefined) {
      const logger = this.#logger;
      const runner = new CallRunner({ logger, errorStatus: undefined, hint: undefined });
      // Not UNIMPLEMENTED, which brokers and tools take for an older version of the server.
      runner.unknownStatus = () => ({ code: rpcStatus.FAILED_PRECONDITION, details });
      const memory = { partialBytesMax: 0, anonymousCallsMax: 0, uncountedBytesMax: 0 };
      server = new Connections(
        runner,
        this.#limits,
        { ...memory, pendingBytesMax: PENDING_BYTES_MAX },
        logger,
      );
      this.#servers.set(details, server);
    }
    return server;
  }
}
