import { type Socket } from 'node:net';
import { type Logger } from '@raftmq/base';
import { RpcServer } from './server.js';

/** A low connection limit, so that misdirected clients cannot use up the port's connections. */
const LOST_MAX = 16;
const IDLE_MS = 5_000;

/**
 * For ports that do not serve messaging: responds to every request of a misdirected client, with or
 * without TLS, with the hint.
 *
 * @param hint sentences that name the right port
 * @returns a function that takes over a paused, unread socket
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
