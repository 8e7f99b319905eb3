/* Starts each kind of server as a process whose output is full, and is not read. */

import { spawn, type ChildProcess } from 'node:child_process';
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { autoClose, onCleanup, temporaryDirectory } from './cleanup.js';
import { reservePorts } from './ports.js';

const BIN = join(__dirname, '../../packages/cli/bin');

/** Fills stdout and stderr until the reader has stopped, and leaves them in blocking mode. */
const FILL = `
const { writeSync } = require('node:fs');
if (require('node:worker_threads').isMainThread)
  for (const { fd, _handle } of [process.stdout, process.stderr]) {
    for (let isFull = false; !isFull; ) {
      Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 200);
      isFull = true;
      for (const size of [65536, 1])
        try { for (;; isFull = false) writeSync(fd, '\\n'.repeat(size)); } catch {}
    }
    _handle.setBlocking(true);
  }`;

const broker = (ports: number[], directory: string): string[] => [
  ...['raftmq.js', 'broker', `--metrics-port=${ports[0]}`, `--data-dir=${join(directory, 'data')}`],
  ...['--grpc-port=0', '--remoting-port=0', '--raft-port=0', '--max-drain-ms=0'],
];
const SERVERS: Record<string, (ports: number[], directory: string) => string[]> = {
  'a broker': broker,
  'a broker with two groups': (ports, directory) => [
    ...broker(ports, directory),
    ...['--groups=2', `--namesrv-addr=127.0.0.1:${ports[1]}`],
  ],
  'a NameServer': ([port]) => ['raftmq.js', 'namesrv', `--metrics-port=${port}`, '--port=0'],
  'a witness': ([metricsPort, port], directory) => [
    ...['raftmq.js', 'witness', `--metrics-port=${metricsPort}`, `--raft-port=${port}`],
    ...['--node-id=2', `--data-dir=${join(directory, 'data')}`],
  ],
  mqnamesrv: ([metricsPort, port], directory) => {
    const file = join(directory, 'namesrv.conf');
    writeFileSync(file, `listenPort=${port}\nmetricsPort=${metricsPort}\n`);
    return ['mqnamesrv', '-c', file];
  },
  'the console': ([port, other]) => [
    ...['raftmq.js', 'console', `--port=${port}`, `--endpoints=127.0.0.1:${other}`],
  ],
  'a mirror': ([port, from, to]) => [
    ...['raftmq.js', 'mirror', `--metrics-port=${port}`],
    ...[`--from=127.0.0.1:${from}`, `--to=127.0.0.1:${to}`],
  ],
};

export const SERVER_KINDS: readonly string[] = Object.keys(SERVERS);

/**
 * @param name one of {@link SERVER_KINDS}
 * @returns the process and its metrics port; `port` is where `mqnamesrv` listens
 */
export async function startUnread(
  name: string,
): Promise<{ child: ChildProcess; metrics: number; port: number }> {
  const directory = temporaryDirectory();
  const { metrics, grpc, raft } = autoClose(await reservePorts());
  const fill = join(directory, 'fill.js');
  writeFileSync(fill, FILL);
  const [program, ...args] = SERVERS[name]!([metrics, grpc, raft], directory);
  const child = spawn(process.execPath, ['-r', fill, join(BIN, program!), ...args], {
    env: { ...process.env, HOME: directory, RAFTMQ_HOST: '127.0.0.1' },
  });
  onCleanup(() => void child.kill('SIGKILL'));
  return { child, metrics, port: grpc };
}
