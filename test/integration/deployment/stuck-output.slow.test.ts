/* A log collector that stops reading must not stop a server, or keep it from stopping. */

import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { closeSync, openSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, test } from '@jest/globals';
import { waitFor } from '@raftmq/base/testing';
import { autoClose, onCleanup, reservePorts, temporaryDirectory } from '../../harness/index.js';

const BIN = join(__dirname, '../../../packages/cli/bin');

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
/** Logs 2 MiB of lines, an audit event and a fatal error. */
const FLOOD = `
const logger = require('@raftmq/base').createLogger({ level: 'fatal', format: 'json' });
const busy = logger.child({}, { level: 'info' });
for (let n = 0; n < 2048; n++) busy.info({ n, text: 'x'.repeat(1000) }, 'busy');
logger.child({ audit: true }, { level: 'info' }).info({}, 'administrative change');
logger.fatal({}, 'the end');
process.send('logged', () => process.exit(70));`;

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

test.each(Object.keys(SERVERS))(
  '%s serves and stops while nothing reads its output',
  async (name) => {
    const directory = temporaryDirectory();
    const { metrics, grpc, raft } = autoClose(await reservePorts());
    const fill = join(directory, 'fill.js');
    writeFileSync(fill, FILL);
    const [program, ...args] = SERVERS[name]!([metrics, grpc, raft], directory);
    const child = spawn(process.execPath, ['-r', fill, join(BIN, program!), ...args], {
      env: { ...process.env, HOME: directory, RAFTMQ_HOST: '127.0.0.1' },
    });
    onCleanup(() => void child.kill('SIGKILL'));
    const exited = once(child, 'exit');
    const exportsMetric = async (): Promise<boolean> => {
      expect(child.exitCode).toBeNull();
      const signal = AbortSignal.timeout(2_000);
      const text = await fetch(`http://127.0.0.1:${metrics}/metrics`, { signal }).then(
        (response) => response.text(),
        () => '',
      );
      return text.includes('raftmq_log_dropped_lines_total{output="std');
    };
    await waitFor(exportsMetric, 'it has written a line, and serves', 60_000);
    child.kill('SIGTERM');
    expect(await exited).toEqual([0, null]);
  },
);

test.each(['socket', 'file'])(
  'a fatal error and an audit event reach a %s behind a full buffer',
  async (kind) => {
    const path = join(temporaryDirectory(), 'log');
    const file = openSync(path, 'a');
    const child = spawn(process.execPath, ['-e', FLOOD], {
      cwd: __dirname,
      stdio: ['ignore', 'ignore', kind === 'file' ? file : 'pipe', 'ipc'],
    });
    closeSync(file);
    let text = '';
    child.once('message', () => child.stderr?.on('data', (chunk) => (text += String(chunk))));
    expect(await once(child, 'close')).toEqual([70, null]);
    const lines = (kind === 'file' ? readFileSync(path, 'utf8') : text)
      .trim()
      .split('\n')
      .map((line) => JSON.parse(line) as { msg: string; lines?: number; auditEvents?: number });
    const count = (message: string): number => lines.filter(({ msg }) => msg === message).length;
    const dropped = (field: 'lines' | 'auditEvents'): number =>
      lines.reduce((total, line) => total + (line[field] ?? 0), 0);
    expect(dropped('lines')).toBeGreaterThan(0);
    expect(count('busy') + dropped('lines')).toBe(2_048);
    expect([count('administrative change') + dropped('auditEvents'), count('the end')]).toEqual([
      1, 1,
    ]);
  },
);
