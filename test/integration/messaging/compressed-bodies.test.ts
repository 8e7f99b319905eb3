import { connect } from 'node:net';
import { deflateSync, gunzipSync, gzipSync, inflateSync } from 'node:zlib';
import { Client, credentials, Metadata } from '@grpc/grpc-js';
import { beforeAll, describe, expect, test } from '@jest/globals';
import { compressFrameSync } from 'lz4-napi';
import { waitFor } from '@raftmq/base/testing';
import { type AdminClient, type Producer } from '@raftmq/client';
import {
  bodyMatchesDigest,
  decodePullMessageResponse,
  decodeReceiveMessageResponse,
  decodeStoredMessage,
  encodePullMessageRequest,
  encodeReceiveMessageRequest,
  filterType,
  messagesIn,
  remotingRequest,
  type ReceivedMessage,
  type RequestName,
  type StoredMessage,
} from '@raftmq/protocol';
import { decodeFrame, encodeFrame, type Frame } from '@raftmq/rpc';
import { autoClose, startCluster, type Cluster, type ClusterNode } from '../../harness/index.js';
import { flags, java, TEXT } from './java-bodies.js';
import { pullFields, type TestRemotingClient, type Fields } from '../../harness/remoting-client.js';

/* Every client gets a compressed body in a form that it can read. All requests go to a follower. */

const MIB = 1024 * 1024;
const zstdZeros = (mib: number): Buffer => Buffer.concat(Array(mib).fill(java.zstdMib));

let cluster: Cluster;
let follower: ClusterNode;
let admin: AdminClient;
let client: TestRemotingClient;
let grpc: Client;
let producer: Producer;

beforeAll(async () => {
  cluster = await startCluster({
    replicas: 3,
    settings: { transactionCheckFirstMs: 100, messageDelayLevel: '1s' },
  });
  follower = await cluster.follower();
  client = cluster.remoting(follower);
  grpc = autoClose(new Client(follower.grpc, credentials.createInsecure()));
  admin = cluster.admin;
  producer = await cluster.producer();
  await fill('all', [
    [flags.zlib, java.zlib],
    [flags.lz4, java.lz4],
    [flags.zstd, java.zstd],
    [flags.zstd, java.sizedZstd],
  ]);
  // The C++ SDK declares zlib as gzip.
  for (const [n, body] of [gzipSync(TEXT), deflateSync(TEXT)].entries()) {
    const original = { messageId: `gzip${n}`, bornTimestampMs: 1, bornHost: 'a', gzip: true };
    await producer.send({ topic: 'all', body, keys: ['key'], original });
  }
});

/** Creates a topic with one queue, and sends bodies with their system flags. */
async function fill(topic: string, bodies: readonly (readonly [number, Buffer])[]): Promise<void> {
  await cluster.createTopic(topic, 'MIXED');
  for (const [n, [f, body]] of bodies.entries())
    await client.send(topic, body, { UNIQ_KEY: `${topic}${n}`, KEYS: 'key' }, { f });
}

/** Calls a streaming method with gRPC's default limit of 4 MiB per frame. */
function stream(method: string, language: string, request: Buffer): Promise<Buffer[]> {
  const metadata = new Metadata();
  metadata.set('x-mq-client-id', 'test');
  metadata.set('x-mq-language', language);
  const same = (bytes: Buffer): Buffer => bytes;
  const path = `/apache.rocketmq.v2.MessagingService/${method}`;
  return grpc.makeServerStreamRequest(path, same, same, request, metadata).toArray();
}

function queueRequest(topic: string, consumerGroup: string) {
  return {
    group: { namespace: '', name: consumerGroup },
    topic: { namespace: '', name: topic },
    brokerName: 'broker-a',
    queueId: 0,
    filterType: filterType.TAG,
    filterExpression: '*',
    batchSize: 32,
    longPollingMs: 200,
  };
}

/** Receives until `count` messages are leased, and returns the responses that had any. */
async function receive(topic: string, language: string, count: number, name = topic + language) {
  const lease = { invisibleMs: 600_000, autoRenew: false, attemptId: null };
  const request = encodeReceiveMessageRequest({ ...queueRequest(topic, name), ...lease });
  const responses: ReceivedMessage[][] = [];
  await waitFor(async () => {
    const parts = await stream('ReceiveMessage', language, request);
    const messages = parts.flatMap((part) => decodeReceiveMessageResponse(part).message ?? []);
    if (messages.length > 0) responses.push(messages);
    return responses.flat().length >= count;
  }, `${count} messages are received`);
  return responses;
}

async function pull(topic: string, language: string, offset = 0) {
  const request = encodePullMessageRequest({ ...queueRequest(topic, 'pullers'), offset });
  const parts = (await stream('PullMessage', language, request)).map(decodePullMessageResponse);
  const messages = parts.flatMap(({ message }) => message ?? []);
  return { messages, nextOffset: parts.at(-1)!.nextOffset };
}

