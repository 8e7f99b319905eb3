import { once } from 'node:events';
import { connect } from 'node:net';
import { parseHostPort } from '@raftmq/base';

const CONNECT_MS_MAX = 3_000;

/** @throws Error unless `host:port` accepts connections */
export async function checkListens(address: string): Promise<void> {
  const { host, port } = parseHostPort(address);
  const socket = connect(port, host);
  await once(socket, 'connect', { signal: AbortSignal.timeout(CONNECT_MS_MAX) }).finally(() =>
    socket.destroy(),
  );
}
