/*
 * Sends one message with each kind of producer to RaftMQ and to Apache RocketMQ, lets every consumer
 * fail it, and returns what the consumers saw at each stage. `Observer.java` has the remoting clients.
 * test/jobs/message-properties.test.ts starts this program in Linux namespaces.
 */
import { setTimeout as sleep } from 'node:timers/promises';
import { Producer, SimpleConsumer, type MessageView } from 'rocketmq-client-nodejs';
import { waitFor } from '@raftmq/base/testing';
import { JARS } from '../../bench/peers/install.js';
import { workIsolated } from '../../bench/peers/isolated.js';
import { rocketMq } from '../../bench/peers/systems.js';
import { startCluster } from '../../harness/index.js';
import { say } from '../../say.js';
import { remotingJava } from './java.js';
import { DELIVERIES, ROCKETMQ_DELIVERIES, type Observed } from './message-deliveries.js';

const TOPICS = ['normal', 'delayed', 'transactional', 'ordered'];
/** The shortest invisible duration that RocketMQ accepts. */
const INVISIBLE_MS = 10_000;
const TIMEOUT_MS = 180_000;
const COMMIT = 1;

const quiet = (): void => undefined;
const clientOptions = (endpoints: string) => ({
  endpoints,
  namespace: '',
  requestTimeout: 30_000,
  logger: { debug: quiet, info: quiet, warn: quiet, error: quiet },
});

/** @returns the IDs by kind of message */
async function sendOverGrpc(endpoints: string): Promise<Record<string, string>> {
  const checker = { check: () => Promise.resolve(COMMIT) };
  const producer = new Producer({ ...clientOptions(endpoints), topics: TOPICS, checker });
  await producer.startup();
  const ids: Record<string, string> = {};
  const transaction = producer.beginTransaction();
  for (const [kind, topic, more] of [
    ['grpc-single', 'normal', {}],
    ['grpc-timer', 'delayed', { delay: 3_000 }],
    ['grpc-ordered', 'ordered', { messageGroup: 'group' }],
    ['grpc-committed', 'transactional', {}],
  ] as const) {
    const content = { tag: 'tag', keys: ['key'], properties: new Map([['own', 'value']]) };
    const message = { topic, body: Buffer.from(kind), ...content, ...more };
    const receipt = await producer.send(
      message,
      topic === 'transactional' ? transaction : undefined,
    );
    ids[kind] = receipt.messageId;
  }
  await transaction.commit();
  return ids;
}

function fieldsOf(view: MessageView): Record<string, string> {
  const { topic, messageId, tag, keys, messageGroup, deliveryAttempt, deliveryTimestamp } = view;
  const fields = { topic, messageId, tag, keys, messageGroup, deliveryAttempt };
  const all = [...Object.entries(fields), ['deliveryTimestamp', deliveryTimestamp?.getTime()]];
  return Object.fromEntries(
    [...all, ...view.properties].flatMap(([name, value]) => (value ? [[name, String(value)]] : [])),
  ) as Record<string, string>;
}

/** Receives from one topic until the process ends, and acknowledges nothing. */
async function receive(
  endpoints: string,
  consumerGroup: string,
  topic: string,
  take: (view: MessageView) => void,
): Promise<void> {
  const subscriptions = new Map([[topic, '*']]);
  const options = { ...clientOptions(endpoints), consumerGroup, subscriptions };
  const consumer = new SimpleConsumer({ ...options, awaitDuration: 5_000 });
  await consumer.startup();
  const poll = async (): Promise<void> => {
    for (;;) (await consumer.receive(16, INVISIBLE_MS).catch(() => sleep(500, []))).forEach(take);
  };
  void poll();
}

async function observe(
  namesrv: string,
  endpoints: string,
  expected: readonly string[],
): Promise<Observed> {
  const java = remotingJava(JARS.Reference)(namesrv, 'Observer');
  const deliveries: Observed['deliveries'] = {};
  const printed = (start: string): string[] => java.lines.filter((line) => line.startsWith(start));
  await waitFor(() => printed('READY').length > 0, 'the topics exist', TIMEOUT_MS);
  for (const topic of TOPICS)
    await receive(endpoints, 'simple', topic, (view) => {
      const stage = view.deliveryAttempt === 1 ? 'first' : 'retry';
      deliveries[`simple ${stage} ${view.body.toString()}`] ??= fieldsOf(view);
    });
  await receive(endpoints, 'letters', 'copies', (view) => {
    deliveries[`simple copy ${view.body.toString()}`] ??= fieldsOf(view);
  });
  java.writeLine('send');
  const ids = await sendOverGrpc(endpoints);
  const isComplete = (): boolean => {
    for (const [, consumer, stage, kind, ...pairs] of printed('SEEN').map((one) => one.split('\t')))
      deliveries[`${consumer} ${stage} ${kind}`] ??= Object.fromEntries(
        pairs.map((pair) => pair.split(/=(.*)/, 2) as [string, string]),
      );
    return expected.every((name) => name in deliveries);
  };
  // The test names the deliveries that are missing.
  await waitFor(isComplete, 'every delivery', TIMEOUT_MS).catch(() =>
    say(java.lines.slice(-5).join('\n')),
  );
  java.kill();
  for (const [, kind, id] of printed('SENT').map((line) => line.split(' '))) ids[kind!] = id!;
  return { ids, deliveries };
}

async function observeBoth(): Promise<Observed[]> {
  say('starting both clusters');
  process.env['JDK_JAVA_OPTIONS'] = '-XX:TieredStopAtLevel=1';
  const checks = { transactionCheckInterval: 5_000, transactionTimeOut: 1_000 };
  await rocketMq([{ brokerName: 'broker-a', traceTopicEnable: true, ...checks }], 'Remoting', true);
  const cluster = await startCluster({ dev: true, replicas: 1 });
  say('the clients run');
  return Promise.all([
    observe(cluster.nameserver.grpc, (await cluster.leader()).grpc, DELIVERIES),
    observe('127.0.0.1:9876', '127.0.0.1:8081', ROCKETMQ_DELIVERIES),
  ]);
}

workIsolated(observeBoth);
