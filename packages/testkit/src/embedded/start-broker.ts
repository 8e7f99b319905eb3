/*
 * Starts a real single-replica broker inside the test's process, with a temporary data directory
 * and a clock that the test can advance. It listens on loopback by default. Callers: application
 * tests.
 */
import { mkdtemp } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { loadConfig, silentLogger, nodeDisk } from '@raftmq/base';
import { Broker, brokerSettings } from '@raftmq/broker';
import { AdminClient, type TopicInfo } from '@raftmq/client';
import { AdjustableClock } from './adjustable-clock.js';

/** A broker that runs in this process. */
export interface TestBroker {
  /** The value for a client's `endpoints` option: `127.0.0.1:PORT`. */
  readonly endpoints: string;
  /**
   * Advances the broker's clock by `ms` milliseconds. Delayed messages, invisible times, retries
   * and transaction checks that become due fire on the next turn of the event loop.
   */
  turnForward(ms: number): void;
  /** Stops the broker and deletes its data directory. */
  stop(): Promise<void>;
}

/** Options of {@link startBroker}. */
export interface TestBrokerOptions {
  /**
   * Topics to create with 8 queues, and their types: `{ orders: 'FIFO', reminders: 'DELAY' }`. Any
   * other topic is created on first use, with the type NORMAL.
   */
  readonly topics?: Readonly<Record<string, TopicInfo['type']>>;
  /** Broker settings by name, such as `{ groupMaxAttempts: 3 }`. */
  readonly settings?: Readonly<Record<string, string | number | boolean>>;
}

/** Test data needs no durability. */
const DEFAULTS = {
  host: '127.0.0.1',
  grpcPort: 0,
  metricsPort: 0,
  autoCreateTopic: true,
  flushDiskType: 'ASYNC_FLUSH',
  segmentSizeBytes: '16MiB',
};
const POLL_INTERVAL_MS = 2;
const QUEUES = 8;
const READ_AND_WRITE = 6;

/**
 * Starts a broker on a free port with an empty temporary data directory, and waits until it accepts
 * messages.
 * @throws MqError `CONFIG_INVALID` for an invalid setting
 *
 * @example
 * ```ts
 * const broker = await startBroker({ topics: { reminders: 'DELAY' } });
 * const producer = new Producer({ endpoints: broker.endpoints });
 * await producer.start();
 * await producer.send({ topic: 'reminders', body: 'call back', delayMs: 3_600_000 });
 * broker.turnForward(3_600_000); // The message is now due.
 * await producer.close();
 * await broker.stop();
 * ```
 */
export async function startBroker(options: TestBrokerOptions = {}): Promise<TestBroker> {
  const dataDir = await mkdtemp(join(tmpdir(), 'raftmq-test-'));
  const settings = Object.entries({ ...DEFAULTS, dataDir, ...options.settings });
  const flags = Object.fromEntries(settings.map(([name, value]) => [name, String(value)]));
  const clock = new AdjustableClock();
  const broker = await Broker.start({
    settings: loadConfig(brokerSettings, { flags }),
    logger: silentLogger,
    clock,
    onFatal: (error) => {
      throw error;
    },
  });
  while (!broker.role.writable) await new Promise((done) => setTimeout(done, POLL_INTERVAL_MS));
  const endpoints = `127.0.0.1:${broker.grpcPort}`;
  await createTopics(endpoints, Object.entries(options.topics ?? {}));
  return {
    endpoints,
    turnForward: (ms) => clock.turnForward(ms),
    stop: async () => {
      await broker.stop();
      await nodeDisk.removeDirectory(dataDir);
    },
  };
}

async function createTopics(
  endpoints: string,
  topics: readonly (readonly [name: string, type: TopicInfo['type']])[],
): Promise<void> {
  if (topics.length === 0) return;
  const admin = new AdminClient({ endpoints });
  try {
    for (const [name, type] of topics)
      await admin.topics.create({ name, type, queues: QUEUES, permission: READ_AND_WRITE });
  } finally {
    admin.close();
  }
}
