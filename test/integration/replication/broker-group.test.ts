import { beforeAll, expect, test } from '@jest/globals';
import { randomUUID } from 'node:crypto';
import { waitFor } from '@raftmq/base/testing';
import {
  decodeReceiveMessageResponse,
  decodeSendMessageResponse,
  encodeAckMessageRequest,
  encodeReceiveMessageRequest,
  encodeSendMessageRequest,
  decodeAckMessageResponse,
  messageType,
  statusCode,
  type ReceivedMessage,
} from '@raftmq/protocol';
import { isRpcError, RpcChannel } from '@raftmq/rpc';
import { autoClose, startCluster, type Cluster } from '../../harness/index.js';

/* Three replicas in this process: a client that knows one of them must not notice which of them leads. */

const SERVICE = '/apache.rocketmq.v2.MessagingService';
const topic = { namespace: '', name: 'group-test' };
const workers = { namespace: '', name: 'workers' };
const headers = { 'x-mq-client-id': 'test@1' };
const DEADLINE_MS = 60_000;
/** A poll that waits until something happens. */
const POLL_MS = 20_000;

let cluster: Cluster;
let channels: readonly RpcChannel[];

beforeAll(async () => {
  cluster = await startCluster({ replicas: 3, settings: { autoCreateTopic: true } });
  channels = cluster
    .brokers()
    .map((node) =>
      autoClose(new RpcChannel({ address: node.grpc, tls: null, reconnectMaxMs: 200 })),
    );
});

const atLeader = async (): Promise<RpcChannel> => channels[(await cluster.leader()).id]!;
const atFollower = async (): Promise<RpcChannel> => channels[(await cluster.follower()).id]!;

async function send(channel: RpcChannel, messageId: string): Promise<number> {
  const request = encodeSendMessageRequest(topic, [
    {
      messageId,
      body: Buffer.from(messageId),
      tag: null,
      keys: [],
      userProperties: [],
      messageGroup: null,
      traceContext: null,
      bornTimestampMs: 1,
      bornHost: 'here',
      gzip: false,
      messageType: messageType.NORMAL,
      deliveryTimestampMs: null,
      liteTopic: null,
      priority: null,
    },
  ]);
  const response = await channel.unary(`${SERVICE}/SendMessage`, request, {
    deadlineMs: Date.now() + DEADLINE_MS,
    headers,
  });
  return decodeSendMessageResponse(response).status.code;
}

async function receive(
  channel: RpcChannel,
  pollingMs: number,
  signal?: AbortSignal,
): Promise<ReceivedMessage[]> {
  const request = encodeReceiveMessageRequest({
    group: workers,
    topic,
    brokerName: 'broker-a',
    queueId: 0,
    filterType: 1,
    filterExpression: '*',
    batchSize: 32,
    invisibleMs: 60_000,
    autoRenew: false,
    longPollingMs: pollingMs,
    attemptId: null,
  });
  const messages: ReceivedMessage[] = [];
  const parts = channel.serverStream(`${SERVICE}/ReceiveMessage`, request, {
    deadlineMs: Date.now() + DEADLINE_MS,
    headers,
    ...(signal === undefined ? {} : { signal }),
  });
  for await (const part of parts) {
    const { message } = decodeReceiveMessageResponse(part);
    if (message !== null) messages.push(message);
  }
  return messages;
}

async function ack(channel: RpcChannel, messages: readonly ReceivedMessage[]): Promise<number> {
  const entries = messages.map(({ messageId, receiptHandle }) => ({
    messageId,
    receiptHandle,
    liteTopic: null,
  }));
  const response = await channel.unary(
    `${SERVICE}/AckMessage`,
    encodeAckMessageRequest({ group: workers, topic, entries }),
    { deadlineMs: Date.now() + DEADLINE_MS, headers },
  );
  return decodeAckMessageResponse(response).status.code;
}

/** Waits until the leader holds this many polls. */
async function waiting(count: number): Promise<void> {
  const polls = async () => (await cluster.leader()).metric('raftmq_poll_waiting{');
  await waitFor(async () => (await polls()) === count, `${count} polls wait`);
}

async function drain(channel: RpcChannel): Promise<string[]> {
  const ids: string[] = [];
  for (;;) {
    const messages = await receive(channel, 300);
    if (messages.length === 0) return ids;
    ids.push(...messages.map((message) => message.messageId));
    expect(await ack(channel, messages)).toBe(statusCode.OK);
  }
}

test('a follower serves like the leader: send, poll, acknowledge', async () => {
  const channel = await atFollower();
  expect(await send(channel, 'first')).toBe(statusCode.OK);
  const messages = await receive(channel, 1_000);
  expect(messages.map((message) => message.messageId)).toEqual(['first']);
  expect(await ack(channel, messages)).toBe(statusCode.OK);
  expect(await ack(await atLeader(), messages)).toBe(statusCode.OK);
  expect(await receive(channel, 0)).toEqual([]);
});

test('a poll that waits at a follower is woken by a message from elsewhere', async () => {
  const poll = receive(await atFollower(), POLL_MS);
  await waiting(1);
  expect(await send(await atLeader(), 'woken')).toBe(statusCode.OK);
  const messages = await poll;
  expect(messages.map((message) => message.messageId)).toEqual(['woken']);
  await ack(await atFollower(), messages);
});

test('a poll that was canceled at a follower leases no message', async () => {
  const channel = await atFollower();
  const client = new AbortController();
  const poll = receive(channel, POLL_MS, client.signal).catch((error: unknown) => error);
  await waiting(1);
  client.abort();
  expect(isRpcError(await poll)).toBe(true);
  await waiting(0);
  expect(await send(channel, 'not lost')).toBe(statusCode.OK);
  expect(await drain(channel)).toEqual(['not lost']);
});

test('leadership moves with a clean stop, and neither a send nor a message is lost; the replica comes back', async () => {
  const old = await cluster.leader();
  const channel = await atFollower();
  const acknowledged: string[] = [];
  const failures: number[] = [];
  let stopping = false;
  const load = async (): Promise<void> => {
    while (!stopping) {
      const id = randomUUID();
      const code = await send(channel, id);
      if (code === statusCode.OK) acknowledged.push(id);
      else failures.push(code);
    }
  };
  const senders = [load(), load(), load(), load()];
  await waitFor(() => acknowledged.length >= 50, 'messages are sent');
  await old.stop();
  const before = acknowledged.length;
  await waitFor(() => acknowledged.length >= before + 50, 'messages are sent to the next leader');
  stopping = true;
  await Promise.all(senders);
  expect(failures).toEqual([]);
  const received = await drain(channel);
  expect(acknowledged.filter((id) => !received.includes(id))).toEqual([]);

  await old.start();
  await old.ready();
  expect(await send(channels[old.id]!, 'again')).toBe(statusCode.OK);
  expect(await drain(channels[old.id]!)).toEqual(['again']);
});
