import { type Socket } from 'node:net';
import { type Logger } from '@raftmq/base';
import { RpcServer } from './server.js';

/** Lost clients served at once, of one port; more are closed: they must not take the connections that it has for others. */
const LOST_MAX = 16;
const IDLE_MS = 5_000;

/**
 * For ports that are not for messaging: answers clients that come there all the same, with TLS and without. Whatever they ask
 * for, they read where to go.
 * @param directions in sentences, for people
 * @returns takes over a connection: paused, with all that it said still to be read
 */
export function newWrongPortResponder(
  hint: () => string,
  logger: Logger,
): (socket: Socket) => void {
  const server = new RpcServer({
    host: '',
    port: 0,
    tls: { selfSignedDirectory: null },
    hint,
    logger,
    limits: { maxConnections: LOST_MAX, connectionsPerAddressMax: LOST_MAX, idleMs: IDLE_MS },
  });
  return (socket) => server.take(socket);
}
