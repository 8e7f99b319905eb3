/* The clients of overload.ts. Each sends at a fixed rate, without retries and with a timeout of 3 s. */
import { randomUUID } from 'node:crypto';
import { join } from 'node:path';
import { setTimeout as pause } from 'node:timers/promises';
import { errorText } from '@raftmq/base';
import { Producer } from '@raftmq/client';
import {
  encodeSendMessageRequest,
  messageType,
  peekStatusCode,
  statusCode,
} from '@raftmq/protocol';
import { RpcChannel } from '@raftmq/rpc';
import { CHECKOUT } from '../checkout.js';
import { buildJava } from '../conformance/harness/maven.js';
import { launch } from '../conformance/remoting/java.js';
import { temporaryDirectory, type Cluster } from '../harness/index.js';
import { secondsSince } from './programs.js';

/** Each client has one connection. With few connections, TCP flow control would limit the load. */
const CLIENTS = 200;
const TIMEOUT_MS = 3_000;
const SEND_PATH = '/apache.rocketmq.v2.MessagingService/SendMessage';

interface Load {
  readonly topic: string;
  readonly sizeBytes: number;
  readonly messagesPerSecond: number;
  readonly seconds: number;
}

/** The number of sends by outcome: `taken`, or an error. */
type Outcomes = ReadonlyMap<string, number>;
type Flood = (cluster: Cluster, load: Load) => Promise<Outcomes>;

async function sendAtRate(
  load: Load,
  send: (client: number) => Promise<unknown>,
): Promise<Outcomes> {
  const outcomes = new Map<string, number>();
  let ended = 0;
  const count = (outcome: string): void => {
    outcomes.set(outcome, (outcomes.get(outcome) ?? 0) + 1);
    ended++;
  };
  const all = Math.ceil(load.seconds * load.messagesPerSecond);
  for (let sent = 0, startMs = performance.now(); ended < all; await pause(5))
    for (
      const due = Math.min(all, secondsSince(startMs) * load.messagesPerSecond);
      sent < due;
      sent++
    )
      send(sent % CLIENTS).then(
        () => count('taken'),
        (error: unknown) => count(errorText(error).replace(/\d+/g, 'N').slice(0, 100)),
      );
  return outcomes;
}

/** `@raftmq/client`, which sends to the leader. */
async function nodeFlood({ endpoints }: Cluster, load: Load): Promise<Outcomes> {
  const { topic } = load;
  const options = {
    endpoints,
    topics: [topic],
    attemptsMax: 1,
    batchMessagesMax: 1,
    inFlightMax: 1_000,
  };
  const producers = Array.from({ length: CLIENTS }, () => new Producer(options));
  for (const producer of producers) await producer.start();
  const message = { topic, body: Buffer.alloc(load.sizeBytes, 'x') };
  const outcomes = await sendAtRate(load, (client) => producers[client]!.send(message));
  await Promise.all(producers.map((producer) => producer.close()));
  return outcomes;
}

/** gRPC calls that all arrive at one follower, as from a load balancer. */
async function followerFlood(cluster: Cluster, load: Load): Promise<Outcomes> {
  const { grpc: address } = await cluster.follower();
  const channels = Array.from({ length: CLIENTS }, () => new RpcChannel({ address, tls: null }));
  const message = {
    body: Buffer.alloc(load.sizeBytes, 'x'),
    tag: null,
    keys: [],
    userProperties: [],
    messageGroup: null,
    traceContext: null,
    bornTimestampMs: Date.now(),
    bornHost: 'flood',
    gzip: false,
    messageType: messageType.NORMAL,
    deliveryTimestampMs: null,
    liteTopic: null,
    priority: null,
  };
  const topic = { namespace: '', name: load.topic };
  const outcomes = await sendAtRate(load, async (client) => {
    const request = encodeSendMessageRequest(topic, [{ ...message, messageId: randomUUID() }]);
    const headers = { 'x-mq-client-id': `flood-${client}` };
    const deadlineMs = Date.now() + TIMEOUT_MS;
    const code = peekStatusCode(
      await channels[client]!.unary(SEND_PATH, request, { deadlineMs, headers }),
    );
    if (code !== statusCode.OK)
      throw new Error(code === statusCode.TOO_MANY_REQUESTS ? 'refused' : 'failed');
  });
  for (const channel of channels) channel.close();
  return outcomes;
}

/** Compiles a program of `java/` with the jars of a project in `test/conformance`. */
function javaFlood(
  project: string,
  program: string,
  addressOf: (cluster: Cluster) => string,
): Flood {
  const classPath = buildJava({
    directory: join(CHECKOUT, 'test', 'conformance', project),
    classes: ['Flood', program].map((name) => `../../soak/java/${name}`),
  });
  return async (cluster, { topic, sizeBytes, messagesPerSecond, seconds }) => {
    const options = ['-Xmx2g', `-Duser.home=${temporaryDirectory()}`, '-cp', classPath];
    const args = [addressOf(cluster), topic, sizeBytes, messagesPerSecond, seconds].map(String);
    const { lines, ended } = launch('java', [...options, program, ...args]);
    if ((await ended) !== 0) throw new Error(`${program} failed:\n${lines.slice(-30).join('\n')}`);
    const rows = lines
      .map((line) => /^outcome (\d+) (.*)/.exec(line))
      .filter((row) => row !== null);
    return new Map(rows.map(([, count, outcome]) => [outcome!, Number(count)]));
  };
}

/** Each function prepares its client. */
export const FLOODS: Readonly<Record<string, () => Flood>> = {
  node: () => nodeFlood,
  follower: () => followerFlood,
  'java-grpc': () => javaFlood('java-sdk', 'GrpcFlood', ({ endpoints }) => endpoints),
  'java-remoting': () =>
    javaFlood('java-remoting', 'RemotingFlood', ({ nameserver }) => nameserver.grpc),
};
