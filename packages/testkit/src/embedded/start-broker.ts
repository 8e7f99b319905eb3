import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { currentSettingName, loadConfig, silentLogger } from '@raftmq/base';
import { Broker, brokerSettings } from '@raftmq/broker';
import { AdminClient, type TopicInfo } from '@raftmq/client';
import { TurnableClock } from './turnable-clock.js';

/** A broker in this process, for one test or a file of them. */
export interface TestBroker {
  /** What clients connect to: `127.0.0.1:PORT`. */
  readonly endpoints: string;
  /** Turns the broker's time forward: delayed messages come, invisible times and retries end, transactions are asked about. */
  turnForward(ms: number): void;
  /** Ends it, and deletes its messages. */
  stop(): Promise<void>;
}

export interface TestBrokerOptions {
  /**
   * Topics and their types: `{ orders: 'FIFO', reminders: 'DELAY' }`. Others are made when they are first used, for normal
   * messages.
   */
  readonly topics?: Readonly<Record<string, TopicInfo['type']>>;
  /** Any setting of a broker, by its name in `docs/configuration.md`: `{ groupMaxAttempts: 3 }`. */
  readonly settings?: Readonly<Record<string, string | number | boolean>>;
}

/** Short, as nobody else votes; and nothing has to outlive the test. */
const DEFAULTS = {
  host: '127.0.0.1',
  grpcPort: 0,
  metricsPort: 0,
  autoCreateTopic: true,
  flushDiskType: 'ASYNC_FLUSH',
  segmentSizeBytes: '16MiB',
  minFirstElectionTimeoutMs: 1,
  maxFirstElectionTimeoutMs: 1,
};
const LOOK_INTERVAL_MS = 2;
const QUEUES = 8;
const READ_AND_WRITE = 6;

/**
 * Starts a broker that is ready for messages: on any free port, with an empty directory of its own.
 * @throws MqError CONFIG_INVALID for a wrong setting
 */
export async function startBroker(options: TestBrokerOptions = {}): Promise<TestBroker> {
  const dataDir = await mkdtemp(join(tmpdir(), 'raftmq-test-'));
  const given = Object.keys(options.settings ?? {}).map(currentSettingName);
  const defaults = Object.entries({ ...DEFAULTS, dataDir }).filter(
    ([name]) => !given.includes(name),
  );
  const settings = [...defaults, ...Object.entries(options.settings ?? {})];
  const flags = Object.fromEntries(settings.map(([name, value]) => [name, String(value)]));
  const clock = new TurnableClock();
  const broker = await Broker.start({
    settings: loadConfig(brokerSettings, { flags }),
    logger: silentLogger,
    clock,
    onFatal: (error) => {
      throw error;
    },
  });
  while (!broker.role.writable) await new Promise((done) => setTimeout(done, LOOK_INTERVAL_MS));
  const endpoints = `127.0.0.1:${broker.grpcPort}`;
  await putTopics(endpoints, Object.entries(options.topics ?? {}));
  return {
    endpoints,
    turnForward: (ms) => clock.turnForward(ms),
    stop: async () => {
      await broker.stop();
      await rm(dataDir, { recursive: true, force: true });
    },
  };
}

async function putTopics(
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
