import { spawn, spawnSync } from 'node:child_process';
import { once } from 'node:events';
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { connect } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach, expect, test } from '@jest/globals';
import { waitFor } from '@raftmq/base/testing';
import { loopbackPortIsFree, PortAllocator } from '@raftmq/cli';
import { Producer, SimpleConsumer } from '@raftmq/client';
import { startBroker } from '../integration/local-group.js';

/* The settings in docs/load-balancers.md as they are written there, but for addresses and the number of connections, which
 * takes more file descriptors than a test has. A balancer that is not installed here is skipped. */

const PAGE = readFileSync(join(__dirname, '..', '..', 'docs', 'load-balancers.md'), 'utf8');
const BODY_BYTES_MAX = 4 * 1024 * 1024;
const LONGEST_WAIT_MS = 20_000;

interface Balancer {
  readonly name: string;
  /** Of its settings on the page, and of the file with them. */
  readonly language: string;
  readonly args: (file: string) => readonly string[];
}

const balancers: readonly Balancer[] = [
  { name: 'haproxy', language: 'haproxy', args: (file) => ['-db', '-f', file] },
  {
    name: 'nginx',
    language: 'nginx',
    args: (file) => ['-c', file, '-g', `daemon off; pid ${file}.pid;`],
  },
  { name: 'envoy', language: 'yaml', args: (file) => ['-c', file, '--use-dynamic-base-id'] },
];

const isInstalled = (name: string): boolean =>
  spawnSync(name, [name === 'nginx' ? '-v' : '--version']).error === undefined;

const ports = new PortAllocator(loopbackPortIsFree, Math.random);
const closers: (() => Promise<unknown> | void)[] = [];

afterEach(async () => {
  for (const close of closers.splice(0).reverse()) await close();
});

/** A broker, and the balancer in front of it, which it advertises. @returns the address of the balancer */
async function start({ name, language, args }: Balancer): Promise<string> {
  const directory = mkdtempSync(join(tmpdir(), 'raftmq-balancer-'));
  closers.push(() => rmSync(directory, { recursive: true, force: true }));
  const port = await ports.any();
  const broker = await startBroker({
    dataDir: join(directory, 'data'),
    autoCreateTopic: 'true',
    advertisedHost: '127.0.0.1',
    advertisedPort: String(port),
  });
  closers.push(() => broker.stop());
  const settings = new RegExp(`\`\`\`${language}\n([^]*?)\`\`\``).exec(PAGE)![1]!;
  const file = join(directory, `settings.${language}`);
  writeFileSync(
    file,
    settings
      .replace(/10\.0\.0\.\d(:|, port_value: )8081/g, `127.0.0.1$1${broker.grpcPort}`)
      .replace(/8081/g, String(port))
      .replace(/maxconn \d+/, 'maxconn 1000'),
  );
  const balancer = spawn(name, args(file), { stdio: ['ignore', 'ignore', 'pipe'] });
  let said = '';
  balancer.stderr.on('data', (bytes) => (said += String(bytes)));
  const ended = once(balancer, 'exit');
  closers.push(async () => {
    balancer.kill('SIGTERM');
    await ended;
  });
  await waitFor(() => {
    if (balancer.exitCode !== null) throw new Error(`${name} ended: ${said}`);
    return accepts(port);
  }, `${name} listens`);
  return `127.0.0.1:${port}`;
}

function accepts(port: number): Promise<boolean> {
  return new Promise((resolve) => {
    const socket = connect(port, '127.0.0.1', () => {
      socket.destroy();
      resolve(true);
    }).once('error', () => resolve(false));
  });
}

for (const balancer of balancers) {
  const runs = isInstalled(balancer.name) ? test : test.skip;
  runs(
    `${balancer.name} passes on the largest message, and calls that wait for the next`,
    async () => {
      const endpoints = await start(balancer);
      const producer = new Producer({ endpoints, topics: ['large'] });
      const consumer = new SimpleConsumer({
        endpoints,
        group: 'all',
        subscriptions: { large: '*' },
      });
      closers.push(
        () => producer.close(),
        () => consumer.close(),
      );
      await producer.start();
      await consumer.start();
      const body = Buffer.alloc(BODY_BYTES_MAX, 'large ');
      await producer.send({ topic: 'large', body });
      const received = await waitFor(
        async () => (await consumer.receive(1, 60_000, 1_000))[0],
        'the message is delivered',
      );
      expect(received.body.equals(body)).toBe(true);
      expect(await consumer.receive(1, 60_000, LONGEST_WAIT_MS)).toEqual([]);
    },
  );
}

test('three quarters of all connections may come from one address, as from a balancer', async () => {
  const dataDir = mkdtempSync(join(tmpdir(), 'raftmq-balancer-'));
  closers.push(() => rmSync(dataDir, { recursive: true, force: true }));
  const broker = await startBroker({ dataDir, maxConnections: '8' });
  closers.push(() => broker.stop());
  const sockets = Array.from({ length: 7 }, () => connect(broker.grpcPort, '127.0.0.1'));
  closers.push(() => sockets.forEach((socket) => socket.destroy()));
  await Promise.race(sockets.map((socket) => once(socket, 'close')));
  expect(sockets.filter((socket) => socket.closed)).toHaveLength(1);
});
