import { afterAll, beforeAll, expect, test } from '@jest/globals';
import { mkdtemp, rm } from 'node:fs/promises';
import { connect, createServer, type AddressInfo, type Server, type Socket } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { waitFor } from '@raftmq/base/testing';
import { type Broker } from '@raftmq/broker';
import { AdminClient } from '@raftmq/client';
import { runNode } from '@raftmq/simulator';
import { startBroker } from '../local-group.js';
import { CHECKOUT } from '../../checkout.js';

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
  readonly swallowed = new Set<string>();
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
      if (id === undefined || this.swallowed.has(id)) return void client.write(bytes);
      this.swallowed.add(id);
      cut();
    });
  }
}

let directory: string;
let broker: Broker;
let relay: Relay;
let admin: AdminClient;
let relayPort: number;

beforeAll(async () => {
  directory = await mkdtemp(join(tmpdir(), 'raftmq-repeat-'));
  relay = new Relay();
  relayPort = await relay.listen();
  // Clients are told the port of the relay.
  const peers = `0@127.0.0.1:1@127.0.0.1:${relayPort}`;
  broker = await startBroker({ dataDir: directory, raftPort: '0', peers });
  relay.target = broker.grpcPort;
  admin = new AdminClient({ endpoints: `127.0.0.1:${broker.grpcPort}` });
  await waitFor(() => broker.role.writable, 'the broker takes writes');
});

afterAll(async () => {
  admin.close();
  relay.close();
  await broker.stop();
  await rm(directory, { recursive: true, force: true });
});

/** The number behind a metric's name. */
async function metric(name: string): Promise<number> {
  const response = await fetch(`http://127.0.0.1:${broker.metricsPort}/metrics`);
  const line = (await response.text()).split('\n').find((each) => each.startsWith(`${name}{`));
  return Number(line?.split(' ').at(-1));
}

test.each(['NORMAL', 'FIFO', 'DELAY'] as const)(
  `${COUNT} %s messages whose response is lost are stored once each`,
  async (type) => {
    const topic = topics[type];
    await admin.topics.create({ name: topic, type, queues: 4, permission: 6 });
    const repeatedBefore = await metric('raftmq_send_repeated_total');
    const swallowedBefore = relay.swallowed.size;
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
    const swallowed = relay.swallowed.size - swallowedBefore;
    const repeated = (await metric('raftmq_send_repeated_total')) - repeatedBefore;
    await waitFor(async () => (await metric('raftmq_timers_pending')) === 0, 'all are delivered');
    const [status] = await admin.topics.describe(topic);
    const stored = status!.queues.reduce((sum, queue) => sum + queue.maxOffset, 0);
    process.stderr.write(
      `repeated sends, ${type}: ${COUNT} sent, ${swallowed} responses lost, ${resends} sent again by the SDK, ` +
        `${repeated} deduplicated, ${stored} stored\n`,
    );
    expect({ swallowed, resends, repeated, stored, places }).toEqual({
      swallowed: COUNT,
      resends: COUNT,
      repeated: COUNT,
      stored: COUNT,
      places: COUNT,
    });
  },
  60_000 + COUNT * 1_000,
);
