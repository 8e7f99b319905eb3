import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { connect, type Server, type Socket } from 'node:net';
import { formatHostPort } from '../host-port.js';
import { operatingSystem } from './system.js';

/** Older versions of Windows take two seconds to report a closed port. */
const PROBE_TIMEOUT_MS = 3_000;
/** Where a listener on all addresses can be reached. */
const LOOPBACK_OF: Readonly<Record<string, readonly string[]>> = {
  '0.0.0.0': ['127.0.0.1'],
  '::': ['127.0.0.1', '::1'],
};
/**
 * `resetAndDestroy` sets SO_LINGER to 0, and closes only the child's copy of the descriptor. The
 * option stays on the socket, and accepted sockets inherit it from their listener.
 */
const SET_LINGER = `for (let fd = 3; fd < Number(process.argv[1]); fd++)
  new (require('node:net').Socket)({ fd, readable: false }).on('error', () => {}).resetAndDestroy()`;
const CHILD_TIMEOUT_MS = 30_000;
/**
 * The connections that the kernel keeps for a listener until it accepts them; Linux allows at most
 * `net.core.somaxconn`. After a failover, all clients come at once, and one that finds the backlog
 * full tries again only after 1, 3, 7 and 15 s.
 */
export const BACKLOG = 16_384;

/** Where a server listens. Port 0 selects a free port. */
export interface ListenAddress {
  readonly host: string;
  readonly port: number;
}

/**
 * Makes a server listen, unless another program uses the port. On Linux, the port is bound without
 * waiting for the event loop.
 * @throws the system error, such as EADDRINUSE
 */
export async function listen(server: Server, address: ListenAddress): Promise<void> {
  if (sharesPorts()) await requireUnusedPort(address);
  await once(server.listen({ ...address, backlog: BACKLOG }), 'listening');
}

/**
 * The check of {@link listen}, for a framework that listens by itself.
 * @throws an error with the code EADDRINUSE if the bind would take the clients of another program
 */
export async function requireUnusedPort({ host, port }: ListenAddress): Promise<void> {
  if (!sharesPorts() || port === 0) return;
  const probes = (LOOPBACK_OF[host] ?? [host]).map((one) => acceptsConnections(one, port));
  if (!(await Promise.all(probes)).includes(true)) return;
  const message = `listen EADDRINUSE: address already in use ${formatHostPort(host, port)}`;
  throw Object.assign(new Error(message), { code: 'EADDRINUSE' });
}

/** Whether one program can bind 127.0.0.1 while another listens on 0.0.0.0, or the reverse. */
function sharesPorts(): boolean {
  return operatingSystem() !== 'linux';
}

async function acceptsConnections(host: string, port: number): Promise<boolean> {
  const socket = connect({ host, port });
  try {
    await once(socket, 'connect', { signal: AbortSignal.timeout(PROBE_TIMEOUT_MS) });
    return true;
  } catch {
    return false;
  } finally {
    socket.destroy();
  }
}

/**
 * Makes the kernel reset the connections of these sockets and listeners when they close, also when
 * this process is killed. Node.js cannot set SO_LINGER, so a child process does. Only on Linux: on
 * macOS, libuv would make the passed sockets blocking, and Windows cannot pass them.
 * @throws if the child process cannot start, or fails
 */
export async function resetOnClose(owners: readonly (Server | Socket)[]): Promise<void> {
  // A closed socket has no handle.
  const descriptors = owners.flatMap(
    (one) => (one as { _handle?: { fd: number } | null })._handle?.fd ?? [],
  );
  if (descriptors.length === 0 || operatingSystem() !== 'linux') return;
  const child = spawn(process.execPath, ['--eval', SET_LINGER, String(3 + descriptors.length)], {
    // The first three would be made blocking.
    stdio: ['ignore', 'ignore', 'ignore', ...descriptors],
    // NODE_OPTIONS could load an agent or open a debugger's port.
    env: {},
    timeout: CHILD_TIMEOUT_MS,
  });
  const end = await new Promise((resolve, reject) => {
    child.on('error', reject).on('exit', (code, signal) => resolve(code ?? signal));
  });
  if (end !== 0) throw new Error(`the child process that sets SO_LINGER ended with ${String(end)}`);
}
