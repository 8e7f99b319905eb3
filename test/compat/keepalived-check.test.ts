/* The script with which keepalived checks a broker, against a server that stands for the broker's metrics port. */
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { readFileSync, writeFileSync } from 'node:fs';
import { createServer, type AddressInfo, type Socket } from 'node:net';
import { join } from 'node:path';
import { expect, test } from '@jest/globals';
import { CHECKOUT } from '../checkout.js';
import { autoClose, temporaryDirectory } from '../harness/index.js';
import { describeWith } from '../with-tools.js';

const TEMPLATE = join(CHECKOUT, 'packages', 'cli', 'templates', 'check-broker.sh');

interface Broker {
  /** The status line and the body of its response. */
  readonly response?: string;
  /** Its response from the second request on. */
  readonly laterResponse?: string;
  /** The time that each response takes, on the clock of the script. */
  readonly responseSeconds?: number;
  /** What it does when the script connects again after the response. */
  readonly then?: 'exits' | 'closes the connection';
}

/** @returns the exit code of the script, and the number of its connections */
async function check(
  kind: 'runs' | 'ready',
  { response = 'HTTP/1.1 200 OK', laterResponse = response, responseSeconds = 0.3, then }: Broker,
): Promise<{ code: number; connections: number }> {
  const directory = temporaryDirectory();
  const uptime = join(directory, 'uptime');
  const setUptime = (seconds: number): void => writeFileSync(uptime, `${seconds.toFixed(2)} 0\n`);
  setUptime(1_000);
  let connections = 0;
  let requests = 0;
  const server = createServer((socket: Socket) => {
    socket.on('error', () => undefined);
    socket.once('data', () => {
      setUptime(1_000 + ++requests * responseSeconds);
      socket.end(requests === 1 ? response : laterResponse);
    });
    if (++connections !== 2) return;
    if (then === 'exits') server.close();
    if (then !== undefined) socket.destroy();
  });
  autoClose(server);
  await once(server.listen(0, '127.0.0.1'), 'listening');
  const script = readFileSync(TEMPLATE, 'utf8')
    .replaceAll('5557', String((server.address() as AddressInfo).port))
    .replaceAll('/proc/uptime', uptime);
  const child = spawn('bash', ['-c', script, 'check-broker.sh', kind], { stdio: 'ignore' });
  const [code] = (await once(child, 'exit')) as [number];
  return { code, connections };
}

describeWith('keepalived')('the check of keepalived', () => {
  test('passes while the broker runs', async () => {
    expect(await check('runs', {})).toMatchObject({ code: 0 });
  });

  test('fails if the broker exits before the next check', async () => {
    expect(await check('runs', { then: 'exits' })).toMatchObject({ code: 1 });
  });

  test('passes if the broker closes only the idle connection', async () => {
    const broker = { then: 'closes the connection' } as const;
    expect(await check('runs', broker)).toMatchObject({ code: 0 });
  });

  test('fails if the broker is cut off before the next check', async () => {
    const laterResponse = 'HTTP/1.1 503 \r\n\r\n"isolated: "';
    expect(await check('runs', { laterResponse })).toEqual({ code: 1, connections: 2 });
  });

  test('does not wait after a slow response, which would delay the next check', async () => {
    expect(await check('runs', { responseSeconds: 0.8 })).toEqual({ code: 0, connections: 1 });
  });

  test('fails at once for an isolated broker, and not for one without a leader', async () => {
    const unready = (reason: string): Broker => ({
      response: `HTTP/1.1 503 \r\n\r\n"${reason}: "`,
    });
    expect(await check('runs', unready('isolated'))).toEqual({ code: 1, connections: 1 });
    expect(await check('runs', unready('no-leader'))).toMatchObject({ code: 0 });
    expect(await check('ready', unready('no-leader'))).toMatchObject({ code: 1 });
  });
});
