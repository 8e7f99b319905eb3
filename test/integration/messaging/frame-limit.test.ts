/* Messages at the limit of 4 MiB that several SDKs have for a response. The client here has it too. */

import { randomBytes } from 'node:crypto';
import { deflateSync, gunzipSync } from 'node:zlib';
import { Client, credentials, Metadata } from '@grpc/grpc-js';
import { beforeAll, expect, test } from '@jest/globals';
import { waitFor } from '@raftmq/base/testing';
import { messageType, statusCode } from '@raftmq/protocol';
import { loadService } from '@raftmq/rpc';
import { MESSAGING } from '../../harness/grpc-caller.js';
import { autoClose, startCluster, type Cluster } from '../../harness/index.js';
import { flags } from './java-bodies.js';

const FRAME_BYTES = 4 * 1024 * 1024;
/** The name that the Node.js SDK gives itself. */
const NODE = 'HTTP';
const GZIP = 2;
const random = randomBytes(FRAME_BYTES);
const text = Buffer.alloc(FRAME_BYTES, 'x');

interface Message {
  readonly body: Buffer;
  readonly userProperties: Record<string, string>;
  readonly systemProperties: { bodyEncoding: number; receiptHandle: string; messageId: string };
}
interface Response {
  readonly status?: { code: number; message: string };
  readonly message?: Message;
  readonly entries?: { transactionId: string }[];
}

let cluster: Cluster;
let grpc: Client;

beforeAll(async () => {
  cluster = await startCluster();
  grpc = autoClose(new Client((await cluster.leader()).grpc, credentials.createInsecure()));
});

function call(language: string, name: string, request: object, client = grpc): Promise<Response[]> {
  const method = loadService(MESSAGING).get(name)!;
  const metadata = new Metadata();
  metadata.set('x-mq-client-id', 'test');
  metadata.set('x-mq-language', language);
  const encode = (one: object) => method.request.encode(one);
  const decode = (bytes: Buffer) => method.response.decode(bytes);
  return client.makeServerStreamRequest(method.path, encode, decode, request, metadata).toArray();
}

async function send(language: string, name: string, body: Buffer, system = {}, user = {}) {
  const systemProperties = { messageId: randomBytes(17).toString('hex'), ...system };
  const message = { topic: { name }, systemProperties, userProperties: user, body };
  return (await call(language, 'SendMessage', { messages: [message] }))[0]!;
}

const queue = (topic: string, group: string) => ({
  group: { name: group },
  messageQueue: { topic: { name: topic }, broker: { name: 'broker-a' } },
  filterExpression: { type: 1, expression: '*' },
  batchSize: 1,
  longPollingTimeout: { nanos: 200_000_000 },
});

function receive(language: string, topic: string, group = topic): Promise<Message> {
  const request = { ...queue(topic, group), invisibleDuration: { seconds: 600 } };
  return waitFor(
    async () =>
      (await call(language, 'ReceiveMessage', request)).find((one) => one.message)?.message,
    `a message of ${topic}`,
  );
}

const bodyOf = ({ body, systemProperties }: Message): Buffer =>
  systemProperties.bodyEncoding === GZIP ? gunzipSync(body) : body;

/** Short properties, which take twice as many bytes in a gRPC response as in the record. */
const manyProperties = Object.fromEntries(Array.from({ length: 4_000 }, (_, i) => [`p${i}`, 'v']));

test.each([
  { name: 'full', less: 0, properties: {}, f: 0 },
  { name: 'nearly-full', less: 100, properties: {}, f: 0 },
  { name: 'properties', less: 45_000, properties: manyProperties, f: 0 },
  { name: 'zlib', less: 100, properties: {}, f: flags.zlib },
  { name: 'zlib-properties', less: 45_000, properties: manyProperties, f: flags.zlib },
])('the compressible remoting message $name reaches every reader of gzip', async (row) => {
  const { name, less, properties, f } = row;
  await cluster.createTopic(name);
  const body = text.subarray(less);
  await cluster.remoting().send(name, f === 0 ? body : deflateSync(body), properties, { f });
  for (const language of [NODE, 'DOTNET'])
    expect(bodyOf(await receive(language, name, name + language)).equals(body)).toBe(true);
});

test('the Node.js SDK sends and receives a compressible body of 4 MiB', async () => {
  await cluster.createTopic('own');
  expect((await send(NODE, 'own', text)).status!.code).toBe(statusCode.OK);
  expect(bodyOf(await receive(NODE, 'own')).equals(text)).toBe(true);
});

