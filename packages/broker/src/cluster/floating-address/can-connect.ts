import { connect } from 'node:net';
import { type HostPort } from '@raftmq/base';

/** Whether a TCP connection opens in time. It is closed at once. Never rejects. */
export function canConnect({ host, port }: HostPort, timeoutMs: number): Promise<boolean> {
  return new Promise((resolve) => {
    const socket = connect({ host, port, timeout: timeoutMs }).unref();
    const end = (isOpen: boolean) => (): void => {
      socket.destroy();
      resolve(isOpen);
    };
    socket.on('connect', end(true)).on('timeout', end(false)).on('error', end(false));
  });
}
