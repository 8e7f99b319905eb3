import { beforeEach, describe, expect, jest, test } from '@jest/globals';
import { FORWARDED_HEADER } from '@raftmq/auth';
import {
  decodeSendMessageRequest,
  decodeSendMessageResponse,
  encodeSendMessageRequest,
  encodeSendOkResponse,
  fifoBrokerGroup,
  messageType,
  statusCode,
  type SendResponse,
} from '@raftmq/protocol';
import { RpcError, type RpcChannel } from '@raftmq/rpc';
import { type ClusterTopic } from '../../messaging.js';
import { callContext, callUnary, ApiFixture } from '../../testing/api-fixture.js';
import { testMessage } from '../../testing/service-fixture.js';
import { sendMessage } from './send-message.js';

/* Two broker groups with a topic of ordered messages; the clients know `broker-a` only. */

const topic = { namespace: '', name: 'orders' };
const names = ['broker-a', 'broker-b'];
const messageGroups = Array.from({ length: 20 }, (_, i) => `order-${i}`);
let api: ApiFixture;
/** Message groups that each broker group got. */
let storedByGroup: Map<string, string[]>;
let calledAddresses: string[];
let isDown: boolean;
let registered: readonly string[];

beforeEach(async () => {
  storedByGroup = new Map(names.map((name) => [name, []]));
  calledAddresses = [];
  isDown = false;
  registered = names;
  const group = (name: string, host: string) => ({
    brokerGroup: name,
    leaderId: 0,
    replicas: [{ nodeId: 0, grpcAddress: `${host}:8081` }],
    topic: { name: 'orders', type: 'FIFO', readQueues: 4, writeQueues: 4, permission: 6 },
  });
  const unary = (_: string, request: Buffer): Promise<Buffer> => {
    if (isDown) return Promise.reject(new RpcError('UNAVAILABLE', 'down', { neverBegun: true }));
    const { messages } = decodeSendMessageRequest(request, { peer: 'p', nowMs: 0 });
    for (const { messageGroup } of messages) storedByGroup.get('broker-b')!.push(messageGroup!);
    return Promise.resolve(encodeSendOkResponse(messages, 500));
  };
  api = await ApiFixture.start({
    lookup: () => Promise.resolve(registered.map((name, i) => group(name, `10.0.${i}.1`))),
    channel: (address) => {
      calledAddresses.push(address);
      return { unary } as unknown as RpcChannel;
    },
    replicas: [0, 1].map((nodeId) => ({ nodeId, host: '10.0.0.1', port: 8081 + nodeId })),
    carriesBundles: false,
    forwardHoldMs: 0,
  });
  api.addTopic({ name: 'orders', type: 'FIFO' });
  const { sends } = api.messaging;
  const store = sends.send.bind(sends);
  jest.spyOn(sends, 'send').mockImplementation(async (name, messages, ...rest) => {
    const result = await store(name, messages, ...rest);
    for (const { messageGroup } of messages) storedByGroup.get('broker-a')!.push(messageGroup!);
    return result;
  });
});

async function send(
  messageGroupsOfCall: readonly (string | null)[],
  headers: Readonly<Record<string, string>> = {},
): Promise<SendResponse> {
  const method = sendMessage(api.services);
  const messages = messageGroupsOfCall.map((messageGroup) => ({
    ...testMessage(messageGroup ?? 'plain', { messageGroup }),
    messageType: messageGroup === null ? messageType.NORMAL : messageType.FIFO,
    deliveryTimestampMs: null,
    liteTopic: null,
    priority: null,
  }));
  const request = encodeSendMessageRequest(topic, messages);
  const context = callContext(method.path, { 'x-mq-client-id': 'c1', ...headers });
  return decodeSendMessageResponse(await callUnary(method, request, context));
}

const owners = (): ReadonlyMap<string, readonly string[]> =>
  new Map(
    names.map((name) => [
      name,
      messageGroups.filter((messageGroup) => fifoBrokerGroup(messageGroup, names) === name),
    ]),
  );

test('a message group is stored in one broker group, whichever the client chose', async () => {
  for (const messageGroup of messageGroups) await send([messageGroup]);
  expect(storedByGroup).toEqual(owners());
});

test('a call with several message groups is split, and gets one response', async () => {
  const { status, entries } = await send(messageGroups);
  expect(status.code).toBe(statusCode.OK);
  expect(storedByGroup).toEqual(owners());
  expect(entries.map(({ messageId }) => messageId)).toEqual(messageGroups.map((m) => `id-${m}`));
  const isRemote = entries.map(({ offset }) => offset >= 500);
  expect(messageGroups.filter((_, i) => isRemote[i])).toEqual(storedByGroup.get('broker-b'));
});

test('messages owned by a broker group that is down are not stored elsewhere', async () => {
  isDown = true;
  const { entries } = await send(messageGroups);
  expect(messageGroups.filter((_, i) => entries[i]!.status.code === statusCode.OK)).toEqual(
    owners().get('broker-a'),
  );
  expect(storedByGroup.get('broker-a')).toEqual(owners().get('broker-a'));
});

test('a broker group that no NameServer names any more keeps its message groups', async () => {
  registered = ['broker-a'];
  const { metadata } = api.messaging;
  const placed = { topic: metadata.topic('orders')!, brokerGroups: names };
  jest.spyOn(metadata, 'clusterTopic').mockReturnValue(placed);
  jest.spyOn(metadata, 'owners').mockReturnValue(names);
  const { entries } = await send(messageGroups);
  expect(messageGroups.filter((_, i) => entries[i]!.status.code === statusCode.OK)).toEqual(
    owners().get('broker-a'),
  );
});

test('a forwarded send is stored at the broker group that receives it', async () => {
  for (const messageGroup of messageGroups) await send([messageGroup], { [FORWARDED_HEADER]: '1' });
  expect(storedByGroup.get('broker-a')).toEqual(messageGroups);
});

describe('a follower that has not applied the creation of the topic', () => {
  beforeEach(() => {
    api.apply({ kind: 'delete-topic', name: 'orders' });
    api.follow(1);
  });

  test('sends to its own leader, where a retry of the send will arrive too', async () => {
    expect((await send([null])).status.code).toBe(statusCode.OK);
    expect(calledAddresses).toEqual(['10.0.0.1:8082']);
  });

  test('sends to another broker group once it knows that only that one has the topic', async () => {
    const elsewhere = { brokerGroups: ['broker-b'] } as unknown as ClusterTopic;
    api.messaging.metadata.clusterTopic = () => (calledAddresses.length > 0 ? elsewhere : null);
    isDown = true;
    await send([null]);
    expect(calledAddresses.slice(1)).toEqual(['10.0.1.1:8081']);
  });
});
