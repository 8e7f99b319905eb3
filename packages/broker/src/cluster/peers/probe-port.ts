import { connect } from 'node:net';
import { systemScheduler, type HostPort } from '@raftmq/base';

/** `closed`: the host has refused the connection, or its name does not exist. */
export type PortState = 'open' | 'closed' | 'unreachable';

const UNREACHABLE: ReadonlySet<string> = new Set([
  'EHOSTUNREACH',
  'EHOSTDOWN',
  'ENETUNREACH',
  'ENETDOWN',
  'ETIMEDOUT',
]);

/**
 * Opens a TCP connection, and closes it at once. The other kernel responds, so the result does not
 * depend on how busy the process there is. Never rejects.
 */
export function probePort({ host, port }: HostPort, timeoutMs: number): Promise<PortState> {
  return new Promise((resolve) => {
    const socket = connect({ host, port, timeout: timeoutMs }).unref();
    const end = (state: PortState): void => {
      socket.destroy();
      resolve(state);
    };
    socket
      .on('connect', () => end('open'))
      // After a stall of this process, timers run before a connection that has opened is reported.
      .on('timeout', () => systemScheduler.queue('clients', () => end('unreachable')))
      .on('error', ({ code = '' }: NodeJS.ErrnoException) =>
        end(UNREACHABLE.has(code) ? 'unreachable' : 'closed'),
      );
  });
}