/** Sends a remoting request with another language (four letters) and version (three digits). */
async function callAs(as: string, name: RequestName, fields: Fields): Promise<Frame> {
  const [language, version] = as.split(' ');
  const frame = Buffer.concat([encodeFrame(remotingRequest(name, fields))].flat())
    .toString('latin1')
    .replace('"JAVA"', `"${language}"`)
    .replace(/"version":\d+/, `"version":${version}`);
  const socket = connect(follower.ports.grpc, '127.0.0.1');
  socket.write(frame, 'latin1');
  const chunks: Buffer[] = [];
  for await (const chunk of socket) {
    const bytes = Buffer.concat([...chunks, chunk as Buffer]);
    if (bytes.length >= 4 + bytes.readInt32BE(0)) return decodeFrame(bytes)!;
    chunks.push(chunk as Buffer);
  }
  throw new Error('the connection was closed');
}

const popFields = (topic: string, consumerGroup: string): Fields => ({
  ...pullFields(topic),
  consumerGroup,
  queueId: -1,
  invisibleTime: 600_000,
  pollTime: 200,
});

/** The body as an SDK with this decompressor sees it. Checks the digest. */
function read(message: ReceivedMessage, decompress: ((body: Buffer) => Buffer) | null): Buffer {
  expect(bodyMatchesDigest(message.body, message.bodyDigest!)).toBe(true);
  return message.gzip && decompress !== null ? decompress(message.body) : message.body;
}

/** The body as a remoting client that knows only zlib sees it. */
const inflated = ({ sysFlag, body }: StoredMessage): string =>
  (sysFlag & 1 ? inflateSync(body) : body).toString();

describe('gRPC consumers', () => {
  test.each([
    ['JAVA', inflateSync],
    ['CPP', inflateSync],
    ['GOLANG', gunzipSync],
    ['HTTP', gunzipSync],
    ['PYTHON', gunzipSync],
    ['DOTNET', gunzipSync],
    ['RAFTMQ_NODE', gunzipSync],
    ['RUST', null],
    ['COBOL', null],
  ])('%s reads every compression, by receive and by pull', async (language, decompress) => {
    const received = (await receive('all', language, 6)).flat();
    const { messages } = await pull('all', language);
    expect([...received, ...messages].map((one) => read(one, decompress).toString())).toEqual(
      Array(12).fill(TEXT),
    );
  });

  test('a body above the frame size is recompressed, or dead-lettered if the SDK reads none', async () => {
    await fill('large', [
      [flags.zstd, zstdZeros(5)],
      [flags.lz4, compressFrameSync(Buffer.alloc(5 * MIB))],
      [0, Buffer.from('next')],
    ]);
    for (const [language, decompress] of [
      ['HTTP', gunzipSync],
      ['JAVA', inflateSync],
    ] as const) {
      const messages = (await receive('large', language, 3)).flat();
      expect(messages.map((one) => read(one, decompress).length)).toEqual([5 * MIB, 5 * MIB, 4]);
    }
    expect((await receive('large', 'RUST', 1)).flat()).toMatchObject([{ messageId: 'large2' }]);
    const dead = (await receive('%DLQ%largeRUST', 'HTTP', 2, 'readers')).flat();
    expect(dead.map((one) => read(one, gunzipSync).length)).toEqual([5 * MIB, 5 * MIB]);
  });
});

describe('remoting consumers', () => {
  test.each(['JAVA 399', 'RUST 479'])('%s gets only zlib, by pull, POP and query', async (as) => {
    const query = {
      topic: 'all',
      key: 'key',
      maxNum: 32,
      beginTimestamp: 0,
      endTimestamp: 2 ** 50,
    };
    const pulled = messagesIn(await callAs(as, 'PULL_MESSAGE', pullFields('all')));
    const others = [
      await callAs(as, 'POP_MESSAGE', popFields('all', as.replace(' ', ''))),
      await callAs(as, 'QUERY_MESSAGE', query),
      await callAs(as, 'VIEW_MESSAGE_BY_ID', { offset: pulled[1]!.physicalOffset }),
    ].flatMap((response) => messagesIn(response));
    expect([...pulled, ...others].map(inflated)).toEqual(Array(19).fill(TEXT));
  });

  test('Java 4.9.4 gets the bytes that a remoting producer sent', async () => {
    const messages = messagesIn(await callAs('JAVA 401', 'PULL_MESSAGE', pullFields('all')));
    expect(messages.slice(0, 3)).toMatchObject([
      { sysFlag: flags.zlib, body: java.zlib },
      { sysFlag: flags.lz4, body: java.lz4 },
      { sysFlag: flags.zstd, body: java.zstd },
    ]);
  });

  test('a message that is sent back keeps its stored body', async () => {
    const offset = (await client.pull('all'))[4]!.physicalOffset;
    await client.ok('CONSUMER_SEND_MSG_BACK', { group: 'back', offset, delayLevel: -1 });
    const { messages } = await pull('%DLQ%back', 'RAFTMQ_NODE');
    expect(messages).toMatchObject([{ gzip: true, body: gzipSync(TEXT) }]);
  });

  test('a transaction check has a body that every producer reads', async () => {
    await fill('half', []);
    const properties = { UNIQ_KEY: 'half', TRAN_MSG: true, PGROUP: 'senders' };
    await client.send('half', java.lz4, properties, { f: flags.lz4 | 4 });
    const check = await waitFor(() => client.asked[0], 'the producer gets a check');
    expect(inflated(decodeStoredMessage(check.body))).toBe(TEXT);
  });
});