test('an incompressible body is delivered if its response fits', async () => {
  await cluster.createTopic('fits');
  const body = random.subarray(1_200);
  await cluster.remoting().send('fits', body);
  expect((await receive('RUST', 'fits')).body.equals(body)).toBe(true);
});

test.each([
  { name: 'normal', language: NODE, system: () => ({}) },
  { name: 'rust', language: 'RUST', system: () => ({}) },
  {
    name: 'delayed',
    language: 'DOTNET',
    system: () => ({ deliveryTimestamp: { seconds: Math.floor(Date.now() / 1_000) + 2 } }),
  },
  {
    name: 'transactional',
    language: NODE,
    system: () => ({ messageType: messageType.TRANSACTION }),
  },
])(
  'the $name send names its limit, and a body of that size arrives, also as a dead letter and resent',
  async ({ name, language, system }) => {
    const group = name.padEnd(120, 'g');
    const topic = name.padEnd(127, 't');
    await cluster.createTopic(topic, 'MIXED');
    const user = Object.fromEntries(Array.from({ length: 100 }, (_, i) => [i, 'v'.repeat(150)]));
    const { status } = await send(language, topic, random, system(), user);
    expect(status!.code).toBe(statusCode.MESSAGE_BODY_TOO_LARGE);
    expect(status!.message).toMatch(/4194304 bytes.*send a smaller body/);
    const body = random.subarray(0, Number(/(?:above|limit is) (\d+)/.exec(status!.message)![1]));
    const messageId = 'A'.repeat(34);
    const sent = await send(language, topic, body, { ...system(), messageId }, user);
    expect(sent.status!.code).toBe(statusCode.OK);
    const names = { topic: { name: topic }, group: { name: group }, messageId };
    const { transactionId } = sent.entries![0]!;
    if (transactionId)
      await call(language, 'EndTransaction', { ...names, transactionId, resolution: 1 });

    const first = await receive(language, topic, group);
    const { receiptHandle } = first.systemProperties;
    await call(language, 'ForwardMessageToDeadLetterQueue', { ...names, receiptHandle });
    const dead = await receive(language, `%DLQ%${group}`, 'readers');
    await cluster.run('dlq', 'resend', group, '--all');
    const resent = await receive(language, topic, group);
    expect([first, dead, resent].map((one) => one.body.equals(body))).toEqual([true, true, true]);
  },
);

test.each(['remoting', 'JAVA', 'COBOL'])(
  'an incompressible body of 4 MiB from a %s producer is accepted, and blocks no consumer',
  async (name) => {
    await cluster.createTopic(name);
    const client = cluster.remoting();
    if (name === 'remoting') await client.send(name, random);
    else expect((await send(name, name, random)).status!.code).toBe(statusCode.OK);
    await client.send(name, 'next');
    expect((await client.pull(name, { consumerGroup: 'java' }))[0]!.body.equals(random)).toBe(true);

    expect((await receive(NODE, name)).body.toString()).toBe('next');
    const dead = await receive(NODE, `%DLQ%${name}`, 'readers');
    const pulled = await call(NODE, 'PullMessage', { ...queue(name, 'pullers'), offset: 0 });
    for (const { body, userProperties } of [dead, pulled.find((one) => one.message)!.message!]) {
      expect(body).toHaveLength(0);
      expect(userProperties['RAFTMQ_BODY_ERROR']).toMatch(/has \d+ bytes; the client accepts \d+/);
    }
    const [stored] = await client.pull(`%DLQ%${name}`, { consumerGroup: 'java' });
    expect(stored!.body.equals(random)).toBe(true);
  },
);

test('an unknown SDK, whose limit is only assumed, pulls the whole body', async () => {
  await cluster.createTopic('assumed');
  await cluster.remoting().send('assumed', random);
  const unlimited = { 'grpc.max_receive_message_length': -1 };
  const client = autoClose(
    new Client((await cluster.leader()).grpc, credentials.createInsecure(), unlimited),
  );
  const request = { ...queue('assumed', 'pullers'), offset: 0 };
  const pulled = await call('COBOL', 'PullMessage', request, client);
  expect(pulled.find((one) => one.message)!.message!.body.equals(random)).toBe(true);
});

test('a higher maxMessageBytes lets the Node.js SDK send to consumers that accept more', async () => {
  await cluster.createTopic('raised');
  expect((await send(NODE, 'raised', random)).status!.message).toContain('raise maxMessageBytes');
  await cluster.admin.settings.set('maxMessageBytes', '5MiB');
  expect((await send(NODE, 'raised', random)).status!.code).toBe(statusCode.OK);
  expect((await cluster.remoting().pull('raised'))[0]!.body.equals(random)).toBe(true);
  await cluster.admin.settings.unset('maxMessageBytes');
});
