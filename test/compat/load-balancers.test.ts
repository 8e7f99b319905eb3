import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { chmodSync, readFileSync, writeFileSync } from 'node:fs';
import { connect, createServer, type AddressInfo, type Server } from 'node:net';
import { join } from 'node:path';
import { pipeline } from 'node:stream';
import { expect, test } from '@jest/globals';
import { waitFor } from '@raftmq/base/testing';
import { Producer, SimpleConsumer } from '@raftmq/client';
import {
  acceptsConnections,
  autoClose,
  onCleanup,
  reservePorts,
  startCluster,
  temporaryDirectory,
} from '../harness/index.js';
import { TestRemotingClient } from '../harness/remoting-client.js';
import { toolEnv, type Tool } from '../tools.js';
import { describeWith } from '../with-tools.js';

/*
 * Runs each load balancer with its configuration from docs/operate/load-balancers.md. Only the addresses,
 * the connection limit and nginx's file paths are changed, so that no root privileges are needed.
 */

const PAGE = readFileSync(
  join(__dirname, '..', '..', 'docs', 'operate', 'load-balancers.md'),
  'utf8',
);
const BODY_BYTES_MAX = 4 * 1024 * 1024;
const LONGEST_WAIT_MS = 20_000;
/** Well below the 30 s after which a consumer's pull times out by itself. */
const RESET_MS_MAX = 10_000;

interface Balancer {
  readonly name: Tool;
  /** The language of its code block on the page, and the extension of its file. */
  readonly language: string;
  readonly args: (file: string) => readonly string[];
}

const HAPROXY: Balancer = {
  name: 'haproxy',
  language: 'haproxy',
  args: (file) => ['-db', '-f', file],
};

const balancers: readonly Balancer[] = [
  HAPROXY,
  {
    name: 'nginx',
    language: 'nginx',
    args: (file) => ['-e', 'stderr', '-c', file, '-g', `daemon off; pid ${file}.pid;`],
  },
  { name: 'envoy', language: 'yaml', args: (file) => ['-c', file, '--use-dynamic-base-id'] },
];

/** By default nginx writes to directories that belong to root. */
function nginxPaths(directory: string): string {
  const kinds = ['client_body', 'proxy', 'fastcgi', 'uwsgi', 'scgi'];
  const paths = kinds.map((kind) => `${kind}_temp_path ${join(directory, kind)};`);
  return ['access_log off;', ...paths].join(' ');
}

/**
 * Starts a balancer with the configuration that the page has for `pagePort`.
 *
 * @param port on which it listens instead
 * @param serverPorts replace the page's three servers
 * @returns its address
 */
async function start(
  { name, language, args }: Balancer,
  pagePort: number,
  port: number,
  serverPorts: readonly number[],
): Promise<string> {
  const directory = temporaryDirectory();
  // The workers of nginx run as another user when root starts it.
  chmodSync(directory, 0o755);
  const blocks = PAGE.matchAll(new RegExp(`\`\`\`${language}\n([^]*?)\`\`\``, 'g'));
  const settings = [...blocks]
    .map(([, text]) => text!)
    .find((text) => text.includes(`${pagePort}`))!;
  const file = join(directory, `settings.${language}`);
  writeFileSync(
    file,
    settings
      .replace(new RegExp(`\\b${pagePort}\\b`, 'g'), String(port))
      .replace(
        /10\.0\.0\.(\d)(:|, port_value: )\d+/g,
        (_, host: string, separator: string) =>
          `127.0.0.1${separator}${serverPorts[Number(host) - 1]}`,
      )
      .replace(/maxconn \d+/, 'maxconn 1000')
      .replace(/^http \{/m, `http { ${nginxPaths(directory)}`),
  );
  const balancer = spawn(name, args(file), { env: toolEnv(), stdio: ['ignore', 'ignore', 'pipe'] });
  let stderr = '';
  balancer.stderr.on('data', (bytes) => (stderr += String(bytes)));
  const ended = once(balancer, 'exit');
  onCleanup(async () => {
    balancer.kill('SIGTERM');
    await ended;
  });
  await waitFor(() => {
    if (balancer.exitCode !== null) throw new Error(`${name} ended: ${stderr}`);
    return acceptsConnections(`127.0.0.1:${port}`);
  }, `${name} listens`);
  return `127.0.0.1:${port}`;
}

describeWith(...balancers.map(({ name }) => name))('load balancers', () => {
  // Each test waits for a whole long poll.
  test.concurrent.each([...balancers])(
    '$name forwards the largest message and a long poll',
    async (balancer) => {
      const port = autoClose(await reservePorts()).grpc;
      const cluster = await startCluster({
        settings: { autoCreateTopic: true, advertisedHost: '127.0.0.1', advertisedPort: port },
      });
      const { grpc } = cluster.node().ports;
      const endpoints = await start(balancer, 8081, port, [grpc, grpc, grpc]);
      const producer = new Producer({ endpoints, topics: ['large'] });
      const consumer = new SimpleConsumer({
        endpoints,
        group: 'all',
        subscriptions: { large: '*' },
      });
      autoClose(producer);
      autoClose(consumer);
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
});

describeWith('haproxy')('HAProxy for remoting clients', () => {
  test('ends the connections to a server that fails its checks, and uses another', async () => {
    const cluster = await startCluster({ settings: { autoCreateTopic: true } });
    // Each relay stands for one host. A closed relay fails the checks, but ends no connection.
    let usedRelay: Server | undefined;
    const startRelay = async (): Promise<number> => {
      const relay = createServer((socket) => {
        pipeline(socket, connect(cluster.node().ports.grpc, '127.0.0.1'), socket, () => undefined);
        socket.once('data', () => (usedRelay = relay));
      });
      onCleanup(() => void relay.close());
      await once(relay.listen(0, '127.0.0.1'), 'listening');
      return (relay.address() as AddressInfo).port;
    };
    const relayPorts = await Promise.all([startRelay(), startRelay(), startRelay()]);
    const port = autoClose(await reservePorts()).remoting;
    const address = await start(HAPROXY, 10911, port, relayPorts);

    const client = autoClose(new TestRemotingClient(address));
    await client.send('orders', 'before');
    usedRelay!.close();
    await waitFor(() => client.socket.closed, 'HAProxy ends the connection', RESET_MS_MAX);
    await autoClose(new TestRemotingClient(address)).send('orders', 'after');
  });
});

test('three quarters of all connections may come from one address, as from a balancer', async () => {
  const cluster = await startCluster({ settings: { maxConnections: 8 } });
  const sockets = Array.from({ length: 7 }, () => connect(cluster.node().ports.grpc, '127.0.0.1'));
  onCleanup(() => sockets.forEach((socket) => socket.destroy()));
  await Promise.race(sockets.map((socket) => once(socket, 'close')));
  expect(sockets.filter((socket) => socket.closed)).toHaveLength(1);
});