test('admin queries return decompressed bodies, also when they truncate them', async () => {
  const { messages } = await admin.messages.findByKey({ topic: 'all', key: 'key' });
  expect(messages.map(({ body }) => body.toString())).toEqual(Array(6).fill(TEXT));
  expect((await admin.messages.findById('all1', { maxBodyBytes: 3 })).messages).toMatchObject([
    { body: Buffer.from('The'), bodySize: TEXT.length, bodyComplete: false },
  ]);
});

test('a response ends at 4 MiB of decompressed bodies, and the next one continues', async () => {
  await fill('budget', Array(6).fill([flags.zstd, java.zstdMib]));
  const offsets = (messages: readonly { queueOffset: number }[]): number[] =>
    messages.map(({ queueOffset }) => queueOffset);
  const first = await pull('budget', 'RUST');
  expect([offsets(first.messages), first.nextOffset]).toEqual([[0, 1, 2, 3], 4]);
  const pulled = await callAs('JAVA 399', 'PULL_MESSAGE', pullFields('budget'));
  expect([messagesIn(pulled).length, pulled.fields['nextBeginOffset']]).toEqual([4, '4']);
  const popped = await callAs('JAVA 399', 'POP_MESSAGE', popFields('budget', 'poppers'));
  expect(offsets(messagesIn(popped))).toEqual([0, 1, 2, 3]);
  const responses = await receive('budget', 'RUST', 6);
  expect(offsets(responses[0]!)).toEqual([0, 1, 2, 3]);
  expect(responses.flat().map(({ deliveryAttempt }) => deliveryAttempt)).toEqual(Array(6).fill(1));
});

test('an ordered group gets the messages beyond the budget only after the earlier ones', async () => {
  await fill('ordered', Array(6).fill([flags.zstd, java.zstdMib]));
  await admin.consumerGroups.create({ name: 'ordered', fifo: true, maxAttempts: 5 });
  const fields = { ...popFields('ordered', 'ordered'), order: true };
  const pop = async (): Promise<StoredMessage[]> =>
    messagesIn(await callAs('JAVA 399', 'POP_MESSAGE', fields));
  const first = await pop();
  expect(first.map(({ queueOffset }) => queueOffset)).toEqual([0, 1, 2, 3]);
  expect(await pop()).toEqual([]);
  for (const { properties } of first)
    await client.ok('ACK_MESSAGE', { ...fields, extraInfo: properties.get('POP_CK')! });
  const rest = await waitFor(async () => {
    const messages = await pop();
    return messages.length > 0 && messages;
  }, 'the other messages are delivered');
  expect(rest[0]).toMatchObject({ queueOffset: 4, reconsumeTimes: 0 });
});

test('a malformed or oversized body is counted, and dead-lettered or marked', async () => {
  const bad = [
    [flags.zlib, java.zlib.subarray(0, -6)],
    [flags.lz4, java.lz4.subarray(0, -6)],
    [flags.zstd, java.zstd.subarray(0, -6)],
    [0x701, java.zlib],
    [flags.zlib, deflateSync(Buffer.alloc(17 * MIB))],
    [flags.lz4, compressFrameSync(Buffer.alloc(17 * MIB))],
    [flags.lz4, compressFrameSync(Buffer.alloc(33 * MIB))],
    [flags.zstd, zstdZeros(17)],
  ] as const;
  await fill('bad', [...bad, [flags.lz4, java.lz4]]);
  const leader = await cluster.leader();
  const failures = () => cluster.metricSum(/^raftmq_body_conversion_failures_total/, [leader]);
  const before = await failures();
  expect((await receive('bad', 'HTTP', 1)).flat()).toMatchObject([{ body: Buffer.from(TEXT) }]);
  expect(await failures()).toBe(before + bad.length);
  expect((await receive('%DLQ%badHTTP', 'HTTP', bad.length, 'readers')).flat()).toHaveLength(8);

  for (const [offset, [, body]] of bad.entries()) {
    const { messages, nextOffset } = await pull('bad', 'HTTP', offset);
    expect(nextOffset).toBe(offset + 1);
    expect(read(messages[0]!, gunzipSync).equals(body)).toBe(true);
    expect(messages[0]!.userProperties).toEqual([
      'RAFTMQ_BODY_ERROR',
      expect.stringContaining('cannot convert'),
    ]);
  }
  const { messages } = await admin.messages.findById('bad1', { topic: 'bad' });
  expect(messages[0]!.userProperties).toHaveProperty('RAFTMQ_BODY_ERROR');
});
