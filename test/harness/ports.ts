/*
 * Ports that no other test process takes, even while their server is stopped. A process reserves a
 * block of ports by listening on its first port.
 */
import { randomInt } from 'node:crypto';
import { once } from 'node:events';
import { connect, createServer } from 'node:net';
import { parseHostPort } from '@raftmq/base';
import { loopbackPortIsFree, type BrokerPorts } from '@raftmq/cli';

export const HOST = '127.0.0.1';

/** The blocks are below the random ports of `raftmq dev` and of the kernel. */
const FIRST_PORT = 11_400;
const BLOCKS = 600;
const PORTS_PER_BLOCK = 6;

/** Blocks are used in order, so a leftover client does not reach the server of the next test. */
let nextBlock = randomInt(BLOCKS);

export interface ReservedPorts extends BrokerPorts {
  close(): void;
}

/** Reserves the ports of one server, until `close` or the end of the process. */
export async function reservePorts(): Promise<ReservedPorts> {
  for (let attempt = 0; attempt < BLOCKS; attempt++) {
    const first = FIRST_PORT + (nextBlock++ % BLOCKS) * PORTS_PER_BLOCK;
    // The VIP port is two below the remoting port.
    const ports = { grpc: first + 1, raft: first + 2, metrics: first + 4, remoting: first + 5 };
    const lock = createServer((socket) => socket.destroy()).unref();
    try {
      await once(lock.listen(first, HOST), 'listening');
    } catch (error) {
      if ((error as NodeJS.ErrnoException).code === 'EADDRINUSE') continue;
      throw error;
    }
    const free = await Promise.all([...Object.values(ports), first + 3].map(loopbackPortIsFree));
    if (free.every(Boolean)) return { ...ports, close: () => void lock.close() };
    lock.close();
  }
  throw new Error(`no block of ports from ${FIRST_PORT} is free; stop leftover test processes`);
}

/** Whether a TCP connection to `host:port` succeeds. */
export function acceptsConnections(address: string): Promise<boolean> {
  const socket = connect(parseHostPort(address));
  return once(socket, 'connect')
    .then(
      () => true,
      () => false,
    )
    .finally(() => socket.destroy());
}
