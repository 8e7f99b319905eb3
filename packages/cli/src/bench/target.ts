import { randomUUID } from 'node:crypto';
import { setTimeout as pause } from 'node:timers/promises';
import { isMqError, MqError } from '@raftmq/base';
import { AdminClient, type BrokerTarget, type ClientOptions } from '@raftmq/client';
import {
  ClientCore,
  defaultConsumerSettings,
  defaultProducerSettings,
} from '@raftmq/client/internal';
import { brokerDefaults, clientType, filterType, READ_WRITE } from '@raftmq/protocol';

/** Pause after a failure: a dead server must not be asked in a busy loop. */
export const FAILURE_PAUSE_MS = 50;
const ROUTE_WAIT_MS = 10_000;
const ROUTE_POLL_MS = 100;
/** Long, so that slow responses under overload count as latency rather than as failures. */
const REQUEST_TIMEOUT_MS = 10_000;
/** Topics that are looked up or created at the same time. */
const TOPICS_IN_FLIGHT = 32;

/** A started client and the topics that it works on. */
export interface BenchTarget {
  readonly core: ClientCore;
  readonly topics: readonly string[];
  /** The current brokers to send to or receive from. */
  readonly brokers: (topic: string) => readonly BrokerTarget[];
}

/** The cluster and the topics of a benchmark. */
export interface TargetOptions {
  readonly connection: ClientOptions;
  readonly topics: readonly string[];
  /** The queues of each topic on each broker group. Null accepts any existing topic. */
  readonly queues: number | null;
  /** The consumer group, or '' for a producer. */
  readonly group: string;
  /** The client whose headers the calls have. Brokers select the body digest by these headers. */
  readonly headers: 'java' | 'raftmq';
  /** Called before the first topic is created. */
  readonly onCreate?: (topic: string) => void;
}

/** The name itself for one topic, and `NAME-0`, `NAME-1` and so on for several. */
export function topicNames(name: string, count: number): string[] {
  return count === 1 ? [name] : Array.from({ length: count }, (_, i) => `${name}-${i}`);
}

/**
 * Connects, and creates the topics that do not exist. The caller stops `core`.
 *
 * @throws MqError if no broker responds, a topic cannot be created, or an existing topic has
 * another number of queues
 */
export async function openTarget(options: TargetOptions): Promise<BenchTarget> {
  const { topics, group, queues } = options;
  const core = makeCore(options);
  const brokers = (topic: string): readonly BrokerTarget[] =>
    core.routes.peek(topic)?.[group === '' ? 'writable' : 'readable'] ?? [];
  try {
    await ensureTopics(options);
    await core.start(topics);
    for (const topic of queues === null ? [] : topics) {
      const other = brokers(topic).find((broker) => broker.queues !== queues);
      if (other === undefined) continue;
      throw new MqError(
        'PRECONDITION_FAILED',
        `topic ${topic} has ${other.queues} queues on ${other.name}, not ${queues}; ` +
          'delete the topic, or use another --topic',
      );
    }
  } catch (error) {
    await core.stop();
    throw error;
  }
  return { core, topics, brokers };
}

/** The headers in which the official Java SDK differs from `@raftmq/client`. */
function javaHeaders(): Record<string, string> {
  return { 'x-mq-language': 'JAVA', 'x-mq-request-id': randomUUID() };
}

function makeCore({ connection, topics, group, headers }: TargetOptions): ClientCore {
  const sends = group === '';
  return new ClientCore(
    { ...connection, requestTimeoutMs: REQUEST_TIMEOUT_MS },
    {
      clientType: sends ? clientType.PRODUCER : clientType.SIMPLE_CONSUMER,
      group,
      topics: () => topics,
      subscriptions: () =>
        topics.map((topic) => ({ topic, filterType: filterType.TAG, expression: '*' })),
      longPollingMs: 0,
      callHeaders: headers === 'java' ? javaHeaders : undefined,
    },
    sends ? defaultProducerSettings : defaultConsumerSettings,
  );
}

/** Creates the missing topics, and waits a limited time for their routes. */
async function ensureTopics(options: TargetOptions): Promise<void> {
  // A client opens its sessions only for routes that it fetches after its start.
  const { routes, rpc } = makeCore(options);
  const admin = new AdminClient({ ...options.connection, requestTimeoutMs: REQUEST_TIMEOUT_MS });
  const queues = options.queues ?? brokerDefaults.queuesPerTopic;
  let created = 0;
  const hasRoute = (name: string): Promise<boolean> =>
    routes.get(name).then(
      () => true,
      (error: unknown) => {
        if (isMqError(error) && error.code === 'TOPIC_NOT_FOUND') return false;
        throw error;
      },
    );
  // With autoCreateTopic, a route query would create the topic with the default number of queues.
  const exists = async (name: string): Promise<boolean> =>
    options.queues === null ? hasRoute(name) : (await admin.topics.describe(name)).length > 0;
  const ensure = async (name: string): Promise<void> => {
    if (await exists(name)) return;
    if (created++ === 0) options.onCreate?.(name);
    await admin.topics.createOrUpdate({ name, type: 'NORMAL', queues, permission: READ_WRITE });
    const endMs = performance.now() + ROUTE_WAIT_MS;
    while (!(await hasRoute(name)) && performance.now() < endMs) await pause(ROUTE_POLL_MS);
  };
  try {
    for (let from = 0; from < options.topics.length; from += TOPICS_IN_FLIGHT)
      await Promise.all(options.topics.slice(from, from + TOPICS_IN_FLIGHT).map(ensure));
  } finally {
    admin.close();
    rpc.close();
  }
}
