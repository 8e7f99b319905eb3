import { beforeAll, expect, test } from '@jest/globals';
import { randomBytes } from 'node:crypto';
import { connect, createServer, type AddressInfo, type Server, type Socket } from 'node:net';
import { join } from 'node:path';
import { waitFor } from '@raftmq/base/testing';
import { CHECKOUT } from '../../checkout.js';
import { autoClose, runNode, startCluster, type Cluster } from '../../harness/index.js';

/*
 * Send deduplication, with the official Node.js SDK behind a relay that drops responses. The broker
 * stores the message, the connection breaks, and the SDK retries with the same message id.
 */

const COUNT = Number(process.env['RAFTMQ_TEST_REPEATS'] ?? 100);
/** An SDK message id. In the broker's traffic to a producer, only a send response contains one. */
const MESSAGE_ID = /01[0-9A-F]{32}/;
const topics = { NORMAL: 'RepeatedNormal', FIFO: 'RepeatedFifo', DELAY: 'RepeatedDelay' } as const;

/** A TCP proxy that drops the first response to each send and breaks the connection. */
class Relay {
  /** Ids of the messages whose response was lost. */
  readonly dropped = new Set<string>();
  readonly #server: Server;
  readonly #sockets = new Set<Socket>();
  target = 0;

  constructor() {
    this.#server = createServer((client) => this.#accept(client));
  }

  async listen(): Promise<number> {
    await new Promise<void>((resolve) => this.#server.listen(0, '127.0.0.1', resolve));
    return (this.#server.address() as AddressInfo).port;
  }

  close(): void {
    this.#server.close();
    for (const socket of this.#sockets) socket.destroy();
  }

  #accept(client: Socket): void {
    const broker = connect(this.target, '127.0.0.1');
    const cut = (): void => {
      client.destroy();
      broker.destroy();
    };
    for (const socket of [client, broker]) {
      this.#sockets.add(socket);
      socket.on('error', cut);
      socket.on('close', () => {
        this.#sockets.delete(socket);
        cut();
      });
    }
    client.on('data', (bytes) => broker.write(bytes));
    broker.on('data', (bytes) => {
      const id = MESSAGE_ID.exec(bytes.toString('latin1'))?.[0];
      if (id === undefined || this.dropped.has(id)) {
        client.write(bytes);
        return;
      }
      this.dropped.add(id);
      cut();
    });
  }
}

let cluster: Cluster;
let relay: Relay;
let relayPort: number;

beforeAll(async () => {
  relay = autoClose(new Relay());
  relayPort = await relay.listen();
  // Clients are told the port of the relay.
  const peers = `0@127.0.0.1:1@127.0.0.1:${relayPort}`;
  cluster = await startCluster({ settings: { peers } });
  relay.target = cluster.node().ports.grpc;
});

const metric = (name: string): Promise<number> => cluster.node().metric(`${name}{`);

test.each(['NORMAL', 'FIFO', 'DELAY'] as const)(
  `${COUNT} %s messages whose response is lost are stored once each`,
  async (type) => {
    const topic = topics[type];
    await cluster.createTopic(topic, type, 4);
    const repeatedBefore = await metric('raftmq_send_repeated_total');
    const droppedBefore = relay.dropped.size;
    const result = await runNode(
      [
        join(CHECKOUT, 'test', 'conformance', 'node-sdk', 'send-each.cjs'),
        ...['--endpoints', `127.0.0.1:${relayPort}`, '--topic', topic],
        ...['--count', String(COUNT), '--groups', type === 'FIFO' ? '3' : '0'],
        // Some have been delivered when they are sent again, others wait.
        ...['--delay-ms', type === 'DELAY' ? '200' : '0'],
      ],
      50_000 + COUNT * 1_000,
    );
    expect({ code: result.code, stderr: result.stderr }).toEqual({ code: 0, stderr: '' });
    const { resends, places } = JSON.parse(result.stdout) as { resends: number; places: number };
    const dropped = relay.dropped.size - droppedBefore;
    const repeated = (await metric('raftmq_send_repeated_total')) - repeatedBefore;
    await waitFor(async () => (await metric('raftmq_timers_pending')) === 0, 'all are delivered');
    const [status] = await cluster.admin.topics.describe(topic);
    const stored = status!.queues.reduce((sum, queue) => sum + queue.maxOffset, 0);
    process.stderr.write(
      `repeated sends, ${type}: ${COUNT} sent, ${dropped} responses lost, ${resends} sent again by the SDK, ` +
        `${repeated} deduplicated, ${stored} stored\n`,
    );
    expect({ dropped, resends, repeated, stored, places }).toEqual({
      dropped: COUNT,
      resends: COUNT,
      repeated: COUNT,
      stored: COUNT,
      places: COUNT,
    });
  },
  60_000 + COUNT * 1_000,
);

test('a metric shows that a restart has shortened the deduplication window', async () => {
  const settings = { sendDedupWindowMs: '1h', sendDedupRebuildBytes: '1MiB' };
  const own = await startCluster({ settings });
  const windowSeconds = () => own.node().metric('raftmq_send_dedup_window_seconds{');
  await own.createTopic('large');
  const producer = await own.producer();
  for (let i = 0; i < 3; i++) await producer.send({ topic: 'large', body: randomBytes(1 << 20) });
  expect(await windowSeconds()).toBe(3600);
  await own.node().stop();
  await own.node().start();
  expect(await windowSeconds()).toBeLessThan(3600);
});
